//! Reads the files that `[security]` names. Each error is one line.

use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use base::NodeId;
use tls::{Credentials, CredentialsError, KeyedCertificate};

/// The type that statfs reports for a file system in memory (Linux's magic.h).
const TMPFS: i64 = 0x0102_1994;

/// Permission bits that a secret must not have.
const OTHERS_WRITE: u32 = 0o022;
const OTHERS_ACCESS: u32 = 0o077;
const GROUP_READS: u32 = 0o040;

/// A file with passwords, a certificate or a key cannot be used. The operator must correct it.
#[derive(Debug, thiserror::Error)]
pub enum SecurityFileError {
    #[error("{path} cannot be read: {source}")]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("others may read {path}: run `chmod 600 {path}`")]
    OthersMayRead { path: PathBuf },
    #[error("others may change {path}: run `chmod 600 {path}`")]
    OthersMayChange { path: PathBuf },
    #[error("{path} may have at most {bytes_max} bytes")]
    TooLarge { path: PathBuf, bytes_max: usize },
    #[error("{path} is empty")]
    Empty { path: PathBuf },
    #[error("{path} is not text in a known encoding: save it as UTF-8")]
    NotText { path: PathBuf },
    #[error(transparent)]
    Tls(#[from] CredentialsError),
}

/// The TLS files of the ports for clients, or of the port for peers.
#[derive(Clone, Debug)]
pub struct TlsFiles {
    pub certificate: PathBuf,
    key: PathBuf,
    authorities: Option<PathBuf>,
    /// The node that the certificate must name.
    node: Option<NodeId>,
}

impl TlsFiles {
    pub(super) fn new(
        certificate: PathBuf,
        key: PathBuf,
        authorities: Option<PathBuf>,
        node: Option<NodeId>,
    ) -> Self {
        Self { certificate, key, authorities, node }
    }

    /// Whether the other side's certificate is verified.
    pub fn has_authorities(&self) -> bool {
        self.authorities.is_some()
    }

    pub fn read(&self) -> Result<Credentials, SecurityFileError> {
        let own = KeyedCertificate {
            certificate: read(&self.certificate)?,
            key: read_secret(&self.key)?,
        };
        let authorities = self.authorities.as_deref().map(read).transpose()?;
        Ok(Credentials::new(own, authorities, self.node)?)
    }
}

/// Reads a file that other users of the machine must not be able to read.
pub(super) fn read_secret(path: &Path) -> Result<Vec<u8>, SecurityFileError> {
    let file = std::fs::metadata(path).map_err(|error| cannot_read(path, error))?;
    let mode = file.permissions().mode();
    if rustix::fs::statfs(path).is_ok_and(|on| on.f_type == TMPFS) {
        // Container platforms mount secrets on tmpfs, readable for all.
        if mode & OTHERS_WRITE != 0 {
            return Err(SecurityFileError::OthersMayChange { path: path.to_owned() });
        }
    } else {
        // A group may read a file of root's: systemd and others pass secrets on like this.
        let is_roots = file.uid() == 0;
        let forbidden = if is_roots { OTHERS_ACCESS & !GROUP_READS } else { OTHERS_ACCESS };
        if mode & forbidden != 0 {
            return Err(SecurityFileError::OthersMayRead { path: path.to_owned() });
        }
    }
    read(path)
}

fn read(path: &Path) -> Result<Vec<u8>, SecurityFileError> {
    std::fs::read(path).map_err(|error| cannot_read(path, error))
}

fn cannot_read(path: &Path, source: io::Error) -> SecurityFileError {
    SecurityFileError::Unreadable { path: path.to_owned(), source }
}
