//! The states of a connection. They are independent of each other: how near the connection is to its
//! end, what its next request waits for, and whether the node knows the current users.

use base::NodeId;
use futures::future::BoxFuture;
use port_common::access::CURRENT_WITHIN;
use tokio::time::Instant;

use crate::limits;
use crate::shared::census::Counts;
use crate::table::Row;

/// Gives the subscribers at the peers, or a peer that is silent.
pub(super) type AskingPeers = BoxFuture<'static, Result<Counts, NodeId>>;

/// How near a connection is to its end. The phase only moves forward.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Phase {
    Serving,
    /// The node began to stop at `since`. The connection accepts requests for
    /// [`limits::DRAIN_ACCEPTING`] more, and then closes.
    Draining {
        since: Instant,
    },
    /// Nothing more is read. The connection ends once every buffered request has its reply.
    Closing {
        node_stops_since: Option<Instant>,
    },
}

impl Phase {
    pub(super) fn close(&mut self) {
        *self = Self::Closing { node_stops_since: self.node_stops_since() };
    }

    /// Notes that the node has begun to stop.
    pub(super) fn drain(&mut self, now: Instant) {
        let since = self.node_stops_since().unwrap_or(now);
        *self = match self {
            Self::Serving | Self::Draining { .. } => Self::Draining { since },
            Self::Closing { .. } => Self::Closing { node_stops_since: Some(since) },
        };
    }

    pub(super) fn is_closing(self) -> bool {
        matches!(self, Self::Closing { .. })
    }

    /// Whether the connection may still read requests.
    pub(super) fn accepts_input(self) -> bool {
        !self.is_closing() && self.accepting_until().is_none_or(|until| Instant::now() < until)
    }

    /// The time at which a draining connection stops reading requests.
    pub(super) fn accepting_until(self) -> Option<Instant> {
        match self {
            Self::Draining { since } => Some(since + limits::DRAIN_ACCEPTING),
            Self::Serving | Self::Closing { .. } => None,
        }
    }

    /// When a stopping node gives up on the requests that have no reply yet.
    pub(super) fn drain_deadline(self) -> Option<Instant> {
        self.node_stops_since().map(|since| since + limits::DRAIN_WITHIN)
    }

    fn node_stops_since(self) -> Option<Instant> {
        match self {
            Self::Serving => None,
            Self::Draining { since } => Some(since),
            Self::Closing { node_stops_since } => node_stops_since,
        }
    }
}

/// The request that is next to start. The arguments of a parsed one are in `Connection::args`.
#[derive(Clone, Copy, Default)]
pub(super) enum NextRequest {
    #[default]
    Unparsed,
    /// It starts once the order of the connection's reads and writes allows it.
    Waiting(&'static Row),
    /// The request is held back by CLIENT PAUSE, or until the node's copy of the users is up to date.
    Paused { row: &'static Row, until: Instant },
}

impl NextRequest {
    /// Takes the row of the request, if it is parsed.
    pub(super) fn take(&mut self) -> Option<&'static Row> {
        match std::mem::take(self) {
            Self::Unparsed => None,
            Self::Waiting(row) | Self::Paused { row, .. } => Some(row),
        }
    }

    /// Forgets the end of a pause, which may have been lifted since.
    pub(super) fn unpause(&mut self) {
        *self = self.take().map_or(Self::Unparsed, Self::Waiting);
    }

    pub(super) fn is_parsed(self) -> bool {
        !matches!(self, Self::Unparsed)
    }

    pub(super) fn paused_until(self) -> Option<Instant> {
        match self {
            Self::Paused { until, .. } => Some(until),
            Self::Unparsed | Self::Waiting(_) => None,
        }
    }
}

/// Whether the node's copy of the users was current when the connection last looked. While it is not,
/// no message is pushed, and requests first wait and are then refused.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Users {
    Current,
    /// No request has had to wait yet.
    Outdated,
    /// Requests wait until this time.
    Awaited {
        until: Instant,
    },
}

impl Users {
    pub(super) fn note(&mut self, is_current: bool) {
        *self = match (is_current, *self) {
            (true, _) => Self::Current,
            (false, Self::Current) => Self::Outdated,
            (false, outdated) => outdated,
        };
    }

    pub(super) fn are_current(self) -> bool {
        self == Self::Current
    }

    /// Returns until when the next request waits for current users; `None` if it must not wait.
    pub(super) fn hold_request(&mut self) -> Option<Instant> {
        let until = match *self {
            Self::Current => return None,
            Self::Outdated => Instant::now() + CURRENT_WITHIN,
            Self::Awaited { until } => until,
        };
        *self = Self::Awaited { until };
        (until > Instant::now()).then_some(until)
    }
}
