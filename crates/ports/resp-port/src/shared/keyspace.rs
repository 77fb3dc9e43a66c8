//! Keyspace notifications: the classes of `notify-keyspace-events`, and the messages that an event
//! becomes.

use bytes::Bytes;
use streams::collection::{CollectionEvent, CollectionType, End};
use streams::event::Event;

/// The letters of `notify-keyspace-events` in the order of CONFIG GET. `A` stands for the first
/// [`ALL_COUNT`] of them.
const LETTERS: &[u8; 15] = b"g$lshzxetdnKEmo";

const ALL_COUNT: usize = 10;

/// The classes of events that are sent, and the channels that they go to. Bit n stands for letter n of
/// `LETTERS`, the letters of `notify-keyspace-events`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Classes(u64);

impl Classes {
    const ALL: Self = Self((1 << ALL_COUNT) - 1);

    pub(crate) fn from_bits(bits: u64) -> Self {
        Self(bits)
    }

    pub(crate) fn bits(self) -> u64 {
        self.0
    }

    /// Parses the value of CONFIG SET; `None` if a letter is unknown.
    pub(crate) fn parse(text: &[u8]) -> Option<Self> {
        text.iter().try_fold(Self::default(), |classes, letter| match letter {
            b'A' => Some(Self(classes.0 | Self::ALL.0)),
            letter => Some(Self(classes.0 | bit(*letter)?)),
        })
    }

    /// The value of CONFIG GET.
    pub(crate) fn text(self) -> String {
        let all = self.0 & Self::ALL.0 == Self::ALL.0;
        let rest = if all { &LETTERS[ALL_COUNT..] } else { &LETTERS[..] };
        let has = |letter: &&u8| bit(**letter).is_some_and(|bit| self.0 & bit != 0);
        let rest = rest.iter().filter(has).map(|letter| char::from(*letter));
        all.then_some('A').into_iter().chain(rest).collect()
    }

    fn has(self, letter: u8) -> bool {
        bit(letter).is_some_and(|bit| self.0 & bit != 0)
    }
}

fn bit(letter: u8) -> Option<u64> {
    LETTERS.iter().position(|known| *known == letter).map(|at| 1 << at)
}

/// The messages for an event, each with channel and payload.
pub(crate) fn messages(wanted: Classes, event: &Event) -> impl Iterator<Item = (Bytes, Bytes)> {
    messages_of(wanted, event.key(), described(event).map(|(class, name)| (class, name.into())))
}

/// Encodes an event's class and name, to send them to a node that has no replica of the event's shard.
pub(crate) fn encode(event: &Event) -> Option<Bytes> {
    described(event).map(|(class, name)| joined(&[class], name.as_bytes()))
}

/// The messages, as (channel, payload), for an event that was encoded by [`encode`].
pub(crate) fn messages_of_encoded(
    wanted: Classes,
    key: &Bytes,
    event: &Bytes,
) -> impl Iterator<Item = (Bytes, Bytes)> {
    messages_of(wanted, key, event.first().map(|class| (*class, event.slice(1..))))
}

fn messages_of(
    wanted: Classes,
    key: &Bytes,
    event: Option<(u8, Bytes)>,
) -> impl Iterator<Item = (Bytes, Bytes)> {
    let name = event.filter(|(class, _)| wanted.has(*class)).map(|(_, name)| name);
    let of_key = name.clone().filter(|_| wanted.has(b'K'));
    let of_key = of_key.map(|name| (joined(b"__keyspace@0__:", key), name));
    let of_event = name.filter(|_| wanted.has(b'E'));
    let of_event = of_event.map(|name| (joined(b"__keyevent@0__:", &name), key.clone()));
    of_key.into_iter().chain(of_event)
}

fn joined(prefix: &[u8], name: &[u8]) -> Bytes {
    [prefix, name].concat().into()
}

/// The letter of an event's class and Redis's name for the event; `None` if Redis has no such
/// event.
fn described(event: &Event) -> Option<(u8, &'static str)> {
    Some(match event {
        Event::Added { .. } => (b't', "xadd"),
        Event::Trimmed { .. } => (b't', "xtrim"),
        Event::Deleted { .. } => (b't', "xdel"),
        Event::IdSet { .. } => (b't', "xsetid"),
        Event::GroupCreated { .. } => (b't', "xgroup-create"),
        Event::GroupMoved { .. } => (b't', "xgroup-setid"),
        Event::GroupDestroyed { .. } => (b't', "xgroup-destroy"),
        Event::ConsumerCreated { .. } => (b't', "xgroup-createconsumer"),
        Event::ConsumerDeleted { .. } => (b't', "xgroup-delconsumer"),
        Event::StringSet { .. } => (b'$', "set"),
        Event::StringAppended { .. } => (b'$', "append"),
        Event::Incremented { .. } => (b'$', "incrby"),
        Event::Collection { event, .. } => of_collection(*event),
        Event::Removed { .. } => (b'g', "del"),
        Event::Expired { .. } => (b'x', "expired"),
        Event::RenamedFrom { .. } => (b'g', "rename_from"),
        Event::RenamedTo { .. } => (b'g', "rename_to"),
        Event::Copied { .. } => (b'g', "copy_to"),
        Event::ExpirySet { .. } => (b'g', "expire"),
        Event::Persisted { .. } => (b'g', "persist"),
        Event::PolicySet { .. }
        | Event::Released { .. }
        | Event::Flushed { .. }
        | Event::JobsEnded(_)
        | Event::JobsChanged(_) => return None,
    })
}

fn of_collection(event: CollectionEvent) -> (u8, &'static str) {
    match event {
        CollectionEvent::Put(CollectionType::Hash) => (b'h', "hset"),
        CollectionEvent::FieldIncremented => (b'h', "hincrby"),
        CollectionEvent::DecimalIncremented => (b'h', "hincrbyfloat"),
        CollectionEvent::Removed(CollectionType::Hash) => (b'h', "hdel"),
        CollectionEvent::Put(CollectionType::Set) => (b's', "sadd"),
        CollectionEvent::Removed(CollectionType::Set) => (b's', "srem"),
        CollectionEvent::PoppedAny => (b's', "spop"),
        CollectionEvent::Put(CollectionType::SortedSet) => (b'z', "zadd"),
        CollectionEvent::ScoreIncremented => (b'z', "zincr"),
        CollectionEvent::Removed(CollectionType::SortedSet) => (b'z', "zrem"),
        CollectionEvent::RemovedByRank => (b'z', "zremrangebyrank"),
        CollectionEvent::RemovedByScore => (b'z', "zremrangebyscore"),
        CollectionEvent::RemovedByName => (b'z', "zremrangebylex"),
        CollectionEvent::Popped(End::Lowest) => (b'z', "zpopmin"),
        CollectionEvent::Popped(End::Highest) => (b'z', "zpopmax"),
        CollectionEvent::ItemsPushed(End::Lowest) => (b'l', "lpush"),
        CollectionEvent::ItemsPushed(End::Highest) => (b'l', "rpush"),
        CollectionEvent::ItemsPopped(End::Lowest) => (b'l', "lpop"),
        CollectionEvent::ItemsPopped(End::Highest) => (b'l', "rpop"),
        CollectionEvent::Put(CollectionType::List) => (b'l', "lset"),
        CollectionEvent::Removed(CollectionType::List) => (b'l', "lrem"),
        CollectionEvent::RangeStored => (b'z', "zrangestore"),
        CollectionEvent::ListTrimmed => (b'l', "ltrim"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_have_the_text_that_redis_shows() {
        for (set, shown) in [
            ("", ""),
            ("KEA", "AKE"),
            ("Kt", "tK"),
            ("tE$", "$tE"),
            ("AKEn", "AnKE"),
            ("g$lshzxetdK", "AK"),
            ("AA", "A"),
        ] {
            let classes = Classes::parse(set.as_bytes()).expect(set);
            assert_eq!(classes.text(), shown, "{set}");
            assert_eq!(Classes::from_bits(classes.bits()), classes);
        }
        assert_eq!(Classes::parse(b"KEy"), None);
    }

    #[test]
    fn an_event_becomes_one_message_for_each_selected_channel() {
        let event = Event::Added { key: "s".into(), id: base::EntryId::MIN };
        let sent = |classes: &str| -> Vec<(Bytes, Bytes)> {
            messages(Classes::parse(classes.as_bytes()).unwrap(), &event).collect()
        };
        let of_key = (Bytes::from("__keyspace@0__:s"), Bytes::from("xadd"));
        let of_event = (Bytes::from("__keyevent@0__:xadd"), Bytes::from("s"));
        assert_eq!(sent("Kt"), vec![of_key.clone()]);
        assert_eq!(sent("Et"), vec![of_event.clone()]);
        assert_eq!(sent("KEA"), vec![of_key, of_event]);
        // An event needs both its class and a channel.
        assert!(sent("t").is_empty() && sent("KEg").is_empty() && sent("").is_empty());
    }
}
