//! The meta group's state machine. Its state is small: a checkpoint's header contains all of it.

use std::sync::Arc;

use bytes::Bytes;
use store::Unwanted;
use topology::meta::Malformed;
use topology::{Meta, MetaCommand};

use crate::machine::data::ReplicaMachine;
use crate::machine::{Broken, Contents, Dirty, Machine, Parts};
use crate::runtime::types::{DecodeError, Outcomes};
use crate::state::Replica;

/// The dirty bytes that a changed state counts as: a guess, which saves encoding it.
const STATE_BYTES: usize = 1024;

/// The meta group's state machine.
#[derive(Debug, Default)]
pub struct MetaMachine {
    meta: Arc<Meta>,
    changed: bool,
}

impl MetaMachine {
    pub fn meta(&self) -> &Meta {
        &self.meta
    }
}

impl From<Meta> for MetaMachine {
    fn from(meta: Meta) -> Self {
        Self { meta: Arc::new(meta), changed: true }
    }
}

impl From<Malformed> for Broken {
    fn from(malformed: Malformed) -> Self {
        Self::Decode(DecodeError { what: "meta group", detail: malformed.0 })
    }
}

impl ReplicaMachine for MetaMachine {}

impl Machine for MetaMachine {
    fn apply(&mut self, proposal: &Bytes, _answer: bool) -> Result<Outcomes, Broken> {
        let reply = Arc::make_mut(&mut self.meta).apply(MetaCommand::decode(proposal)?);
        self.changed = true;
        Ok(Outcomes { meta: reply.encode().into(), ..Outcomes::default() })
    }

    fn dirty(&self) -> Dirty {
        let parts = usize::from(self.changed);
        Dirty { bytes: parts * STATE_BYTES, parts, freed_bytes: 0 }
    }

    fn checkpoint(&mut self) -> Contents {
        self.changed = false;
        Contents { header: self.meta.encode().into(), ..Contents::default() }
    }

    fn switched(&mut self) {}

    fn unwanted(&self) -> Unwanted<'static> {
        // The meta group has no parts.
        &|key| Some(Bytes::copy_from_slice(key))
    }

    fn load(&mut self, header: &[u8], _parts: &mut Parts<'_>) -> Result<(), Broken> {
        self.meta =
            if header.is_empty() { Arc::default() } else { Arc::new(Meta::decode(header)?) };
        self.changed = false;
        Ok(())
    }

    fn hash(&self) -> u64 {
        self.meta.hash()
    }
}

/// The cluster's state as this node's replica of the meta group has applied it.
pub fn view(replica: &Replica<MetaMachine>) -> Arc<Meta> {
    replica.with(|machine| machine.meta.clone())
}
