//! Lists the files on a simulated disk.

use std::path::{Path, PathBuf};

use base::Disk;

use super::archive::ARCHIVE_DIR;

/// The data directory of every node.
const DATA_DIR: &str = "/data";

/// All files of a node except its store and its archive, which have faults of their own.
pub(super) fn data_files(disk: &impl Disk) -> Vec<PathBuf> {
    let mut dirs = vec![PathBuf::from(DATA_DIR)];
    let mut data_files = Vec::new();
    while let Some(dir) = dirs.pop() {
        for name in disk.list(&dir).unwrap_or_default() {
            let path = Path::new(&dir).join(name);
            match disk.list(&path) {
                Ok(_) if path == Path::new(ARCHIVE_DIR) => {}
                Ok(_) => dirs.push(path),
                Err(_) => data_files.push(path),
            }
        }
    }
    data_files
}
