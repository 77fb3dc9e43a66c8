//! Which requests of a producer count as the same: by their entries, and by what an earlier format has called them.

use base::EntryId;
use streams::command::{Add, AddAll, Command, Producer, Stamp};
use streams::error::Refusal;
use streams::query::Query;
use streams::reply::Reply;
use streams::{Rules, Texts};

use super::stored::Stored;

const NOW: Stamp = Stamp { now_ms: 1000 };

#[test]
fn a_request_that_is_remembered_under_a_former_name_is_not_added_again() {
    let mut shard = Stored::default();
    let mut add = |name: &'static str, former_name: Option<&'static str>| {
        let former_name = former_name.map(Into::into);
        let producer = Some(Producer { former_name, ..Producer::new(name.into(), "1".into()) });
        let fields = Texts::of(["f", "v"]);
        let add = Add { key: "s".into(), fields, producer, ..Add::default() };
        shard.apply(NOW, &Command::Add(add))
    };
    let before_upgrade = add("shared", None);
    assert_eq!(add("ann", Some("shared")), before_upgrade);
    let of_ann = add("ann", Some("unused"));
    assert_ne!(add("bob", Some("unused")), of_ann);
    assert_eq!(add("ann", Some("unused")), of_ann);
    assert_eq!(shard.answer(NOW, &Query::Length { key: "s".into() }), Reply::Count(3));
}

#[test]
fn a_request_id_with_other_fields_is_refused_if_both_requests_have_a_hash() {
    let add = |value: &str, has_hash: bool| {
        let fields = Texts::of(["f", value]);
        let content = has_hash.then(|| streams::ContentHash::of([&fields]));
        let producer = Producer { content, ..Producer::new("p".into(), "1".into()) };
        Command::Add(Add { key: "s".into(), fields, producer: Some(producer), ..Add::default() })
    };
    let first_id = EntryId::new(NOW.now_ms, 0);
    let refused = Reply::Refused(Refusal::RequestIdReused { first_id, entries_count: 1 });
    for (first, second, expected) in [
        (true, true, refused),
        (false, true, Reply::Added(first_id)),
        (true, false, Reply::Added(first_id)),
    ] {
        let mut shard = Stored::default();
        shard.apply(NOW, &add("placed", first));
        shard.reload();
        assert_eq!(shard.apply(NOW, &add("placed", second)), Reply::Added(first_id));
        assert_eq!(shard.apply(NOW, &add("paid", second)), expected);
    }
}

#[test]
fn a_request_that_is_remembered_under_a_former_id_is_not_added_again() {
    let add_all = |producer| {
        let entries = vec![Texts::of(["f", "v"]); 2];
        Command::AddAll(AddAll {
            key: "s".into(),
            last_id: None,
            producer: Some(producer),
            entries,
        })
    };
    let mut shard = Stored::under(Rules::V17);
    let before_upgrade = shard.apply(NOW, &add_all(Producer::new("p".into(), "all".into())));
    shard.state.adopt_rules(Rules::NEWEST);
    let renamed =
        Producer { former_id: Some(b"all"[..].into()), ..Producer::new("p".into(), "0".into()) };
    assert_eq!(shard.apply(NOW, &add_all(renamed)), before_upgrade);
}
