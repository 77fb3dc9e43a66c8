//! A cluster's life in production, from its first files to its restored copy, with clients of every
//! port at work all the time.

use tests::cluster::{Deployment, Login};
use tests::traffic::Traffic;

#[test]
#[ignore = "repeats the steps of other tests, under load"]
fn a_cluster_is_secured_grown_backed_up_restarted_and_restored_without_a_loss() {
    let mut deployment = Deployment::start(3, "--tls --shards 5").unwrap();
    let users = ["orders", "billing"].map(|name| {
        (name, deployment.add_user(name, &format!("--read {name}* --write {name}*")).unwrap())
    });
    let services =
        users.each_ref().map(|(name, login)| Traffic::start(&deployment.nodes, login, name));
    let go_on = || services.iter().for_each(|service| service.wait_more().unwrap());
    go_on();

    deployment.start_nodes(2, "add").unwrap();
    let added =
        deployment.run("node add --config node-4/node.toml --config node-5/node.toml").unwrap();
    assert_eq!(added.matches("is a member, with replicas of 3 of 5 shards").count(), 2, "{added}");
    go_on();

    let before_backup = services.each_ref().map(Traffic::acknowledged);
    assert!(deployment.run("backup saved").unwrap().starts_with("backed up 18 keys"));

    // The steps of an upgrade. `upgrade.rs` takes them with two versions.
    for index in 0..5 {
        deployment.restart_with(index, "").unwrap();
        go_on();
    }
    deployment.run("upgrade finish").unwrap();
    for (service, (_, login)) in services.into_iter().zip(&users) {
        service.finish().unwrap().check(&deployment.nodes[4], login).unwrap();
    }

    let id = |deployment: &Deployment| {
        deployment.wait_status("a status", |_| true).unwrap()["cluster"].clone()
    };
    let old_id = id(&deployment);
    deployment.nodes.iter_mut().for_each(|node| node.kill());
    let elsewhere = Deployment::start(3, "--tls --shards 2").unwrap();
    elsewhere.run(&format!("restore {}", deployment.path("saved").display())).unwrap();
    assert_ne!(id(&elsewhere), old_id);
    for (written, (name, login)) in before_backup.iter().zip(users) {
        let login = Login { authority: elsewhere.login().authority, ..login };
        written.check(&elsewhere.nodes[1], &login).unwrap();
        Traffic::start(&elsewhere.nodes, &login, name).finish().unwrap();
    }
}
