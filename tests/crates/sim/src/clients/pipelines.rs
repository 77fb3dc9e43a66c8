//! Random pipelines of writes, transactions, reads and messages, as many callers send them over a shared connection.

use std::time::Duration;

use base::Entropy;
use checker::history::Outcome;
use checker::pipelines::{self, Op, Receipt};
use resp::Value;
use tokio::time::{sleep, timeout};

use super::Client;
use crate::connection::Connection;

/// Enough for most shards to have one. Even numbers are strings, and odd ones are streams.
const KEYS: u64 = 6;
const REQUESTS_MAX: u64 = 16;
const THINK_MS_MAX: u64 = 300;

/// How long a subscriber waits for a further message.
const LISTEN_FOR: Duration = Duration::from_millis(100);

#[derive(Clone, Copy)]
enum Kind {
    Write,
    Transaction,
    Read,
    /// Never enters the log, if its key is a stream.
    ReadAll,
    Publish,
}

impl Kind {
    const ALL: [Self; 7] = [
        Self::Write,
        Self::Write,
        Self::Transaction,
        Self::Read,
        Self::Read,
        Self::ReadAll,
        Self::Publish,
    ];

    /// The reply to the last of these requests counts.
    fn requests(self, key: usize, position: usize, channel: &str) -> Vec<Vec<String>> {
        let name = name_of(key);
        let value = position.to_string();
        let is_string = key.is_multiple_of(2);
        let request = match self {
            Self::Write | Self::Transaction if is_string => request!["SET", name, value],
            Self::Write | Self::Transaction => {
                request!["XADD", name, "MAXLEN", "1", "*", "position", value]
            }
            Self::Read | Self::ReadAll if is_string => request!["GET", name],
            Self::Read => request!["XREVRANGE", name, "+", "-", "COUNT", "1"],
            Self::ReadAll => request!["XRANGE", name, "-", "+"],
            Self::Publish => request!["PUBLISH", channel, format!("{position} {key}")],
        };
        match self {
            Self::Transaction => vec![request!["MULTI"], request, request!["EXEC"]],
            _ => vec![request],
        }
    }

    fn op(self, key: usize, reply: Option<&Value>) -> Op {
        match (self, reply.map(last_item).filter(|it| it.as_error().is_none())) {
            (Self::Write | Self::Transaction, Some(_)) => {
                Op::Write { key, outcome: Outcome::Ok(()) }
            }
            (Self::Write | Self::Transaction, None) => Op::Write { key, outcome: Outcome::Unknown },
            (Self::Read | Self::ReadAll, Some(value)) => {
                Op::Read { key, found: value.as_text().and_then(|it| it.parse().ok()) }
            }
            (Self::Read | Self::ReadAll | Self::Publish, _) => Op::Other,
        }
    }
}

fn name_of(key: usize) -> String {
    format!("pipelined:{key}")
}

/// The last item of nested lists.
fn last_item(reply: &Value) -> &Value {
    reply.as_items().and_then(<[_]>::last).map_or(reply, last_item)
}

impl Client {
    /// Sends pipelines until writing is stopped, and then checks their history. Only one client may.
    pub(crate) async fn send_pipelines(mut self) {
        let mut ops = Vec::new();
        let mut messages = Vec::new();
        let mut entries = Vec::new();
        while self.shared.writes() {
            sleep(Duration::from_millis(1 + self.entropy.below(THINK_MS_MAX))).await;
            self.connect();
            let Some((process, _)) = &self.at else { continue };
            let channel = format!("pipeline:{}", ops.len());
            let reader = Connection::open(process, &self.shared.delay);
            let mut subscriber = Connection::open(process, &self.shared.delay);
            subscriber.send(&[vec!["SUBSCRIBE", &channel]]).await;
            let worker = Connection::open(process, &self.shared.delay);
            let first_key = self.entropy.below(KEYS);
            tokio::join!(
                biased;
                work(worker, first_key as usize, &mut entries),
                self.send_pipeline(first_key, &channel, &mut ops),
                listen(subscriber, reader, &mut messages)
            );
        }
        assert_eq!(pipelines::check(&ops, &messages), None);
        assert_eq!(pipelines::check_appends(&ops, &entries), None);
    }

    async fn send_pipeline(&mut self, first_key: u64, channel: &str, ops: &mut Vec<Op>) {
        let mut requests = Vec::new();
        let mut sent = Vec::new();
        // With few keys, long stretches stay within a shard.
        let keys_count = 1 + self.entropy.below(3);
        for _ in 0..=self.entropy.below(REQUESTS_MAX) {
            let kind = Kind::ALL[self.entropy.below(Kind::ALL.len() as u64) as usize];
            let key = ((first_key + self.entropy.below(keys_count)) % KEYS) as usize;
            requests.extend(kind.requests(key, ops.len() + sent.len(), channel));
            sent.push((kind, key, requests.len() - 1));
        }
        let replies = self.send_all(requests).await;
        ops.extend(sent.into_iter().map(|(kind, key, at)| kind.op(key, replies.get(at))));
    }
}

/// Reads the key that each message names.
async fn listen(mut subscriber: Connection, mut reader: Connection, receipts: &mut Vec<Receipt>) {
    while let Ok(Some(message)) = timeout(LISTEN_FOR, subscriber.receive()).await {
        let words = last_item(&message).as_text().unwrap_or_default().split(' ');
        let [position, key] = Vec::from_iter(words.flat_map(str::parse))[..] else { return };
        let Some(receipt) = read_after(&mut reader, position, key).await else { return };
        receipts.push(receipt);
    }
}

/// Of `first_key` and the next key, follows the stream, and reads the string after each entry.
async fn work(mut worker: Connection, first_key: usize, receipts: &mut Vec<Receipt>) {
    let stream = first_key | 1;
    let string = first_key.next_multiple_of(2) % KEYS as usize;
    let block_ms = LISTEN_FOR.as_millis().to_string();
    let wait = [request!["XREAD", "BLOCK", block_ms, "STREAMS", name_of(stream), "$"]];
    while let Op::Read { found: Some(position), .. } =
        Kind::Read.op(stream, worker.send(&wait).await.first())
        && let Some(receipt) = read_after(&mut worker, position, string).await
    {
        receipts.push(receipt);
    }
}

/// Reads a key, now that the request at `position` has shown its effect.
async fn read_after(reader: &mut Connection, position: usize, key: usize) -> Option<Receipt> {
    let replies = reader.send(&Kind::Read.requests(key, position, "")).await;
    let Op::Read { found, .. } = Kind::Read.op(key, replies.first()) else { return None };
    Some(Receipt { position, key, found })
}
