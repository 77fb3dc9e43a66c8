//! What a damaged chunk costs: the keys that need it, and no others.

use super::*;
use crate::chunk::ChunkId;

#[derive(Clone, Copy, Debug)]
enum Harm {
    Deleted,
    Flipped,
    Cut,
    Emptied,
}

const HARMS: [Harm; 4] = [Harm::Deleted, Harm::Flipped, Harm::Cut, Harm::Emptied];

async fn harm(repository: &Repository, id: ChunkId, harm: Harm) {
    let mut content = repository.chunk(id).await.unwrap().to_vec();
    let middle = content.len() / 2;
    match harm {
        Harm::Deleted => return repository.objects.delete(&[id.to_string()]).await.unwrap(),
        Harm::Flipped => content[middle] ^= 1,
        Harm::Cut => content.truncate(middle),
        Harm::Emptied => content.clear(),
    }
    repository.objects.put(&id.to_string(), content.into()).await.unwrap();
}

/// Two shards. The first has several chunks of spans and of its outline.
fn two_shards() -> [Vec<Item>; 2] {
    let key = |name: &str, spans: std::ops::Range<u64>| {
        let head = [Item::Key(name.to_owned().into()), Item::Part("n".into(), "v".into())];
        head.into_iter().chain(spans.map(|number| span(number, 1 << 20))).collect::<Vec<_>>()
    };
    let small = |number: u32| {
        let value = format!("{number:2000}");
        [Item::Key(format!("small{number}").into()), Item::Part("n".into(), value.into())]
    };
    let first = [key("a", 0..5), (0..150).flat_map(small).collect(), key("b", 5..10)];
    [first.concat(), key("c", 10..11)]
}

fn by_key(shards: &[Vec<Item>]) -> BTreeMap<Bytes, Vec<Item>> {
    let items = shards.concat();
    let keys = items.chunk_by(|_, next| !matches!(next, Item::Key(_)));
    let named = |items: &[Item]| match &items[0] {
        Item::Key(key) => (key.clone(), items.to_vec()),
        other => panic!("{other:?} belongs to no key"),
    };
    keys.map(named).collect()
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_damaged_chunk_is_named_with_its_keys_and_the_others_are_restored_whole() {
    let shards = two_shards();
    let all = by_key(&flat(&shards));
    let repository = in_memory();
    let backup = back_up(&repository, 1, &shards).await.unwrap();
    assert!(backup.shards[0].outline.len() > 1);
    for (at, id) in repository.chunks().await.unwrap().into_keys().enumerate() {
        let intact = repository.chunk(id).await.unwrap();
        let how = HARMS[at % HARMS.len()];
        harm(&repository, id, how).await;

        let (found, losses) = read(&repository, &backup, &[]).await.unwrap();
        let found = by_key(&found);
        let [loss] = &losses[..] else { panic!("{how:?} {id}: {losses:?}") };
        assert_eq!(loss.object, id.to_string());
        assert!(found.iter().all(|(key, items)| all[key] == *items), "{how:?} {id}");
        assert!(loss.keys.iter().all(|key| !found.contains_key(key)));
        let unnamed_count = all.len() - found.len() - loss.keys.len();
        assert!(found.len() < all.len() && (unnamed_count == 0 || loss.unnamed_in.is_some()));
        let is_outline = backup.shards.iter().any(|shard| shard.outline.contains(&id));
        assert_eq!(loss.unnamed_in.is_some(), is_outline);
        assert!(is_outline || found.len() >= 150, "{how:?} {id}: small keys need no span");
        assert!(!found.is_empty(), "{how:?} {id}: the other shard needs nothing of it");

        let checked = repository.check(std::slice::from_ref(&backup), drop).await.unwrap();
        let [(_, named)] = &checked.damaged[..] else { panic!("{how:?} {id}: {checked:?}") };
        assert!(named.len() == 1 && named[0].keys.is_superset(&loss.keys), "{named:?}");
        repository.objects.put(&id.to_string(), intact).await.unwrap();
    }
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_check_names_every_damaged_chunk() {
    let repository = in_memory();
    let backup = back_up(&repository, 1, &two_shards()).await.unwrap();
    let places = repository.places(&backup.shards[0].places).await.unwrap();
    let mut harmed: BTreeSet<_> = places.iter().map(|(_, place)| place.chunk).collect();
    harmed.insert(backup.shards[1].places[0]);
    for id in &harmed {
        harm(&repository, *id, Harm::Flipped).await;
    }
    let checked = repository.check(&[backup], drop).await.unwrap();
    let losses = &checked.damaged[0].1;
    assert!(losses.iter().map(|it| it.object.clone()).eq(harmed.iter().map(ChunkId::to_string)));
    let keys: BTreeSet<_> = losses.iter().flat_map(|loss| &loss.keys).collect();
    assert!(keys.into_iter().eq(["a", "b", "c"]));
}

#[tokio::test]
#[cfg_attr(debug_assertions, ignore = "slow")]
async fn a_gap_in_the_outline_behind_the_next_key_does_not_cost_a_wanted_one() {
    let repository = in_memory();
    let shards = two_shards();
    let backup = back_up(&repository, 1, &shards).await.unwrap();
    harm(&repository, backup.shards[0].outline[1], Harm::Deleted).await;
    let (found, losses) = read(&repository, &backup, &["a"]).await.unwrap();
    assert!(by_key(&found).into_keys().eq(["a"]));
    assert!(losses.iter().all(|loss| loss.keys.is_empty()), "{losses:?}");
}

#[tokio::test]
async fn neither_a_backup_nor_a_prune_relies_on_a_chunk_that_is_cut_short() {
    let random = SeededEntropy::new(0);
    let shards = [shard(0..3, 800)];
    for (at, how) in (0..3).flat_map(|at| [(at, Harm::Cut), (at, Harm::Emptied)]) {
        let repository = in_memory();
        back_up(&repository, 1, &shards).await.unwrap();
        let id = repository.chunks().await.unwrap().into_keys().nth(at).unwrap();
        harm(&repository, id, how).await;
        let next = back_up(&repository, 2, &shards).await.unwrap();
        assert!(restored(&repository, &next).await.unwrap() == flat(&shards), "{how:?} {id}");
    }

    for at in 0..3 {
        let repository = in_memory();
        back_up(&repository, 1, &[shard([7], 800)]).await.unwrap();
        let newest = back_up(&repository, 2, &shards).await.unwrap();
        let mut own = repository.chunks().await.unwrap().into_keys().filter(|id| id.writer == 2);
        harm(&repository, own.nth(at).unwrap(), Harm::Cut).await;
        assert!(matches!(prune(&repository, &random).await, Err(Error::InTheWay { .. })));
        assert_eq!(repository.list().await.unwrap().backups.len(), 2, "{}", newest.name);
    }
}

#[tokio::test]
async fn after_a_check_no_backup_builds_on_damage_and_no_prune_prefers_it() {
    let random = SeededEntropy::new(0);
    let shards = [shard(0..3, 800)];
    for at in 0..3 {
        let repository = in_memory();
        let intact = back_up(&repository, 1, &[shard([7], 800)]).await.unwrap();
        let damaged = back_up(&repository, 2, &shards).await.unwrap();
        let mut own = repository.chunks().await.unwrap().into_keys().filter(|id| id.writer == 2);
        harm(&repository, own.nth(at).unwrap(), Harm::Flipped).await;
        repository.check(&[damaged], drop).await.unwrap();
        // Nothing is swept while a backup's list of spans can't be read.
        drop(prune(&repository, &random).await);
        restored(&repository, &repository.backup(&intact.name).await.unwrap()).await.unwrap();

        let next = back_up(&repository, 3, &shards).await.unwrap();
        prune(&repository, &random).await.unwrap();
        assert!(restored(&repository, &next).await.unwrap() == flat(&shards));
        assert_eq!(repository.list().await.unwrap().backups, [next]);
        assert_eq!(repository.damaged_chunks().await.unwrap(), BTreeSet::new());
    }
}
