//! What the user of one stream has been told, and the connections by which it asks.

use std::collections::{BTreeMap, BTreeSet};

use base::{Entropy, EntryId, SeededEntropy};
use tests::client::Client;
use tests::cluster::Cluster;
use tonic::transport::Channel;
use tonic::{Code, Status};
use weir_proto::v1;
use weir_proto::v1::calls_client::CallsClient;
use weir_proto::v1::groups_client::GroupsClient;
use weir_proto::v1::streams_client::StreamsClient;

pub(super) const PRODUCER: &str = "shop";

/// Longer than any test runs.
pub(super) const DAY_MS: u64 = 86_400_000;

/// Tells a job from all others. Its entry has it in the field `marker`.
pub(super) type Marker = usize;

/// The states of a job, as far as requests alone decide them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Scheduled,
    /// Waiting or retrying.
    Waiting,
    Running,
    Done,
    Dead,
    Cancelled,
    Unknown,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Job {
    pub(super) key: &'static str,
    pub(super) tenant: &'static str,
    pub(super) padding_bytes: usize,
    /// The id of its first entry.
    pub(super) id: Option<EntryId>,
    pub(super) request_id: Option<String>,
    pub(super) scheduled_name: Option<String>,
    /// The time for which it was scheduled.
    pub(super) due_ms: Option<u64>,
}

#[derive(Default)]
pub(super) struct Group {
    pub(super) keeps_outcomes: bool,
    pub(super) newest_wins: bool,
    pub(super) states: BTreeMap<Marker, State>,
    /// The entries that redrives have appended for this group.
    pub(super) copies: BTreeMap<EntryId, Marker>,
    /// The tokens of the worker.
    pub(super) tokens: BTreeMap<Marker, String>,
}

/// The changes that a reply has announced. All other jobs must stay as they are.
#[derive(Default)]
pub(super) struct Promise {
    /// The states that a job may now have in a group.
    pub(super) states: BTreeMap<(&'static str, Marker), Vec<State>>,
    /// The group for which the request may have appended entries again.
    pub(super) copies_for: Option<&'static str>,
}

impl Promise {
    pub(super) fn add(&mut self, group: &'static str, marker: Marker, states: &[State]) {
        self.states.insert((group, marker), states.to_vec());
    }
}

pub(super) struct World {
    random: SeededEntropy,
    pub(super) streams: StreamsClient<Channel>,
    pub(super) group_calls: GroupsClient<Channel>,
    pub(super) calls: CallsClient<Channel>,
    pub(super) redis: Client,
    /// All keys of this world begin with it.
    pub(super) tag: String,
    pub(super) stream: String,
    pub(super) dead_letter_streams: BTreeSet<String>,
    pub(super) groups: BTreeMap<&'static str, Group>,
    pub(super) jobs: BTreeMap<Marker, Job>,
    /// The jobs that each append with a request id has made, by the first of them.
    pub(super) requests: BTreeMap<Marker, Vec<Marker>>,
    pub(super) marker_next: Marker,
    /// The entries that the stream had at the last look.
    pub(super) entries: BTreeMap<EntryId, Marker>,
    /// The last request, for the report of a failure.
    pub(super) request: String,
}

impl World {
    pub(super) async fn new(cluster: &Cluster, seed: u64) -> anyhow::Result<Self> {
        let address = format!("http://{}", cluster.nodes[0].grpc());
        let channel = Channel::from_shared(address)?.connect().await?;
        let tag = format!("{{seed-{seed}}}");
        Ok(Self {
            random: SeededEntropy::new(seed),
            streams: StreamsClient::new(channel.clone()),
            group_calls: GroupsClient::new(channel.clone()),
            calls: CallsClient::new(channel),
            redis: cluster.client(0),
            stream: format!("{tag}jobs"),
            tag,
            dead_letter_streams: BTreeSet::new(),
            groups: BTreeMap::new(),
            jobs: BTreeMap::new(),
            requests: BTreeMap::new(),
            marker_next: 0,
            entries: BTreeMap::new(),
            request: String::new(),
        })
    }

    pub(super) fn remove_keys(&mut self) -> anyhow::Result<()> {
        let keys = self.dead_letter_streams.iter().chain([&self.stream]);
        self.redis.ask_all(keys.map(|key| format!("DEL {key}")))
    }

    pub(super) fn pick<T>(&self, choices: impl IntoIterator<Item = T>) -> Option<T> {
        let mut choices = Vec::from_iter(choices);
        let count = choices.len() as u64;
        (count > 0).then(|| choices.swap_remove(self.random.below(count) as usize))
    }

    pub(super) fn one_of<T, const N: usize>(&self, choices: [T; N]) -> T {
        self.pick(choices).unwrap()
    }

    pub(super) fn once_in(&self, count: u64) -> bool {
        self.random.below(count) == 0
    }

    pub(super) fn any_group(&self) -> &'static str {
        self.pick(self.groups.keys()).unwrap()
    }

    /// A key in the stream's slot, from a few.
    pub(super) fn any_dead_letter_stream(&mut self) -> String {
        let key = format!("{}dead-{}", self.tag, self.one_of([1, 1, 2]));
        self.dead_letter_streams.insert(key.clone());
        key
    }

    /// Keeps a request for the report, and passes it on.
    pub(super) fn noted<T: std::fmt::Debug>(&mut self, request: T) -> T {
        self.request += &format!("{:.600}", format!("{request:?}"));
        request
    }

    pub(super) fn state(&self, group: &str, marker: Marker) -> State {
        self.groups[group].states.get(&marker).copied().unwrap_or(State::Unknown)
    }

    pub(super) fn jobs_in(&self, group: &str, states: &[State]) -> Vec<Marker> {
        let all = self.jobs.keys().copied();
        all.filter(|marker| states.contains(&self.state(group, *marker))).collect()
    }

    /// The ids that name a job in a group, the oldest first.
    pub(super) fn ids_of(&self, group: &str, marker: Marker) -> Vec<EntryId> {
        let copies = self.groups[group].copies.iter().filter(|(_, it)| **it == marker);
        self.jobs[&marker].id.into_iter().chain(copies.map(|(id, _)| *id)).collect()
    }

    /// Whether the stream has the entry that the group would deliver for a job.
    pub(super) fn has_entry(&self, group: &str, marker: Marker) -> bool {
        self.ids_of(group, marker).last().is_some_and(|id| self.entries.contains_key(id))
    }

    /// The promise that these jobs have the same state in all groups.
    pub(super) fn in_all_groups(&self, markers: &[Marker], state: State) -> Promise {
        let mut promise = Promise::default();
        for group in self.groups.keys() {
            markers.iter().for_each(|marker| promise.add(group, *marker, &[state]));
        }
        promise
    }
}

/// Whether an error says that the request has changed nothing.
pub(super) fn is_refusal(status: &Status) -> bool {
    [Code::InvalidArgument, Code::NotFound, Code::AlreadyExists, Code::FailedPrecondition]
        .contains(&status.code())
}

pub(super) fn id_of(message: Option<v1::EntryId>) -> EntryId {
    message.map(|it| EntryId::new(it.ms, it.seq)).unwrap()
}

pub(super) fn id_message(id: EntryId) -> v1::EntryId {
    v1::EntryId { ms: id.ms, seq: id.seq }
}

pub(super) fn marker_of(entry: Option<&v1::Entry>) -> Marker {
    let field = entry.unwrap().fields.iter().find(|it| it.name == "marker").unwrap();
    str::from_utf8(&field.value).unwrap().parse().unwrap()
}

pub(super) fn job_request(request_id: &str) -> v1::JobRequest {
    v1::JobRequest { producer: PRODUCER.into(), request_id: request_id.into() }
}

/// A request on a group of the world's stream, with some further fields.
macro_rules! on_group {
    ($world:expr, $group:expr, $message:ident { $($field:ident $(: $value:expr)?),* $(,)? }) => {
        weir_proto::v1::$message {
            stream: $world.stream.clone(),
            group: $group.to_string(),
            $($field $(: $value)?,)*
            ..Default::default()
        }
    };
}
pub(super) use on_group;
