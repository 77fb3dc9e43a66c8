//! The syntax of rules, and Redis's texts for invalid ones.

use crate::command::{CATEGORIES, Command, is_within};

/// The most bytes of a client's text that an error repeats.
const SHOWN_BYTES_MAX: usize = 128;

/// Why a user cannot be changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    #[error("Error in ACL SETUSER modifier '{rule}': {reason}")]
    Invalid { rule: String, reason: InvalidRule },
    #[error("Unmatched parenthesis in acl selector starting at '{0}'.")]
    Unmatched(String),
    #[error("Usernames can't contain spaces or null characters")]
    Name,
    #[error("The 'default' user cannot be removed")]
    Default,
    #[error("a user can have at most {0} bytes of rules")]
    TooLong(usize),
}

/// What is wrong with one rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidRule {
    #[error("Syntax error")]
    Syntax,
    #[error("Unknown command or category name in ACL")]
    UnknownTarget,
    #[error("Allowing first-arg of a subcommand is not supported")]
    ArgumentOfSubcommand,
    #[error(
        "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not \
         have any effect. Try 'resetkeys' to start with an empty list of patterns"
    )]
    AfterAllKeys,
    #[error(
        "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does \
         not have any effect. Try 'resetchannels' to start with an empty list of channels"
    )]
    AfterAllChannels,
    #[error(
        "The password hash must be exactly 64 characters and contain only lowercase hexadecimal \
         characters"
    )]
    BadHash,
    #[error("The password you are trying to remove from the user does not exist")]
    NoSuchPassword,
}

/// A callback that says whether an ACL rule may name a command that is not in Weir's command table.
pub(crate) type AcceptsOther = fn(&str) -> bool;

/// Checks that a user name has no white space and no zero byte.
///
/// # Errors
/// A user cannot have this name.
pub fn check_name(name: &[u8]) -> Result<(), RuleError> {
    if has_space(name) { Err(RuleError::Name) } else { Ok(()) }
}

/// Whether a rule must not be logged. An unknown word may be a password without its `>`.
pub fn is_secret(rule: &[u8]) -> bool {
    const WORDS: &str = "on off nopass reset resetpass allkeys resetkeys allchannels \
        resetchannels allcommands nocommands clearselectors";
    let is_public = |word: &[u8]| {
        word.first().is_none_or(|first| b"+-~%&)".contains(first))
            || WORDS.split(' ').any(|known| word.eq_ignore_ascii_case(known.as_bytes()))
    };
    !rule.split(|byte| byte.is_ascii_whitespace() || *byte == b'(').all(is_public)
}

pub(crate) fn has_space(text: &[u8]) -> bool {
    text.iter().any(|byte| matches!(byte, 0 | b'\t'..=b'\r' | b' '))
}

/// Makes a client's text fit for a one-line error message: shortens it, and replaces line ends by
/// spaces.
pub(crate) fn shown(text: &[u8]) -> String {
    String::from_utf8_lossy(&text[..text.len().min(SHOWN_BYTES_MAX)]).replace(['\r', '\n'], " ")
}

/// Groups the arguments of ACL SETUSER into rules: all arguments of one selector, from `(` to `)`, are
/// joined into one rule.
pub(crate) fn join_selectors(arguments: &[impl AsRef<[u8]>]) -> Result<Vec<Vec<u8>>, RuleError> {
    let mut rules = Vec::new();
    let mut arguments = arguments.iter().map(AsRef::as_ref);
    while let Some(first) = arguments.next() {
        let mut rule = first.to_vec();
        while rule.starts_with(b"(") && !rule.ends_with(b")") {
            rule.push(b' ');
            rule.extend(arguments.next().ok_or_else(|| RuleError::Unmatched(shown(first)))?);
        }
        rules.push(rule);
    }
    Ok(rules)
}

/// Checks what follows `+` or `-` in an ACL rule. It must be a category, a command, or a command with an
/// allowed first argument.
pub(crate) fn check_target(
    target: &str,
    allows: bool,
    accepts: AcceptsOther,
) -> Result<(), InvalidRule> {
    let is_known = |name: &str| Command::all().any(|it| is_within(it.name, name));
    let is_container =
        |name: &str| Command::all().any(|it| it.name != name && is_within(it.name, name));
    if has_space(target.as_bytes()) {
        return Err(InvalidRule::UnknownTarget);
    }
    if is_known(target)
        || accepts(target)
        || target.strip_prefix('@').is_some_and(|name| CATEGORIES.contains(&name))
    {
        return Ok(());
    }
    match target.rsplit_once('|').filter(|(command, _)| allows && is_known(command)) {
        Some((command, _)) if command.contains('|') => Err(InvalidRule::ArgumentOfSubcommand),
        Some((_, "")) => Err(InvalidRule::Syntax),
        Some((command, _)) if !is_container(command) => Ok(()),
        _ => Err(InvalidRule::UnknownTarget),
    }
}
