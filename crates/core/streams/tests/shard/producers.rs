//! Producers that had another name under an earlier format.

use streams::Texts;
use streams::command::{Add, Command, Producer, Stamp};
use streams::query::Query;
use streams::reply::Reply;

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
