//! The URL of a repository. Its path is taken as it is written, without percent-decoding.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;

/// Where a repository is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Location {
    /// `path` is empty, or has no slash at either end.
    Bucket {
        bucket: String,
        path: String,
    },
    Directory(PathBuf),
}

/// Why a text is not the URL of a repository.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LocationError {
    #[error("a repository is s3://BUCKET/PATH or file:///DIRECTORY")]
    Scheme,
    #[error("write file:///DIRECTORY, with three slashes and an absolute path")]
    Relative,
    #[error(
        "write s3://BUCKET/PATH with the bucket's name alone; its server goes into AWS_ENDPOINT_URL"
    )]
    Bucket,
    #[error("the path in the bucket has `//`, `.`, `..`, `?` or a control character")]
    Path,
}

impl Location {
    /// Whether a text is meant as a URL, even a wrong one, and not as the name of a file.
    pub fn is_meant_by(text: &str) -> bool {
        text.split_once(":/").is_some_and(|(scheme, rest)| {
            let is_own = ["s3", "file"].iter().any(|own| scheme.eq_ignore_ascii_case(own));
            let is_scheme = !scheme.is_empty() && scheme.chars().all(|c| c.is_ascii_alphanumeric());
            is_own || (is_scheme && rest.starts_with('/'))
        })
    }

    pub fn directory(&self) -> Option<&Path> {
        match self {
            Self::Bucket { .. } => None,
            Self::Directory(path) => Some(path),
        }
    }
}

impl FromStr for Location {
    type Err = LocationError;

    fn from_str(text: &str) -> Result<Self, LocationError> {
        let (scheme, rest) = text.split_once("://").ok_or(LocationError::Scheme)?;
        match &*scheme.to_ascii_lowercase() {
            "file" if rest.starts_with('/') => Ok(Self::Directory(rest.into())),
            "file" => Err(LocationError::Relative),
            "s3" => {
                let (bucket, path) = rest.split_once('/').unwrap_or((rest, ""));
                let is_in_name = |c: char| c.is_ascii_alphanumeric() || ".-_".contains(c);
                if !bucket.starts_with(char::is_alphanumeric) || !bucket.chars().all(is_in_name) {
                    return Err(LocationError::Bucket);
                }
                let path = path.trim_end_matches('/');
                let is_plain = !path.starts_with('/') && !path.contains('?');
                if !is_plain || object_store::path::Path::parse(path).is_err() {
                    return Err(LocationError::Path);
                }
                Ok(Self::Bucket { bucket: bucket.to_owned(), path: path.to_owned() })
            }
            _ => Err(LocationError::Scheme),
        }
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bucket { bucket, path } if path.is_empty() => write!(f, "s3://{bucket}"),
            Self::Bucket { bucket, path } => write!(f, "s3://{bucket}/{path}"),
            Self::Directory(path) => write!(f, "file://{}", path.display()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_url_is_read_as_people_write_it_or_refused_with_the_cause() {
        for (text, expected) in [
            ("s3://b", Ok("s3://b")),
            ("S3://b/", Ok("s3://b")),
            ("s3://my.b/a b/c/", Ok("s3://my.b/a b/c")),
            ("file:///a/b", Ok("file:///a/b")),
            ("file://a/b", Err(LocationError::Relative)),
            ("s3://", Err(LocationError::Bucket)),
            ("s3:///a", Err(LocationError::Bucket)),
            ("s3://minio:9000/b", Err(LocationError::Bucket)),
            ("s3://b//a", Err(LocationError::Path)),
            ("s3://b/a/../c", Err(LocationError::Path)),
            ("s3://b/a?region=x", Err(LocationError::Path)),
            ("s3:/b", Err(LocationError::Scheme)),
            ("gs://b", Err(LocationError::Scheme)),
        ] {
            assert!(Location::is_meant_by(text), "{text}");
            let found = text.parse().map(|it: Location| it.to_string());
            assert_eq!(found, expected.map(str::to_owned), "{text}");
        }
        for name in ["monday", "-", "/a/b", "./s3://b", "2026-01-31T12:00:00", "a:/b"] {
            assert!(!Location::is_meant_by(name), "{name}");
        }
    }
}
