//! Changes of nodes, shards, regions and settings.

mod enrolment;
mod members;
mod regions;
mod replace;
mod settings;
mod splits;
mod standby;
