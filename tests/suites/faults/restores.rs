//! Backups, and the clusters that are restored from them.

mod backup;
mod stopped_nodes;
