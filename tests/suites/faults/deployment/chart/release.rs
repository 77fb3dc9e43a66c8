//! The release `weir` in a Kubernetes of the test's own, as its operator and its clients see it.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::Value;
use tempfile::TempDir;
use tests::client::Client;
use tests::machine::namespaces::Namespaces;
use tests::skips::skip;
use tests::wait::{pause, until_with_pause};
use tests::workers::Workers;

use super::container::secret;
use super::control_plane::{Api, ControlPlane, POLL_INTERVAL, WAIT, items, text};
use super::helm::{Helm, NAMESPACE, chart, output};
use super::kubelet::{ADDRESSES_COUNT, Kubelet};

const APPEND_INTERVAL: Duration = Duration::from_millis(20);

/// Its fields are dropped in this order: processes before their network and their files.
pub(super) struct Release {
    pub(super) kubelet: Kubelet,
    pub(super) api: Api,
    pub(super) helm: Helm,
    /// The RESP addresses to which the Service for clients leads.
    endpoints: Arc<Mutex<Vec<String>>>,
    _control_plane: ControlPlane,
    pub(super) network: Namespaces,
    _dir: TempDir,
}

impl Release {
    /// Starts Kubernetes, and installs nothing yet. `None` after a reported skip.
    pub(super) fn prepare() -> Option<Self> {
        let helm = Helm::find()?;
        let network = Namespaces::make(1 + ADDRESSES_COUNT)
            .inspect_err(|why| skip(&format!("nodes from the Helm chart: {why}")))
            .ok()?;
        let dir = tempfile::tempdir().unwrap();
        let control_plane = ControlPlane::start(&network, dir.path(), &helm.kubeconfig())?;
        let api = control_plane.api.clone();
        Some(Self {
            kubelet: Kubelet::new(api.clone(), &network, dir.path()),
            api,
            helm,
            endpoints: Arc::default(),
            _control_plane: control_plane,
            network,
            _dir: dir,
        })
    }

    /// Installs or upgrades, and keeps earlier settings. Returns the chart's notes.
    pub(super) fn apply(&self, settings: &str) -> Result<String> {
        self.helm
            .run(&["upgrade", "--install", "--reset-then-reuse-values", "weir", &chart()], settings)
    }

    /// Lets the kubelet work until `check` succeeds.
    #[track_caller]
    pub(super) fn wait<T>(&mut self, what: &str, mut check: impl FnMut(&Self) -> Result<T>) -> T {
        let found = until_with_pause(POLL_INTERVAL, what, WAIT, || {
            self.kubelet.sync();
            if let Ok(service) = self.api.get("services/weir") {
                let pods = self.kubelet.pods.values().filter(|it| it.is_behind(&service));
                *self.endpoints.lock().unwrap() =
                    pods.map(|it| format!("{}:6379", it.host())).collect();
            }
            check(self)
        });
        found.unwrap_or_else(|error| panic!("{error}\n{}", self.describe()))
    }

    fn describe(&self) -> String {
        let mut all = String::new();
        for event in items(&self.api.get("events?fieldSelector=type=Warning").unwrap()["items"]) {
            writeln!(all, "{}", event["message"]).unwrap();
        }
        for (name, pod) in &self.kubelet.pods {
            writeln!(all, "== {name}\n{}", pod.process.output()).unwrap();
        }
        all
    }

    /// As `kubectl rollout status`.
    pub(super) fn check_rolled_out(&self) -> Result<()> {
        let set =
            self.api.get(&format!("/apis/apps/v1/namespaces/{NAMESPACE}/statefulsets/weir"))?;
        let status = &set["status"];
        let counts = ["replicas", "updatedReplicas", "availableReplicas"];
        ensure!(status["observedGeneration"] == set["metadata"]["generation"], "{status}");
        ensure!(counts.iter().all(|it| status[it] == set["spec"]["replicas"]), "{status}");
        ensure!(self.kubelet.pods.values().all(|it| it.is_ready && !it.is_deleted()), "{status}");
        Ok(())
    }

    #[track_caller]
    pub(super) fn roll_out(&mut self, settings: &str) {
        self.apply(settings).unwrap();
        self.wait("the rollout", Self::check_rolled_out);
    }

    /// As `kubectl exec weir-0 -- /weir LINE`.
    pub(super) fn command(&self, line: &str) -> Command {
        self.kubelet.pods["weir-0"].container.command(["/weir"].into_iter().chain(line.split(' ')))
    }

    pub(super) fn exec(&self, line: &str) -> Result<String> {
        output(&mut self.command(line))
    }

    /// Waits until `weir status` lists exactly the nodes `ids`, and no problem.
    #[track_caller]
    pub(super) fn wait_members(&mut self, ids: &[u64]) -> Value {
        self.wait("the members", |release| {
            release.check_rolled_out()?;
            let status: Value = serde_json::from_str(&release.exec("status --json")?)?;
            let listed = items(&status["nodes"]).iter().filter_map(|it| it["id"].as_u64());
            ensure!(listed.eq(ids.iter().copied()), "{status}");
            ensure!(items(&status["problems"]).is_empty(), "{status}");
            Ok(status)
        })
    }

    /// The ids of the pods, which change when they are created anew.
    pub(super) fn uids(&self) -> BTreeSet<String> {
        self.kubelet.pods.values().map(|it| text(&it.object["metadata"]["uid"]).into()).collect()
    }

    /// Starts a client that appends numbers to a stream through the Service.
    pub(super) fn produce(&self) -> Producer {
        let password = secret(&self.api, "weir-password").remove("password").unwrap();
        let log = Arc::<Mutex<Log>>::default();
        let client = ServiceClient { endpoints: self.endpoints.clone(), password };
        let work = {
            let log = log.clone();
            let client = client.clone();
            move |stop: &AtomicBool| client.append_until(stop, &log)
        };
        Producer { workers: Workers::spawn([work]), client, log }
    }
}

#[derive(Default)]
struct Log {
    acknowledged: Vec<u64>,
    refusals: Vec<String>,
}

#[derive(Clone)]
struct ServiceClient {
    endpoints: Arc<Mutex<Vec<String>>>,
    password: Vec<u8>,
}

impl ServiceClient {
    /// Takes the last pod, which is the first to be restarted or removed.
    fn connect(&self) -> Option<Client> {
        let address = self.endpoints.lock().unwrap().last()?.clone();
        let mut client = Client::open(&address).ok()?;
        client.call(&[&b"AUTH"[..], &self.password]).ok()?;
        Some(client)
    }

    fn append_until(&self, stop: &AtomicBool, log: &Mutex<Log>) {
        let mut connection = None;
        for number in (0..).take_while(|_| !stop.load(Ordering::Relaxed)) {
            pause(APPEND_INTERVAL);
            let Some(mut client) = connection.take().or_else(|| self.connect()) else { continue };
            let request = ["XADD", "orders", "*", "number", &number.to_string()];
            let Ok(reply) = client.call(&request) else { continue };
            match reply.as_error() {
                None => log.lock().unwrap().acknowledged.push(number),
                Some(error) => log.lock().unwrap().refusals.push(error.to_string()),
            }
            connection = Some(client);
        }
    }
}

pub(super) struct Producer {
    workers: Workers<()>,
    client: ServiceClient,
    log: Arc<Mutex<Log>>,
}

impl Producer {
    #[track_caller]
    pub(super) fn wait_more(&self, release: &mut Release) {
        let count = || self.log.lock().unwrap().acknowledged.len();
        let goal = count() + 20;
        release.wait("more appends", |_| {
            ensure!(count() >= goal, "{} of {goal}", count());
            Ok(())
        });
    }

    /// Checks that no append was refused, and that each acknowledged one is there once and in order.
    pub(super) fn finish(self, release: &mut Release) {
        self.wait_more(release);
        self.workers.finish().unwrap();
        let reply = self.client.connect().unwrap().ask("XRANGE orders - +").to_string();
        let values = reply.split("'number', '").skip(1).filter_map(|it| it.split_once('\''));
        let found: Vec<u64> = values.map(|(number, _)| number.parse().unwrap()).collect();
        let log = self.log.lock().unwrap();
        assert_eq!(log.refusals, [""; 0]);
        assert!(found.is_sorted_by(|one, next| one < next), "{found:?}");
        let lost = log.acknowledged.iter().filter(|it| found.binary_search(it).is_err());
        assert_eq!(lost.collect::<Vec<_>>(), [&0; 0]);
    }
}
