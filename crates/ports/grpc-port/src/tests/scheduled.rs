//! `Schedule` and `ListScheduled`: invalid requests, and the size of pages.

use base::EntryId;
use streams::Texts;
use streams::reply::Reply;
use streams::schedule::{Scheduled, ScheduledPage};
use weir_proto::v1;
use weir_proto::v1::schedule_request::Due;

use super::{TestServer, append, in_time, info};
use crate::limits::PAGE_BYTES;

#[tokio::test]
async fn a_schedule_needs_fields_a_due_time_and_a_name_to_replace() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    let valid = v1::ScheduleRequest {
        stream: "s".into(),
        fields: append("s", "1").fields,
        due: Some(Due::DelayMs(0)),
        ..Default::default()
    };
    let seconds = Some(Due::TimeMs(1_800_000_000));
    for (request, reason) in [
        (v1::ScheduleRequest { due: None, ..valid.clone() }, "NO_DUE"),
        (v1::ScheduleRequest { due: seconds, ..valid.clone() }, "DUE_TIME_IN_SECONDS"),
        (v1::ScheduleRequest { replace: true, ..valid.clone() }, "NO_NAME"),
        (v1::ScheduleRequest { fields: Vec::new(), ..valid }, "NO_FIELDS"),
    ] {
        assert_eq!(info(&in_time(streams.schedule(request)).await.unwrap_err()).reason, reason);
    }
    assert_eq!(server.shards.counts().writes, 0);
}

#[tokio::test]
async fn a_page_of_large_entries_ends_early_and_goes_on_after_its_last() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    for (value_bytes, count, token) in
        [(1, 3, ""), (PAGE_BYTES * 2 / 5, 2, "7-1"), (PAGE_BYTES * 2, 1, "7-0")]
    {
        let entry = |seq| Scheduled {
            repeat: None,
            skipped_count: None,
            position: EntryId::new(7, seq),
            name: "n".into(),
            fields: Texts::of(["f", &"v".repeat(value_bytes)]),
        };
        let page = ScheduledPage { entries: (0..3).map(entry).collect(), next: None, total: 3 };
        server.shards.script(Ok(Reply::Scheduled(page)));
        let request = v1::ListScheduledRequest { stream: "s".into(), ..Default::default() };
        let page = in_time(streams.list_scheduled(request)).await.unwrap().into_inner();
        assert_eq!((page.entries.len(), page.next_page_token), (count, token.into()));
    }
}
