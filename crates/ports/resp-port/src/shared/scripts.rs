//! The scripts that clients have sent to this node, by their hashes. It is a cache: a client that
//! gets NOSCRIPT sends its script again.

use std::collections::BTreeMap;

use bytes::Bytes;
use dialect::protocol::callable::{self, Commands};
use dialect::protocol::error::SyntaxError;
use dialect::protocol::lock_script::{LockScript, hash};
use parking_lot::Mutex;
use script::{Access, Program};
use streams::scripting::Effect;

use crate::limits::{SCRIPTS_BYTES_MAX, SCRIPTS_MAX};

/// A script that is ready to run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Runnable {
    Lock(LockScript),
    Program {
        /// The compiled script, encoded.
        program: Bytes,
        /// The strongest effect of the commands that the script may call.
        effect: Effect,
        publishes: bool,
    },
}

impl Runnable {
    fn of_text(text: &[u8]) -> Result<Self, SyntaxError> {
        if let Some(lock_script) = LockScript::of_text(text) {
            return Ok(Self::Lock(lock_script));
        }
        Self::of_program(&script::compile(text)?)
    }

    pub(crate) fn of_program(program: &Program) -> Result<Self, SyntaxError> {
        let commands = callable::named_by(program)?;
        let effect = match program.access() {
            Access::ReadOnly => Effect::Reads,
            Access::ReadWrite => effect_of(program, &commands),
        };
        let publishes = program.computes_names() || commands.into_keys().any(callable::publishes);
        Ok(Self::Program { program: program.encode(), effect, publishes })
    }

    fn bytes(&self) -> usize {
        match self {
            Self::Lock(_) => 0,
            Self::Program { program, .. } => program.len(),
        }
    }
}

/// The strongest effect that a program's calls may have.
fn effect_of(program: &Program, named: &Commands) -> Effect {
    let of_named = named.values().map(|it| it.effect).max().unwrap_or(Effect::Reads);
    if program.computes_names() && of_named < Effect::Grows { Effect::Any } else { of_named }
}

/// The command with which a client sent a script. A client that has sent SCRIPT LOAD may rely on the
/// script in a pipeline, where it can't recover from NOSCRIPT, so scripts sent by EVAL are evicted
/// first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SentBy {
    Eval,
    Load,
}

#[derive(Debug, Default)]
pub(crate) struct Scripts(Mutex<Cache>);

impl Scripts {
    /// Remembers a script, and returns it with its hash. Fails if Weir can't run it.
    pub(crate) fn load(
        &self,
        text: &[u8],
        sent_by: SentBy,
    ) -> Result<(String, Runnable), SyntaxError> {
        let hash = hash(text);
        let known = self.0.lock().use_script(&hash, sent_by);
        if let Some(script) = known {
            return Ok((hash, script));
        }
        let script = Runnable::of_text(text)?;
        self.0.lock().insert(hash.clone(), script.clone(), sent_by);
        Ok((hash, script))
    }

    /// The script with this hash, ignoring case.
    pub(crate) fn find(&self, hash: &[u8]) -> Option<Runnable> {
        let hash = std::str::from_utf8(hash).ok()?.to_ascii_lowercase();
        let released = LockScript::of_hash(&hash).map(Runnable::Lock);
        released.or_else(|| self.0.lock().use_script(&hash, SentBy::Eval))
    }

    pub(crate) fn clear(&self) {
        *self.0.lock() = Cache::default();
    }
}

#[derive(Debug, Default)]
struct Cache {
    by_hash: BTreeMap<String, Cached>,
    /// The size of all programs.
    bytes: usize,
    /// A counter that grows whenever a script is inserted or used. It serves as the clock for `last_use`.
    uses: u64,
}

#[derive(Debug)]
struct Cached {
    script: Runnable,
    sent_by: SentBy,
    last_use: u64,
}

impl Cache {
    fn use_script(&mut self, hash: &str, sent_by: SentBy) -> Option<Runnable> {
        let cached = self.by_hash.get_mut(hash)?;
        self.uses += 1;
        cached.last_use = self.uses;
        cached.sent_by = cached.sent_by.max(sent_by);
        Some(cached.script.clone())
    }

    fn insert(&mut self, hash: String, script: Runnable, sent_by: SentBy) {
        // Another connection may have compiled it meanwhile.
        if self.use_script(&hash, sent_by).is_some() {
            return;
        }
        self.bytes += script.bytes();
        while (self.by_hash.len() >= SCRIPTS_MAX || self.bytes > SCRIPTS_BYTES_MAX)
            && let Some(forgotten) = self.take_least_wanted()
        {
            self.bytes -= forgotten.script.bytes();
        }
        self.uses += 1;
        self.by_hash.insert(hash, Cached { script, sent_by, last_use: self.uses });
    }

    fn take_least_wanted(&mut self) -> Option<Cached> {
        let (hash, _) = self.by_hash.iter().min_by_key(|(_, it)| (it.sent_by, it.last_use))?;
        self.by_hash.remove(&hash.clone())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(scripts: &Scripts, number: usize, sent_by: SentBy) -> String {
        scripts.load(format!("return {number}").as_bytes(), sent_by).unwrap().0
    }

    #[test]
    fn a_flood_of_evaluated_scripts_displaces_no_loaded_one_and_none_in_use() {
        let scripts = Scripts::default();
        let loaded = load(&scripts, 0, SentBy::Load);
        let used = load(&scripts, 1, SentBy::Eval);
        let unused = load(&scripts, 2, SentBy::Eval);
        for number in 3..SCRIPTS_MAX + 10 {
            load(&scripts, number, SentBy::Eval);
            assert!(scripts.find(used.as_bytes()).is_some());
        }
        assert!(scripts.find(loaded.as_bytes()).is_some());
        assert!(scripts.find(unused.as_bytes()).is_none());
        assert_eq!(scripts.0.lock().by_hash.len(), SCRIPTS_MAX);
    }

    #[test]
    fn the_programs_of_the_cache_are_bounded_in_bytes() {
        let mut cache = Cache::default();
        let program = Bytes::from(vec![0; SCRIPTS_BYTES_MAX / 4]);
        for number in 0..10 {
            let script = Runnable::Program {
                program: program.clone(),
                effect: Effect::Reads,
                publishes: false,
            };
            cache.insert(number.to_string(), script, SentBy::Load);
        }
        assert_eq!(Vec::from_iter(cache.by_hash.keys()), ["6", "7", "8", "9"]);
        assert_eq!(cache.bytes, SCRIPTS_BYTES_MAX);
    }
}
