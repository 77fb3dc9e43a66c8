//! `JobHandle`: one job of a group, named by its id or by the request that has appended or scheduled it.

use std::fmt;

use weir_proto::v1;

use crate::{ConsumerGroup, EntryId};

/// How a program names a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JobName {
    /// The id of its entry.
    Id(EntryId),
    /// The names from [`Client::append_once`](crate::Client::append_once) or
    /// [`Schedule::request_id`](crate::Schedule::request_id). They work for as long as the stream remembers the request.
    Request {
        /// Who has made the request.
        producer: String,
        /// The producer's id for it.
        request_id: String,
    },
}

/// One job of a group, from [`ConsumerGroup::job`]. Clones are cheap.
#[derive(Clone, Debug)]
pub struct JobHandle {
    pub(crate) group: ConsumerGroup,
    pub(crate) name: JobName,
}

impl ConsumerGroup {
    /// Returns a handle to a job, which need not exist.
    pub fn job(&self, name: impl Into<JobName>) -> JobHandle {
        JobHandle { group: self.clone(), name: name.into() }
    }
}

impl JobName {
    /// Returns [`JobName::Request`].
    pub fn request(producer: impl Into<String>, request_id: impl Into<String>) -> Self {
        Self::Request { producer: producer.into(), request_id: request_id.into() }
    }

    /// The fields `id` and `request` of a message.
    pub(crate) fn fields(&self) -> (Option<v1::EntryId>, Option<v1::JobRequest>) {
        match self.clone() {
            Self::Id(id) => (Some(id.into()), None),
            Self::Request { producer, request_id } => {
                (None, Some(v1::JobRequest { producer, request_id }))
            }
        }
    }
}

impl From<EntryId> for JobName {
    fn from(id: EntryId) -> Self {
        Self::Id(id)
    }
}

impl fmt::Display for JobName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Id(id) => id.fmt(f),
            Self::Request { producer, request_id } => write!(f, "{request_id} of {producer}"),
        }
    }
}
