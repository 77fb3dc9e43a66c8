//! The users in the form in which requests are checked: logging in, and changing users.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use acl::{DEFAULT, RuleError, User};
use base::{Clock, ShardId, SystemClock};
use bytes::Bytes;
use node_config::Password;
use parking_lot::Mutex;
use shard_api::{KnownUsers, ProposeError};
use topology::{TokenKey, TokenSecret, UserChanges};

use super::denials::Denials;
use crate::failure::{CallFailure, Effect, LazyStatus, propose_failure};
use crate::shards::PortShards;

/// How long a request waits until this node's users are current. It is below the time in which a
/// client must authenticate, so that the client gets an error and not a closed connection.
pub const CURRENT_WITHIN: Duration = Duration::from_secs(4);

/// The most attempts to change the users. A change is recalculated and retried if another node changed the
/// users first.
const ATTEMPTS_MAX: usize = 100;

/// The key for access tokens has 256 random bits.
const TOKEN_SECRET_DIGITS: usize = 64;

/// The users of a node.
pub struct Access {
    password: Option<Password>,
    /// Empty while the node opens its data.
    node: OnceLock<Arc<dyn shard_api::Management>>,
    decoded: Mutex<Arc<Decoded>>,
    /// Changes from this node run one after another, so that they don't outdate each other.
    changing: tokio::sync::Mutex<()>,
    pub denials: Denials,
    pub(super) clock: Arc<dyn Clock>,
}

/// The users of one revision, `default` included.
struct Decoded {
    revision: u64,
    by_name: BTreeMap<Bytes, Login>,
}

/// A user's name and rules, as of one revision of the cluster's users.
#[derive(Clone, Debug)]
pub struct Login {
    pub name: Bytes,
    pub user: Arc<User>,
    pub(super) created: u64,
    revision: u64,
}

/// Why users were not changed.
#[derive(Debug)]
pub enum ChangeError {
    Rule(RuleError),
    Propose(ProposeError),
}

impl ChangeError {
    pub fn failure(self, shards: &PortShards) -> CallFailure {
        match self {
            Self::Rule(error) => CallFailure::invalid("INVALID_RULE", error.to_string()),
            Self::Propose(error) => {
                propose_failure(&error, Effect::Write, &LazyStatus::of(shards), ShardId::META)
            }
        }
    }
}

impl Decoded {
    fn of(stored: &topology::Users) -> Arc<Self> {
        let login = |name: &[u8], user, created| {
            let name = Bytes::copy_from_slice(name);
            // `default` exists before it is first stored.
            let created = if name == DEFAULT { 0 } else { created };
            (name.clone(), Login { name, user: Arc::new(user), created, revision: stored.revision })
        };
        let mut by_name = BTreeMap::from([login(DEFAULT.as_bytes(), User::initial(), 0)]);
        // A user whose rules don't decode may do nothing.
        by_name.extend(stored.by_name.iter().map(|(name, it)| {
            login(name, User::decode(&it.rules).unwrap_or_default(), it.created)
        }));
        Arc::new(Self { revision: stored.revision, by_name })
    }
}

impl Access {
    /// Creates a node's view of the users. `password` is the password of the user `default` until an ACL
    /// rule changes it.
    pub fn new(password: Option<Password>, clock: Arc<dyn Clock>) -> Self {
        let decoded = Mutex::new(Decoded::of(&topology::Users::default()));
        Self {
            password,
            node: OnceLock::new(),
            decoded,
            changing: tokio::sync::Mutex::default(),
            denials: Denials::new(clock.clone()),
            clock,
        }
    }

    /// Connects this user directory to the running node, so that it follows the cluster's users from now
    /// on.
    pub fn attach(&self, node: Arc<dyn shard_api::Management>) {
        drop(self.node.set(node));
    }

    fn known(&self) -> Option<&KnownUsers> {
        self.node.get().map(|node| node.users())
    }

    /// The revision of the cluster's users. It grows with each change, and is 0 if they were never
    /// changed.
    pub fn revision(&self) -> u64 {
        self.known().map_or(0, KnownUsers::revision)
    }

    /// Whether an operator has ever changed the users.
    pub fn has_users(&self) -> bool {
        self.known().is_some_and(|known| known.get().are_set_up())
    }

    /// The secret that signs access tokens; `None` before the first token.
    pub(super) fn token_secret(&self) -> Option<TokenSecret> {
        Some(self.known()?.get().token_key.as_ref()?.secret.clone())
    }

    /// Returns once no node accepts an access token that was issued before.
    pub async fn revoke_tokens(&self) -> Result<(), ChangeError> {
        for _ in 0..ATTEMPTS_MAX {
            let generation = self.known().map_or(0, |known| known.get().token_generation());
            if self.try_replace_token_key(generation).await? {
                return Ok(());
            }
        }
        Err(ChangeError::Propose(ProposeError::Overloaded("other clients keep revoking tokens")))
    }

    /// Replaces the token key of this generation by a random one. Returns false if another node has done so first.
    pub(super) async fn try_replace_token_key(&self, generation: u64) -> Result<bool, ChangeError> {
        let node = self.node.get().ok_or(ChangeError::Propose(ProposeError::Expired))?;
        let _turn = self.changing.lock().await;
        if node.users().get().token_generation() != generation {
            return Ok(false);
        }
        let secret = TokenSecret(base::random_hex(TOKEN_SECRET_DIGITS).into());
        node.set_token_key(TokenKey { generation: generation + 1, secret })
            .await
            .map_err(ChangeError::Propose)
    }

    /// Whether this node may serve clients: it knows every acknowledged change.
    pub fn is_current(&self) -> bool {
        self.known().is_none_or(KnownUsers::is_current)
    }

    pub async fn current(&self) {
        if let Some(known) = self.known() {
            // Boxed: every idle connection would carry this rare future.
            Box::pin(known.current()).await;
        }
    }

    pub async fn newer_than(&self, revision: u64) {
        match self.known() {
            Some(known) => known.newer_than(revision).await,
            None => std::future::pending().await,
        }
    }

    pub async fn lapsed(&self) {
        match self.known() {
            Some(known) => known.lapsed().await,
            None => std::future::pending().await,
        }
    }

    fn decoded(&self) -> Arc<Decoded> {
        let mut decoded = self.decoded.lock();
        if let Some(known) = self.known().filter(|known| known.revision() != decoded.revision) {
            *decoded = Decoded::of(&known.get());
        }
        Arc::clone(&decoded)
    }

    /// A user, without any check of a password.
    pub fn find(&self, name: &[u8]) -> Option<Login> {
        self.decoded().by_name.get(name).cloned()
    }

    /// All users, by name.
    pub fn all(&self) -> Vec<Login> {
        self.decoded().by_name.values().cloned().collect()
    }

    /// A user with the passwords that it has on this node.
    pub fn with_passwords(&self, login: &Login) -> User {
        login.user.with_file(self.password.as_ref().map(Password::all).as_deref())
    }

    /// Whether the user `default` has passwords of its own, and those of the node's password file are
    /// not among them.
    pub fn ignores_file(&self) -> bool {
        let passwords = self.password.as_ref().map(Password::all).unwrap_or_default();
        self.find(DEFAULT.as_bytes()).is_some_and(|login| login.user.ignores_file(&passwords))
    }

    /// Returns the user `name` if it admits a client with this password (`None`: without a password).
    pub fn log_in(&self, name: &[u8], password: Option<&[u8]>) -> Option<Login> {
        let file_admits = || {
            self.password.as_ref().is_none_or(|file| password.is_some_and(|it| file.matches(it)))
        };
        self.find(name).filter(|login| login.user.admits(password, file_admits))
    }

    /// The user of a client that has not authenticated, if `default` needs no password.
    pub fn anonymous(&self) -> Option<Login> {
        self.log_in(DEFAULT.as_bytes(), None)
    }

    pub fn is_outdated(&self, login: &Login) -> bool {
        login.revision != self.revision()
    }

    /// The newest rules of a user; `None` if it was deleted, or if the login went by a password
    /// file that no longer counted.
    pub fn refreshed(&self, login: &Login) -> Option<Login> {
        let is_doubtful =
            login.revision == 0 && self.known().is_some_and(KnownUsers::has_missed_first);
        self.find(&login.name).filter(|found| {
            found.created == login.created && (!is_doubtful || found.user.admits(None, || true))
        })
    }

    /// The change that an ACL SETUSER would make now.
    pub fn edit(
        &self,
        name: &[u8],
        rules: &[impl AsRef<[u8]>],
        accepts: fn(&str) -> bool,
    ) -> Result<UserChanges, RuleError> {
        acl::check_name(name)?;
        let user = self.find(name).map(|login| self.with_passwords(&login)).unwrap_or_default();
        Ok([(name.to_vec(), Some(user.changed(rules, accepts)?.encode()))].into())
    }

    /// The change that an ACL DELUSER would make now.
    pub fn deletion(&self, names: &[impl AsRef<[u8]>]) -> Result<UserChanges, RuleError> {
        let names = || names.iter().map(AsRef::as_ref);
        if names().any(|name| name == DEFAULT.as_bytes()) {
            return Err(RuleError::Default);
        }
        Ok(names()
            .filter(|name| self.find(name).is_some())
            .map(|name| (name.to_vec(), None))
            .collect())
    }

    /// Makes a change in the whole cluster. Returns the number of users in it.
    pub async fn change(
        &self,
        calculate: impl Fn(&Self) -> Result<UserChanges, RuleError>,
    ) -> Result<usize, ChangeError> {
        let node = self.node.get().ok_or(ChangeError::Propose(ProposeError::Expired))?;
        let _turn = self.changing.lock().await;
        for _ in 0..ATTEMPTS_MAX {
            let based_on = self.revision();
            let changes = calculate(self).map_err(ChangeError::Rule)?;
            let count = changes.len();
            if node.change_users(based_on, changes).await.map_err(ChangeError::Propose)? {
                return Ok(count);
            }
        }
        Err(ChangeError::Propose(ProposeError::Overloaded("other clients keep changing the users")))
    }
}

impl Default for Access {
    /// Everybody may do everything.
    fn default() -> Self {
        Self::new(None, Arc::new(SystemClock))
    }
}

impl fmt::Debug for Access {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Access(..)")
    }
}
