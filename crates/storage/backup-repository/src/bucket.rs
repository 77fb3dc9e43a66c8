//! Builds the S3 client of a bucket from the `AWS_*` environment variables. Building sends no request,
//! and the client asks a cloud service for credentials only if a variable says so.

use std::collections::BTreeMap;
use std::time::Duration;

use object_store::aws::{AmazonS3, AmazonS3Builder, Checksum};
use object_store::{BackoffConfig, Certificate, ClientOptions, RetryConfig};

use crate::error::SetupError;
use crate::objects::cause;

/// The timeout of one request. It is long enough for eight parallel uploads of 8 MiB over a link of 5 Mbit/s.
/// `AWS_TIMEOUT` overrides it.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// How often `object_store` itself retries a request. These retries are few because the user is not told of
/// them. They keep a long listing from starting over after one failed request.
const SILENT_RETRIES: usize = 2;

/// A pair of environment variables that provides credentials only if both are set.
const KEYS: [&str; 2] = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
const WEB_IDENTITY: [&str; 2] = ["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"];
const POD_IDENTITY: [&str; 2] =
    ["AWS_CONTAINER_CREDENTIALS_FULL_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"];
const TASK_ROLE: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";

/// The variables that name the endpoint. `object_store` takes the first, or else either of the others.
const ENDPOINTS: [&str; 3] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];

/// The `AWS_*` variables that are not empty.
struct Variables(BTreeMap<String, String>);

#[derive(Debug, PartialEq, Eq)]
enum Credentials {
    Keys,
    /// The role of a Kubernetes pod, an ECS task or an EC2 instance.
    Role,
}

/// Builds two S3 clients for `bucket`: the first sends a checksum with each upload, the second doesn't.
pub(crate) fn clients(
    bucket: &str,
    variables: impl IntoIterator<Item = (String, String)>,
) -> Result<[AmazonS3; 2], SetupError> {
    let variables = Variables::new(variables);
    let credentials = variables.credentials()?;
    variables.check_texts()?;
    let is_plain = variables.endpoint().is_some_and(|it| it.starts_with("http://"));
    // The library fails on a machine without authorities, even if it needs none.
    let has_own_authorities = variables.get("AWS_CA_BUNDLE").is_some();
    let needs_no_system = credentials == Credentials::Keys && (is_plain || has_own_authorities);
    let options = ClientOptions::new()
        .with_timeout(REQUEST_TIMEOUT)
        .with_allow_http(is_plain)
        .with_no_system_certificates(needs_no_system);
    let options =
        variables.authorities()?.into_iter().fold(options, ClientOptions::with_root_certificate);
    let retry = RetryConfig {
        backoff: BackoffConfig::default(),
        max_retries: SILENT_RETRIES,
        retry_timeout: Duration::from_secs(2),
    };
    let mut builder = AmazonS3Builder::new().with_client_options(options).with_retry(retry);
    for (name, value) in &variables.0 {
        if let Ok(key) = name.to_ascii_lowercase().parse() {
            builder = builder.with_config(key, value);
        }
    }
    let build = |builder: AmazonS3Builder| {
        builder.with_bucket_name(bucket).build().map_err(|error| SetupError::Client(cause(&error)))
    };
    Ok([build(builder.clone().with_checksum_algorithm(Checksum::SHA256))?, build(builder)?])
}

impl Variables {
    /// Keeps the `AWS_*` variables that are not empty. Trims their values, because a value from a file often
    /// ends with a line break.
    fn new(all: impl IntoIterator<Item = (String, String)>) -> Self {
        let trimmed = all.into_iter().map(|(name, value)| (name, value.trim().to_owned()));
        Self(
            trimmed.filter(|(name, value)| name.starts_with("AWS_") && !value.is_empty()).collect(),
        )
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    fn endpoint(&self) -> Option<&str> {
        ENDPOINTS.iter().find_map(|name| self.get(name))
    }

    /// The credentials that `object_store` will use, checked in that library's order. Without any variable
    /// the library would ask the instance's metadata service, and on other machines fail late with an obscure
    /// error.
    fn credentials(&self) -> Result<Credentials, SetupError> {
        if self.has_both(KEYS)? {
            return Ok(Credentials::Keys);
        }
        let wants_instance = self
            .get("AWS_EC2_METADATA_DISABLED")
            .is_some_and(|it| it.eq_ignore_ascii_case("false"));
        let has_role = self.has_both(WEB_IDENTITY)?
            || self.get(TASK_ROLE).is_some()
            || self.has_both(POD_IDENTITY)?
            || wants_instance;
        if has_role { Ok(Credentials::Role) } else { Err(SetupError::NoCredentials) }
    }

    fn has_both(&self, [one, other]: [&'static str; 2]) -> Result<bool, SetupError> {
        match (self.get(one), self.get(other)) {
            (Some(_), Some(_)) => Ok(true),
            (None, None) => Ok(false),
            (Some(_), None) => Err(SetupError::Incomplete { set: one, missing: other }),
            (None, Some(_)) => Err(SetupError::Incomplete { set: other, missing: one }),
        }
    }

    /// Refuses variables whose values are invalid in a URL or an HTTP header, because `object_store` panics on
    /// such values.
    fn check_texts(&self) -> Result<(), SetupError> {
        for (name, value) in &self.0 {
            let (is_valid, expected) = match name.as_str() {
                name if ENDPOINTS.contains(&name) => {
                    (is_endpoint(value), "a URL such as https://s3.example.com:9000")
                }
                "AWS_REGION" | "AWS_DEFAULT_REGION" => (is_name(value), "a name such as eu-west-1"),
                "AWS_ACCESS_KEY_ID" | "AWS_SESSION_TOKEN" => {
                    (value.chars().all(|c| c.is_ascii_graphic()), "one word of ASCII characters")
                }
                _ => continue,
            };
            if !is_valid {
                return Err(SetupError::Invalid { variable: name.clone(), expected });
            }
        }
        Ok(())
    }

    fn authorities(&self) -> Result<Vec<Certificate>, SetupError> {
        let Some(path) = self.get("AWS_CA_BUNDLE") else { return Ok(Vec::new()) };
        let text = std::fs::read(path).map_err(SetupError::Authorities)?;
        let found = Certificate::from_pem_bundle(&text).ok().filter(|all| !all.is_empty());
        found.ok_or_else(|| SetupError::Invalid {
            variable: "AWS_CA_BUNDLE".to_owned(),
            expected: "a file with certificates in PEM",
        })
    }
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

fn is_endpoint(text: &str) -> bool {
    let Some(rest) = text.strip_prefix("http://").or_else(|| text.strip_prefix("https://")) else {
        return false;
    };
    let (server, path) = rest.split_once('/').unwrap_or((rest, ""));
    let host = match server.rsplit_once(':') {
        Some((host, port)) if port.parse::<u16>().is_ok() => host,
        _ => server,
    };
    let is_host = match host.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
        Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
        None if host.chars().all(|c| c.is_ascii_digit() || c == '.') => {
            host.parse::<std::net::Ipv4Addr>().is_ok()
        }
        None => is_name(host),
    };
    is_host && path.split_terminator('/').all(is_name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(text: &str) -> Variables {
        let pairs = text.split(';').filter_map(|pair| pair.split_once('='));
        Variables::new(pairs.map(|(name, value)| (format!("AWS_{name}"), value.to_owned())))
    }

    /// No client is built here, so no role is ever asked for.
    #[test]
    fn a_role_is_used_only_if_a_variable_asks_for_it() {
        let found = |text| variables(text).credentials().map_err(|error| error.to_string());
        assert_eq!(found("ACCESS_KEY_ID=a;SECRET_ACCESS_KEY=b;ROLE_ARN=r"), Ok(Credentials::Keys));
        for text in [
            "WEB_IDENTITY_TOKEN_FILE=f;ROLE_ARN=r",
            "CONTAINER_CREDENTIALS_RELATIVE_URI=/u",
            "CONTAINER_CREDENTIALS_FULL_URI=u;CONTAINER_AUTHORIZATION_TOKEN_FILE=f",
            "EC2_METADATA_DISABLED=false",
        ] {
            assert_eq!(found(text), Ok(Credentials::Role), "{text}");
        }
        for (text, words) in [
            ("", "no credentials"),
            ("PROFILE=p;EC2_METADATA_DISABLED=true", "no credentials"),
            ("ACCESS_KEY_ID=;SECRET_ACCESS_KEY= ", "no credentials"),
            ("ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY is not"),
            ("ROLE_ARN=r", "AWS_WEB_IDENTITY_TOKEN_FILE is not"),
            ("CONTAINER_CREDENTIALS_FULL_URI=u", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE is not"),
        ] {
            assert!(found(text).unwrap_err().contains(words), "{text}");
        }
    }

    #[test]
    fn a_variable_that_fits_into_no_request_is_refused() {
        for text in [
            "ENDPOINT_URL=http://127.0.0.1:9000/",
            "ENDPOINT_URL=https://[::1]/storage/v1",
            "ENDPOINT=http://minio.weir.svc:9000\n;ACCESS_KEY_ID=a\n;REGION=eu-west-1",
        ] {
            assert!(variables(text).check_texts().is_ok(), "{text}");
        }
        for text in [
            "ENDPOINT_URL=minio:9000",
            "ENDPOINT_URL=http://",
            "ENDPOINT_URL_S3=http://minio:90000",
            "ENDPOINT_URL=http://10.0.0.256",
            "ENDPOINT_URL=http://a b",
            "REGION=eu west",
            "ACCESS_KEY_ID=a\nb",
        ] {
            assert!(variables(text).check_texts().is_err(), "{text}");
        }
    }
}
