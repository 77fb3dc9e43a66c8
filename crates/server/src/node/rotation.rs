//! Reads passwords and certificates again on SIGHUP and when their files have changed, and reports
//! certificates that expire soon. If a file is invalid, the old content stays in use.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use base::Clock;
use tls::Credentials;
use tokio::signal::unix::Signal;

use crate::config::{Password, PasswordFile, Security, Tls, TlsFiles};
use crate::metrics::CERTIFICATE_EXPIRY;

/// How often the files are read.
const READ_INTERVAL: Duration = Duration::from_secs(1);

/// Days before a certificate's expiry from which a warning is logged each day.
const WARNING_DAYS: u64 = 30;

/// Applies changes of the files until the node ends.
pub(super) async fn follow(security: Security, clock: Arc<dyn Clock>, mut hangup: Option<Signal>) {
    if !security.has_files() {
        loop {
            hung_up(&mut hangup).await;
            tracing::info!("ignored SIGHUP: there is no password file and no certificate");
        }
    }
    let passwords = security.password.zip(security.password_file);
    let mut passwords = passwords.map(|(used, file)| Rotation::new("password_file", used, file));
    let rotation = |(key, tls): (_, Tls)| {
        Some(Rotation::new(key, tls.policy.credentials()?.clone(), tls.files?))
    };
    let sides = [("client_cert", security.clients), ("peer_cert", security.peers)];
    let mut certificates: Vec<_> = sides.into_iter().filter_map(rotation).collect();
    let mut warned_days = None;
    loop {
        if let Some(first) = certificates.iter().min_by_key(|it| it.used.expiry_s()) {
            report_expiry(first, clock.wall_ms() / 1000, &mut warned_days);
        }
        let is_requested = tokio::time::timeout(READ_INTERVAL, hung_up(&mut hangup)).await.is_ok();
        if let Some(passwords) = &mut passwords {
            passwords.read(is_requested).await;
        }
        for certificate in &mut certificates {
            certificate.read(is_requested).await;
        }
    }
}

async fn hung_up(hangup: &mut Option<Signal>) {
    match hangup {
        Some(signal) => drop(signal.recv().await),
        None => pending().await,
    }
}

fn report_expiry(of: &Rotation<TlsFiles>, now_s: u64, warned_days: &mut Option<u64>) {
    CERTIFICATE_EXPIRY.store(of.used.expiry_s(), Ordering::Relaxed);
    let (key, days) = (of.key, of.used.expiry_s().saturating_sub(now_s).div_ceil(86_400));
    match days {
        _ if warned_days.replace(days) == Some(days) || days > WARNING_DAYS => {}
        0 => tracing::error!("security.{key} or its authority has expired: renew it"),
        _ => tracing::warn!("security.{key} or its authority expires within {days} days: renew it"),
    }
}

/// Files whose content the servers share.
trait Source: Clone + Send + 'static {
    type Content: PartialEq + Send;
    /// The content's name in the log.
    const NAME: &str;

    fn load(&self) -> Result<Self::Content, String>;
    fn replace(used: &Self::Content, new: &Self::Content);
}

impl Source for PasswordFile {
    type Content = Password;
    const NAME: &str = "passwords";

    fn load(&self) -> Result<Password, String> {
        self.read()
    }

    fn replace(used: &Password, new: &Password) {
        used.replace(new);
    }
}

impl Source for TlsFiles {
    type Content = Credentials;
    const NAME: &str = "certificates";

    fn load(&self) -> Result<Credentials, String> {
        self.read()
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
    last: Option<Result<S::Content, String>>,
    /// The last error that was logged.
    logged: Option<String>,
}

impl<S: Source> Rotation<S> {
    fn new(key: &'static str, used: S::Content, source: S) -> Self {
        Self { key, used, source, last: None, logged: None }
    }

    /// Reads the files. A requested read applies the content at once. Otherwise two reads in a row
    /// must agree, because an editor may still be writing.
    async fn read(&mut self, is_requested: bool) {
        let source = self.source.clone();
        // Not on this thread: the disk may hang.
        let Ok(now) = tokio::task::spawn_blocking(move || source.load()).await else { return };
        if is_requested || self.last.as_ref() == Some(&now) {
            self.apply(&now, is_requested);
        }
        self.last = Some(now);
    }

    fn apply(&mut self, content: &Result<S::Content, String>, is_requested: bool) {
        let (key, name) = (self.key, S::NAME);
        match content {
            Ok(new) => {
                self.logged = None;
                if *new != self.used || is_requested {
                    S::replace(&self.used, new);
                    tracing::info!("security.{key}: read the {name} again");
                }
            }
            Err(error) if is_requested || self.logged.as_ref() != Some(error) => {
                tracing::warn!("security.{key}: {error}; the old {name} stay valid");
                self.logged = Some(error.clone());
            }
            Err(_) => {}
        }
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
        rotation.read(false).await;
        assert!(!password.matches(b"new"), "an editor may still be writing");
        rotation.read(false).await;
        assert!(password.matches(b"new") && password.matches(b"old"));
        for bad in ["", "\n"] {
            write(bad);
            rotation.read(false).await;
            rotation.read(false).await;
            rotation.read(true).await;
            assert!(password.matches(b"new") && password.matches(b"old"));
        }
        write("new\n");
        rotation.read(true).await;
        assert!(
            password.matches(b"new") && !password.matches(b"old"),
            "SIGHUP applies the file at once"
        );
    }
}
