//! `ConsumerGroup`: creating, inspecting and repairing one group.

use std::time::Duration;

use bytes::Bytes;
use futures::stream::BoxStream;
use weir_proto::v1;
use weir_proto::v1::update_group_request::Change;

use crate::call::method;
use crate::error::Effect;
use crate::policy::ms;
use crate::shared_reads::{Read, ReadResult};
use crate::{Client, EntryId, Error, Holds, IntoBytes, Pause, Policy, Position, limits, pages};

/// A handle to a consumer group, from [`Client::group`]. Clones are cheap.
#[derive(Clone, Debug)]
pub struct ConsumerGroup {
    pub(crate) client: Client,
    pub(crate) stream: Bytes,
    pub(crate) name: Bytes,
}

/// Builds a request of type `$message` from the group's stream, the group's name and the given fields.
macro_rules! about {
    ($group:expr, $message:ident { $($field:ident $(: $value:expr)?),* }) => {
        v1::$message {
            stream_bytes: $group.stream.clone(),
            group_bytes: $group.name.clone(),
            $($field $(: $value)?,)*
            ..Default::default()
        }
    };
}
pub(crate) use about;

/// The policy and the state of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct GroupStatus {
    /// Unique among the groups of the stream.
    pub name: Bytes,
    /// `None` if the group delivers nothing again by itself, as in Redis.
    pub policy: Option<Policy>,
    /// The number of consumers that the group knows, also idle ones.
    pub consumers_count: u64,
    /// The number of entries delivered and not yet acknowledged.
    pub pending_count: u64,
    /// The number of entries not yet delivered.
    pub lag: u64,
    /// The group's next new entry is the first after this id.
    pub last_delivered_id: EntryId,
    /// The length of the dead-letter stream, which other groups may share.
    pub dead_letters_count: u64,
    /// The entries of the dead-letter stream that this group has given up. `None` while the node is still counting a long
    /// stream.
    pub own_dead_letters_count: Option<u64>,
    /// The dead-letter key has another type or is being restored. Entries to give up stay pending.
    pub dead_letter_blocked: bool,
    /// The number of entries that were trimmed or deleted before the group acknowledged them. Only a
    /// group with a policy counts them.
    pub lost_count: u64,
    /// What holds back the group's deliveries, such as a pause or blocked entries.
    pub holds: Holds,
}

/// An entry that was delivered and not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PendingEntry {
    /// The id of the entry in its stream.
    pub id: EntryId,
    /// The consumer that holds the entry; empty if the entry was given back to the group.
    pub consumer: Bytes,
    /// The time since the last delivery; `None` if the entry was given back.
    pub idle: Option<Duration>,
    /// How often the entry has been delivered.
    pub deliveries: u64,
    /// The last reason with which the entry was given back.
    pub reason: Option<String>,
}

impl Client {
    /// Returns a handle to a group, which need not exist yet.
    pub fn group(&self, stream: impl IntoBytes, name: impl IntoBytes) -> ConsumerGroup {
        ConsumerGroup { client: self.clone(), stream: stream.into_bytes(), name: name.into_bytes() }
    }

    /// Lists the groups of a stream, ordered by name.
    pub fn groups(&self, stream: impl IntoBytes) -> BoxStream<'static, Result<GroupStatus, Error>> {
        let client = self.clone();
        let stream = stream.into_bytes();
        pages::items(move |page_token| {
            let client = client.clone();
            let stream_bytes = stream.clone();
            let message = v1::ListGroupsRequest { stream_bytes, page_token, ..Default::default() };
            async move {
                let page =
                    client.unary(Effect::Read, message, method!(groups, list_groups)).await?;
                Ok((page.groups, page.next_page_token))
            }
        })
    }

    /// Lists the groups of all streams, each with its stream, ordered by stream and name.
    pub fn all_groups(&self) -> BoxStream<'static, Result<(Bytes, GroupStatus), Error>> {
        let client = self.clone();
        let with_stream = |group: v1::Group| {
            (
                pages::name(group.stream.clone(), group.stream_bytes.clone()),
                GroupStatus::from(group),
            )
        };
        pages::items(move |page_token| {
            let client = client.clone();
            let message =
                v1::ListGroupsRequest { all_streams: true, page_token, ..Default::default() };
            async move {
                let page =
                    client.unary(Effect::Read, message, method!(groups, list_groups)).await?;
                let groups: Vec<_> = page.groups.into_iter().map(with_stream).collect();
                Ok((groups, page.next_page_token))
            }
        })
    }
}

impl ConsumerGroup {
    /// Creates the group, and its stream if that is missing. Does nothing if the group exists with
    /// this policy, so every worker may call it when it starts.
    ///
    /// # Errors
    ///
    /// [`Error::Exists`] if the group has another policy. Its controls count only if `policy` has
    /// [`Policy::controls`].
    pub async fn create(&self, policy: Policy, position: Position) -> Result<(), Error> {
        let client = &self.client;
        let policy = Some(policy.into());
        let position = Some(position.into());
        let message = about!(self, CreateGroupRequest { policy, position });
        client.idempotent(message, method!(groups, create_group)).await.map(drop)
    }

    /// Replaces the policy, but the controls only if it has [`Policy::controls`]. Without a policy, the
    /// group has no controls, and delivers nothing again by itself.
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`] if the stream or the group does not exist.
    pub async fn set_policy(&self, policy: Option<Policy>) -> Result<(), Error> {
        let client = &self.client;
        let change =
            Some(policy.map_or(Change::RemovePolicy(true), |it| Change::Policy(it.into())));
        let message = about!(self, UpdateGroupRequest { change });
        client.idempotent(message, method!(groups, update_group)).await.map(drop)
    }

    /// Returns the policy and the state of the group.
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`] if the stream or the group does not exist.
    pub async fn status(&self) -> Result<GroupStatus, Error> {
        let message = about!(self, GetGroupRequest {});
        let shared = self.client.read_shared(&self.stream, Read::GetGroup(message.clone()));
        if let Some(ReadResult::GetGroup(group)) = shared.await? {
            return Ok(group.into());
        }
        let client = &self.client;
        client.unary(Effect::Read, message, method!(groups, get_group)).await.map(Into::into)
    }

    /// Sets the position from which the group delivers new entries. Pending entries stay pending.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: the change may have happened.
    pub async fn seek(&self, position: Position) -> Result<(), Error> {
        let client = &self.client;
        let position = Some(position.into());
        let message = about!(self, SeekGroupRequest { position });
        client.unary(Effect::Write, message, method!(groups, seek_group)).await.map(drop)
    }

    /// Stops the deliveries of the group: its consumers find nothing, and can still settle what they
    /// have. It replaces an earlier pause.
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`] if the stream or the group does not exist.
    pub async fn pause(&self, pause: Pause) -> Result<(), Error> {
        let duration_ms = match pause {
            Pause::For(duration) => Some(ms(duration)),
            Pause::UntilResumed => None,
        };
        let message = about!(self, PauseGroupRequest { duration_ms });
        self.client.idempotent(message, method!(groups, pause_group)).await.map(drop)
    }

    /// Ends the pause of the group, if it has one.
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`] if the stream or the group does not exist.
    pub async fn resume(&self) -> Result<(), Error> {
        let message = about!(self, ResumeGroupRequest {});
        self.client.idempotent(message, method!(groups, resume_group)).await.map(drop)
    }

    /// Returns what holds the group back, with up to `keys_max` of the keys that block most. 0 stands
    /// for 10, and a node returns at most 1,000.
    ///
    /// # Errors
    ///
    /// [`Error::NotFound`] if the stream or the group does not exist.
    pub async fn holds(&self, keys_max: u32) -> Result<Holds, Error> {
        let message = about!(self, GetHoldsRequest { keys_max });
        self.client.unary(Effect::Read, message, method!(groups, get_holds)).await.map(Into::into)
    }

    /// Removes the group with its pending entries, and returns whether it existed.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: the change may have happened.
    pub async fn delete(&self) -> Result<bool, Error> {
        let client = &self.client;
        let message = about!(self, DeleteGroupRequest {});
        Ok(client.unary(Effect::Write, message, method!(groups, delete_group)).await?.existed)
    }

    /// Lists the pending entries of one consumer or of all, ordered by id. Leaves out those that were
    /// delivered less than `idle_min` ago.
    pub fn pending(
        &self,
        consumer: Option<String>,
        idle_min: Duration,
    ) -> BoxStream<'static, Result<PendingEntry, Error>> {
        let group = self.clone();
        let idle_ms_min = ms(idle_min);
        pages::items(move |page_token| {
            let group = group.clone();
            let consumer = consumer.clone().unwrap_or_default();
            let message = about!(group, ListPendingRequest { consumer, idle_ms_min, page_token });
            async move {
                let client = &group.client;
                let page =
                    client.unary(Effect::Read, message, method!(groups, list_pending)).await?;
                Ok((page.entries, page.next_page_token))
            }
        })
    }

    /// Makes pending entries due at once, with delivery count 0, and returns how many were pending.
    ///
    /// # Errors
    ///
    /// Many ids take several requests. Those before an error have taken effect.
    pub async fn requeue(&self, ids: &[EntryId]) -> Result<u64, Error> {
        let client = &self.client;
        let mut requeued = 0;
        for ids in ids.chunks(limits::REQUEST_ITEMS) {
            let ids = ids.iter().copied().map(Into::into).collect();
            let message = about!(self, RequeueRequest { ids });
            requeued +=
                client.unary(Effect::Write, message, method!(groups, requeue)).await?.requeued;
        }
        Ok(requeued)
    }

    /// Frees the keys that cancelled jobs still keep because their workers have not reported, and returns their number.
    /// It frees only those of `consumer`, if that is given, and of workers that have been silent for `idle`.
    ///
    /// # Errors
    ///
    /// The group doesn't exist, or the user may not requeue its jobs.
    pub async fn free_cancelled(
        &self,
        consumer: Option<Bytes>,
        idle: Duration,
    ) -> Result<u64, Error> {
        let cancelled = Some(v1::CancelledRuns { consumer, idle_ms: ms(idle) });
        let message = about!(self, RequeueRequest { cancelled });
        Ok(self.client.unary(Effect::Write, message, method!(groups, requeue)).await?.freed)
    }
}

impl From<v1::Group> for GroupStatus {
    fn from(group: v1::Group) -> Self {
        Self {
            name: pages::name(group.name, group.name_bytes),
            policy: group.policy.map(Policy::from),
            consumers_count: group.consumers_count,
            pending_count: group.pending_count,
            lag: group.lag,
            last_delivered_id: group.last_delivered_id.unwrap_or_default().into(),
            dead_letters_count: group.dead_letters_count,
            own_dead_letters_count: group.own_dead_letters_count,
            dead_letter_blocked: group.dead_letter_blocked,
            lost_count: group.lost_count,
            holds: group.holds.unwrap_or_default().into(),
        }
    }
}

impl From<v1::PendingEntry> for PendingEntry {
    fn from(entry: v1::PendingEntry) -> Self {
        Self {
            id: entry.id.unwrap_or_default().into(),
            consumer: pages::name(entry.consumer, entry.consumer_bytes),
            idle: entry.idle_ms.map(Duration::from_millis),
            deliveries: entry.deliveries,
            reason: Some(entry.reason).filter(|reason| !reason.is_empty()),
        }
    }
}
