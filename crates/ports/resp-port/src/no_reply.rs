//! The errors of requests that the shards have not answered.

use std::borrow::Cow;

use shard_api::ProposeError;

/// Whether a request may change something. Without a reply, a read certainly changed nothing, while
/// the outcome of a write may be unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RequestKind {
    Read,
    Write,
}

/// The error reply for a request without an outcome. Its first word tells the client how to react.
pub(crate) fn propose_error_text(error: &ProposeError, kind: RequestKind) -> Cow<'static, str> {
    const UNKNOWN: &str = "UNKNOWN the write may have happened: no reply within the time allowed";
    match (error, kind) {
        (ProposeError::NotLeader { shard, .. }, _) => {
            Cow::Owned(format!("TRYAGAIN shard {shard} is led by another node"))
        }
        (ProposeError::Overloaded(what), _) => Cow::Owned(format!("BUSY {what}; retry later")),
        (ProposeError::DiskFull(node), _) => Cow::Owned(format!(
            "DISKFULL disk space is low on node {node}: less than this node's limits.disk_free_min is free; \
             only commands that free space are accepted"
        )),
        // The error code READONLY makes a Sentinel client look up the master's address again.
        (ProposeError::Fenced(_), _) => Cow::Owned(format!("READONLY {error}")),
        (ProposeError::NeedsFormat { .. }, _) => Cow::Borrowed(
            "ERR nodes of an older version can't apply this: upgrade all nodes, then run `weir upgrade \
             finish`",
        ),
        (ProposeError::Unknown | ProposeError::Stopped, RequestKind::Write) => {
            Cow::Borrowed(UNKNOWN)
        }
        (ProposeError::Unknown | ProposeError::Expired, _) => {
            Cow::Borrowed("CLUSTERDOWN no leader in the time allowed, nothing was done")
        }
        (ProposeError::Stopped, RequestKind::Read) => {
            Cow::Borrowed("CLUSTERDOWN the node is stopping, nothing was done")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_without_a_reply_is_unknown_unless_it_certainly_did_not_happen() {
        let code = |error, kind| {
            propose_error_text(&error, kind).split(' ').next().map(str::to_owned).unwrap()
        };
        assert_eq!(code(ProposeError::Unknown, RequestKind::Write), "UNKNOWN");
        assert_eq!(code(ProposeError::Stopped, RequestKind::Write), "UNKNOWN");
        assert_eq!(code(ProposeError::Expired, RequestKind::Write), "CLUSTERDOWN");
        assert_eq!(code(ProposeError::Stopped, RequestKind::Read), "CLUSTERDOWN");
        assert_eq!(code(ProposeError::Overloaded("memory"), RequestKind::Write), "BUSY");
        assert_eq!(code(ProposeError::DiskFull(base::NodeId(2)), RequestKind::Write), "DISKFULL");
    }
}
