//! Sends the requests of a scenario, each written as one line.

use std::sync::Arc;
use std::time::Duration;

use base::NodeId;
use resp::Value;
use tokio::task::JoinHandle;

use crate::cluster::Cluster;
use crate::connection::Connection;
use crate::pipe::Delay;

impl Cluster {
    pub(super) fn connect(&self, node: NodeId) -> Connection {
        let delay: Delay = Arc::new(|| Duration::from_micros(200));
        Connection::open(&self.process(node), &delay)
    }

    /// Sends requests, each written as one line, together.
    pub(super) async fn ask(&self, node: NodeId, lines: &[impl AsRef<str>]) -> Vec<Value> {
        self.connect(node).send(&requests_of(lines)).await
    }

    /// Runs [`Cluster::ask`] in a task of its own.
    pub(super) fn start_asking(
        &self,
        node: NodeId,
        lines: &[impl AsRef<str>],
    ) -> JoinHandle<Vec<Value>> {
        let mut connection = self.connect(node);
        let requests = requests_of(lines);
        tokio::spawn(async move { connection.send(&requests).await })
    }
}

pub(super) fn requests_of(lines: &[impl AsRef<str>]) -> Vec<Vec<String>> {
    lines.iter().map(|line| line.as_ref().split(' ').map(str::to_owned).collect()).collect()
}
