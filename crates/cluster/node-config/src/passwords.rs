//! The passwords of clients, and their file, with one password a line. Passwords that are read again apply
//! to all connections at once.

mod lines;

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::RwLock;

use super::files::{SecurityFileError, read_secret};

/// Enough for several long passwords. A larger file is a wrong one.
const PASSWORDS_BYTES_MAX: usize = 4096;

/// The passwords of a node, each of which authenticates a client. Clones share them. Never shown by
/// `Debug`, never logged.
#[derive(Clone)]
pub struct Password(Arc<RwLock<Vec<Vec<u8>>>>);

impl Password {
    /// One password of these bytes.
    pub fn new(bytes: impl Into<Vec<u8>>) -> Self {
        Self(Arc::new(RwLock::new(vec![bytes.into()])))
    }

    /// Whether `given` is one of the passwords. The time taken depends neither on the bytes that match
    /// nor on which password does.
    pub fn matches(&self, given: &[u8]) -> bool {
        use subtle::{Choice, ConstantTimeEq};
        let all = self.0.read();
        all.iter().fold(Choice::from(0), |found, one| found | one.ct_eq(given)).into()
    }

    /// The first password, for a client that needs one.
    pub fn bytes(&self) -> Vec<u8> {
        let all = self.0.read();
        all.first().cloned().unwrap_or_default()
    }

    pub fn all(&self) -> Vec<Vec<u8>> {
        self.0.read().clone()
    }

    /// Replaces the passwords by those of `from`, here and in every clone.
    pub fn replace(&self, from: &Self) {
        let new = from.all();
        *self.0.write() = new;
    }

    /// The passwords in `content`, which was read from the file `path`.
    pub fn of(path: &Path, content: &[u8]) -> Result<Self, SecurityFileError> {
        match lines::passwords(content) {
            None => Err(SecurityFileError::NotText { path: path.into() }),
            Some(all) if all.is_empty() => Err(SecurityFileError::Empty { path: path.into() }),
            Some(all) => Ok(Self(Arc::new(RwLock::new(all)))),
        }
    }

    /// Whether the passwords look like comments. That happens only if their file has no other lines.
    pub fn is_like_comment(&self) -> bool {
        lines::is_like_comment(&self.bytes())
    }
}

impl PartialEq for Password {
    fn eq(&self, other: &Self) -> bool {
        self.all() == other.all()
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(..)")
    }
}

/// The path of the file with the passwords.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PasswordFile(PathBuf);

impl PasswordFile {
    pub fn new(path: PathBuf) -> Self {
        Self(path)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    pub fn read(&self) -> Result<Password, SecurityFileError> {
        let path = self.0.clone();
        let bytes = read_secret(&path)?;
        if bytes.len() > PASSWORDS_BYTES_MAX + "\r\n".len() {
            return Err(SecurityFileError::TooLarge { path, bytes_max: PASSWORDS_BYTES_MAX });
        }
        Password::of(&path, &bytes)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[track_caller]
    fn accepts(file: &[u8], right: &[&[u8]], wrong: &[&[u8]]) {
        let passwords = Password::of(Path::new("file"), file).unwrap();
        for given in right {
            assert!(passwords.matches(given), "{}", given.escape_ascii());
        }
        for given in wrong.iter().chain(&[b"".as_slice()]) {
            assert!(!passwords.matches(given), "{}", given.escape_ascii());
        }
    }

    #[test]
    fn each_line_is_a_password_and_the_first_is_handed_on() {
        accepts(b"new\nold\n", &[b"new", b"old"], &[b"ne", b"new\n", b"other"]);
        accepts(b"new\r\n\r\n  \r\nold", &[b"new", b"old"], &[b"  ", b"\r", b"old\r"]);
        assert_eq!(Password::of(Path::new("file"), b"new\nold\n").unwrap().bytes(), b"new");
    }

    #[test]
    fn a_password_keeps_its_spaces_and_a_whole_file_is_none() {
        accepts(b" two words \r", &[b" two words "], &[b"two words"]);
        accepts(b"two\nlines\n", &[b"two"], &[b"two\nlines"]);
    }

    #[test]
    fn a_byte_order_mark_and_empty_lines_are_no_part_of_a_password() {
        accepts(b"\xef\xbb\xbfsecret\r\n", &[b"secret"], &[]);
        accepts(b"secret\n\n", &[b"secret"], &[]);
        assert_eq!(
            Password::of(Path::new("file"), b"\xef\xbb\xbfsecret\r\n").unwrap().bytes(),
            b"secret"
        );
    }

    #[test]
    fn a_file_that_others_may_read_is_accepted_on_tmpfs_alone() {
        // A machine without this directory skips the second case.
        let memory = Path::new("/dev/shm");
        let on_disk = std::env::current_exe().unwrap();
        let dirs = [on_disk.parent().unwrap(), memory].map(tempfile::tempdir_in);
        for dir in dirs.into_iter().flatten() {
            let path = dir.path().join("secret");
            let file = PasswordFile::new(path.clone());
            std::fs::write(&path, "correct horse\n").unwrap();
            let mode = |mode| std::fs::set_permissions(&path, PermissionsExt::from_mode(mode));
            mode(0o644).unwrap();
            assert_eq!(file.read().is_ok(), dir.path().starts_with(memory), "{}", path.display());
            mode(0o666).unwrap();
            assert!(file.read().unwrap_err().to_string().contains("others may"));
            mode(0o600).unwrap();
            file.read().unwrap();
        }
    }

    #[test]
    fn clones_share_passwords_that_are_read_again() {
        let all = Password::new("old");
        let old = Password::new("old");
        let clone = all.clone();
        assert_eq!(all, old);
        all.replace(&Password::of(Path::new("file"), b"new\nold\n").unwrap());
        assert!(clone.matches(b"new") && clone.matches(b"old"));
        all.replace(&Password::new("new"));
        assert!(!clone.matches(b"old"));
    }
}
