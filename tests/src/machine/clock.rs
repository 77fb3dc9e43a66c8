//! Wall clocks that jump while a process runs, by libfaketime. The monotonic clock is not affected.

use std::path::{Path, PathBuf};

use anyhow::Context;
use tempfile::TempDir;

const LIBRARIES: [&str; 4] = [
    "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1",
    "/usr/lib/aarch64-linux-gnu/faketime/libfaketime.so.1",
    "/usr/lib64/faketime/libfaketime.so.1",
    "/usr/lib/faketime/libfaketime.so.1",
];

/// Adjustable wall clocks, one for each index.
pub struct Clocks {
    library: PathBuf,
    dir: TempDir,
}

impl Clocks {
    /// Clocks that show the machine's time.
    ///
    /// # Errors
    /// libfaketime is not installed.
    pub fn find() -> anyhow::Result<Self> {
        let found = LIBRARIES.iter().map(Path::new).find(|path| path.exists());
        let library = found.context("libfaketime is not installed")?.to_owned();
        let dir = tempfile::Builder::new().prefix("weir-clocks-").tempdir();
        Ok(Self { library, dir: dir? })
    }

    /// The environment variables of a process that uses clock `index`.
    ///
    /// # Errors
    /// The clock's file can't be written.
    pub fn variables(&self, index: usize) -> anyhow::Result<Vec<(String, String)>> {
        self.set(index, 0)?;
        let library = self.library.to_string_lossy().into_owned();
        let file = self.file(index).to_string_lossy().into_owned();
        let variables = [
            ("LD_PRELOAD", library),
            ("FAKETIME_TIMESTAMP_FILE", file),
            ("FAKETIME_CACHE_DURATION", "1".to_owned()),
            ("FAKETIME_DISABLE_SHM", "1".to_owned()),
            ("DONT_FAKE_MONOTONIC", "1".to_owned()),
        ];
        Ok(variables.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }

    /// Sets a clock this many seconds ahead of the machine's; it takes effect within a second.
    ///
    /// # Errors
    /// The clock's file can't be written.
    pub fn set(&self, index: usize, seconds: i64) -> anyhow::Result<()> {
        // Written aside and renamed, so that a process never reads half a number.
        let file = self.file(index);
        let new = self.dir.path().join("new");
        let written = std::fs::write(&new, format!("{seconds:+}s\n"));
        written.and_then(|()| std::fs::rename(&new, file)).map_err(anyhow::Error::from)
    }

    fn file(&self, index: usize) -> PathBuf {
        self.dir.path().join(format!("clock-{index}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::skips;

    fn seconds(clocks: &Clocks) -> i64 {
        let mut date = std::process::Command::new("date");
        let output = date.arg("+%s").envs(clocks.variables(0).unwrap()).output().unwrap();
        String::from_utf8(output.stdout).unwrap().trim().parse().unwrap()
    }

    #[test]
    #[ignore = "needs libfaketime"]
    fn a_process_sees_the_jump() {
        let clocks = match Clocks::find() {
            Ok(clocks) => clocks,
            Err(why) => return skips::skip(&format!("clocks that jump: {why:#}")),
        };
        let before = seconds(&clocks);
        let variables = clocks.variables(0).unwrap();
        clocks.set(0, -3600).unwrap();
        let mut date = std::process::Command::new("date");
        let output = date.arg("+%s").envs(variables).output().unwrap();
        let after: i64 = String::from_utf8(output.stdout).unwrap().trim().parse().unwrap();
        assert!((-3600..-3500).contains(&(after - before)), "{before}, then {after}");
    }
}
