//! A file system on a loop device that can be shut down as by a power cut. Dropping it unmounts it.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};

use crate::timeouts::HANG_LIMIT;
use crate::wait;

/// Size of an image with enough room for any campaign. It is sparse, so only written blocks take space.
pub const ROOMY_BYTES: u64 = 2 << 30;

/// `_IOR('X', 125, u32)`: the ioctl of ext4 and xfs that shuts a file system down.
const SHUTDOWN: libc::c_ulong = 0x8004_587d;
/// Flag for a shutdown that writes back neither data nor the file system's log.
const WITHOUT_LOG_FLUSH: u32 = 2;

/// The reason why this machine allows no power cuts.
pub struct Skipped(pub String);

/// A mounted image.
#[derive(Debug)]
pub struct Mounted {
    image: PathBuf,
    dir: PathBuf,
}

impl Mounted {
    /// Makes an image of this size with a file system of kind `fs`, and mounts it at `dir`. The inner result says whether the
    /// machine can mount it.
    ///
    /// # Errors
    /// The image can't be written.
    pub fn make(fs: &str, bytes: u64, image: &Path, dir: &Path) -> Result<Result<Self, Skipped>> {
        fs::create_dir_all(dir)?;
        File::create(image)?.set_len(bytes)?;
        let quiet = if fs == "xfs" { "-qf" } else { "-qF" };
        if let Err(error) = command(&format!("mkfs.{fs}"), &[quiet.as_ref(), image]) {
            return Ok(Err(Skipped(format!("{error:#}"))));
        }
        let mounted = Self { image: image.to_owned(), dir: dir.to_owned() };
        Ok(match mounted.mount() {
            Ok(()) => Ok(mounted),
            Err(error) => Err(Skipped(format!("{error:#}"))),
        })
    }

    /// The mount point.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    fn mount(&self) -> Result<()> {
        let arguments = ["-o".as_ref(), "loop".as_ref(), self.image.as_ref(), self.dir.as_ref()];
        command("mount", &arguments).map(drop)
    }

    /// Cuts the power: nothing reaches the image any more.
    ///
    /// # Errors
    /// The file system doesn't support it.
    #[expect(unsafe_code, reason = "no safe wrapper has this ioctl")]
    pub fn cut(&self) -> Result<()> {
        let dir = File::open(&self.dir)?;
        let flag = WITHOUT_LOG_FLUSH;
        // SAFETY: the descriptor is open, and the call only reads the u32 behind the pointer.
        let result = unsafe { libc::ioctl(dir.as_raw_fd(), SHUTDOWN, &raw const flag) };
        if result != 0 {
            bail!("shutting the file system down: {}", io::Error::last_os_error());
        }
        Ok(())
    }

    /// Mounts the image again with what had reached it before the cut.
    ///
    /// # Errors
    /// A process still has files open there, or the image can't be mounted.
    pub fn mount_again(&self) -> Result<()> {
        // The files of a killed process may stay open for a moment.
        wait::until("the image to be unmounted", HANG_LIMIT, || {
            command("umount", &[self.dir.as_ref()])
        })?;
        // A mount namespace that another process has made meanwhile has a copy of the mount. As long as that
        // exists, `mount` would reuse its loop device, and with it the file system that was shut down.
        wait::until("the loop device to be released", HANG_LIMIT, || {
            let devices = command("losetup", &["--associated".as_ref(), self.image.as_ref()])?;
            ensure!(devices.is_empty(), devices);
            Ok(())
        })?;
        self.mount()
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        // Lazily, so that it is removed even if a process still uses it.
        let _ = command("umount", &["-l".as_ref(), self.dir.as_ref()]);
    }
}

/// Returns what the program has printed.
fn command(name: &str, arguments: &[&Path]) -> Result<String> {
    let output = Command::new(name).args(arguments).output().with_context(|| name.to_owned())?;
    if !output.status.success() {
        bail!("{name}: {}", String::from_utf8_lossy(&output.stderr).trim());
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader};
    use std::process::Stdio;

    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn a_mount_namespace_of_another_process_does_not_bring_back_what_was_shut_down() {
        let dir = tempfile::tempdir().unwrap();
        let image = dir.path().join("image");
        let mounted = match Mounted::make("ext4", 16 << 20, &image, &dir.path().join("mount")) {
            Ok(Ok(mounted)) => mounted,
            Ok(Err(Skipped(why))) => return crate::skips::skip(&format!("power cuts: {why}")),
            Err(error) => panic!("{error:#}"),
        };
        let mut other = Command::new("unshare")
            .args(["--mount", "sh", "-c", "echo made && sleep 1"])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let made = BufReader::new(other.stdout.take().unwrap()).lines().next();
        assert!(made.is_some(), "no mount namespace was made");

        mounted.cut().unwrap();
        mounted.mount_again().unwrap();

        fs::write(mounted.dir().join("file"), "text").unwrap();
        other.wait().unwrap();
    }
}
