//! Producers at both RESP ports and at the gRPC port of each node, for tests of planned changes:
//! a producer may have to reconnect, but no write may be lost, doubled or reordered. None may be
//! refused either, except in the short form because the machine was too slow for it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Result, anyhow, bail, ensure};
use resp_load::Connection;
use tokio::sync::watch;
use weir_client::Error::{Unavailable, Unknown};

use crate::cluster::{Login, Node};
use crate::grpc::{block_on, numbered, read_numbered};
use crate::timeouts::HANG_LIMIT;
use crate::workers::Workers;
use crate::{timeouts, wait};

/// The pause between two appends of a producer. It leaves the processors to the nodes.
fn pace() -> Duration {
    Duration::from_millis(test_size::of(50, 10))
}

/// The numbers that were acknowledged, for each producer's stream.
#[derive(Clone, Debug)]
pub struct Acknowledged(pub Vec<(String, Vec<usize>)>);

/// Running producers. Their streams are `PREFIX-0`, `PREFIX-1` and so on.
pub struct Traffic {
    acknowledged: watch::Sender<Acknowledged>,
    refusal: Arc<std::sync::OnceLock<String>>,
    workers: Workers<()>,
}

impl Traffic {
    pub fn start(nodes: &[Node], login: &Login, prefix: &str) -> Self {
        let ports = [Node::resp, Node::resp_cluster, Node::grpc];
        let streams: Vec<_> =
            (0..ports.len() * nodes.len()).map(|index| format!("{prefix}-{index}")).collect();
        let acknowledged = watch::Sender::new(Acknowledged(
            streams.iter().map(|it| (it.clone(), Vec::new())).collect(),
        ));
        let refusal = Arc::<std::sync::OnceLock<_>>::default();
        let workers = Workers::spawn(streams.into_iter().enumerate().map(|(index, stream)| {
            let mut addresses: Vec<_> = nodes.iter().map(ports[index % 3]).collect();
            addresses.rotate_left(index / 3);
            let mut producer =
                Producer { login: login.clone(), addresses, stream, connection: None };
            let acknowledged = acknowledged.clone();
            let refusal = Arc::clone(&refusal);
            move |stop: &AtomicBool| {
                let record = |number| acknowledged.send_modify(|all| all.0[index].1.push(number));
                if let Err(error) = block_on(producer.run(index % 3 == 2, stop, record)) {
                    drop(refusal.set(format!("{}: {error}", producer.stream)));
                }
            }
        }));
        Self { acknowledged, refusal, workers }
    }

    pub fn acknowledged(&self) -> Acknowledged {
        self.acknowledged.borrow().clone()
    }

    /// Waits until every producer has appended some more.
    pub fn wait_more(&self) -> Result<()> {
        let before = self.acknowledged();
        wait::until("every producer to go on", HANG_LIMIT, || {
            let stuck = self
                .acknowledged()
                .0
                .into_iter()
                .zip(&before.0)
                .find(|(now, before)| now.1.len() < before.1.len() + 5);
            match stuck {
                Some((now, _)) if self.refusal.get().is_none() => Err(anyhow!(now.0)),
                _ => Ok(()),
            }
        })?;
        self.refusal.get().map_or(Ok(()), |refusal| bail!("{refusal}"))
    }

    pub fn finish(self) -> Result<Acknowledged> {
        self.wait_more()?;
        self.workers.finish()?;
        Ok(self.acknowledged.borrow().clone())
    }
}

impl Acknowledged {
    /// Checks that a cluster has each of these writes once, and in order.
    pub fn check(&self, node: &Node, login: &Login) -> Result<()> {
        block_on(async {
            let client = login.grpc(&[node.grpc()]);
            for (stream, numbers) in &self.0 {
                let found: Vec<usize> = read_numbered(&client, stream)
                    .await
                    .into_iter()
                    .map(|(_, number)| number)
                    .collect();
                ensure!(found.is_sorted_by(|one, next| one < next), "{stream}: {found:?}");
                let lost: Vec<_> =
                    numbers.iter().filter(|number| found.binary_search(number).is_err()).collect();
                ensure!(!numbers.is_empty() && lost.is_empty(), "{stream} has lost {lost:?}");
            }
            Ok(())
        })
    }
}

struct Producer {
    login: Login,
    addresses: Vec<String>,
    stream: String,
    connection: Option<Connection>,
}

impl Producer {
    async fn run(
        &mut self,
        over_grpc: bool,
        stop: &AtomicBool,
        record: impl Fn(usize),
    ) -> Result<()> {
        let client = over_grpc.then(|| self.login.grpc(&self.addresses));
        for number in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
            let is_acknowledged = match &client {
                None => self.append(number).await?,
                Some(client) => match client.append(numbered(&self.stream, number)).await {
                    // Without a reason, the error is a closed connection and not the node's reply.
                    Err(Unknown(detail)) if detail.reason.is_empty() => false,
                    Err(Unknown(_) | Unavailable(_)) if !timeouts::is_strict() => false,
                    appended => appended.map(|_| true)?,
                },
            };
            if is_acknowledged {
                record(number);
            }
            tokio::time::sleep(pace()).await;
        }
        Ok(())
    }

    /// Appends over RESP. Returns false if the append is not acknowledged.
    async fn append(&mut self, number: usize) -> Result<bool> {
        let Some(connection) = &mut self.connection else {
            self.connection = self.login.resp(&self.addresses[0]).await.ok();
            self.addresses.rotate_left(1);
            return Ok(false);
        };
        let Ok(reply) =
            connection.call(&["XADD", &self.stream, "*", "number", &number.to_string()]).await
        else {
            self.connection = None;
            return Ok(false);
        };
        let Some(error) = reply.as_error() else { return Ok(true) };
        if timeouts::is_delay(error) && !timeouts::is_strict() {
            return Ok(false);
        }
        let ["MOVED", _, address] = error.split(' ').collect::<Vec<_>>()[..] else {
            bail!("{error}")
        };
        self.connection = self.login.resp(address).await.ok();
        Ok(false)
    }
}
