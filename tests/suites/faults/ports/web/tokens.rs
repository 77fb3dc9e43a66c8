//! Access tokens, with curl.

use serde_json::{Value, json};
use tests::cluster::{Cluster, Options};
use tests::shell::printed;
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::described::Api;
use super::events::Follower;
use super::{ENABLED, curl, one_node};

const ENTRIES: &str = "/v1/streams/s/entries";
const ISSUER: [&str; 2] = ["-u", "backend:b"];

fn add_issuer(cluster: &Cluster) {
    cluster.client(0).ask("ACL SETUSER backend on >b ~s* +@all");
}

fn issue(api: &Api, request: &Value) -> String {
    api.send("post", "/v1/tokens", request, &ISSUER).ok()["token"].as_str().unwrap().to_owned()
}

fn bearer(token: &str) -> [&str; 2] {
    ["--oauth2-bearer", token]
}

#[test]
#[ignore = "needs curl"]
fn on_every_route_a_token_allows_only_what_it_names_and_only_while_it_is_valid() {
    let (cluster, api) = one_node("");
    let (other_cluster, other_api) = one_node("");
    [&cluster, &other_cluster].into_iter().for_each(add_issuer);
    let both = json!({ "stream": "s", "read": true, "append": true });
    let valid = issue(&api, &both);
    let foreign = issue(&other_api, &both);
    let expired =
        issue(&api, &json!({ "stream": "s", "read": true, "append": true, "ttl_ms": 1000 }));
    let for_others = issue(&api, &json!({ "prefix": "s:", "read": true, "append": true }));
    let altered =
        [valid.rsplit_once('.').unwrap().0, for_others.rsplit_once('.').unwrap().1].join(".");
    wait::until_true("the expiry", HANG_LIMIT, || {
        api.get(ENTRIES, &bearer(&expired)).status == 401
    })
    .unwrap();
    // From now on, nothing works without a login.
    cluster.client(0).ask("ACL SETUSER default resetpass >secret");

    for (method, path) in api.routes().into_iter().filter(|(_, path)| path != "/v1/openapi.json") {
        let takes_tokens = path.ends_with("/entries") || path.ends_with("/events");
        let ask = |token| api.send(&method, &path, &json!({ "f": "v" }), &bearer(token));
        for (token, reason) in
            [(&expired, "TOKEN_EXPIRED"), (&altered, "TOKEN_INVALID"), (&foreign, "TOKEN_INVALID")]
        {
            if takes_tokens {
                ask(token).assert_refused(401, reason);
            } else {
                ask(token).assert_refused(403, "NO_PERMISSION");
            }
        }
        ask(&for_others).assert_refused(403, "NO_PERMISSION");
        if !takes_tokens {
            ask(&valid).assert_refused(403, "NO_PERMISSION");
        }
    }
    for path in ["/metrics", "/streams"] {
        let (status, _) = curl(&[
            "--oauth2-bearer",
            &valid,
            &format!("http://{}{path}", cluster.nodes[0].http()),
        ]);
        assert_ne!(status, 200, "{path}");
    }

    let append =
        |path: &str, options: &[&str]| api.send("post", path, &json!([{ "f": "v" }]), options);
    append(ENTRIES, &bearer(&valid)).ok();
    append("/v1/streams/s:1/entries", &bearer(&for_others)).ok();
    append(&format!("{ENTRIES}?delay_ms=1"), &bearer(&valid)).assert_refused(403, "NO_PERMISSION");
    append(&format!("{ENTRIES}?token={valid}"), &[]).assert_refused(400, "BAD_PARAMETER");
    append(ENTRIES, &bearer(&issue(&api, &json!({ "stream": "s", "read": true }))))
        .assert_refused(403, "NO_PERMISSION");
    api.get(ENTRIES, &bearer(&issue(&api, &json!({ "stream": "s", "append": true }))))
        .assert_refused(403, "NO_PERMISSION");
    assert_eq!(
        api.get(&format!("{ENTRIES}?token={valid}"), &[]).ok(),
        api.get(ENTRIES, &bearer("secret")).ok()
    );
    assert!(!cluster.nodes[0].log_text().contains(valid.rsplit_once('.').unwrap().1));
}

#[test]
#[ignore = "needs curl"]
fn a_token_never_allows_more_than_its_issuer_and_each_subject_has_its_own_idempotency_keys() {
    let (cluster, api) = one_node("");
    add_issuer(&cluster);
    api.send("post", "/v1/tokens", &json!({ "stream": "t", "read": true }), &ISSUER)
        .assert_refused(403, "NO_PERMISSION");
    api.send("post", "/v1/tokens", &json!({ "prefix": "s:7", "read": true }), &ISSUER)
        .assert_refused(400, "BAD_TOKEN_REQUEST");
    let of =
        |subject: &str| issue(&api, &json!({ "stream": "s", "append": true, "subject": subject }));
    let append = |token: &str| {
        api.send(
            "post",
            ENTRIES,
            &json!({ "f": "v" }),
            &["-H", "Idempotency-Key: 1", "--oauth2-bearer", token],
        )
    };
    let adas = of("ada");
    assert_eq!(append(&adas).ok(), append(&of("ada")).ok());
    assert_ne!(append(&adas).ok(), append(&of("ben")).ok());

    cluster.client(0).ask("ACL SETUSER backend >newer");
    append(&adas).ok();
    cluster.client(0).ask("ACL SETUSER backend <b");
    append(&adas).assert_refused(401, "TOKEN_INVALID");
    cluster.client(0).ask("ACL SETUSER backend >b resetkeys ~s:*");
    append(&adas).assert_refused(403, "NO_PERMISSION");
    cluster.client(0).ask("ACL DELUSER backend");
    add_issuer(&cluster);
    append(&adas).assert_refused(401, "TOKEN_INVALID");
}

#[test]
#[ignore = "needs curl"]
fn a_revocation_turning_the_issuer_off_and_the_expiry_end_open_responses_at_any_node() {
    let cluster = Cluster::start(&Options::one_shard().with(ENABLED)).unwrap();
    let api = Api::at(cluster.nodes[0].http());
    add_issuer(&cluster);
    let follow = |ttl_ms: u64| {
        let token = issue(&api, &json!({ "stream": "s", "read": true, "ttl_ms": ttl_ms }));
        Follower::start(&cluster.nodes[1].http(), &format!("?token={token}"), &[])
    };
    let mut revoked = follow(3_600_000);
    printed(&cluster, &["token", "revoke-all"], "");
    revoked.assert_ends_with("TOKEN_INVALID");

    let mut turned_off = follow(3_600_000);
    cluster.client(2).ask("XADD s 1-0 f v");
    turned_off.assert_entry("1-0", "v");
    // A response that has begun shows that the token had not expired yet.
    let mut expiring = wait::until("a response", HANG_LIMIT, || {
        let token = issue(&api, &json!({ "stream": "s", "read": true, "ttl_ms": 2000 }));
        Follower::connect(&cluster.nodes[1].http(), &format!("?token={token}"), &[])
    });
    expiring.as_mut().unwrap().assert_ends_with("TOKEN_EXPIRED");
    cluster.client(2).ask("ACL SETUSER backend off");
    turned_off.assert_ends_with("TOKEN_INVALID");
}

#[test]
#[ignore = "needs curl"]
fn holders_of_tokens_leave_room_for_users() {
    let (cluster, api) = one_node("[limits]\nconnections_max = 10\n");
    add_issuer(&cluster);
    let address = cluster.nodes[0].http();
    let query = || format!("?token={}", issue(&api, &json!({ "stream": "s", "read": true })));
    let _holders = Vec::from_iter((0..5).map(|_| Follower::start(&address, &query(), &[])));
    api.get(&format!("/v1/streams/s/events{}", query()), &[]).assert_refused(429, "TOO_MANY_CALLS");
    Follower::start(&address, "", &ISSUER);
}
