//! Pub/Sub at one node: delivers what clients publish at any node, and keyspace notifications for
//! what this node applies, to the subscribers connected here. Delivery is at most once and never
//! waits for a subscriber, whose inbox is bounded.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use port_common::number::Number;
use shard_api::{BusListener, Notice};
use streams::event::Event;
use streams::glob::{self, Case};

use super::census::{self, Counts, Question};
use super::clients::Client;
use super::inbox::{Published, PushMessage};
use super::keyspace::{self, Classes};
use super::subscriptions::ChannelKind;

/// The connected subscribers by subscription, then by the client's id.
type Subscribers = BTreeMap<(ChannelKind, Bytes), BTreeMap<u64, Arc<Client>>>;

#[derive(Debug)]
pub(crate) struct Channels {
    subscribers: Mutex<Subscribers>,
    /// `notify-keyspace-events`, as the bits of [`Classes`].
    pub(crate) events: Number,
}

impl Channels {
    pub(crate) fn new() -> Arc<Self> {
        Arc::new(Self { subscribers: Mutex::default(), events: Number::new(0) })
    }

    pub(crate) fn subscribe(&self, client: &Arc<Client>, kind: ChannelKind, name: &Bytes) {
        // A copy: a slice would keep the whole input buffer of the request in memory.
        let subscription = (kind, Bytes::copy_from_slice(name));
        let mut subscribers = self.subscribers.lock();
        if client.subscriptions().add(&subscription) {
            subscribers.entry(subscription).or_default().insert(client.id, Arc::clone(client));
        }
    }

    /// Ends a subscription. Messages that already wait in the client's inbox stay there until
    /// [`Channels::drop_messages`].
    pub(crate) fn unsubscribe(&self, client: &Client, kind: ChannelKind, name: &Bytes) {
        let mut subscribers = self.subscribers.lock();
        let subscription = (kind, name.clone());
        if client.subscriptions().remove(&subscription) {
            remove(&mut subscribers, client.id, &subscription);
        }
    }

    /// Removes the messages for ended subscriptions from the client's inbox. It takes all names at
    /// once, since there may be many names and many messages.
    pub(crate) fn drop_messages(&self, client: &Client, kind: ChannelKind, names: &[Bytes]) {
        let names: BTreeSet<&Bytes> = names.iter().collect();
        client.inbox.remove_published(|message| {
            let (message_kind, name) = subscription_of(message);
            message_kind == kind && names.contains(name)
        });
    }

    pub(crate) fn unsubscribe_all(&self, client: &Client) {
        let subscriptions = client.subscriptions().take();
        if subscriptions.is_empty() {
            return;
        }
        let mut subscribers = self.subscribers.lock();
        subscriptions.iter().for_each(|one| remove(&mut subscribers, client.id, one));
    }

    /// Counts the subscribers at this node.
    pub(crate) fn count(&self, question: &Question) -> Counts {
        question.select(&self.subscribers.lock(), |clients| clients.len() as u32)
    }

    /// Delivers a message to the subscribers at this node.
    fn deliver(&self, sharded: bool, channel: &Bytes, payload: &Bytes) {
        self.deliver_if(sharded, channel, payload, |_, _| true);
    }

    /// Delivers a message to the subscribers at this node that `accepts` chooses. `accepts` gets the
    /// client and the matching pattern, or `None` if the client has subscribed to the channel by name.
    pub(crate) fn deliver_if(
        &self,
        sharded: bool,
        channel: &Bytes,
        payload: &Bytes,
        accepts: impl Fn(&Client, Option<&Bytes>) -> bool,
    ) {
        let subscribers = self.subscribers.lock();
        let kind = if sharded { ChannelKind::Sharded } else { ChannelKind::Channel };
        let push = |client: &Client, pattern: Option<&Bytes>| {
            if accepts(client, pattern) {
                client.inbox.push(PushMessage::Published(Published {
                    sharded,
                    pattern: pattern.cloned(),
                    channel: channel.clone(),
                    payload: payload.clone(),
                }));
            }
        };
        let direct = subscribers.get(&(kind, channel.clone()));
        direct.into_iter().flat_map(BTreeMap::values).for_each(|client| push(client, None));
        if !sharded {
            for (pattern, clients) in matching(&subscribers, channel) {
                clients.values().for_each(|client| push(client, Some(pattern)));
            }
        }
    }

    /// How many subscribers at this node a message to this channel reaches.
    pub(crate) fn count_reached(&self, kind: ChannelKind, channel: &Bytes) -> usize {
        let subscribers = self.subscribers.lock();
        let direct = subscribers.get(&(kind, channel.clone())).map_or(0, BTreeMap::len);
        let by_pattern = match kind {
            ChannelKind::Channel => {
                matching(&subscribers, channel).map(|(_, clients)| clients.len()).sum()
            }
            ChannelKind::Pattern | ChannelKind::Sharded => 0,
        };
        direct + by_pattern
    }
}

/// The patterns that match a channel, with their subscribers.
fn matching<'a>(
    subscribers: &'a Subscribers,
    channel: &'a [u8],
) -> impl Iterator<Item = (&'a Bytes, &'a BTreeMap<u64, Arc<Client>>)> {
    let patterns = (ChannelKind::Pattern, Bytes::new())..(ChannelKind::Sharded, Bytes::new());
    subscribers
        .range(patterns)
        .filter(|((_, pattern), _)| glob::matches(pattern, channel, Case::Sensitive))
        .map(|((_, pattern), clients)| (pattern, clients))
}

/// The subscription that a message was delivered for.
fn subscription_of(message: &Published) -> (ChannelKind, &Bytes) {
    match &message.pattern {
        Some(pattern) => (ChannelKind::Pattern, pattern),
        None if message.sharded => (ChannelKind::Sharded, &message.channel),
        None => (ChannelKind::Channel, &message.channel),
    }
}

fn remove(subscribers: &mut Subscribers, client_id: u64, subscription: &(ChannelKind, Bytes)) {
    if let Some(clients) = subscribers.get_mut(subscription) {
        clients.remove(&client_id);
        if clients.is_empty() {
            subscribers.remove(subscription);
        }
    }
}

impl BusListener for Channels {
    fn answer(&self, question: &Bytes) -> Option<Bytes> {
        Some(census::encode_counts(&self.count(&Question::decode(question))))
    }

    fn on_notice(&self, notice: &Notice) {
        match notice.class {
            Notice::CHANNEL => self.deliver(false, &notice.channel, &notice.payload),
            Notice::EVENT => keyspace::messages_of_encoded(
                Classes::from_bits(self.events.get()),
                &notice.channel,
                &notice.payload,
            )
            .for_each(|(channel, payload)| self.deliver(false, &channel, &payload)),
            Notice::SHARDED => self.deliver(true, &notice.channel, &notice.payload),
            // Sent by a newer version of Weir.
            _ => {}
        }
    }

    fn on_events(&self, events: &[Event]) {
        let wanted = Classes::from_bits(self.events.get());
        for event in events {
            keyspace::messages(wanted, event)
                .for_each(|(channel, payload)| self.deliver(false, &channel, &payload));
        }
    }

    fn notices_of(&self, events: &[Event]) -> Vec<Notice> {
        let notice = |event: &Event| {
            Some(Notice {
                class: Notice::EVENT,
                payload: keyspace::encode(event)?,
                channel: Bytes::copy_from_slice(event.key()),
            })
        };
        events.iter().filter_map(notice).collect()
    }

    fn wants_events(&self) -> bool {
        self.events.get() != 0
    }
}
