//! A Raft group together with the type of its state machine, for code that reads the machine.

use std::ops::Deref;
use std::sync::Arc;

use replica::machine::data::Data;
use replica::meta::MetaMachine;
use replica::state::Replica;

use crate::group::shard::RaftGroup;

/// The group of a data shard.
pub type DataGroup = GroupOf<Data>;

/// The group that stores the state of the whole cluster.
pub type MetaGroup = GroupOf<MetaMachine>;

/// A group whose replica has a machine of type `M`.
pub struct GroupOf<M> {
    pub group: RaftGroup,
    /// The replica of `group`.
    pub replica: Arc<Replica<M>>,
}

impl<M> Clone for GroupOf<M> {
    fn clone(&self) -> Self {
        Self { group: self.group.clone(), replica: self.replica.clone() }
    }
}

impl<M> Deref for GroupOf<M> {
    type Target = RaftGroup;

    fn deref(&self) -> &RaftGroup {
        &self.group
    }
}
