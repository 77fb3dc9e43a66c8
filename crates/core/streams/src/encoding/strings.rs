//! Commands on strings as bytes. A cluster's log has them only from format 7 on.

use crate::api::error::Fault;
use crate::api::string::{Condition, Expiry, Extension, SetReply, StringAttribute, StringCommand};

use super::encoded::{Encoded, numbered};
use super::primitives::{Decoder, Put};

numbered! {
    StringCommand, "unknown command on strings" {
        1 => Set { pairs, condition, expiry, reply },
        2 => GetExpire { key, expiry },
        3 => GetDelete { key },
        4 => Append { key, suffix },
        5 => Increment { key, by },
        6 => DeleteIf { key, condition },
        7 => Unlock { keys, owner },
        8 => ExtendLock { key, owner, ms, extension },
        9 => LockLifetime { key, owner },
    }
    Condition, "unknown condition" {
        0 => Always,
        1 => Missing,
        2 => Exists,
        3 => Equal(value),
        4 => NotEqual(value),
        5 => DigestEqual(digest),
        6 => DigestNotEqual(digest),
    }
    Expiry, "unknown expiry" {
        0 => Keep,
        1 => Remove,
        2 => Set(time),
    }
    Extension, "unknown Extension" {
        0 => Set,
        1 => Replace,
        2 => Add,
        3 => Shorten,
    }
    SetReply, "unknown SetReply" {
        0 => Ok,
        1 => Previous,
        2 => Flag,
        3 => Count,
    }
    StringAttribute, "unknown StringAttribute" {
        0 => Value,
        1 => Length,
        2 => Digest,
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::api::command::Command;

    #[test]
    fn shortening_a_lock_has_these_bytes() {
        let command = Command::String(StringCommand::ExtendLock {
            key: "a".into(),
            owner: "1".into(),
            ms: -3,
            extension: Extension::Shorten,
        });
        assert_eq!(command.encode(), b"\x01\x50\x08\x01a\x011\x05\x03"[..]);
        assert_eq!(Command::decode(&command.encode()), Ok(command));
    }
}
