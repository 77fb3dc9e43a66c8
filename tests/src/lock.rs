//! Locks by name for all tests of this user, whether they are threads or processes.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use base::{Access, Disk, DiskFile, RealDisk};

use crate::wait;

/// A lock on a file. It ends when it is dropped, or with its process.
pub(crate) struct Lock {
    _file: Arc<dyn DiskFile>,
}

impl Lock {
    /// Takes the lock, unless another test has it.
    pub(crate) fn try_take(name: &str) -> anyhow::Result<Option<Self>> {
        let user = rustix::process::geteuid().as_raw();
        // Not below TMPDIR: campaigns that each have their own still share the machine's ports.
        let dir = Path::new("/tmp").join(format!("weir-test-locks-{user}"));
        RealDisk.create_dir_all(&dir)?;
        let file = RealDisk.open(&dir.join(name), Access::Create)?;
        Ok(file.try_lock()?.then_some(Self { _file: file }))
    }

    /// Waits for the lock.
    pub(crate) fn take(name: &str, limit: Duration) -> anyhow::Result<Self> {
        let what = format!("the lock `{name}`");
        wait::until(&what, limit, || Self::try_take(name)?.context("another test has it"))
    }
}
