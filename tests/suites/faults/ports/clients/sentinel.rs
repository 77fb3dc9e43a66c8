//! Real clients that are configured for Sentinel, with TLS and a user of their own, while their node dies.

use std::path::Path;
use std::process::Command;

use anyhow::ensure;
use tests::cluster::{Deployment, Login};
use tests::program::Program;
use tests::shell::clients_dir;
use tests::timeouts::HANG_LIMIT;
use tests::wait;

/// Each is also the name of its program's stream.
const LIBRARIES: [&str; 3] = ["redis-py", "ioredis", "node-redis"];

fn start(deployment: &Deployment, library: &str, login: &Login) -> Program {
    let clients = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients");
    let mut command;
    if library == "redis-py" {
        command = Command::new(std::env::var_os("WEIR_TEST_PYTHON").unwrap_or("python3".into()));
        command.arg(clients.join("python/sentinel.py"));
    } else {
        command = Command::new("node");
        command.env("NODE_PATH", clients_dir().join("node/node_modules"));
        command.arg(clients.join("node/sentinel.cjs")).arg(library);
    }
    command.arg(library).args(&login.user).args(&login.password).arg(deployment.path("ca.pem"));
    command.args(
        deployment.nodes.iter().map(|node| node.resp().rsplit(':').next().unwrap().to_owned()),
    );
    Program::start(command, deployment.path(library))
}

/// The ids that a program has printed, in whole lines.
fn acknowledged(program: &Program) -> Vec<String> {
    let said = program.output();
    let lines = said.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'));
    lines.filter(|line| line.parse::<weir_client::EntryId>().is_ok()).map(str::to_owned).collect()
}

/// Waits until each program has appended more entries than can have been under way.
fn wait_for_appends(programs: &mut [Program]) {
    for (library, program) in LIBRARIES.iter().zip(programs) {
        let wanted = acknowledged(program).len() + 3;
        wait::until(&format!("{library} to append"), HANG_LIMIT, || {
            assert!(program.child.try_wait().unwrap().is_none(), "{library}: {}", program.output());
            ensure!(acknowledged(program).len() >= wanted, program.output());
            Ok(())
        })
        .unwrap();
    }
}

#[test]
#[ignore = "needs client libraries"]
fn sentinel_clients_go_on_by_themselves_when_their_node_dies() {
    let mut deployment = Deployment::start(3, "--tls").unwrap();
    let login = deployment.add_user("shop", "--write *").unwrap();
    let mut programs = LIBRARIES.map(|library| start(&deployment, library, &login));
    wait_for_appends(&mut programs);

    // The clients begin with the first node of their list, and go on with the second.
    deployment.nodes[0].kill();
    wait_for_appends(&mut programs);
    deployment.nodes[0].start().unwrap();
    deployment.wait_ready().unwrap();
    deployment.nodes[1].stop().unwrap();
    wait_for_appends(&mut programs);

    for (library, program) in LIBRARIES.iter().zip(programs) {
        let ids = acknowledged(&program);
        drop(program);
        let stored = deployment.run(&format!("read --stream {library}")).unwrap();
        let stored = stored.lines().filter_map(|line| line.split_whitespace().next());
        assert_eq!(stored.take(ids.len()).collect::<Vec<_>>(), ids, "{library}");
    }
}
