//! Changes the configuration files of a node that has run. Its other settings and the comments stay.

use std::path::{Path, PathBuf};

use toml_edit::{DocumentMut, Item, Table, TableLike, Value};

use super::nodes::NewNode;
use crate::command_error::CommandError;
use crate::commands::certs;
use crate::files;
use crate::local::files::{PORT_KEYS, address};

/// A configuration file, in memory.
pub(super) struct Edited {
    path: PathBuf,
    document: DocumentMut,
}

impl Edited {
    pub(super) fn read(path: &Path) -> Result<Self, CommandError> {
        let text = String::from_utf8_lossy(tls::without_mark(&files::read(path)?)).into_owned();
        let document = text.parse::<DocumentMut>().map_err(|error| {
            CommandError::request(format!("{}: {}", path.display(), error.message()))
        })?;
        Ok(Self { path: path.to_owned(), document })
    }

    pub(super) fn text(&self) -> String {
        self.document.to_string()
    }

    pub(super) fn has(&self, section: &str, key: &str) -> bool {
        self.document.get(section).is_some_and(|section| section.get(key).is_some())
    }

    /// The value of a key, if it is text.
    pub(super) fn get(&self, section: &str, key: &str) -> Option<&str> {
        self.document.get(section)?.get(key)?.as_str()
    }

    pub(super) fn set(
        &mut self,
        section: &str,
        key: &str,
        value: impl Into<Value>,
    ) -> Result<(), CommandError> {
        let item = self.document.entry(section).or_insert_with(|| Item::Table(Table::new()));
        let table = item.as_table_like_mut().ok_or_else(|| {
            CommandError::request(format!("{}: [{section}] is no section", self.path.display()))
        })?;
        set_keeping_comment(table, key, value.into());
        Ok(())
    }

    /// Gives a node its addresses in a `cluster.toml`. Returns whether the file lists it.
    pub(super) fn set_member(&mut self, node: &NewNode) -> bool {
        let is_own = |table: &&mut Table| {
            table.get("id").and_then(Item::as_integer) == i64::try_from(node.id).ok()
        };
        let members = self.document.get_mut("node").and_then(Item::as_array_of_tables_mut);
        let Some(own) = members.and_then(|all| all.iter_mut().find(is_own)) else { return false };
        for (key, port) in PORT_KEYS.into_iter().zip(node.port..=u16::MAX) {
            if own.contains_key(key) {
                set_keeping_comment(own, key, address(&node.host, port).into());
            }
        }
        true
    }

    /// Sets a node's new listen addresses and zone in its `node.toml`. Without `tls`, also sets
    /// `security.insecure` if other machines can reach the node.
    pub(super) fn set_place(&mut self, node: &NewNode, tls: bool) -> Result<(), CommandError> {
        for (key, port) in PORT_KEYS.into_iter().zip(node.port..=u16::MAX) {
            self.set("listen", key, address(node.listen_ip(), port))?;
        }
        if let Some(zone) = &node.zone {
            self.set("node", "zone", zone.as_str())?;
        }
        if !tls && node.is_remote() {
            self.set("security", "insecure", true)?;
        }
        Ok(())
    }

    /// Makes a `node.toml` name the certificates of `weir certs`, and require them.
    pub(super) fn require_tls(&mut self) -> Result<(), CommandError> {
        let settings: DocumentMut = certs::SETTINGS.parse().expect("the constant is TOML");
        for (key, file) in settings.iter().filter_map(|(key, it)| Some((key, it.as_str()?))) {
            self.set("security", key, file)?;
        }
        self.set("security", "require", true)
    }
}

fn set_keeping_comment(table: &mut dyn TableLike, key: &str, mut new: Value) {
    match table.get_mut(key).and_then(Item::as_value_mut) {
        Some(old) => {
            new.decor_mut().clone_from(old.decor());
            *old = new;
        }
        None => drop(table.insert(key, Item::Value(new))),
    }
}
