//! The options with which CLIENT LIST and CLIENT KILL select connections.

use std::collections::BTreeSet;

use bytes::Bytes;
use dialect::protocol::arguments::is_word;
use dialect::protocol::error::{Echo, SyntaxError};
use port_common::access::Access;

use crate::shared::clients::{Client, ClientKind};

/// Conditions on a connection; those that are `None` always hold.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Filter {
    ids: Option<BTreeSet<u64>>,
    /// `Some(None)` is a type that Redis knows and Weir doesn't have: it matches no connection.
    kind: Option<Option<ClientKind>>,
    address: Option<Bytes>,
    local_address: Option<Bytes>,
    /// The connection is at least this old.
    age_s_min: Option<u64>,
    user: Option<Bytes>,
}

impl Filter {
    /// Parses the options of CLIENT LIST.
    pub(super) fn of_list(options: &[Bytes]) -> Result<Self, SyntaxError> {
        match options {
            [] => Ok(Self::default()),
            [option, name] if is_word(option, "TYPE") => {
                Ok(Self { kind: Some(kind(name)?), ..Self::default() })
            }
            [option, ids @ ..] if is_word(option, "ID") && !ids.is_empty() => {
                let id = |given: &Bytes| positive(given).ok_or(SyntaxError::ClientId);
                let ids = ids.iter().map(id).collect::<Result<_, _>>()?;
                Ok(Self { ids: Some(ids), ..Self::default() })
            }
            _ => Err(SyntaxError::Syntax),
        }
    }

    /// CLIENT KILL with only an address.
    pub(super) fn of_address(address: &Bytes) -> Self {
        Self { address: Some(address.clone()), ..Self::default() }
    }

    /// Parses the options of CLIENT KILL. The flag tells whether to spare the connection that sent
    /// it.
    pub(super) fn of_kill(options: &[Bytes], access: &Access) -> Result<(Self, bool), SyntaxError> {
        let mut filter = Self::default();
        let mut skip_me = true;
        let (pairs, rest) = options.as_chunks::<2>();
        if !rest.is_empty() {
            return Err(SyntaxError::Syntax);
        }
        for [option, value] in pairs {
            match option {
                it if is_word(it, "ID") => {
                    filter.ids = Some([positive(value).ok_or(SyntaxError::KillId)?].into());
                }
                it if is_word(it, "TYPE") => filter.kind = Some(kind(value)?),
                it if is_word(it, "ADDR") => filter.address = Some(value.clone()),
                it if is_word(it, "LADDR") => filter.local_address = Some(value.clone()),
                it if is_word(it, "USER") && access.find(value).is_some() => {
                    filter.user = Some(value.clone())
                }
                it if is_word(it, "USER") => {
                    return Err(SyntaxError::NoSuchUser(Echo::new(value)));
                }
                it if is_word(it, "MAXAGE") => {
                    let age = resp::signed(value).ok_or(SyntaxError::MaxAgeNotInteger)?;
                    let age = u64::try_from(age).ok().filter(|age| *age > 0);
                    filter.age_s_min = Some(age.ok_or(SyntaxError::MaxAgeNotPositive)?);
                }
                it if is_word(it, "SKIPME") && is_word(value, "YES") => skip_me = true,
                it if is_word(it, "SKIPME") && is_word(value, "NO") => skip_me = false,
                _ => return Err(SyntaxError::Syntax),
            }
        }
        Ok((filter, skip_me))
    }

    pub(super) fn matches(&self, client: &Client, now_ms: u64) -> bool {
        let is = |wanted: &Option<Bytes>, address: std::net::SocketAddr| {
            wanted.as_ref().is_none_or(|wanted| *wanted == address.to_string())
        };
        self.ids.as_ref().is_none_or(|ids| ids.contains(&client.id))
            && self.kind.is_none_or(|kind| kind == Some(client.kind()))
            && self.user.as_ref().is_none_or(|user| *user == client.user())
            && is(&self.address, client.address)
            && is(&self.local_address, client.local_address)
            && self.age_s_min.is_none_or(|age| client.age_s(now_ms) >= age)
    }
}

fn positive(given: &Bytes) -> Option<u64> {
    resp::signed(given).and_then(|id| u64::try_from(id).ok()).filter(|id| *id > 0)
}

/// Parses a client type. The types of replication connections become `None`.
fn kind(name: &Bytes) -> Result<Option<ClientKind>, SyntaxError> {
    match name {
        it if is_word(it, "NORMAL") => Ok(Some(ClientKind::Normal)),
        it if is_word(it, "PUBSUB") => Ok(Some(ClientKind::PubSub)),
        it if ["MASTER", "REPLICA", "SLAVE"].iter().any(|known| is_word(it, known)) => Ok(None),
        it => Err(SyntaxError::ClientType(Echo::new(it))),
    }
}
