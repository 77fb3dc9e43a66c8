//! The arguments of commands as bytes.

use bytes::Bytes;

use crate::api::command::{
    Add, AddAll, AddId, Claim, Delivered, ExpireCondition, ExpireTime, Keep, Nack, NackMode,
    Producer, References, Trim,
};
use crate::api::delivery::{Action, Token};
use crate::api::error::Fault;
use crate::api::settings::ShardSettings;
use crate::api::texts::Texts;

use super::primitives::{Decoder, Put};
use super::tags::CommandTag as Tag;

/// The form of an automatic id with a producer's id (IDMP).
const ADD_IDEMPOTENT: u8 = 40;
/// The form of an automatic id whose producer has a former name.
const ADD_RENAMED: u8 = 41;

/// The forms of the producer of an atomic append.
const ALL_WITHOUT_PRODUCER: u8 = 0;
const ALL_IDEMPOTENT: u8 = 1;
const ALL_RENAMED: u8 = 2;

/// `forms` are those of a producer without a former name, and with one.
fn put_producer(to: &mut Vec<u8>, producer: &Producer, [plain, renamed]: [u8; 2]) {
    let Producer { name, id, former_name } = producer;
    match former_name {
        None => to.put_tagged(plain, &[name, id]),
        Some(former_name) => to.put_tagged(renamed, &[name, id, former_name]),
    }
}

fn read_producer(from: &mut Decoder, is_renamed: bool) -> Result<Producer, Fault> {
    Ok(Producer {
        name: from.bytes()?,
        id: from.bytes()?,
        former_name: is_renamed.then(|| from.bytes()).transpose()?,
    })
}

pub(super) fn put_add(to: &mut Vec<u8>, add: &Add) {
    to.put_tag(Tag::Add);
    to.put_bytes(&add.key);
    match add.id {
        AddId::Auto => match &add.producer {
            None => to.put_u8(1),
            Some(producer) => put_producer(to, producer, [ADD_IDEMPOTENT, ADD_RENAMED]),
        },
        AddId::Ms(ms) => {
            to.put_u8(2);
            to.put_number(ms);
        }
        AddId::Exact(id) => {
            to.put_u8(3);
            to.put_id(id);
        }
    }
    to.put_texts(&add.fields);
    to.put_bool(add.must_exist);
    to.put_option(add.trim.as_ref(), put_trim);
}

pub(super) fn read_add(from: &mut Decoder) -> Result<Add, Fault> {
    let key = from.bytes()?;
    let mut producer = None;
    let id = match from.u8()? {
        1 => AddId::Auto,
        form @ (ADD_IDEMPOTENT | ADD_RENAMED) => {
            producer = Some(read_producer(from, form == ADD_RENAMED)?);
            AddId::Auto
        }
        2 => AddId::Ms(from.number()?),
        3 => AddId::Exact(from.id()?),
        _ => return Err(from.damaged("unknown form of id")),
    };
    let fields = read_fields(from)?;
    let must_exist = from.bool()?;
    let trim = from.option(read_trim)?;
    Ok(Add { key, id, fields, must_exist, trim, producer })
}

/// The names and values of a new entry.
pub(crate) fn read_fields(from: &mut Decoder) -> Result<Texts, Fault> {
    let fields = from.texts()?;
    if fields.count() == 0 || fields.count() % 2 != 0 {
        return Err(from.damaged("fields that are not pairs"));
    }
    Ok(fields)
}

pub(super) fn put_add_all(to: &mut Vec<u8>, add: &AddAll) {
    to.put_tagged(Tag::AddAll, &[&add.key]);
    to.put_option(add.last_id, Put::put_id);
    match &add.producer {
        None => to.put_u8(ALL_WITHOUT_PRODUCER),
        Some(producer) => put_producer(to, producer, [ALL_IDEMPOTENT, ALL_RENAMED]),
    }
    to.put_list(&add.entries, Put::put_texts);
}

pub(super) fn read_add_all(from: &mut Decoder) -> Result<AddAll, Fault> {
    Ok(AddAll {
        key: from.bytes()?,
        last_id: from.option(Decoder::id)?,
        producer: match from.u8()? {
            ALL_WITHOUT_PRODUCER => None,
            form @ (ALL_IDEMPOTENT | ALL_RENAMED) => {
                Some(read_producer(from, form == ALL_RENAMED)?)
            }
            _ => return Err(from.damaged("unknown form of producer")),
        },
        entries: from.list(read_fields)?,
    })
}

pub(super) fn put_references(to: &mut Vec<u8>, references: References) {
    to.put_u8(match references {
        References::Keep => 1,
        References::Delete => 2,
        References::Acked => 3,
    });
}

pub(super) fn read_references(from: &mut Decoder) -> Result<References, Fault> {
    match from.u8()? {
        1 => Ok(References::Keep),
        2 => Ok(References::Delete),
        3 => Ok(References::Acked),
        _ => Err(from.damaged("unknown handling of references")),
    }
}

/// The first byte of a trim says what it keeps. Unless references stay, [`TRIM_REFERENCES`] and
/// what happens to them come before that.
const TRIM_NEWEST: u8 = 1;
const TRIM_FROM: u8 = 2;
const TRIM_REFERENCES: u8 = 40;

pub(super) fn put_trim(to: &mut Vec<u8>, trim: &Trim) {
    if trim.references != References::Keep {
        to.put_u8(TRIM_REFERENCES);
        put_references(to, trim.references);
    }
    match trim.keep {
        Keep::Newest(count) => {
            to.put_u8(TRIM_NEWEST);
            to.put_number(count);
        }
        Keep::From(id) => {
            to.put_u8(TRIM_FROM);
            to.put_id(id);
        }
    }
    to.put_bool(trim.approximate);
    to.put_option(trim.limit, Put::put_number);
}

pub(super) fn read_trim(from: &mut Decoder) -> Result<Trim, Fault> {
    let mut first = from.u8()?;
    let mut references = References::Keep;
    if first == TRIM_REFERENCES {
        (references, first) = (read_references(from)?, from.u8()?);
        if references == References::Keep {
            return Err(from.damaged("a trim tagged for references keeps them"));
        }
    }
    let keep = match first {
        TRIM_NEWEST => Keep::Newest(from.number()?),
        TRIM_FROM => Keep::From(from.id()?),
        _ => return Err(from.damaged("unknown trim")),
    };
    Ok(Trim { keep, approximate: from.bool()?, limit: from.option(Decoder::number)?, references })
}

pub(super) fn put_nack(to: &mut Vec<u8>, nack: &Nack, delay_ms: Option<u64>) {
    if !nack.reason.is_empty() {
        to.put_tagged(Tag::NackWithReason, &[&nack.reason]);
        to.put_option(delay_ms, Put::put_number);
    } else if let Some(delay_ms) = delay_ms {
        to.put_tag(Tag::NackFor);
        to.put_number(delay_ms);
    }
    to.put_tagged(Tag::Nack, &[&nack.key, &nack.group]);
    to.put_u8(match nack.mode {
        NackMode::Silent => 1,
        NackMode::Fail => 2,
        NackMode::Fatal => 3,
    });
    to.put_list(&nack.ids, |to, id| to.put_id(*id));
    to.put_option(nack.deliveries, Put::put_number);
    to.put_bool(nack.force);
}

pub(super) fn read_nack(from: &mut Decoder) -> Result<Nack, Fault> {
    Ok(Nack {
        key: from.bytes()?,
        group: from.bytes()?,
        mode: match from.u8()? {
            1 => NackMode::Silent,
            2 => NackMode::Fail,
            3 => NackMode::Fatal,
            _ => return Err(from.damaged("unknown mode of release")),
        },
        ids: from.list(Decoder::id)?,
        deliveries: from.option(Decoder::number)?,
        force: from.bool()?,
        reason: Bytes::new(),
    })
}

pub(super) fn put_claim(to: &mut Vec<u8>, claim: &Claim) {
    to.put_tagged(Tag::Claim, &[&claim.key, &claim.group, &claim.consumer]);
    to.put_number(claim.min_idle_ms);
    to.put_list(&claim.ids, |to, id| to.put_id(*id));
    match claim.delivered {
        None => to.put_u8(0),
        Some(Delivered::IdleMs(ms)) => {
            to.put_u8(1);
            to.put_number(ms);
        }
        Some(Delivered::AtMs(ms)) => {
            to.put_u8(2);
            to.put_number(ms);
        }
    }
    to.put_option(claim.deliveries, Put::put_number);
    to.put_bool(claim.force);
    to.put_bool(claim.just_id);
    to.put_option(claim.last_id, Put::put_id);
}

pub(super) fn read_claim(from: &mut Decoder) -> Result<Claim, Fault> {
    Ok(Claim {
        key: from.bytes()?,
        group: from.bytes()?,
        consumer: from.bytes()?,
        min_idle_ms: from.number()?,
        ids: from.list(Decoder::id)?,
        delivered: match from.u8()? {
            0 => None,
            1 => Some(Delivered::IdleMs(from.number()?)),
            2 => Some(Delivered::AtMs(from.number()?)),
            _ => return Err(from.damaged("unknown delivery time")),
        },
        deliveries: from.option(Decoder::number)?,
        force: from.bool()?,
        just_id: from.bool()?,
        last_id: from.option(Decoder::id)?,
    })
}

pub(super) fn put_settlement(to: &mut Vec<u8>, (token, action): &(Token, Action)) {
    to.put_id(token.id);
    to.put_number(token.number);
    match action {
        Action::Ack => to.put_u8(1),
        Action::Retry { delay_ms, reason } if action.is_extended() => {
            to.put_tagged(6, &[reason]);
            to.put_option(*delay_ms, Put::put_number);
        }
        Action::Release { delay_ms, reason } if action.is_extended() => {
            to.put_tagged(7, &[reason]);
            to.put_number(*delay_ms);
        }
        Action::Retry { delay_ms, .. } => {
            to.put_u8(2);
            to.put_option(*delay_ms, Put::put_number);
        }
        Action::Release { .. } => to.put_u8(3),
        Action::Extend => to.put_u8(4),
        Action::DeadLetter { reason } => to.put_tagged(5, &[reason]),
    }
}

pub(super) fn read_settlement(from: &mut Decoder) -> Result<(Token, Action), Fault> {
    let token = Token { id: from.id()?, number: from.number()? };
    let action = match from.u8()? {
        1 => Action::Ack,
        2 => Action::Retry { delay_ms: from.option(Decoder::number)?, reason: Bytes::new() },
        3 => Action::RELEASE,
        4 => Action::Extend,
        5 => Action::DeadLetter { reason: from.bytes()? },
        6 => Action::Retry { reason: from.bytes()?, delay_ms: from.option(Decoder::number)? },
        7 => Action::Release { reason: from.bytes()?, delay_ms: from.number()? },
        _ => return Err(from.damaged("unknown settlement")),
    };
    Ok((token, action))
}

pub(super) fn put_time(to: &mut Vec<u8>, time: ExpireTime) {
    let (tag, ms) = match time {
        ExpireTime::InMs(ms) => (1, ms),
        ExpireTime::AtMs(ms) => (2, ms),
    };
    to.put_u8(tag);
    to.put_signed(ms);
}

pub(super) fn read_time(from: &mut Decoder) -> Result<ExpireTime, Fault> {
    match from.u8()? {
        1 => from.signed().map(ExpireTime::InMs),
        2 => from.signed().map(ExpireTime::AtMs),
        _ => Err(from.damaged("unknown time")),
    }
}

pub(super) fn condition_tag(condition: ExpireCondition) -> u8 {
    match condition {
        ExpireCondition::Always => 0,
        ExpireCondition::WithoutExpiry => 1,
        ExpireCondition::WithExpiry => 2,
        ExpireCondition::Later => 3,
        ExpireCondition::Earlier => 4,
        ExpireCondition::WithExpiryEarlier => 5,
    }
}

pub(super) fn read_condition(from: &mut Decoder) -> Result<ExpireCondition, Fault> {
    Ok(match from.u8()? {
        0 => ExpireCondition::Always,
        1 => ExpireCondition::WithoutExpiry,
        2 => ExpireCondition::WithExpiry,
        3 => ExpireCondition::Later,
        4 => ExpireCondition::Earlier,
        5 => ExpireCondition::WithExpiryEarlier,
        _ => return Err(from.damaged("unknown condition of an expiry")),
    })
}

pub(crate) fn read_settings(from: &mut Decoder) -> Result<ShardSettings, Fault> {
    let mut numbers = [0; 5];
    for number in &mut numbers {
        *number = from.number()?;
    }
    Ok(ShardSettings::from_numbers(numbers))
}
