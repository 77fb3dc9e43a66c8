//! How each query is answered. A query changes nothing.

mod ahead;
pub(crate) mod answer;
mod collection;
mod element_scan;
mod erasure;
mod forecast;
pub(crate) mod found;
pub(crate) mod holds;
pub(crate) mod info;
mod jobs;
mod keys;
mod lag;
mod lines;
mod pages;
mod pending;
mod range;
pub(crate) mod scheduled;
mod string;
