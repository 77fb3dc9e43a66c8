//! Random bytes as the JSON bodies of the HTTP API: they are parsed or refused, and nothing panics.

use port_common::entry_json;
use serde_json::from_slice;

use super::*;

/// Whether the bytes are the valid body of any request. Each parser gets them.
fn is_accepted(bytes: &[u8]) -> bool {
    let settle = |request: SettleRequest| settle::checked(request.settlements.into_iter()).is_ok();
    let is_entry = |text| entry_json::parse::<String>(text).is_ok();
    let verdicts = [
        from_slice::<NewGroup>(bytes).is_ok_and(|group| group.checked().is_ok()),
        from_slice::<FetchRequest>(bytes).is_ok(),
        from_slice::<SettleRequest>(bytes).is_ok_and(settle),
        std::str::from_utf8(bytes).is_ok_and(is_entry),
    ];
    verdicts.contains(&true)
}

#[test]
fn fuzz_http() {
    let corpus = [
        r#"{"after":"1-0","policy":{"backoff_ms":[1],"controls":{"jitter_percent":5},"quotas":{"fair_by":"k"}}}"#,
        r#"{"consumer":"c","count":2,"wait_ms":5}"#,
        r#"{"settlements":[{"token":"1-1-1","action":"RETRY","delay_ms":5,"reason":"é"}]}"#,
        r#"{"settlements":[{"token":"1-1-1","action":"SAVE","saved":{"page":2},"save_number":1}]}"#,
        r#"{"id":"1-1","fields":[["a","1"],["b",{"base64":"AA=="}]]}"#,
    ];
    ::fuzz::feed_varied("http", 20_000, &corpus.map(Vec::from), is_accepted);
}
