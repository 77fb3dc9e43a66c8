//! Configuring, starting and supervising nodes.

mod bad_config;
mod chart;
mod demo;
pub(crate) mod dev;
mod probes;
mod production {
    mod long;
}
