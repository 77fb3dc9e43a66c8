//! Who has logged in at this node's console. A session keeps its user's password and logs in anew with
//! each request, so it ends when the password is changed or the user is turned off. No I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;

/// Beyond this many, a new session ends the one that was used longest ago.
const SESSIONS_MAX: usize = 1024;

const LIFE_MAX: Duration = Duration::from_secs(12 * 60 * 60);

/// 192 bits.
const TOKEN_DIGITS: usize = 48;

/// A user and a password.
pub(super) type Credentials = (Vec<u8>, Vec<u8>);

#[derive(Default)]
pub(super) struct Sessions(Mutex<BTreeMap<String, ConsoleSession>>);

struct ConsoleSession {
    credentials: Credentials,
    began: Duration,
    used: Duration,
}

impl Sessions {
    /// Returns the new session's token.
    pub(super) fn begin(&self, credentials: Credentials, now: Duration) -> String {
        let mut sessions = self.0.lock();
        if sessions.len() >= SESSIONS_MAX {
            let oldest =
                sessions.iter().min_by_key(|(_, it)| it.used).map(|(token, _)| token.clone());
            sessions.remove(&oldest.unwrap_or_default());
        }
        let token = base::random_hex(TOKEN_DIGITS);
        sessions.insert(token.clone(), ConsoleSession { credentials, began: now, used: now });
        token
    }

    pub(super) fn find(&self, token: &str, now: Duration) -> Option<Credentials> {
        let mut sessions = self.0.lock();
        sessions.retain(|_, it| now.saturating_sub(it.began) < LIFE_MAX);
        let session = sessions.get_mut(token)?;
        session.used = now;
        Some(session.credentials.clone())
    }

    pub(super) fn end(&self, token: &str) {
        self.0.lock().remove(token);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sessions_are_bounded_in_number_and_in_time() {
        let sessions = Sessions::default();
        let begin = |at| sessions.begin(Credentials::default(), Duration::from_secs(at));
        let used = begin(0);
        let unused = begin(1);
        assert!(sessions.find(&used, Duration::from_secs(3)).is_some());
        (1..SESSIONS_MAX).for_each(|_| drop(begin(2)));
        assert!(sessions.find(&unused, Duration::from_secs(4)).is_none());
        assert!(sessions.find(&used, Duration::from_secs(4)).is_some());
        assert!(sessions.find(&used, LIFE_MAX).is_none());
    }
}
