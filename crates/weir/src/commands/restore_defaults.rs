//! The defaults of a cluster's key prefixes apply to a restored stream at once, and may remove what
//! was just restored.

use backup::Manifest;
use weir_client::{Client, Defaults, Error};

use super::stream::defaults::{has_limits, in_force};
use crate::command_error::CommandError;
use crate::out::{self, word};

/// The cluster's defaults. A cluster with an earlier format has none.
pub(super) async fn read(client: &Client) -> Result<Vec<Defaults>, Error> {
    match client.defaults().await {
        Err(Error::Refused(_)) => Ok(Vec::new()),
        Err(error @ Error::Denied(_)) => {
            out::note(format!("defaults may remove restored entries, and cannot be read: {error}"));
            Ok(Vec::new())
        }
        read => read,
    }
}

/// A copy under another name is meant to stay as it is, so no limit may apply to it.
pub(super) fn check_new_name(defaults: &[Defaults], name: &str) -> Result<(), CommandError> {
    let Some(found) = in_force(defaults, name.as_bytes()).filter(|it| has_limits(it)) else {
        return Ok(());
    };
    let prefix = word(&found.prefix);
    let name = word(name.as_bytes());
    Err(CommandError::request(format!(
        "the defaults of the prefix {prefix} would remove entries from {name}, so nothing was \
         restored. Choose another name, or exempt this one first with: XDEFAULTS SET {name}"
    )))
}

/// The limits that apply to a key in this cluster, under a prefix that had none in the backup.
pub(super) fn new_limits<'a>(
    defaults: &'a [Defaults],
    manifest: &Manifest,
    key: &[u8],
) -> Option<&'a Defaults> {
    let is_new = |found: &&Defaults| manifest.defaults.iter().all(|it| it.0 != found.prefix);
    in_force(defaults, key).filter(|found| has_limits(found)).filter(is_new)
}
