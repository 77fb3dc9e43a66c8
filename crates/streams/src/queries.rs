//! How each query is answered. A query changes nothing.

pub(crate) mod answer;
mod collection;
pub(crate) mod found;
pub(crate) mod holds;
pub(crate) mod info;
mod keys;
mod lag;
mod pages;
mod pending;
pub(crate) mod scheduled;
mod string;
