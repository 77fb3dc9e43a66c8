//! The states, results and cancellation of jobs, through `weir-client`, RESP and the command line.

use futures::future::join_all;
use serde_json::json;
use tests::shell::{printed, refused};
use tests::timeouts::HANG_LIMIT;
use tests::wait;
use tokio::sync::mpsc;
use weir_client::{Entry, EntryId, Error, JobOptions, JobResult, JobState, Lost, Policy, Verdict};

use crate::group_commands::{json_of, words};
use crate::groups::{HOUR, patient, with_group, with_group_in};
use crate::{one_node, three_nodes};

fn keeping_outcomes() -> Policy {
    patient().job_options(JobOptions::default().keep_outcomes(HOUR))
}

fn result_of(id: EntryId) -> JobResult {
    JobResult::Value(format!("{:08000}", id.ms).into())
}

#[test]
fn each_of_many_waits_gets_the_result_of_its_job() {
    const COUNT: u64 = 1200;
    with_group("jobs", COUNT as usize, keeping_outcomes(), async |_, group| {
        let ids = Vec::from_iter((1..=COUNT).map(|ms| EntryId::new(ms, 0)));
        let check = async {
            let states = join_all(ids.iter().map(|id| group.wait(*id, HOUR))).await;
            for (id, state) in ids.iter().zip(states) {
                assert_eq!(state.unwrap().result(), Ok(result_of(*id)));
            }
        };
        let handler = async |entry: Entry, _| Verdict::AckWith(result_of(entry.id));
        group.worker().concurrency(1000).run(handler, check).await.unwrap();
        let unknown = group.wait(EntryId::new(COUNT + 1, 0), HOUR).await;
        assert!(matches!(unknown, Err(Error::Refused(it)) if it.reason == "NO_OUTCOME"));
    });
}

#[test]
fn a_cancelled_handler_is_told_at_any_node_and_what_it_returns_changes_nothing() {
    with_group_in(&three_nodes(), "jobs", 1, keeping_outcomes(), async |_, group| {
        let (say, mut said) = mpsc::unbounded_channel();
        let handler = |entry: Entry, _| {
            let say = say.clone();
            async move {
                say.send(entry.id).unwrap();
                Lost::of(entry.id).wait().await;
                Verdict::Ack
            }
        };
        let cancel = async {
            let found = group.cancel(said.recv().await.unwrap(), "withdrawn").await.unwrap();
            assert!(matches!(found, JobState::Running { deliveries: 1, .. }), "{found:?}");
        };
        group.worker().drain_timeout(HOUR).run(handler, cancel).await.unwrap();
        let failure = group.state(EntryId::new(1, 0)).await.unwrap().result().unwrap_err();
        assert_eq!(failure.to_string(), "refused: the job is cancelled: withdrawn");
    });
}

#[test]
fn a_blocked_client_gets_the_state_when_its_job_ends() {
    let cluster = one_node();
    let mut worker = cluster.client(0);
    let setup =
        ["XADD s 1 f v", "XGROUP CREATE s g 0", "XGROUP SETPOLICY s g KEEPOUTCOMES 3600000"];
    worker.ask_all(setup.map(String::from)).unwrap();
    let mut waiter = cluster.client(0);
    waiter.send_line("XGROUP STATE s g 1 BLOCK 0").unwrap();
    worker.ask("XREADGROUP GROUP g ann STREAMS s >");
    worker.ask("XGROUP COMPLETE s g 1 a.pdf");
    let reply = waiter.reply().unwrap().to_string();
    assert!(reply.contains("'done'") && reply.contains("'result', 'a.pdf'"), "{reply}");
}

#[test]
fn jobs_are_shown_awaited_and_cancelled_on_the_command_line() {
    let cluster = one_node();
    let mut client = cluster.client(0);
    let run = |line: &str| json_of(&cluster, &format!("group {line} -s s -g g"));
    let policy = run("policy --create --priority-by level --keep-outcomes 1h");
    assert_eq!(
        (&policy["priority_by"], &policy["keep_outcomes_ms"]),
        (&json!("level"), &json!(3_600_000))
    );
    let lines =
        ["XADD s 1 level high", "XADD s 2 level 5", "XREADGROUP GROUP g ann COUNT 1 STREAMS s >"];
    client.ask_all(lines.map(String::from)).unwrap();
    assert_eq!(run("holds")["blocked_by_level"], json!([0, 0, 1, 0, 0]));
    let is_named =
        || cluster.status().unwrap()["problems"].to_string().contains("invalid_priority");
    wait::until_true("the invalid level", HANG_LIMIT, is_named).unwrap();
    assert_eq!(
        run("state 2-0"),
        json!({"id": "2-0", "state": "running", "consumer": "ann", "deliveries": 1})
    );

    let fails = |line, cause| {
        let (code, error) = refused(&cluster, &words(&format!("group wait -s s -g g {line}")), b"");
        assert!(code == 1 && error.contains(cause), "{line}: {error}");
    };
    fails("1-0 --for 10ms", "not ended in time");
    fails("3-0", "no outcome");
    assert_eq!(run("cancel 1-0 --reason withdrawn")["cancelled"], true);
    fails("1-0", "is cancelled");
    client.ask("XGROUP COMPLETE s g 2-0 a.pdf");
    assert_eq!(run("wait 2-0")["result"], "a.pdf");
    let table = printed(&cluster, &words("group cancel -s s -g g 1-0 2-0"), "");
    assert!(table.contains("withdrawn") && !table.contains("yes"), "{table}");
}

#[test]
fn jobs_are_selected_and_named_by_requests_on_the_command_line() {
    let cluster = one_node();
    let run = |line: &str| json_of(&cluster, &format!("group {line} -s s -g g"));
    assert_eq!(
        run("policy --create --keep-outcomes 1h --start-within 1h")["start_within_ms"],
        3_600_000
    );
    let lines = [
        "XADD s 1 tenant a",
        "XADD s 2 tenant b",
        "XADD s 3 tenant a",
        "XREADGROUP GROUP g ann COUNT 1 STREAMS s >",
        "XGROUP SAVE s g ann 1-0 half",
    ];
    cluster.client(0).ask_all(lines.map(String::from)).unwrap();
    let running = run("jobs --state running");
    assert_eq!(
        (&running["saved"], &running["fields"]),
        (&json!("half"), &json!({ "tenant": "a" }))
    );
    assert_eq!(run("cancel --having tenant=a --dry-run")["cancelled"], 2);
    assert_eq!(run("cancel --having tenant=a --state waiting --yes")["cancelled"], 1);
    assert_eq!(run("jobs --state waiting")["id"], "2-0");
    cluster.client(0).ask("XACK s g 1-0");
    assert_eq!(run("watch 1-0")["state"], "done");
    assert_eq!(json_of(&cluster, "stream get -s s 2-0")["fields"]["tenant"], "b");

    printed(&cluster, &words("append -s s --in 1h --request-id r tenant c"), "");
    assert_eq!(run("state --request-id r")["state"], "scheduled");
    let (code, error) = refused(&cluster, &words("group cancel -s s -g g --request-id r"), b"");
    assert!(code == 1 && error.contains("unschedule"), "{error}");
    assert_eq!(run("jobs --state scheduled")["fields"]["tenant"], "c");
    assert_eq!(run("cancel --having tenant=c --yes")["cancelled"], 1);
}

#[test]
fn a_cancellation_that_is_refused_for_a_late_scheduled_job_has_unscheduled_none() {
    let cluster = one_node();
    let mut client = cluster.client(0);
    client.ask("XGROUP CREATE many g 0 MKSTREAM");
    client.ask_all((0..1100).map(|_| "XSCHEDULE many IN 3600000 tenant a".to_owned())).unwrap();
    client.ask("XSCHEDULE many EVERY 86400000 NAME daily tenant a");
    let cancel = "group cancel -s many -g g --having tenant=a --yes";
    let (_, error) = refused(&cluster, &words(cancel), b"");
    assert!(error.contains("daily"), "{error}");
    client.ask("XUNSCHEDULE many daily");
    assert_eq!(json_of(&cluster, cancel)["cancelled"], 1100);
}

#[test]
fn a_selection_of_dead_jobs_needs_the_permissions_for_their_dead_letter_stream() {
    let cluster = one_node();
    let mut client = cluster.client(0);
    let lines = [
        "XADD s 1 f v",
        "XGROUP CREATE s g 0",
        "XGROUP SETPOLICY s g DEADLETTER {s}:dead",
        "XREADGROUP GROUP g ann STREAMS s >",
        "XNACK s g FATAL IDS 1 1",
        "XADD s 2 f v",
        "ACL SETUSER ann on >secret ~s +@all",
    ];
    client.ask_all(lines.map(String::from)).unwrap();
    let logs_in = || client.text("AUTH ann secret") == "+OK";
    wait::until_true("the new user", HANG_LIMIT, logs_in).unwrap();
    assert!(client.text("XGROUP JOBS s g").contains("waiting"));
    for command in ["JOBS", "CANCELJOBS", "REDRIVEJOBS"] {
        let reply = client.text(&format!("XGROUP {command} s g STATE dead"));
        assert!(reply.starts_with("-NOPERM"), "{command}: {reply}");
    }
}
