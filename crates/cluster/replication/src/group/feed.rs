//! Controls whether a group receives appends. It receives none while a snapshot is installed, or
//! while the group is rebuilt.

use tokio::sync::watch;

/// Whether a group receives appends, and how many append sessions it is serving.
#[derive(Clone, Debug)]
pub struct Feed(watch::Sender<FeedState>);

#[derive(Clone, Copy, Debug, Default)]
struct FeedState {
    stops: usize,
    serving: usize,
}

impl Default for Feed {
    fn default() -> Self {
        Self(watch::Sender::new(FeedState::default()))
    }
}

impl Feed {
    pub(crate) fn is_stopped(&self) -> bool {
        self.0.borrow().stops > 0
    }

    /// Completes once the group's appends are stopped.
    pub(crate) async fn stopped(&self) {
        let mut watch = self.0.subscribe();
        drop(watch.wait_for(|state| state.stops > 0).await);
    }

    /// Stops the group's appends until the guard is dropped.
    pub fn stop(&self) -> StopGuard {
        self.0.send_modify(|state| state.stops += 1);
        StopGuard(self.0.clone())
    }
}

/// Keeps a group's appends stopped until it is dropped.
pub struct StopGuard(watch::Sender<FeedState>);

impl StopGuard {
    /// Completes once all earlier appends are answered.
    pub async fn drained(&self) {
        let mut watch = self.0.subscribe();
        drop(watch.wait_for(|state| state.serving == 0).await);
    }
}

impl Drop for StopGuard {
    fn drop(&mut self) {
        self.0.send_modify(|state| state.stops -= 1);
    }
}

/// A guard that counts as one append session being served on this follower, until it is dropped.
pub(crate) struct Serving(watch::Sender<FeedState>);

impl Serving {
    pub(crate) fn new(feed: &Feed) -> Self {
        feed.0.send_modify(|state| state.serving += 1);
        Self(feed.0.clone())
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        self.0.send_modify(|state| state.serving -= 1);
    }
}
