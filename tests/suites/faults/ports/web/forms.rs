//! The console's forms, as a browser sends them after a slip, twice, or too late.

use tests::client::Client;
use tests::cluster::{Cluster, Options};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::{ENABLED, curl};

/// One node. The group `g` of the stream `s` has got 1-0, and given up 2-0.
pub(super) struct Console {
    pub(super) cluster: Cluster,
    pub(super) client: Client,
}

impl Console {
    pub(super) fn start() -> Self {
        let cluster = Cluster::start(&Options::one_node().with(ENABLED)).unwrap();
        let mut client = cluster.client(0);
        let lines = [
            "XADD s 1-0 n 1",
            "XADD s 2-0 n 2",
            "XGROUP CREATE s g 0",
            "XGROUP SETPOLICY s g MAXDELIVER 3 DEADLETTER {s}:dead PROTECT",
            "XREADGROUP GROUP g ann STREAMS s >",
            "XNACK s g FATAL IDS 1 2-0",
            "ACL SETUSER viewer on >v ~* +@read",
        ];
        client.ask_all(lines.map(str::to_owned)).unwrap();
        Self { cluster, client }
    }

    pub(super) fn ask_all(&mut self, lines: impl IntoIterator<Item = impl ToString>) {
        self.client.ask_all(lines.into_iter().map(|it| it.to_string())).unwrap();
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("http://{}/{path}", self.cluster.nodes[0].http())
    }

    /// The status code and the page, after a redirect if there is one.
    pub(super) fn post_as(&self, login: &str, form: &str) -> (u16, String) {
        curl(&["--location", "--user", login, "--data", form, &self.url("change")])
    }

    #[track_caller]
    pub(super) fn assert_says(&self, form: &str, code: u16, words: &str) -> String {
        let (found, page) = self.post_as("default:", form);
        assert!(found == code && page.contains(words), "{form}: {found} {page}");
        page
    }

    /// Sends a form, and confirms its question.
    #[track_caller]
    pub(super) fn confirm(&self, form: &str, words: &str) -> String {
        self.assert_says(&confirmed(&self.assert_says(form, 202, "Are you sure?")), 200, words)
    }

    #[track_caller]
    pub(super) fn assert_shows(&self, path: &str, words: &str) -> String {
        let (code, page) = curl(&[&self.url(path)]);
        assert!(code == 200 && page.contains(words), "{path}: {code} {page}");
        page
    }

    fn wait_audited(&self, action: &str, result: &str) {
        let line = format!("action=\"{action}\" result=\"{result}\"");
        let node = &self.cluster.nodes[0];
        let is_logged = || {
            anyhow::ensure!(node.log_text().contains(&line), node.log_end());
            Ok(())
        };
        wait::until(&line, HANG_LIMIT, is_logged).unwrap();
    }
}

/// What the first form of a part of a page sends, such as that of a question. Its values must need no escaping.
pub(super) fn confirmed(page: &str) -> String {
    let form = page.split("</form>").next().unwrap();
    let field = |input: &str| {
        let input = input.split('>').next()?;
        let attribute = |name: &str| input.split(&format!(" {name}=\"")).nth(1)?.split('"').next();
        let is_sent = attribute("type") != Some("checkbox") || input.ends_with(" checked");
        is_sent.then(|| {
            format!("{}={}", attribute("name").unwrap(), attribute("value").unwrap_or_default())
        })
    };
    form.split("<input").skip(1).filter_map(field).collect::<Vec<_>>().join("&")
}

#[test]
#[ignore = "needs curl"]
fn a_slip_is_named_and_changes_nothing() {
    let mut console = Console::start();
    console.client.ask("XGROUP CREATE empty g 0 MKSTREAM");
    let crowded = "action=delete".to_owned() + &"&a".repeat(2000);
    for (form, code, words) in [
        ("action=discard-all&key={s}:dead&confirmed=1", 400, "`until` is missing"),
        ("action=discard-all&key=s&until=9-0&confirmed=1", 200, "no such entry to remove"),
        ("action=drain&confirmed=1", 400, "`node` is missing"),
        ("action=retention&key=s&length=0", 400, "empty for no limit"),
        ("action=retention&key=s&age=6m", 202, "older than 6 min"),
        ("action=trim&key=s&before=2200-01-01", 202, "in the future"),
        ("action=delete&key=s&confirmed=0", 202, "Are you sure?"),
        ("action=delete&key=gone&confirmed=1", 200, "already gone"),
        ("action=create&key=empty", 409, "exists already"),
        ("action=create&key=s+&group=other", 409, "exists already"),
        ("action=create-group&key=s&group=", 400, "needs a name"),
        ("action=create-group&key=gone&group=g", 404, "does not exist"),
        ("action=resend&key=s&id=9-0&confirmed=1", 404, "no longer has entry 9-0"),
        ("action=requeue&key=s&group=g&id=9-0", 200, "was still pending"),
        ("action=policy&key=s&group=g&ack_wait=1s&no_protect=1", 202, "Retention then removes"),
        (r#"action=append&key=s&due=5&fields={"n":1}"#, 400, "or in 15m"),
        (r#"action=append&key=s&due=2020-01-01&fields={"n":1}"#, 400, "later than"),
        (r#"action=append&key=s&due=1h&fields=[{"n":1},{"n":2}]"#, 400, "one entry at a time"),
        ("action=unschedule&key=s&name=n&confirmed=1", 200, "no longer scheduled"),
        ("action=pause&key=s&group=g&for=0s", 400, "“For” is &quot;0s&quot;"),
        ("action=policy&key=s&group=g&jitter_percent=101", 400, "at most 100"),
        ("action=defaults&prefix=s*&length=1", 400, "not a pattern"),
        ("action=defaults&prefix=s&idle=0s", 400, "empty for no limit"),
        (
            "action=policy&key=s&group=g&rate_deliveries=5",
            400,
            "“Rate limit: deliveries” and “Rate limit: time window”",
        ),
        (
            "action=policy&key=s&group=g&deliveries_max=many&backoff=7s",
            400,
            r#"name="backoff" value="7s""#,
        ),
        ("action=append&key=s&fields={oops", 400, "{oops</textarea>"),
        ("action=retention&key=s&age=1h&was_age=1h", 200, "nothing was changed"),
        ("action=defaults&prefix=s&idle=6m", 202, "after 6 min without"),
        (&crowded, 400, "at most 1100"),
    ] {
        console.assert_says(form, code, words);
    }
    let (code, page) = console.post_as("viewer:wrong", "action=delete&key=s&confirmed=1");
    assert!(code == 401 && page.contains("nothing was changed"), "{page}");
    assert_eq!(console.client.text("XLEN s"), ":2");
    assert_eq!(console.client.text("XLEN {s}:dead"), ":1");
    assert_eq!(console.client.text("DBSIZE"), ":3");
}

#[test]
#[ignore = "needs curl"]
fn a_form_that_is_sent_twice_appends_once() {
    let mut console = Console::start();
    let question = console.assert_says("action=resend&key=s&id=1-0", 202, "Append a copy");
    let resend = confirmed(&question);
    let append = r#"action=append&key=s&once=7&fields={"n":3}"#;
    let edited = r#"action=append&key=s&once=7&fields={"n":4}"#;
    for form in [&resend, &resend, append, append, edited] {
        console.assert_says(form, 200, "Appended 1 entry");
    }
    assert_eq!(console.client.text("XLEN s"), ":5");
}

#[test]
#[ignore = "needs curl"]
fn what_is_confirmed_is_what_was_asked_and_is_audited_in_plain_words() {
    let console = Console::start();
    let question = console.assert_says("action=trim&key=s&before=1h", 202, "Are you sure?");
    // The stream ends before that time.
    let id = "2-1";
    console.assert_says(&confirmed(&question), 200, "Removed 2 entries");
    console.wait_audited(&format!("stream trim s before {id}"), "OK");

    console.assert_says("action=seek&key=s&group=g&to=end&confirmed=1", 200, "Saved.");
    console.wait_audited("group seek s g to the end", "OK");
    console.confirm("action=policy&key=s&group=g&backoff=1s,2s&was_protect=1", "Saved.");
    console.wait_audited("group policy s g backoff_ms=1000,2000 protect=none", "OK");
    let discard = "action=discard-all&key={s}:dead&until=9999999999999-0&confirmed=1";
    console.assert_says(discard, 200, "Removed 1 entry");

    assert_eq!(console.post_as("viewer:v", "action=delete&key=s").0, 403);
    console.wait_audited("stream delete s", "denied");
}

#[test]
#[ignore = "needs curl"]
fn a_job_is_cancelled_from_its_page_and_the_group_shows_its_levels() {
    let mut console = Console::start();
    let lines = ["XGROUP SETPOLICY s g KEEPOUTCOMES 3600000 PRIORITYBY n", "XADD s 3-0 n 5"];
    console.client.ask_all(lines.map(str::to_owned)).unwrap();
    console.assert_shows("group?key=s&group=g", "has yet to look at 1 entry");
    console.assert_shows("entry?key=s&id=1-0", "action=cancel");
    let cancel = "action=cancel&key=s&group=g&id=1-0";
    assert_eq!(console.post_as("viewer:v", cancel).0, 403);
    let question = console.assert_says(cancel, 202, "gets it again");
    let page = console.assert_says(&confirmed(&question), 200, "its work may still happen");
    assert!(page.contains(">cancelled<") && !page.contains("action=cancel"), "{page}");
    console.wait_audited("job cancel s g 1-0", "OK");
    console.assert_says(&confirmed(&question), 200, "had ended already");
}

#[test]
#[ignore = "needs curl"]
fn an_entry_is_scheduled_once_and_can_be_cancelled() {
    let mut console = Console::start();
    let schedule = r#"action=append&key=s&once=7&due=in+3h&fields={"n":3}"#;
    console.assert_says(schedule, 200, "Scheduled 1 entry");
    let page = console.assert_says(schedule, 200, "Scheduled 1 entry");
    assert_eq!(page.matches("action=unschedule").count(), 1, "{page}");

    console.client.ask("XSCHEDULE s IN 3600000 NAME soon n 4");
    console.assert_shows("stream?key=s", "soon");
    let question = console.assert_says("action=unschedule&key=s&name=soon", 202, "Never appended");
    console.assert_says(&confirmed(&question), 200, "Cancelled");
    console.wait_audited("scheduled cancel s soon", "OK");
    assert!(!console.client.text("XSCHEDULED s").contains("soon"));
    assert_eq!(console.client.text("XLEN s"), ":2");
}

#[test]
#[ignore = "needs curl"]
fn a_group_shows_what_holds_it_back_and_keeps_its_controls() {
    let mut console = Console::start();
    let lines = [
        "XGROUP CREATE o g 0 MKSTREAM",
        "XGROUP SETPOLICY o g ORDERBY user MAXPENDING 2",
        "XADD o 1-0 user ada",
        "XADD o 2-0 user ada",
        "XADD o 3-0 user ben",
        "XREADGROUP GROUP g ann STREAMS o >",
    ];
    console.client.ask_all(lines.map(str::to_owned)).unwrap();
    let page = console.assert_shows("group?key=o&group=g", "MAXPENDING reached");
    assert!(page.contains("ada") && page.contains(r#"name="order_by" value="user""#), "{page}");
    console.assert_shows("entry?key=o&id=2-0", "It waits behind entry");

    console.confirm("action=policy&key=o&group=g&ack_wait=1h", "in order by user");
    console.assert_says("action=policy&key=o&group=g&ack_wait=1h&order_by=", 202, "lose the order");
    console.assert_says("action=pause&key=o&group=g", 200, "until somebody resumes it");
    console.wait_audited("group pause o g", "OK");
    let url = format!("http://{}/metrics", console.cluster.nodes[0].http());
    let is_measured = || {
        let (_, page) = curl(&["--user", "default:", &url]);
        for metric in ["blocked_entries", "full", "paused"] {
            let line = format!("weir_group_{metric}{{stream=\"o\",group=\"g\"}} 1\n");
            anyhow::ensure!(page.contains(&line), page);
        }
        Ok(())
    };
    wait::until("the holds in the metrics", HANG_LIMIT, is_measured).unwrap();
    assert!(!console.assert_says("action=resume&key=o&group=g", 200, "Saved.").contains("Paused"));
}

#[test]
#[ignore = "needs curl"]
fn defaults_are_confirmed_and_audited() {
    let console = Console::start();
    let set = "action=defaults&prefix=chat:&length=9&idle=30d";
    assert_eq!(console.post_as("viewer:v", set).0, 403);
    let question = console.assert_says(set, 202, "9 entries");
    console.assert_shows("defaults", "None.");
    console.assert_says(&confirmed(&question), 200, "30d</td>");
    console.wait_audited("defaults set chat: entries=9 idle_ms=2592000000", "OK");
    console.assert_says("action=delete-defaults&prefix=chat:&confirmed=1", 200, "None.");
}

#[test]
#[ignore = "needs curl"]
fn a_group_shows_its_quotas_and_why_each_entry_waits() {
    let mut console = Console::start();
    let lines = [
        "XGROUP CREATE q g 0 MKSTREAM",
        "XGROUP SETPOLICY q g FAIRBY user PERKEY 1 RATE 1 3600000 MAXBACKLOG 3",
        "XADD q 1-0 user ada",
        "XADD q 2-0 user ada",
        "XADD q 3-0 user ben",
        "XREADGROUP GROUP g ann STREAMS q >",
        "XNACK q g FAIL IDS 1 1-0 REASON <b>503",
    ];
    console.client.ask_all(lines.map(str::to_owned)).unwrap();
    for text in
        ["MAXBACKLOG reached", "RATE reached", "&lt;b&gt;503", r#"name="fair_by" value="user""#]
    {
        console.assert_shows("group?key=q&group=g", text);
    }
    console.assert_shows("entry?key=q&id=1-0", "&lt;b&gt;503");
    console.assert_shows("entry?key=q&id=2-0", "It waits behind entry");
    console.assert_shows("entry?key=q&id=3-0", "rate allows the next delivery in");
    console.confirm("action=policy&key=q&group=g&ack_wait=1h", "in turns by user");
    console.assert_says(
        "action=policy&key=q&group=g&rate_deliveries=&rate_window=",
        202,
        "at any rate",
    );
}
