//! A set of commands, keys and channels. One selector must allow all parts of a request.

use streams::glob::{self, Case};

use crate::command::is_within;
use crate::request::{Object, Permission, Request};
use crate::rule::{AcceptsOther, InvalidRule, check_target, has_space};

/// A set of commands, keys and channels; empty by default.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selector {
    all_commands: bool,
    /// The command rules, as (whether the rule allows, the command or category that it names). The last rule
    /// that matches decides.
    commands: Vec<(bool, String)>,
    all_keys: bool,
    keys: Vec<(Vec<u8>, Permission)>,
    all_channels: bool,
    channels: Vec<Vec<u8>>,
}

impl Selector {
    pub(crate) fn everything() -> Self {
        Self { all_commands: true, all_keys: true, all_channels: true, ..Self::default() }
    }

    pub(crate) fn is_everything(&self) -> bool {
        self.all_commands && self.commands.is_empty() && self.all_keys && self.all_channels
    }

    pub(crate) fn apply(&mut self, rule: &[u8], accepts: AcceptsOther) -> Result<(), InvalidRule> {
        match &rule.to_ascii_lowercase()[..] {
            b"allkeys" | b"~*" => {
                self.all_keys = true;
                self.keys = Vec::new();
            }
            b"resetkeys" => {
                self.all_keys = false;
                self.keys = Vec::new();
            }
            b"allchannels" | b"&*" => {
                self.all_channels = true;
                self.channels = Vec::new();
            }
            b"resetchannels" => {
                self.all_channels = false;
                self.channels = Vec::new();
            }
            b"allcommands" | b"+@all" => {
                self.all_commands = true;
                self.commands = Vec::new();
            }
            b"nocommands" | b"-@all" => {
                self.all_commands = false;
                self.commands = Vec::new();
            }
            [b'~' | b'%', ..] if self.all_keys => return Err(InvalidRule::AfterAllKeys),
            [b'&', ..] if self.all_channels => return Err(InvalidRule::AfterAllChannels),
            [b'~' | b'%' | b'&', ..] if has_space(rule) => return Err(InvalidRule::Syntax),
            [b'~', ..] => self.add_keys(&rule[1..], Permission::BOTH),
            [b'%', rest @ ..] => {
                let flags = rest.split(|byte| *byte == b'~').next().unwrap_or_default();
                if flags.is_empty() || flags.iter().any(|flag| !b"rw".contains(flag)) {
                    return Err(InvalidRule::Syntax);
                }
                let permission =
                    Permission { read: flags.contains(&b'r'), write: flags.contains(&b'w') };
                self.add_keys(rule.get(flags.len() + 2..).unwrap_or_default(), permission);
            }
            [b'&', ..] if self.channels.iter().any(|known| *known == rule[1..]) => {}
            [b'&', ..] => self.channels.push(rule[1..].to_vec()),
            [sign @ (b'+' | b'-'), target @ ..] => {
                let allows = *sign == b'+';
                let target = String::from_utf8_lossy(target);
                check_target(&target, allows, accepts)?;
                self.commands.retain(|(_, earlier)| !is_within(earlier, &target));
                self.commands.push((allows, target.into_owned()));
            }
            _ => return Err(InvalidRule::Syntax),
        }
        Ok(())
    }

    fn add_keys(&mut self, pattern: &[u8], permission: Permission) {
        match self.keys.iter_mut().find(|(known, _)| known == pattern) {
            Some((_, known)) => *known = known.with(permission),
            None => self.keys.push((pattern.to_vec(), permission)),
        }
    }

    pub fn allows_command(&self, request: &Request<'_>) -> bool {
        let Request { command, first_argument, .. } = request;
        let is_first_argument = |(name, first): (&str, &str)| {
            name == command.name
                && first_argument.is_some_and(|it| it.eq_ignore_ascii_case(first.as_bytes()))
        };
        let matches = |target: &str| match target.strip_prefix('@') {
            Some(category) => command.categories.contains(&category),
            None => {
                is_within(command.name, target)
                    || command.relative == Some(target)
                    || target.split_once('|').is_some_and(is_first_argument)
            }
        };
        self.commands
            .iter()
            .rfind(|(_, target)| matches(target))
            .map_or(self.all_commands, |(allows, _)| *allows)
    }

    pub(crate) fn allows(&self, object: Object<'_>) -> bool {
        let matches = |pattern: &[u8], name| glob::matches(pattern, name, Case::Sensitive);
        match object {
            Object::Key(key, needed) => {
                self.all_keys || self.key_patterns(needed).any(|it| matches(it, key))
            }
            Object::AllKeys(needed) => self.key_patterns(needed).any(|it| it == b"*"),
            Object::Channel(name) => {
                self.all_channels || self.channels.iter().any(|it| matches(it, name))
            }
            Object::ChannelPattern(pattern) => {
                self.all_channels || self.channels.iter().any(|it| it == pattern)
            }
        }
    }

    /// The ACL rules that describe which commands this selector allows.
    pub fn command_rules(&self) -> Vec<Vec<u8>> {
        let rule = |allows: bool, target: &str| {
            format!("{}{target}", if allows { '+' } else { '-' }).into_bytes()
        };
        let others = self.commands.iter().map(|(allows, target)| rule(*allows, target));
        std::iter::once(rule(self.all_commands, "@all")).chain(others).collect()
    }

    /// The ACL rules that describe which keys this selector allows.
    pub fn key_rules(&self) -> Vec<Vec<u8>> {
        let rule = |(pattern, permission): &(Vec<u8>, Permission)| {
            let prefix: &[u8] = match *permission {
                Permission::READ => b"%R~",
                Permission::WRITE => b"%W~",
                // No pattern may follow `~*`, so the rules could not be applied again.
                _ if pattern == b"*" && self.keys.len() > 1 => b"%RW~",
                _ => b"~",
            };
            [prefix, pattern].concat()
        };
        self.keys.iter().map(rule).chain(self.all_keys.then(|| b"~*".to_vec())).collect()
    }

    /// The patterns of the keys on which the selector gives a permission.
    pub fn key_patterns(&self, needed: Permission) -> impl Iterator<Item = &[u8]> {
        let covering = self.keys.iter().filter(move |(_, given)| given.covers(needed));
        covering.map(|(pattern, _)| &pattern[..]).chain(self.all_keys.then_some(&b"*"[..]))
    }

    pub(crate) fn channel_patterns(&self) -> Vec<Vec<u8>> {
        if self.all_channels { vec![b"*".to_vec()] } else { self.channels.clone() }
    }

    /// The ACL rules that describe which channels this selector allows.
    pub fn channel_rules(&self) -> Vec<Vec<u8>> {
        self.channels
            .iter()
            .map(|pattern| [b"&", &pattern[..]].concat())
            .chain(self.all_channels.then(|| b"&*".to_vec()))
            .collect()
    }

    /// The rules that create this selector, in the order of ACL LIST.
    pub(crate) fn rules(&self) -> Vec<Vec<u8>> {
        let reset = Vec::from_iter((!self.all_channels).then(|| b"resetchannels".to_vec()));
        [self.key_rules(), reset, self.channel_rules(), self.command_rules()].concat()
    }
}
