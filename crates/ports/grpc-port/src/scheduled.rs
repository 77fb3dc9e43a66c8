//! `Schedule`, `Unschedule` and `ListScheduled`. A page token is the position after which the page
//! begins, as text.

use base::EntryId;
use bytes::Bytes;
use port_common::backend::Backend;
use port_common::deadline::Deadline;
use port_common::failure::CallFailure;
use port_common::{append, token};
use streams::command::{Command, ScheduleCommand};
use streams::jobs::JobRequest;
use streams::limits::REPEAT_MS_MIN;
use streams::schedule::{Cron, Naming, Repeat, Schedule, Scheduled, ScheduledPage, When};
use weir_proto::v1::schedule_request::Due;
use weir_proto::{Message, v1};

use super::convert;
use super::limits::PAGE_BYTES;

pub(super) async fn add(
    backend: &Backend,
    request: v1::ScheduleRequest,
    entry_bytes_max: usize,
    deadline: Option<Deadline>,
) -> Result<v1::ScheduleResponse, CallFailure> {
    let schedule = Schedule {
        key: convert::key_with_bytes_twin(request.stream, request.stream_bytes)?,
        no_overlap: matches!(&request.due, Some(Due::Repeat(repeat)) if repeat.no_overlap),
        when: when(request.due)?,
        naming: naming(
            name(request.name, request.name_bytes)?,
            request.replace,
            request.wait_ms_max,
            convert::job_request(request.producer, request.request_id)?,
        )?,
        fields: convert::fields(request.fields, request.fields_text, entry_bytes_max)?,
    };
    let name = append::schedule(backend, schedule, deadline).await?;
    let (name, name_bytes) = convert::text_or_bytes(name);
    Ok(v1::ScheduleResponse { name, name_bytes })
}

pub(super) async fn remove(
    backend: &Backend,
    request: v1::UnscheduleRequest,
    deadline: Option<Deadline>,
) -> Result<v1::UnscheduleResponse, CallFailure> {
    let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
    let name = name(request.name, request.name_bytes)?;
    let name = name.ok_or_else(|| CallFailure::invalid("NO_NAME", "`name` is empty"))?;
    let removed =
        backend.count(Command::Schedule(ScheduleCommand::Remove { key, name }), deadline).await?;
    Ok(v1::UnscheduleResponse { existed: removed > 0 })
}

pub(super) async fn page(
    backend: &Backend,
    request: v1::ListScheduledRequest,
) -> Result<v1::ListScheduledResponse, CallFailure> {
    let key = convert::key_with_bytes_twin(request.stream, request.stream_bytes)?;
    let after = position(&request.page_token)?;
    let count = convert::page_size(request.page_size);
    Ok(response(backend.scheduled(&key, after, count).await?))
}

fn when(due: Option<Due>) -> Result<When, CallFailure> {
    match due {
        Some(Due::DelayMs(ms)) => Ok(When::InMs(ms)),
        Some(Due::TimeMs(ms)) => Ok(When::AtMs(ms)),
        Some(Due::Repeat(message)) => repeat(&message).map(When::from),
        None => Err(CallFailure::invalid("NO_DUE", "set `delay_ms`, `time_ms` or `repeat`")),
    }
}

fn repeat(repeat: &v1::Repeat) -> Result<Repeat, CallFailure> {
    let zone = Some(repeat.zone.as_str()).filter(|zone| !zone.is_empty());
    let invalid = |message: String| CallFailure::invalid("BAD_REPEAT", message);
    match (repeat.every_ms, repeat.cron.is_empty(), zone) {
        (ms @ REPEAT_MS_MIN.., true, None) => Ok(Repeat::EveryMs(ms)),
        (0, false, zone) => calendar::cron(&repeat.cron, zone)
            .map(Repeat::Cron)
            .map_err(|error| invalid(error.to_string())),
        _ => Err(invalid(format!(
            "a repeat has either `every_ms` of at least {REPEAT_MS_MIN}, or `cron` and perhaps `zone`"
        ))),
    }
}

fn name(text: String, bytes: Bytes) -> Result<Option<Bytes>, CallFailure> {
    let name = convert::name_with_bytes_twin("name", "TWO_NAMES", text, bytes)?;
    Ok((!name.is_empty()).then_some(name))
}

fn naming(
    name: Option<Bytes>,
    replace: bool,
    wait_ms_max: u64,
    request: Option<JobRequest>,
) -> Result<Naming, CallFailure> {
    match (name, replace, wait_ms_max, request) {
        (_, false, 1.., _) => {
            Err(CallFailure::invalid("NO_REPLACE", "a longest wait needs `replace`"))
        }
        (None, true, ..) => Err(CallFailure::invalid("NO_NAME", "`replace` needs a `name`")),
        (Some(_), .., Some(_)) => {
            let message = "a request id names its entry, so the request can't have a `name`";
            Err(CallFailure::invalid("NAME_BESIDE_REQUEST", message))
        }
        (None, false, 0, None) => Ok(Naming::Made),
        (None, false, 0, Some(request)) => Ok(Naming::SharedRequest(request.into())),
        (Some(name), false, 0, None) => Ok(Naming::Given(name)),
        (Some(name), true, 0, None) => Ok(Naming::Replacing(name)),
        (Some(name), true, wait_ms_max, None) => Ok(Naming::Debouncing { name, wait_ms_max }),
    }
}

/// The position in a page token; `None` for the first page.
fn position(token: &[u8]) -> Result<Option<EntryId>, CallFailure> {
    if token.is_empty() {
        return Ok(None);
    }
    let [ms, seq] = token::numbers(token).ok_or_else(CallFailure::bad_page_token)?;
    Ok(Some(EntryId::new(ms, seq)))
}

/// Ends the page early where it would exceed [`PAGE_BYTES`]. Its first entry may be larger.
fn response(page: ScheduledPage) -> v1::ListScheduledResponse {
    let mut entries = Vec::new();
    let mut bytes = 0;
    let mut last = None;
    let mut next = page.next;
    for scheduled in page.entries {
        let position = scheduled.position;
        let entry = message(scheduled);
        bytes += entry.encoded_len();
        if bytes > PAGE_BYTES && last.is_some() {
            next = last;
            break;
        }
        entries.push(entry);
        last = Some(position);
    }
    let token = next.map(|position| token::text([position.ms, position.seq]));
    v1::ListScheduledResponse {
        entries,
        next_page_token: token.unwrap_or_default().into(),
        scheduled_count: page.total,
    }
}

fn message(scheduled: Scheduled) -> v1::ScheduledEntry {
    let (name, name_bytes) = convert::text_or_bytes(scheduled.name);
    let fields = convert::field_messages(&scheduled.fields);
    let no_overlap = scheduled.skipped_count.is_some();
    let repeat = scheduled.repeat.map(|repeat| match repeat {
        Repeat::EveryMs(every_ms) => v1::Repeat { every_ms, no_overlap, ..v1::Repeat::default() },
        Repeat::Cron(Cron { expression, zone }) => {
            v1::Repeat { every_ms: 0, cron: expression, zone, no_overlap }
        }
    });
    v1::ScheduledEntry {
        name,
        name_bytes,
        due_ms: scheduled.position.ms,
        fields,
        repeat,
        skipped_count: scheduled.skipped_count.unwrap_or(0),
    }
}
