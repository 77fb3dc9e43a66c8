//! The passwords and certificates with which commands connect.

use std::path::Path;

use node_config::Password;
use tls::{Connector, KeyedCertificate};
use weir_client::Builder;

use crate::cli::{Login, Tls};
use crate::command_error::CommandError;
use crate::files;

impl Login {
    pub(crate) fn password(&self) -> Result<Option<String>, CommandError> {
        self.password_file.as_deref().map(password).transpose()
    }

    /// Gives a client this user, password and TLS.
    pub(crate) fn apply(&self, mut builder: Builder) -> Result<Builder, CommandError> {
        // This names an invalid file. The client would only fail to connect.
        self.tls.connector()?;
        if let Some(user) = &self.user {
            builder = builder.user(user);
        }
        if let Some(password) = self.password()? {
            builder = builder.password(password);
        }
        if let Some(path) = &self.tls.authorities {
            builder = builder.tls(read_pem(path)?);
        }
        if let Some(own) = self.tls.own()? {
            builder = builder.certificate(own.certificate, own.key);
        }
        Ok(builder)
    }
}

impl Tls {
    /// The TLS connector for these certificates; `None` if no authorities are given, so that TLS is off.
    pub(crate) fn connector(&self) -> Result<Option<Connector>, CommandError> {
        let Some(path) = &self.authorities else { return Ok(None) };
        let connector = Connector::new(&read_pem(path)?, self.own()?.as_ref());
        connector.map(Some).map_err(|why| {
            CommandError::request(format!("cannot use TLS with {}: {why}", path.display()))
        })
    }

    /// A connector that accepts only the certificate in this file.
    pub(crate) fn pinned_connector(&self, path: &Path) -> Result<Connector, CommandError> {
        Connector::pinned(&read_pem(path)?, self.own()?.as_ref()).map_err(|why| {
            CommandError::request(format!("cannot use TLS with {}: {why}", path.display()))
        })
    }

    fn own(&self) -> Result<Option<KeyedCertificate>, CommandError> {
        let (Some(certificate), Some(key)) = (&self.certificate, &self.private_key) else {
            return Ok(None);
        };
        Ok(Some(KeyedCertificate { certificate: read_pem(certificate)?, key: read_pem(key)? }))
    }
}

fn read_pem(path: &Path) -> Result<Vec<u8>, CommandError> {
    Ok(tls::without_mark(&files::read(path)?).to_vec())
}

/// A password of 256 random bits.
pub(crate) fn new_password() -> String {
    base::random_hex(64)
}

/// The first password of a file, as a node reads it; empty if the file has none.
pub(crate) fn password(path: &Path) -> Result<String, CommandError> {
    match Password::of(path, &files::read(path)?) {
        Ok(all) => Ok(String::from_utf8(all.bytes()).expect("a password file is text")),
        Err(node_config::files::SecurityFileError::Empty { .. }) => Ok(String::new()),
        Err(error) => Err(CommandError::request(error.to_string())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_of_a_password_file_is_the_password() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("password");
        for text in [
            "new",
            "new\n",
            "new\r\nold\r\n",
            "\nnew\nold",
            "\u{feff}new\nold",
            "\u{feff}new",
            " \n# note\nnew",
        ] {
            std::fs::write(&file, text).unwrap();
            assert_eq!(password(&file), Ok("new".to_owned()), "{text:?}");
        }
    }
}
