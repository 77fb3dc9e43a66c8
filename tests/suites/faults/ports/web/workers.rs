//! Working in a group over HTTP, with curl.

use serde_json::{Value, json};

use super::described::{Api, ENTRIES, Reply};
use super::{curl, one_node};

const GROUP: &str = "/v1/streams/a%2Fb/groups/g";

fn post(api: &Api, verb: &str, body: &Value) -> Reply {
    api.send("post", &format!("{GROUP}/{verb}"), body, &[])
}

fn next_delivery(api: &Api) -> Value {
    post(api, "fetch", &json!({ "consumer": "sh", "wait_ms": 300_000 })).ok()["deliveries"][0]
        .take()
}

fn settle(api: &Api, delivery: &Value, action: &str) -> Value {
    let settlement = json!({ "token": delivery["token"], "action": action, "reason": "no stock" });
    post(api, "settle", &json!({ "settlements": [settlement] })).ok()["results"][0].take()
}

#[test]
#[ignore = "needs curl"]
fn a_delayed_webhook_is_fetched_retried_and_given_up() {
    let (cluster, api) = one_node("");
    let policy =
        json!({ "ack_wait_ms": 0, "deliveries_max": 5, "dead_letter_stream": "{a/b}:dead" });
    for is_new in [true, false] {
        assert_eq!(
            api.send("put", GROUP, &json!({ "policy": policy }), &[]).ok()["created"],
            is_new
        );
    }
    let webhook = json!({ "event": "paid", "data": { "id": 1 } });
    let delay = |ms: &str, options| {
        api.send("post", &format!("{ENTRIES}?delay_ms={ms}"), &webhook, options)
    };
    let once: &[&str] = &["-H", "Idempotency-Key: 7"];
    assert_eq!(delay("3600000", once).ok(), delay("3600000", once).ok());
    delay("", &[]).assert_refused(400, "BAD_PARAMETER");
    delay("100", &[]).ok();

    let first = next_delivery(&api);
    assert_eq!(first["entry"]["fields"], json!({ "event": "paid", "data": r#"{"id":1}"# }));
    assert_eq!(settle(&api, &first, "RETRY"), "SETTLED");
    let second = next_delivery(&api);
    assert_eq!(second["deliveries"], 2);
    assert_eq!(settle(&api, &first, "EXTEND"), "NOT_YOURS");
    assert_eq!(settle(&api, &second, "DEAD_LETTER"), "SETTLED");
    assert!(cluster.client(0).text("XRANGE {a/b}:dead - +").contains("rejected: no stock"));
    assert_eq!(post(&api, "fetch", &json!({ "consumer": "sh" })).ok()["deliveries"], json!([]));
}

#[test]
#[ignore = "needs curl"]
fn a_job_is_found_by_its_key_shows_its_saved_value_and_is_cancelled() {
    let (cluster, api) = one_node("");
    api.send("put", GROUP, &json!({ "policy": { "ack_wait_ms": 0 } }), &[]).ok();
    cluster.client(0).ask("XGROUP SETPOLICY a/b g KEEPOUTCOMES 3600000");
    let id =
        api.send("post", ENTRIES, &json!({ "n": 1 }), &["-H", "Idempotency-Key: 7"]).ok()["id"]
            .take();
    let job = |query: &str| api.get(&format!("{GROUP}/job?idempotency_key=7{query}"), &[]).ok();
    let delivery = next_delivery(&api);
    let running = job("");
    assert_eq!((&running["id"], &running["state"]), (&id, &json!("running")));

    let save = json!({ "settlements": [{ "token": delivery["token"], "action": "SAVE", "saved": { "page": 2 } }] });
    assert_eq!(post(&api, "settle", &save).ok()["results"], json!(["SETTLED"]));
    let changed = job(&format!("&wait_ms=300000&seen_version={}", running["version"]));
    assert_eq!(changed["saved"], json!({ "page": 2 }));

    assert_eq!(
        post(&api, "cancel", &json!({ "id": id, "reason": "gone" })).ok()["state"],
        "running"
    );
    assert_eq!(post(&api, "settle", &save).ok()["results"], json!(["NOT_YOURS"]));
    assert_eq!(job("&wait_ms=300000")["reason"], "gone");
    post(&api, "cancel", &json!({})).assert_refused(400, "BAD_PARAMETER");
}

#[test]
#[ignore = "needs curl"]
fn a_workers_slip_is_refused_with_its_cause() {
    let (cluster, api) = one_node("");
    let fetch = json!({ "consumer": "sh" });
    post(&api, "fetch", &fetch).assert_refused(404, "GROUP_NOT_FOUND");
    api.send("put", GROUP, &json!({}), &[]).ok();
    let other = json!({ "policy": { "ack_wait_ms": 5 } });
    let difference = "only the group has ack_wait_ms=30000, and only the request has \
                      ack_wait_ms=5; change it with UpdateGroup";
    cluster.client(0).ask("ACL SETUSER reader on >secret ~* +xrange");
    let as_reader = ["--user", "reader:secret"];
    for (reply, status, cause) in [
        (api.send("put", GROUP, &other, &[]), 409, difference),
        (api.send("post", &format!("{GROUP}/fetch"), &fetch, &as_reader), 403, "reader"),
        (post(&api, "fetch", &json!({})), 400, "`consumer`"),
        (post(&api, "fetch", &json!({ "consumer": "sh", "wait": 5 })), 400, "`wait_ms`"),
        (post(&api, "fetch", &json!({ "consumer": "sh", "count": 1001 })), 400, "at most 1000"),
        (post(&api, "settle", &json!({ "settlements": [{ "token": "1-1" }] })), 400, "`token`"),
    ] {
        assert!(reply.status == status && reply.json.to_string().contains(cause), "{reply:?}");
    }
}

#[test]
#[ignore = "needs curl"]
fn only_pages_of_a_listed_origin_may_use_the_api_and_none_the_console() {
    let (cluster, _) = one_node("origins = [\"https://shop.test\"]");
    for (host, method, path, expected, is_allowed) in [
        ("shop", "OPTIONS", GROUP, 204, true),
        ("shop", "PUT", GROUP, 200, true),
        ("shop", "GET", "/v1/nothing", 404, true),
        ("shop", "GET", "/", 200, false),
        ("other", "OPTIONS", GROUP, 405, false),
        ("other", "PUT", GROUP, 403, false),
        ("other", "GET", ENTRIES, 200, false),
    ] {
        let origin = format!("origin: https://{host}.test");
        let url = format!("http://{}{path}", cluster.nodes[0].http());
        let (status, text) = curl(&["-i", "-X", method, "-H", &origin, &url]);
        assert_eq!(status, expected, "{text}");
        assert_eq!(text.contains(&format!("access-control-allow-{origin}")), is_allowed, "{text}");
        assert!(!text.contains("allow-credentials"), "{text}");
    }
}
