//! The earlier name of [`weir_client`], for programs that depend on it. It exports no newer types,
//! which could clash with other names behind `use client::*`.

pub use weir_client::{
    Append, Builder, Client, Description, Detail, Entry, EntryId, EntryIdError, Error, Group,
    IdChoice, Lag, Node, NodeStatus, Progress, Range, Replacement, Shard, Trim, limits,
};
