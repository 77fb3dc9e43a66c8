//! Commands as bytes: a tag, then the fields in the order of the type.

use bytes::Bytes;

use super::restore::{put_piece, read_restore};
use crate::api::command::{
    Add, AddId, AutoClaim, Claim, Command, Delivered, Keep, Nack, NackMode, Producer, References,
    Step, Transaction, Trim,
};
use crate::api::error::Fault;

use super::deliveries;
use super::keys;
use super::policies;
use super::primitives::{Put, Reader};
use super::query::{put_query, read_query};
use super::reads::{
    put_start, put_tagged_read, read_group_read, read_limited_group_read, read_start,
};
use super::split::{put_split, read_split};
use super::strings;

const VERSION: u8 = 1;

/// The first byte of a command. A number is never reused; `keys` has those from 60 to 79,
/// `policies` those from 100 on, `deliveries` those from 120 on.
pub(super) mod tag {
    pub(super) const ADD: u8 = 1;
    pub(super) const TRIM: u8 = 2;
    pub(super) const DELETE: u8 = 3;
    pub(super) const SET_ID: u8 = 4;
    pub(super) const GROUP_CREATE: u8 = 5;
    pub(super) const GROUP_SET_ID: u8 = 6;
    pub(super) const GROUP_DESTROY: u8 = 7;
    pub(super) const CONSUMER_CREATE: u8 = 8;
    pub(super) const CONSUMER_DELETE: u8 = 9;
    pub(super) const READ_GROUP: u8 = 10;
    pub(super) const ACK: u8 = 11;
    pub(super) const CLAIM: u8 = 12;
    pub(super) const AUTO_CLAIM: u8 = 13;
    pub(super) const REMOVE: u8 = 14;
    pub(super) const VOID: u8 = 15;
    pub(super) const MISPLACED: u8 = 16;
    pub(super) const SPLIT: u8 = 17;
    pub(super) const READ_GROUP_LIMITED: u8 = 40;
    pub(super) const DELETE_WITH: u8 = 41;
    pub(super) const ACK_DELETE: u8 = 42;
    pub(super) const NACK: u8 = 43;
    pub(super) const CONFIGURE: u8 = 44;
    pub(crate) const TRANSACTION: u8 = 67;
    pub(super) const STRING: u8 = 80;
    pub(super) const RESTORE: u8 = 126;
}

impl Command {
    /// Encodes the command.
    pub fn encode(&self) -> Bytes {
        let mut buffer = vec![VERSION];
        put_command(&mut buffer, self);
        Bytes::from(buffer)
    }

    /// Decodes the result of [`Command::encode`]; any other bytes are a [`Fault`].
    pub fn decode(bytes: &Bytes) -> Result<Self, Fault> {
        Reader::decode(bytes, "command", VERSION, read_command)
    }
}

pub(super) fn put_command(to: &mut Vec<u8>, command: &Command) {
    match command {
        Command::Add(add) => put_add(to, add),
        Command::Configure { key, duration_ms, ids_max } => {
            to.put_tagged(tag::CONFIGURE, &[key]);
            to.put_option(*duration_ms, Put::put_number);
            to.put_option(*ids_max, Put::put_number);
        }
        Command::SetId { key, last_id, entries_added, max_deleted_id } => {
            to.put_u8(tag::SET_ID);
            to.put_bytes(key);
            to.put_id(*last_id);
            to.put_option(*entries_added, Put::put_number);
            to.put_option(*max_deleted_id, Put::put_id);
        }
        Command::GroupCreate { key, group, start, make_stream, entries_read } => {
            to.put_tagged(tag::GROUP_CREATE, &[key, group]);
            put_start(to, *start);
            to.put_bool(*make_stream);
            to.put_option(*entries_read, Put::put_number);
        }
        Command::GroupSetId { key, group, start, entries_read } => {
            to.put_tagged(tag::GROUP_SET_ID, &[key, group]);
            put_start(to, *start);
            to.put_option(*entries_read, Put::put_number);
        }
        Command::GroupDestroy { key, group } => to.put_tagged(tag::GROUP_DESTROY, &[key, group]),
        Command::ConsumerCreate { key, group, consumer } => {
            to.put_tagged(tag::CONSUMER_CREATE, &[key, group, consumer]);
        }
        Command::ConsumerDelete { key, group, consumer } => {
            to.put_tagged(tag::CONSUMER_DELETE, &[key, group, consumer]);
        }
        Command::ReadGroup(read) => {
            put_tagged_read(to, read, tag::READ_GROUP, tag::READ_GROUP_LIMITED);
        }
        Command::Ack { key, group, ids } => {
            to.put_tagged(tag::ACK, &[key, group]);
            to.put_list(ids, |to, id| to.put_id(*id));
        }
        Command::Nack(nack) => put_nack(to, nack),
        Command::Claim(claim) => put_claim(to, claim),
        Command::AutoClaim(claim) => {
            to.put_tagged(tag::AUTO_CLAIM, &[&claim.key, &claim.group, &claim.consumer]);
            to.put_number(claim.min_idle_ms);
            to.put_id(claim.start);
            to.put_number(claim.count);
            to.put_bool(claim.just_id);
        }
        Command::Transaction(transaction) => put_transaction(to, transaction),
        Command::String(command) => {
            to.put_u8(tag::STRING);
            strings::put_command(to, command);
        }
        Command::Void => to.put_u8(tag::VOID),
        Command::Misplaced => to.put_u8(tag::MISPLACED),
        _ => put_deletion(to, command),
    }
}

/// Commands that remove entries or streams; `keys` has the rest.
fn put_deletion(to: &mut Vec<u8>, command: &Command) {
    match command {
        Command::Trim { key, trim } => {
            to.put_u8(tag::TRIM);
            to.put_bytes(key);
            put_trim(to, trim);
        }
        Command::Delete { key, ids } => {
            to.put_u8(tag::DELETE);
            to.put_bytes(key);
            to.put_list(ids, |to, id| to.put_id(*id));
        }
        Command::DeleteWith { key, ids, references } => {
            to.put_tagged(tag::DELETE_WITH, &[key]);
            to.put_list(ids, |to, id| to.put_id(*id));
            put_references(to, *references);
        }
        Command::AckDelete { key, group, ids, references } => {
            to.put_tagged(tag::ACK_DELETE, &[key, group]);
            to.put_list(ids, |to, id| to.put_id(*id));
            put_references(to, *references);
        }
        Command::Remove { keys } => {
            to.put_u8(tag::REMOVE);
            to.put_list(keys, |to, key| to.put_bytes(key));
        }
        _ if policies::put_command_of_policies(to, command) => {}
        Command::Split { number, step } => {
            to.put_u8(tag::SPLIT);
            put_split(to, *number, *step);
        }
        Command::Restore { attempt, piece } => {
            to.put_u8(tag::RESTORE);
            put_piece(to, *attempt, piece);
        }
        _ if deliveries::put_command(to, command) => {}
        _ => keys::put_command(to, command),
    }
}

pub(super) fn read_command(from: &mut Reader) -> Result<Command, Fault> {
    Ok(match from.u8()? {
        tag::ADD => Command::Add(read_add(from)?),
        tag::TRIM => Command::Trim { key: from.bytes()?, trim: read_trim(from)? },
        tag::DELETE => Command::Delete { key: from.bytes()?, ids: from.list(Reader::id)? },
        tag::SET_ID => Command::SetId {
            key: from.bytes()?,
            last_id: from.id()?,
            entries_added: from.option(Reader::number)?,
            max_deleted_id: from.option(Reader::id)?,
        },
        tag::GROUP_CREATE => Command::GroupCreate {
            key: from.bytes()?,
            group: from.bytes()?,
            start: read_start(from)?,
            make_stream: from.bool()?,
            entries_read: from.option(Reader::number)?,
        },
        tag::GROUP_SET_ID => Command::GroupSetId {
            key: from.bytes()?,
            group: from.bytes()?,
            start: read_start(from)?,
            entries_read: from.option(Reader::number)?,
        },
        tag::GROUP_DESTROY => Command::GroupDestroy { key: from.bytes()?, group: from.bytes()? },
        tag::CONSUMER_CREATE => Command::ConsumerCreate {
            key: from.bytes()?,
            group: from.bytes()?,
            consumer: from.bytes()?,
        },
        tag::CONSUMER_DELETE => Command::ConsumerDelete {
            key: from.bytes()?,
            group: from.bytes()?,
            consumer: from.bytes()?,
        },
        tag::READ_GROUP => Command::ReadGroup(read_group_read(from)?),
        tag::ACK => {
            Command::Ack { key: from.bytes()?, group: from.bytes()?, ids: from.list(Reader::id)? }
        }
        tag::CLAIM => Command::Claim(read_claim(from)?),
        tag::AUTO_CLAIM => Command::AutoClaim(AutoClaim {
            key: from.bytes()?,
            group: from.bytes()?,
            consumer: from.bytes()?,
            min_idle_ms: from.number()?,
            start: from.id()?,
            count: from.number()?,
            just_id: from.bool()?,
        }),
        tag::REMOVE => Command::Remove { keys: from.list(Reader::bytes)? },
        tag::VOID => Command::Void,
        tag::MISPLACED => Command::Misplaced,
        tag => return read_further_command(tag, from),
    })
}

fn read_further_command(tag: u8, from: &mut Reader) -> Result<Command, Fault> {
    Ok(match tag {
        tag::DELETE_WITH => Command::DeleteWith {
            key: from.bytes()?,
            ids: from.list(Reader::id)?,
            references: read_references(from)?,
        },
        tag::ACK_DELETE => Command::AckDelete {
            key: from.bytes()?,
            group: from.bytes()?,
            ids: from.list(Reader::id)?,
            references: read_references(from)?,
        },
        tag::CONFIGURE => Command::Configure {
            key: from.bytes()?,
            duration_ms: from.option(Reader::number)?,
            ids_max: from.option(Reader::number)?,
        },
        tag::NACK => Command::Nack(read_nack(from)?),
        tag::READ_GROUP_LIMITED => Command::ReadGroup(read_limited_group_read(from)?),
        tag::TRANSACTION => Command::Transaction(read_transaction(from)?),
        tag::STRING => Command::String(strings::read_command(from)?),
        tag::SPLIT => return read_split(from),
        tag::RESTORE => return read_restore(from),
        tag @ 120.. => return deliveries::read_command(tag, from),
        tag @ ..100 => return keys::read_command(tag, from),
        tag => return policies::read_command_of_policies(tag, from),
    })
}

/// The form of an automatic id with a producer's id (IDMP).
const ADD_IDEMPOTENT: u8 = 40;

pub(super) fn put_add(to: &mut Vec<u8>, add: &Add) {
    to.put_u8(tag::ADD);
    to.put_bytes(&add.key);
    match add.id {
        AddId::Auto => match &add.producer {
            None => to.put_u8(1),
            Some(producer) => to.put_tagged(ADD_IDEMPOTENT, &[&producer.name, &producer.id]),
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

fn read_add(from: &mut Reader) -> Result<Add, Fault> {
    let key = from.bytes()?;
    let mut producer = None;
    let id = match from.u8()? {
        1 => AddId::Auto,
        ADD_IDEMPOTENT => {
            producer = Some(Producer { name: from.bytes()?, id: from.bytes()? });
            AddId::Auto
        }
        2 => AddId::Ms(from.number()?),
        3 => AddId::Exact(from.id()?),
        _ => return Err(from.damaged("unknown form of id")),
    };
    let fields = from.texts()?;
    if fields.count() == 0 || fields.count() % 2 != 0 {
        return Err(from.damaged("fields that are not pairs"));
    }
    let (must_exist, trim) = (from.bool()?, from.option(read_trim)?);
    Ok(Add { key, id, fields, must_exist, trim, producer })
}

fn put_references(to: &mut Vec<u8>, references: References) {
    to.put_u8(match references {
        References::Keep => 1,
        References::Delete => 2,
        References::Acked => 3,
    });
}

fn read_references(from: &mut Reader) -> Result<References, Fault> {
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

fn put_trim(to: &mut Vec<u8>, trim: &Trim) {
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

fn read_trim(from: &mut Reader) -> Result<Trim, Fault> {
    let (mut first, mut references) = (from.u8()?, References::Keep);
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
    Ok(Trim { keep, approximate: from.bool()?, limit: from.option(Reader::number)?, references })
}

pub(super) fn put_nack(to: &mut Vec<u8>, nack: &Nack) {
    to.put_tagged(tag::NACK, &[&nack.key, &nack.group]);
    to.put_u8(match nack.mode {
        NackMode::Silent => 1,
        NackMode::Fail => 2,
        NackMode::Fatal => 3,
    });
    to.put_list(&nack.ids, |to, id| to.put_id(*id));
    to.put_option(nack.deliveries, Put::put_number);
    to.put_bool(nack.force);
}

fn read_nack(from: &mut Reader) -> Result<Nack, Fault> {
    Ok(Nack {
        key: from.bytes()?,
        group: from.bytes()?,
        mode: match from.u8()? {
            1 => NackMode::Silent,
            2 => NackMode::Fail,
            3 => NackMode::Fatal,
            _ => return Err(from.damaged("unknown mode of release")),
        },
        ids: from.list(Reader::id)?,
        deliveries: from.option(Reader::number)?,
        force: from.bool()?,
    })
}

fn put_claim(to: &mut Vec<u8>, claim: &Claim) {
    to.put_tagged(tag::CLAIM, &[&claim.key, &claim.group, &claim.consumer]);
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

fn read_claim(from: &mut Reader) -> Result<Claim, Fault> {
    Ok(Claim {
        key: from.bytes()?,
        group: from.bytes()?,
        consumer: from.bytes()?,
        min_idle_ms: from.number()?,
        ids: from.list(Reader::id)?,
        delivered: match from.u8()? {
            0 => None,
            1 => Some(Delivered::IdleMs(from.number()?)),
            2 => Some(Delivered::AtMs(from.number()?)),
            _ => return Err(from.damaged("unknown delivery time")),
        },
        deliveries: from.option(Reader::number)?,
        force: from.bool()?,
        just_id: from.bool()?,
        last_id: from.option(Reader::id)?,
    })
}

fn put_transaction(to: &mut Vec<u8>, transaction: &Transaction) {
    to.put_u8(tag::TRANSACTION);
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

fn read_transaction(from: &mut Reader) -> Result<Transaction, Fault> {
    Ok(Transaction {
        watched: from.list(|from| Ok((from.bytes()?, from.option(Reader::number)?)))?,
        steps: from.list(read_step)?,
    })
}

fn read_step(from: &mut Reader) -> Result<Step, Fault> {
    match from.u8()? {
        // Checked before it is read: the input must not decide how deep the recursion goes.
        1 if from.peek() == Some(tag::TRANSACTION) => {
            Err(from.damaged("transaction in a transaction"))
        }
        1 => read_command(from).map(Step::Command),
        2 => read_query(from).map(Step::Query),
        _ => Err(from.damaged("unknown step")),
    }
}
