//! A standby as operators and clients see it. The simulation tests what it holds.

use tests::client::http_get;
use tests::cluster::Deployment;

#[test]
fn a_standby_shows_its_lag_is_offered_to_no_client_and_takes_over_by_a_switch() {
    let mut deployment = Deployment::start(2, "").unwrap();
    deployment.start_nodes(1, "add").unwrap();
    deployment.run("node add --standby --config node-3/node.toml").unwrap();
    deployment
        .wait_status("a lag", |it| it["nodes"][2]["standby_lag_seconds"].is_number())
        .unwrap();
    let standby = &deployment.nodes[2];
    assert_eq!(http_get(&standby.http(), "/readyz/node").unwrap().0, 503);

    let address = standby.resp();
    let port = address.rsplit_once(':').unwrap().1;
    let mut client = deployment.client(&deployment.nodes[0].resp()).unwrap();
    client.ask("XADD jobs 1-1 f v");
    for line in ["SENTINEL REPLICAS mymaster", "SENTINEL SENTINELS mymaster", "ROLE"] {
        let reply = client.ask(line).to_string();
        assert!(
            reply.contains("127.0.0.1")
                && !reply.split(|it: char| !it.is_alphanumeric()).any(|word| word == port),
            "{line}: {reply}"
        );
    }

    deployment.assert_refused("node switch --to 3", "from 2 to 1");
    deployment.run("node switch --to 3 --yes").unwrap();
    deployment.nodes[..2].iter_mut().for_each(|node| node.kill());
    assert!(
        deployment.client(&address).unwrap().ask("XADD jobs 1-* f v").to_string().contains("1-2")
    );
}
