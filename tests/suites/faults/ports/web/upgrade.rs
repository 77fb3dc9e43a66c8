//! The console during an upgrade: it asks older nodes nothing that they don't know, and says what waits.

use anyhow::ensure;
use tests::cluster::{Cluster, edit, weir};
use tests::timeouts::HANG_LIMIT;
use tests::{test_size, wait};

use super::{ENABLED, curl};
use crate::versions::released::{SECOND, Stored};
use crate::versions::upgrade::{finish, restart_as};

const GROUP_PAGE: &str = "group?key=jobs-in-upgrade&group=g";
const ADVICE: &str = "weir upgrade finish";

/// Waits until a page of the first node has `text`, and returns that page.
fn wait_for_page(cluster: &Cluster, page: &str, text: &str) -> String {
    let url = format!("http://{}/{page}", cluster.nodes[0].http());
    let found = wait::until(&format!("{text:?} at {url}"), HANG_LIMIT, || {
        let (code, html) = curl(&[&url]);
        ensure!(code == 200 && html.contains(text), "{code}: {html}");
        Ok(html)
    });
    found.unwrap()
}

#[test]
#[ignore = "needs curl, Python and libfaketime"]
fn the_console_opens_during_an_upgrade_and_is_complete_after_it() {
    let stored = Stored::unpack(SECOND);
    let mut cluster = stored.cluster();
    edit(&cluster.nodes[0].file, |text| format!("{text}{ENABLED}")).unwrap();
    let released = test_size::is_long().then(|| SECOND.program());
    if let Some(program) = &released {
        cluster.nodes[1..].iter_mut().for_each(|node| node.set_program(program.clone()));
    }
    cluster.start_all().unwrap();
    let mut client = cluster.client(0);
    client.ask("XGROUP CREATE jobs-in-upgrade g 0 MKSTREAM");
    client.ask("XADD jobs-in-upgrade 77-1 f v");
    client.ask("XREADGROUP GROUP g ann STREAMS jobs-in-upgrade >");

    wait_for_page(&cluster, "", ADVICE);
    wait_for_page(&cluster, "streams?prefix=jobs-in", "jobs-in-upgrade");
    wait_for_page(&cluster, "stream?key=jobs-in-upgrade", "77-1");
    wait_for_page(&cluster, "defaults", "None.");
    wait_for_page(&cluster, "scheduled?key=jobs-in-upgrade", ADVICE);
    wait_for_page(&cluster, "cluster", "3 of 3");
    assert!(!wait_for_page(&cluster, GROUP_PAGE, ADVICE).contains("77-1"));

    if released.is_some() {
        (1..3).for_each(|index| restart_as(&mut cluster, index, &weir().unwrap()));
    }
    let (done, said) = finish(&cluster);
    assert!(done, "{said}");
    assert!(!wait_for_page(&cluster, GROUP_PAGE, "77-1").contains(ADVICE));
    assert!(!wait_for_page(&cluster, "", "Overview").contains(ADVICE));
}
