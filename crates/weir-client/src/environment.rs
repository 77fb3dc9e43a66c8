//! The environment's variables that name the nodes and the login. All libraries and the `weir` command read them alike.

use crate::{Builder, Client, Detail, Error};

/// The gRPC addresses of the nodes of `weir dev`.
pub const DEV_NODES: &str = "127.0.0.1:6381,127.0.0.1:6391,127.0.0.1:6401";

/// The addresses in a list such as `WEIR_NODE`, which commas or spaces separate.
pub fn addresses_in(list: &str) -> Vec<String> {
    list.replace(',', " ").split_whitespace().map(str::to_owned).collect()
}

impl Client {
    /// Creates a client as [`Builder::from_env`] describes it.
    ///
    /// # Errors
    ///
    /// Those of [`Builder::from_env`] and [`Builder::build`].
    ///
    /// # Panics
    ///
    /// Outside a tokio runtime.
    pub fn from_env() -> Result<Self, Error> {
        Builder::from_env()?.build()
    }
}

impl Builder {
    /// Reads `WEIR_NODE`, `WEIR_USER`, `WEIR_PASSWORD`, and the files that `WEIR_PASSWORD_FILE`, `WEIR_TLS_CA`,
    /// `WEIR_TLS_CERT` and `WEIR_TLS_KEY` name. Without `WEIR_NODE`, it uses [`DEV_NODES`].
    ///
    /// # Errors
    ///
    /// [`Error::Invalid`]: a file cannot be read, the password's file is empty, or a certificate lacks its key.
    pub fn from_env() -> Result<Self, Error> {
        let nodes = variable("WEIR_NODE");
        let mut builder = Client::builder(addresses_in(nodes.as_deref().unwrap_or(DEV_NODES)));
        if let Some(user) = variable("WEIR_USER") {
            builder = builder.user(user);
        }
        if let Some(password) = password()? {
            builder = builder.password(password);
        }
        if let Some(authorities) = file("WEIR_TLS_CA")? {
            builder = builder.tls(authorities);
        }
        match (file("WEIR_TLS_CERT")?, file("WEIR_TLS_KEY")?) {
            (Some(certificate), Some(key)) => Ok(builder.certificate(certificate, key)),
            (None, None) => Ok(builder),
            _ => Err(invalid("set both WEIR_TLS_CERT and WEIR_TLS_KEY, or neither")),
        }
    }
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// The text of the file that a variable names. A byte order mark says if it is UTF-16.
fn file(name: &str) -> Result<Option<String>, Error> {
    let Some(path) = variable(name) else { return Ok(None) };
    let bytes = std::fs::read(&path)
        .map_err(|why| invalid(format!("{name} names {path}, which cannot be read: {why}")))?;
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(&bytes);
    if is_malformed || text.contains('\0') {
        return Err(invalid(format!("{name} names {path}, which is not text: save it as UTF-8")));
    }
    Ok(Some(text.into_owned()))
}

fn password() -> Result<Option<String>, Error> {
    if let Some(password) = variable("WEIR_PASSWORD") {
        return Ok(Some(password));
    }
    let Some(text) = file("WEIR_PASSWORD_FILE")? else { return Ok(None) };
    let password =
        password_in(&text).ok_or_else(|| invalid("WEIR_PASSWORD_FILE names an empty file"))?;
    Ok(Some(password.to_owned()))
}

/// The first line that is neither empty nor a comment. If all look like comments, the first is the password.
fn password_in(text: &str) -> Option<&str> {
    let lines = || text.lines().filter(|line| !line.trim().is_empty());
    let is_comment =
        |line: &str| line.split_whitespace().take(1).all(|word| word.trim_matches('#').is_empty());
    lines().find(|line| !is_comment(line)).or(lines().next())
}

fn invalid(message: impl Into<String>) -> Error {
    Error::Invalid(Detail::new(message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_file_may_have_comments_and_older_passwords() {
        assert_eq!(password_in("# Ann's\r\n\r\n#sécret\r\nolder"), Some("#sécret"));
        assert_eq!(password_in("# no comment\n"), Some("# no comment"));
        assert_eq!(password_in(" \n"), None);
    }
}
