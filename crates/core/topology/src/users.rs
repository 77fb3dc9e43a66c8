//! The cluster's ACL users. Their rules are opaque bytes here, which only the crate `acl` interprets, so
//! that a change to that crate cannot make the meta group's replicas differ.

use std::collections::BTreeMap;

/// The size limit of all users' names and rules together. They are sent to every node at each change.
const BYTES_MAX: usize = 4 << 20;

/// Counted for each user beside its name and rules.
const OVERHEAD_BYTES: usize = 256;

/// Changes to ACL users: the new rules for each user name, or `None` to delete the user.
pub type UserChanges = BTreeMap<Vec<u8>, Option<Vec<u8>>>;

/// The cluster's current ACL users, as the meta group stores them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Users {
    /// The revision of the set of users. It grows with each change, and is 0 before the first.
    pub revision: u64,
    pub by_name: BTreeMap<Vec<u8>, StoredUser>,
}

/// An ACL user as the meta group stores it, with its rules as opaque bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredUser {
    /// The revision at which the user was created. It distinguishes the user from a deleted user of
    /// the same name.
    pub created: u64,
    pub rules: Vec<u8>,
}

impl Users {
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
        (bytes.sum::<usize>() <= BYTES_MAX).then_some(Self { revision, by_name })
    }
}
