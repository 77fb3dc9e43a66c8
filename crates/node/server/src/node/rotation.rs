//! Reads passwords and certificates again on SIGHUP and when their files have changed, and reports
//! certificates that expire soon. If a file is invalid, or a new certificate would be refused, the
//! old content stays in use.

use std::future::pending;
use std::mem::discriminant;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use base::Clock;
use node_config::files::SecurityFileError;
use node_config::{Password, PasswordFile, Security, Tls, TlsFiles};
use port_common::access::Access;
use port_common::metrics::CERTIFICATE_EXPIRY;
use shard_api::board::ProblemBoard;
use shard_api::problem::ProblemKind;
use tls::{Credentials, Flaw};
use tokio::signal::unix::Signal;

/// How often the files are read.
const READ_INTERVAL: Duration = Duration::from_secs(1);

/// Days before a certificate's expiry from which a warning is logged each day.
const WARNING_DAYS: u64 = 30;

const DAY_S: u64 = 24 * 60 * 60;

/// Reloads passwords and certificates on SIGHUP and when their files change, until the node ends.
pub(super) async fn follow(
    security: Security,
    access: Arc<Access>,
    clock: Arc<dyn Clock>,
    mut hangup: Option<Signal>,
    problems: ProblemBoard,
) {
    note_optional_certificates(&security, &problems);
    if !security.has_files() {
        loop {
            hung_up(&mut hangup).await;
            tracing::info!("ignored SIGHUP: there is no password file and no certificate");
        }
    }
    if security.password.as_ref().is_some_and(Password::is_like_comment) {
        tracing::warn!(
            "security.password_file has only lines like comments: they are the passwords"
        );
    }
    let passwords = security.password.zip(security.password_file);
    let mut passwords = passwords.map(|(used, file)| Rotation::new("password_file", used, file));
    let rotation = |(key, tls): (_, Tls)| {
        Some(Rotation::new(key, tls.policy.credentials()?.clone(), tls.files?))
    };
    let sides = [("client_cert", security.clients), ("peer_cert", security.peers)];
    let mut certificates: Vec<_> = sides.into_iter().filter_map(rotation).collect();
    loop {
        if let Some(first) = certificates.iter().map(|it| it.used.expiry_s()).min() {
            CERTIFICATE_EXPIRY.store(first, Ordering::Relaxed);
        }
        for certificate in &mut certificates {
            certificate.check_used(clock.wall_ms());
            certificate.list(&problems);
        }
        if let Some(passwords) = &mut passwords {
            passwords.check_effect(&access);
            passwords.list(&problems);
        }
        let is_requested = tokio::time::timeout(READ_INTERVAL, hung_up(&mut hangup)).await.is_ok();
        if let Some(passwords) = &mut passwords {
            passwords.read(is_requested, clock.wall_ms()).await;
        }
        for certificate in &mut certificates {
            certificate.read(is_requested, clock.wall_ms()).await;
        }
    }
}

/// Reports `client_ca` without `require` in the node's status. Refusing that configuration would stop a running
/// installation at its upgrade.
fn note_optional_certificates(security: &Security, problems: &ProblemBoard) {
    let clients = &security.clients;
    if clients.files.as_ref().is_some_and(TlsFiles::has_authorities)
        && !clients.policy.is_required()
    {
        let cause = "security.client_ca is set, but a client without TLS needs no certificate";
        let next_step = "switch all clients to TLS, and set security.require = true";
        problems.set("client_ca", ProblemKind::Certificate, cause.to_owned(), next_step.to_owned());
    }
}

async fn hung_up(hangup: &mut Option<Signal>) {
    match hangup {
        Some(signal) => drop(signal.recv().await),
        None => pending().await,
    }
}

/// What is wrong with a file, and what the operator should do.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Defect {
    cause: String,
    next_step: String,
}

impl From<Flaw> for Defect {
    fn from(flaw: Flaw) -> Self {
        Self { cause: flaw.to_string(), next_step: flaw.remedy() }
    }
}

impl From<SecurityFileError> for Defect {
    fn from(error: SecurityFileError) -> Self {
        let next_step = "correct the file: the node cannot start with it".to_owned();
        Self { cause: error.to_string(), next_step }
    }
}

/// Files whose content the servers share.
trait Source: Clone + Send + 'static {
    type Content: PartialEq + Send;
    /// The content's name in the log.
    const NAME: &str;
    const PROBLEM: ProblemKind;

    fn load(&self) -> Result<Self::Content, SecurityFileError>;
    /// Why the newly loaded content must not replace the content in use; `None` if it may.
    fn objection(used: &Self::Content, new: &Self::Content, now_ms: u64) -> Option<Defect>;
    fn replace(used: &Self::Content, new: &Self::Content);
}

impl Source for PasswordFile {
    type Content = Password;
    const NAME: &str = "passwords";
    const PROBLEM: ProblemKind = ProblemKind::PasswordFile;

    fn load(&self) -> Result<Password, SecurityFileError> {
        self.read()
    }

    /// Refuses a file that has only comments left. Otherwise removing the last password would turn the
    /// comments into passwords.
    fn objection(used: &Password, new: &Password, _now_ms: u64) -> Option<Defect> {
        (new.is_like_comment() && !used.is_like_comment()).then(|| Defect {
            cause: "the file has only comments".to_owned(),
            next_step: "add a password".to_owned(),
        })
    }

    fn replace(used: &Password, new: &Password) {
        used.replace(new);
    }
}

impl Source for TlsFiles {
    type Content = Credentials;
    const NAME: &str = "certificates";
    const PROBLEM: ProblemKind = ProblemKind::Certificate;

    fn load(&self) -> Result<Credentials, SecurityFileError> {
        self.read()
    }

    /// Refuses a new certificate with a flaw, with two exceptions. The certificate in use may have the same
    /// kind of flaw, which some clients accept. Or it may have expired, and then any certificate is better.
    fn objection(used: &Credentials, new: &Credentials, now_ms: u64) -> Option<Defect> {
        let flaw = new.flaw(now_ms)?;
        let is_no_worse = used.flaw(now_ms).is_some_and(|old| {
            matches!(old, Flaw::Expired(_)) || discriminant(&old) == discriminant(&flaw)
        });
        (!is_no_worse).then(|| flaw.into())
    }

    fn replace(used: &Credentials, new: &Credentials) {
        used.replace(new);
    }
}

struct Rotation<S: Source> {
    /// The key in `[security]`.
    key: &'static str,
    used: S::Content,
    source: S,
    last: Option<Result<S::Content, Defect>>,
    /// Why the files are not used.
    refused: Option<Defect>,
    /// What is wrong with the content in use.
    warned: Option<Defect>,
    /// Whether the content in use has changed since the node started.
    has_changed: bool,
}

impl<S: Source> Rotation<S> {
    fn new(key: &'static str, used: S::Content, source: S) -> Self {
        Self { key, used, source, last: None, refused: None, warned: None, has_changed: false }
    }

    /// Brings the problems in `weir status` up to date.
    fn list(&self, problems: &ProblemBoard) {
        for (about, defect) in [("file", &self.refused), ("in use", &self.warned)] {
            let key = format!("{} {about}", self.key);
            match defect.clone() {
                Some(Defect { cause, next_step }) => {
                    problems.set(&key, S::PROBLEM, cause, next_step)
                }
                None => problems.clear(&key),
            }
        }
    }

    /// Reads the files. A requested read applies the content at once. Otherwise two reads in a row
    /// must agree, because an editor may still be writing.
    async fn read(&mut self, is_requested: bool, now_ms: u64) {
        let source = self.source.clone();
        // Not on this thread: the disk may hang.
        let Ok(now) = tokio::task::spawn_blocking(move || source.load()).await else { return };
        let now = now.map_err(Defect::from);
        if is_requested || self.last.as_ref() == Some(&now) {
            self.apply(&now, is_requested, now_ms);
        }
        self.last = Some(now);
    }

    fn apply(&mut self, content: &Result<S::Content, Defect>, is_requested: bool, now_ms: u64) {
        let key = self.key;
        let name = S::NAME;
        let refused = match content {
            Ok(new) if *new == self.used && !is_requested => None,
            Ok(new) => {
                let objection = S::objection(&self.used, new, now_ms);
                if objection.is_none() {
                    self.has_changed |= *new != self.used;
                    S::replace(&self.used, new);
                    tracing::info!("security.{key}: read the {name} again");
                }
                objection
            }
            Err(defect) => Some(defect.clone()),
        };
        let refused = refused.map(|Defect { cause, next_step }| Defect {
            cause: format!("security.{key}: {cause}; the old {name} stay valid"),
            next_step,
        });
        if let Some(defect) = &refused
            && (is_requested || refused != self.refused)
        {
            tracing::warn!("{}; {}", defect.cause, defect.next_step);
        }
        self.refused = refused;
    }
}

impl Rotation<PasswordFile> {
    /// Warns if the password file has changed without effect, because the user `default` has passwords of its
    /// own. The operator would otherwise believe that the old password no longer works.
    fn check_effect(&mut self, access: &Access) {
        let defect = (self.has_changed && access.ignores_file()).then(|| Defect {
            cause: format!(
                "security.{} has changed to no effect: the user default has passwords of its own",
                self.key
            ),
            next_step: "give it the new one with `weir user add default --admin --replace \
                        --new-password-file FILE`"
                .to_owned(),
        });
        if let Some(defect) = &defect
            && self.warned.is_none()
        {
            tracing::warn!("{}; {}", defect.cause, defect.next_step);
        }
        self.warned = defect;
    }
}

impl Rotation<TlsFiles> {
    /// Reports a flaw of the certificate in use, or its near expiry, whenever the text changes.
    fn check_used(&mut self, now_ms: u64) {
        let key = self.key;
        let days = self.used.expiry_s().saturating_sub(now_ms / 1000).div_ceil(DAY_S);
        let expiry = |when: String| Defect {
            cause: format!("security.{key} or its authority {when}"),
            next_step: "renew it with `weir certs create` or your own authority".to_owned(),
        };
        let defect = match self.used.flaw(now_ms) {
            _ if days == 0 => Some(expiry("has expired".to_owned())),
            Some(flaw) => {
                Some(Defect { cause: format!("security.{key}: {flaw}"), next_step: flaw.remedy() })
            }
            None => (days <= WARNING_DAYS).then(|| expiry(format!("expires within {days} days"))),
        };
        if defect == self.warned {
            return;
        }
        match &defect {
            Some(defect) if days == 0 => tracing::error!("{}: {}", defect.cause, defect.next_step),
            Some(defect) => tracing::warn!("{}; {}", defect.cause, defect.next_step),
            None => {}
        }
        self.warned = defect;
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[tokio::test]
    async fn a_changed_file_applies_once_it_is_stable_and_an_invalid_one_never() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("secret");
        let write = |text: &str| {
            std::fs::write(&path, text).unwrap();
            std::fs::set_permissions(&path, PermissionsExt::from_mode(0o600)).unwrap();
        };
        write("old\n");
        let file = PasswordFile::new(path.clone());
        let password = file.read().unwrap();
        let mut rotation = Rotation::new("password_file", password.clone(), file);
        write("new\nold\n");
        rotation.read(false, 0).await;
        assert!(!password.matches(b"new"), "an editor may still be writing");
        rotation.read(false, 0).await;
        assert!(password.matches(b"new") && password.matches(b"old"));
        for bad in ["", "\n", "# only a comment\n"] {
            write(bad);
            rotation.read(false, 0).await;
            rotation.read(false, 0).await;
            rotation.read(true, 0).await;
            assert!(password.matches(b"new") && password.matches(b"old"));
        }
        write("new\n");
        rotation.read(true, 0).await;
        assert!(
            password.matches(b"new") && !password.matches(b"old"),
            "SIGHUP applies the file at once"
        );
    }
}
