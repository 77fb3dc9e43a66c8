//! Tells what a change of limits would remove, by the functions with which the leader enforces them.

use std::borrow::Cow;
use std::ops::RangeInclusive;

use base::EntryId;

use super::range;
use crate::api::defaults::PrefixDefaults;
use crate::api::error::{Fault, Refusal, Stop};
use crate::api::forecast::{Assumption, Forecast, Idleness};
use crate::api::policy::Retention;
use crate::api::reply::Reply;
use crate::data::blocks::block::Blocks;
use crate::data::groups::group::Group;
use crate::data::groups::late_jobs::LateIds;
use crate::data::reading::range::RangeRead;
use crate::data::retention::StepLimit;
use crate::data::stream::Stream;
use crate::shard::defaults::{IdleLimit, ShardDefaults};
use crate::shard::view::View;

/// The stream that a forecast is about.
struct Subject<'a> {
    view: View<'a>,
    blocks: &'a dyn Blocks,
    stream: &'a Stream,
}

pub(super) fn of<E>(
    view: View<'_>,
    blocks: &dyn Blocks,
    stream: &Stream,
    assumption: &Assumption,
) -> Result<Reply<E>, Stop> {
    let now_ms = view.now_ms();
    let mut forecast = Forecast { own_retention: stream.meta.retention, ..Forecast::default() };
    let mut defaults = Cow::Borrowed(view.defaults());
    let mut unprotected = None;
    match assumption {
        Assumption::Unchanged => {}
        Assumption::Retention(retention) => forecast.own_retention = *retention,
        Assumption::Defaults(new) => {
            defaults = Cow::Owned(defaults.changed(&new.prefix, Some(new), now_ms))
        }
        Assumption::NoDefaults(prefix) => {
            defaults = Cow::Owned(defaults.changed(prefix, None, now_ms))
        }
        Assumption::Policy { group: name, keep_outcomes_ms, start_within_ms, protects } => {
            let group = stream
                .groups
                .get(name)
                .ok_or_else(|| Refusal::no_group_for_key(&stream.key, name))?;
            unprotected = (!protects).then_some(group);
            forecast.outcomes_count =
                stream.count_expiring_outcomes(blocks, group, *keep_outcomes_ms, now_ms)?;
            if let Some(late) = LateIds::at(now_ms, *start_within_ms) {
                forecast.late_count = stream.count_late(blocks, group, &late)?;
            }
        }
    }
    let subject = Subject { view, blocks, stream };
    forecast.defaults = subject.defaults(&defaults)?;
    forecast.idleness = subject.idleness(defaults.idle_limit(&stream.key))?;
    let mut limit = StepLimit::of_forecast();
    forecast.entries_count =
        subject.removed_count(forecast.retention(), unprotected, &mut limit)?;
    forecast.has_more_entries = limit.is_reached();
    Ok(Reply::Forecast(forecast.into()))
}

impl Subject<'_> {
    fn defaults(&self, all: &ShardDefaults) -> Result<Option<PrefixDefaults>, Fault> {
        let Some((prefix, covering)) = all.longest_prefix(&self.stream.key) else {
            return Ok(None);
        };
        let mut defaults = covering.of_prefix(prefix);
        if self.stream.is_exempt_from(self.blocks, all)? {
            defaults.retention = Retention::default();
        }
        Ok(Some(defaults))
    }

    fn idleness(&self, limit: Option<IdleLimit>) -> Result<Idleness, Fault> {
        let Self { view, blocks, stream } = *self;
        let Some(limit) = limit else { return Ok(Idleness::Unlimited) };
        // A query can't load another stream. One that is not in memory counts as empty, so that no deletion is left out.
        let has_letters =
            stream.last_dead_letters().any(|(key, id)| view.has_entry_up_to(&key, id));
        if has_letters || stream.is_still_needed(blocks, view.rules())? {
            return Ok(Idleness::Needed);
        }
        let due_ms = limit.due_ms(stream.touched_ms.get(), stream.meta.last_id, view.now_ms());
        Ok(Idleness::DeletedIn(due_ms.saturating_sub(view.now_ms())))
    }

    fn removed_count(
        &self,
        retention: Retention,
        unprotected: Option<&Group>,
        limit: &mut StepLimit,
    ) -> Result<u64, Fault> {
        let Self { view, blocks, stream } = *self;
        if !retention.is_set() {
            return Ok(0);
        }
        let protected =
            stream.protected_by_others(blocks, unprotected, EntryId::MAX)?.unwrap_or(EntryId::MAX);
        let cut = stream
            .cut_below(blocks, retention.ageless(), view.now_ms(), protected, limit)?
            .unwrap_or(EntryId::MIN);
        let for_size = cut.previous().map(|last| EntryId::MIN..=last);
        let for_age = retention
            .aged_ids(view.now_ms(), protected)
            .map(|ids| cut.max(*ids.start())..=*ids.end());
        for_size
            .into_iter()
            .chain(for_age)
            .filter(|ids| !ids.is_empty())
            .map(|ids| self.count(&ids))
            .sum()
    }

    fn count(&self, ids: &RangeInclusive<EntryId>) -> Result<u64, Fault> {
        let all = RangeRead {
            entries_max: u64::MAX,
            ..RangeRead::range(*ids.start(), *ids.end(), false, 0)
        };
        Ok(range::describe(self.stream, self.blocks, all)?.map_or(0, |it| it.count))
    }
}
