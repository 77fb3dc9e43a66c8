//! Works out what a restore will change, before it changes anything, and refuses one that would do harm.

use std::collections::{BTreeMap, BTreeSet};

use backup_format::{Manifest, Salvage};
use base::{Clock, SystemClock};
use bytes::Bytes;
use futures::future::try_join_all;
use shard_api::settings::cluster_number;
use weir_client::backup::{ClusterData, RestoreRecord};

use super::additions::Additions;
use super::difference::KeySummary;
use super::existing::Comparison;
use super::input::Input;
use super::limits::{self, Limits, Loss};
use super::target::{Past, Target};
use crate::cli::backup::Restore;
use crate::command_error::CommandError;
use crate::commands::backup_files::Tally;
use crate::out::{self, word};

/// The most keys that are looked up in the cluster concurrently.
const CALLS_MAX: usize = 32;

/// The most keys that are named for losing data to expiry or age. The rest are only counted. A dry run names
/// all.
const NAMED_MAX: usize = 20;

pub(super) struct Plan<'a> {
    args: &'a Restore,
    /// The cluster to restore into; `None` if it is yet to be created.
    target: Option<&'a Target<'a>>,
    /// Whether the backup has all keys of its cluster, and all are wanted.
    is_whole: bool,
    additions: Additions,
    /// Whether the restore adds the backup's users and settings that the cluster lacks.
    adds: bool,
    limits: Limits,
    /// The keys that `--partial` restores with gaps.
    pub(super) salvages: BTreeMap<Bytes, Salvage>,
    named_prefixes: BTreeSet<Bytes>,
    /// The keys that lose data to their own expiry or age.
    outdated_count: usize,
}

/// The error for a key to restore that already exists in the cluster.
pub(super) fn exists(key: &[u8]) -> CommandError {
    CommandError::request(format!(
        "the key {} exists: restore it under another name with --stream and --as, delete it, or \
         leave it out with --resume",
        word(key)
    ))
}

impl<'a> Plan<'a> {
    /// Plans the restore of users, settings and defaults, and checks the cluster. Keys are checked
    /// later.
    pub(super) async fn new(
        args: &'a Restore,
        manifest: &Manifest,
        target: Option<&'a Target<'a>>,
    ) -> Result<Self, CommandError> {
        let is_whole = args.stream.is_empty() && manifest.streams.is_empty();
        let mut own = ClusterData::default();
        let mut adds = is_whole;
        if let Some(target) = target {
            let is_empty = is_whole && target.is_empty().await?;
            check_target(args, manifest, target, is_whole && !is_empty)?;
            if is_whole {
                own = target.users_and_settings().await?;
                adds = args.with_users_and_settings || is_first(manifest, target, is_empty);
            }
        }
        let additions = if is_whole { Additions::of(manifest, &own) } else { Additions::default() };
        let saved = manifest.defaults.iter().filter_map(|(name, it)| limits::decode(name, it));
        let added = additions.missing.defaults.iter().filter(|_| adds);
        let mut restored = target.map(|it| it.defaults.clone()).unwrap_or_default();
        restored.extend(added.filter_map(|it| limits::decode(&it.name, &it.value)));
        Ok(Self {
            args,
            target,
            is_whole,
            additions,
            adds,
            limits: Limits { saved: saved.collect(), restored, now_ms: SystemClock.wall_ms() },
            salvages: BTreeMap::new(),
            named_prefixes: BTreeSet::new(),
            outdated_count: 0,
        })
    }

    /// The record that the cluster stores when the restore begins; `None` if only some keys are
    /// restored.
    pub(super) fn record(&self, manifest: &Manifest) -> Option<RestoreRecord> {
        self.is_whole.then(|| RestoreRecord {
            backup_id: manifest.id,
            cluster: cluster_number(&manifest.cluster),
            adds_users: self.adds,
            finished: false,
        })
    }

    /// The users, settings and defaults to add.
    pub(super) fn added(&self) -> ClusterData {
        if self.adds { self.additions.missing.clone() } else { ClusterData::default() }
    }

    /// Reads the input to its end, and checks each wanted key. With `comparison`, in a dry run, also compares
    /// the keys that already exist in the cluster with the backup.
    pub(super) async fn check_all(
        &mut self,
        input: &mut Input,
        mut comparison: Option<&mut Comparison<'_>>,
    ) -> Result<Tally, CommandError> {
        let mut tally = input.tally("checked");
        let mut summary = KeySummary::default();
        let mut salvage = Salvage::default();
        let mut keys = Vec::new();
        while let Some((_, piece)) = input.next_piece().await? {
            // The key before may have been lost, and then had no last piece.
            if piece.number == 0 {
                summary = KeySummary::default();
                salvage = Salvage::default();
            }
            tally.add(&piece);
            summary.outline.add(&piece);
            if comparison.is_some() {
                summary.contents.add(&piece);
            }
            if self.args.partial {
                salvage.survey(&piece);
            }
            if piece.is_last {
                if salvage.lost_count() > 0 {
                    report_gaps(&piece.key, &salvage, &tally);
                    self.salvages.insert(piece.key.clone(), std::mem::take(&mut salvage));
                }
                keys.push((self.args.name_for(&piece.key), std::mem::take(&mut summary)));
            }
            if keys.len() == CALLS_MAX {
                self.check_keys(std::mem::take(&mut keys), &tally, comparison.as_deref_mut())
                    .await?;
            }
        }
        self.check_keys(keys, &tally, comparison).await?;
        Ok(tally)
    }

    /// Fails if a key already exists in the cluster (without `--resume`), or may lose entries to the cluster's
    /// defaults (without `--accept-defaults`). Warns of other losses to retention or expiry.
    pub(super) async fn check_keys(
        &mut self,
        keys: Vec<(Bytes, KeySummary)>,
        tally: &Tally,
        mut comparison: Option<&mut Comparison<'_>>,
    ) -> Result<(), CommandError> {
        let Restore { resume, rename, .. } = self.args;
        // A copy under another name has no limits.
        let loss = |(key, summary): &(Bytes, KeySummary)| {
            self.limits.loss(key, &summary.outline).filter(|_| rename.is_none())
        };
        let losses: Vec<Option<Loss>> = keys.iter().map(loss).collect();
        let in_the_way =
            keys.iter().zip(&losses).map(|((key, _), loss)| self.is_found(key, loss.is_some()));
        let found = try_join_all(in_the_way).await?;
        for (((key, summary), loss), is_found) in keys.into_iter().zip(losses).zip(found) {
            if !is_found && comparison.is_some() {
                out::print(format!("{} is missing in the cluster", word(&key)));
            }
            match loss {
                _ if is_found && !resume => return Err(exists(&key)),
                _ if is_found => {
                    if let Some(comparison) = &mut comparison {
                        comparison.report_if_different(key, summary).await;
                    }
                }
                Some(loss) => self.warning(&key, loss)?.into_iter().for_each(|it| tally.note(it)),
                None => {}
            }
        }
        Ok(())
    }

    /// Whether the cluster has a key. It is asked only if the answer changes what is done or printed.
    async fn is_found(&self, key: &Bytes, loses_data: bool) -> Result<bool, CommandError> {
        let Some(target) = self.target else { return Ok(false) };
        let matters = if self.args.resume {
            // The key would be left out, which a dry run reports, and which prevents the loss.
            self.args.dry_run || loses_data
        } else {
            // A whole backup goes only into an empty cluster.
            !self.is_whole
        };
        if matters { target.has(key).await } else { Ok(false) }
    }

    /// The warning about a key's `loss`; `None` if enough similar warnings were printed. Fails if the loss
    /// requires `--accept-defaults` and that option is missing.
    fn warning(&mut self, key: &[u8], loss: Loss) -> Result<Option<String>, CommandError> {
        let key = word(key);
        let by = |prefix: &[u8]| format!("this cluster's defaults of the prefix {}", word(prefix));
        Ok(match loss {
            Loss::Trimmed(prefix) if self.args.accept_defaults => {
                Some(format!("{key} may lose entries to {}", by(&prefix)))
            }
            Loss::Trimmed(prefix) => {
                return Err(CommandError::request(format!(
                    "{} may remove entries from {key} that the backup's keep. Change them, exempt the \
                     key with: XDEFAULTS SET {key}, or accept the loss with --accept-defaults",
                    by(&prefix)
                )));
            }
            Loss::Limited(prefix) => {
                let line = format!("{} apply to {key}, and may remove entries later", by(&prefix));
                self.named_prefixes.insert(prefix).then_some(line)
            }
            Loss::Aged => self.outdated(format!("{key} may lose entries to its retention by age")),
            Loss::Expired => self.outdated(format!("{key} has expired since the backup")),
        })
    }

    fn outdated(&mut self, line: String) -> Option<String> {
        self.outdated_count += 1;
        (self.args.dry_run || self.outdated_count <= NAMED_MAX).then_some(line)
    }

    /// Prints the backup's users, settings and defaults that the cluster lacks or has with other values. Also
    /// prints how many keys expiry or retention affects at once.
    pub(super) fn print(&self) {
        let Additions { missing_names, differing_names, .. } = &self.additions;
        let missing = match (self.adds, self.args.dry_run) {
            (true, false) => "added users and settings",
            (true, true) => "would add users and settings",
            (false, _) => "only in the backup, unless you add --with-users-and-settings",
        };
        let differing = "different from the backup, and left as they are";
        for (what, names) in [(missing, missing_names), (differing, differing_names)] {
            if !names.is_empty() {
                out::print(format!("{what}: {}", names.join(", ")));
            }
        }
        if self.outdated_count > 0 {
            out::print(format!(
                "expiry and retention apply at once to {} of the keys; a copy with --stream and --as \
                 keeps everything",
                self.outdated_count
            ));
        }
    }
}

fn check_target(
    args: &Restore,
    manifest: &Manifest,
    target: &Target<'_>,
    is_occupied: bool,
) -> Result<(), CommandError> {
    if is_occupied && !args.resume {
        return Err(CommandError::request(
            "the cluster has keys: restore into a new one, or name single keys with --stream; \
             --resume continues an interrupted restore",
        ));
    }
    if target.format < manifest.format {
        let text = format!("the backup has format {}: upgrade the cluster first", manifest.format);
        return Err(CommandError::request(text));
    }
    args.rename.as_ref().map_or(Ok(()), |name| limits::check_new_name(&target.defaults, name))
}

/// Whether the cluster has never had the backup's users and settings. If it has had them, any that are missing
/// now were removed on purpose.
fn is_first(manifest: &Manifest, target: &Target<'_>, is_empty: bool) -> bool {
    match target.past {
        _ if target.id.as_bytes() == manifest.cluster => false,
        Past::Restored(record) if target.past.is_from(&manifest.cluster) => {
            record.adds_users && !record.finished
        }
        Past::Restored(_) | Past::NeverRestored => is_empty,
    }
}

fn report_gaps(key: &[u8], salvage: &Salvage, tally: &Tally) {
    salvage.gaps().for_each(|gap| tally.note(format!("lost: {gap}")));
    let named_count: u64 = salvage.gaps().map(|gap| gap.count).sum();
    if let unnamed @ 1.. = salvage.lost_count().saturating_sub(named_count) {
        tally.note(format!("lost: {unnamed} entries of {} with the index of their ids", word(key)));
    }
}
