//! Chooses the backup of a repository to restore if the user names none. In doubt it chooses none. It
//! does no I/O.

use std::collections::BTreeMap;

use backup_repository::Backup;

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

/// Whether a backup is of all keys, or of some among which are the wanted ones.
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

/// The cluster itself, or else the one from which it was restored. `None` means any.
fn meant_cluster<'a>(
    newest: &BTreeMap<&'a [u8], &Backup>,
    criteria: Criteria<'_>,
) -> Result<Option<&'a [u8]>, NoChoice> {
    let clusters = || newest.keys().copied();
    let own = clusters().find(|cluster| *cluster == criteria.cluster);
    let related = own.or_else(|| clusters().find(|cluster| criteria.past.is_from(cluster)));
    let is_living = criteria.resumes || !criteria.keys.is_empty();
    let may_be_half = criteria.resumes && criteria.past == Past::Unknown;
    if newest.len() > 1 && is_living && (related.is_none() || may_be_half) {
        return Err(NoChoice::SeveralClusters(newest.values().map(|it| it.name.clone()).collect()));
    }
    Ok(related)
}

/// Fails if an earlier backup is likely to be the better one. Returns a note if it may be.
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

    use super::super::target::number_of;
    use super::*;

    /// Each word is a backup: the letter of its cluster, and its id.
    fn resumed(words: &str, past: Past) -> Result<String, NoChoice> {
        let backup = |word: &str| {
            let id = word[1..].parse().unwrap();
            let mut backup = Backup::default();
            backup.name = word.to_owned();
            backup.manifest =
                Manifest { id, cluster: word[..1].to_owned().into(), ..Manifest::default() };
            backup.totals = Totals { keys: 1, ..Totals::default() };
            backup
        };
        let all = Vec::from_iter(words.split(' ').map(backup));
        let criteria = Criteria { keys: &[], resumes: true, cluster: b"n", past };
        choose(&all, criteria).map(|choice| choice.backup.name.clone())
    }

    #[test]
    fn an_interrupted_restore_goes_on_with_its_backup_and_a_later_one_takes_the_newest() {
        let record = RestoreRecord {
            backup_id: 1,
            cluster: number_of(b"o"),
            adds_users: true,
            finished: false,
        };
        let finished = Past::Restored(RestoreRecord { finished: true, ..record });
        assert_eq!(resumed("o1 o2 n3", Past::Restored(record)), Ok("o1".into()));
        assert_eq!(resumed("o2 n3", Past::Restored(record)), Err(NoChoice::UnfinishedIsGone));
        assert_eq!(resumed("o1 n3 x4", finished), Ok("n3".into()));
        assert_eq!(resumed("o1 o2 x4", finished), Ok("o2".into()));
        assert!(matches!(resumed("o1 n3", Past::Unknown), Err(NoChoice::SeveralClusters(_))));
    }
}
