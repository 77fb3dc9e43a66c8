//! The cluster's ACL users. Their rules are opaque bytes here, which only the crate `acl` interprets, so
//! that a change to that crate cannot make the meta group's replicas differ.

use borsh::{BorshDeserialize, BorshSerialize};
use std::collections::BTreeMap;
use std::fmt;

/// The size limit of all users' names and rules together. They are sent to every node at each change.
const BYTES_MAX: usize = 4 << 20;

/// Counted for each user beside its name and rules.
const OVERHEAD_BYTES: usize = 256;

/// Changes to ACL users: the new rules for each user name, or `None` to delete the user.
pub type UserChanges = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// The cluster's current ACL users, as the meta group stores them.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Users {
    /// The revision of the set of users. It grows with each change, and is 0 before the first.
    pub revision: u64,
    pub by_name: BTreeMap<Vec<u8>, StoredUser>,
    /// `None` before the first access token. It is kept with the users, so that their leases also cover a revocation.
    #[borsh(skip)]
    pub token_key: Option<TokenKey>,
}

/// The key that signs access tokens.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct TokenKey {
    /// 1 for a cluster's first key, and one more for each later one.
    pub generation: u64,
    pub secret: TokenSecret,
}

/// Random bytes, which `Debug` leaves out.
#[derive(Clone, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct TokenSecret(pub Vec<u8>);

impl fmt::Debug for TokenSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenSecret(..)")
    }
}

/// An ACL user as the meta group stores it, with its rules as opaque bytes.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct StoredUser {
    /// The revision at which the user was created. It distinguishes the user from a deleted user of
    /// the same name.
    pub created: u64,
    pub rules: Vec<u8>,
}

impl Users {
    /// Whether users were ever changed. A new key for access tokens raises the revision, too, but doesn't count.
    pub fn are_set_up(&self) -> bool {
        self.revision > self.token_generation()
    }

    /// The number of keys for access tokens so far.
    pub fn token_generation(&self) -> u64 {
        self.token_key.as_ref().map_or(0, |key| key.generation)
    }

    /// The users with a new key for access tokens, and the next revision.
    pub(crate) fn with_token_key(&self, key: TokenKey) -> Self {
        Self { revision: self.revision + 1, by_name: self.by_name.clone(), token_key: Some(key) }
    }

    /// Whether the changes are in effect already.
    pub(crate) fn has(&self, changes: &UserChanges) -> bool {
        changes
            .iter()
            .all(|(name, rules)| self.by_name.get(name).map(|it| &it.rules) == rules.as_ref())
    }

    /// The users after `changes`, with the next revision; `None` if they would exceed the size limit.
    pub(crate) fn changed(&self, changes: UserChanges) -> Option<Self> {
        let revision = self.revision + 1;
        let mut by_name = self.by_name.clone();
        for (name, rules) in changes {
            let created = by_name.remove(&name).map_or(revision, |old| old.created);
            if let Some(rules) = rules {
                by_name.insert(name, StoredUser { created, rules });
            }
        }
        let bytes =
            by_name.iter().map(|(name, user)| name.len() + user.rules.len() + OVERHEAD_BYTES);
        let token_key = self.token_key.clone();
        (bytes.sum::<usize>() <= BYTES_MAX).then_some(Self { revision, by_name, token_key })
    }
}
