//! The chart's installation, with real nodes under Kubernetes's own controllers. The other tasks of the
//! manual are in `long`.

use std::collections::BTreeSet;

use anyhow::ensure;
use tests::client::Client;

use super::control_plane::{ZONES, items};
use super::helm::NAMESPACE;
use super::release::Release;

#[test]
#[ignore = "needs root and Kubernetes's control plane"]
fn an_installation_without_values_forms_in_three_zones() {
    let Some(mut release) = Release::prepare() else { return };
    release.roll_out("");
    let status = release.wait_members(&[1, 2, 3]);
    let zones = items(&status["nodes"]).iter().filter_map(|it| it["zone"].as_str());
    assert_eq!(zones.collect::<BTreeSet<_>>(), ZONES.into(), "{status}");
    let mut stranger = Client::open(&format!("{}:6379", release.kubelet.pods["weir-0"].host()));
    assert!(stranger.as_mut().unwrap().text("XLEN orders").contains("NOAUTH"));
    let budget = format!("/apis/policy/v1/namespaces/{NAMESPACE}/poddisruptionbudgets/weir");
    release.wait("the budget to allow one eviction", |release| {
        ensure!(release.api.get(&budget)?["status"]["disruptionsAllowed"] == 1);
        Ok(())
    });
}
