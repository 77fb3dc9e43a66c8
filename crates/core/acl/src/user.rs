//! An ACL user: its passwords and selectors. A user is stored as the rules that create it, one per line.
//! A first line `password-file` says that its passwords are those in the node's password file.

use sha2::{Digest, Sha256};
use subtle::{Choice, ConstantTimeEq};

use crate::command::Command;
use crate::request::{Denial, Object, Permission, Request};
use crate::rule::{AcceptsOther, InvalidRule, RuleError, join_selectors, shown};
use crate::selector::Selector;

const FILE_LINE: &[u8] = b"password-file\n";

/// Maximum size of a user's rules, enough for a few hundred patterns. It is limited because each request of the
/// user may be compared with all patterns.
const RULES_BYTES_MAX: usize = 16 << 10;

/// The length of a SHA-256 hash in hexadecimal digits.
const HASH_DIGITS: usize = 64;

/// An ACL user: its passwords and permissions. A new user is disabled and may do nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    is_on: bool,
    needs_no_password: bool,
    /// SHA-256 in hexadecimal digits.
    hashes: Vec<Vec<u8>>,
    /// Whether the user's passwords come from the node's password file. False once an ACL rule has changed
    /// them.
    follows_file: bool,
    /// A flag for Redis's RESTORE. It has no effect, and is only reported if a rule has set it.
    sanitize: Option<&'static str>,
    root: Selector,
    selectors: Vec<Selector>,
}

impl User {
    /// The user `default` before any change.
    pub fn initial() -> Self {
        Self { is_on: true, follows_file: true, root: Selector::everything(), ..Self::default() }
    }

    /// A copy of this user with the `passwords` from the node's password file; with `None` (no file) it
    /// needs no password. A user whose passwords a rule has changed is copied as it is.
    #[must_use]
    pub fn with_file(&self, passwords: Option<&[Vec<u8>]>) -> Self {
        let mut user = self.clone();
        if user.follows_file {
            user.needs_no_password = passwords.is_none();
            user.hashes = passwords.unwrap_or_default().iter().map(|it| hash(it)).collect();
        }
        user
    }

    /// Whether a client with one of these passwords from the node's file is refused because a rule has
    /// given the user passwords of its own.
    pub fn ignores_file(&self, passwords: &[Vec<u8>]) -> bool {
        self.is_on && !passwords.iter().all(|password| self.admits(Some(password), || true))
    }

    /// Applies the rules of an ACL SETUSER and returns the changed user. `accepts` says whether a rule
    /// may name a command that Weir does not have.
    ///
    /// # Errors
    /// A rule is invalid.
    pub fn changed(
        mut self,
        rules: &[impl AsRef<[u8]>],
        accepts: AcceptsOther,
    ) -> Result<Self, RuleError> {
        check_size(rules.iter().map(|rule| rule.as_ref().len()).sum())?;
        for rule in join_selectors(rules)? {
            self.apply(&rule, accepts)
                .map_err(|reason| RuleError::Invalid { rule: shown(&rule), reason })?;
        }
        check_size(self.encode().len())?;
        Ok(self)
    }

    fn apply(&mut self, rule: &[u8], accepts: AcceptsOther) -> Result<(), InvalidRule> {
        match &rule.to_ascii_lowercase()[..] {
            b"" => {}
            b"on" => self.is_on = true,
            b"off" => self.is_on = false,
            b"reset" => *self = Self::default(),
            b"clearselectors" => self.selectors.clear(),
            b"sanitize-payload" => self.sanitize = Some("sanitize-payload"),
            b"skip-sanitize-payload" => self.sanitize = Some("skip-sanitize-payload"),
            word @ (b"nopass" | b"resetpass") => {
                self.needs_no_password = word == b"nopass";
                self.follows_file = false;
                self.hashes.clear();
            }
            [sign @ (b'>' | b'<'), ..] => self.change_password(*sign == b'>', hash(&rule[1..]))?,
            [sign @ (b'#' | b'!'), ..] => {
                let hash = &rule[1..];
                if hash.len() != HASH_DIGITS
                    || !hash.iter().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'))
                {
                    return Err(InvalidRule::BadHash);
                }
                self.change_password(*sign == b'#', hash.to_vec())?;
            }
            [b'(', .., b')'] => {
                let mut selector = Selector::default();
                let rules = rule[1..rule.len() - 1].split(u8::is_ascii_whitespace);
                for rule in rules.filter(|rule| !rule.is_empty()) {
                    selector.apply(rule, accepts)?;
                }
                self.selectors.push(selector);
            }
            _ => self.root.apply(rule, accepts)?,
        }
        Ok(())
    }

    fn change_password(&mut self, adds: bool, hash: Vec<u8>) -> Result<(), InvalidRule> {
        match (adds, self.hashes.contains(&hash)) {
            (true, true) => {}
            (true, false) => self.hashes.push(hash),
            (false, true) => self.hashes.retain(|known| *known != hash),
            (false, false) => return Err(InvalidRule::NoSuchPassword),
        }
        self.needs_no_password = false;
        self.follows_file = false;
        Ok(())
    }

    /// Whether a client with this password, or with none, may act as this user. The time taken does
    /// not depend on which password matches.
    pub fn admits(&self, password: Option<&[u8]>, file_admits: impl FnOnce() -> bool) -> bool {
        if self.follows_file {
            return file_admits() && self.is_on;
        }
        let matches = |given: Vec<u8>| {
            self.hashes.iter().fold(Choice::from(0), |found, it| found | it.ct_eq(&given)).into()
        };
        (self.needs_no_password || password.map(hash).is_some_and(matches)) && self.is_on
    }

    /// If this user has `nopass`, replaces that with the passwords of `other`. Any other user is returned unchanged.
    #[must_use]
    pub fn or_passwords_of(self, other: &Self) -> Self {
        if !self.needs_no_password {
            return self;
        }
        let Self { needs_no_password, follows_file, .. } = *other;
        Self { needs_no_password, follows_file, hashes: other.hashes.clone(), ..self }
    }

    /// The hashes of the user's passwords. A user with `nopass` has one empty hash.
    pub fn login_hashes(&self) -> impl Iterator<Item = &[u8]> {
        self.hashes.iter().map(Vec::as_slice).chain(self.needs_no_password.then_some(&[][..]))
    }

    /// The hash among [`User::login_hashes`] that admits a client with this password.
    pub fn login_hash_of(&self, password: &[u8]) -> Vec<u8> {
        if self.needs_no_password { Vec::new() } else { hash(password) }
    }

    /// False after the rule `off`.
    pub fn is_on(&self) -> bool {
        self.is_on
    }

    /// Whether this user is allowed every request, so that its requests need no permission check.
    pub fn may_do_everything(&self) -> bool {
        self.root.is_everything()
    }

    /// Checks that one of the user's selectors allows the request's command and all its keys and
    /// channels.
    ///
    /// # Errors
    /// No selector allows the request. The denial is that of the selector that allows the most of
    /// it.
    pub fn check(&self, request: &Request<'_>) -> Result<(), Denial> {
        let mut denied = None;
        for selector in self.selectors().filter(|selector| selector.allows_command(request)) {
            let Some(at) = request.objects.iter().position(|object| !selector.allows(*object))
            else {
                return Ok(());
            };
            denied = denied.max(Some(at));
        }
        Err(match denied.map(|at| request.objects[at]) {
            None => Denial::Command(request.command.name),
            Some(Object::Key(key, _)) => Denial::Key(key.to_vec()),
            Some(Object::AllKeys(_)) => Denial::Key(b"*".to_vec()),
            Some(Object::Channel(name) | Object::ChannelPattern(name)) => {
                Denial::Channel(name.to_vec())
            }
        })
    }

    /// Whether any selector allows a key or channel, with whichever command.
    pub fn allows(&self, object: Object<'_>) -> bool {
        self.selectors().any(|selector| selector.allows(object))
    }

    /// The least key from `from` on that may match one of the user's patterns, in byte order. A list need not look at the
    /// keys before it.
    pub fn first_key_from<'a>(&'a self, from: &'a [u8]) -> Option<&'a [u8]> {
        let patterns = self.selectors().flat_map(|it| it.key_patterns(Permission::ANY));
        let beginnings = patterns.filter_map(|it| it.split(|byte| b"*?[\\".contains(byte)).next());
        beginnings.filter(|it| *it > from || from.starts_with(it)).map(|it| it.max(from)).min()
    }

    /// Whether the user's rules name any key or channel.
    pub fn has_patterns(&self) -> bool {
        self.selectors().any(|it| !it.key_rules().is_empty() || !it.channel_rules().is_empty())
    }

    /// The patterns of the channels that the user may use with all of these commands.
    pub fn channel_patterns(&self, commands: &[&'static Command]) -> Vec<Vec<u8>> {
        let allows_all = |selector: &&Selector| {
            let request = |command| Request { command, first_argument: None, objects: Vec::new() };
            commands.iter().all(|command| selector.allows_command(&request(command)))
        };
        self.selectors().filter(allows_all).flat_map(Selector::channel_patterns).collect()
    }

    /// The user's sets of permissions: first the root selector, then the selectors given in parentheses.
    pub fn selectors(&self) -> impl Iterator<Item = &Selector> {
        std::iter::once(&self.root).chain(&self.selectors)
    }

    /// The flags, as ACL GETUSER lists them.
    pub fn flags(&self) -> Vec<&'static str> {
        [
            Some(if self.is_on { "on" } else { "off" }),
            self.needs_no_password.then_some("nopass"),
            self.sanitize,
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    /// The hashes of the passwords that ACL rules have set. Passwords from the node's password file are
    /// never shown.
    pub fn hashes(&self) -> &[Vec<u8>] {
        if self.follows_file { &[] } else { &self.hashes }
    }

    /// The rules that create this user, in the order of ACL LIST.
    pub fn rules(&self) -> Vec<Vec<u8>> {
        let flags = self.flags().into_iter().map(Vec::from);
        let hashes = self.hashes().iter().map(|hash| [b"#", &hash[..]].concat());
        let selectors =
            self.selectors.iter().map(|it| [b"(", &it.rules().join(&b' ')[..], b")"].concat());
        flags.chain(hashes).chain(self.root.rules()).chain(selectors).collect()
    }

    /// Encodes the user for storage, as the ACL rules that create it, one per line.
    pub fn encode(&self) -> Vec<u8> {
        let first = if self.follows_file { FILE_LINE } else { b"" };
        [first, &self.with_file(Some(&[])).rules().join(&b'\n')].concat()
    }

    /// Decodes a stored user. Its rules may name commands that only a later version of Weir has.
    ///
    /// # Errors
    /// A rule is invalid.
    pub fn decode(bytes: &[u8]) -> Result<Self, RuleError> {
        let rest = bytes.strip_prefix(FILE_LINE);
        let rules: Vec<&[u8]> = rest.unwrap_or(bytes).split(|byte| *byte == b'\n').collect();
        Self { follows_file: rest.is_some(), ..Self::default() }.changed(&rules, |_| true)
    }
}

fn check_size(rules_bytes: usize) -> Result<(), RuleError> {
    if rules_bytes > RULES_BYTES_MAX {
        return Err(RuleError::TooLong(RULES_BYTES_MAX));
    }
    Ok(())
}

fn hash(password: &[u8]) -> Vec<u8> {
    format!("{:x}", Sha256::digest(password)).into_bytes()
}
