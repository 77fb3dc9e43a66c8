//! Gathers the pieces of a backup into requests, and sends them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use backup_format::Piece;
use base::{Entropy, OsEntropy};
use bytes::Bytes;
use weir_client::Error;
use weir_client::backup::{self as message, RestoreRequest};

use super::difference::KeySummary;
use super::existing::Comparison;
use super::input::Input;
use super::plan::{Plan, exists};
use super::target::Target;
use crate::cli::backup::Restore;
use crate::command_error::CommandError;
use crate::commands::backup_files::Tally;
use crate::out;

/// A request is sent before it exceeds this size: about one log entry.
const REQUEST_BYTES: usize = 1 << 20;

/// The pause before pieces that were refused for memory are sent again.
const MEMORY_RETRY: Duration = Duration::from_secs(1);

pub(super) fn parts(parts: Vec<(Bytes, Bytes)>) -> Vec<message::Part> {
    parts.into_iter().map(|(name, value)| message::Part { name, value }).collect()
}

/// Holds back the last piece of each stream that sends dead letters until the end of its shard. Otherwise a
/// dead letter could create the dead-letter stream before that stream is restored.
#[derive(Default)]
struct LastPieces {
    deferred: Vec<Piece>,
    /// Whether the current key sends dead letters.
    has_dead_letter: bool,
}

impl LastPieces {
    fn defer_if_needed(&mut self, piece: &mut Piece) {
        // The key before may have been lost, and then had no last piece.
        self.has_dead_letter &= piece.number > 0;
        self.has_dead_letter |= backup_format::names_dead_letter(piece);
        if piece.is_last && std::mem::take(&mut self.has_dead_letter) {
            piece.is_last = false;
            self.deferred.push(Piece {
                key: Bytes::copy_from_slice(&piece.key),
                number: piece.number + 1,
                is_last: true,
                parts: Vec::new(),
            });
        }
    }
}

pub(super) struct Sender<'a> {
    args: &'a Restore,
    target: &'a Target<'a>,
    attempt: u64,
    pieces: Vec<message::Piece>,
    bytes: usize,
    /// With `--resume`: a summary of each key whose last piece has yet to be sent. It is compared with the
    /// cluster's key if that already exists.
    summaries: BTreeMap<Bytes, KeySummary>,
    pub(super) comparison: Comparison<'a>,
}

impl<'a> Sender<'a> {
    pub(super) fn new(args: &'a Restore, target: &'a Target<'a>) -> Self {
        Self {
            args,
            target,
            attempt: OsEntropy.next_u64(),
            pieces: Vec::new(),
            bytes: 0,
            summaries: BTreeMap::new(),
            comparison: Comparison::new(target),
        }
    }

    /// Sends the wanted keys. A pipe cannot be checked in advance, so each key from a pipe is checked before
    /// its last piece is sent.
    pub(super) async fn send_all(
        &mut self,
        input: &mut Input,
        plan: &mut Plan<'_>,
    ) -> Result<Tally, CommandError> {
        let mut tally = input.tally("restored");
        let mut unchecked = KeySummary::default();
        let mut last_pieces = LastPieces::default();
        let mut current_shard = None;
        loop {
            let next = input.next_piece().await?;
            let shard = next.as_ref().map(|(shard, _)| *shard);
            if shard != current_shard {
                current_shard = shard;
                for last in last_pieces.deferred.drain(..) {
                    self.push(last).await?;
                }
            }
            let Some((_, piece)) = next else { break };
            tally.add(&piece);
            let Some(mut piece) = self.adapt(piece, plan, &tally) else { continue };
            if input.is_read_once() {
                unchecked.outline.add(&piece);
                let key =
                    piece.is_last.then(|| (piece.key.clone(), std::mem::take(&mut unchecked)));
                plan.check_keys(Vec::from_iter(key), &tally, None).await?;
            }
            last_pieces.defer_if_needed(&mut piece);
            self.push(piece).await?;
        }
        self.flush().await?;
        Ok(tally)
    }

    /// Prepares a piece for sending: applies `--partial` and `--as`, and removes dead-letter settings that
    /// point to the group's own stream. `None` if `--partial` leaves nothing of the piece.
    fn adapt(&self, piece: Piece, plan: &mut Plan<'_>, tally: &Tally) -> Option<Piece> {
        let mut piece = match plan.salvages.get_mut(&piece.key) {
            Some(salvage) => salvage.mend(piece)?,
            None => piece,
        };
        for group in backup_format::remove_own_dead_letter(&mut piece) {
            tally.note(format!(
                "the group {} sent its dead letters to its own stream {}: it now has no MAXDELIVER and no \
                 DEADLETTER",
                out::word(&group),
                out::word(&piece.key)
            ));
        }
        piece.key = self.args.name_for(&piece.key);
        Some(piece)
    }

    async fn push(&mut self, piece: Piece) -> Result<(), CommandError> {
        if self.bytes + piece.bytes() > REQUEST_BYTES
            || self.pieces.len() == weir_client::limits::REQUEST_ITEMS
        {
            self.flush().await?;
        }
        self.bytes += piece.bytes();
        if self.args.resume {
            self.summaries.entry(piece.key.clone()).or_default().add(&piece);
        }
        self.pieces.push(message::Piece {
            key: piece.key,
            number: piece.number,
            last: piece.is_last,
            parts: parts(piece.parts),
        });
        Ok(())
    }

    /// Restores pieces, and returns the keys that existed. Waits for as long as a node is short of memory.
    async fn send(&self, mut pieces: Vec<message::Piece>) -> Result<Vec<Bytes>, CommandError> {
        let mut existing = Vec::new();
        let mut has_waited = false;
        loop {
            let request = RestoreRequest {
                attempt: self.attempt,
                pieces: pieces.clone(),
                ..Default::default()
            };
            let detail = match self.target.client.restore(request).await {
                Ok(keys) => return Ok([existing, keys].concat()),
                Err(Error::Unknown(detail)) if detail.metadata.contains_key("unrestored") => detail,
                Err(error) => return Err(self.target.failed(&error)),
            };
            let listed = |name| {
                let indexes = detail.metadata.get(name).into_iter().flat_map(|it| it.split(','));
                Vec::from_iter(
                    indexes.filter_map(|it| pieces.get(it.parse::<usize>().ok()?).cloned()),
                )
            };
            existing.extend(listed("existing").into_iter().map(|piece| piece.key));
            pieces = listed("unrestored");
            if !std::mem::replace(&mut has_waited, true) {
                out::note(format!("the restore waits: {}", detail.message));
            }
            tokio::time::sleep(MEMORY_RETRY).await;
        }
    }

    async fn flush(&mut self) -> Result<(), CommandError> {
        let finished: BTreeSet<Bytes> =
            self.pieces.iter().filter(|it| it.last).map(|it| it.key.clone()).collect();
        let pieces = std::mem::take(&mut self.pieces);
        let existing = self.send(pieces).await?;
        if let Some(key) = existing.first().filter(|_| !self.args.resume) {
            return Err(exists(key));
        }
        let existing: BTreeSet<Bytes> = existing.into_iter().collect();
        for key in finished {
            if let Some(saved) = self.summaries.remove(&key).filter(|_| existing.contains(&key)) {
                self.comparison.report_if_different(key, saved).await;
            }
        }
        self.bytes = 0;
        Ok(())
    }
}
