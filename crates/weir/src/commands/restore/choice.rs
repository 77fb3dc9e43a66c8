//! Chooses the backup of a repository to restore if the user names none. In doubt it chooses none. It
//! does no I/O.

use std::collections::BTreeMap;

use backup_repository::Backup;
use shard_api::settings::{PROMOTION, cluster_number};

use super::target::Past;
use crate::out::word;

/// What decides which backup is restored: the user's request, and the cluster to restore into.
#[derive(Clone, Copy)]
pub(super) struct Criteria<'a> {
    /// The keys to restore; empty for all keys.
    pub(super) keys: &'a [String],
    pub(super) resumes: bool,
    /// The id of the cluster to restore into; empty if it doesn't exist yet.
    pub(super) cluster: &'a [u8],
    pub(super) past: Past,
}

/// Why no backup is chosen. Each text is followed by the advice to name one.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum NoChoice {
    #[error("there are only backups of single keys, which --stream would choose")]
    OnlySingleKeys,
    #[error("the backup whose restore was interrupted is no longer there")]
    UnfinishedIsGone,
    #[error("several clusters have backups here, up to {}", .0.join(" and "))]
    SeveralClusters(Vec<String>),
    #[error(
        "a promoted cluster and its former one both have backups since the promotion: {successor} is the \
         newest of the promoted cluster, and {former} of the former one"
    )]
    Rivals { successor: String, former: String },
    #[error(
        "the newest backup, {newest}, is from stopped nodes, and may lack data that {other} has"
    )]
    MayLackData { newest: String, other: String },
    #[error("the newest backup has no keys, and {0} is the newest that has some")]
    Empty(String),
    #[error("the newest backup has no keys, and {0} is the newest of another cluster")]
    EmptyBesideOther(String),
}

/// The chosen backup, and what the user should know of the others.
pub(super) struct Choice<'a> {
    pub(super) backup: &'a Backup,
    pub(super) notes: Vec<String>,
}

/// Chooses the backup to restore from `all`, which is sorted with the oldest first.
pub(super) fn choose<'a>(
    all: &'a [Backup],
    criteria: Criteria<'_>,
) -> Result<Choice<'a>, NoChoice> {
    if let Some(id) =
        criteria.past.unfinished().filter(|_| criteria.resumes && criteria.keys.is_empty())
    {
        let backup =
            all.iter().find(|it| it.manifest.id == id).ok_or(NoChoice::UnfinishedIsGone)?;
        return Ok(Choice { backup, notes: Vec::new() });
    }
    let fitting: Vec<&Backup> = all.iter().filter(|it| may_have(it, criteria.keys)).collect();
    // A new cluster may have been backed up before its restore, or in the middle of it.
    let is_meant = |backup: &&Backup| backup.totals.keys > 0 && !is_half(backup, criteria);
    let newest_by_cluster: BTreeMap<&[u8], &Backup> =
        fitting.iter().copied().filter(is_meant).map(|it| (&it.manifest.cluster[..], it)).collect();
    let cluster = meant_cluster(&newest_by_cluster, criteria)?;
    let mut series = fitting;
    series.retain(|it| cluster.is_none_or(|cluster| it.manifest.cluster == cluster));
    let (&backup, earlier) = series.split_last().ok_or(NoChoice::OnlySingleKeys)?;
    if backup.manifest.cluster != criteria.cluster {
        check_rivals(backup, all, &newest_by_cluster)?;
    }
    let mut notes = Vec::from_iter(check_against(backup, earlier)?);
    for (cluster, other) in newest_by_cluster {
        if cluster != backup.manifest.cluster {
            let name = &other.name;
            notes.push(format!(
                "another cluster, {}, has backups here, up to {name}",
                word(cluster)
            ));
        }
    }
    Ok(Choice { backup, notes })
}

/// Whether the backup covers the `wanted` keys: it is a backup of all keys, or its list of keys includes every
/// wanted key. An empty `wanted` means all keys.
pub(super) fn may_have(backup: &Backup, wanted: &[String]) -> bool {
    let keys = &backup.manifest.streams;
    let has = |name: &String| keys.iter().any(|key| key == name);
    keys.is_empty() || (!wanted.is_empty() && wanted.iter().all(has))
}

fn is_half(backup: &Backup, criteria: Criteria<'_>) -> bool {
    let was_from_other =
        criteria.past.unfinished().is_some() && !criteria.past.is_from(criteria.cluster);
    was_from_other && backup.manifest.cluster == criteria.cluster
}

/// The cluster whose backups are meant: the target cluster, or else the one from which the target was
/// restored. `None` means any cluster.
fn meant_cluster<'a>(
    newest: &BTreeMap<&'a [u8], &Backup>,
    criteria: Criteria<'_>,
) -> Result<Option<&'a [u8]>, NoChoice> {
    let clusters = || newest.keys().copied();
    let own = clusters().find(|cluster| *cluster == criteria.cluster);
    let related = own.or_else(|| clusters().find(|cluster| criteria.past.is_from(cluster)));
    let is_living = criteria.resumes || !criteria.keys.is_empty();
    if newest.len() > 1 && is_living && related.is_none() {
        return Err(NoChoice::SeveralClusters(newest.values().map(|it| it.name.clone()).collect()));
    }
    Ok(related)
}

/// Fails if a promoted cluster and its former cluster both have backups from after the promotion, and `chosen`
/// belongs to either cluster.
fn check_rivals(
    chosen: &Backup,
    all: &[Backup],
    newest: &BTreeMap<&[u8], &Backup>,
) -> Result<(), NoChoice> {
    for successor in all {
        let value_of =
            |name: &str| Some(successor.manifest.settings.iter().find(|it| it.0 == name)?.1);
        let [Some(origin), Some(promoted_ms)] = PROMOTION.map(value_of) else { continue };
        // The order of the numbers holds even if a clock is wrong.
        let has_gone_on = |it: &&&Backup| {
            cluster_number(&it.manifest.cluster) == origin
                && (it.manifest.began_ms > promoted_ms || it.number > successor.number)
        };
        if let Some(former) = newest.values().find(has_gone_on)
            && let Some(successor) = newest.get(&successor.manifest.cluster[..])
            && [former, successor].iter().any(|it| it.manifest.cluster == chosen.manifest.cluster)
        {
            return Err(NoChoice::Rivals {
                successor: successor.name.clone(),
                former: former.name.clone(),
            });
        }
    }
    Ok(())
}

/// Fails if `newest` may lack data of an earlier backup, or is empty while an earlier backup has keys. Returns
/// a note if the cluster's previous non-empty backup is more than twice as large.
fn check_against(newest: &Backup, earlier: &[&Backup]) -> Result<Option<String>, NoChoice> {
    let own = || earlier.iter().filter(|it| it.manifest.cluster == newest.manifest.cluster);
    if let Some(other) = own().rfind(|it| newest.may_lack_data_of(it)) {
        return Err(NoChoice::MayLackData {
            newest: newest.name.clone(),
            other: other.name.clone(),
        });
    }
    let has_keys = |backup: &&&Backup| backup.totals.keys > 0;
    let before = own().rfind(has_keys);
    if newest.totals.keys == 0 {
        let of_own = before.map(|it| NoChoice::Empty(it.name.clone()));
        let of_other =
            || earlier.iter().rfind(has_keys).map(|it| NoChoice::EmptyBesideOther(it.name.clone()));
        return of_own.or_else(of_other).map_or(Ok(None), Err);
    }
    let larger = before.filter(|it| it.totals.bytes / 2 > newest.totals.bytes);
    Ok(larger.map(|it| format!("the backup before it, {}, has more than twice as much", it.name)))
}

#[cfg(test)]
mod tests {
    use backup_format::Manifest;
    use backup_repository::Totals;
    use weir_client::backup::RestoreRecord;

    use super::*;

    /// Each word is a backup: the letter of its cluster, and its id, which is also its time. The cluster `s` was
    /// promoted from `o` at the time 5.
    fn chosen(words: &str, criteria: Criteria<'_>) -> Result<String, NoChoice> {
        let backup = |(number, word): (u64, &str)| {
            let id = word[1..].parse().unwrap();
            let mut backup = Backup::default();
            backup.name = word.to_owned();
            backup.number = number;
            backup.manifest = Manifest {
                id,
                began_ms: id,
                cluster: word[..1].to_owned().into(),
                ..Manifest::default()
            };
            if word.starts_with('s') {
                backup
                    .manifest
                    .settings
                    .extend(PROMOTION.map(Into::into).into_iter().zip([cluster_number(b"o"), 5]));
            }
            backup.totals = Totals { keys: 1, ..Totals::default() };
            backup
        };
        let all = Vec::from_iter((1..).zip(words.split(' ')).map(backup));
        choose(&all, criteria).map(|choice| choice.backup.name.clone())
    }

    fn resumed(words: &str, past: Past) -> Result<String, NoChoice> {
        chosen(words, Criteria { keys: &[], resumes: true, cluster: b"n", past })
    }

    #[test]
    fn no_backup_is_chosen_if_both_clusters_have_one_since_a_promotion() {
        let into = |cluster, words| {
            chosen(
                words,
                Criteria { keys: &[], resumes: false, cluster, past: Past::NeverRestored },
            )
        };
        for words in ["o1 s6 o7", "o6 s7", "s6 o2 s8"] {
            assert!(matches!(into(b"n", words), Err(NoChoice::Rivals { .. })), "{words}");
        }
        assert_eq!(into(b"n", "o1 o4 s6"), Ok("s6".into()));
        assert_eq!(into(b"n", "s6 o7 x8"), Ok("x8".into()));
        assert_eq!(into(b"s", "s6 o7"), Ok("s6".into()));
    }

    #[test]
    fn an_interrupted_restore_goes_on_with_its_backup_and_a_later_one_takes_the_newest() {
        let record = RestoreRecord {
            backup_id: 1,
            cluster: cluster_number(b"o"),
            adds_users: true,
            finished: false,
        };
        let finished = Past::Restored(RestoreRecord { finished: true, ..record });
        assert_eq!(resumed("o1 o2 n3", Past::Restored(record)), Ok("o1".into()));
        assert_eq!(resumed("o2 n3", Past::Restored(record)), Err(NoChoice::UnfinishedIsGone));
        assert_eq!(resumed("o1 n3 x4", finished), Ok("n3".into()));
        assert_eq!(resumed("o1 o2 x4", finished), Ok("o2".into()));
    }
}
