//! How a `Consume` call uses its credit, and how its client takes that back.

use base::EntryId;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use futures::{FutureExt, StreamExt};
use streams::delivery::{Fetched, Settled};
use streams::reply::{Entry, Reply};
use weir_proto::v1;

use super::{TestServer, group_page, in_time};
use crate::GroupsService;
use crate::framing::Responses;

struct Call {
    requests: UnboundedSender<v1::ConsumeRequest>,
    responses: Responses<v1::ConsumeResponse>,
}

impl Call {
    /// Opens a call with credit. Its first fetch has been proposed, and gets `reply` when it is released.
    async fn fetching(server: &TestServer, reply: Reply<Entry>) -> Self {
        server.shards.script(Ok(group_page(None)));
        server.shards.script(Ok(reply));
        let (requests, receiver) = unbounded();
        let first = v1::ConsumeRequest {
            stream: "s".into(),
            group: "g".into(),
            credit_entries: 10,
            ..Default::default()
        };
        requests.unbounded_send(first).unwrap();
        let groups = GroupsService::new(server.handle.clone(), server.stopping.clone());
        let responses = in_time(groups.consume_from(receiver.map(Ok).boxed())).await.unwrap();
        server.shards.hold();
        let mut call = Self { requests, responses };
        assert!(call.response().await.can_stop);
        assert!(call.responses.next().now_or_never().is_none());
        in_time(server.shards.wait_for(|counts| counts.writes >= 1)).await;
        call
    }

    fn send(&self, request: v1::ConsumeRequest) {
        self.requests.unbounded_send(request).unwrap();
    }

    async fn response(&mut self) -> v1::ConsumeResponse {
        in_time(self.responses.next()).await.unwrap().unwrap()
    }
}

fn fetched(count: u64) -> Reply<Entry> {
    let entry = |n| Entry { id: EntryId::new(1, n), fields: Some(streams::Texts::of(["n", "v"])) };
    let entries =
        (0..count).map(|n| Fetched { saved: None, entry: entry(n), number: n, deliveries: 1 });
    Reply::Fetched { entries: entries.collect(), ack_wait_ms: None, is_last: false }
}

fn stop() -> v1::ConsumeRequest {
    v1::ConsumeRequest { stop: true, ..Default::default() }
}

#[tokio::test]
async fn a_stopped_call_takes_settlements_but_no_credit() {
    let server = TestServer::start().await;
    let mut call = Call::fetching(&server, Reply::Nil).await;
    server.shards.release();
    server.shards.script(Ok(Reply::Settled(vec![Settled::Done])));
    call.send(stop());
    assert!(call.response().await.stopped);
    let action = v1::Action::Ack.into();
    let settlements = vec![v1::Settlement { token: "1-2-3".into(), action, ..Default::default() }];
    call.send(v1::ConsumeRequest { credit_entries: 10, settlements, ..Default::default() });
    assert_eq!(call.response().await.results.len(), 1);
    assert!(call.responses.next().now_or_never().is_none());
    // A further fetch would be proposed by a task of its own.
    tokio::task::yield_now().await;
    assert_eq!(server.shards.counts().writes, 2);
}

#[tokio::test]
async fn a_fetch_that_is_under_way_delivers_before_the_call_has_stopped() {
    let server = TestServer::start().await;
    let mut call = Call::fetching(&server, fetched(1)).await;
    call.send(stop());
    assert!(call.responses.next().now_or_never().is_none());
    server.shards.release();
    assert_eq!(call.response().await.deliveries.len(), 1);
    assert!(call.response().await.stopped);
    assert_eq!(server.shards.counts().writes, 1);
}

#[tokio::test]
async fn fetches_overlap_only_after_one_has_used_all_its_credit() {
    for (found_count, under_way_count) in [(9, 1), (10, 2)] {
        let server = TestServer::start().await;
        let mut call = Call::fetching(&server, fetched(found_count)).await;
        server.shards.release();
        call.response().await;
        server.shards.hold();
        for _ in 0..3 {
            call.send(v1::ConsumeRequest { credit_entries: 5, ..Default::default() });
            assert!(call.responses.next().now_or_never().is_none());
            tokio::task::yield_now().await;
        }
        assert_eq!(server.shards.counts().writes, 1 + under_way_count);
    }
}
