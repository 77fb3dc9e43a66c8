//! `weir user add --data-dir`: the way back in when nobody can log in.

use serde_json::Value;
use tests::cluster::Deployment;

#[test]
fn the_owner_of_a_data_directory_gets_back_in_on_every_node_and_is_audited() {
    let mut deployment = Deployment::start(3, "").unwrap();
    deployment.client(&deployment.nodes[0].resp()).unwrap().ask("ACL SETUSER default off");
    deployment.assert_refused("user add rescue --admin", "--data-dir");
    deployment
        .assert_refused("user add rescue --admin --data-dir node-2", "as a node's data directory");
    deployment.assert_refused("user add default --admin --data-dir node-2/data", "the user exists");

    let password = deployment.run("user add rescue --admin --data-dir node-2/data").unwrap();
    std::fs::write(deployment.path("rescue"), &password).unwrap();
    let log = deployment.nodes[1].log_text();
    let audit = log.lines().rfind(|line| line.contains("user add rescue on (redacted)")).unwrap();
    assert!(audit.contains("owner of the data directory") && audit.ends_with("result=\"OK\""));
    assert!(!log.contains(password.trim()));

    deployment.nodes[1].stop().unwrap();
    deployment.assert_refused("user add other --admin --data-dir node-2/data", "no node runs in");
    let users = deployment.run("user ls --user rescue --password-file rescue").unwrap();
    assert!(users.contains("off") && !users.contains("other"), "{users}");
    deployment.run(
        "user add default --admin --replace --new-password-file password --data-dir node-3/data",
    )
    .unwrap();
    deployment.run("user rm rescue").unwrap();
}

#[test]
fn a_change_of_the_password_file_that_has_no_effect_is_a_problem_until_it_has() {
    let deployment = Deployment::start(1, "").unwrap();
    deployment.run("user add default --admin --replace --new-password-file password").unwrap();
    let has_problem = |status: &Value| status["problems"].to_string().contains("to no effect");
    let config = std::fs::read_to_string(&deployment.nodes[0].file).unwrap();
    let line = config.lines().find(|line| line.starts_with("password_file")).unwrap();
    let file = deployment.nodes[0].file.with_file_name(line.split('"').nth(1).unwrap());
    assert_ne!(file, deployment.path("password"));
    std::fs::write(&file, "another password\n").unwrap();
    deployment.wait_status("the problem", has_problem).unwrap();

    let replace =
        format!("user add default --admin --replace --new-password-file {}", file.display());
    deployment.run(&replace).unwrap();
    std::fs::copy(file, deployment.path("password")).unwrap();
    deployment.wait_status("no problem", |status| !has_problem(status)).unwrap();
}
