//! The arguments of commands as bytes.

use std::num::NonZeroU64;

use bytes::Bytes;

use crate::api::command::{
    Add, AddAll, AddId, AutoClaim, Claim, Delivered, ExpireCondition, ExpireTime, GroupStart, Keep,
    Nack, NackMode, Producer, References, Terms, Trim,
};
use crate::api::content::ContentHash;
use crate::api::defaults::{Defaults, PrefixDefaults};
use crate::api::delivery::{Action, Token};
use crate::api::error::Fault;
use crate::api::lost::LostBlocks;
use crate::api::policy::{RedriveOptions, RedriveRange};
use crate::api::restore::Piece;
use crate::api::settings::{ShardSettings, ValueLimits};
use crate::api::texts::Texts;

use super::encoded::{Encoded, numbered, records};
use super::primitives::{Decoder, Put};
use super::tags::CommandTag as Tag;

records! {
    Terms { first_wins, scheduled_name }
    AutoClaim { key, group, consumer, min_idle_ms, start, count, just_id }
    Defaults { revision, prefixes }
    LostBlocks { stream, first, last }
    Piece { key, number, is_last, parts }
    PrefixDefaults { prefix, retention, idle_ms }
    RedriveRange { key, start, end, origin, options }
    Token { id, number }
}

numbered! {
    ExpireCondition, "unknown condition of an expiry" {
        0 => Always,
        1 => WithoutExpiry,
        2 => WithExpiry,
        3 => Later,
        4 => Earlier,
        5 => WithExpiryEarlier,
    }
    ExpireTime, "unknown time" {
        1 => InMs(ms),
        2 => AtMs(ms),
    }
    GroupStart, "unknown start" {
        1 => Last,
        2 => After(id),
    }
    NackMode, "unknown mode of release" {
        1 => Silent,
        2 => Fail,
        3 => Fatal,
    }
    References, "unknown handling of references" {
        1 => Keep,
        2 => Delete,
        3 => Acked,
    }
}

/// An automatic id with a request id (IDMP) is encoded as this number plus the form of its producer.
const ADD_WITH_PRODUCER: u8 = 40;

/// An atomic append with a request id is encoded as this number plus the form of its producer.
const ALL_WITH_PRODUCER: u8 = 1;
const ALL_WITHOUT_PRODUCER: u8 = 0;

/// The flags of a producer's form: the byte that says which optional fields follow the producer's name and id.
const HAS_FORMER_NAME: u8 = 1;
const HAS_ANSWERED: u8 = 2;
const HAS_FOLLOWS: u8 = 4;
const HAS_CONTENT: u8 = 8;
const HAS_FORMER_ID: u8 = 16;
const HAS_TERMS: u8 = 32;
const FORM_MAX: u8 =
    HAS_TERMS | HAS_FORMER_NAME | HAS_ANSWERED | HAS_FOLLOWS | HAS_CONTENT | HAS_FORMER_ID;

impl Encoded for ContentHash {
    fn put(&self, to: &mut impl Put) {
        to.put_u64_le(self.0.get());
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        NonZeroU64::new(from.u64_le()?).map(Self).ok_or_else(|| from.damaged("hash of entries"))
    }
}

impl Producer {
    fn form(&self) -> u8 {
        self.former_name.as_ref().map_or(0, |_| HAS_FORMER_NAME)
            | self.answered.map_or(0, |_| HAS_ANSWERED)
            | self.follows.map_or(0, |_| HAS_FOLLOWS)
            | self.content.map_or(0, |_| HAS_CONTENT)
            | self.former_id.as_ref().map_or(0, |_| HAS_FORMER_ID)
            | self.terms.as_ref().map_or(0, |_| HAS_TERMS)
    }

    fn put_rest(&self, to: &mut impl Put) {
        self.former_name.iter().for_each(|name| to.put_bytes(name));
        self.answered.into_iter().chain(self.follows).for_each(|number| to.put_number(number));
        self.content.iter().for_each(|content| content.put(to));
        self.former_id.iter().for_each(|id| to.put_bytes(id));
        self.terms.iter().for_each(|terms| terms.put(to));
    }

    fn read_rest(self, from: &mut Decoder, form: u8) -> Result<Self, Fault> {
        Ok(Self {
            former_name: (form & HAS_FORMER_NAME != 0).then(|| from.bytes()).transpose()?,
            answered: (form & HAS_ANSWERED != 0).then(|| from.number()).transpose()?,
            follows: (form & HAS_FOLLOWS != 0).then(|| from.number()).transpose()?,
            content: (form & HAS_CONTENT != 0).then(|| Encoded::read(from)).transpose()?,
            former_id: (form & HAS_FORMER_ID != 0)
                .then(|| from.bytes())
                .transpose()?
                .map(|id| id[..].into()),
            terms: (form & HAS_TERMS != 0).then(|| Encoded::read(from)).transpose()?,
            ..self
        })
    }
}

/// The encoding of a producer in joined appends, where the form byte follows the name and the id.
impl Encoded for Producer {
    fn put(&self, to: &mut impl Put) {
        to.put_bytes(&self.name);
        to.put_bytes(&self.id);
        to.put_u8(self.form());
        self.put_rest(to);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let producer = Self::new(from.bytes()?, from.bytes()?);
        let form = from.u8()?;
        if form > FORM_MAX {
            return Err(from.damaged("unknown form of joined producer"));
        }
        producer.read_rest(from, form)
    }
}

/// Writes the producer of an append that is not joined with others. The first byte is `first_form` plus the
/// producer's form.
fn put_producer(to: &mut impl Put, producer: &Producer, first_form: u8) {
    to.put_tagged(first_form + producer.form(), &[&producer.name, &producer.id]);
    producer.put_rest(to);
}

fn read_producer(from: &mut Decoder, form: u8) -> Result<Producer, Fault> {
    Producer::new(from.bytes()?, from.bytes()?).read_rest(from, form)
}

/// IFLAST is not included: it precedes the tag of the command.
impl Encoded for Add {
    fn put(&self, to: &mut impl Put) {
        to.put_bytes(&self.key);
        match self.id {
            AddId::Auto => match &self.producer {
                None => to.put_u8(1),
                Some(producer) => put_producer(to, producer, ADD_WITH_PRODUCER),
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
        to.put_texts(&self.fields);
        to.put_bool(self.must_exist);
        self.trim.put(to);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let key = from.bytes()?;
        let mut producer = None;
        let id = match from.u8()? {
            1 => AddId::Auto,
            form @ ADD_WITH_PRODUCER.. if form - ADD_WITH_PRODUCER <= FORM_MAX => {
                producer = Some(read_producer(from, form - ADD_WITH_PRODUCER)?);
                AddId::Auto
            }
            2 => AddId::Ms(from.number()?),
            3 => AddId::Exact(from.id()?),
            _ => return Err(from.damaged("unknown form of id")),
        };
        let fields = read_fields(from)?;
        let must_exist = from.bool()?;
        let trim = Encoded::read(from)?;
        Ok(Add { key, id, fields, must_exist, trim, producer, last_id: None })
    }
}

/// The names and values of a new entry.
pub(crate) fn read_fields(from: &mut Decoder) -> Result<Texts, Fault> {
    let fields = from.texts()?;
    if fields.count() == 0 || fields.count() % 2 != 0 {
        return Err(from.damaged("fields that are not pairs"));
    }
    Ok(fields)
}

impl Encoded for AddAll {
    fn put(&self, to: &mut impl Put) {
        to.put_bytes(&self.key);
        to.put_option(self.last_id, Put::put_id);
        match &self.producer {
            None => to.put_u8(ALL_WITHOUT_PRODUCER),
            Some(producer) => put_producer(to, producer, ALL_WITH_PRODUCER),
        }
        to.put_list(&self.entries, Put::put_texts);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        Ok(AddAll {
            key: from.bytes()?,
            last_id: from.option(Decoder::id)?,
            producer: match from.u8()? {
                ALL_WITHOUT_PRODUCER => None,
                form if form - ALL_WITH_PRODUCER <= FORM_MAX => {
                    Some(read_producer(from, form - ALL_WITH_PRODUCER)?)
                }
                _ => return Err(from.damaged("unknown form of producer")),
            },
            entries: from.list(read_fields)?,
        })
    }
}

/// The first byte of a trim says what the trim keeps. With DELREF or ACKED, it is preceded by
/// [`TRIM_REFERENCES`] and the encoded option.
const TRIM_NEWEST: u8 = 1;
const TRIM_FROM: u8 = 2;
const TRIM_REFERENCES: u8 = 40;

impl Encoded for Trim {
    fn put(&self, to: &mut impl Put) {
        if self.references != References::Keep {
            to.put_u8(TRIM_REFERENCES);
            self.references.put(to);
        }
        match self.keep {
            Keep::Newest(count) => {
                to.put_u8(TRIM_NEWEST);
                to.put_number(count);
            }
            Keep::From(id) => {
                to.put_u8(TRIM_FROM);
                to.put_id(id);
            }
        }
        to.put_bool(self.approximate);
        to.put_option(self.limit, Put::put_number);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let mut first = from.u8()?;
        let mut references = References::Keep;
        if first == TRIM_REFERENCES {
            references = References::read(from)?;
            first = from.u8()?;
            if references == References::Keep {
                return Err(from.damaged("a trim tagged for references keeps them"));
            }
        }
        let keep = match first {
            TRIM_NEWEST => Keep::Newest(from.number()?),
            TRIM_FROM => Keep::From(from.id()?),
            _ => return Err(from.damaged("unknown trim")),
        };
        Ok(Trim {
            keep,
            approximate: from.bool()?,
            limit: from.option(Decoder::number)?,
            references,
        })
    }
}

pub(super) fn put_nack(to: &mut impl Put, nack: &Nack) {
    if !nack.reason.is_empty() {
        to.put_tagged(Tag::NackWithReason, &[&nack.reason]);
        to.put_option(nack.delay_ms, Put::put_number);
    } else if let Some(delay_ms) = nack.delay_ms {
        to.put_tag(Tag::NackFor);
        to.put_number(delay_ms);
    }
    to.put_tagged(Tag::Nack, &[&nack.key, &nack.group]);
    nack.mode.put(to);
    to.put_list(&nack.ids, |to, id| to.put_id(*id));
    to.put_option(nack.deliveries, Put::put_number);
    to.put_bool(nack.force);
}

pub(super) fn read_nack(from: &mut Decoder) -> Result<Nack, Fault> {
    Ok(Nack {
        key: from.bytes()?,
        group: from.bytes()?,
        mode: NackMode::read(from)?,
        ids: from.list(Decoder::id)?,
        deliveries: from.option(Decoder::number)?,
        force: from.bool()?,
        reason: Bytes::new(),
        delay_ms: None,
    })
}

impl Encoded for Claim {
    fn put(&self, to: &mut impl Put) {
        to.put_bytes(&self.key);
        to.put_bytes(&self.group);
        to.put_bytes(&self.consumer);
        to.put_number(self.min_idle_ms);
        to.put_list(&self.ids, |to, id| to.put_id(*id));
        match self.delivered {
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
        to.put_option(self.deliveries, Put::put_number);
        to.put_bool(self.force);
        to.put_bool(self.just_id);
        to.put_option(self.last_id, Put::put_id);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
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
}

/// One byte of flags. Before format 18 it was the boolean for ADDMISSING.
impl Encoded for RedriveOptions {
    fn put(&self, to: &mut impl Put) {
        to.put_u8(u8::from(self.add_missing) | u8::from(self.afresh) << 1);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        match from.u8()? {
            flags @ ..4 => Ok(Self { add_missing: flags & 1 != 0, afresh: flags & 2 != 0 }),
            _ => Err(from.damaged("unknown options of a redrive")),
        }
    }
}

impl Encoded for Action {
    fn put(&self, to: &mut impl Put) {
        match self {
            Action::Ack => to.put_u8(1),
            Action::Retry { delay_ms, reason } if self.is_extended() => {
                to.put_tagged(6, &[reason]);
                to.put_option(*delay_ms, Put::put_number);
            }
            Action::Release { delay_ms, reason } if self.is_extended() => {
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
            Action::Complete(result) => {
                to.put_u8(8);
                result.put(to);
            }
            Action::Save(save) => {
                to.put_u8(9);
                save.put(to);
            }
            Action::Unsent => to.put_u8(10),
        }
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let form = from.u8()?;
        let action = match form {
            1 => Action::Ack,
            2 => Action::Retry { delay_ms: from.option(Decoder::number)?, reason: Bytes::new() },
            3 => Action::RELEASE,
            4 => Action::Extend,
            5 => Action::DeadLetter { reason: from.bytes()? },
            6 => Action::Retry { reason: from.bytes()?, delay_ms: from.option(Decoder::number)? },
            7 => Action::Release { reason: from.bytes()?, delay_ms: from.number()? },
            8 => Action::Complete(Encoded::read(from)?),
            9 => Action::Save(Encoded::read(from)?),
            10 => Action::Unsent,
            _ => return Err(from.damaged("unknown settlement")),
        };
        if matches!(form, 6 | 7) && !action.is_extended() {
            return Err(from.damaged("a settlement in its long form fits the short one"));
        }
        Ok(action)
    }
}

records! {
    ValueLimits { strings_bytes, collections_bytes }
}

/// Encodes the settings without `value_limits`. Those limits follow separately if the enclosing tag or version
/// says so.
impl Encoded for ShardSettings {
    fn put(&self, to: &mut impl Put) {
        self.numbers().into_iter().for_each(|number| to.put_number(number));
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        let mut numbers = [0; 5];
        for number in &mut numbers {
            *number = from.number()?;
        }
        Ok(ShardSettings::from_numbers(numbers))
    }
}
