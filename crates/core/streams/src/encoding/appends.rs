//! Joined appends as bytes: their keys, their shared buffer, and the options of each unless all are plain.

use crate::api::command::{AddOptions, Appends};
use crate::api::error::Fault;

use super::encoded::{Encoded, records};
use super::primitives::{Decoder, Put};
use super::tags::CommandTag as Tag;

records! {
    AddOptions { trim, producer, is_damaged }
}

pub(super) fn put_appends(to: &mut impl Put, appends: &Appends) {
    let options = appends.options();
    to.put_tag(if options.is_empty() { Tag::AddEach } else { Tag::AddEachWithOptions });
    to.put_list(appends.keys(), |to, key| key.put(to));
    to.put_bytes(appends.encoded());
    options.iter().for_each(|options| options.put(to));
}

pub(super) fn read_appends(from: &mut Decoder) -> Result<Appends, Fault> {
    // Not `Decoder::list`, which would allocate even for a single key.
    let keys = (0..from.number()?).map(|_| from.bytes()).collect::<Result<_, _>>()?;
    Appends::of_encoded(keys, from.bytes()?).ok_or_else(|| from.damaged("appends"))
}

pub(super) fn read_appends_with_options(from: &mut Decoder) -> Result<Appends, Fault> {
    let appends = read_appends(from)?;
    let mut options = Vec::with_capacity(appends.count());
    for _ in 0..appends.count() {
        options.push(AddOptions::read(from)?);
    }
    if options.iter().all(AddOptions::is_plain) {
        return Err(from.damaged("appends that are tagged for options have none"));
    }
    Ok(appends.with_options(options))
}
