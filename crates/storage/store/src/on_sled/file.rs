//! One open database of sled, and the way to make its writes durable. It knows no records.

use super::error::write_error;
use crate::api::Error;
use crate::durable::Synced;

#[derive(Debug)]
pub(super) struct SledFile {
    pub(super) db: sled::Db,
    pub(super) synced: Synced,
}

impl SledFile {
    /// Waits until sled has no write of this file in progress.
    pub(super) fn flush(&self) -> Result<(), Error> {
        self.db.flush().map(drop).map_err(write_error)
    }

    pub(super) fn sync(&self) -> Result<(), Error> {
        self.flush()?;
        self.synced.sync()?;
        match self.synced.blobs_count()? {
            0 => Ok(()),
            _ => {
                Err(Error::Unreadable("sled created a blob file, which it never syncs".to_owned()))
            }
        }
    }
}
