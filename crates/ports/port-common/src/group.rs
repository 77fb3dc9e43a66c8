//! `GroupCall`: a call about one group. Workers over gRPC and over HTTP create, fetch and settle with it.

mod call;
mod cancel;
pub mod create;
pub mod declare;
pub mod fetch;
pub mod job_watch;
mod jobs;
mod letters;
mod redrive;
mod selected;
pub mod selection;
pub mod settle;
pub mod token_watch;
pub mod workers;

pub use call::GroupCall;
