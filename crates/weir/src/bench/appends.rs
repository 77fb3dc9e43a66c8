//! The benchmark: appends over RESP, each with a WAIT after it if configured, or over gRPC.

use std::io;
use std::rc::Rc;

use resp::Value;
use resp_load::{Load, Report, Step, Turn};

use super::grpc;
use crate::cli::Login;
use crate::command_error::CommandError;

/// The parameters of a benchmark.
#[derive(Clone, Debug)]
pub(crate) struct Appends {
    pub(crate) load: Load,
    pub(crate) payload_bytes: usize,
    pub(crate) streams: usize,
    /// If set, a WAIT for this many replicas is sent with each append.
    pub(crate) wait_replicas: Option<u32>,
}

impl Appends {
    /// Runs the benchmark over RESP, and deletes its streams before and after.
    pub(crate) async fn run(&self) -> Result<Report, CommandError> {
        self.remove_streams().await?;
        let turns: Vec<Turn> = (0..self.load.connections).map(|index| self.turn(index)).collect();
        let report = self.load.run(&|index, _| Some(Rc::clone(&turns[index]))).await;
        self.remove_streams().await?;
        Ok(report)
    }

    /// Runs the benchmark over gRPC. Unlike the benchmark over RESP, it doesn't delete its streams.
    pub(crate) async fn run_grpc(&self, login: &Login) -> Result<Report, CommandError> {
        let turn = self.turn(0);
        let open = async |index| grpc::open(self, login, index);
        Ok(self.load.run_over(open, &|_, _| Some(Rc::clone(&turn))).await)
    }

    /// The stream that a connection appends to.
    pub(super) fn stream_of(&self, index: usize) -> String {
        format!("weir-bench:{}", index % self.streams)
    }

    async fn remove_streams(&self) -> Result<(), CommandError> {
        let address = &self.load.addresses[0];
        let failed = |error: io::Error| {
            CommandError::machine(format!(
                "{address}: {error}; is a server running? `weir dev` starts one"
            ))
        };
        let mut connection = self.load.open(0).await.map_err(failed)?;
        for index in 0..self.streams {
            let reply = connection.call(&["DEL", &self.stream_of(index)]).await.map_err(failed)?;
            if let Some(error) = reply.as_error() {
                return Err(CommandError::machine(format!("{address}: {error}")));
            }
        }
        Ok(())
    }

    /// An append, and the WAIT after it if configured.
    fn turn(&self, index: usize) -> Turn {
        let payload = "x".repeat(self.payload_bytes);
        let append = ["XADD", &self.stream_of(index), "*", "data", &payload];
        let mut step = Step::default().ask(&append, succeeded);
        if let Some(wanted) = self.wait_replicas {
            let wait = ["WAIT", &wanted.to_string(), "0"];
            step = step.ask(&wait, move |reply| has_replicas(reply, wanted));
        }
        Rc::new([step])
    }
}

/// Why an append counts as failed. The report lists these errors by their messages.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum ReplyError {
    /// The server's error reply.
    #[error("{0}")]
    Refused(String),
    #[error("only {reached} of {wanted} replicas have the entry")]
    TooFewReplicas { reached: i64, wanted: u32 },
}

fn succeeded(reply: &Value) -> Result<(), ReplyError> {
    match reply.as_error() {
        Some(error) => Err(ReplyError::Refused(error.to_owned())),
        None => Ok(()),
    }
}

/// Checks the reply to a WAIT.
fn has_replicas(reply: &Value, wanted: u32) -> Result<(), ReplyError> {
    match reply.as_integer() {
        Some(reached) if reached >= i64::from(wanted) => Ok(()),
        reached => Err(ReplyError::TooFewReplicas { reached: reached.unwrap_or(0), wanted }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_append_without_enough_replicas_is_an_error() {
        assert_eq!(has_replicas(&Value::Integer(2), 1), Ok(()));
        assert!(has_replicas(&Value::Integer(0), 1).unwrap_err().to_string().contains("0 of 1"));
        assert!(succeeded(&Value::Error("BUSY x".into())).is_err());
    }
}
