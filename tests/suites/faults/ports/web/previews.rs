//! Each change of the console does what its preview has said, whatever happens before it is confirmed.

use std::collections::{BTreeMap, BTreeSet};

use tests::client::texts;
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::forms::{Console, confirmed};

const ROUTES: &str =
    include_str!("../../../../../crates/ports/web-port/src/console/view/routes.rs");

/// The ids of the entries of the old streams begin here, in the year 2023.
const OLD_MS: u64 = 1_700_000_000_000;

const DEAD: &str = "key={signups}:dead";

/// Two reasons that differ only at their ends.
const REASON: &str =
    "POST_https://api.example.com/v2/customers/subscriptions/invoices/finalize_failed:_";

/// Happens between each question and its confirmation: `mail` gets one more entry, and one more dead letter.
const MEANWHILE: [&str; 3] = [
    "XADD signups * n late",
    "XREADGROUP GROUP mail ann COUNT 1 STREAMS signups >",
    "XNACK signups mail FATAL IDS 1 4-0 REASON REASON503",
];

/// Each form, with the counts of its preview. `None` for one that asks nothing.
const CASES: [(&str, Option<&[&str]>); 34] = [
    ("create&key=new", None),
    ("create-group&key=signups&group=new&end=1", None),
    (r#"append&key=new&fields={"n":1}"#, None),
    ("pause&key=signups&group=crm", None),
    ("resume&key=signups&group=crm", None),
    ("requeue&key=signups&group=crm&id=31-0", None),
    ("undrain&node=1", None),
    ("resend&key=old:1&id=OLD-1", Some(&[])),
    ("drain&node=1", Some(&[])),
    ("discard-all&DEAD&source=signups&group=mail", Some(&["3 dead letters"])),
    ("discard-all&DEAD&q=n=2&id=1", Some(&["2 dead letters"])),
    ("redrive-all&DEAD&reason=rejected: REASON402", Some(&["30 dead letters"])),
    ("redrive-all&DEAD&reason=rejected: REASON503", Some(&["3 dead letters"])),
    ("redrive&DEAD&id=LETTER&id=5-5", Some(&["1 dead letter"])),
    ("discard&DEAD&id=LETTER&id=LETTER", Some(&["1 entry"])),
    ("remove&key=signups&id=40-0&id=99-0", Some(&["1 entry"])),
    ("trim&key=signups&length=10", Some(&["30 entries"])),
    ("trim&key=signups&length=0", Some(&["40 entries"])),
    ("trim&key=signups&before=2200-01-01", Some(&["40 entries"])),
    ("delete&key=old:1", Some(&["1 stream", "21 entries", "1 scheduled entry"])),
    ("unschedule&key=old:1&name=later", Some(&["1 scheduled entry"])),
    ("retention&key=old:1&age=&was_age=7300d", Some(&["20 entries"])),
    ("retention&key=chat:vip:1&length=120", Some(&["100 entries"])),
    ("delete-defaults&prefix=chat:vip:", Some(&["200 entries", "0 streams"])),
    ("defaults&prefix=chat:&idle=1ms", Some(&["5 entries", "1 stream"])),
    ("policy&key=done&group=g&keep_outcomes=1ms", Some(&["0 entries", "7 outcomes"])),
    ("policy&key=old:held&group=g&no_protect=1", Some(&["20 entries", "0 outcomes"])),
    ("seek&key=signups&group=plain&to=end", Some(&["38 jobs"])),
    ("seek&key=done&group=g&to=start", Some(&["7 jobs"])),
    ("dismiss&key=signups&group=plain&consumer=bob", Some(&["2 jobs"])),
    ("acknowledge&key=signups&group=crm&id=31-0&id=40-0", Some(&["1 job"])),
    ("cancel&key=signups&group=crm&id=35-0", Some(&["1 job"])),
    ("cancel-jobs&key=signups&group=crm&state=waiting", Some(&["9 jobs"])),
    ("redrive-jobs&key=signups&group=crm&state=dead", Some(&["30 dead letters"])),
];

/// The groups whose jobs are counted.
const GROUPS: [(&str, &str); 3] = [("signups", "crm"), ("signups", "plain"), ("done", "g")];

fn fill(console: &mut Console) {
    let lines = |count: u64, line: &str| {
        Vec::from_iter((1..=count).map(|n| line.replace('#', &n.to_string())))
    };
    let mut all = Vec::from(
        [
            "FLUSHALL",
            "XDEFAULTS SET old: KEEP-MS 3600000",
            "XDEFAULTS SET chat: KEEP-LEN 100 IDLE-MS 86400000",
            "XDEFAULTS SET chat:vip:",
        ]
        .map(String::from),
    );
    let mut add = |count, line: &str| {
        all.extend(lines(count, &line.replace("OLD", &OLD_MS.to_string()).replace("WHY", REASON)))
    };
    add(40, "XADD signups #-0 n #");
    for group in ["mail", "crm"] {
        add(1, &format!("XGROUP CREATE signups {group} 0"));
        add(
            1,
            &format!("XGROUP SETPOLICY signups {group} ACKWAIT 600000 DEADLETTER {{signups}}:dead"),
        );
    }
    add(3, "XREADGROUP GROUP mail ann COUNT 1 STREAMS signups >");
    add(3, "XNACK signups mail FATAL IDS 1 #-0 REASON WHY503");
    add(31, "XREADGROUP GROUP crm ann COUNT 1 STREAMS signups >");
    add(30, "XNACK signups crm FATAL IDS 1 #-0 REASON WHY402");
    add(1, "XGROUP CREATE signups plain 0");
    add(2, "XREADGROUP GROUP plain bob COUNT 1 STREAMS signups >");
    add(1, "XGROUP CREATE old:1 g 0 MKSTREAM");
    add(1, "XCFGSET old:1 KEEP-MS 630720000000");
    add(20, "XADD old:1 OLD-# n #");
    add(1, "XADD old:1 * n young");
    add(1, "XGROUP DESTROY old:1 g");
    add(1, "XSCHEDULE old:1 IN 3600000 NAME later n 1");
    add(1, "XGROUP CREATE old:held g 0 MKSTREAM");
    add(20, "XADD old:held OLD-# n #");
    add(300, "XADD chat:vip:1 # n #");
    add(5, "XADD chat:1 # n #");
    add(1, "XGROUP CREATE done g 0 MKSTREAM");
    add(1, "XGROUP SETPOLICY done g KEEPOUTCOMES 3600000");
    add(7, "XADD done # n #");
    add(1, "XREADGROUP GROUP g ann NOACK STREAMS done >");
    console.ask_all(all);
}

/// How many there are of each thing that a preview counts, by the last word of its singular.
fn census(console: &mut Console) -> BTreeMap<&'static str, u64> {
    let keys = texts(&console.client.ask("KEYS *"));
    let mut number =
        |line: String| console.client.text(&line).trim_start_matches(':').parse::<u64>().unwrap();
    let entries = keys.iter().map(|key| number(format!("XLEN {key}"))).sum();
    let mut jobs_in = |(key, group): &(&str, &str), states: &[&str]| {
        let lines = Vec::from_iter((1..=40).map(|id| format!("XGROUP STATE {key} {group} {id}")));
        let replies = console.client.pipeline(&lines).unwrap();
        replies
            .iter()
            .map(ToString::to_string)
            .filter(|it| states.iter().any(|state| it.contains(state)))
            .count() as u64
    };
    let jobs = GROUPS.iter().map(|group| jobs_in(group, &["waiting", "running", "retrying"])).sum();
    let outcomes = jobs_in(&("done", "g"), &["done"]);
    let scheduled = console.client.text("XSCHEDULED old:1").matches("later").count() as u64;
    BTreeMap::from([
        ("stream", keys.len() as u64),
        ("entry", entries),
        ("job", jobs),
        ("outcome", outcomes),
        ("scheduled", scheduled),
    ])
}

/// The key in a [`census`] of a count such as `3 dead letters`, and its number.
fn parse(count: &str) -> (&'static str, u64) {
    let (number, noun) = count.split_once(' ').unwrap();
    let name =
        ["stream", "job", "outcome", "scheduled"].into_iter().find(|it| noun.starts_with(it));
    (name.unwrap_or("entry"), number.parse().unwrap())
}

#[test]
#[ignore = "needs curl"]
fn every_change_does_what_its_preview_has_counted() {
    let actions = ROUTES.split("    Action {").nth(1).unwrap().split('}').next().unwrap();
    let actions = BTreeSet::from_iter(actions.split('"').skip(1).step_by(2));
    assert_eq!(
        BTreeSet::from_iter(CASES.map(|(form, _)| form.split('&').next().unwrap())),
        actions
    );

    let mut console = Console::start();
    for (form, counts) in CASES {
        fill(&mut console);
        let page = console.assert_shows(&format!("dead-letters?{DEAD}"), "Select ");
        let letter = page.split("Select ").nth(1).unwrap().split('"').next().unwrap();
        let form = format!("action={form}")
            .replace("DEAD", DEAD)
            .replace("LETTER", letter)
            .replace("REASON", REASON)
            .replace("OLD", &OLD_MS.to_string());
        let mut before = census(&mut console);
        let (code, page) = console.post_as("default:", &form);
        assert_eq!(code == 202, counts.is_some(), "{form}: {page}");
        if let Some(counts) = counts {
            let shown = page.split("<dd><strong>").skip(1).map(|it| it.split('<').next().unwrap());
            assert_eq!(Vec::from_iter(shown), counts, "{form}: {page}");
            console.ask_all(MEANWHILE.map(|it| it.replace("REASON503", &format!("{REASON}503"))));
            before = census(&mut console);
            console.post_as("default:", &confirmed(&page));
        }
        let counted = BTreeMap::from_iter(counts.into_iter().flatten().copied().map(parse));
        let is_done = || {
            let after = census(&mut console);
            for (name, count) in &before {
                let is_right = match counted.get(name) {
                    Some(counted) => count.abs_diff(after[name]) == *counted,
                    // Jobs also go with their entries, and outcomes with the jobs that are reopened.
                    None => {
                        after[name] >= *count
                            || counts.is_some() && ["job", "outcome"].contains(name)
                    }
                };
                anyhow::ensure!(is_right, "{name}: {before:?}, then {after:?}");
            }
            Ok(())
        };
        wait::until(&form, HANG_LIMIT, is_done).unwrap();
    }
}

#[test]
#[ignore = "needs curl"]
fn a_form_changes_only_what_was_edited_and_a_confirmation_only_what_it_has_shown() {
    let mut console = Console::start();
    console.ask_all(["XGROUP CREATE q g 0 MKSTREAM", "XGROUP SETPOLICY q g RATE 100 1000 PROTECT"]);
    let page = console.assert_shows("group?key=q&group=g", "Edit the policy");
    let form = confirmed(page.split("Edit the policy").nth(1).unwrap());
    console.client.ask("XGROUP SETPOLICY q g RATE 5 1000 PROTECT");
    let page = console.confirm(
        &format!("action=policy&key=q&group=g&deliveries_max=4&{form}"),
        "at most 4 deliveries",
    );
    for kept in ["at most 5 deliveries in 1s", "protected from retention", r#"value="{q}:dead""#] {
        assert!(page.contains(kept), "{page}");
    }

    console.ask_all([
        "XDEFAULTS SET q KEEP-LEN 1 IDLE-MS 86400000",
        "XCFGSET q KEEP-LEN 500 KEEP-BYTES 1048576",
    ]);
    let question = console.assert_says(
        "action=retention&key=q&length=&was_length=500",
        202,
        "1 MiB, by its own retention",
    );
    console.client.ask("XCFGSET q KEEP-BYTES 0");
    let again = console.assert_says(&confirmed(&question), 202, "meanwhile");
    let page =
        console.assert_says(&confirmed(&again), 200, "It keeps 1 entry, by the defaults of q.");
    assert!(page.contains("after 1d without an append. This one goes in 2"), "{page}");
    console.confirm("action=defaults&prefix=q&length=2&idle=&was_idle=", "1d</td>");

    console.ask_all(["XGROUP CREATE s plain 0", "XGROUP CREATECONSUMER s plain bob"]);
    let questions = ["dismiss&consumer=bob", "seek&to=2"]
        .map(|form| console.assert_says(&format!("key=s&group=plain&action={form}"), 202, " job"));
    console.client.ask("XREADGROUP GROUP plain bob STREAMS s >");
    questions.iter().for_each(|it| drop(console.assert_says(&confirmed(it), 202, "meanwhile")));

    console.assert_says("action=create&key=new", 200, "Created.");
    assert_eq!(console.client.text("XINFO GROUPS new"), "*0[]");
    console.client.ask("XADD new 0-1 n 1");
}
