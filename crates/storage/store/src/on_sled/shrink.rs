//! Shrinks sled's file, which sled itself never does: copies the live parts into a new store, and swaps
//! the directories. Every step runs as the store's writer, and checkpoints go on between steps.
//!
//! ```text
//! idle      waits until the sizes suggest that most of the file is waste
//! survey    counts what lives
//! copy      copies that, and follows the checkpoints meanwhile
//! swap      the last step of the copy, when no part is staged
//! delete    the old store, once its last pin has ended
//! ```
//!
//! Deleting gigabytes inside sled takes time quadratic in their size. While a copy is in progress or
//! in sight, the sweep therefore leaves the chunks of old parts in the file, as orphans.

mod copy;
mod shard_copy;
mod survey;
mod trigger;
mod walk;

use std::io;
use std::sync::{Arc, Weak};

use base::ShardId;

use super::contents::Contents;
use super::error::catching_panic;
use super::file::SledFile;
use super::shard::ShardReader;
use super::write::ShardWriter;
use super::{ShardState, Sled, Writer, swap};
use crate::api::{Error, Switch};
use crate::durable::Synced;
use crate::limits::{AMPLE_ROOM_PER_STORED, COPY_WAITS_MAX, ROOM_PER_LIVE};
use crate::shrinking::{Demand, Obstacle, ShrinkStep, ShrinkTerms, Shrinking};
use copy::StoreCopy;
use shard_copy::CopyError;
use survey::Survey;
use trigger::{Need, Sizes, Trigger};

/// The state of shrinking the store's file by copying its live parts. A crash loses this state, and the
/// work begins again.
#[derive(Debug, Default)]
pub(super) struct Shrinker {
    phase: Phase,
    trigger: Trigger,
    /// The stored bytes when the store began to be emptied.
    emptying_from: Option<u64>,
    /// Whether the store's directory was found to be a mount point or a link, which a copy can't replace
    /// ([`Obstacle::Mounted`]).
    is_mounted: bool,
    /// The latest demand, that of the last copy which has replaced the store, and that of the last old store which is deleted.
    demanded: Demand,
    swapped: Demand,
    met: Demand,
}

#[derive(Debug, Default)]
enum Phase {
    Idle,
    Surveying(Survey),
    Copying(Box<StoreCopy>),
    /// The swap is done, and the old store stays open for its readers.
    Closing(SledFile, Vec<Weak<ShardReader>>),
    /// An old store or an incomplete copy is being deleted. This is also the first phase, because a crash may
    /// have left either.
    #[default]
    Deleting,
}

/// The phase after a step, and what to report of it.
type Next = (Phase, Shrinking);

impl Shrinker {
    pub(super) fn new(is_mounted: bool) -> Self {
        Self { is_mounted, ..Self::default() }
    }

    /// Tells the copy that shrinks the store, if one is running, that a shard has switched to a new
    /// checkpoint. The copy is given up if too much has changed.
    pub(super) fn follow(&mut self, shard: ShardId, switch: &Switch) -> Result<(), Error> {
        if let Phase::Copying(copy) = &mut self.phase
            && !copy.follow(shard, switch)?
        {
            self.give_up("too much has changed meanwhile");
        }
        Ok(())
    }

    /// Takes note of a shard that was forgotten.
    pub(super) fn forget(&mut self, shard: ShardId) {
        if matches!(&self.phase, Phase::Copying(copy) if copy.has_begun(shard)) {
            self.give_up("a shard was removed meanwhile");
        }
    }

    fn note_demand(&mut self, demand: Demand) {
        if std::mem::replace(&mut self.demanded, demand) < demand
            && matches!(self.phase, Phase::Copying(_))
        {
            self.give_up("it may have bytes that are to be removed");
        }
    }

    fn give_up(&mut self, why: &str) {
        (self.phase, _) = give_up(std::mem::take(&mut self.phase), why);
    }
}

fn give_up<T>(copy: T, why: &str) -> Next {
    tracing::info!(why, "the copy of the store is given up, and will be made later");
    close(copy);
    (Phase::Deleting, Shrinking::Deleting)
}

/// Closes a database that is no longer needed. sled panics if its last sync fails.
fn close<T>(database: T) {
    let closed = catching_panic(|| {
        drop(database);
        Ok(())
    });
    if let Err(error) = closed {
        tracing::debug!(%error, "cannot close a store that is no longer needed");
    }
}

/// Handles an error of the copy. A full disk only makes the store give up the copy. Any other error is
/// returned as an I/O error, because it doesn't mean that the store itself is damaged.
fn after_failed_copy(error: Error) -> Result<Next, Error> {
    let error = match error {
        Error::Io(error) => error,
        other => io::Error::other(other.to_string()),
    };
    if base::is_full(&error) {
        Ok(give_up((), "the disk is full"))
    } else {
        Err(io::Error::new(error.kind(), format!("making a copy: {error}")).into())
    }
}

impl Sled {
    pub(super) fn shrink_step(&self, terms: ShrinkTerms) -> Result<ShrinkStep, Error> {
        let mut writer = self.writer.lock();
        let writer = &mut *writer;
        writer.check()?;
        let sizes = self.sizes(&writer.contents)?;
        writer.shrinker.note_demand(terms.demand);
        writer.choose_sweep(terms, sizes);
        // An error leaves the default, which deletes the copy.
        let (phase, state) = match std::mem::take(&mut writer.shrinker.phase) {
            Phase::Idle => self.begin_if_needed(writer, terms, sizes)?,
            Phase::Surveying(survey) => writer.survey(survey, sizes)?,
            Phase::Copying(copy) if terms.room_bytes == 0 => {
                give_up(copy, "the disk is filling up")
            }
            Phase::Copying(copy) => self.copy(writer, copy)?,
            Phase::Closing(file, readers) => close_if_unread(file, readers),
            Phase::Deleting => {
                if swap::delete_some(&writer.dir)? {
                    (Phase::Deleting, Shrinking::Deleting)
                } else {
                    writer.shrinker.met = writer.shrinker.swapped;
                    self.begin_if_needed(writer, terms, sizes)?
                }
            }
        };
        let is_behind = matches!(&phase, Phase::Copying(copy) if copy.changes_count() > 0);
        writer.shrinker.phase = phase;
        Ok(ShrinkStep { state, is_behind, met: writer.shrinker.met })
    }

    fn sizes(&self, contents: &Contents) -> Result<Sizes, Error> {
        Ok(Sizes {
            file_bytes: self.file.read().synced.bytes()?,
            stored_bytes: contents.stored_bytes(),
            orphans_bytes: contents.orphans_bytes,
        })
    }

    fn has_damage(&self) -> bool {
        self.shards.read().values().any(|state| matches!(state, ShardState::Damaged(_)))
    }

    fn begin_if_needed(
        &self,
        writer: &mut Writer,
        terms: ShrinkTerms,
        sizes: Sizes,
    ) -> Result<Next, Error> {
        let postponed = |obstacle| Ok((Phase::Idle, Shrinking::Postponed(obstacle)));
        let is_demanded = writer.shrinker.met < terms.demand;
        // With less room, the space that an early copy frees may be needed to go on.
        if terms.is_emptying && has_ample_room(terms, sizes) && !is_demanded {
            return postponed(Obstacle::Emptying);
        }
        let need = match writer.shrinker.trigger.need(sizes, terms.slack_bytes) {
            Need::Nothing if is_demanded => Need::Copy { live_bytes: sizes.stored_bytes },
            need => need,
        };
        let live_bytes = match need {
            Need::Nothing => return Ok((Phase::Idle, Shrinking::Idle)),
            _ if writer.shrinker.is_mounted => return postponed(Obstacle::Mounted),
            _ if !terms.may_begin => return Ok((Phase::Idle, Shrinking::Idle)),
            _ if swap::foreign_copy(&writer.dir).is_some() => {
                return postponed(Obstacle::NameTaken);
            }
            _ if self.has_damage() => return postponed(Obstacle::Damage),
            Need::Survey => return Ok((Phase::Surveying(Survey::default()), Shrinking::Measuring)),
            Need::Copy { live_bytes } => live_bytes,
        };
        let needed_bytes = live_bytes.saturating_mul(ROOM_PER_LIVE);
        if terms.room_bytes <= needed_bytes {
            return postponed(Obstacle::NoRoom { needed_bytes });
        }
        if writer.contents.shards.values().any(|it| it.has_staged() || it.shard.has_old_pin()) {
            return postponed(Obstacle::InUse);
        }
        tracing::info!(sizes.file_bytes, live_bytes, "copying the store into a smaller file");
        self.flush_before_copy(writer)?;
        match StoreCopy::begin(&writer.dir, writer.options, live_bytes) {
            Ok(copy) => Ok(copying(Box::new(copy))),
            Err(error) => after_failed_copy(error),
        }
    }

    /// Flushes the store before its copy is written to. Both databases share sled's threads, and sled can
    /// deadlock if all of them are busy.
    fn flush_before_copy(&self, writer: &mut Writer) -> Result<(), Error> {
        writer.latch(catching_panic(|| self.file.read().flush()))
    }

    fn copy(&self, writer: &mut Writer, mut copy: Box<StoreCopy>) -> Result<Next, Error> {
        self.flush_before_copy(writer)?;
        if let Err(error) = copy.step(&writer.contents) {
            close(copy);
            return match error {
                CopyError::Source(error) => Err(error),
                CopyError::Target(error) => after_failed_copy(error),
            };
        }
        if !copy.is_complete(&writer.contents) {
            return Ok(copying(copy));
        }
        if writer.contents.shards.values().any(ShardWriter::has_staged) {
            copy.waits_count += 1;
            return Ok(if copy.waits_count > COPY_WAITS_MAX {
                give_up(copy, "a snapshot is being received")
            } else {
                (Phase::Copying(copy), Shrinking::Postponed(Obstacle::InUse))
            });
        }
        match catching_panic(|| copy.seal(&writer.dir)) {
            Ok((file, contents)) => {
                let swapped = self.swap(writer, file, contents);
                writer.latch(swapped)
            }
            Err(error) => after_failed_copy(error),
        }
    }

    /// Replaces the store with its finished copy. After an error it is unknown which directory is the store, so
    /// no write may follow.
    fn swap(&self, writer: &mut Writer, file: SledFile, contents: Contents) -> Result<Next, Error> {
        if !swap::swap(&writer.dir)? {
            writer.shrinker.is_mounted = true;
            return Ok(give_up((contents, file), "the store's directory is a mount point"));
        }
        // sled keeps the old name, but uses it only for blob files, which are errors anyway.
        let file = SledFile { db: file.db, synced: Synced::open(&writer.dir)? };
        let whole = |it: &ShardWriter| (it.shard.id, ShardState::Whole(Arc::clone(it.shard())));
        *self.shards.write() = contents.shards.values().map(whole).collect();
        let old_file = std::mem::replace(&mut *self.file.write(), file);
        let old_contents = std::mem::replace(&mut writer.contents, contents);
        let sizes = self.sizes(&writer.contents)?;
        writer.shrinker.trigger.copied(sizes);
        writer.shrinker.emptying_from = None;
        writer.shrinker.swapped = writer.shrinker.demanded;
        tracing::info!(sizes.file_bytes, "the store has moved into a smaller file");
        Ok((Phase::Closing(old_file, old_contents.into_readers()), Shrinking::Deleting))
    }
}

impl Writer {
    /// Lets the sweep leave orphaned chunks in the file while a copy of the store is certain to discard them.
    /// Without ample disk space the copy may not happen, so the sweep must free the space inside the file.
    fn choose_sweep(&mut self, terms: ShrinkTerms, sizes: Sizes) {
        let Shrinker { phase, emptying_from, is_mounted, .. } = &mut self.shrinker;
        let from = emptying_from.unwrap_or(sizes.stored_bytes);
        *emptying_from = terms.is_emptying.then_some(from);
        let has_emptied = terms.is_emptying && from > sizes.stored_bytes + terms.slack_bytes;
        let is_copying = matches!(phase, Phase::Copying(_));
        let is_possible = !*is_mounted && has_ample_room(terms, sizes);
        let leaves_orphans = (has_emptied || is_copying) && is_possible;
        self.contents.shards.values_mut().for_each(|it| it.leave_orphans(leaves_orphans));
    }

    fn survey(&mut self, mut survey: Survey, sizes: Sizes) -> Result<Next, Error> {
        let Some(live_bytes) = survey.step(&self.contents.shards)? else {
            return Ok((Phase::Surveying(survey), Shrinking::Measuring));
        };
        self.shrinker.trigger.surveyed(sizes, live_bytes);
        Ok((Phase::Idle, Shrinking::Measuring))
    }
}

fn has_ample_room(terms: ShrinkTerms, sizes: Sizes) -> bool {
    terms.room_bytes > sizes.stored_bytes.saturating_mul(AMPLE_ROOM_PER_STORED)
}

fn copying(copy: Box<StoreCopy>) -> Next {
    let live_bytes = copy.live_bytes.max(copy.copied_bytes);
    let state = Shrinking::Copying { copied_bytes: copy.copied_bytes, live_bytes };
    (Phase::Copying(copy), state)
}

fn close_if_unread(file: SledFile, readers: Vec<Weak<ShardReader>>) -> Next {
    if readers.iter().any(|reader| reader.strong_count() > 0) {
        return (Phase::Closing(file, readers), Shrinking::Postponed(Obstacle::InUse));
    }
    close(file);
    (Phase::Deleting, Shrinking::Deleting)
}
