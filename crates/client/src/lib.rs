//! **Deprecated:** the earlier name of [`weir_client`], for programs that depend on it. To move on,
//! depend on `weir-client` and write `weir_client::` for `client::`. The types are the same.
//!
//! Nothing here has the attribute `#[deprecated]`, whose warning would break the build of a program
//! that denies warnings. The crate exports no newer types, which could clash with other names
//! behind `use client::*`.
#![deny(missing_docs)]

pub use weir_client::{
    Append, Builder, Client, Description, Detail, Entry, EntryId, EntryIdError, Error, Group,
    IdChoice, Lag, Node, NodeStatus, Progress, Range, Replacement, Shard, Trim, limits,
};
