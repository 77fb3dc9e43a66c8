//! Sends the waits of this node's clients on one shard to the shard's leader, and sends them again
//! after a change of leaders or a lost connection. Clients notice nothing of it.
//!
//! One message with changes is in flight at a time, so that changes arrive in order. In addition
//! there is one poll, which the leader answers when there are readers to wake. The leader keeps the
//! waits under an epoch. If it loses them, all are sent again under the next epoch.
//!
//! A wait for a key that a split has taken away is woken at once. Its client subscribes anew.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use base::{NodeId, ShardId};
use streams::query::Query;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use crate::api::limits::MESSAGE_BYTES;
use crate::api::subscription::SubscriptionChange;
use crate::peers::router::Router;
use crate::peers::router::call::{CallError, Method};
use crate::requests::route::{Change, Route};
use crate::requests::routing::Routing;
use crate::requests::waits::message::{Message, Update, WaitReply, decode_reply, encode_message};
use crate::requests::waits::serve::{ReplyTo, WaitRequest};

/// The most new waits in one message.
const NEW_WAITS_MAX: usize = 500;

/// Timeout of a call: longer than the leader holds a poll.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);

/// A client's wait that has not ended.
struct OpenWait {
    query: Query,
    /// `None` while the client repeats its read.
    woken: Option<oneshot::Sender<()>>,
    /// Whether the wait was sent to the leader under the current epoch.
    sent: bool,
}

/// The arguments of [`Subscriptions::new`].
pub(crate) struct SubscriptionsSetup {
    pub(crate) shard: ShardId,
    /// The first epoch. Almost certainly differs from the epochs of this node's earlier
    /// incarnations.
    pub(crate) epoch: u64,
    pub(crate) route: Route,
    pub(crate) router: Arc<Router>,
    pub(crate) routing: Arc<Routing>,
    pub(crate) changes: mpsc::UnboundedReceiver<SubscriptionChange>,
}

/// The leader's reply to a message; `None` if there was none.
enum Reply {
    Update { epoch: u64, answered: Option<WaitReply> },
    Poll { epoch: u64, answered: Option<WaitReply> },
}

/// The subscriptions of this node's clients on one shard.
pub(crate) struct Subscriptions {
    setup: SubscriptionsSetup,
    open: BTreeMap<u64, OpenWait>,
    /// Changes not yet sent to the leader.
    add: Vec<u64>,
    done: Vec<u64>,
    again: Vec<u64>,
    epoch: u64,
    /// Whether nothing was sent under this epoch yet.
    first: bool,
    /// Whether the leader has confirmed this epoch.
    confirmed: bool,
    updating: bool,
    polling: bool,
    reply_sender: mpsc::UnboundedSender<Reply>,
    replies: mpsc::UnboundedReceiver<Reply>,
}

impl Subscriptions {
    pub(crate) fn new(setup: SubscriptionsSetup) -> Self {
        let (reply_sender, replies) = mpsc::unbounded_channel();
        let epoch = setup.epoch;
        Self {
            setup,
            open: BTreeMap::new(),
            add: Vec::new(),
            done: Vec::new(),
            again: Vec::new(),
            epoch,
            first: true,
            confirmed: false,
            updating: false,
            polling: false,
            reply_sender,
            replies,
        }
    }

    /// Runs until every subscriber is dropped or the node stops.
    pub(crate) async fn run(mut self) {
        let mut shards = self.setup.routing.count();
        loop {
            if self.setup.route.update_target() {
                self.restart();
            }
            self.send_pending();
            let retry = self.setup.route.retry_at();
            let at = retry.unwrap_or_else(Instant::now);
            tokio::select! {
                biased;
                reply = self.replies.recv() => {
                    let reply = reply.expect("this node's subscriptions hold a sender");
                    self.handle(reply);
                }
                change = self.setup.changes.recv() => {
                    let Some(change) = change else { return };
                    self.accept(change);
                    while let Ok(change) = self.setup.changes.try_recv() {
                        self.accept(change);
                    }
                }
                change = self.setup.route.changed() => match change {
                    Change::Leader => {}
                    Change::Group => self.restart(),
                    Change::End => return,
                },
                Ok(()) = shards.changed() => {
                    let ids: Vec<u64> = self.open.keys().copied().collect();
                    ids.into_iter().for_each(|id| self.wake_if_moved(id));
                }
                () = tokio::time::sleep_until(at), if retry.is_some() => {}
            }
        }
    }

    fn accept(&mut self, change: SubscriptionChange) {
        match change {
            SubscriptionChange::Add { id, query, woken } => {
                self.open.insert(id, OpenWait { query, woken: Some(woken), sent: false });
                self.add.push(id);
                self.wake_if_moved(id);
            }
            SubscriptionChange::Resume { id, woken } => {
                let Some(open) = self.open.get_mut(&id) else { return };
                open.woken = Some(woken);
                if open.sent {
                    self.again.push(id)
                } else {
                    self.add.push(id)
                }
                self.wake_if_moved(id);
            }
            SubscriptionChange::Remove { id } => {
                let Some(open) = self.open.remove(&id) else { return };
                if open.sent {
                    self.done.push(id);
                }
            }
        }
    }

    /// Starts a new epoch: all pending waits are sent again, in the order in which they arrived.
    fn restart(&mut self) {
        self.epoch = self.epoch.wrapping_add(1);
        self.first = true;
        self.confirmed = false;
        self.updating = false;
        self.polling = false;
        self.done = Vec::new();
        self.again = Vec::new();
        self.add =
            self.open.iter().filter(|(_, one)| one.woken.is_some()).map(|(id, _)| *id).collect();
        self.open.values_mut().for_each(|open| open.sent = false);
    }

    fn restart_later(&mut self) {
        self.restart();
        self.setup.route.pause();
    }

    /// Sends pending changes and a poll, unless the previous one is still in flight.
    fn send_pending(&mut self) {
        let Some(target) = self.setup.route.target() else { return };
        let changed = !(self.add.is_empty() && self.done.is_empty() && self.again.is_empty());
        if changed && !self.updating {
            self.updating = true;
            let message = Message::Update(self.update());
            let epoch = self.epoch;
            self.send(target, message, move |answered| Reply::Update { epoch, answered });
        }
        if self.confirmed && !self.polling && !self.open.is_empty() {
            self.polling = true;
            let epoch = self.epoch;
            let message = Message::Poll { epoch };
            self.send(target, message, move |answered| Reply::Poll { epoch, answered });
        }
    }

    /// The next message with changes. It takes as many new waits as its limits allow.
    fn update(&mut self) -> Update {
        let mut update = Update { epoch: self.epoch, first: self.first, ..Update::default() };
        self.first = false;
        let mut bytes = 0;
        let mut taken = 0;
        while taken < NEW_WAITS_MAX
            && bytes < MESSAGE_BYTES
            && let Some(id) = self.add.get(taken).copied()
        {
            taken += 1;
            // The wait may have ended meanwhile.
            if let Some(open) = self.open.get_mut(&id) {
                open.sent = true;
                bytes += open.query.approximate_bytes();
                update.add.push((id, open.query.clone()));
            }
        }
        self.add.drain(..taken);
        update.done = std::mem::take(&mut self.done);
        update.again = std::mem::take(&mut self.again);
        update
    }

    fn send(
        &self,
        target: NodeId,
        message: Message,
        to_reply: impl FnOnce(Option<WaitReply>) -> Reply + Send + 'static,
    ) {
        let reply_sender = self.reply_sender.clone();
        let answered = if let Some(here) = self.setup.route.here() {
            let (answer, answered) = oneshot::channel();
            let request = WaitRequest { from: target, message, answer: ReplyTo::ThisNode(answer) };
            drop(here.waits.send(request));
            futures::future::Either::Left(async move { answered.await.ok() })
        } else {
            let router = self.setup.router.clone();
            let shard = self.setup.shard;
            futures::future::Either::Right(call(router, target, shard, message))
        };
        crate::runtime::spawn(async move {
            let answered = answered.await;
            drop(reply_sender.send(to_reply(answered)));
        });
    }

    fn handle(&mut self, reply: Reply) {
        let (epoch, answered, is_update) = match reply {
            Reply::Update { epoch, answered } => (epoch, answered, true),
            Reply::Poll { epoch, answered } => (epoch, answered, false),
        };
        if epoch != self.epoch {
            return;
        }
        match answered {
            Some(WaitReply::Woken(ids)) => {
                if is_update {
                    self.updating = false;
                    self.confirmed = true;
                } else {
                    self.polling = false;
                }
                ids.into_iter().for_each(|id| self.wake(id));
            }
            Some(WaitReply::NotLeader(leader)) => {
                self.setup.route.refused(leader);
                self.restart_later();
            }
            Some(WaitReply::Unknown) => self.restart_later(),
            None => {
                self.setup.route.refused(None);
                self.restart_later();
            }
        }
    }

    fn wake_if_moved(&mut self, id: u64) {
        let SubscriptionsSetup { routing, shard, .. } = &self.setup;
        if self.open.get(&id).is_some_and(|it| routing.table().has_moved(*shard, it.query.keys())) {
            self.wake(id);
        }
    }

    fn wake(&mut self, id: u64) {
        let woken = self.open.get_mut(&id).and_then(|open| open.woken.take());
        if let Some(woken) = woken {
            let _ = woken.send(());
        }
    }
}

/// Sends a message to the leader on another node. Returns `None` if there is no reply.
async fn call(
    router: Arc<Router>,
    leader: NodeId,
    shard: ShardId,
    message: Message,
) -> Option<WaitReply> {
    let content = encode_message(&message);
    match router.call(leader, shard, Method::Waits, content, CALL_TIMEOUT).await {
        Ok(content) => decode_reply(&content.head).ok(),
        Err(CallError::Refused(_)) => Some(WaitReply::NotLeader(None)),
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use streams::command::ReadLimits;
    use streams::query::After;

    use super::*;
    use crate::api::subscription::Subscriber;
    use crate::api::subscription::Subscription;

    /// One message with all of them would be too large for the link, and break the connection every
    /// time.
    #[tokio::test]
    async fn many_large_waits_are_sent_in_several_messages() {
        let router = crate::rig::router_without_peers();
        let (_here, current) = tokio::sync::watch::channel(None);
        let route = Route::new(ShardId(0), current, router.clone());
        let (subscriber, changes) = Subscriber::new();
        let routing = Arc::new(Routing::new(topology::ShardMap::new(1).unwrap()));
        let setup =
            SubscriptionsSetup { shard: ShardId(0), epoch: 1, route, router, routing, changes };
        let mut subscriptions = Subscriptions::new(setup);
        let streams = vec![(Bytes::from(vec![b'k'; 200 << 10]), After::Last)];
        let query = Query::Read { count: 0, limits: ReadLimits::default(), streams };
        let waits: Vec<Subscription> =
            (0..8).map(|_| subscriber.subscribe(query.clone())).collect();
        while let Ok(change) = subscriptions.setup.changes.try_recv() {
            subscriptions.accept(change);
        }
        let waits_sent: Vec<usize> = (0..4).map(|_| subscriptions.update().add.len()).collect();
        assert_eq!(waits_sent, [3, 3, 2, 0]);
        drop(waits);
    }
}
