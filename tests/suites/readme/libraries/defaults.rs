//! The scenarios of the rule that the shortest program of a README is fit for production.

use rustix::process::Signal;
use tests::cluster::Options;

use super::{GROUPS, Scene, assert_success, said};
use crate::value;

impl Scene {
    /// Replaces the workers by those of a release that declares its group, and waits until they have.
    fn deploy(&mut self, max_deliver: &str, keep_finished_ms: &str) {
        self.workers.clear();
        self.start_workers(&[("MAX_DELIVER", max_deliver), ("KEEP_FINISHED_MS", keep_finished_ms)]);
        self.until_each("declare", |_, worker| Ok(worker.output().contains("declared")));
    }

    /// The delivery counts of a group's pending entries.
    fn delivery_counts(&self, stream: &str, group: &str) -> Vec<i64> {
        let pending = self.ask(&format!("XPENDING {stream} {group} - + 10")).unwrap();
        let count = |entry: &resp::Value| entry.as_items().unwrap()[3].as_integer().unwrap();
        pending.as_items().unwrap().iter().map(count).collect()
    }

    fn dead_letter_reasons(&self, stream: &str) -> Vec<String> {
        let letters = self.ask(&format!("XRANGE {{{stream}}}:dead - +")).unwrap();
        let reason = |letter: &resp::Value| {
            value(&letter.as_items().unwrap()[1], "weir-reason").as_text().unwrap().to_owned()
        };
        letters.as_items().unwrap().iter().map(reason).collect()
    }
}

#[test]
#[ignore = "needs client libraries"]
fn each_release_declares_its_own_options_and_keeps_the_others() {
    let Some(mut scene) = Scene::empty(&Options::one_node()) else { return };
    scene.deploy("0", "1");
    scene.client().ask("XADD jobs * n 0 padding 0 rejected yes");
    scene.client().ask("XADD jobs * n 1 padding 0");
    scene.until_each("reject", |_, _| Ok(scene.dead_letter_reasons("jobs").len() == GROUPS.len()));
    // Retention takes the finished job, and leaves the one at the gate.
    scene.until_each("lose one job", |_, _| Ok(scene.client().text("XLEN jobs") == ":1"));
    scene.open_gate();
    scene.until_each("lose both", |_, _| Ok(scene.client().text("XLEN jobs") == ":0"));

    for group in GROUPS {
        assert_eq!(scene.client().text(&format!("XLEN done:{group}")), ":1");
        let policy = "ACKWAIT 7000 MAXDELIVER 5 DEADLETTER {jobs}:dead PROTECT";
        scene.client().ask(&format!("XGROUP SETPOLICY jobs {group} {policy}"));
    }
    scene.deploy("6", "1");
    for group in GROUPS {
        let policy = scene.ask(&format!("XGROUP GETPOLICY jobs {group}")).unwrap();
        let options = ["ack-wait", "max-deliver"].map(|name| value(&policy, name).as_integer());
        assert_eq!(options, [Some(7000), Some(6)], "{group}");
    }
}

#[test]
#[ignore = "needs client libraries"]
fn after_the_drain_timeout_a_process_ends_although_the_handlers_of_its_queues_run_on() {
    let Some(mut scene) = Scene::empty(&Options::one_node()) else { return };
    scene.create_groups("jobs", "ACKWAIT 3600000 BACKOFF 3600000");
    scene.create_groups("mails", "ACKWAIT 3600000");
    scene.add_jobs(1, 0);
    scene.client().ask("XADD mails * n 1 padding 0");
    scene.start_workers(&[("STREAMS", "jobs mails"), ("DRAIN_TIMEOUT_MS", "100")]);
    scene.until_each("begin", |_, worker| Ok(said(worker, "began").len() == 2));
    scene.signal_workers(Signal::TERM);
    for (group, mut worker) in std::mem::take(&mut scene.workers) {
        assert_success(&mut worker);
        let counts = ["jobs", "mails"].map(|stream| scene.delivery_counts(stream, group));
        assert_eq!(counts, [[0], [0]], "{group}");
    }
}

#[test]
#[ignore = "needs client libraries"]
fn a_job_that_comes_again_while_its_handler_runs_is_not_begun_twice() {
    let Some(mut scene) = Scene::empty(&Options::one_node()) else { return };
    scene.create_groups("jobs", "ACKWAIT 600");
    scene.add_jobs(1, 0);
    scene.start_workers(&[]);
    scene.until_each("begin", |_, worker| Ok(said(worker, "began") == [0]));
    // To the cluster, this looks like a handler that holds the GIL or the event loop.
    scene.signal_workers(Signal::STOP);
    scene.until_each("get it again", |group, _| Ok(scene.delivery_counts("jobs", group)[0] > 1));
    scene.signal_workers(Signal::CONT);
    scene.open_gate();
    scene.finish();
    for (group, worker) in &scene.workers {
        assert_eq!(said(worker, "began"), [0], "{group}");
    }
}
