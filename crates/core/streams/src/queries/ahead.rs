//! Lists the keys with times that came from a shard clock while it was ahead, and that remain after
//! the clock is lowered. The query reads no block, and loads no stream.

use crate::api::clock::{AheadPage, TimeAhead};
use crate::api::controls::Pause;
use crate::api::limits::CLOCK_AHEAD_MS_MAX;
use crate::data::groups::group::Group;
use crate::shard::listed::Listed;
use crate::shard::view::View;

/// The keys that one query examines.
const KEYS_MAX: usize = 1000;

/// A page ends once its keys have this size. A key may have a MiB.
const KEYS_BYTES_MAX: usize = 256 << 10;

pub(super) fn page(view: View<'_>, position: u64) -> AheadPage {
    let ahead_ms = view.ahead_ms().unwrap_or(0);
    let Some(wrong_ms) = view.wrong_ms() else { return AheadPage::default() };
    let mut page = AheadPage { ahead_ms, wrong_ms, keys: Vec::new(), next: 0 };
    let mut bytes = 0;
    let mut last = None;
    for (examined, (position, listed)) in view.keys_from(position).enumerate() {
        // Keys at the same position stay together: the next page can't start between them.
        if (examined >= KEYS_MAX || bytes >= KEYS_BYTES_MAX) && last != Some(position) {
            page.next = position;
            break;
        }
        last = Some(position);
        for time in TimeAhead::ALL.into_iter().filter(|it| has(view, listed, *it, wrong_ms)) {
            bytes += listed.key().len();
            page.keys.push((listed.to_key(), time));
        }
    }
    page
}

/// Whether a key has a time of this kind that may come from the wrong clock. Expiries and pauses that end
/// before `wrong_ms` don't count: by the wrong clock they were over, so they were set after the clock was
/// lowered.
fn has(view: View<'_>, listed: Listed<'_>, time: TimeAhead, wrong_ms: u64) -> bool {
    match time {
        TimeAhead::Id => {
            let right_ms = view.now_ms() - view.ahead_ms().unwrap_or(0);
            let first_ms = right_ms.saturating_add(CLOCK_AHEAD_MS_MAX);
            (first_ms..=wrong_ms).contains(&listed.outline().last_id.ms)
        }
        TimeAhead::Expiry => listed.outline().expires_ms.is_some_and(|ms| ms >= wrong_ms),
        TimeAhead::Pause => {
            let is_late = |group: &Group| matches!(group.pause(wrong_ms), Pause::ForMs(_));
            // A stream with a pause is never evicted.
            listed.loaded_stream().is_some_and(|it| it.groups.values().any(is_late))
        }
        TimeAhead::Schedule => view.has_scheduled(listed),
    }
}
