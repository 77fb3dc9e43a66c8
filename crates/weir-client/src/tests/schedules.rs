//! When the client repeats a request to schedule an entry, and under which name.

use std::time::{Duration, SystemTime};

use super::fake::{FakeNode, Reply};
use super::{client_of_newest, in_time};
use crate::{Error, Schedule, When};

const HOUR: Duration = Duration::from_secs(3600);

fn entry(when: When) -> Schedule {
    Schedule::to("s", when).field("n", "1")
}

#[tokio::test]
async fn an_entry_without_a_name_is_repeated_under_one_name_of_its_own() {
    let one = FakeNode::start();
    let two = FakeNode::start();
    let client = client_of_newest(&[&one.address, &two.address]);
    one.script(Reply::unknown());
    let name = in_time(client.schedule(entry(When::In(HOUR)))).await.unwrap();
    let other = in_time(client.schedule(entry(When::In(HOUR)))).await.unwrap();
    assert_ne!(name, other);
    assert_eq!(two.names(), [name.clone(), other]);
    assert_eq!(one.names(), [name]);
}

#[tokio::test]
async fn an_entry_that_may_have_been_appended_or_replaced_meanwhile_is_not_repeated() {
    for schedule in [
        entry(When::In(Duration::from_secs(1))),
        entry(When::At(SystemTime::UNIX_EPOCH)),
        entry(When::In(HOUR)).replacing("debounced"),
    ] {
        let node = FakeNode::start();
        node.script(Reply::unknown());
        let scheduled = in_time(client_of_newest(&[&node.address]).schedule(schedule)).await;
        let Err(Error::Unknown(detail)) = scheduled else { panic!("{scheduled:?}") };
        assert_eq!(node.names(), [detail.metadata["name"].clone()]);
    }
}

#[tokio::test]
async fn an_empty_name_is_not_taken_for_none() {
    let node = FakeNode::start();
    let client = client_of_newest(&[&node.address]);
    let scheduled = in_time(client.schedule(entry(When::In(HOUR)).name(""))).await;
    assert!(matches!(scheduled, Err(Error::Invalid(_))), "{scheduled:?}");
}
