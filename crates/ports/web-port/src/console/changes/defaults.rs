//! Handles the console's forms that change the default limits for streams with a given key prefix.

use bytes::Bytes;
use port_common::backend::Backend;
use port_common::failure::{CallFailure, if_found};
use port_common::permit::Permit;
use port_common::rights::{Operation, Step};
use shard_api::defaults::DefaultsChange;
use streams::defaults::PrefixDefaults;
use streams::forecast::{Assumption, Idleness};

use super::change::{Change, Preview, finished};
use super::question::{Count, ENTRIES, Question, STREAMS};
use super::{form, retention};
use crate::console::reads::read_all;
use crate::console::view::link::Link;
use crate::console::view::routes::{Done, View};
use crate::console::view::{names, sentences, units};
use crate::console::visit::Visit;

/// The most streams that a preview looks at. Each may have to be loaded.
const STREAMS_MAX: u64 = 1000;

pub(super) async fn set<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let prefix = form::new_name(visit, "prefix").ok_or_else(|| form::missing("prefix"))?;
    let changes = retention::changes(&visit.params)?;
    let idle_ms = form::edited_limit(&visit.params, "idle", units::parse_ms)?;
    let all = visit.client.doing(Operation::SetDefaults)?.list_defaults().await?;
    let old = all.iter().find(|it| it.prefix == prefix).cloned().unwrap_or_default();
    let idle_ms = idle_ms.or(old.idle_ms).filter(|ms| *ms > 0);
    let new = PrefixDefaults { prefix, retention: old.retention.changed_by(changes), idle_ms };
    if new == old {
        return Ok(Change::none(Link::to(View::Defaults)));
    }
    change(visit, Operation::SetDefaults, &all, DefaultsChange::Set(new))
}

pub(super) async fn delete<'a>(visit: &'a Visit<'a>) -> Result<Change<'a>, CallFailure> {
    let all = visit.client.doing(Operation::DeleteDefaults)?.list_defaults().await?;
    change(visit, Operation::DeleteDefaults, &all, DefaultsChange::Delete(visit.name("prefix")?))
}

fn change<'a>(
    visit: &Visit<'_>,
    operation: Operation,
    all: &[PrefixDefaults],
    change: DefaultsChange,
) -> Result<Change<'a>, CallFailure> {
    // Nobody confirms what is then denied or invalid.
    Permit::foresee(visit.client.caller.clone(), operation, Step::ChangeDefaults(&change))?;
    change.check().map_err(|slip| CallFailure::invalid("BAD_PARAMETER", slip.to_string()))?;
    let backend = visit.client.doing(operation)?;
    let back = Link::to(View::Defaults);
    let preview =
        Preview::asks(&back, count(backend.clone(), change.clone(), settings(all, &change)));
    Ok(Change::new(preview, async move {
        backend.change_defaults(change).await?;
        Ok(finished(back, Done::Saved, 1))
    }))
}

/// The question with the limits that the streams of the prefix have now, and afterwards.
fn settings(all: &[PrefixDefaults], change: &DefaultsChange) -> Question {
    let prefix = change.prefix();
    // The list is sorted, so the longest prefix comes last.
    let mut covering = all.iter().filter(|it| prefix.starts_with(&it.prefix));
    let old = covering.clone().next_back();
    let (verb, new) = match change {
        DefaultsChange::Set(new) => ("Set", Some(new)),
        DefaultsChange::Delete(_) => ("Delete", covering.rfind(|it| it.prefix != prefix)),
    };
    let describe =
        |defaults: Option<&PrefixDefaults>, limit: fn(&PrefixDefaults) -> String| match defaults {
            Some(it) if it.prefix != prefix => {
                format!("{}, by the defaults of {}", limit(it), names::short(&it.prefix))
            }
            Some(it) => limit(it),
            None => limit(&PrefixDefaults::default()),
        };
    let kept = |it: &PrefixDefaults| sentences::retention(it.retention);
    let idle = |it: &PrefixDefaults| it.idle_ms.map_or("never".to_owned(), units::exact_span);
    let idle_note = |ms| {
        format!(
            "Each stream is deleted with its groups after {} without an append.",
            units::span(ms)
        )
    };
    Question::new(format!(
        "{verb} the defaults for all streams that begin with {}?",
        names::short(prefix)
    ))
    .setting("They keep", describe(old, kept), describe(new, kept))
    .setting("Deleted when idle for", describe(old, idle), describe(new, idle))
    .noting(new.and_then(|it| retention::age_note(it.retention)))
    .noting(new.and_then(|it| it.idle_ms).map(idle_note))
}

/// Adds what the streams of the prefix lose at once.
async fn count(
    backend: Backend,
    change: DefaultsChange,
    question: Question,
) -> Result<Question, CallFailure> {
    let page = backend.streams(change.prefix().clone(), Bytes::new(), STREAMS_MAX).await?;
    let assumption = match change {
        DefaultsChange::Set(defaults) => Assumption::Defaults(defaults),
        DefaultsChange::Delete(prefix) => Assumption::NoDefaults(prefix),
    };
    let forecast = async |key| if_found(backend.forecast(key, assumption.clone()).await);
    let forecasts = read_all(page.items.iter().map(|it| forecast(&it.key)).collect()).await?;
    let mut has_more = page.next.is_some();
    let mut entries_count = 0;
    let mut deleted_count = 0;
    let mut losers = Vec::new();
    for (stream, forecast) in page.items.iter().zip(forecasts) {
        // The stream may have been deleted since it was listed.
        let Some(forecast) = forecast else { continue };
        let name = names::short(&stream.key);
        if forecast.idleness == Idleness::DeletedIn(0) {
            deleted_count += 1;
            entries_count += stream.length;
            losers.push(format!("{name}: the whole stream"));
        } else if forecast.entries_count > 0 {
            has_more |= forecast.has_more_entries;
            entries_count += forecast.entries_count;
            losers.push(format!("{name}: {}", units::count(forecast.entries_count)));
        }
    }
    Ok(question
        .counting("Removed now, for good", Count::of(entries_count, has_more), ENTRIES)
        .counting("Deleted now", Count::of(deleted_count, page.next.is_some()), STREAMS)
        .listing("From", losers)
        .noting(page.next.map(|_| {
            format!(
                "Only the first {} streams were looked at.",
                units::count(page.items.len() as u64)
            )
        })))
}
