//! A cluster on this machine: its files, ports and processes.

pub(crate) mod cluster;
pub(crate) mod files;
pub(crate) mod http;
pub(crate) mod ports;
pub(crate) mod process;
pub(crate) mod running;
pub(crate) mod sample;
pub(crate) mod temporary;
