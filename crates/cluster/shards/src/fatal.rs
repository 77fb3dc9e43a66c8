//! Carries the error that ends a node from the part that finds it to the program. It stops nothing
//! itself.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base::{Disk, ShardId};
use journal::guard::GuardError;
use replica::machine::{Broken, JournalFault};
use replica::repair;
use shard_api::NodeError;
use shard_api::format::UnsupportedFormat;
use tokio::sync::watch;

/// An error that ends the node, as a part of the node reports it.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{error}")]
pub(crate) struct FatalCause {
    error: NodeError,
    /// Whether the message names a file. Otherwise the operator must be given the data directory.
    names_file: bool,
}

impl FatalCause {
    /// An error whose message names no file.
    pub(crate) fn unlocated(error: NodeError) -> Self {
        Self { error, names_file: false }
    }

    fn located(error: NodeError) -> Self {
        Self { error, names_file: true }
    }

    /// A write or a sync of the journal has failed.
    pub(crate) fn of_journal(error: impl Display) -> Self {
        Self::located(NodeError::Refused(error.to_string()))
    }

    pub(crate) fn of_panic(message: &str) -> Self {
        Self::unlocated(NodeError::Refused(format!(
            "a part of this node panicked: {message}; start again, and please report this"
        )))
    }

    /// Records a replica's damage for the next start, and returns why the node ends.
    pub(crate) fn record_damage(
        disk: &dyn Disk,
        dir: &Path,
        shard: ShardId,
        broken: &Broken,
    ) -> Self {
        let error = repair::record_damage(disk, dir, shard, broken);
        Self { error, names_file: names_file(broken) }
    }

    /// The error for the operator of the node with this data directory.
    pub(crate) fn in_directory(self, dir: &Path) -> NodeError {
        if self.names_file {
            return self.error;
        }
        let dir = dir.display();
        match self.error {
            NodeError::Refused(why) => NodeError::Refused(format!("{dir}: {why}")),
            NodeError::Untrusted(why) => NodeError::Untrusted(format!("{dir}: {why}")),
            NodeError::Config(why) => NodeError::Config(why),
        }
    }
}

fn names_file(broken: &Broken) -> bool {
    match broken {
        Broken::Journal(JournalFault::SyncForCheckpoint | JournalFault::EntryMissing(_)) => false,
        Broken::Journal(_)
        | Broken::Contradicted { .. }
        | Broken::Store(store::Error::Newer { .. } | store::Error::ArchiveDamaged { .. }) => true,
        Broken::Store(_) | Broken::Fault(_) | Broken::Decode(_) => false,
    }
}

impl From<Broken> for FatalCause {
    fn from(broken: Broken) -> Self {
        Self { error: repair::failure_of(&broken), names_file: names_file(&broken) }
    }
}

impl From<store::Error> for FatalCause {
    fn from(error: store::Error) -> Self {
        Broken::Store(error).into()
    }
}

impl From<GuardError> for FatalCause {
    fn from(error: GuardError) -> Self {
        Self::located(error.into())
    }
}

impl From<journal::DiskError> for FatalCause {
    fn from(error: journal::DiskError) -> Self {
        Self::located(error.into())
    }
}

impl From<journal::OpenError> for FatalCause {
    fn from(error: journal::OpenError) -> Self {
        match error {
            journal::OpenError::Disk(error) => error.into(),
            journal::OpenError::Damaged(_) | journal::OpenError::Newer { .. } => {
                Self::located(NodeError::Untrusted(error.to_string()))
            }
        }
    }
}

impl From<UnsupportedFormat> for FatalCause {
    fn from(error: UnsupportedFormat) -> Self {
        Self::unlocated(NodeError::Config(error.to_string()))
    }
}

/// Carries the first fatal error from any part of the node to the program, which must then end the node.
pub(crate) struct FatalSignal {
    data_dir: PathBuf,
    first: watch::Sender<Option<NodeError>>,
}

impl FatalSignal {
    pub(crate) fn new(data_dir: PathBuf) -> Self {
        Self { data_dir, first: watch::Sender::new(None) }
    }

    /// Ends the node. Only the first cause is reported.
    pub(crate) fn raise(&self, cause: FatalCause) {
        self.first.send_if_modified(|first| {
            if first.is_some() {
                return false;
            }
            let failure = cause.in_directory(&self.data_dir);
            tracing::error!(%failure, "this node ends");
            *first = Some(failure);
            true
        });
    }

    /// Returns a closure that calls [`FatalSignal::raise`], for threads and hooks that may outlive the node.
    /// The closure does nothing once the node is gone.
    pub(crate) fn raiser(self: &Arc<Self>) -> impl Fn(FatalCause) + Clone + Send + Sync + use<> {
        let signal = Arc::downgrade(self);
        move |cause| {
            if let Some(signal) = signal.upgrade() {
                signal.raise(cause);
            }
        }
    }

    /// Waits until the node must end.
    pub(crate) async fn raised(&self) -> NodeError {
        let mut first = self.first.subscribe();
        let raised = first.wait_for(Option::is_some).await.expect("this signal has the sender");
        raised.clone().expect("it was awaited")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_data_directory_is_added_unless_the_error_names_a_file() {
        let text = |cause: FatalCause| cause.in_directory(Path::new("data")).to_string();
        let unreadable = store::Error::Unreadable("data is missing".to_owned());
        assert_eq!(text(unreadable.into()), "data: damaged store: data is missing");
        let locked = GuardError::Locked { file: "data/lock".into() };
        assert!(text(locked.into()).starts_with("data/lock is locked"));
        assert_eq!(text(FatalCause::unlocated(NodeError::Config("wrong".to_owned()))), "wrong");
    }
}
