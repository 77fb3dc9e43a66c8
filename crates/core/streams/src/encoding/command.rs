//! Commands as bytes: a tag, then the listed fields.

use bytes::Bytes;

use crate::api::command::{Add, Command, Nack, Receiver, Step, Transaction};
use crate::api::error::Fault;
use crate::api::policy::{Policy, PolicyPatch, ReleasedPatch};
use crate::api::query::Query;
use crate::api::scripting::Edition;
use crate::api::settings::ShardSettings;

use super::appends::{put_appends, read_appends, read_appends_with_options};
use super::arguments::{put_nack, read_nack};
use super::encoded::{Encoded, records, tagged};
use super::policy_values::{put_patch, read_patch};
use super::primitives::{Decoder, Put};
use super::reads::{
    ReadTags, put_fetch, put_tagged_read, read_call, read_deferring_group_read, read_fetch,
    read_group_read, read_group_read_in_call, read_limited_group_read,
};
use super::scripting::{put_script, read_script};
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
        self.put(&mut buffer);
        Bytes::from(buffer)
    }

    /// Decodes the result of [`Command::encode`]; any other bytes are a [`Fault`].
    pub fn decode(bytes: &Bytes) -> Result<Self, Fault> {
        Decoder::decode(bytes, "command", VERSION, Self::read)
    }
}

tagged! {
    Command by Tag {
        Ack { key, group, ids },
        AckDelete { key, group, ids, references },
        Add(add),
        AddAll(add),
        AutoClaim(claim),
        Claim(claim),
        ClampTimes,
        Collection { key, change },
        ConfigureProducers { key, duration_ms, ids_max },
        ConsumerCreate { key, group, consumer },
        ConsumerDelete { key, group, consumer },
        Copy { key, to, replace },
        CronsDue { key, times },
        Damaged,
        DeleteEntries { key, ids },
        DeleteEntriesWith { key, ids, references },
        DeleteIdle { key },
        DeleteKeys { keys },
        Expire { key, time, condition },
        ExpireDue,
        ExpireIds { key },
        Extend { key, group, consumer, ids },
        Flush,
        GroupCreate { key, group, start, make_stream, entries_read },
        GroupDestroy { key, group },
        GroupDue { key, group, ids },
        GroupEnsure { key, group, start, policy },
        GroupSetId { key, group, start, entries_read },
        LowerClock,
        Misplaced,
        MoveItem(request),
        StoreRange(request),
        Pause { key, group, pause },
        Persist { key },
        Redrive { key, ids, add_missing },
        RedriveRange(range),
        Rename { key, to, only_new },
        Restore { attempt, piece },
        Retain { key, retention, from },
        Schedule(schedule),
        ScheduleDue { key },
        SetDefaults(defaults),
        SetId { key, last_id, entries_added, max_deleted_id },
        SetPolicy { key, group, policy },
        SetRetention { key, changes, duration_ms, ids_max },
        Settle { key, group, settlements },
        Split { number, step },
        String(command),
        Transaction(transaction),
        Trim { key, trim },
        Unschedule { key, name },
        Void,
        Watch { keys },
        WriteOff(lost),
    }
    put(to) {
        Self::AddEach(appends) => put_appends(to, appends),
        Self::AddIfLast { last_id, add } => {
            to.put_tag(Tag::AddIfLast);
            to.put_id(*last_id);
            to.put_tag(Tag::Add);
            add.put(to);
        },
        Self::Fetch(fetch) => put_fetch(to, fetch),
        Self::Nack(nack) => put_nack(to, nack, None),
        Self::NackFor { nack, delay_ms } => put_nack(to, nack, Some(*delay_ms)),
        Self::ReadGroup(read) => put_tagged_read(to, read, READ_TAGS),
        Self::Script(script) => put_script(to, script),
        Self::SetSettings(settings) => {
            let limits = settings.value_limits;
            to.put_tag(if limits.is_some() { Tag::SetSettingsWithLimits } else { Tag::SetSettings });
            settings.put(to);
            limits.iter().for_each(|limits| limits.put(to));
        },
        Self::UpdatePolicy { key, group, patch } => put_policy_update(to, key, group, patch),
    }
    read(from) {
        Tag::AddEach => Self::AddEach(read_appends(from)?),
        Tag::AddEachWithOptions => Self::AddEach(read_appends_with_options(from)?),
        Tag::AddIfLast => {
            let last_id = from.id()?;
            from.expect_tag(Tag::Add)?;
            Self::AddIfLast { last_id, add: Add::read(from)? }
        },
        Tag::Fetch => Self::Fetch(read_fetch(from, |_| Ok(Receiver::OwnReply))?),
        Tag::FetchDeferring => Self::Fetch(read_fetch(from, |_| Ok(Receiver::SharedReply))?),
        Tag::FetchInCall => Self::Fetch(read_fetch(from, read_call)?),
        Tag::SetSettings => Self::SetSettings(Encoded::read(from)?),
        Tag::SetSettingsWithLimits => {
            let settings = ShardSettings::read(from)?;
            Self::SetSettings(ShardSettings { value_limits: Some(Encoded::read(from)?), ..settings })
        },
        Tag::Nack => Self::Nack(read_nack(from)?),
        Tag::NackFor => {
            let delay_ms = from.number()?;
            from.expect_tag(Tag::Nack)?;
            Self::NackFor { nack: read_nack(from)?, delay_ms }
        },
        Tag::NackWithReason => {
            let reason = from.bytes()?;
            let delay_ms = from.option(Decoder::number)?;
            from.expect_tag(Tag::Nack)?;
            Nack { reason, ..read_nack(from)? }.with_delay(delay_ms)
        },
        Tag::ReadGroup => Self::ReadGroup(read_group_read(from)?),
        Tag::ReadGroupLimited => Self::ReadGroup(read_limited_group_read(from)?),
        Tag::ReadGroupDeferring => Self::ReadGroup(read_deferring_group_read(from)?),
        Tag::ReadGroupInCall => Self::ReadGroup(read_group_read_in_call(from)?),
        Tag::Script => Self::Script(read_script(from, Edition::First)?),
        Tag::ScriptSecondEdition => Self::Script(read_script(from, Edition::Second)?),
        Tag::ScriptThirdEdition => Self::Script(read_script(from, Edition::Third)?),
        Tag::ScriptFourthEdition => Self::Script(read_script(from, Edition::Fourth)?),
        Tag::ScriptFifthEdition => Self::Script(read_script(from, Edition::Fifth)?),
        Tag::ScriptSixthEdition => Self::Script(read_script(from, Edition::Sixth)?),
        Tag::UpdatePolicy => read_released_update(from, ReleasedPatch::Basic)?,
        Tag::UpdatePolicyWithControls => read_released_update(from, ReleasedPatch::WithControls)?,
        Tag::UpdatePolicyWithQuotas => read_released_update(from, ReleasedPatch::WithQuotas)?,
        Tag::PatchPolicy => Self::UpdatePolicy {
            key: from.bytes()?,
            group: from.bytes()?,
            patch: Box::new(read_patch(from)?),
        },
    }
}

records! {
    Transaction { watched, steps }
}

impl Encoded for Step {
    fn put(&self, to: &mut impl Put) {
        match self {
            Self::Command(command) => {
                to.put_u8(1);
                command.put(to);
            }
            Self::Query(query) => {
                to.put_u8(2);
                query.put(to);
            }
        }
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        match from.u8()? {
            // Checked before it is read: the input must not decide how deep the recursion goes.
            1 if from.peek() == Some(Tag::Transaction.into()) => {
                Err(from.damaged("transaction in a transaction"))
            }
            1 => Command::read(from).map(Step::Command),
            2 => Query::read(from).map(Step::Query),
            _ => Err(from.damaged("unknown step")),
        }
    }
}

/// Writes the oldest form that can express the patch.
fn put_policy_update(to: &mut impl Put, key: &Bytes, group: &Bytes, patch: &PolicyPatch) {
    let tag = match patch.as_released() {
        Some(ReleasedPatch::Basic) => Tag::UpdatePolicy,
        Some(ReleasedPatch::WithControls) => Tag::UpdatePolicyWithControls,
        Some(ReleasedPatch::WithQuotas) => Tag::UpdatePolicyWithQuotas,
        None => Tag::PatchPolicy,
    };
    to.put_tagged(tag, &[key, group]);
    if tag == Tag::PatchPolicy { put_patch(to, patch) } else { patch.values().put(to) }
}

fn read_released_update(from: &mut Decoder, form: ReleasedPatch) -> Result<Command, Fault> {
    let key = from.bytes()?;
    let group = from.bytes()?;
    let values = Policy::read(from)?;
    let patch = Box::new(form.of(&values));
    if *patch.values() != values {
        return Err(from.damaged("a value for an option that is kept"));
    }
    Ok(Command::UpdatePolicy { key, group, patch })
}
