//! Stands in for the kubelets and for DNS: starts the pods that the scheduler has placed, probes and
//! restarts them, runs their hooks, and reports to the API. It acts only within [`Kubelet::sync`].

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use base::{Clock, SystemClock};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tests::machine::namespaces::Namespaces;
use tests::program::Program;
use tests::wait::now;
use tls::Connector;

use super::container::Container;
use super::control_plane::{Api, http, items, text};
use super::helm::NAMESPACE;

/// The network namespaces for pods. A new pod gets the one that has been free for longest, so a node
/// returns with another address.
pub(super) const ADDRESSES_COUNT: usize = 6;

pub(super) struct Kubelet {
    api: Api,
    dir: PathBuf,
    free_networks: VecDeque<Network>,
    pub(super) pods: BTreeMap<String, Pod>,
    /// The names of pods whose process is not started again after it has ended.
    pub(super) held_down: BTreeSet<String>,
    /// For probes by HTTPS.
    pub(super) tls: Option<Connector>,
}

struct Network {
    host: String,
    wrapper: Vec<String>,
}

pub(super) struct Pod {
    pub(super) object: Value,
    pub(super) container: Container,
    pub(super) process: Program,
    /// The `preStop` hook, once the pod is deleted.
    pub(super) hook: Option<Program>,
    pub(super) is_ready: bool,
    pub(super) restarts: u32,
    network: Network,
    is_signalled: bool,
    liveness: Probe,
    readiness: Probe,
}

#[derive(Default)]
struct Probe {
    due: Duration,
    failures: u64,
}

impl Kubelet {
    /// The first of the namespaces is left to the control plane.
    pub(super) fn new(api: Api, network: &Namespaces, dir: &Path) -> Self {
        let of = |index| Network { host: network.host(index), wrapper: network.wrapper(index) };
        Self {
            api,
            dir: dir.to_owned(),
            free_networks: (1..=ADDRESSES_COUNT).map(of).collect(),
            pods: BTreeMap::new(),
            held_down: BTreeSet::new(),
            tls: None,
        }
    }

    pub(super) fn sync(&mut self) {
        // First, so that a pod starts before its name is known.
        self.publish_names();
        for object in items(&self.api.get("pods").unwrap()["items"]) {
            let name = text(&object["metadata"]["name"]).to_owned();
            let is_new =
                object["spec"]["nodeName"].is_string() && object["status"]["phase"] == "Pending";
            let pod = self.pods.remove(&name).or_else(|| is_new.then(|| self.start(object)));
            let Some(mut pod) = pod else { continue };
            pod.object = object.clone();
            if self.tend(&name, &mut pod) {
                drop(self.pods.insert(name, pod))
            } else {
                self.free_networks.push_back(pod.network)
            }
        }
    }

    /// Writes the file that all pods have as `/etc/hosts`, by the rules of headless Services.
    fn publish_names(&self) {
        let services = self.api.get("services").unwrap();
        let headless =
            items(&services["items"]).iter().filter(|it| it["spec"]["clusterIP"] == "None");
        let mut hosts = "127.0.0.1 localhost\n".to_owned();
        for service in headless {
            let domain = text(&service["metadata"]["name"]);
            for (name, pod) in self.pods.iter().filter(|(_, pod)| pod.is_behind(service)) {
                if pod.object["spec"]["subdomain"] == domain {
                    let host = pod.host();
                    writeln!(hosts, "{host} {name}.{domain}.{NAMESPACE}.svc.cluster.local")
                        .unwrap();
                }
            }
        }
        let path = self.dir.join("hosts");
        if std::fs::read_to_string(&path).ok().as_ref() != Some(&hosts) {
            std::fs::write(path, hosts).unwrap();
        }
    }

    fn start(&mut self, object: &Value) -> Pod {
        let network = self.free_networks.pop_front().unwrap();
        let uid = text(&object["metadata"]["uid"]);
        let wrapper = network.wrapper.clone();
        let hosts = self.dir.join("hosts");
        let container = Container::new(&self.api, object, self.dir.join(uid), wrapper, &hosts);
        let pod = Pod {
            process: self.run_main(object, &container),
            object: object.clone(),
            container,
            hook: None,
            is_ready: false,
            restarts: 0,
            network,
            is_signalled: false,
            liveness: Probe::default(),
            readiness: Probe::default(),
        };
        self.report(&pod, "Running");
        pod
    }

    fn run_main(&self, object: &Value, container: &Container) -> Program {
        let spec = &object["spec"]["containers"][0];
        let words = items(&spec["command"]).iter().chain(items(&spec["args"])).map(text);
        let log = format!("{}.log", text(&object["metadata"]["name"]));
        Program::start(container.command(words), self.dir.join(log))
    }

    /// Returns false once the pod has ended for good.
    fn tend(&self, name: &str, pod: &mut Pod) -> bool {
        let was_ready = pod.is_ready;
        let exit = pod.process.child.try_wait().unwrap();
        match exit {
            Some(_) if pod.is_deleted() => {
                let at_once = json!({"gracePeriodSeconds": 0});
                self.api.send("DELETE", &format!("pods/{name}"), &at_once).unwrap();
                return false;
            }
            Some(exit) if pod.object["spec"]["restartPolicy"] == "Never" => {
                assert!(exit.success(), "{name}: {}", pod.process.output());
                self.report(pod, "Succeeded");
                return false;
            }
            Some(_) if self.held_down.contains(name) => pod.is_ready = false,
            Some(exit) => {
                assert!(exit.code().is_none_or(|it| it == 0), "{name}: {}", pod.process.output());
                pod.process = self.run_main(&pod.object, &pod.container);
                pod.restarts += 1;
                pod.is_ready = false;
            }
            None if pod.is_deleted() => self.stop(name, pod),
            None => self.probe(name, pod),
        }
        if pod.is_ready != was_ready {
            self.report(pod, "Running");
        }
        true
    }

    /// Runs the hook, and then sends SIGTERM.
    fn stop(&self, name: &str, pod: &mut Pod) {
        let hook = &pod.object["spec"]["containers"][0]["lifecycle"]["preStop"]["exec"]["command"];
        if hook.is_array() {
            let hook = pod.hook.get_or_insert_with(|| {
                let command = pod.container.command(items(hook).iter().map(text));
                Program::start(command, self.dir.join(format!("{name}-hook.log")))
            });
            let Some(exit) = hook.child.try_wait().unwrap() else { return };
            let has_waited = hook.output().starts_with("waiting");
            assert!(exit.success() || has_waited, "the hook of {name}: {}", hook.output());
        }
        if !std::mem::replace(&mut pod.is_signalled, true) {
            kill_process(Pid::from_child(&pod.process.child), Signal::TERM).unwrap();
        }
    }

    fn probe(&self, name: &str, pod: &mut Pod) {
        let spec = &pod.object["spec"]["containers"][0];
        let verdict = |probe: &mut Probe, kind: &str| {
            probe.verdict(spec, &spec[kind], &pod.network.host, self.tls.as_ref())
        };
        let is_dead = verdict(&mut pod.liveness, "livenessProbe") == Some(false);
        assert!(!is_dead, "{name} would be killed: {}", pod.process.output());
        pod.is_ready = verdict(&mut pod.readiness, "readinessProbe").unwrap_or(pod.is_ready);
    }

    fn report(&self, pod: &Pod, phase: &str) {
        let time = UNIX_EPOCH + Duration::from_millis(SystemClock.wall_ms());
        let ready = json!({
            "type": "Ready",
            "status": if pod.is_ready { "True" } else { "False" },
            "lastTransitionTime": humantime::format_rfc3339_seconds(time).to_string(),
        });
        let status = json!({"status": {"phase": phase, "conditions": [ready]}});
        let path = format!("pods/{}/status", text(&pod.object["metadata"]["name"]));
        self.api.send("PATCH", &path, &status).unwrap();
    }
}

impl Pod {
    pub(super) fn host(&self) -> &str {
        &self.network.host
    }

    pub(super) fn is_deleted(&self) -> bool {
        self.object["metadata"]["deletionTimestamp"].is_string()
    }

    /// Whether a Service leads to this pod.
    pub(super) fn is_behind(&self, service: &Value) -> bool {
        let mut selector = service["spec"]["selector"].as_object().unwrap().iter();
        let is_serving = self.is_ready && !self.is_deleted();
        selector.all(|(label, value)| self.object["metadata"]["labels"][label] == *value)
            && (is_serving || service["spec"]["publishNotReadyAddresses"] == true)
    }
}

impl Probe {
    /// Sends the probe if it is due. `None` until it passes, or has failed often enough.
    fn verdict(
        &mut self,
        container: &Value,
        spec: &Value,
        host: &str,
        tls: Option<&Connector>,
    ) -> Option<bool> {
        if spec.is_null() || now() < self.due {
            return None;
        }
        let number = |key: &str| spec[key].as_u64().unwrap();
        self.due = now() + Duration::from_secs(number("periodSeconds"));
        let get = &spec["httpGet"];
        let port = items(&container["ports"]).iter().find(|it| it["name"] == get["port"]).unwrap();
        let address = format!("{host}:{}", port["containerPort"]);
        let request = format!("GET {} HTTP/1.0\r\n\r\n", text(&get["path"]));
        let tls = (get["scheme"] == "HTTPS").then(|| tls.unwrap());
        let limit = Duration::from_secs(number("timeoutSeconds"));
        let has_passed = http(tls, &address, &request, limit).is_ok();
        self.failures = if has_passed { 0 } else { self.failures + 1 };
        (has_passed || self.failures >= number("failureThreshold")).then_some(has_passed)
    }
}
