//! Backups, prunes and their interruptions, on a store in memory and on simulated time.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use backup_format::Manifest;
use base::{Entropy, ManualClock, SeededEntropy};
use bytes::Bytes;
use futures::future::join_all;
use object_store::memory::InMemory;
use object_store::throttle::{ThrottleConfig, ThrottledStore};
use tokio::time::{sleep, timeout};

use crate::chunk::sum_of;
use crate::objects::Objects;
use crate::*;

mod damage;
mod failures;

fn in_memory() -> Repository {
    let objects =
        Objects { store: Arc::new(InMemory::new()), fallback: None, retries: true, note: |_| () };
    Repository { objects, directory: None, abandoned_after: Duration::from_secs(3600) }
}

/// The same repository, where each kind of request takes its own time.
fn delayed(repository: &Repository, random: &SeededEntropy) -> Repository {
    let delay = || Duration::from_millis(1 << random.below(8));
    let config = ThrottleConfig {
        wait_delete_per_call: delay(),
        wait_get_per_call: delay(),
        wait_list_per_call: delay(),
        wait_put_per_call: delay(),
        ..ThrottleConfig::default()
    };
    let mut delayed = repository.clone();
    delayed.objects.store = Arc::new(ThrottledStore::new(delayed.objects.store, config));
    delayed
}

fn manifest(id: u64, shards: usize) -> Manifest {
    Manifest { id, cluster: "c".into(), shards: shards as u32, ..Manifest::default() }
}

fn span(number: u64, bytes: usize) -> Item {
    let fingerprint = Fingerprint(u128::from(number).to_le_bytes());
    let value = number.to_le_bytes().repeat(bytes / 8);
    Item::Span(fingerprint, vec![(number.to_string().into(), value.into())])
}

/// A shard with one key, which has these spans.
fn shard(spans: impl IntoIterator<Item = u64>, bytes: usize) -> Vec<Item> {
    let head = [Item::Key("key".into()), Item::Part("name".into(), "value".into())];
    head.into_iter().chain(spans.into_iter().map(|number| span(number, bytes))).collect()
}

/// Adds a shard as a node sends it: without the spans that the writer knows.
async fn add(writer: &mut Writer, items: &[Item]) -> Result<(), Error> {
    let known = writer.known(usize::MAX);
    let sent = items.iter().map(|item| match item {
        Item::Span(span, _) if known.contains(span) => Item::Span(*span, Vec::new()),
        _ => item.clone(),
    });
    let mut shard = writer.next_shard();
    shard.add(sent.collect()).await?;
    shard.finish().await
}

async fn begin(repository: &Repository, id: u64, shards: usize) -> Result<Writer, Error> {
    repository
        .begin(manifest(id, shards), Source::Running, Reuse::Chunks, Arc::new(ManualClock::at(0)))
        .await
}

async fn back_up(repository: &Repository, id: u64, shards: &[Vec<Item>]) -> Result<Backup, Error> {
    let mut writer = begin(repository, id, shards.len()).await?;
    for items in shards {
        add(&mut writer, items).await?;
    }
    writer.finish().await
}

async fn prune(repository: &Repository, random: &SeededEntropy) -> Result<Swept, Error> {
    let listing = repository.list_with_damage().await?;
    let expired = Retention { last: 1, within: None }.expired(&listing.backups);
    repository.forget(&listing, &expired).await?;
    repository.sweep(random).await
}

/// The keys that get their last piece, by shard, and the others.
async fn read(
    repository: &Repository,
    backup: &Backup,
    only: &[&'static str],
) -> Result<(Vec<Vec<Item>>, Vec<Loss>), Error> {
    let only = only.iter().copied().map(Bytes::from).collect();
    let mut reader = repository.read(backup.clone(), only).await?;
    let mut shards = vec![Vec::new(); backup.shards.len()];
    let mut open = Vec::new();
    while let Some((shard, piece)) = reader.next_piece().await? {
        if piece.number == 0 {
            open.clear();
        }
        let is_last = piece.is_last;
        open.extend(piece.into_items());
        if is_last {
            shards[shard as usize].append(&mut open);
        }
    }
    Ok((shards, reader.losses()))
}

/// Fails if a key is lost.
async fn restored(repository: &Repository, backup: &Backup) -> Result<Vec<Vec<Item>>, Error> {
    let (shards, losses) = read(repository, backup, &[]).await?;
    losses.first().map_or(Ok(shards), |loss| Err(loss.damage.of(&loss.object)))
}

/// The items with each span replaced by its parts.
fn flat(shards: &[Vec<Item>]) -> Vec<Vec<Item>> {
    let flat = |item: &Item| match item.clone() {
        Item::Span(_, parts) => parts.into_iter().map(|it| Item::Part(it.0, it.1)).collect(),
        item => vec![item],
    };
    shards.iter().map(|items| items.iter().flat_map(flat).collect()).collect()
}

async fn stored_bytes(repository: &Repository) -> u64 {
    repository.chunks().await.unwrap().values().sum()
}

/// Runs `work` after a random pause. One in three is interrupted at a random moment.
async fn sometime<T>(random: &SeededEntropy, work: impl Future<Output = T>) -> Option<T> {
    let limit_ms = if random.below(3) == 0 { random.below(1000) } else { 1_000_000 };
    sleep(Duration::from_millis(random.below(1500))).await;
    timeout(Duration::from_millis(limit_ms), work).await.ok()
}

/// The backups have few different contents, so they often want chunks that a prune finds unused. With
/// every other seed, prunes take each running backup for abandoned.
#[tokio::test(start_paused = true)]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn no_interleaving_or_interruption_of_backups_and_prunes_harms_a_backup() {
    let mut completed_count = 0;
    for seed in 0..test_size::of(400, 20_000) {
        let random = &SeededEntropy::new(seed);
        let mut repository = in_memory();
        let is_impatient = seed % 2 == 1;
        let completed = &RefCell::new(BTreeMap::new());
        for round in 0..3 {
            // Between rounds, the markers of interrupted backups expire.
            repository.abandoned_after = Duration::ZERO;
            repository.is_backup_running().await.unwrap();
            repository.abandoned_after = Duration::from_secs(if is_impatient { 0 } else { 3600 });
            let repository = &repository;
            let backups = (0..2).map(|_| async move {
                let shards = [shard([random.below(3)], 8)];
                let store = delayed(repository, random);
                match sometime(random, back_up(&store, random.next_u64(), &shards)).await {
                    Some(Ok(backup)) => drop(completed.borrow_mut().insert(backup.name, shards)),
                    Some(Err(error)) => assert!(is_impatient, "seed {seed}: {error}"),
                    None => {}
                }
            });
            let prunes = (0..2).map(|_| async move {
                sometime(random, prune(&delayed(repository, random), random)).await
            });
            futures::join!(join_all(backups), join_all(prunes));
            let listing = repository.list().await.unwrap();
            let mut intact_count = 0;
            for backup in &listing.backups {
                let found = restored(repository, backup).await;
                let expected = completed.borrow().get(&backup.name).map(|shards| flat(shards));
                intact_count += usize::from(found.is_ok());
                if expected.is_some() || !is_impatient {
                    let found =
                        found.unwrap_or_else(|it| panic!("seed {seed}, round {round}: {it}"));
                    assert!(expected.is_none_or(|it| it == found), "seed {seed}");
                }
            }
            let has_any = intact_count > 0 || completed.borrow().is_empty();
            assert!(has_any || is_impatient, "seed {seed}: nothing is left");
        }
        completed_count += completed.borrow().len();
    }
    assert!(completed_count > 1000, "{completed_count}");
}

#[tokio::test]
async fn a_prune_that_wakes_up_late_deletes_nothing_that_a_later_backup_needs() {
    let repository = in_memory();
    let shards = [shard(0..3, 8)];
    let first = back_up(&repository, 1, &shards).await.unwrap();
    let doomed: Vec<_> = repository.chunks().await.unwrap().into_keys().collect();
    repository.doom(7, &doomed).await.unwrap();
    let second = back_up(&repository, 2, &shards).await.unwrap();
    assert_eq!(second.totals, first.totals, "everything is uploaded again");
    let names: Vec<_> = doomed.iter().map(ToString::to_string).collect();
    repository.objects.delete(&names).await.unwrap();
    assert_eq!(restored(&repository, &second).await.unwrap(), flat(&shards));
    prune(&repository, &SeededEntropy::new(0)).await.unwrap();
    assert!(repository.doomed().await.unwrap().is_empty());
}

#[tokio::test]
async fn a_running_backup_defers_a_sweep_and_an_abandoned_one_fails() {
    let mut repository = in_memory();
    let random = SeededEntropy::new(0);
    let mut writer = begin(&repository, 1, 1).await.unwrap();
    add(&mut writer, &shard(0..3, 8)).await.unwrap();
    assert_eq!(prune(&repository, &random).await.unwrap(), Swept::Deferred);
    repository.abandoned_after = Duration::ZERO;
    assert!(matches!(prune(&repository, &random).await.unwrap(), Swept::Freed { .. }));
    assert!(matches!(writer.finish().await, Err(Error::Abandoned)));
    assert!(repository.list().await.unwrap().backups.is_empty());
}

#[tokio::test]
async fn a_long_backup_shows_its_progress() {
    let repository = in_memory();
    let clock = Arc::new(ManualClock::at(0));
    let mut writer = repository
        .begin(manifest(1, 2), Source::Running, Reuse::Chunks, clock.clone())
        .await
        .unwrap();
    for objects_count in [1, 2] {
        add(&mut writer, &[]).await.unwrap();
        assert_eq!(repository.objects.list("running").await.unwrap().len(), objects_count);
        clock.advance(Duration::from_secs(60));
    }
    writer.finish().await.unwrap();
    assert!(repository.objects.list("running").await.unwrap().is_empty());
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn only_new_spans_are_uploaded_and_a_prune_frees_those_that_are_gone() {
    const SPAN_BYTES: u64 = 200_000;
    let repository = in_memory();
    let random = SeededEntropy::new(0);
    let spans = |range| [shard(range, SPAN_BYTES as usize)];
    back_up(&repository, 1, &spans(0..60)).await.unwrap();
    let second = back_up(&repository, 2, &spans(0..62)).await.unwrap();
    assert_eq!(second.totals.uploaded_bytes / SPAN_BYTES, 2);
    assert_eq!(second.totals.bytes / SPAN_BYTES, 62);
    assert!(restored(&repository, &second).await.unwrap() == flat(&spans(0..62)));
    // The second of these finds that its one span fills little of its chunk.
    for id in [3, 4] {
        back_up(&repository, id, &spans(5..6)).await.unwrap();
        prune(&repository, &random).await.unwrap();
    }
    assert_eq!(stored_bytes(&repository).await / SPAN_BYTES, 1);
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn many_small_keys_share_chunks_and_a_change_costs_few_of_them() {
    let repository = in_memory();
    let key = |number: u32| {
        [
            Item::Key(number.to_string().into()),
            Item::Part("n".into(), format!("{number:100}").into()),
        ]
    };
    let mut shards = [(0..30_000).flat_map(key).collect::<Vec<_>>()];
    let first = back_up(&repository, 1, &shards).await.unwrap();
    assert!(repository.chunks().await.unwrap().len() < 100);
    shards[0].drain(200..220);
    shards[0][40_001] = Item::Part("n".into(), "another value".into());
    let second = back_up(&repository, 2, &shards).await.unwrap();
    assert!(second.totals.uploaded_bytes < first.totals.uploaded_bytes / 8, "{:?}", second.totals);
    assert!(restored(&repository, &second).await.unwrap() == shards);
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_shard_that_begins_anew_keeps_its_uploaded_spans() {
    let repository = in_memory();
    let shards = [shard(0..10, 1 << 20)];
    let mut writer = begin(&repository, 1, 1).await.unwrap();
    writer.next_shard().add(shards[0].clone()).await.unwrap();
    assert!(!writer.known(usize::MAX).is_empty());
    add(&mut writer, &shards[0]).await.unwrap();
    let backup = writer.finish().await.unwrap();
    assert_eq!((backup.totals.keys, backup.totals.uploaded_bytes >> 20), (1, 10));
    assert!(restored(&repository, &backup).await.unwrap() == flat(&shards));
}

#[tokio::test]
async fn each_damaged_or_missing_chunk_is_found_and_a_full_backup_replaces_it() {
    let shards = [shard(0..3, 8)];
    for (at, is_missing) in (0..3).flat_map(|at| [(at, false), (at, true)]) {
        let repository = in_memory();
        let backup = back_up(&repository, 1, &shards).await.unwrap();
        let chunks: BTreeSet<_> = repository.chunks().await.unwrap().into_keys().collect();
        let id = chunks.into_iter().nth(at).unwrap();
        let mut content = repository.chunk(id).await.unwrap().to_vec();
        content[20] ^= 1;
        if is_missing {
            repository.objects.delete(&[id.to_string()]).await.unwrap()
        } else {
            repository.objects.put(&id.to_string(), content.into()).await.unwrap()
        }
        let error = restored(&repository, &backup).await.unwrap_err();
        assert!(error.to_string().starts_with(&id.to_string()), "{error}");
        let reuse = if is_missing { Reuse::Chunks } else { Reuse::Nothing };
        let clock = Arc::new(ManualClock::at(0));
        let mut writer =
            repository.begin(manifest(2, 1), Source::Running, reuse, clock).await.unwrap();
        add(&mut writer, &shards[0]).await.unwrap();
        writer.finish().await.unwrap();
        back_up(&repository, 3, &shards).await.unwrap();
        let checked =
            repository.check(&repository.list().await.unwrap().backups, drop).await.unwrap();
        let damaged: Vec<_> = checked.damaged.iter().map(|(name, _)| name).collect();
        assert_eq!((checked.intact_count, damaged), (2, vec![&backup.name]));
    }
}

#[tokio::test]
async fn a_prune_deletes_nothing_while_the_newest_backup_or_a_manifest_is_damaged() {
    let repository = in_memory();
    let random = SeededEntropy::new(0);
    let first = back_up(&repository, 1, &[shard([1], 8)]).await.unwrap();
    let second = back_up(&repository, 2, &[shard([2], 8)]).await.unwrap();
    repository.objects.delete(&[second.shards[0].outline[0].to_string()]).await.unwrap();
    let before = stored_bytes(&repository).await;
    assert!(matches!(prune(&repository, &random).await, Err(Error::InTheWay { .. })));
    repository.objects.put(&format!("backups/{}", second.name), "junk".into()).await.unwrap();
    assert!(matches!(repository.sweep(&random).await, Err(Error::InTheWay { .. })));
    assert!(matches!(repository.remove(&first.name).await, Err(Error::OnlyBackup(_))));
    assert_eq!(stored_bytes(&repository).await, before);
    repository.remove(&second.name).await.unwrap();
    prune(&repository, &random).await.unwrap();
    assert_eq!(stored_bytes(&repository).await, first.totals.uploaded_bytes);
}

#[tokio::test]
async fn a_prune_of_a_directory_deletes_partial_files_and_no_foreign_ones() {
    let dir = tempfile::tempdir().unwrap();
    Repository::prepare_directory(dir.path()).unwrap();
    let location = Location::Directory(dir.path().to_owned());
    let mut repository = Repository::open(&location, [], |_| ()).unwrap();
    repository.abandoned_after = Duration::ZERO;
    let backup = back_up(&repository, 1, &[shard([1], 8)]).await.unwrap();
    let chunk = backup.shards[0].outline[0];
    let partial = format!("{chunk}#1");
    let nested = format!("chunks/{chunk}");
    let foreign = ["notes", "chunks/notes#1", "backups/notes", "running/a", "doomed/b", &nested];
    for path in foreign.iter().chain([&&*partial]).map(|name| dir.path().join(name)) {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, "text").unwrap();
    }
    let swept = prune(&repository, &SeededEntropy::new(0)).await.unwrap();
    assert_eq!(swept, Swept::Freed { bytes: 4 });
    assert!(foreign.iter().all(|name| dir.path().join(name).exists()));
    assert_eq!(restored(&repository, &backup).await.unwrap(), flat(&[shard([1], 8)]));
}

/// The manifest has the checksums of all chunks, so its own covers every byte of the repository.
#[tokio::test]
async fn the_bytes_of_version_1_never_change_and_each_flipped_bit_is_noticed() {
    let backup = back_up(&in_memory(), 0x0102_0304_0506, &[shard(1..3, 8)]).await.unwrap();
    assert_eq!(backup.name, "1970-01-01T000000Z-03040506");
    let bytes = backup.encode();
    let hex: String = sum_of(&bytes).iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(hex, "b883a2f81e2eb9910fdf9c4f1fe67129cc38bcf24c241c5397b42d26c853537e");
    assert_eq!(Backup::decode(&backup.name, &bytes), Ok(backup));
    for at in 0..bytes.len() {
        let mut flipped = bytes.to_vec();
        flipped[at] ^= 1;
        assert_eq!(Backup::decode("", &flipped), Err(Damage::Checksum));
        assert!(Backup::decode("", &bytes[..at]).is_err());
    }
    let newer = b"WEIRREPO\x03";
    let newer = Bytes::from([&newer[..], &sum_of(newer)].concat());
    assert_eq!(Backup::decode("", &newer), Err(Damage::Newer(3)));
}

#[tokio::test]
async fn only_a_cluster_with_format_13_compresses_and_builds_on_compressed_spans() {
    let repository = in_memory();
    let back_up = async |id, format, spans| {
        let manifest = Manifest { format, ..manifest(id, 1) };
        let clock = Arc::new(ManualClock::at(0));
        let mut writer =
            repository.begin(manifest, Source::Running, Reuse::Chunks, clock).await.unwrap();
        let mut items = shard(0..spans, 80_000);
        items.insert(2, Item::Part("text".into(), "compressible ".repeat(1000).into()));
        add(&mut writer, &items).await.unwrap();
        let name = writer.finish().await.unwrap().name;
        let backup = repository.backup(&name).await.unwrap();
        assert!(restored(&repository, &backup).await.unwrap() == flat(&[items]));
        backup
    };
    let plain = back_up(1, 12, 2).await.totals;
    assert!(plain.uploaded_bytes > 170_000);
    let mixed = back_up(2, 13, 4).await;
    assert!(mixed.totals.uploaded_bytes < 20_000, "{:?}", mixed.totals);
    let again = back_up(3, 13, 4).await.totals;
    assert_eq!((again.bytes, again.uploaded_bytes), (mixed.totals.bytes, 0));
    let older = back_up(4, 12, 4).await;
    assert_eq!(older.totals.bytes, again.bytes);
    assert!(older.totals.uploaded_bytes > 160_000);
    assert_eq!([mixed, older].map(|backup| backup.encode()[8]), [2, 1]);
}
