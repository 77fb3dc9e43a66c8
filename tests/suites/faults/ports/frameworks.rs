//! Frameworks that keep collections beside their streams. Some of them run, through a killed leader.
//! For the others, the requests that their sources send must get the replies of a real Redis.

use tests::client::Client;
use tests::cluster::{Cluster, Options};
use tests::conformance::clients::{APPLICATIONS, PROGRAMS, Program};
use tests::conformance::{Kind, Server};
use tests::shell;

fn installed(name: &str) -> &'static Program {
    let libraries = shell::clients_dir();
    let program = PROGRAMS.iter().chain(APPLICATIONS).find(|program| program.name == name).unwrap();
    assert!(program.is_installed(&libraries), "{name} is missing: scripts/test tools");
    program
}

fn run_through_a_kill(name: &str) {
    let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
    installed(name).through_a_kill(&mut cluster, &shell::clients_dir()).unwrap();
}

#[test]
#[ignore = "needs Symfony Messenger"]
fn symfony_messenger_sends_delays_retries_and_fails_messages() {
    run_through_a_kill("Symfony Messenger");
}

mod long {
    use super::*;

    fn run_beside_redis(name: &str) {
        let redis = Server::start(Kind::Redis).unwrap();
        installed(name).against(&redis.address(), &shell::clients_dir()).unwrap();
        let mut cluster = Cluster::start(&Options::one_shard()).unwrap();
        // Otherwise the leader may change while the program starts.
        cluster.wait_for_first_transfer().unwrap();
        installed(name).through_a_kill(&mut cluster, &shell::clients_dir()).unwrap();
    }

    #[test]
    #[ignore = "needs Icinga and PostgreSQL"]
    fn icinga_db_stores_states_history_and_overdue_checks_as_on_redis() {
        run_beside_redis("Icinga DB");
    }

    #[test]
    #[ignore = "needs Prefect, which takes minutes to install"]
    fn prefect_schedules_orders_events_and_keeps_leases_as_on_redis() {
        run_beside_redis("Prefect");
    }

    #[test]
    #[ignore = "needs Docket, arq and Laravel"]
    fn task_queues_delay_and_retry_jobs_as_on_redis() {
        ["Docket", "arq", "Laravel"].into_iter().for_each(run_beside_redis);
    }

    #[test]
    #[ignore = "needs Prefect, which takes minutes to install"]
    fn prefect_gives_up_an_event() {
        run_through_a_kill("prefect-redis");
    }
}

/// Each framework's requests in their order. A script stands between backticks. These scripts are ours,
/// and use the same commands and parts of Lua as the framework's.
const REQUESTS: &str = include_str!("frameworks.txt");

fn words(line: &str) -> Vec<&str> {
    let pieces = line.split('`').enumerate();
    let words = |(at, piece)| {
        if at % 2 == 1 { vec![piece] } else { str::split_whitespace(piece).collect() }
    };
    pieces.flat_map(words).collect()
}

#[test]
#[ignore = "needs Redis"]
fn the_requests_of_other_frameworks_get_the_replies_of_redis() {
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let server = Server::start(Kind::Redis).unwrap();
    let mut weir = cluster.client(0);
    let mut redis = Client::open(&server.address()).unwrap();
    let joined = REQUESTS.replace("\n    ", " ");
    for line in joined.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let expected = redis.call(&words(line)).unwrap();
        assert_eq!(expected.as_error(), None, "{line}");
        assert_eq!(weir.call(&words(line)).unwrap(), expected, "{line}");
    }
}
