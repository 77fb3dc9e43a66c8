//! Script lines to commands and queries, and replies to lines. The syntax is lenient: scripts test
//! the state machine, not the parsing of arguments.

mod controls;
mod deliveries;
mod erasure;
mod events;
mod forecast;
mod jobs;
mod policies;
mod scheduled;

use std::collections::VecDeque;

use base::EntryId;
use bytes::Bytes;
use streams::command::{
    Add, AddId, AutoClaim, CallId, Claim, Command, Delivered, DeliveryCommand, ExpireCondition,
    ExpireTime, GroupCommand, GroupStart, Keep, KeyCommand, Nack, NackMode, Producer, ReadFrom,
    ReadGroup, ReadLimits, Receiver, References, ScheduleCommand, SettlementCommand, ShardCommand,
    Step, StreamCommand, Transaction, Trim,
};
use streams::error::Refusal;
use streams::query::{After, KeyAttribute, Query};
use streams::reply::{
    Claimed, ConsumerInfo, Delivery, Entry, GroupInfo, IdempotenceInfo, PendingDetail,
    PendingSummary, PreviousDelivery, Reply, StreamFullInfo, StreamSummary,
};
use streams::string::{Condition, Expiry, SetReply, StringCommand};
use streams::{ShardSettings, ValueLimits};

#[derive(Clone)]
pub(crate) enum Request {
    Command(Command),
    Query(Query),
}

/// The command in a line.
pub(crate) fn command(line: &str) -> Command {
    let Request::Command(command) = Words::new(line).request() else { panic!("a query: {line}") };
    command
}

pub(crate) struct Words(VecDeque<String>);

impl Words {
    /// `deferslast`, or `call` with its id or 0.
    fn receiver(&mut self) -> Receiver {
        match self.after("call", Self::number) {
            Some(number) => Receiver::Call(CallId::of(number)),
            None if self.take("deferslast") => Receiver::SharedReply,
            None => Receiver::OwnReply,
        }
    }

    pub(crate) fn new(line: &str) -> Self {
        Self(line.split_whitespace().map(|word| word.replace("\"\"", "")).collect())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn take(&mut self, word: &str) -> bool {
        let found = self.0.front().is_some_and(|front| front == word);
        if found {
            self.0.pop_front();
        }
        found
    }

    fn word(&mut self) -> String {
        self.0.pop_front().expect("another word")
    }

    pub(crate) fn number(&mut self) -> u64 {
        self.word().parse().expect("a number")
    }

    pub(crate) fn bytes(&mut self) -> Bytes {
        Bytes::from(self.word())
    }

    fn after<T>(&mut self, word: &str, read: impl FnOnce(&mut Self) -> T) -> Option<T> {
        self.take(word).then(|| read(self))
    }

    fn id(&mut self) -> EntryId {
        id_of(&self.word(), 0)
    }

    fn end_id(&mut self) -> EntryId {
        id_of(&self.word(), u64::MAX)
    }

    fn ids(&mut self) -> Vec<EntryId> {
        let mut ids = Vec::new();
        while self.0.front().is_some_and(|word| word.starts_with(|c: char| c.is_ascii_digit())) {
            ids.push(self.id());
        }
        ids
    }

    fn trim(&mut self) -> Option<Trim> {
        let newest = match self.0.front()?.as_str() {
            "maxlen" => true,
            "minid" => false,
            _ => return None,
        };
        self.word();
        let approximate = self.take("~");
        let keep = if newest { Keep::Newest(self.number()) } else { Keep::From(self.id()) };
        let limit = self.after("limit", Self::number);
        Some(Trim { keep, approximate, limit, references: self.references() })
    }

    fn references(&mut self) -> References {
        if self.take("delref") {
            References::Delete
        } else if self.take("acked") {
            References::Acked
        } else {
            self.take("keepref");
            References::Keep
        }
    }

    fn start(&mut self) -> GroupStart {
        if self.take("$") { GroupStart::Last } else { GroupStart::After(self.id()) }
    }

    /// `streams key key id id`.
    fn streams<T>(&mut self, mut position: impl FnMut(&str) -> T) -> Vec<(Bytes, T)> {
        assert!(self.take("streams"));
        let half = self.0.len() / 2;
        let keys: Vec<Bytes> = (0..half).map(|_| self.bytes()).collect();
        keys.into_iter().map(|key| (key, position(&self.word()))).collect()
    }

    pub(crate) fn request(&mut self) -> Request {
        let name = self.word();
        match name.as_str() {
            "xlen" | "xrange" | "xrevrange" | "xread" | "xpending" | "xinfo" | "exists"
            | "type" | "dbsize" | "would" | "scan" | "keys" | "keyat" | "object" | "pttl"
            | "ttl" | "pexpiretime" | "expiretime" | "xpolicy" => Request::Query(self.query(&name)),
            "keysahead" => Request::Query(Query::KeysAhead { position: 0 }),
            "xholds" => Request::Query(self.holds()),
            "xreasons" => Request::Query(Query::Reasons {
                key: self.bytes(),
                group: self.bytes(),
                start: EntryId::MIN,
                end: EntryId::MAX,
            }),
            "erase" | "orphans" | "blank" | "forgetreplies" => self.erasure(&name),
            "forecast" => self.forecast(),
            "xstate" | "xjob" | "xtokens" | "whereabouts" => Request::Query(self.job_query(&name)),
            "xscheduled" => Request::Query(self.scheduled()),
            _ => Request::Command(self.command(&name)),
        }
    }

    fn command(&mut self, name: &str) -> Command {
        match name {
            "xgroup" => self.xgroup(),
            "xreadgroup" => Command::Delivery(DeliveryCommand::Read(self.read_group())),
            "flush" => Command::Shard(ShardCommand::Flush),
            "watch" => Command::Key(KeyCommand::Watch {
                keys: self.0.drain(..).map(Bytes::from).collect(),
            }),
            "multi" => Command::Transaction(self.transaction()),
            "defaults" => self.defaults(),
            "lowerclock" => Command::Shard(ShardCommand::LowerClock),
            "clamp" => Command::Shard(ShardCommand::ClampTimes),
            "tick" => Command::Shard(ShardCommand::ExpireDue),
            "set" => Command::Shard(ShardCommand::SetSettings(self.settings())),
            "del" => Command::Key(KeyCommand::Delete {
                keys: self.0.drain(..).map(Bytes::from).collect(),
            }),
            _ => self.stream_command(name),
        }
    }

    fn stream_command(&mut self, name: &str) -> Command {
        let key = self.bytes();
        match name {
            "xadd" => Command::Add(self.add(key)),
            "fetch" | "settle" | "ensure" | "redrive" => self.delivery_command(name, key),
            "incr" => Command::String(StringCommand::Increment { key, by: 1 }),
            "mset" => Command::String(StringCommand::Set {
                pairs: vec![(key, self.bytes())],
                condition: Condition::Always,
                expiry: Expiry::Remove,
                reply: SetReply::Ok,
            }),
            "xschedule" => self.schedule(key),
            "xunschedule" => Command::Schedule(ScheduleCommand::Remove { key, name: self.bytes() }),
            "xscheduledue" => Command::Schedule(ScheduleCommand::Due { key, times: Vec::new() }),
            "xcronsdue" => {
                Command::Schedule(ScheduleCommand::Due { key, times: vec![self.cron_time()] })
            }
            "xaddall" => self.add_all(key),
            "xcancel" | "xcomplete" | "xsave" | "cancelmany" | "cancelscheduled"
            | "completeown" => self.job_command(name, key),
            "tidylinks" => Command::Stream(StreamCommand::TidyLinks { key }),
            "freekeys" => self.free_keys(key),
            "xextend" => self.extend(key),
            "xretain" => self.retention(key),
            "xredrive" => {
                let options = self.redrive_options();
                Command::Settlement(SettlementCommand::Redrive { key, ids: self.ids(), options })
            }
            "xtrim" => Command::Stream(StreamCommand::Trim {
                key,
                trim: self.trim().expect("maxlen or minid"),
            }),
            "xdel" => Command::Stream(StreamCommand::DeleteEntries {
                key,
                ids: self.ids(),
                references: None,
            }),
            "xcfgset" => Command::Stream(StreamCommand::Configure {
                key,
                duration_ms: self.after("duration", Self::number),
                ids_max: self.after("maxsize", Self::number),
                retention: None,
            }),
            "xdelex" => {
                let references = self.references();
                Command::Stream(StreamCommand::DeleteEntries {
                    key,
                    ids: self.ids(),
                    references: Some(references),
                })
            }
            "xsetid" => Command::Stream(StreamCommand::SetId {
                key,
                last_id: self.id(),
                entries_added: self.after("entriesadded", Self::number),
                max_deleted_id: self.after("maxdeletedid", Self::id),
            }),
            _ => self.pending_command(name, key),
        }
    }

    fn pending_command(&mut self, name: &str, key: Bytes) -> Command {
        match name {
            "xackdel" => {
                let group = self.bytes();
                let references = self.references();
                Command::Settlement(SettlementCommand::AckDelete {
                    key,
                    group,
                    ids: self.ids(),
                    references,
                })
            }
            "xack" => Command::Settlement(SettlementCommand::Ack {
                key,
                group: self.bytes(),
                ids: self.ids(),
            }),
            "xnack" => self.nack(key),
            "xclaim" => Command::Delivery(DeliveryCommand::Claim(self.claim(key))),
            "xautoclaim" => Command::Delivery(DeliveryCommand::AutoClaim(AutoClaim {
                key,
                group: self.bytes(),
                consumer: self.bytes(),
                min_idle_ms: self.number(),
                start: self.id(),
                count: self.after("count", Self::number).unwrap_or(100),
                just_id: self.take("justid"),
            })),
            _ => self.key_command(name, key),
        }
    }

    fn settings(&mut self) -> ShardSettings {
        let default = ShardSettings::default();
        ShardSettings {
            revision: self.number(),
            block_entries_max: self
                .after("entries", Self::number)
                .unwrap_or(default.block_entries_max),
            block_bytes_max: self.after("bytes", Self::number).unwrap_or(default.block_bytes_max),
            value_limits: self.after("limits", |words| ValueLimits {
                strings_bytes: words.number(),
                collections_bytes: words.number(),
            }),
            idempotence_ms: self.after("duration", Self::number).unwrap_or(default.idempotence_ms),
            idempotence_ids_max: self
                .after("ids", Self::number)
                .unwrap_or(default.idempotence_ids_max),
        }
    }

    fn add(&mut self, key: Bytes) -> Add {
        let last_id = self.after("iflast", Self::id);
        let must_exist = self.take("nomkstream");
        let producer = self.after("idmp", |words| Producer::new(words.bytes(), words.bytes()));
        // As over gRPC.
        let first_wins = self.after("firstwins", |_| true).or(self.after("compared", |_| false));
        let trim = self.trim();
        let id = match self.word().as_str() {
            "*" => AddId::Auto,
            word => match word.strip_suffix("-*") {
                Some(ms) => AddId::Ms(ms.parse().expect("milliseconds")),
                None => AddId::Exact(id_of(word, 0)),
            },
        };
        let fields = streams::Texts::of(std::mem::take(&mut self.0));
        let producer = producer.map(|it| match first_wins {
            Some(first_wins) => it.comparing(std::slice::from_ref(&fields), first_wins),
            None => it,
        });
        Add { key, id, fields, must_exist, last_id, trim, producer }
    }

    fn nack(&mut self, key: Bytes) -> Command {
        let nack = Nack {
            key,
            group: self.bytes(),
            mode: match self.word().as_str() {
                "silent" => NackMode::Silent,
                "fail" => NackMode::Fail,
                mode => {
                    assert_eq!(mode, "fatal");
                    NackMode::Fatal
                }
            },
            ids: self.ids(),
            deliveries: self.after("retrycount", Self::number),
            force: self.take("force"),
            reason: self.reason(),
            delay_ms: self.after("delay", Self::number),
        };
        Command::Settlement(SettlementCommand::Nack(nack))
    }

    fn reason(&mut self) -> Bytes {
        self.after("reason", Self::bytes).unwrap_or_default()
    }

    fn claim(&mut self, key: Bytes) -> Claim {
        let group = self.bytes();
        let consumer = self.bytes();
        let min_idle_ms = self.number();
        let ids = self.ids();
        let idle = self.after("idle", |words| Delivered::IdleMs(words.number()));
        Claim {
            key,
            group,
            consumer,
            min_idle_ms,
            ids,
            delivered: idle.or(self.after("time", |words| Delivered::AtMs(words.number()))),
            deliveries: self.after("retrycount", Self::number),
            force: self.take("force"),
            just_id: self.take("justid"),
            last_id: self.after("lastid", Self::id),
        }
    }

    fn xgroup(&mut self) -> Command {
        let what = self.word();
        let key = self.bytes();
        let group = self.bytes();
        match what.as_str() {
            "create" => Command::Group(GroupCommand::Create {
                key,
                group,
                start: self.start(),
                make_stream: self.take("mkstream"),
                entries_read: self.after("entriesread", Self::number),
            }),
            "setid" => Command::Group(GroupCommand::SetId {
                key,
                group,
                start: self.start(),
                entries_read: self.after("entriesread", Self::number),
            }),
            "destroy" => Command::Group(GroupCommand::Destroy { key, group }),
            "setpolicy" => {
                Command::Group(GroupCommand::SetPolicy { key, group, policy: self.policy() })
            }
            "createconsumer" => {
                Command::Group(GroupCommand::CreateConsumer { key, group, consumer: self.bytes() })
            }
            "delconsumer" => {
                Command::Group(GroupCommand::DeleteConsumer { key, group, consumer: self.bytes() })
            }
            _ => self.control_command(&what, key, group),
        }
    }

    fn read_group(&mut self) -> ReadGroup {
        assert!(self.take("group"));
        ReadGroup {
            group: self.bytes(),
            consumer: self.bytes(),
            count: self.after("count", Self::number).unwrap_or(0),
            limits: self.limits(),
            no_ack: self.take("noack"),
            claim_idle_ms: self.after("claim", Self::number),
            receiver: self.receiver(),
            streams: self.streams(|position| match position {
                ">" => ReadFrom::New,
                id => ReadFrom::History(id_of(id, 0)),
            }),
        }
    }

    fn limits(&mut self) -> ReadLimits {
        ReadLimits {
            entries: self.after("maxcount", Self::number),
            bytes: self.after("maxsize", Self::number),
        }
    }

    fn query(&mut self, name: &str) -> Query {
        match name {
            "xread" => {
                let count = self.after("count", Self::number).unwrap_or(0);
                let limits = self.limits();
                let streams = self.streams(|position| match position {
                    "$" => After::Last,
                    "+" => After::Newest,
                    id => After::Id(id_of(id, 0)),
                });
                Query::Read { count, limits, streams }
            }
            "exists" => Query::Exists { keys: self.0.drain(..).map(Bytes::from).collect() },
            "dbsize" => Query::KeysCount,
            "scan" => {
                let position = self.number();
                let count = self.number();
                Query::Scan {
                    position,
                    count,
                    pattern: self.0.pop_front().map(Bytes::from),
                    only: None,
                }
            }
            "keys" => Query::Keys { pattern: self.bytes() },
            "keyat" => Query::KeyAt { position: self.number() },
            "object" => self.object(),
            "would" => Query::WouldDeliver(self.read_group()),
            "xinfo" => {
                let what = self.word();
                let key = self.bytes();
                match what.as_str() {
                    "stream" => Query::Stream { key },
                    "full" => Query::StreamFull {
                        key,
                        count: self.after("count", Self::number).unwrap_or(10),
                    },
                    "groups" => Query::Groups { key },
                    "consumers" => Query::Consumers { key, group: self.bytes() },
                    _ => panic!("no such subcommand: {what}"),
                }
            }
            _ => self.key_query(name),
        }
    }

    fn key_query(&mut self, name: &str) -> Query {
        let key = self.bytes();
        match name {
            "xlen" => Query::Length { key },
            "pttl" | "ttl" | "pexpiretime" | "expiretime" => Query::Lifetime {
                key,
                absolute: name.contains("time"),
                in_ms: name.starts_with('p'),
            },
            "type" => Query::Type { key },
            "xpolicy" => Query::Policy { key, group: self.bytes() },
            "xpending" => self.pending(key),
            "xrange" | "xrevrange" => {
                let reverse = name == "xrevrange";
                let (start, end) = if reverse {
                    let end = self.end_id();
                    (self.id(), end)
                } else {
                    (self.id(), self.end_id())
                };
                Query::Range {
                    key,
                    start,
                    end,
                    count: self.after("count", Self::number),
                    reverse,
                    trimmed_up_to: None,
                }
            }
            _ => panic!("no such query: {name}"),
        }
    }

    /// `multi watching key number key none ; step ; step`.
    fn transaction(&mut self) -> Transaction {
        let words: Vec<String> = self.0.drain(..).collect();
        let mut parts = words.split(|word| word == ";").map(|part| Words(part.to_vec().into()));
        let mut watching = parts.next().expect("what is watched");
        let mut watched = Vec::new();
        while !watching.is_empty() {
            watched.push((watching.bytes(), watching.word().parse().ok()));
        }
        let step = |mut part: Words| match part.request() {
            Request::Command(command) => Step::Command(command),
            Request::Query(query) => Step::Query(query),
        };
        Transaction { watched, steps: parts.map(step).collect() }
    }

    fn key_command(&mut self, name: &str, key: Bytes) -> Command {
        match name {
            "pexpire" => {
                let time = ExpireTime::InMs(self.signed());
                Command::Key(KeyCommand::Expire { key, time, condition: self.condition() })
            }
            "pexpireat" => {
                let time = ExpireTime::AtMs(self.signed());
                Command::Key(KeyCommand::Expire { key, time, condition: self.condition() })
            }
            "persist" => Command::Key(KeyCommand::Persist { key }),
            "removeidle" => Command::Stream(StreamCommand::DeleteIdle { key }),
            "rename" | "renamenx" => Command::Key(KeyCommand::Rename {
                key,
                to: self.bytes(),
                only_new: name == "renamenx",
            }),
            "copy" => Command::Key(KeyCommand::Copy {
                key,
                to: self.bytes(),
                replace: self.take("replace"),
            }),
            _ => panic!("no such command: {name}"),
        }
    }

    fn signed(&mut self) -> i64 {
        self.word().parse().expect("a number")
    }

    fn condition(&mut self) -> ExpireCondition {
        match self.0.drain(..).collect::<Vec<_>>().join(" ").as_str() {
            "" => ExpireCondition::Always,
            "nx" => ExpireCondition::WithoutExpiry,
            "xx" => ExpireCondition::WithExpiry,
            "gt" => ExpireCondition::Later,
            "lt" => ExpireCondition::Earlier,
            "xx lt" => ExpireCondition::WithExpiryEarlier,
            other => panic!("no such condition: {other}"),
        }
    }

    fn object(&mut self) -> Query {
        let attribute = match self.word().as_str() {
            "encoding" => KeyAttribute::Encoding,
            "refcount" => KeyAttribute::References,
            "idletime" => KeyAttribute::IdleTime,
            "freq" => KeyAttribute::Frequency,
            "bytes" => KeyAttribute::Bytes,
            word => panic!("no such question: {word}"),
        };
        Query::Object { key: self.bytes(), attribute }
    }

    fn pending(&mut self, key: Bytes) -> Query {
        let group = self.bytes();
        if self.is_empty() {
            return Query::PendingSummary { key, group };
        }
        Query::PendingRange {
            key,
            group,
            min_idle_ms: self.after("idle", Self::number).unwrap_or(0),
            start: self.id(),
            end: self.end_id(),
            count: self.number(),
            consumer: self.0.pop_front().map(Bytes::from),
        }
    }
}

fn id_of(word: &str, seq_missing: u64) -> EntryId {
    match word {
        "-" => return EntryId::MIN,
        "+" => return EntryId::MAX,
        _ => {}
    }
    let (ms, seq) = match word.split_once('-') {
        Some((ms, seq)) => (ms, seq.parse().expect("a sequence")),
        None => (word, seq_missing),
    };
    EntryId::new(ms.parse().expect("milliseconds"), seq)
}

fn text(bytes: &Bytes) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn list<T>(items: &[T], show: impl Fn(&T) -> String) -> String {
    let shown: Vec<String> = items.iter().map(show).collect();
    format!("[{}]", shown.join(", "))
}

fn or_nil<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "nil".to_owned(), |value| value.to_string())
}

fn entry(entry: &Entry) -> String {
    match &entry.fields {
        None => format!("{} gone", entry.id),
        Some(fields) => {
            let fields: Vec<_> = fields.slices().collect();
            let pairs =
                fields.chunks(2).map(|pair| format!("{}={}", text(&pair[0]), text(&pair[1])));
            format!("{} {}", entry.id, pairs.collect::<Vec<_>>().join(" "))
        }
    }
}

fn delivery(delivery: &Delivery<Entry>) -> String {
    let shown = entry(&delivery.entry);
    match delivery.previous {
        Some(PreviousDelivery { idle_ms, deliveries }) => {
            format!("{shown} idle {idle_ms} of {deliveries}")
        }
        None => shown,
    }
}

#[expect(clippy::too_many_lines, reason = "a table with one arm for each reply")]
pub(crate) fn shown(reply: &Reply<Entry>) -> String {
    match reply {
        Reply::Ok => "ok".to_owned(),
        Reply::Nil => "nil".to_owned(),
        Reply::Count(count) => count.to_string(),
        Reply::Added(id) => id.to_string(),
        Reply::Entries(entries) => list(entries, entry),
        Reply::LongRange { entries, rest } => {
            format!("{} and {} more", list(entries, entry), rest.count)
        }
        Reply::Ids(ids) => list(ids, EntryId::to_string),
        Reply::Deleted(done) => list(done, |done| format!("{done:?}").to_lowercase()),
        Reply::Streams(streams) => {
            let one = |(key, entries): &(Bytes, Vec<Entry>)| {
                format!("{} {}", text(key), list(entries, entry))
            };
            streams.iter().map(one).collect::<Vec<_>>().join("; ")
        }
        Reply::Deliveries(streams) => {
            let one = |(key, deliveries): &(Bytes, Vec<Delivery<Entry>>)| {
                format!("{} {}", text(key), list(deliveries, delivery))
            };
            streams.iter().map(one).collect::<Vec<_>>().join("; ")
        }
        Reply::AutoClaimed { next, claimed, deleted } => {
            let claimed = match claimed {
                Claimed::Entries(entries) => list(entries, entry),
                Claimed::Ids(ids) => list(ids, EntryId::to_string),
            };
            format!("next {next} claimed {claimed} deleted {}", list(deleted, EntryId::to_string))
        }
        Reply::PendingSummary(summary) => pending_summary(summary),
        Reply::Pending(pending) => list(pending, |one| {
            let consumer = text(&one.consumer);
            let idle = or_nil(one.idle_ms);
            format!("{} {consumer} idle {idle} deliveries {}", one.id, one.deliveries)
        }),
        Reply::Stream(info) => {
            let first = info.first.as_ref().map(entry);
            let last = info.last.as_ref().map(entry);
            let groups = info.groups_count;
            let edges = format!("first ({}) last ({})", or_nil(first), or_nil(last));
            format!("{} groups {groups} {edges}", summary(&info.summary))
        }
        Reply::StreamFull(info) => full(info),
        Reply::Groups(groups) => list(groups, group),
        Reply::Consumers(consumers) => list(consumers, consumer),
        Reply::KeysAhead(page) => {
            let mut keys = page.keys.clone();
            keys.sort();
            let keys = list(&keys, |(key, time)| format!("{} {}", text(key), time.name()));
            format!("ahead {} of {}: {keys}", page.ahead_ms, page.wrong_ms)
        }
        Reply::Crons(crons) => format!("needs {}", list(crons, |it| it.expression.clone())),
        Reply::Reasons(all) => list(all, |(id, reason)| format!("{id} {}", text(reason))),
        Reply::Erased(erased) => erasure::shown(erased),
        Reply::Forecast(forecast) => forecast::shown(forecast),
        Reply::Whereabouts(found) => jobs::shown_whereabouts(found),
        Reply::Jobs(found) => jobs::shown_states(found),
        Reply::Job(job) => format!("{} {}", or_nil(job.id), jobs::shown_job(job)),
        Reply::Holds(holds) => controls::shown_holds(holds),
        Reply::Policy(policy) => policies::shown(policy.as_deref()),
        Reply::Type(found) => {
            found.map_or("none".to_owned(), |it| format!("{it:?}").to_lowercase())
        }
        Reply::Strings(values) => list(values, |value| or_nil(value.as_ref().map(text))),
        Reply::Watched(numbers) => list(numbers, |number| or_nil(*number)),
        Reply::Transaction(replies) => {
            let all: Vec<String> = replies.iter().map(shown).collect();
            format!("({})", all.join(" | "))
        }
        Reply::Resolved(reply) => format!("resolved {}", shown(reply)),
        Reply::Fetched { .. }
        | Reply::Settled(_)
        | Reply::Redriven(_)
        | Reply::StreamPage(_)
        | Reply::PendingPage(_)
        | Reply::GroupPage(_) => deliveries::shown(reply),
        Reply::Script(_) | Reply::Publishing { .. } | Reply::Listing(_) => format!("{reply:?}"),
        Reply::Scheduled(page) => scheduled::shown(page),
        Reply::NoKey => "no key".to_owned(),
        Reply::Signed(number) => number.to_string(),
        Reply::Text(found) => text(found),
        Reply::Keys(keys) => list(keys, text),
        Reply::Scanned { next, keys } => format!("next {next} {}", list(keys, text)),
        Reply::Refused(refusal) => format!("refused: {}", refused(refusal)),
    }
}

fn consumer(info: &ConsumerInfo) -> String {
    let name = text(&info.name);
    let pending = info.pending_count;
    let idle = info.idle_ms;
    format!("{name} pending {pending} idle {idle} inactive {}", or_nil(info.inactive_ms))
}

fn pending_summary(summary: &PendingSummary) -> String {
    let range = summary.range.map(|(first, last)| format!("{first} to {last}"));
    let consumers = list(&summary.consumers, |(name, count)| format!("{} {count}", text(name)));
    format!("{} pending, {}, {consumers}", summary.total, or_nil(range))
}

fn refused(refusal: &Refusal) -> String {
    match refusal {
        Refusal::NoGroupForRead { key, group } => {
            format!("NoGroupForRead {} {}", text(key), text(group))
        }
        Refusal::NoGroup { key, group } => format!("NoGroup {} {}", text(key), text(group)),
        Refusal::NoGroupForKey { key, group } => {
            format!("NoGroupForKey {} {}", text(key), text(group))
        }
        Refusal::RedriveNeedsPolicy { key, group } => {
            format!("RedriveNeedsPolicy {} {}", text(key), text(group))
        }
        other => format!("{other:?}"),
    }
}

/// Empty for a stream without producers.
fn producers(info: IdempotenceInfo) -> String {
    let IdempotenceInfo { duration_ms, ids_max, producers_count, ids_count, .. } = info;
    let IdempotenceInfo { added, duplicates, dropped, .. } = info;
    if added == 0 {
        return String::new();
    }
    format!(
        " producers {producers_count} ids {ids_count} added {added} duplicates {duplicates} \
         dropped {dropped} within {duration_ms} ms and {ids_max}"
    )
}

fn summary(summary: &StreamSummary) -> String {
    let StreamSummary { length, blocks_count, tree_nodes_count, entries_added, .. } = summary;
    let StreamSummary { last_id, max_deleted_id, first_id, .. } = summary;
    format!(
        "length {length} blocks {blocks_count} nodes {tree_nodes_count} last-id {last_id} \
         max-deleted {max_deleted_id} added {entries_added} first-id {first_id}{}",
        summary.idempotence.map_or_else(|| " unknown producers".to_owned(), producers)
    )
}

fn group(group: &GroupInfo) -> String {
    let GroupInfo { consumers_count, pending_count, last_delivered_id, .. } = group;
    let read = or_nil(group.entries_read);
    let lag = match (group.lag, group.unread) {
        (Some(lag), None) => lag.to_string(),
        (None, Some(unread)) => format!("nil counted {unread}"),
        both => format!("{both:?}"),
    };
    let nacked = match group.nacked_count {
        Some(0) => String::new(),
        nacked => format!(" nacked {}", or_nil(nacked)),
    };
    let name = text(&group.name);
    format!(
        "{name} consumers {consumers_count} pending {pending_count} last {last_delivered_id} \
         read {read} lag {lag}{nacked}"
    )
}

fn full(info: &StreamFullInfo<Entry>) -> String {
    let detail = |one: &PendingDetail| {
        let consumer = text(&one.consumer);
        format!("{} {consumer} at {} deliveries {}", one.id, one.delivered_ms, one.deliveries)
    };
    let groups = list(&info.groups, |one| {
        let consumers = list(&one.consumers, |consumer| {
            let seen = consumer.seen_ms;
            let active = or_nil(consumer.active_ms);
            let pending = list(&consumer.pending, detail);
            let name = text(&consumer.name);
            format!("{name} seen {seen} active {active} {} {pending}", consumer.pending_count)
        });
        format!("{} {} {consumers}", group(&one.info), list(&one.pending, detail))
    });
    format!("{} {} {groups}", summary(&info.summary), list(&info.entries, entry))
}
