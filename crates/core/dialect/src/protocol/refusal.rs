//! The error replies for commands that a shard refuses. Scripts can read these texts on every replica,
//! so the texts are part of the cluster's format.

use std::borrow::Cow;

use streams::collection::CollectionRefusal;
use streams::error::{Refusal, StringRefusal, request_id_reused_text, too_many_ids_text};
use streams::scripting::ScriptRefusal;

use super::error::{DECIMAL_TOO_LARGE, Echo, READ_ONLY};

/// The end of the error for an undeclared key. A script passes that error on as text.
pub const NOT_DECLARED: &str = "which is not in its KEYS";

/// The error reply for a command that a shard refused.
#[deny(clippy::wildcard_enum_match_arm)]
#[expect(clippy::too_many_lines, reason = "a table with one arm for each refusal")]
pub fn refusal_text(refusal: &Refusal) -> Cow<'static, str> {
    Cow::Borrowed(match refusal {
        Refusal::IdNotAbove => {
            "ERR The ID specified in XADD is equal or smaller than the target stream top item"
        }
        Refusal::IdsExhausted => {
            "ERR The stream has exhausted the last possible ID, unable to add more items"
        }
        Refusal::NoKey => "ERR no such key",
        Refusal::GroupNeedsKey => {
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may \
             want to use the MKSTREAM option to create an empty stream automatically."
        }
        Refusal::GroupExists => "BUSYGROUP Consumer Group name already exists",
        Refusal::SetIdBelowLast => {
            "ERR The ID specified in XSETID is smaller than the target stream top item"
        }
        Refusal::SetIdBelowDeleted => {
            "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id"
        }
        Refusal::SetIdBelowGivenDeleted => {
            "ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id"
        }
        Refusal::SetIdAddedBelowLength => {
            "ERR The entries_added specified in XSETID is smaller than the target stream length"
        }
        Refusal::NotRestorable => "ERR the pieces of the backup do not fit together",
        Refusal::TooBigToCopy => "ERR the stream is too large for COPY: at most 64 MiB",
        Refusal::TransactionReadsTooMuch => {
            "ERR the transaction reads more than 64 MiB; send some of its reads separately"
        }
        Refusal::ReadTooLarge => {
            "ERR the reply would exceed the limit of one read, 64 MiB or 1,000,000 entries; request \
             less at a time"
        }
        Refusal::TrimReadsTooMuch => {
            "ERR the trim would read more than 64 MiB of blocks with pending entries; trim less at a \
             time, or use ~"
        }
        Refusal::BacklogFull { key, group } => {
            return Cow::Owned(format!(
                "FULL the group '{}' of '{}' has reached its MAXBACKLOG; retry when it has caught up",
                Echo::new(group),
                Echo::new(key)
            ));
        }
        Refusal::TooManyIds(node) => return format!("OOM {}", too_many_ids_text(*node)).into(),
        Refusal::OutOfMemory(node) => {
            return Cow::Owned(format!(
                "OOM node {node} is short of memory; `weir status` says what fills it, and what to do"
            ));
        }
        Refusal::OutOfTurn => "BUSY an earlier append of this producer is not stored yet",
        Refusal::Overtaken => "ERR a later append of this producer is stored already",
        Refusal::StringsFull { bytes_max } => return over_setting("strings", *bytes_max),
        Refusal::CollectionsFull { bytes_max } => return over_setting("collections", *bytes_max),
        Refusal::FairBesideOrder => {
            "ERR FAIRBY and ORDERBY exclude each other; FAIRBY <field> PERKEY 1 keeps the order"
        }
        Refusal::PriorityBesideOrder => "ERR PRIORITYBY and ORDERBY exclude each other",
        Refusal::ProtectBesideNoProtect => "ERR PROTECT and NOPROTECT exclude each other",
        Refusal::DeadlineBesideNewest => "ERR STARTWITHIN and NEWESTWINS exclude each other",
        Refusal::StillScheduled { name } => {
            let name = String::from_utf8_lossy(name);
            return Cow::Owned(format!(
                "ERR the job is still scheduled; remove it with XUNSCHEDULE and the name {name}"
            ));
        }
        Refusal::LettersUnindexed => {
            "TRYAGAIN the dead letters are still being indexed; try again in a moment"
        }
        Refusal::TooManyLinks => {
            "ERR this would strand dead letters, since no further stream can be tied to them; redrive or delete them first"
        }
        Refusal::RequestIdOfOtherKind => {
            "ERR an append has used this request id; give the scheduled entry an id of its own"
        }
        Refusal::RequestRepeats => {
            "ERR this name is that of a request id, whose entry can neither repeat nor have MAXWAIT"
        }
        Refusal::ScheduledDiffers => {
            "ERR a different entry is scheduled under this name or request id; add REPLACE to replace a named one"
        }
        Refusal::RequestIdReused { first_id, entries_count } => {
            return Cow::Owned(format!(
                "ERR {}",
                request_id_reused_text(*first_id, *entries_count)
            ));
        }
        Refusal::DeletionTooWide => {
            "ERR the deleted entries are spread too widely over a long stream; delete at most 1,000 in one command or \
             transaction"
        }
        Refusal::TooMuchWork => {
            "ERR the transaction or script would hold up its shard for too long: it repeats commands that walk through a \
             large group, or changes too many outcomes or scheduled entries; split it"
        }
        Refusal::RedriveTooLarge => {
            "ERR with ADDMISSING, one command can redrive at most 32 MiB of dead letters; name fewer ids at a time"
        }
        Refusal::TooManyCancelled => {
            "ERR the group remembers too many cancelled jobs; retry after its workers have read past them or settled them"
        }
        Refusal::PolicyIncomplete(_) => "ERR an option of the policy needs another that it lacks",
        Refusal::CronWithoutTime => {
            "ERR the shard's leader knows no next time for this CRON and TZ"
        }
        Refusal::ClockAhead => {
            "ERR the shard's clock is ahead of this time, so the key would expire at once; see \
             weir status"
        }
        Refusal::PatternTooSlow => {
            "ERR matching a name takes too many steps; use a shorter pattern"
        }
        Refusal::Interrupted(limit) => {
            let limit = refusal_text(limit);
            return format!("ERR stopped at a limit, and earlier changes stay: {limit}").into();
        }
        Refusal::NameTooLong => "ERR the name of a key, group or consumer has at most 1 MiB",
        Refusal::AnswerTooLarge => "ERR the reply would exceed 192 MiB; request less at a time",
        Refusal::ArchiveDamaged => {
            "DAMAGED a file with these entries is damaged, and no other node has supplied them; \
             see `weir status`"
        }
        Refusal::NoFrequency => {
            "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please \
             note that when switching between policies at runtime LRU and LFU data will take some \
             time to adjust."
        }
        Refusal::LastIdDiffersIn { key, last_id } => {
            return Cow::Owned(format!("IFLAST {last_id} {}", key.escape_ascii()));
        }
        Refusal::PartlyRepeated => "ERR only some of these streams remember this request id",
        Refusal::LastIdDiffers(last_id) => return Cow::Owned(format!("IFLAST {last_id}")),
        Refusal::DeadLetterIsSource => "ERR a stream can't be its own dead-letter stream",
        Refusal::DeadLetterElsewhere => {
            "CROSSSLOT a stream and its dead-letter stream must share a slot: give their names the \
             same {tag}, such as orders and {orders}:dead"
        }
        Refusal::NoPolicy => "ERR DELAY needs a group with a policy: see XGROUP SETPOLICY",
        Refusal::RedriveNeedsPolicy { key, group } => {
            return Cow::Owned(redrive_text(key, group));
        }
        Refusal::ScheduledNameInvalid => "ERR the name of a scheduled entry has 1 to 256 bytes",
        Refusal::ScheduledTooFarAhead => {
            "ERR an entry may be scheduled at most 10 years ahead: IN is a delay in milliseconds, AT \
             a Unix time in milliseconds"
        }
        Refusal::IdsAreNoTimes => {
            "ERR KEEP-MS needs ids that are times in milliseconds, such as those of XADD with *"
        }
        Refusal::WrongType => "WRONGTYPE Operation against a key holding the wrong kind of value",
        Refusal::String(refusal) => string_refusal_text(*refusal),
        Refusal::Collection(refusal) => collection_refusal_text(*refusal),
        Refusal::Script(refusal) => return script_refusal_text(refusal),
        Refusal::Stale => "UNKNOWN the write may have happened: its reply is no longer stored",
        Refusal::TooManyKept => "BUSY too many replies to this node are unconfirmed; retry later",
        // `BUSY` would promise that the later appends of a pipeline fail, too.
        Refusal::ReplyNeedsMemory(_) => {
            "OOM memory for large replies is exhausted on this node; retry later, or request less"
        }
        Refusal::Misplaced | Refusal::ShardSplit => {
            "TRYAGAIN the shard does not own the slot of this key"
        }
        Refusal::NoGroupForRead { key, group } => {
            return Cow::Owned(no_group_text(key, group) + " in XREADGROUP with GROUP option");
        }
        Refusal::NoGroup { key, group } => return Cow::Owned(no_group_text(key, group)),
        Refusal::NoGroupForKey { key, group } => {
            return Cow::Owned(no_group_for_key_text(key, group));
        }
    })
}

fn over_setting(noun: &str, bytes_max: u64) -> Cow<'static, str> {
    Cow::Owned(format!(
        "OOM the {noun} of this shard would exceed {bytes_max} bytes; remove some, or raise \
         shard-{noun}-max-bytes"
    ))
}

fn script_refusal_text(refusal: &ScriptRefusal) -> Cow<'static, str> {
    Cow::Borrowed(match refusal {
        ScriptRefusal::UndeclaredKey(key) => {
            let key = Echo::new(key);
            return format!("ERR the script uses the key '{key}', {NOT_DECLARED}").into();
        }
        ScriptRefusal::OverLimit(error) => {
            return String::from_utf8_lossy(error).into_owned().into();
        }
        ScriptRefusal::CommandDenied(path) => {
            return format!("NOPERM No permissions to run the '{}' command", Echo::new(path))
                .into();
        }
        ScriptRefusal::KeyDenied => "NOPERM No permissions to access a key",
        ScriptRefusal::DiskFull => {
            "DISKFULL the script calls a command that needs disk space, which is low"
        }
        ScriptRefusal::ReadOnly => READ_ONLY,
        ScriptRefusal::OverBudget => {
            "ERR the scripts of this request have read or done too much; do less at a time"
        }
        ScriptRefusal::Undecodable => "ERR the script's program is damaged",
        ScriptRefusal::ChannelDenied => "NOPERM No permissions to access a channel",
    })
}

fn string_refusal_text(refusal: StringRefusal) -> &'static str {
    match refusal {
        StringRefusal::NotInteger => "ERR value is not an integer or out of range",
        StringRefusal::Overflow => "ERR increment or decrement would overflow",
        StringRefusal::TooLong => "ERR string exceeds maximum allowed size (1 MiB)",
        StringRefusal::Full => {
            "OOM the strings of this shard would exceed 128 MiB; delete some or let them expire"
        }
        StringRefusal::ConditionOnStream => {
            "ERR Key should be of string type if conditions are specified"
        }
    }
}

fn collection_refusal_text(refusal: CollectionRefusal) -> &'static str {
    match refusal {
        CollectionRefusal::NotInteger => "ERR hash value is not an integer",
        CollectionRefusal::Overflow => "ERR increment or decrement would overflow",
        CollectionRefusal::NotANumber => "ERR resulting score is not a number (NaN)",
        CollectionRefusal::TooLong => "ERR a member, or a field with its value, has at most 1 MiB",
        CollectionRefusal::Full => {
            "OOM the hashes, sets and sorted sets of this shard would exceed 128 MiB; remove some \
             of their elements"
        }
        CollectionRefusal::ReplyTooLarge => {
            "ERR the reply would exceed 32 MiB; ask for fewer elements, or use HSCAN, SSCAN or ZSCAN"
        }
        CollectionRefusal::IndexOutOfRange => "ERR index out of range",
        CollectionRefusal::NotDecimal => "ERR hash value is not a float",
        CollectionRefusal::DecimalTooLarge => DECIMAL_TOO_LARGE,
    }
}

fn redrive_text(key: &[u8], group: &[u8]) -> String {
    format!(
        "ERR the group '{}' of '{}' has no policy, so it would not deliver its dead letters: set \
         one with XGROUP SETPOLICY, then redrive again",
        Echo::new(group),
        Echo::new(key)
    )
}

fn no_group_text(key: &[u8], group: &[u8]) -> String {
    format!("NOGROUP No such key '{}' or consumer group '{}'", Echo::new(key), Echo::new(group))
}

fn no_group_for_key_text(key: &[u8], group: &[u8]) -> String {
    let key = Echo::new(key);
    let group = Echo::new(group);
    format!("NOGROUP No such consumer group '{group}' for key name '{key}'")
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn the_names_in_a_refusal_have_no_line_ends() {
        let no_group = Refusal::NoGroup {
            key: Bytes::from(vec![b'\n'; 9999]),
            group: Bytes::from(vec![0xff; 9999]),
        };
        assert!(!refusal_text(&no_group).contains('\n'));
    }
}
