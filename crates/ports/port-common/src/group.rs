//! `GroupCall`: a call about one group. Workers over gRPC and over HTTP create, fetch and settle with it.

mod call;
pub mod create;
pub mod declare;
pub mod fetch;
pub mod job_watch;
mod jobs;
mod letters;
mod redrive;
pub mod selected;
pub mod settle;
pub mod token_watch;
pub mod workers;

pub use call::GroupCall;
