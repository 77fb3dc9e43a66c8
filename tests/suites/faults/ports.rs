//! What clients and browsers get from each port, also through failovers.

mod clients;
mod conformance;
mod frameworks;
mod grpc;
mod keys;
mod outside;
mod pubsub;
mod scripts;
mod status;
mod web;
