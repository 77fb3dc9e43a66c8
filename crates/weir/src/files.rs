//! Reads and writes small files for commands. An error names the file.

use std::fs::Permissions;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use base::NodeId;

use crate::command_error::CommandError;

/// Who may read a file, as its mode.
#[derive(Clone, Copy)]
pub(crate) enum Readers {
    All = 0o644,
    Owner = 0o600,
}

/// The directory of a node's configuration and certificates, within that of its cluster.
pub(crate) fn node_dir(within: &Path, node: NodeId) -> PathBuf {
    within.join(format!("node-{node}"))
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, CommandError> {
    std::fs::read(path)
        .map_err(|error| CommandError::request(format!("{}: {error}", path.display())))
}

/// Replaces a file atomically, because a running node may read it. Creates its directory.
pub(crate) fn write(
    path: &Path,
    content: impl AsRef<[u8]>,
    readers: Readers,
) -> Result<(), CommandError> {
    let write = || {
        let dir = path.parent().unwrap_or(path);
        std::fs::create_dir_all(dir)?;
        let mut file = tempfile::NamedTempFile::new_in(dir)?;
        file.write_all(content.as_ref())?;
        file.as_file().set_permissions(Permissions::from_mode(readers as u32))?;
        file.persist(path)?.sync_all()
    };
    write().map_err(|error| cannot_write(path, &error))
}

pub(crate) fn cannot_write(path: &Path, error: &io::Error) -> CommandError {
    CommandError::machine(format!("cannot write {}: {error}", path.display()))
}
