//! How a key of the cluster differs from the one of the same name in a backup. Pure.

use backup_format::{Contents, GroupContents, MissingEntries, Outline, Piece};
use base::EntryId;

use crate::out::word;

/// The properties of a key that are compared between the backup and the cluster.
#[derive(Debug, Default)]
pub(super) struct KeySummary {
    pub(super) outline: Outline,
    pub(super) contents: Contents,
}

impl KeySummary {
    /// An empty summary for the cluster's key of the same name.
    pub(super) fn counterpart(&self) -> Self {
        let contents = Contents::for_comparison_up_to(self.outline.last_id);
        Self { outline: Outline::default(), contents }
    }

    pub(super) fn add(&mut self, piece: &Piece) {
        self.outline.add(piece);
        self.contents.add(piece);
    }
}

/// The changes that the cluster makes by itself to a restored stream, which may explain a difference.
#[derive(Clone, Copy, Debug)]
pub(super) struct Upkeep {
    /// Whether a retention applies to the stream.
    pub(super) trims: bool,
    /// Scheduled entries that were due before this time may have been appended.
    pub(super) now_ms: u64,
}

/// How a key of the cluster differs from the one in the backup. They are equal if `texts` is empty.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Difference {
    /// A phrase for each difference. Each continues a sentence that begins with the key's name.
    pub(super) texts: Vec<String>,
    /// The key lacks entries of the backup, and nothing that the cluster does by itself explains that.
    pub(super) is_loss: bool,
}

impl Difference {
    pub(super) fn of(saved: &KeySummary, present: &KeySummary, upkeep: Upkeep) -> Self {
        let mut difference = Self::default();
        match (saved.outline.value, present.outline.value) {
            (None, None) => difference.compare_streams(saved, present, upkeep),
            (None, Some(_)) => {
                difference.add_loss("is no stream, as it is in the backup".to_owned())
            }
            (Some(value), other) if other == Some(value) => {}
            (Some(_), _) => difference.add("has another value than in the backup".to_owned()),
        }
        if saved.outline.expires_ms != present.outline.expires_ms {
            difference.add("has another expiry".to_owned());
        }
        difference
    }

    /// The result for a key that could not be compared. For a stream it counts as a loss, because entries may
    /// be missing.
    pub(super) fn unknown(saved: &KeySummary, why: &str) -> Self {
        let texts = vec![format!("cannot be compared: {why}")];
        Self { texts, is_loss: saved.outline.value.is_none() }
    }

    fn add(&mut self, text: String) {
        self.texts.push(text);
    }

    fn add_loss(&mut self, text: String) {
        self.add(text);
        self.is_loss = true;
    }

    fn compare_streams(&mut self, saved: &KeySummary, present: &KeySummary, upkeep: Upkeep) {
        self.compare_entries(saved, present, upkeep.trims);
        self.compare_scheduled(saved, present, upkeep.now_ms);
        let present_groups = present.contents.groups();
        for (name, group) in saved.contents.groups() {
            match present_groups.get(name) {
                None => self.add(format!("lacks the group {}", word(name))),
                Some(other) => self.compare_groups(&word(name), group, other),
            }
        }
        if let count @ 1.. = saved.contents.request_ids_missing_in(&present.contents) {
            self.add(format!("lacks {count} request ids of producers"));
        }
        if saved.outline.retention != present.outline.retention {
            self.add("has another retention".to_owned());
        }
    }

    fn compare_entries(&mut self, saved: &KeySummary, present: &KeySummary, trims: bool) {
        let missing = saved.contents.entries_missing_in(&present.contents);
        let MissingEntries { absent_count, replaced_count, is_upper_bound } = missing;
        let length = saved.outline.length;
        let up_to = if is_upper_bound { "up to " } else { "" };
        if replaced_count > 0 {
            self.add_loss(format!(
                "has other entries under the ids of {up_to}{replaced_count} of the backup's {length}"
            ));
        }
        if absent_count > 0 {
            let text = format!("lacks entries: {up_to}{absent_count} of the backup's {length}");
            if trims && continues(&saved.outline, &present.outline, present.contents.first_id()) {
                self.add(format!("{text}, and its retention removes old ones"));
            } else {
                self.add_loss(text);
            }
        }
        let Outline { length: present_length, last_id, .. } = present.outline;
        let has_more = present_length != length || last_id != saved.outline.last_id;
        if has_more && absent_count + replaced_count == 0 {
            self.add(format!("has {present_length} entries, and {length} in the backup"));
        }
    }

    fn compare_scheduled(&mut self, saved: &KeySummary, present: &KeySummary, now_ms: u64) {
        let due_times_ms = saved.contents.scheduled_missing_in(&present.contents);
        let count = due_times_ms.len() as u64;
        if count == 0 {
            return;
        }
        let text = format!("lacks {count} scheduled entries");
        let were_due = due_times_ms.iter().all(|due_ms| *due_ms <= now_ms);
        if were_due && added_since(&saved.outline, &present.outline) >= Some(count) {
            self.add(format!("{text}, which have fallen due"));
        } else {
            self.add_loss(text);
        }
    }

    fn compare_groups(&mut self, name: &str, saved: &GroupContents, present: &GroupContents) {
        let GroupContents { last_id, policy, pending_hash, consumers_hash } = saved;
        let differences = [
            (*last_id != present.last_id, "at another position"),
            (*pending_hash != present.pending_hash, "with other pending entries"),
            (*consumers_hash != present.consumers_hash, "with other consumers"),
            (*policy != present.policy, "with another policy"),
        ];
        let differing = differences.into_iter().filter(|(differs, _)| *differs);
        let how = Vec::from_iter(differing.map(|(_, how)| how));
        if !how.is_empty() {
            self.add(format!("has the group {name} {}", how.join(", ")));
        }
    }
}

/// The number of entries appended since the backup. `None` if the present stream's `entries_added` or last id
/// is below that of the saved stream, which is never so after a restore.
fn added_since(saved: &Outline, present: &Outline) -> Option<u64> {
    let added = present.entries_added.checked_sub(saved.entries_added);
    added.filter(|_| present.last_id >= saved.last_id)
}

/// Whether the present stream may be the saved one, after appends and trims. A stream that a producer has
/// created anew begins after the saved stream's last id, and has removed fewer entries than were ever added
/// to the saved stream.
fn continues(saved: &Outline, present: &Outline, first_id: Option<EntryId>) -> bool {
    let reaches_back = first_id.is_some_and(|first| first <= saved.last_id);
    let removed = present.entries_added.saturating_sub(present.length);
    added_since(saved, present).is_some() && (reaches_back || removed >= saved.entries_added)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use streams::command::{Add, Command, Stamp, StreamCommand};
    use streams::{Exporter, NoBlocks, State, Texts};

    use super::*;

    /// The pieces of a stream that has had the entries `1-0` to `last-0`, and lost those below `first-0`.
    fn pieces(first: u64, last: u64) -> Vec<Piece> {
        let key = Bytes::from("s");
        let mut state = State::default();
        for now_ms in 1..=last {
            let add = Add { key: key.clone(), fields: Texts::of(["f", "v"]), ..Add::default() };
            state.apply(&NoBlocks, Stamp { now_ms }, &Command::Add(add)).unwrap();
        }
        let ids = (1..first).map(|ms| EntryId::new(ms, 0)).collect();
        let delete = Command::Stream(StreamCommand::DeleteEntries { key, ids, references: None });
        state.apply(&NoBlocks, Stamp { now_ms: last }, &delete).unwrap();

        let mut parts = Vec::from_iter(state.checkpoint().put);
        parts.sort();
        let mut exporter = Exporter::default();
        let mut pieces = Vec::new();
        for (key, value) in parts {
            if exporter.wants(&key) {
                pieces.extend(exporter.add(&key, value).unwrap());
            }
        }
        pieces.extend(exporter.finish());
        pieces
    }

    /// How a stream with the entries `first..=last` differs from a saved one with 1 to 5.
    fn difference(first: u64, last: u64, trims: bool) -> Difference {
        let mut saved = KeySummary::default();
        pieces(1, 5).iter().for_each(|piece| saved.add(piece));
        let mut present = saved.counterpart();
        pieces(first, last).iter().for_each(|piece| present.add(piece));
        Difference::of(&saved, &present, Upkeep { trims, now_ms: last })
    }

    #[test]
    fn every_difference_is_named_and_only_entries_that_no_retention_explains_are_a_loss() {
        let named = |text: &str, is_loss| Difference { texts: vec![text.to_owned()], is_loss };
        assert_eq!(difference(1, 5, false), Difference::default());
        assert_eq!(difference(1, 7, false), named("has 7 entries, and 5 in the backup", false));
        let lacks = "lacks entries: 2 of the backup's 5";
        assert_eq!(difference(3, 5, false), named(lacks, true));
        let trimmed = format!("{lacks}, and its retention removes old ones");
        assert_eq!(difference(3, 5, true), named(&trimmed, false));
    }

    /// Whether a stream with the ids `first..=last` continues one with 11 to 20, of 20 ever added.
    fn is_continuation(first: u64, last: u64, entries_added: u64) -> bool {
        let outline = |first: u64, last: u64, entries_added| {
            let mut outline = Outline::default();
            outline.length = last + 1 - first;
            outline.last_id = EntryId::new(last, 0);
            outline.entries_added = entries_added;
            outline
        };
        let present = outline(first, last, entries_added);
        continues(&outline(11, 20, 20), &present, Some(EntryId::new(first, 0)))
    }

    #[test]
    fn retention_excuses_no_loss_in_a_stream_that_a_producer_has_created_however_long_it_is() {
        assert!(!is_continuation(100, 100, 1));
        assert!(!is_continuation(100, 199, 100));
        assert!(!is_continuation(1, 15, 15));
        assert!(is_continuation(15, 25, 25));
        assert!(is_continuation(30, 35, 35));
    }
}
