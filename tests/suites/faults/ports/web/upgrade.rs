//! The console during an upgrade: it asks older nodes nothing that they don't know.

use anyhow::ensure;
use tests::cluster::Cluster;
use tests::timeouts::HANG_LIMIT;
use tests::{test_size, wait};

use super::curl;
use crate::versions::released::{PREVIOUS, Stored};

const GROUP_PAGE: &str = "group?key=jobs-in-upgrade&group=g";

/// Waits until a page of the first node has `text`.
fn wait_for_page(cluster: &Cluster, page: &str, text: &str) {
    let url = format!("http://{}/{page}", cluster.nodes[0].http());
    let found = wait::until(&format!("{text:?} at {url}"), HANG_LIMIT, || {
        let (code, html) = curl(&[&url]);
        ensure!(code == 200 && html.contains(text), "{code}: {html}");
        Ok(())
    });
    found.unwrap();
}

#[test]
#[ignore = "needs curl, Python and libfaketime"]
fn the_console_opens_during_an_upgrade() {
    let stored = Stored::unpack(PREVIOUS);
    let mut cluster = stored.cluster();
    let released = test_size::is_long().then(|| PREVIOUS.program());
    if let Some(program) = &released {
        cluster.nodes[1..].iter_mut().for_each(|node| node.set_program(program.clone()));
    }
    cluster.start_all().unwrap();
    let mut client = cluster.client(0);
    client.ask("XGROUP CREATE jobs-in-upgrade g 0 MKSTREAM");
    client.ask("XADD jobs-in-upgrade 77-1 f v");
    client.ask("XREADGROUP GROUP g ann STREAMS jobs-in-upgrade >");

    for (page, text) in [
        ("", "Overview"),
        ("streams?prefix=jobs-in", "jobs-in-upgrade"),
        ("stream?key=jobs-in-upgrade", "77-1"),
        ("cluster", "3 of 3"),
        (GROUP_PAGE, "77-1"),
    ] {
        wait_for_page(&cluster, page, text);
    }
}
