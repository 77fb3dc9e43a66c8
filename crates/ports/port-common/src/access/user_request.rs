//! A request for a user that needs no login: a file in a node's data directory. Whoever may write
//! there owns the node's data anyway, so this is the way back in when nobody can log in.
//!
//! ```text
//! request  "weir-user 1", "add" or "replace", the name, the user as it is stored: a line each,
//!          then a zero byte
//! reply    "OK" or the reason for a refusal, and a line end; the node appends it
//! ```
//! The requester locks the file until it ends, and a node ignores a file that is not locked. So a
//! request that was interrupted, or was copied with the directory, never takes effect later. The
//! node unlinks the file before it acts, so it acts at most once.

use std::fs::{File, TryLockError};
use std::io::{self, Read, Write};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, fchown};
use std::path::{Path, PathBuf};

use acl::{RuleError, User};

const FILE: &str = "user-request";
const HEAD: &[u8] = b"weir-user 1";

/// The most bytes that are read of a request or a reply. A user's rules and every reply are shorter.
const BYTES_MAX: usize = 64 << 10;

/// The reply to a request that has succeeded.
const OK: &str = super::audit::OK;

/// A user that the owner of a data directory wants the cluster to have.
#[derive(Debug, PartialEq)]
pub struct UserRequest {
    pub name: Vec<u8>,
    pub user: User,
    /// Whether the requested user may replace an existing user of the same name.
    pub replaces: bool,
}

impl UserRequest {
    /// A user with these rules of ACL. The request has only the hashes of its passwords.
    ///
    /// # Errors
    /// The name or a rule is invalid.
    pub fn new(name: &str, rules: &[String], replaces: bool) -> Result<Self, RuleError> {
        acl::check_name(name.as_bytes())?;
        let user = User::default().changed(rules, |_| false)?;
        Ok(Self { name: name.into(), user, replaces })
    }

    /// Puts the request into a data directory, in the place of any earlier one. `node_uid` is the
    /// user that the node runs as: it must be able to open a request of root.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub fn submit(&self, dir: &Path, node_uid: u32) -> io::Result<Submitted> {
        let draft = dir.join(format!("{FILE}.{}", base::random_hex(16)));
        let mut file =
            File::options().read(true).write(true).create_new(true).mode(0o600).open(&draft)?;
        let bytes = self.encode();
        let path = dir.join(FILE);
        let mut publish = || {
            if file.metadata()?.uid() != node_uid {
                fchown(&file, Some(node_uid), None)?;
            }
            file.lock()?;
            file.write_all(&bytes)?;
            std::fs::rename(&draft, &path)
        };
        publish().inspect_err(|_| drop(std::fs::remove_file(&draft)))?;
        Ok(Submitted { file, path, reply_at: bytes.len() as u64 })
    }

    fn encode(&self) -> Vec<u8> {
        let mode: &[u8] = if self.replaces { b"replace" } else { b"add" };
        [[HEAD, mode, &self.name, &self.user.encode()].join(&b'\n'), vec![0]].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let lines: Vec<_> = bytes.strip_suffix(&[0])?.splitn(4, |byte| *byte == b'\n').collect();
        let [HEAD, mode @ (b"add" | b"replace"), name, user] = lines[..] else { return None };
        acl::check_name(name).ok()?;
        Some(Self {
            name: name.into(),
            user: User::decode(user).ok()?,
            replaces: mode == b"replace",
        })
    }
}

/// A node's reply to a request.
#[derive(Debug, PartialEq, Eq)]
pub enum UserReply {
    Added,
    /// The reason, as the node has written it.
    Refused(String),
}

/// The requester's side of a request. Dropping it withdraws a request that no node has taken.
pub struct Submitted {
    file: File,
    path: PathBuf,
    reply_at: u64,
}

impl Submitted {
    /// Whether the node has taken the request, which it does by removing the request's file from the
    /// directory.
    pub fn is_taken(&self) -> bool {
        self.file.metadata().is_ok_and(|it| it.nlink() == 0)
    }

    /// The node's reply, once it is there.
    pub fn reply(&self) -> Option<UserReply> {
        let mut bytes = vec![0; BYTES_MAX];
        let length = self.file.read_at(&mut bytes, self.reply_at).ok()?;
        let reply = String::from_utf8_lossy(bytes[..length].strip_suffix(b"\n")?);
        Some(if reply == OK { UserReply::Added } else { UserReply::Refused(reply.into_owned()) })
    }
}

impl Drop for Submitted {
    fn drop(&mut self) {
        if !self.is_taken() {
            drop(std::fs::remove_file(&self.path));
        }
    }
}

/// A request to set a user that the node has taken from its file, and has yet to reply to.
pub struct Taken {
    file: File,
    /// `None` if the file does not decode.
    pub request: Option<UserRequest>,
}

impl Taken {
    /// Removes the request from a data directory, and returns it if its requester still waits.
    pub fn from_dir(dir: &Path) -> io::Result<Option<Self>> {
        let path = dir.join(FILE);
        // The reply must not be appended to the target of a link.
        if !path.symlink_metadata().is_ok_and(|it| it.is_file() && it.nlink() == 1) {
            return Ok(None);
        }
        let no_link = rustix::fs::OFlags::NOFOLLOW.bits().cast_signed();
        let file = File::options().read(true).append(true).custom_flags(no_link).open(&path)?;
        std::fs::remove_file(&path)?;
        match file.try_lock() {
            Ok(()) => return Ok(None),
            Err(TryLockError::WouldBlock) => {}
            Err(TryLockError::Error(error)) => return Err(error),
        }
        let mut bytes = Vec::new();
        (&file).take(BYTES_MAX as u64).read_to_end(&mut bytes)?;
        Ok(Some(Self { file, request: UserRequest::decode(&bytes) }))
    }

    /// Writes the node's reply into the request's file. `result` must be a single line.
    pub fn reply(mut self, result: &str) -> io::Result<()> {
        self.file.write_all(format!("{result}\n").as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request() -> UserRequest {
        UserRequest::new("me", &["on", ">secret", "+@all"].map(String::from), true).unwrap()
    }

    #[test]
    fn a_request_keeps_its_bytes_and_has_no_password() {
        let golden = "weir-user 1\nreplace\nme\non\n\
            #2bb80d537b1da3e38bd30361aa855686bde0eacd7162fef6a25fe97bf527a25b\n\
            resetchannels\n+@all\0";
        assert_eq!(String::from_utf8(request().encode()).unwrap(), golden);
        assert_eq!(UserRequest::decode(golden.as_bytes()), Some(request()));
        for length in 0..golden.len() {
            assert_eq!(UserRequest::decode(&golden.as_bytes()[..length]), None);
        }
    }

    #[test]
    fn a_request_is_taken_once_and_gets_its_reply() {
        let dir = tempfile::tempdir().unwrap();
        let submitted = request().submit(dir.path(), rustix::process::geteuid().as_raw()).unwrap();
        let taken = Taken::from_dir(dir.path()).unwrap().unwrap();
        assert_eq!(taken.request, Some(request()));
        assert!(Taken::from_dir(dir.path()).unwrap().is_none());
        assert!(submitted.is_taken() && submitted.reply().is_none());
        taken.reply("no majority").unwrap();
        assert_eq!(submitted.reply(), Some(UserReply::Refused("no majority".to_owned())));
    }

    #[test]
    fn a_request_that_nobody_waits_for_is_removed_without_effect() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(FILE), request().encode()).unwrap();
        assert!(Taken::from_dir(dir.path()).unwrap().is_none());
        assert!(!dir.path().join(FILE).exists());
    }
}
