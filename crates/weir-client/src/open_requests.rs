//! The appends and schedules with request ids that a client has yet to finish. A call that names a job by such an id waits for
//! them, or it would find the job unknown.

use std::collections::HashMap;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;

/// A stream, a producer and a request id.
type Key = (Bytes, String, String);

/// Each open call holds a receiver of its key's channel, so the channel closes when the last of them ends.
#[derive(Default)]
pub(crate) struct OpenRequests(Mutex<HashMap<Key, watch::Sender<()>>>);

/// Keeps a request open until it is dropped.
pub(crate) struct OpenRequest<'a> {
    all: &'a OpenRequests,
    key: Key,
    receiver: Option<watch::Receiver<()>>,
}

impl OpenRequests {
    /// `None` for a request without an id.
    pub(crate) fn open(
        &self,
        stream: &Bytes,
        request: Option<&(String, String)>,
    ) -> Option<OpenRequest<'_>> {
        let (producer, request_id) = request?.clone();
        let key = (stream.clone(), producer, request_id);
        let receiver =
            self.0.lock().entry(key.clone()).or_insert_with(|| watch::Sender::new(())).subscribe();
        Some(OpenRequest { all: self, key, receiver: Some(receiver) })
    }

    /// Returns once the calls with this request id have ended, however they have.
    pub(crate) async fn wait_for(&self, stream: &Bytes, producer: &str, request_id: &str) {
        let sender = self
            .0
            .lock()
            .get(&(stream.clone(), producer.to_owned(), request_id.to_owned()))
            .cloned();
        if let Some(sender) = sender {
            sender.closed().await;
        }
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        let mut all = self.all.0.lock();
        self.receiver = None;
        if all.get(&self.key).is_some_and(watch::Sender::is_closed) {
            all.remove(&self.key);
        }
    }
}
