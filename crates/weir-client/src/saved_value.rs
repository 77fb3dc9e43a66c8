//! `SavedValue`: a job's progress, which is also its checkpoint.

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use crate::warning::warn;
use crate::{Detail, EntryId, Error, Lost};

/// The one value that a job can save. It survives retries and a killed worker, and [`JobState::saved`](crate::JobState::saved)
/// shows it to others. The libraries for Python and Node.js write and expect JSON. Clones share the value.
///
/// ```no_run
/// # use weir_client::{Entry, Error, SavedValue};
/// # async fn draw(_: u8) {}
/// async fn render(entry: Entry, _deliveries: u64) -> Result<(), Error> {
///     let saved = SavedValue::of(entry.id);
///     for page in saved.get().map_or(0, |value| value[0])..100 {
///         draw(page).await;
///         saved.save(vec![page + 1]).await?;
///     }
///     Ok(())
/// }
/// ```
#[derive(Clone, Debug, Default)]
pub struct SavedValue(pub(crate) Lost);

/// The part of a job's signal that saving needs.
#[derive(Debug, Default)]
pub(crate) struct Saver {
    pub(crate) value: Mutex<Option<Bytes>>,
    /// The job's id, and the way to its consumer. `None` outside a worker.
    pub(crate) consumer: Option<(EntryId, mpsc::UnboundedSender<Save>)>,
}

/// A value on its way to a node. Dropping it tells the caller that the job is lost.
#[derive(Debug)]
pub(crate) struct Save {
    pub(crate) id: EntryId,
    /// Tells this run of the job from a later one at the same consumer.
    pub(crate) lost: Lost,
    pub(crate) value: Bytes,
    pub(crate) answer: oneshot::Sender<Result<(), Error>>,
}

impl SavedValue {
    /// The value of a job that the calling handler of a [`Worker`](crate::Worker) has got; see [`Lost::of`]. Call this in the
    /// handler, and pass the result to any task that the handler spawns. Elsewhere, as in a unit test, the value is kept only in
    /// memory, and each save warns.
    pub fn of(id: EntryId) -> Self {
        Self(Lost::of(id))
    }

    /// What this delivery or an earlier one has last saved.
    pub fn get(&self) -> Option<Bytes> {
        self.0.saver().value.lock().clone()
    }

    /// Returns once the value is on disk on a majority of the replicas, and extends the job's time. In an outage it waits. A
    /// node that is full only extends the time, and this logs a warning.
    ///
    /// # Errors
    ///
    /// [`Error::Refused`] with the reason `JOB_LOST` if the job is no longer this consumer's: the handler should return.
    /// [`Error::Invalid`] for a value over 8 KiB.
    pub async fn save(&self, value: impl Into<Bytes>) -> Result<(), Error> {
        let Self(lost) = self;
        let value = value.into();
        if let Some((id, consumer)) = &lost.saver().consumer {
            let (answer, answered) = oneshot::channel();
            let saving = async {
                consumer
                    .send(Save { id: *id, lost: lost.clone(), value: value.clone(), answer })
                    .ok()?;
                answered.await.ok()
            };
            let saved = tokio::select! {
                biased;
                () = lost.wait() => None,
                saved = saving => saved,
            };
            let message = || format!("the job {id} is no longer this worker's");
            saved.ok_or_else(|| Error::Refused(Detail::because("JOB_LOST", message())))??;
        } else {
            warn(format_args!(
                "the value is saved only in memory, since `SavedValue::of` was not called in its job's handler"
            ));
        }
        *lost.saver().value.lock() = Some(value);
        Ok(())
    }
}

#[cfg(feature = "serde")]
impl SavedValue {
    /// Reads the value as JSON.
    ///
    /// # Errors
    ///
    /// [`Error::Invalid`] with the reason `INVALID_PAYLOAD` if it doesn't fit the type.
    pub fn parse<T: serde::de::DeserializeOwned>(&self) -> Result<Option<T>, Error> {
        let parsed = self.get().map(|json| serde_json::from_slice(&json)).transpose();
        parsed.map_err(|error| invalid(format!("the saved value doesn't fit the type: {error}")))
    }

    /// Saves `value` as JSON.
    ///
    /// # Errors
    ///
    /// Those of [`SavedValue::save`], and [`Error::Invalid`] if it can't be encoded.
    pub async fn save_json(&self, value: &impl serde::Serialize) -> Result<(), Error> {
        let json = serde_json::to_vec(value)
            .map_err(|error| invalid(format!("the value cannot be stored as JSON: {error}")))?;
        self.save(json).await
    }
}

#[cfg(feature = "serde")]
fn invalid(message: String) -> Error {
    Error::Invalid(Detail::because("INVALID_PAYLOAD", message))
}
