//! Scheduled entries: the cluster keeps each outside its stream, and appends it when it is due.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures::stream::BoxStream;
use weir_proto::v1;
use weir_proto::v1::schedule_request::Due;

use crate::call::method;
use crate::entry::{field_messages, fields_of};
use crate::error::Effect;
use crate::policy::{ms, since_epoch};
use crate::shared_writes::{Repeating, Write, WriteResult, mismatch};
use crate::{Client, Detail, Error, IntoBytes, limits, pages};

/// An entry to append later, for [`Client::schedule`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct Schedule {
    stream: Bytes,
    timing: Timing,
    naming: Naming,
    no_overlap: bool,
    max_wait: Option<Duration>,
    fields: Vec<(Bytes, Bytes)>,
}

/// When an entry is due, by the cluster's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum When {
    /// The entry is due after this delay.
    In(Duration),
    /// At this time, or at once if it has passed.
    At(SystemTime),
}

/// The rule by which a scheduled entry repeats. After an outage, the entry is appended only once for all
/// the times that were missed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Repeat {
    /// At this interval, at least 10 ms.
    Every(Duration),
    /// At the times of a calendar.
    Cron {
        /// `[second] minute hour day month weekday`, such as `30 8 * * MON-FRI`.
        expression: String,
        /// The IANA name of a time zone, such as `UTC` or `Europe/Berlin`.
        zone: String,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Timing {
    Once(When),
    Repeating(Repeat),
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Naming {
    Made,
    Given(Bytes),
    Replacing(Bytes),
    Request {
        producer: String,
        request_id: String,
    },
    /// A name and a request id, of which either would hide the other.
    Both,
}

/// A scheduled entry that the cluster has yet to append to its stream.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScheduledEntry {
    /// The name by which the entry is cancelled.
    pub name: Bytes,
    /// When the entry will be appended.
    pub due: SystemTime,
    /// Names and values, in their order.
    pub fields: Vec<(Bytes, Bytes)>,
    /// `None` if the entry is appended only once.
    pub repeat: Option<Repeat>,
    /// How many repetitions were skipped; `None` without [`Schedule::no_overlap`].
    pub skipped_count: Option<u64>,
}

impl Schedule {
    /// Creates an entry for `stream` that has no fields yet.
    pub fn to(stream: impl IntoBytes, when: When) -> Self {
        Self {
            stream: stream.into_bytes(),
            timing: Timing::Once(when),
            naming: Naming::Made,
            no_overlap: false,
            max_wait: None,
            fields: Vec::new(),
        }
    }

    /// Creates an entry that is appended again and again, until its name is cancelled. Every instance of a
    /// service may schedule it at its start. A changed rule or changed fields need [`Schedule::replacing`].
    pub fn repeating(stream: impl IntoBytes, name: impl IntoBytes, repeat: Repeat) -> Self {
        Self {
            stream: stream.into_bytes(),
            timing: Timing::Repeating(repeat),
            naming: Naming::Given(name.into_bytes()),
            no_overlap: false,
            max_wait: None,
            fields: Vec::new(),
        }
    }

    /// Adds a field.
    pub fn field(mut self, name: impl IntoBytes, value: impl IntoBytes) -> Self {
        self.fields.push((name.into_bytes(), value.into_bytes()));
        self
    }

    /// Names the entry. If one is scheduled under this name, it stays, and the new one is dropped.
    pub fn name(self, name: impl IntoBytes) -> Self {
        self.named(Naming::Given(name.into_bytes()))
    }

    /// Names the entry. If one is scheduled under this name, the new one takes its place.
    pub fn replacing(self, name: impl IntoBytes) -> Self {
        self.named(Naming::Replacing(name.into_bytes()))
    }

    fn named(self, naming: Naming) -> Self {
        let is_request = |it: &Naming| matches!(it, Naming::Request { .. });
        let is_clash = match &self.naming {
            Naming::Made => false,
            Naming::Both => true,
            earlier => is_request(earlier) != is_request(&naming),
        };
        Self { naming: if is_clash { Naming::Both } else { naming }, ..self }
    }

    /// With [`Schedule::replacing`], makes the entry due at most this long after the first of the calls that have replaced each
    /// other. Without it, steady calls put the entry off for ever.
    pub fn max_wait(self, time: Duration) -> Self {
        Self { max_wait: Some(time), ..self }
    }

    /// In place of a name, gives the request an id of your own. A later call with it schedules nothing, even after the entry was
    /// appended. The two texts also name the job: see [`JobName`](crate::JobName).
    pub fn request_id(self, producer: impl Into<String>, request_id: impl Into<String>) -> Self {
        self.named(Naming::Request { producer: producer.into(), request_id: request_id.into() })
    }

    /// Makes a repeating entry skip a repetition while a group has yet to finish the previous one.
    pub fn no_overlap(self) -> Self {
        Self { no_overlap: true, ..self }
    }

    /// Whether the request is safe to retry within `timeout`. It is not if the entry may fall due meanwhile,
    /// because its name then no longer prevents a duplicate. A replacement is never safe: a late attempt would
    /// undo a newer replacement.
    fn is_repeatable(&self, timeout: Duration) -> bool {
        match (&self.naming, &self.timing) {
            (Naming::Request { .. }, _)
            | (Naming::Made | Naming::Given(_), Timing::Repeating(_)) => true,
            (Naming::Made | Naming::Given(_), Timing::Once(When::In(delay))) => {
                *delay >= timeout.saturating_add(limits::LATE_WRITE_TIME)
            }
            // The client does not know the cluster's time, so any moment may be near.
            (_, Timing::Once(When::At(_))) | (Naming::Replacing(_) | Naming::Both, _) => false,
        }
    }
}

impl Client {
    /// Schedules an entry, and returns its name. The client makes one for an entry that has none.
    ///
    /// When a node fails, the client repeats the request if the entry can't fall due meanwhile: with
    /// [`When::In`] of at least the client's timeout plus [`limits::LATE_WRITE_TIME`], and without
    /// [`Schedule::replacing`]. With [`Schedule::request_id`], it always repeats it.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: the entry may be scheduled, under the `name` in the error's metadata. Until
    /// it is due, a call with that name adds no second one.
    pub async fn schedule(&self, mut schedule: Schedule) -> Result<Bytes, Error> {
        let span = match schedule.timing {
            Timing::Once(_) => self.tracing().sending(&schedule.stream, [&mut schedule.fields]),
            Timing::Repeating(_) => {
                self.tracing().sending_repeatedly(&schedule.stream, &mut schedule.fields)
            }
        };
        span.end(self.send_schedule(schedule).await)
    }

    async fn send_schedule(&self, schedule: Schedule) -> Result<Bytes, Error> {
        let is_repeatable = schedule.is_repeatable(self.0.timeout);
        let mut message = v1::ScheduleRequest {
            stream_bytes: schedule.stream,
            fields: field_messages(schedule.fields),
            replace: matches!(schedule.naming, Naming::Replacing(_)),
            // 0 would be no limit.
            wait_ms_max: schedule.max_wait.map_or(0, |time| ms(time).max(1)),
            ..Default::default()
        };
        let mut _open = None;
        match schedule.naming {
            Naming::Made => message.name_bytes = crate::random::name().into(),
            Naming::Given(name) | Naming::Replacing(name) => message.name_bytes = name,
            Naming::Request { producer, request_id } => {
                let request = (producer, request_id);
                _open = self.0.open_requests.open(&message.stream_bytes, Some(&request));
                (message.producer, message.request_id) = request;
            }
            Naming::Both => {
                return Err(Error::Invalid(Detail::new(
                    "give a scheduled entry a name or a request id, not both",
                )));
            }
        }
        // A node would make another name at each attempt.
        if message.name_bytes.is_empty() && message.request_id.is_empty() {
            return Err(Error::Invalid(Detail::new("the entry's name or request id is empty")));
        }
        let due = match schedule.timing {
            Timing::Once(_) if schedule.no_overlap => {
                return Err(Error::Invalid(Detail::new(
                    "`no_overlap` needs an entry that repeats",
                )));
            }
            Timing::Repeating(repeat) if schedule.no_overlap => {
                Due::Repeat(v1::Repeat { no_overlap: true, ..repeat.into() })
            }
            Timing::Once(when) => when.into(),
            Timing::Repeating(repeat) => Due::Repeat(repeat.into()),
        };
        message.due = Some(due);
        let name = message.name_bytes.clone();
        let repeating = if is_repeatable { Repeating::Always } else { Repeating::IfUnsent };
        match self.write_shared(Write::Schedule(message), repeating).await {
            Ok(WriteResult::Schedule(response)) => {
                Ok(pages::name(response.name, response.name_bytes))
            }
            Ok(_) => Err(mismatch()),
            Err(Error::Unknown(mut detail)) if !name.is_empty() => {
                let name = String::from_utf8_lossy(&name).into_owned();
                detail.metadata.insert("name".to_owned(), name);
                Err(Error::Unknown(detail))
            }
            Err(error) => Err(error),
        }
    }

    /// Cancels a scheduled entry. Returns `false` if none has this name: it may have been appended.
    ///
    /// # Errors
    ///
    /// [`Error::Unknown`]: the entry may have been cancelled.
    pub async fn unschedule(
        &self,
        stream: impl IntoBytes,
        name: impl IntoBytes,
    ) -> Result<bool, Error> {
        let stream_bytes = stream.into_bytes();
        let name_bytes = name.into_bytes();
        let message = v1::UnscheduleRequest { stream_bytes, name_bytes, ..Default::default() };
        match self.write_shared(Write::Unschedule(message), Repeating::IfUnsent).await? {
            WriteResult::Unschedule(response) => Ok(response.existed),
            _ => Err(mismatch()),
        }
    }

    /// Lists the scheduled entries of a stream, in the order in which they are due.
    pub fn scheduled(
        &self,
        stream: impl IntoBytes,
    ) -> BoxStream<'static, Result<ScheduledEntry, Error>> {
        let client = self.clone();
        let stream = stream.into_bytes();
        pages::items(move |page_token| {
            let client = client.clone();
            let stream_bytes = stream.clone();
            let message =
                v1::ListScheduledRequest { stream_bytes, page_token, ..Default::default() };
            async move {
                let page = client.scheduled_page(message).await?;
                Ok((page.entries, page.next_page_token))
            }
        })
    }

    /// Returns the number of scheduled entries of a stream.
    ///
    /// # Errors
    ///
    /// If no node answers, or the key is no stream.
    pub async fn scheduled_count(&self, stream: impl IntoBytes) -> Result<u64, Error> {
        let stream_bytes = stream.into_bytes();
        let message = v1::ListScheduledRequest { stream_bytes, page_size: 1, ..Default::default() };
        Ok(self.scheduled_page(message).await?.scheduled_count)
    }

    async fn scheduled_page(
        &self,
        message: v1::ListScheduledRequest,
    ) -> Result<v1::ListScheduledResponse, Error> {
        self.unary(Effect::Read, message, method!(streams, list_scheduled)).await
    }
}

impl From<When> for Due {
    fn from(when: When) -> Self {
        match when {
            When::In(delay) => Self::DelayMs(ms(delay)),
            When::At(time) => Self::TimeMs(ms(since_epoch(time))),
        }
    }
}

impl From<v1::ScheduledEntry> for ScheduledEntry {
    fn from(entry: v1::ScheduledEntry) -> Self {
        Self {
            name: pages::name(entry.name, entry.name_bytes),
            due: SystemTime::UNIX_EPOCH + Duration::from_millis(entry.due_ms),
            fields: fields_of(entry.fields),
            skipped_count: entry
                .repeat
                .as_ref()
                .filter(|it| it.no_overlap)
                .map(|_| entry.skipped_count),
            repeat: entry.repeat.map(Into::into),
        }
    }
}

impl From<Repeat> for v1::Repeat {
    fn from(repeat: Repeat) -> Self {
        match repeat {
            Repeat::Every(interval) => Self { every_ms: ms(interval), ..Self::default() },
            Repeat::Cron { expression, zone } => Self { cron: expression, zone, ..Self::default() },
        }
    }
}

impl From<v1::Repeat> for Repeat {
    fn from(repeat: v1::Repeat) -> Self {
        match repeat.every_ms {
            0 => Self::Cron { expression: repeat.cron, zone: repeat.zone },
            ms => Self::Every(Duration::from_millis(ms)),
        }
    }
}
