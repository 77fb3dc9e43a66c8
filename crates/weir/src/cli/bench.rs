//! The arguments of `weir bench`. The doc comments are the help texts.

use clap::Args;

use super::error::ValueError;

/// Measure how fast a server appends entries.
///
/// The streams have the keys weir-bench:0, weir-bench:1 and so on. Over RESP they are deleted
/// before and after the run. The exit code is 0 if there were no errors.
#[derive(Args, Debug)]
pub(crate) struct Bench {
    /// The protocol.
    #[arg(long, value_enum, default_value_t = Protocol::Resp)]
    pub(crate) protocol: Protocol,
    /// A server's address. Repeat the option to spread the connections [default: 127.0.0.1:6379, or
    /// :6381 for gRPC].
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) address: Vec<String>,
    /// The number of concurrent connections.
    #[arg(long, value_name = "N", default_value_t = 50, value_parser = count(10_000))]
    pub(crate) connections: usize,
    /// The number of unanswered appends on each connection.
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = count(10_000))]
    pub(crate) pipeline: usize,
    /// Appends per second of all connections together. They are sent on time, whatever the replies,
    /// unless --pipeline appends of a connection are unanswered [default: as fast as replies arrive].
    #[arg(long, value_name = "N", value_parser = count(100_000_000))]
    pub(crate) rate: Option<usize>,
    /// The size of each entry's value.
    #[arg(long, value_name = "BYTES", default_value_t = 100)]
    pub(crate) payload: usize,
    /// The number of streams that the connections append to.
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = count(100_000))]
    pub(crate) streams: usize,
    /// The duration of the measurement.
    #[arg(long, value_name = "SECONDS", default_value_t = 10)]
    pub(crate) seconds: u64,
    /// The time before the measurement begins.
    #[arg(long, value_name = "SECONDS", default_value_t = 1)]
    pub(crate) warmup: u64,
    /// Send a WAIT for this many replicas with each append. This makes a Redis primary comparable
    /// with Weir at --pipeline 1. In a deeper pipeline, each WAIT stalls Redis.
    #[arg(long, value_name = "REPLICAS")]
    pub(crate) wait: Option<u32>,
    #[command(flatten)]
    pub(crate) login: super::connection::Login,
    /// Print a line of JSON.
    #[arg(long)]
    pub(crate) json: bool,
}

/// A protocol of the benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Protocol {
    Resp,
    Grpc,
}

/// Parses a number from 1 to `max`.
fn count(max: usize) -> impl Fn(&str) -> Result<usize, ValueError> + Clone {
    move |text| match text.parse() {
        Ok(number) if (1..=max).contains(&number) => Ok(number),
        _ => Err(ValueError::Count { max }),
    }
}
