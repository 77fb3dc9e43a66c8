//! The Helm chart of `cluster-config/helm`: what it renders, and real nodes started from it. Helm never
//! learns of a cluster other than a test's own.

mod container;
mod control_plane;
mod forming;
mod helm;
mod kubelet;
mod long;
mod release;
mod rendering;
