//! Following a stream as server-sent events, with curl.

use anyhow::{Context, ensure};
use serde_json::{Value, json};
use tests::cluster::{Cluster, Options};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::{ENABLED, Running, curl, curl_command, one_node};

/// A client of the events of the stream `s`.
pub(super) struct Follower {
    curl: Running,
    /// The id after which the node says that it begins.
    after: String,
}

impl Follower {
    /// Tries until the node serves it. `options` are curl's.
    pub(super) fn start(address: &str, query: &str, options: &[&str]) -> Self {
        wait::until("events", HANG_LIMIT, || Self::connect(address, query, options)).unwrap()
    }

    pub(super) fn connect(address: &str, query: &str, options: &[&str]) -> anyhow::Result<Self> {
        let url = format!("http://{address}/v1/streams/s/events{query}");
        let mut curl = Running::start(curl_command(options).args(["--no-buffer", &url]));
        let first = curl.line().context("no response")?;
        ensure!(first.starts_with("retry: "), first);
        let after = curl.line().context("no id")?.replace("id: ", "");
        Ok(Self { curl, after })
    }

    /// The line before the next data, which has its id or its event's name, and the data.
    fn event(&mut self) -> Option<(String, Value)> {
        let mut before = String::new();
        loop {
            let line = self.curl.line()?;
            match line.strip_prefix("data: ") {
                Some(data) => return Some((before, serde_json::from_str(data).expect(data))),
                None => before = line,
            }
        }
    }

    #[track_caller]
    pub(super) fn assert_entry(&mut self, id: &str, value: &str) {
        let entry = json!({ "id": id, "fields": { "f": value } });
        assert_eq!(self.event(), Some((format!("id: {id}"), entry)));
    }

    #[track_caller]
    pub(super) fn assert_ends_with(&mut self, reason: &str) {
        let (name, error) = self.event().unwrap();
        assert_eq!(name, "event: failure", "{error}");
        assert_eq!(error["reason"], reason);
        assert_eq!(self.event(), None);
    }
}

fn send(cluster: &Cluster, index: usize, lines: &[&str]) {
    cluster.client(index).ask_all(lines.iter().map(|line| line.to_string())).unwrap();
}

#[test]
#[ignore = "needs curl"]
fn without_a_position_only_new_entries_come_and_with_a_filter_only_its_matches() {
    let (cluster, _) = one_node("");
    send(&cluster, 0, &["XADD s 1-0 f old"]);
    let mut follower = Follower::start(&cluster.nodes[0].http(), "", &[]);
    assert_eq!(follower.after, "1-0");
    send(&cluster, 0, &["XADD s 2-0 f new"]);
    follower.assert_entry("2-0", "new");

    let filtered = "?since=1970-01-01T00:00:00Z&where=f=new";
    Follower::start(&cluster.nodes[0].http(), filtered, &[]).assert_entry("2-0", "new");
}

#[test]
#[ignore = "needs curl"]
fn a_position_that_was_trimmed_away_is_reported_and_continues_with_the_oldest_entry() {
    let (cluster, _) = one_node("");
    send(&cluster, 0, &["XADD s 1-0 f a", "XADD s 2-0 f b", "XADD s MAXLEN 1 3-0 f c"]);
    let mut follower = Follower::start(&cluster.nodes[0].http(), "", &["-H", "Last-Event-ID: 1-0"]);
    assert_eq!(
        follower.event(),
        Some(("event: trimmed".to_owned(), json!({ "trimmed_id": "2-0" })))
    );
    follower.assert_entry("3-0", "c");
}

#[test]
#[ignore = "needs curl"]
fn a_follower_learns_that_its_stream_is_deleted_has_expired_or_ends_before_its_position() {
    let (cluster, api) = one_node("");
    let address = cluster.nodes[0].http();
    let lost =
        |last_id: &str| Some(("event: position_lost".to_owned(), json!({ "last_id": last_id })));
    let mut from_start = Follower::start(&address, "?after=0", &[]);
    api.send("put", "/v1/streams/s/ttl", &json!({ "ttl_ms": 1 }), &[])
        .assert_refused(404, "STREAM_NOT_FOUND");

    send(&cluster, 0, &["XADD s 1-0 f a"]);
    from_start.assert_entry("1-0", "a");
    assert_eq!(Follower::start(&address, "?after=7", &[]).after, "7", "a time stays a time");
    assert_eq!(Follower::start(&address, "?after=7-0", &[]).event(), lost("1-0"));
    assert_eq!(api.send("delete", "/v1/streams/s", &json!({}), &[]).ok()["existed"], true);
    assert_eq!(from_start.event(), lost("0-0"));

    send(&cluster, 0, &["XADD s 2-0 f b"]);
    from_start.assert_entry("2-0", "b");
    api.send("put", "/v1/streams/s/ttl", &json!({ "ttl_ms": 1 }), &[]).ok();
    assert_eq!(from_start.event(), lost("0-0"));

    let mut with_end = Follower::start(&address, "?until=done", &["-H", "Last-Event-ID: 2-0"]);
    assert_eq!([with_end.event(), with_end.event()], [lost("0-0"), None]);
}

#[test]
#[ignore = "needs curl"]
fn a_response_ends_after_its_last_entry_and_a_resume_there_gets_no_content() {
    let (cluster, _) = one_node("");
    let address = cluster.nodes[0].http();
    let named = |name: &str| Some((format!("event: {name}"), json!({})));
    send(&cluster, 0, &["XADD s 1-0 f a"]);
    let mut follower = Follower::start(&address, "?after=0&until=f=last&caught_up=true", &[]);
    follower.assert_entry("1-0", "a");
    assert_eq!(follower.event(), named("caught_up"));
    send(&cluster, 0, &["XADD s 2-0 f last", "XADD s 3-0 f later"]);
    follower.assert_entry("2-0", "last");
    assert_eq!([follower.event(), follower.event()], [named("end"), None]);

    let url = format!("http://{address}/v1/streams/s/events?after=0&until=f=last");
    assert_eq!(curl(&["-H", "Last-Event-ID: 2-0", &url]), (204, String::new()));
}

#[test]
#[ignore = "needs curl"]
fn line_ends_in_a_field_forge_no_event() {
    let (cluster, _) = one_node("");
    let forged = "\n\nid: 9-0\rdata: {}\r\n\r\n";
    cluster.client(0).call(&["XADD", "s", "1-0", "f", forged]).unwrap();
    Follower::start(&cluster.nodes[0].http(), "?after=0", &[]).assert_entry("1-0", forged);
}

#[test]
#[ignore = "needs curl"]
fn a_user_who_loses_the_right_gets_no_further_entry() {
    let (cluster, api) = one_node("");
    send(&cluster, 0, &["ACL SETUSER ann on >a ~* +@read"]);
    // A node that knows no users yet would take Ann for `default`.
    let knows_users = || api.get("/v1/status", &["-u", "ann:wrong"]).status == 401;
    wait::until_true("the new user", HANG_LIMIT, knows_users).unwrap();
    let mut follower = Follower::start(&cluster.nodes[0].http(), "", &["-u", "ann:a"]);
    send(&cluster, 0, &["ACL SETUSER ann -@read"]);
    let is_denied = || api.get("/v1/streams/s/entries", &["-u", "ann:a"]).status == 403;
    wait::until_true("the new rules", HANG_LIMIT, is_denied).unwrap();
    send(&cluster, 0, &["XADD s 1-0 f secret"]);
    follower.assert_ends_with("NO_PERMISSION");
}

#[test]
#[ignore = "needs curl"]
fn a_follower_that_has_gone_frees_its_place() {
    let (cluster, _) = one_node("[limits]\nconnections_max = 3\n");
    for _ in 0..5 {
        drop(Follower::start(&cluster.nodes[0].http(), "", &[]));
    }
}

#[test]
#[ignore = "needs curl"]
fn events_resume_at_another_node() {
    let mut cluster = Cluster::start(&Options::one_shard().with(ENABLED)).unwrap();
    let mut first = Follower::start(&cluster.nodes[0].http(), "?after=1", &[]);
    send(&cluster, 1, &["XADD s 2-0 f seen"]);
    first.assert_entry("2-0", "seen");
    send(&cluster, 1, &["XADD s 3-0 f missed"]);
    cluster.nodes[0].kill();

    let resumed = ["-H", "Last-Event-ID: 2-0"];
    Follower::start(&cluster.nodes[1].http(), "?after=1", &resumed).assert_entry("3-0", "missed");
}

/// npm's `eventsource` ignores an id outside of an event, and Python's clients misread what is not ASCII.
#[test]
#[ignore = "needs curl"]
fn every_id_that_an_event_source_needs_is_in_an_event_and_events_are_ascii() {
    let (cluster, _) = one_node("");
    send(&cluster, 0, &["XADD s 1-0 f Zoë\u{2028}"]);
    let events = |query: &str, options: &[&str]| {
        let url = format!(
            "http://{}/v1/streams/s/events?end_at_last=true{query}",
            cluster.nodes[0].http()
        );
        curl(&[options, &[&url]].concat()).1
    };
    let of_event_source = ["-H", "Accept: text/event-stream", "-H", "Cache-Control: no-cache"];
    let end = format!("event: end\ndata: {{}}\nid: {}\n\n", base::EntryId::MAX);
    assert_eq!(
        events("", &of_event_source),
        format!("retry: 500\nid: 1-0\nevent: position\ndata\n\n{end}")
    );
    assert_eq!(events("", &of_event_source[..2]), format!("retry: 500\nid: 1-0\n\n{end}"));
    assert!(events("&after=0", &of_event_source).contains(r#"{"f":"Zo\u00eb\u2028"}"#));
}

#[test]
#[ignore = "needs curl"]
fn a_page_of_a_listed_origin_may_send_any_header() {
    let (cluster, _) = one_node("origins = [\"https://shop.test\"]\n");
    let url = format!("http://{}/v1/streams/s/entries", cluster.nodes[0].http());
    let asked = "Access-Control-Request-Headers: baggage,traceparent";
    let preflight =
        |origin| curl(&["--include", "-X", "OPTIONS", "-H", origin, "-H", asked, &url]).1;
    let allowed = "access-control-allow-headers: baggage,traceparent\r\n";
    assert!(preflight("Origin: https://shop.test").contains(allowed));
    assert!(!preflight("Origin: https://other.test").contains("access-control"));
}
