//! `AppendAll`: an invalid entry refuses the whole request.

use weir_proto::v1;

use super::{TestServer, append, in_time};

#[tokio::test]
async fn nothing_is_proposed_unless_all_entries_are_valid() {
    let server = TestServer::start().await;
    let mut streams = server.streams().await;
    let valid = v1::NewEntry { fields: append("s", "1").fields, ..Default::default() };
    for (entries, cause) in [
        (vec![], "at least one entry"),
        (vec![valid.clone(), v1::NewEntry::default()], "entry 2: an entry needs"),
        (vec![valid; 1001], "at most 1000"),
    ] {
        let request = v1::AppendAllRequest { stream: "s".into(), entries, ..Default::default() };
        let status = in_time(streams.append_all(request)).await.unwrap_err();
        assert!(status.message().contains(cause), "{status:?}");
    }
    assert_eq!(server.shards.counts().writes, 0);
}
