//! Recognises the errors for commands, scripts and databases that Redis has and Weir lacks, and reports them to
//! the node's status.

use dialect::protocol::error::{Echo, SyntaxError};
use dialect::protocol::refusal::NOT_DECLARED;
use streams::collection::CollectionRefusal;
use streams::error::{Refusal, StringRefusal};
use streams::reply::{Entry, Reply};
use streams::scripting::{Item, ScriptRefusal};

use super::clients::Client;
use super::port::PortState;

/// Clients send these to learn what a server has.
const PROBES: [&str; 1] = ["FT._LIST"];

const FOR_DATABASES: &str = "give the client database 0 and a prefix for its keys";
const FOR_SCRIPTS: &str = "change the script: docs/reference/scripts.md says what Weir runs";
const FOR_SIZES: &str =
    "send smaller values, or see docs/reference/limits.md for the limits that you can raise";
const FOR_KEYS: &str =
    "declare the key in KEYS: docs/reference/scripts.md says when a script may use other keys";

impl PortState {
    /// Records a client's use of something that Weir doesn't support, if `error` shows one. Unsupported
    /// subcommands count only for FUNCTION, which applications use. The others are probes, or come from an
    /// operator, who sees the error.
    pub(crate) fn note_if_unsupported(&self, client: &Client, error: &SyntaxError) {
        match error {
            SyntaxError::UnsupportedCommand { name, reason } => {
                let name = name.to_string().to_ascii_uppercase();
                if !PROBES.contains(&name.as_str()) {
                    self.note_unsupported(client, &format!("the command {name}"), reason);
                }
            }
            SyntaxError::UnsupportedSubcommand { container: "FUNCTION", reason, .. } => {
                self.note_unsupported(client, "the command FUNCTION", reason)
            }
            SyntaxError::SelectOther | SyntaxError::DbIndex => {
                self.note_unsupported(client, "a database other than 0", FOR_DATABASES)
            }
            SyntaxError::FlushOfOther => {
                self.note_unsupported(client, "FLUSHDB of another database", FOR_DATABASES)
            }
            SyntaxError::EntryTooBig { .. }
            | SyntaxError::MessageTooBig
            | SyntaxError::RequestTooBig { .. }
            | SyntaxError::StringsTooBig { .. }
            | SyntaxError::TransactionTooBig { .. } => self.note_too_large(client),
            SyntaxError::Compile(error) if error.is_invalid_lua() => {}
            SyntaxError::Compile(_)
            | SyntaxError::NotCallable { .. }
            | SyntaxError::SubcommandNotLiteral { .. } => {
                self.note_script(client, &error.to_string())
            }
            _ => {}
        }
    }

    /// Records unsupported usage that shows only in the reply after a script has run, such as access to an
    /// undeclared key. It complements [`PortState::note_if_unsupported`].
    pub(crate) fn note_unsupported_calls(&self, client: &Client, reply: &Reply<Entry>) {
        match reply {
            Reply::Transaction(steps) => {
                steps.iter().for_each(|step| self.note_unsupported_calls(client, step))
            }
            Reply::Refused(refusal) => self.note_limit(client, refusal),
            Reply::Script(items) | Reply::Publishing { items, .. } => {
                if let [Item::Error(text)] = &items[..]
                    && String::from_utf8_lossy(text).contains(NOT_DECLARED)
                {
                    self.note_undeclared_key(client);
                }
            }
            _ => {}
        }
    }

    fn note_undeclared_key(&self, client: &Client) {
        self.note_unsupported(client, "a script's use of an undeclared key", FOR_KEYS);
    }

    fn note_limit(&self, client: &Client, refusal: &Refusal) {
        match refusal {
            Refusal::Interrupted(limit) => self.note_limit(client, limit),
            Refusal::Script(ScriptRefusal::UndeclaredKey(_)) => self.note_undeclared_key(client),
            Refusal::String(StringRefusal::TooLong)
            | Refusal::Collection(CollectionRefusal::TooLong) => self.note_too_large(client),
            Refusal::Script(ScriptRefusal::OverBudget) => {
                self.note_script(client, "over its budget")
            }
            Refusal::Script(ScriptRefusal::OverLimit(error)) => {
                self.note_script(client, &Echo::new(error).to_string())
            }
            _ => {}
        }
    }

    fn note_too_large(&self, client: &Client) {
        self.note_unsupported(client, "a request that is too large", FOR_SIZES);
    }

    fn note_script(&self, client: &Client, error: &str) {
        let what = format!("a script ({})", error.trim_start_matches("ERR "));
        self.note_unsupported(client, &what, FOR_SCRIPTS);
    }

    /// Records that a client has used something unsupported. A client that has not logged in is ignored, so
    /// that it can't raise an alert.
    fn note_unsupported(&self, client: &Client, what: &str, advice: &'static str) {
        let info = client.info();
        if info.user.is_none() {
            return;
        }
        let who = match [&info.name, &info.library_name].into_iter().find(|it| !it.is_empty()) {
            Some(name) => format!("{} at {}", Echo::new(name.as_bytes()), client.address),
            None => format!("the client at {}", client.address),
        };
        self.options.unsupported.note(what.replace(char::is_control, " "), who, advice);
    }
}
