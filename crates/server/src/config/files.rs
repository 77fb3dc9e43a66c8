//! Reads the files that `[security]` names. Each error is one line.

use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use base::NodeId;
use tls::{Credentials, KeyedCertificate};

/// The type that statfs reports for a file system in memory (Linux's magic.h).
const TMPFS: i64 = 0x0102_1994;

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

    pub(crate) fn read(&self) -> Result<Credentials, String> {
        let own = KeyedCertificate {
            certificate: read(&self.certificate)?,
            key: read_secret(&self.key)?,
        };
        Credentials::new(own, self.authorities.as_deref().map(read).transpose()?, self.node)
    }
}

/// Reads a file that other users of the machine must not be able to read.
pub(super) fn read_secret(path: &Path) -> Result<Vec<u8>, String> {
    let file = std::fs::metadata(path).map_err(|error| cannot_read(path, &error))?;
    let (others, may) = match file.uid() {
        // Container platforms mount secrets on tmpfs, readable for all.
        _ if rustix::fs::statfs(path).is_ok_and(|on| on.f_type == TMPFS) => (0o022, "change"),
        // A group may read a file of root's: systemd and others pass secrets on like this.
        0 => (0o037, "read"),
        _ => (0o077, "read"),
    };
    if file.permissions().mode() & others != 0 {
        return Err(format!("others may {may} {0}: run `chmod 600 {0}`", path.display()));
    }
    read(path)
}

fn read(path: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(path).map_err(|error| cannot_read(path, &error))
}

fn cannot_read(path: &Path, error: &std::io::Error) -> String {
    format!("{} cannot be read: {error}", path.display())
}
