//! Script lines for atomic appends and XEXTEND.

use bytes::Bytes;
use streams::Texts;
use streams::command::{AddAll, Command, Producer, SettlementCommand};

use super::Words;

impl Words {
    /// `iflast 5-0 idmp p 1 a=1 b=2`: each last word is an entry with one field.
    pub(super) fn add_all(&mut self, key: Bytes) -> Command {
        let last_id = self.after("iflast", Self::id);
        let producer = self.after("idmp", |it| Producer::new(it.bytes(), it.bytes()));
        let entries = self.0.drain(..).map(|word| Texts::of(word.split('='))).collect();
        Command::AddAll(AddAll { key, last_id, producer, entries })
    }

    /// `group consumer id...`.
    pub(super) fn extend(&mut self, key: Bytes) -> Command {
        Command::Settlement(SettlementCommand::Extend {
            key,
            group: self.bytes(),
            consumer: self.bytes(),
            ids: self.ids(),
        })
    }
}
