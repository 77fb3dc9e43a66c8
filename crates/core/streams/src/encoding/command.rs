//! Commands as bytes: a tag, then the fields in the order of the type.
#![deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]

use bytes::Bytes;

use crate::api::command::{Appends, AutoClaim, Command, Nack, Receiver, Step, Transaction};
use crate::api::error::Fault;
use crate::api::policy::{PolicyPatch, RedriveRange, ReleasedPatch};
use crate::api::scripting::Edition;

use super::arguments::{
    condition_tag, put_add, put_add_all, put_claim, put_nack, put_references, put_settlement,
    put_time, put_trim, read_add, read_add_all, read_claim, read_condition, read_nack,
    read_references, read_settings, read_settlement, read_time, read_trim,
};
use super::collections::{put_change, read_change};
use super::controls::{put_pause, read_pause};
use super::defaults::{put_defaults, read_defaults};
use super::lists::{put_move, read_move};
use super::lost::{put_lost_blocks, read_lost_blocks};
use super::policy_values::{
    put_patch, put_policy, put_retention, read_patch, read_policy, read_retention,
};
use super::primitives::{Decoder, Put};
use super::query::{put_query, read_query};
use super::reads::{
    ReadTags, put_fetch, put_start, put_tagged_read, read_call, read_deferring_group_read,
    read_fetch, read_group_read, read_group_read_in_call, read_limited_group_read, read_start,
};
use super::restore::{put_piece, read_restore};
use super::schedule::{put_cron_time, put_schedule, read_cron_time, read_schedule};
use super::scripting::{put_script, read_script};
use super::split::{put_split, read_split};
use super::strings;
use super::tags::CommandTag as Tag;

const VERSION: u8 = 1;

const READ_TAGS: ReadTags<Tag> = ReadTags {
    plain: Tag::ReadGroup,
    limited: Tag::ReadGroupLimited,
    deferring: Tag::ReadGroupDeferring,
    in_call: Tag::ReadGroupInCall,
};

impl Command {
    /// Encodes the command.
    pub fn encode(&self) -> Bytes {
        let mut buffer = vec![VERSION];
        put_command(&mut buffer, self);
        Bytes::from(buffer)
    }

    /// Decodes the result of [`Command::encode`]; any other bytes are a [`Fault`].
    pub fn decode(bytes: &Bytes) -> Result<Self, Fault> {
        Decoder::decode(bytes, "command", VERSION, read_command)
    }
}

#[expect(clippy::too_many_lines, reason = "a table with one arm for each command")]
pub(super) fn put_command(to: &mut Vec<u8>, command: &Command) {
    match command {
        Command::Add(add) => put_add(to, add),
        Command::ConfigureProducers { key, duration_ms, ids_max } => {
            to.put_tagged(Tag::ConfigureProducers, &[key]);
            to.put_option(*duration_ms, Put::put_number);
            to.put_option(*ids_max, Put::put_number);
        }
        Command::SetId { key, last_id, entries_added, max_deleted_id } => {
            to.put_tag(Tag::SetId);
            to.put_bytes(key);
            to.put_id(*last_id);
            to.put_option(*entries_added, Put::put_number);
            to.put_option(*max_deleted_id, Put::put_id);
        }
        Command::GroupCreate { key, group, start, make_stream, entries_read } => {
            to.put_tagged(Tag::GroupCreate, &[key, group]);
            put_start(to, *start);
            to.put_bool(*make_stream);
            to.put_option(*entries_read, Put::put_number);
        }
        Command::GroupSetId { key, group, start, entries_read } => {
            to.put_tagged(Tag::GroupSetId, &[key, group]);
            put_start(to, *start);
            to.put_option(*entries_read, Put::put_number);
        }
        Command::GroupDestroy { key, group } => to.put_tagged(Tag::GroupDestroy, &[key, group]),
        Command::ConsumerCreate { key, group, consumer } => {
            to.put_tagged(Tag::ConsumerCreate, &[key, group, consumer]);
        }
        Command::ConsumerDelete { key, group, consumer } => {
            to.put_tagged(Tag::ConsumerDelete, &[key, group, consumer]);
        }
        Command::ReadGroup(read) => {
            put_tagged_read(to, read, READ_TAGS);
        }
        Command::Ack { key, group, ids } => {
            to.put_tagged(Tag::Ack, &[key, group]);
            to.put_list(ids, |to, id| to.put_id(*id));
        }
        Command::Nack(nack) => put_nack(to, nack, None),
        Command::Claim(claim) => put_claim(to, claim),
        Command::AutoClaim(claim) => {
            to.put_tagged(Tag::AutoClaim, &[&claim.key, &claim.group, &claim.consumer]);
            to.put_number(claim.min_idle_ms);
            to.put_id(claim.start);
            to.put_number(claim.count);
            to.put_bool(claim.just_id);
        }
        Command::Transaction(transaction) => put_transaction(to, transaction),
        Command::String(command) => {
            to.put_tag(Tag::String);
            strings::put_command(to, command);
        }
        Command::Collection { key, change } => {
            to.put_tagged(Tag::Collection, &[key]);
            put_change(to, change);
        }
        Command::MoveItem(request) => {
            to.put_tag(Tag::MoveItem);
            put_move(to, request);
        }
        Command::Script(script) => put_script(to, script),
        Command::WriteOff(all) => {
            to.put_tag(Tag::WriteOff);
            to.put_list(all, put_lost_blocks);
        }
        Command::Damaged => to.put_tag(Tag::Damaged),
        Command::Void => to.put_tag(Tag::Void),
        Command::Misplaced => to.put_tag(Tag::Misplaced),
        Command::Trim { key, trim } => {
            to.put_tag(Tag::Trim);
            to.put_bytes(key);
            put_trim(to, trim);
        }
        Command::DeleteEntries { key, ids } => {
            to.put_tag(Tag::DeleteEntries);
            to.put_bytes(key);
            to.put_list(ids, |to, id| to.put_id(*id));
        }
        Command::DeleteEntriesWith { key, ids, references } => {
            to.put_tagged(Tag::DeleteEntriesWith, &[key]);
            to.put_list(ids, |to, id| to.put_id(*id));
            put_references(to, *references);
        }
        Command::AckDelete { key, group, ids, references } => {
            to.put_tagged(Tag::AckDelete, &[key, group]);
            to.put_list(ids, |to, id| to.put_id(*id));
            put_references(to, *references);
        }
        Command::DeleteKeys { keys } => {
            to.put_tag(Tag::DeleteKeys);
            to.put_list(keys, |to, key| to.put_bytes(key));
        }
        Command::Expire { key, time, condition } => {
            to.put_tag(Tag::Expire);
            to.put_bytes(key);
            put_time(to, *time);
            to.put_u8(condition_tag(*condition));
        }
        Command::Persist { key } => {
            to.put_tag(Tag::Persist);
            to.put_bytes(key);
        }
        Command::ExpireDue => to.put_tag(Tag::ExpireDue),
        Command::Rename { key, to: new, only_new } => {
            to.put_tag(Tag::Rename);
            to.put_bytes(key);
            to.put_bytes(new);
            to.put_bool(*only_new);
        }
        Command::Copy { key, to: new, replace } => {
            to.put_tag(Tag::Copy);
            to.put_bytes(key);
            to.put_bytes(new);
            to.put_bool(*replace);
        }
        Command::Flush => to.put_tag(Tag::Flush),
        Command::Watch { keys } => {
            to.put_tag(Tag::Watch);
            to.put_list(keys, |to, key| to.put_bytes(key));
        }
        Command::SetSettings(settings) => {
            to.put_tag(Tag::SetSettings);
            settings.numbers().into_iter().for_each(|number| to.put_number(number));
        }
        Command::AddIfLast { last_id, add } => {
            to.put_tag(Tag::AddIfLast);
            to.put_id(*last_id);
            put_add(to, add);
        }
        Command::SetRetention { key, changes, duration_ms, ids_max } => {
            to.put_tag(Tag::SetRetention);
            to.put_bytes(key);
            put_retention(to, *changes);
            to.put_option(*duration_ms, Put::put_number);
            to.put_option(*ids_max, Put::put_number);
        }
        Command::NackFor { nack, delay_ms } => put_nack(to, nack, Some(*delay_ms)),
        Command::SetPolicy { key, group, policy } => {
            to.put_tag(Tag::SetPolicy);
            to.put_bytes(key);
            to.put_bytes(group);
            to.put_option(policy.as_deref(), put_policy);
        }
        Command::Redrive { key, ids, add_missing } => {
            to.put_tag(Tag::Redrive);
            to.put_bytes(key);
            to.put_list(ids, |to, id| to.put_id(*id));
            to.put_bool(*add_missing);
        }
        Command::GroupDue { key, group, ids } => {
            to.put_tag(Tag::GroupDue);
            to.put_bytes(key);
            to.put_bytes(group);
            to.put_list(ids, |to, id| to.put_id(*id));
        }
        Command::Retain { key, retention, from } => {
            to.put_tag(Tag::Retain);
            to.put_bytes(key);
            put_retention(to, *retention);
            to.put_id(*from);
        }
        Command::Fetch(fetch) => put_fetch(to, fetch),
        Command::Settle { key, group, settlements } => {
            to.put_tagged(Tag::Settle, &[key, group]);
            to.put_list(settlements, put_settlement);
        }
        Command::RedriveRange(range) => {
            to.put_tagged(Tag::RedriveRange, &[&range.key]);
            to.put_id(range.start);
            to.put_id(range.end);
            to.put_option(range.origin.as_ref(), |to, (stream, group)| {
                to.put_bytes(stream);
                to.put_bytes(group);
            });
            to.put_bool(range.add_missing);
        }
        Command::GroupEnsure { key, group, start, policy } => {
            to.put_tagged(Tag::GroupEnsure, &[key, group]);
            put_start(to, *start);
            put_policy(to, policy);
        }
        Command::Split { number, step } => {
            to.put_tag(Tag::Split);
            put_split(to, *number, *step);
        }
        Command::Restore { attempt, piece } => {
            to.put_tag(Tag::Restore);
            put_piece(to, *attempt, piece);
        }
        Command::AddEach(appends) => {
            to.put_tag(Tag::AddEach);
            to.put_list(appends.keys(), |to, key| to.put_bytes(key));
            to.put_bytes(appends.encoded());
        }
        Command::AddAll(add) => put_add_all(to, add),
        Command::Schedule(schedule) => {
            to.put_tag(Tag::Schedule);
            put_schedule(to, schedule);
        }
        Command::Unschedule { key, name } => to.put_tagged(Tag::Unschedule, &[key, name]),
        Command::ScheduleDue { key } => to.put_tagged(Tag::ScheduleDue, &[key]),
        Command::CronsDue { key, times } => {
            to.put_tagged(Tag::CronsDue, &[key]);
            to.put_list(times, put_cron_time);
        }
        Command::UpdatePolicy { key, group, patch } => put_policy_update(to, key, group, patch),
        Command::Pause { key, group, pause } => {
            to.put_tagged(Tag::Pause, &[key, group]);
            put_pause(to, *pause);
        }
        Command::Extend { key, group, consumer, ids } => {
            to.put_tagged(Tag::Extend, &[key, group, consumer]);
            to.put_list(ids, |to, id| to.put_id(*id));
        }
        Command::LowerClock => to.put_tag(Tag::LowerClock),
        Command::ClampTimes => to.put_tag(Tag::ClampTimes),
        Command::DeleteIdle { key } => to.put_tagged(Tag::DeleteIdle, &[key]),
        Command::SetDefaults(defaults) => {
            to.put_tag(Tag::SetDefaults);
            put_defaults(to, defaults);
        }
    }
}

#[expect(clippy::too_many_lines, reason = "a table with one arm for each command")]
pub(super) fn read_command(from: &mut Decoder) -> Result<Command, Fault> {
    Ok(match Tag::read(from)? {
        Tag::Add => Command::Add(read_add(from)?),
        Tag::Trim => Command::Trim { key: from.bytes()?, trim: read_trim(from)? },
        Tag::DeleteEntries => {
            Command::DeleteEntries { key: from.bytes()?, ids: from.list(Decoder::id)? }
        }
        Tag::SetId => Command::SetId {
            key: from.bytes()?,
            last_id: from.id()?,
            entries_added: from.option(Decoder::number)?,
            max_deleted_id: from.option(Decoder::id)?,
        },
        Tag::GroupCreate => Command::GroupCreate {
            key: from.bytes()?,
            group: from.bytes()?,
            start: read_start(from)?,
            make_stream: from.bool()?,
            entries_read: from.option(Decoder::number)?,
        },
        Tag::GroupSetId => Command::GroupSetId {
            key: from.bytes()?,
            group: from.bytes()?,
            start: read_start(from)?,
            entries_read: from.option(Decoder::number)?,
        },
        Tag::GroupDestroy => Command::GroupDestroy { key: from.bytes()?, group: from.bytes()? },
        Tag::ConsumerCreate => Command::ConsumerCreate {
            key: from.bytes()?,
            group: from.bytes()?,
            consumer: from.bytes()?,
        },
        Tag::ConsumerDelete => Command::ConsumerDelete {
            key: from.bytes()?,
            group: from.bytes()?,
            consumer: from.bytes()?,
        },
        Tag::ReadGroup => Command::ReadGroup(read_group_read(from)?),
        Tag::Ack => {
            Command::Ack { key: from.bytes()?, group: from.bytes()?, ids: from.list(Decoder::id)? }
        }
        Tag::Claim => Command::Claim(read_claim(from)?),
        Tag::AutoClaim => Command::AutoClaim(AutoClaim {
            key: from.bytes()?,
            group: from.bytes()?,
            consumer: from.bytes()?,
            min_idle_ms: from.number()?,
            start: from.id()?,
            count: from.number()?,
            just_id: from.bool()?,
        }),
        Tag::DeleteKeys => Command::DeleteKeys { keys: from.list(Decoder::bytes)? },
        Tag::Void => Command::Void,
        Tag::Misplaced => Command::Misplaced,
        Tag::DeleteEntriesWith => Command::DeleteEntriesWith {
            key: from.bytes()?,
            ids: from.list(Decoder::id)?,
            references: read_references(from)?,
        },
        Tag::AckDelete => Command::AckDelete {
            key: from.bytes()?,
            group: from.bytes()?,
            ids: from.list(Decoder::id)?,
            references: read_references(from)?,
        },
        Tag::ConfigureProducers => Command::ConfigureProducers {
            key: from.bytes()?,
            duration_ms: from.option(Decoder::number)?,
            ids_max: from.option(Decoder::number)?,
        },
        Tag::Nack => Command::Nack(read_nack(from)?),
        Tag::ReadGroupLimited => Command::ReadGroup(read_limited_group_read(from)?),
        Tag::ReadGroupInCall => Command::ReadGroup(read_group_read_in_call(from)?),
        Tag::ReadGroupDeferring => Command::ReadGroup(read_deferring_group_read(from)?),
        Tag::Transaction => Command::Transaction(read_transaction(from)?),
        Tag::Collection => Command::Collection { key: from.bytes()?, change: read_change(from)? },
        Tag::MoveItem => Command::MoveItem(read_move(from)?),
        Tag::String => Command::String(strings::read_command(from)?),
        Tag::Script => Command::Script(read_script(from, Edition::First)?),
        Tag::ScriptSecondEdition => Command::Script(read_script(from, Edition::Second)?),
        Tag::ScriptThirdEdition => Command::Script(read_script(from, Edition::Third)?),
        Tag::ScriptFourthEdition => Command::Script(read_script(from, Edition::Fourth)?),
        Tag::WriteOff => Command::WriteOff(from.list(read_lost_blocks)?),
        Tag::Damaged => Command::Damaged,
        Tag::Split => read_split(from)?,
        Tag::Restore => read_restore(from)?,
        Tag::Expire => Command::Expire {
            key: from.bytes()?,
            time: read_time(from)?,
            condition: read_condition(from)?,
        },
        Tag::Persist => Command::Persist { key: from.bytes()? },
        Tag::ExpireDue => Command::ExpireDue,
        Tag::Rename => {
            Command::Rename { key: from.bytes()?, to: from.bytes()?, only_new: from.bool()? }
        }
        Tag::Copy => Command::Copy { key: from.bytes()?, to: from.bytes()?, replace: from.bool()? },
        Tag::Flush => Command::Flush,
        Tag::Watch => Command::Watch { keys: from.list(Decoder::bytes)? },
        Tag::SetSettings => Command::SetSettings(read_settings(from)?),
        Tag::AddIfLast => {
            let last_id = from.id()?;
            from.expect_tag(Tag::Add)?;
            Command::AddIfLast { last_id, add: read_add(from)? }
        }
        Tag::SetRetention => Command::SetRetention {
            key: from.bytes()?,
            changes: read_retention(from)?,
            duration_ms: from.option(Decoder::number)?,
            ids_max: from.option(Decoder::number)?,
        },
        Tag::NackWithReason => {
            let reason = from.bytes()?;
            let delay_ms = from.option(Decoder::number)?;
            from.expect_tag(Tag::Nack)?;
            Nack { reason, ..read_nack(from)? }.with_delay(delay_ms)
        }
        Tag::NackFor => {
            let delay_ms = from.number()?;
            from.expect_tag(Tag::Nack)?;
            Command::NackFor { nack: read_nack(from)?, delay_ms }
        }
        Tag::SetPolicy => Command::SetPolicy {
            key: from.bytes()?,
            group: from.bytes()?,
            policy: from.option(read_policy)?.map(Box::new),
        },
        Tag::Redrive => Command::Redrive {
            key: from.bytes()?,
            ids: from.list(Decoder::id)?,
            add_missing: from.bool()?,
        },
        Tag::GroupDue => Command::GroupDue {
            key: from.bytes()?,
            group: from.bytes()?,
            ids: from.list(Decoder::id)?,
        },
        Tag::Retain => Command::Retain {
            key: from.bytes()?,
            retention: read_retention(from)?,
            from: from.id()?,
        },
        Tag::Fetch => Command::Fetch(read_fetch(from, |_| Ok(Receiver::OwnReply))?),
        Tag::FetchDeferring => Command::Fetch(read_fetch(from, |_| Ok(Receiver::SharedReply))?),
        Tag::FetchInCall => Command::Fetch(read_fetch(from, read_call)?),
        Tag::Settle => Command::Settle {
            key: from.bytes()?,
            group: from.bytes()?,
            settlements: from.list(read_settlement)?,
        },
        Tag::RedriveRange => Command::RedriveRange(RedriveRange {
            key: from.bytes()?,
            start: from.id()?,
            end: from.id()?,
            origin: from.option(|from| Ok((from.bytes()?, from.bytes()?)))?,
            add_missing: from.bool()?,
        }),
        Tag::GroupEnsure => Command::GroupEnsure {
            key: from.bytes()?,
            group: from.bytes()?,
            start: read_start(from)?,
            policy: Box::new(read_policy(from)?),
        },
        Tag::AddEach => {
            let keys = (0..from.number()?).map(|_| from.bytes()).collect::<Result<_, _>>()?;
            let appends = Appends::of_encoded(keys, from.bytes()?);
            Command::AddEach(appends.ok_or_else(|| from.damaged("appends"))?)
        }
        Tag::AddAll => Command::AddAll(read_add_all(from)?),
        Tag::Schedule => Command::Schedule(read_schedule(from)?),
        Tag::Unschedule => Command::Unschedule { key: from.bytes()?, name: from.bytes()? },
        Tag::ScheduleDue => Command::ScheduleDue { key: from.bytes()? },
        Tag::CronsDue => {
            Command::CronsDue { key: from.bytes()?, times: from.list(read_cron_time)? }
        }
        Tag::UpdatePolicy => read_released_update(from, ReleasedPatch::Basic)?,
        Tag::UpdatePolicyWithControls => read_released_update(from, ReleasedPatch::WithControls)?,
        Tag::UpdatePolicyWithQuotas => read_released_update(from, ReleasedPatch::WithQuotas)?,
        Tag::PatchPolicy => Command::UpdatePolicy {
            key: from.bytes()?,
            group: from.bytes()?,
            patch: Box::new(read_patch(from)?),
        },
        Tag::Pause => {
            Command::Pause { key: from.bytes()?, group: from.bytes()?, pause: read_pause(from)? }
        }
        Tag::Extend => Command::Extend {
            key: from.bytes()?,
            group: from.bytes()?,
            consumer: from.bytes()?,
            ids: from.list(Decoder::id)?,
        },
        Tag::LowerClock => Command::LowerClock,
        Tag::ClampTimes => Command::ClampTimes,
        Tag::DeleteIdle => Command::DeleteIdle { key: from.bytes()? },
        Tag::SetDefaults => Command::SetDefaults(read_defaults(from)?),
    })
}

fn put_transaction(to: &mut Vec<u8>, transaction: &Transaction) {
    to.put_tag(Tag::Transaction);
    to.put_list(&transaction.watched, |to, (key, number)| {
        to.put_bytes(key);
        to.put_option(*number, Put::put_number);
    });
    to.put_list(&transaction.steps, |to, step| match step {
        Step::Command(command) => {
            to.put_u8(1);
            put_command(to, command);
        }
        Step::Query(query) => {
            to.put_u8(2);
            put_query(to, query);
        }
    });
}

fn read_transaction(from: &mut Decoder) -> Result<Transaction, Fault> {
    Ok(Transaction {
        watched: from.list(|from| Ok((from.bytes()?, from.option(Decoder::number)?)))?,
        steps: from.list(read_step)?,
    })
}

fn read_step(from: &mut Decoder) -> Result<Step, Fault> {
    match from.u8()? {
        // Checked before it is read: the input must not decide how deep the recursion goes.
        1 if from.peek() == Some(Tag::Transaction.into()) => {
            Err(from.damaged("transaction in a transaction"))
        }
        1 => read_command(from).map(Step::Command),
        2 => read_query(from).map(Step::Query),
        _ => Err(from.damaged("unknown step")),
    }
}

/// Writes the oldest form that can express the patch.
fn put_policy_update(to: &mut Vec<u8>, key: &Bytes, group: &Bytes, patch: &PolicyPatch) {
    let tag = match patch.as_released() {
        Some(ReleasedPatch::Basic) => Tag::UpdatePolicy,
        Some(ReleasedPatch::WithControls) => Tag::UpdatePolicyWithControls,
        Some(ReleasedPatch::WithQuotas) => Tag::UpdatePolicyWithQuotas,
        None => Tag::PatchPolicy,
    };
    to.put_tagged(tag, &[key, group]);
    if tag == Tag::PatchPolicy { put_patch(to, patch) } else { put_policy(to, patch.values()) }
}

fn read_released_update(from: &mut Decoder, form: ReleasedPatch) -> Result<Command, Fault> {
    let key = from.bytes()?;
    let group = from.bytes()?;
    let values = read_policy(from)?;
    let patch = Box::new(form.of(&values));
    if *patch.values() != values {
        return Err(from.damaged("a value for an option that is kept"));
    }
    Ok(Command::UpdatePolicy { key, group, patch })
}
