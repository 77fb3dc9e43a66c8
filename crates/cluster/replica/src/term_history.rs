//! The last terms of a replica's applied log, which outlive the log entries. Two replicas whose term histories
//! disagree have different histories: Raft rules that out, unless a node has started from an old copy of
//! its data. Pure.
//!
//! ```text
//! term history   last log id, terms u8, each: term u64, first index u64, 0 | 1 + checksum u32
//! ```

use std::collections::VecDeque;

use base::sum::crc32c;
use bytes::{BufMut, BytesMut};

use crate::runtime::types::{DecodeError, FieldReader, LogId, encode_log_id, log_id};

/// The most terms that a history keeps; each checkpoint stores them. A history that ended more than this many
/// elections ago is not recognised.
const TERMS_MAX: u8 = 32;

/// What a replica knows of the log that it has applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TermHistory {
    last: Option<LogId>,
    /// The latest terms, in order and without a gap, up to the term of `last`. Empty if the beginning of that
    /// term is unknown.
    terms: VecDeque<Term>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Term {
    first: LogId,
    /// The checksum of the term's first proposal. A node that has lost its stored vote may elect a second
    /// leader in a term. The log entries of both leaders then have the same ids.
    checksum: Option<u32>,
}

impl TermHistory {
    /// The term history of a checkpoint that knows only its position.
    pub fn at(last: Option<LogId>) -> Self {
        Self { last, terms: VecDeque::new() }
    }

    /// The last log entry applied.
    pub fn last(&self) -> Option<LogId> {
        self.last
    }

    /// Adds the next log entry.
    pub fn add(&mut self, id: LogId, proposal: Option<&[u8]>) {
        if self.last.is_none_or(|last| term_of(last) != term_of(id)) {
            if self.terms.len() >= TERMS_MAX.into() {
                self.terms.pop_front();
            }
            self.terms.push_back(Term { first: id, checksum: None });
        }
        if let Some(term) = self.terms.back_mut() {
            term.checksum = term.checksum.or_else(|| proposal.map(crc32c));
        }
        self.last = Some(id);
    }

    /// Whether the log id `id` contradicts the applied log entries: no Raft log could contain both.
    pub fn excludes(&self, id: LogId) -> bool {
        let Some(last) = self.last else { return false };
        if id.index > last.index {
            return term_of(id) < term_of(last);
        }
        let is_last = id.index == last.index;
        let known = self.terms.iter().map(|it| it.first).rfind(|first| first.index <= id.index);
        match known.or(is_last.then_some(last)) {
            Some(known) => term_of(known) != term_of(id),
            None => term_of(id) > term_of(last),
        }
    }

    /// Whether the two logs have diverged, as far as their term histories show: neither is a prefix of the
    /// other.
    pub fn differs_from(&self, other: &Self) -> bool {
        let has_other_proposal = |own: &Term| {
            let theirs = other.terms.iter().find(|it| it.first == own.first);
            let both = own.checksum.zip(theirs.and_then(|it| it.checksum));
            both.is_some_and(|(own, theirs)| own != theirs)
        };
        other.ids().any(|id| self.excludes(id))
            || self.ids().any(|id| other.excludes(id))
            || self.terms.iter().any(has_other_proposal)
    }

    fn ids(&self) -> impl Iterator<Item = LogId> {
        self.terms.iter().map(|term| term.first).chain(self.last)
    }

    pub fn encode(&self, out: &mut BytesMut) {
        encode_log_id(self.last.as_ref(), out);
        out.put_u8(u8::try_from(self.terms.len()).expect("the terms are bounded"));
        for Term { first, checksum } in &self.terms {
            out.put_u64_le(term_of(*first));
            out.put_u64_le(first.index);
            out.put_u8(checksum.is_some().into());
            checksum.iter().for_each(|checksum| out.put_u32_le(*checksum));
        }
    }

    pub fn decode(reader: &mut FieldReader<'_>) -> Result<Self, DecodeError> {
        let mut term_history = Self::at(reader.log_id()?);
        for _ in 0..reader.u8()? {
            let first = log_id(reader.u64()?, reader.u64()?);
            let checksum = (reader.u8()? != 0).then(|| reader.u32()).transpose()?;
            term_history.terms.push_back(Term { first, checksum });
        }
        Ok(term_history)
    }
}

fn term_of(id: LogId) -> u64 {
    id.leader_id.term
}

#[cfg(test)]
mod tests {
    use base::{Entropy, SeededEntropy};

    use super::*;

    /// The term and the proposal of each log entry.
    type Log = Vec<(u64, u64)>;

    /// The term history after loading a checkpoint of an earlier format with the first `unseen` entries.
    fn term_history(log: &[(u64, u64)], unseen: usize) -> TermHistory {
        let ids = Vec::from_iter(log.iter().zip(0..).map(|((term, _), at)| log_id(*term, at)));
        let mut term_history = TermHistory::at(ids[..unseen].last().copied());
        for (id, (_, proposal)) in ids.iter().zip(log).skip(unseen) {
            term_history.add(*id, Some(&proposal.to_le_bytes()));
        }
        let mut bytes = BytesMut::new();
        term_history.encode(&mut bytes);
        TermHistory::decode(&mut FieldReader::new("term history", &bytes)).unwrap()
    }

    /// Adds up to `count_max` entries. The first begins a term if `is_elected`.
    fn continued(log: &Log, by: &dyn Entropy, is_elected: bool, count_max: u64) -> Log {
        let mut log = log.clone();
        for at in 0..=by.below(count_max) {
            let is_new = at == 0 && is_elected || by.below(4) == 0;
            let step = if is_new { 1 + by.below(2) } else { 0 };
            log.push((log.last().map_or(0, |(term, _)| *term) + step, by.next_u64()));
        }
        log
    }

    #[test]
    fn replicas_of_one_log_never_differ_however_little_they_know() {
        for seed in 0..500 {
            let by = SeededEntropy::new(seed);
            let log = continued(&Log::new(), &by, true, 300);
            let any = || {
                let applied = by.below(log.len() as u64 + 1);
                term_history(&log[..applied as usize], by.below(applied + 1) as usize)
            };
            let one = any();
            assert!(!one.differs_from(&any()), "seed {seed}");
            let mut ids = log.iter().zip(0..).map(|((term, _), at)| log_id(*term, at));
            assert!(!ids.any(|id| one.excludes(id)), "seed {seed}");
        }
    }

    #[test]
    fn logs_that_part_at_an_election_differ_even_if_their_ids_are_the_same() {
        for seed in 0..500 {
            let by = SeededEntropy::new(seed);
            let common = continued(&Log::new(), &by, true, 200);
            let one = term_history(&continued(&common, &by, seed % 2 == 0, 20), 0);
            let other = term_history(&continued(&common, &by, true, 20), 0);
            assert!(one.differs_from(&other) && other.differs_from(&one), "seed {seed}");
        }
    }
}
