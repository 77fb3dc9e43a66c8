//! Commands as bytes: a tag, then the listed fields.

use bytes::Bytes;

use crate::api::command::{
    Add, AddMulti, CollectionCommand, Command, DeliveryCommand, GroupCommand, KeyCommand, Nack,
    Receiver, ScheduleCommand, SettlementCommand, ShardCommand, Step, StreamCommand, Transaction,
};
use crate::api::error::Fault;
use crate::api::jobs::JobName;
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
    ReadTags, put_fetch, put_tagged_read, read_call, read_fetch, read_group_read,
    read_group_read_for, read_group_read_in_call, read_limited_group_read,
};
use super::scripting::{put_script, read_script};
use super::tags::CommandTag as Tag;

const VERSION: u8 = 1;

const READ_TAGS: ReadTags<Tag> = ReadTags {
    plain: Tag::ReadGroup,
    limited: Tag::ReadGroupLimited,
    deferring: Tag::ReadGroupDeferring,
    continued: Tag::ReadGroupContinued,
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
        AddAll(add),
        Damaged,
        Misplaced,
        String(command),
        Transaction(transaction),
        Void,
    }
    in Schedule(ScheduleCommand) {
        Schedule => Add(schedule),
        Unschedule => Remove { key, name },
    }
    in Stream(StreamCommand) {
        DeleteIdle => DeleteIdle { key },
        ExpireIds => ExpireIds { key },
        ExpireOutcomes => ExpireOutcomes { key },
        TidyLinks => TidyLinks { key },
        Erase => Erase(erasure),
        Retain => Retain { key, retention, from },
        SetId => SetId { key, last_id, entries_added, max_deleted_id },
        Trim => Trim { key, trim },
    }
    in Group(GroupCommand) {
        ConsumerCreate => CreateConsumer { key, group, consumer },
        ConsumerDelete => DeleteConsumer { key, group, consumer },
        GroupCreate => Create { key, group, start, make_stream, entries_read },
        GroupDestroy => Destroy { key, group },
        GroupDue => Due { key, group, ids },
        GroupEnsure => Ensure { key, group, start, policy },
        GroupSetId => SetId { key, group, start, entries_read },
        Pause => Pause { key, group, pause },
        SetPolicy => SetPolicy { key, group, policy },
    }
    in Delivery(DeliveryCommand) {
        AutoClaim => AutoClaim(claim),
        Claim => Claim(claim),
    }
    in Settlement(SettlementCommand) {
        Ack => Ack { key, group, ids },
        AckDelete => AckDelete { key, group, ids, references },
        Complete => Complete { key, group, id, result },
        CompleteOwn => CompleteOwn { key, group, consumer, id, result },
        CancelMany => CancelMany(many),
        CancelScheduled => CancelScheduled { key, group, positions },
        Extend => Extend { key, group, consumer, ids },
        FreeKeys => FreeKeys { key, group, consumer, min_idle_ms },
        Redrive => Redrive { key, ids, options },
        RedriveRange => RedriveRange(range),
        Save => Save { key, group, consumer, id, value },
        Settle => Settle { key, group, settlements },
    }
    in Collection(CollectionCommand) {
        Collection => Change { key, change },
        MoveItem => MoveItem(request),
        StoreRange => StoreRange(request),
    }
    in Key(KeyCommand) {
        Copy => Copy { key, to, replace },
        DeleteKeys => Delete { keys },
        Expire => Expire { key, time, condition },
        Persist => Persist { key },
        Rename => Rename { key, to, only_new },
        Restore => Restore { attempt, piece },
        Watch => Watch { keys },
    }
    in Shard(ShardCommand) {
        BlankOpenBlocks => BlankOpenBlocks(streams),
        ForgetReplies => ForgetReplies { gone },
        ClampTimes => ClampTimes,
        ExpireDue => ExpireDue,
        Flush => Flush,
        LowerClock => LowerClock,
        SetDefaults => SetDefaults(defaults),
        Split => Split { number, step },
        WriteOff => WriteOff(lost),
    }
    put(to) {
        Self::AddMulti(multi) => {
            to.put_tag(Tag::AddMulti);
            to.put_list(&Vec::from_iter(multi.appends()), |to, all| all.put(to));
        },
        Self::AddEach(appends) => put_appends(to, appends),
        Self::Add(add) => {
            if let Some(last_id) = add.last_id {
                to.put_tag(Tag::AddIfLast);
                to.put_id(last_id);
            }
            to.put_tag(Tag::Add);
            add.put(to);
        },
        Self::Schedule(ScheduleCommand::Due { key, times }) => {
            to.put_tagged(if times.is_empty() { Tag::ScheduleDue } else { Tag::CronsDue }, &[key]);
            if !times.is_empty() {
                times.put(to);
            }
        },
        Self::Stream(StreamCommand::Configure { key, retention, duration_ms, ids_max }) => {
            to.put_tagged(retention.map_or(Tag::ConfigureProducers, |_| Tag::SetRetention), &[key]);
            retention.iter().for_each(|retention| retention.put(to));
            duration_ms.put(to);
            ids_max.put(to);
        },
        Self::Stream(StreamCommand::DeleteEntries { key, ids, references }) => {
            to.put_tagged(references.map_or(Tag::DeleteEntries, |_| Tag::DeleteEntriesWith), &[key]);
            ids.put(to);
            references.iter().for_each(|references| references.put(to));
        },
        Self::Settlement(SettlementCommand::Cancel { key, group, job, reason }) => {
            match job {
                JobName::Id(id) => {
                    to.put_tagged(Tag::Cancel, &[key, group]);
                    id.put(to);
                }
                JobName::Request(request) => {
                    to.put_tagged(Tag::CancelRequest, &[key, group]);
                    request.put(to);
                }
            }
            reason.put(to);
        },
        Self::Delivery(DeliveryCommand::Fetch(fetch)) => put_fetch(to, fetch),
        Self::Settlement(SettlementCommand::Nack(nack)) => put_nack(to, nack),
        Self::Delivery(DeliveryCommand::Read(read)) => put_tagged_read(to, read, READ_TAGS),
        Self::Script(script) => put_script(to, script),
        Self::Shard(ShardCommand::SetSettings(settings)) => {
            let limits = settings.value_limits;
            to.put_tag(if limits.is_some() { Tag::SetSettingsWithLimits } else { Tag::SetSettings });
            settings.put(to);
            limits.iter().for_each(|limits| limits.put(to));
        },
        Self::Group(GroupCommand::UpdatePolicy { key, group, patch }) => {
            put_policy_update(to, key, group, patch)
        },
    }
    read(from) {
        Tag::Add => Self::Add(Add::read(from)?),
        Tag::AddMulti => {
            let multi = AddMulti::new(Encoded::read(from)?);
            Self::AddMulti(multi.map_err(|_| from.damaged("appends that don't belong together"))?)
        },
        Tag::Cancel => read_cancel(from, |from| from.id().map(JobName::Id))?,
        Tag::CancelRequest => read_cancel(from, |from| Encoded::read(from).map(JobName::Request))?,
        Tag::ScheduleDue => read_due(from, false)?,
        Tag::CronsDue => read_due(from, true)?,
        Tag::ConfigureProducers => read_configuration(from, false)?,
        Tag::SetRetention => read_configuration(from, true)?,
        Tag::DeleteEntries => read_deletion(from, false)?,
        Tag::DeleteEntriesWith => read_deletion(from, true)?,
        Tag::AddEach => Self::AddEach(read_appends(from)?),
        Tag::AddEachWithOptions => Self::AddEach(read_appends_with_options(from)?),
        Tag::AddIfLast => {
            let last_id = from.id()?;
            from.expect_tag(Tag::Add)?;
            Self::Add(Add { last_id: Some(last_id), ..Add::read(from)? })
        },
        Tag::Fetch => {
            Self::Delivery(DeliveryCommand::Fetch(read_fetch(from, |_| Ok(Receiver::OwnReply))?))
        },
        Tag::FetchDeferring => {
            Self::Delivery(DeliveryCommand::Fetch(read_fetch(from, |_| Ok(Receiver::SharedReply))?))
        },
        Tag::FetchInCall => Self::Delivery(DeliveryCommand::Fetch(read_fetch(from, read_call)?)),
        Tag::SetSettings => Self::Shard(ShardCommand::SetSettings(Encoded::read(from)?)),
        Tag::SetSettingsWithLimits => {
            let settings = ShardSettings::read(from)?;
            Self::Shard(ShardCommand::SetSettings(ShardSettings { value_limits: Some(Encoded::read(from)?), ..settings }))
        },
        Tag::Nack => Self::Settlement(SettlementCommand::Nack(read_nack(from)?)),
        Tag::NackFor => {
            let delay_ms = from.number()?;
            from.expect_tag(Tag::Nack)?;
            Self::Settlement(SettlementCommand::Nack(Nack { delay_ms: Some(delay_ms), ..read_nack(from)? }))
        },
        Tag::NackWithReason => {
            let reason = from.bytes()?;
            let delay_ms = from.option(Decoder::number)?;
            from.expect_tag(Tag::Nack)?;
            Self::Settlement(SettlementCommand::Nack(Nack { reason, delay_ms, ..read_nack(from)? }))
        },
        Tag::ReadGroup => Self::Delivery(DeliveryCommand::Read(read_group_read(from)?)),
        Tag::ReadGroupLimited => {
            Self::Delivery(DeliveryCommand::Read(read_limited_group_read(from)?))
        },
        Tag::ReadGroupDeferring => {
            Self::Delivery(DeliveryCommand::Read(read_group_read_for(Receiver::SharedReply, from)?))
        },
        Tag::ReadGroupContinued => {
            Self::Delivery(DeliveryCommand::Read(read_group_read_for(Receiver::ContinuedReply, from)?))
        },
        Tag::ReadGroupInCall => {
            Self::Delivery(DeliveryCommand::Read(read_group_read_in_call(from)?))
        },
        Tag::Script => Self::Script(read_script(from, Edition::First)?),
        Tag::ScriptSecondEdition => Self::Script(read_script(from, Edition::Second)?),
        Tag::ScriptThirdEdition => Self::Script(read_script(from, Edition::Third)?),
        Tag::ScriptFourthEdition => Self::Script(read_script(from, Edition::Fourth)?),
        Tag::ScriptFifthEdition => Self::Script(read_script(from, Edition::Fifth)?),
        Tag::ScriptSixthEdition => Self::Script(read_script(from, Edition::Sixth)?),
        Tag::UpdatePolicy => read_released_update(from, ReleasedPatch::Basic)?,
        Tag::UpdatePolicyWithControls => read_released_update(from, ReleasedPatch::WithControls)?,
        Tag::UpdatePolicyWithQuotas => read_released_update(from, ReleasedPatch::WithQuotas)?,
        Tag::PatchPolicy => Self::Group(GroupCommand::UpdatePolicy {
            key: from.bytes()?,
            group: from.bytes()?,
            patch: Box::new(read_patch(from)?),
        }),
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
    Ok(Command::Group(GroupCommand::UpdatePolicy { key, group, patch }))
}

fn read_cancel(
    from: &mut Decoder,
    read_job: fn(&mut Decoder) -> Result<JobName, Fault>,
) -> Result<Command, Fault> {
    Ok(Command::Settlement(SettlementCommand::Cancel {
        key: from.bytes()?,
        group: from.bytes()?,
        job: read_job(from)?,
        reason: from.bytes()?,
    }))
}

fn read_due(from: &mut Decoder, has_times: bool) -> Result<Command, Fault> {
    let key = from.bytes()?;
    let times: Vec<_> = if has_times { Encoded::read(from)? } else { Vec::new() };
    if has_times && times.is_empty() {
        return Err(from.damaged("a command that is tagged for times has none"));
    }
    Ok(Command::Schedule(ScheduleCommand::Due { key, times }))
}

fn read_configuration(from: &mut Decoder, has_retention: bool) -> Result<Command, Fault> {
    Ok(Command::Stream(StreamCommand::Configure {
        key: from.bytes()?,
        retention: has_retention.then(|| Encoded::read(from)).transpose()?,
        duration_ms: Encoded::read(from)?,
        ids_max: Encoded::read(from)?,
    }))
}

fn read_deletion(from: &mut Decoder, has_references: bool) -> Result<Command, Fault> {
    Ok(Command::Stream(StreamCommand::DeleteEntries {
        key: from.bytes()?,
        ids: Encoded::read(from)?,
        references: has_references.then(|| Encoded::read(from)).transpose()?,
    }))
}
