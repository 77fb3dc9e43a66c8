//! The header of a checkpoint: the properties of the state as a whole. It is encoded like the
//! [values](super::values).
//!
//! ```text
//! header          1 to 8 | counters | from 3 on: slots
//!   counters      clock ms | next stream number | from 2 on: settings | from 4 on: rules u8
//!                 | from 6 on: defaults | from 7 on: lowering?
//!                 | in 8: the limits of strings and of collections?
//!   lowering      the clock before it in ms | first unclamped stream number?
//!   slots         owned? | splits | number of the last split | its progress u8 | departing?
//!                 | the counters at the cut? Slots are the first and the last one
//!   settings      revision | entries, bytes of a block | idempotence: ms, ids
//! ```

use std::ops::RangeInclusive;
use std::sync::Arc;

use base::SlotId;
use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::id::StreamNumber;
use crate::api::rules::{Behaviour, Rules};
use crate::api::settings::ShardSettings;
use crate::api::split::SplitProgress;
use crate::data::clamp::Lowering;
use crate::encoding::Encoded;
use crate::encoding::primitives::{Decoder, Put};
use crate::shard::defaults::ShardDefaults;
use crate::shard::slots::ShardSlots;
use crate::shard::state::State;

use super::defaults_values::{put_defaults, read_defaults};
use super::values::{VERSION, version_of};

/// The version of a header with settings.
const VERSION_SETTINGS: u8 = 2;
/// The version of a header with slots. It has settings, too.
const VERSION_SLOTS: u8 = 3;
/// The version of a header with rules V10. It has slots, too.
const VERSION_RULES: u8 = 4;
/// The version of a header with rules V11 or later ones. It has the fields of version 4.
const VERSION_RULES_11: u8 = 5;
/// The version of a header with defaults, which `defaults_values` describes.
const VERSION_DEFAULTS: u8 = 6;
/// The version of a header whose clock was lowered.
const VERSION_LOWERED: u8 = 7;
/// The version of a header whose settings have limits for strings and collections.
const VERSION_VALUE_LIMITS: u8 = 8;

/// The properties of the state as a whole.
pub(crate) struct Header {
    pub(crate) counters: Inherited,
    pub(crate) slots: ShardSlots,
    /// The counters at the cut of a split, while the state has departed keys.
    pub(crate) at_cut: Option<Inherited>,
}

/// The shard-wide values, such as the clock and the next stream number, that the new shard of a split
/// inherits beside its keys.
#[derive(Clone, Debug)]
pub(crate) struct Inherited {
    pub(crate) clock_ms: u64,
    pub(crate) lowering: Option<Lowering>,
    pub(crate) stream_next: u64,
    pub(crate) settings: ShardSettings,
    pub(crate) rules: Rules,
    pub(crate) defaults: Arc<ShardDefaults>,
}

impl Header {
    pub(crate) fn of(state: &State) -> Self {
        let counters = |it: &State| Inherited {
            clock_ms: it.clock.now_ms,
            lowering: it.lowering,
            stream_next: it.stream_next,
            settings: it.settings,
            rules: it.rules,
            defaults: it.defaults.clone(),
        };
        let at_cut = state.departed.as_ref().map(|departed| counters(&departed.state));
        Self { counters: counters(state), slots: state.slots.clone(), at_cut }
    }
}

const PROGRESS: [SplitProgress; 4] =
    [SplitProgress::Over, SplitProgress::Begun, SplitProgress::Cut, SplitProgress::Ending];

pub(crate) fn put_header(header: &Header) -> Bytes {
    let Header { counters, slots, at_cut } = header;
    let version = if counters.settings.value_limits.is_some() {
        VERSION_VALUE_LIMITS
    } else if counters.lowering.is_some() {
        VERSION_LOWERED
    } else if counters.defaults.revision > 0 {
        VERSION_DEFAULTS
    } else if counters.rules.has(Behaviour::PagedIndex) {
        VERSION_RULES_11
    } else if counters.rules != Rules::default() {
        VERSION_RULES
    } else if *slots != ShardSlots::default() {
        VERSION_SLOTS
    } else if counters.settings != ShardSettings::default() {
        VERSION_SETTINGS
    } else {
        VERSION
    };
    let put_counters = |to: &mut Vec<u8>, it: &Inherited| {
        to.put_number(it.clock_ms);
        to.put_number(it.stream_next);
        if version >= VERSION_SETTINGS {
            it.settings.numbers().into_iter().for_each(|number| to.put_number(number));
        }
        if version >= VERSION_RULES {
            to.put_choice(&Rules::ALL, &it.rules);
        }
        if version >= VERSION_DEFAULTS {
            put_defaults(to, &it.defaults);
        }
        if version >= VERSION_LOWERED {
            to.put_option(it.lowering, put_lowering);
        }
        if version >= VERSION_VALUE_LIMITS {
            it.settings.value_limits.put(to);
        }
    };
    let put_range = |to: &mut Vec<u8>, range: &RangeInclusive<SlotId>| {
        [range.start(), range.end()].into_iter().for_each(|slot| to.put_number(slot.0.into()));
    };
    let mut to = vec![version];
    put_counters(&mut to, counters);
    if version >= VERSION_SLOTS {
        to.put_option(slots.owned.as_ref(), put_range);
        to.put_number(slots.splits.into());
        to.put_number(slots.split_number);
        to.put_choice(&PROGRESS, &slots.progress);
        to.put_option(slots.departing.as_ref(), put_range);
        to.put_option(at_cut.as_ref(), put_counters);
    }
    Bytes::from(to)
}

pub(crate) fn read_header(value: &Bytes) -> Result<Header, Fault> {
    let version = version_of(value, VERSION_VALUE_LIMITS);
    let read_counters = |from: &mut Decoder| {
        let clock_ms = from.number()?;
        let stream_next = from.number()?;
        let mut settings = match version {
            VERSION => ShardSettings::default(),
            _ => Encoded::read(from)?,
        };
        let rules =
            if version >= VERSION_RULES { from.choice(&Rules::ALL)? } else { Rules::default() };
        let defaults = (version >= VERSION_DEFAULTS).then(|| read_defaults(from)).transpose()?;
        let defaults = Arc::new(defaults.unwrap_or_default());
        let lowering = if version >= VERSION_LOWERED { from.option(read_lowering)? } else { None };
        if version >= VERSION_VALUE_LIMITS {
            settings.value_limits = Encoded::read(from)?;
        }
        Ok(Inherited { clock_ms, lowering, stream_next, settings, rules, defaults })
    };
    let read_range = |from: &mut Decoder| Ok(Encoded::read(from)?..=Encoded::read(from)?);
    Decoder::decode(value, "header", version, |from| {
        let counters = read_counters(from)?;
        if version < VERSION_SLOTS {
            return Ok(Header { counters, slots: ShardSlots::default(), at_cut: None });
        }
        let slots = ShardSlots {
            owned: from.option(read_range)?,
            splits: from.u16()?,
            split_number: from.number()?,
            progress: from.choice(&PROGRESS)?,
            departing: from.option(read_range)?,
        };
        Ok(Header { counters, slots, at_cut: from.option(read_counters)? })
    })
}

pub(crate) fn put_lowering(to: &mut Vec<u8>, lowering: Lowering) {
    to.put_number(lowering.from_ms);
    to.put_option(lowering.unclamped, |to, number| to.put_number(number.0));
}

fn read_lowering(from: &mut Decoder) -> Result<Lowering, Fault> {
    let from_ms = from.number()?;
    Ok(Lowering { from_ms, unclamped: from.option(Decoder::number)?.map(StreamNumber) })
}
