//! No page of the console leaves out part of what was asked for without saying so.

use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::forms::{Console, confirmed};
use super::{Running, curl, curl_command};

/// The target of the first link with this text.
fn link(page: &str, text: &str) -> String {
    let (before, _) =
        page.split_once(&format!("\">{text}")).unwrap_or_else(|| panic!("{text}: {page}"));
    before.rsplit("href=\"./").next().unwrap().replace("&amp;", "&")
}

fn wait_shown(console: &Console, login: &str, path: &str, words: &[&str]) -> String {
    let shows = || {
        let (_, page) = curl(&["--user", login, &console.url(path)]);
        anyhow::ensure!(words.iter().all(|it| page.contains(it)), page);
        Ok(page)
    };
    wait::until(path, HANG_LIMIT, shows).unwrap()
}

#[test]
#[ignore = "needs curl"]
fn an_export_fails_if_its_entries_go_meanwhile() {
    let mut console = Console::start();
    for removal in ["XTRIM big MAXLEN 1", "DEL big"] {
        // More than sockets and pipes hold.
        console.ask_all((0..400).map(|_| format!("XADD big * f {}", "x".repeat(100_000))));
        let mut export = Running::start(&mut curl_command(&[&console.url("export?key=big")]));
        assert!(export.line().is_some());
        console.client.ask(removal);
        let lines_count = std::iter::from_fn(|| export.line()).count();
        assert!(!export.child.wait().unwrap().success(), "{removal}: {lines_count}");
    }
}

#[test]
#[ignore = "needs curl"]
fn a_search_finds_what_a_time_or_an_id_names_and_keeps_its_matches() {
    let mut console = Console::start();
    let entry = |n: u64| {
        format!(
            "XADD t {} is {}",
            1_700_000_000_500 + 1000 * n,
            if n.is_multiple_of(21_000) { "needle" } else { "hay" }
        )
    };
    console.ask_all((0..=21_000).map(entry));
    let second = "2023-11-14+22:13:21";
    let page = console
        .assert_shows(&format!("stream?key=t&from={second}&until={second}"), ">1700000001500-0<");
    assert_eq!(page.matches("<td class=\"id\">").count(), 1, "{page}");
    assert_eq!(console.assert_shows(&link(&page, "Export the matches"), "hay").lines().count(), 1);
    console.assert_shows(&format!("stream?key=t&from={second}"), ">1700000002500-0<");
    console.assert_shows("stream?key=t&from=soon", "“From” is");

    let page = console.assert_shows("stream?key=t&q=needle", "1 match in 20,000 entries so far");
    let page = console.assert_shows(&link(&page, "Continue"), "2 matches in 21,001 entries<");
    assert_eq!(page.matches("<td class=\"id\">").count(), 2, "{page}");

    console.ask_all((10..22).map(|n| format!("XGROUP CREATE s g{n} 0")));
    console.client.ask("XGROUP SETPOLICY s g KEEPOUTCOMES 3600000");
    let result = format!(r"C:\dir{}end", "x".repeat(8000));
    console.client.call(&["XGROUP", "COMPLETE", "s", "g", "1-0", &result]).unwrap();
    console.client.ask("XDEL s 1-0");
    let page = console.assert_shows("stream?key=s&q=1-0", "Open the job");
    let page = console.assert_shows(&link(&page, "Open the job"), &result);
    console.assert_shows(&link(&page, "More groups"), "group=g21");
    assert!(!console.assert_shows("entry?key=s&id=9-0", "never had").contains("acknowledged"));
}

#[test]
#[ignore = "needs curl"]
fn dead_letters_are_counted_by_group_search_and_reason() {
    let mut console = Console::start();
    console.ask_all(["XGROUP CREATE s h $", "XGROUP SETPOLICY s h DEADLETTER {s}:dead"]);
    for n in 10..20 {
        let nack = format!("XNACK s h FATAL IDS 1 {n} REASON code-{n}");
        console.ask_all([
            &format!("XADD s {n} n {n}"),
            "XREADGROUP GROUP h ann STREAMS s >",
            &nack,
        ]);
    }
    let page = wait_shown(&console, "default:", "dead-letters", &[">10</td>", ">1</td>"]);
    let page = console.assert_shows(&link(&page, "<bdi class=\"name\">{s}:dead"), "10 matches");
    let all = console.assert_shows(
        &link(&page, "and 2 dead letters with 2 other reasons"),
        "reason=rejected:%20code-19",
    );
    assert!(!all.contains("other reason"), "{all}");
    assert!(
        !console.assert_shows("dead-letters?key={s}:dead&q=code-12", "1 match").contains("code-11")
    );
}

#[test]
#[ignore = "needs curl"]
fn lists_name_why_groups_wait_and_are_not_cut_before_a_users_rights_apply() {
    let mut console = Console::start();
    console.ask_all((0..1200).map(|n| format!("XADD a{n} * n 1")));
    console.ask_all(
        (0..30).flat_map(|n| [format!("XADD a{n} * n 2"), format!("XGROUP CREATE a{n} g 0")]),
    );
    console.ask_all(["XADD zoo * n 1", "XGROUP CREATE zoo feed 0", "XGROUP PAUSE zoo feed"]);
    console.ask_all(["ACL SETUSER zed on >z ~zoo* +@read", "ACL SETUSER any on >a ~*oo +@read"]);
    wait_shown(
        &console,
        "default:",
        "",
        &["but work waits", ">no worker<", "These are not all groups"],
    );
    for login in ["zed:z", "any:a"] {
        for (path, words) in [("streams", "key=zoo"), ("groups", ">paused<"), ("", ">paused<")] {
            let (_, page) = curl(&["--user", login, &console.url(path)]);
            assert!(
                page.contains(words) && !page.contains("key=a") && !page.contains("Next page"),
                "{page}"
            );
        }
    }
}

#[test]
#[ignore = "needs curl"]
fn the_jobs_of_a_selection_are_listed_cancelled_and_redriven_by_those_who_may() {
    let mut console = Console::start();
    console.ask_all(["XGROUP SAVE s g ann 1-0 halfway", "XADD s 3-0 n 3", "XADD s 4-0 n 4"]);
    let page = console.assert_shows("jobs?key=s&group=g", "halfway");
    assert_eq!(page.matches("<td class=\"id\">").count(), 4, "{page}");
    let form = "action=cancel-jobs&key=s&group=g&state=waiting";
    assert_eq!(console.post_as("viewer:v", form).0, 403);
    console.assert_says("action=cancel-jobs&key=s&group=g", 400, "needs a state");

    let question = console.assert_says(form, 202, "2 jobs");
    console.client.ask("XADD s 5-0 n 5");
    console.assert_says(&confirmed(&question), 200, "2 jobs");
    let page = console.assert_shows("jobs?key=s&group=g&state=waiting", ">5-0<");
    assert_eq!(page.matches("<td class=\"id\">").count(), 1, "{page}");

    console.confirm("action=redrive-jobs&key=s&group=g&state=dead&having=n", "No job was found");
    console.assert_shows("jobs?key=s&group=g&state=retrying", ">2-0<");
}
