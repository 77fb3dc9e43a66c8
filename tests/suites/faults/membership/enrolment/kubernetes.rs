//! Nodes that keep their record in a ConfigMap and read their zones from Nodes, against a mock of the
//! API of Kubernetes on loopback.

use std::sync::{Arc, Mutex, MutexGuard};

use anyhow::{Context, Result};
use base::Clock;
use serde_json::{Value, json};
use tests::timeouts::HANG_LIMIT;
use tests::wait;
use tls::{Authority, Credentials, Policy, Protocol, Subject, Validity};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::pods::{Pods, list, text};

const MAP: &str = "/api/v1/namespaces/team/configmaps/formed";

/// What the API has and allows.
#[derive(Default)]
struct Objects {
    /// The data of the ConfigMap; `None` if that does not exist.
    data: Option<Value>,
    may_patch: bool,
    is_down: bool,
}

/// The mock. Its thread ends with the test's process.
struct Api(Arc<Mutex<Objects>>);

impl Api {
    /// Starts it, and gives the pods its address and a service account.
    fn start(pods: &mut Pods) -> Self {
        let validity = Validity { now_ms: base::SystemClock.wall_ms(), days: 1 };
        let root = Authority::create(validity).unwrap();
        let subject = Subject::Server { host: "127.0.0.1", shared_names: &[] };
        let own = Authority::open(&root).unwrap().issue(subject, validity).unwrap();
        let policy = Policy::Required(Credentials::new(own, None, None).unwrap());
        pods.write("ca.crt", std::str::from_utf8(&root.certificate).unwrap());
        pods.write("token", "the-token");
        pods.write("namespace", "team");

        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        pods.variables.extend([
            ("KUBERNETES_SERVICE_HOST", "127.0.0.1".to_owned()),
            ("KUBERNETES_SERVICE_PORT", listener.local_addr().unwrap().port().to_string()),
            ("WEIR_KUBERNETES__ACCOUNT_DIR", ".".to_owned()),
            ("WEIR_ENROLMENT__RECORD_FILE", String::new()),
            ("WEIR_ENROLMENT__RECORD_CONFIG_MAP", "formed".to_owned()),
        ]);
        let objects = Arc::<Mutex<Objects>>::default();
        let shared = objects.clone();
        let serve = async move {
            let listener = TcpListener::from_std(listener).unwrap();
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(exchange(socket, policy.clone(), shared.clone()));
            }
        };
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        std::thread::spawn(move || runtime.block_on(serve));
        Self(objects)
    }

    fn objects(&self) -> MutexGuard<'_, Objects> {
        self.0.lock().unwrap()
    }
}

async fn exchange(socket: TcpStream, policy: Policy, objects: Arc<Mutex<Objects>>) -> Result<()> {
    let mut stream = BufReader::new(policy.accept(socket, Protocol::Http).await?);
    let mut head = String::new();
    while stream.read_line(&mut head).await? > "\r\n".len() {}
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.unwrap_or("0").parse()?];
    stream.read_exact(&mut body).await?;
    let (code, object) = answer(&mut objects.lock().unwrap(), &head, &body)?;
    let body = object.to_string();
    let response = format!("HTTP/1.1 {code} X\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.write_all(response.as_bytes()).await?;
    Ok(stream.shutdown().await?)
}

fn answer(objects: &mut Objects, head: &str, body: &[u8]) -> Result<(u16, Value)> {
    let refused = |code, message: &str| Ok((code, json!({"kind": "Status", "message": message})));
    let (method, rest) = head.split_once(' ').context("no method")?;
    let (path, _) = rest.split_once(' ').context("no path")?;
    if objects.is_down {
        return refused(503, "down");
    }
    if !head.contains("authorization: Bearer the-token\r\n") {
        return refused(401, "no token");
    }
    if let ("GET", Some(machine)) = (method, path.strip_prefix("/api/v1/nodes/")) {
        let labels = json!({"topology.kubernetes.io/zone": format!("zone-of-{machine}")});
        return Ok((200, json!({"kind": "Node", "metadata": {"labels": labels}})));
    }
    let Some(data) = objects.data.as_mut().filter(|_| path == MAP) else {
        return refused(404, "no such map");
    };
    match method {
        "GET" => {}
        "PATCH" if objects.may_patch && head.contains("application/merge-patch+json") => {
            *data = serde_json::from_slice::<Value>(body)?["data"].take();
        }
        _ => return refused(403, "may not patch"),
    }
    Ok((200, json!({"kind": "ConfigMap", "data": data})))
}

fn start(pods: &mut Pods, pod: u8) {
    let machine = format!("m{pod}");
    pods.start_with(pod, &[("WEIR_KUBERNETES__NODE", &machine), ("WEIR_NODE__ZONE", "")]);
}

fn wait_for_zones(pods: &Pods) -> Value {
    pods.wait_for_status("the zones", |status| {
        let zones = list(&status["nodes"]).map(|node| node["zone"].as_str());
        status["ready"] == true && zones.eq(["zone-of-m1", "zone-of-m2", "zone-of-m3"].map(Some))
    })
}

#[test]
fn no_client_is_served_before_the_config_map_has_the_cluster_and_no_restart_needs_the_api() {
    let mut pods = Pods::new();
    let api = Api::start(&mut pods);
    (1..=3).for_each(|pod| start(&mut pods, pod));
    pods.wait_until_waiting(1, "no such map");
    api.objects().data = Some(Value::Null);
    for pod in 1..=3 {
        pods.wait_until_waiting(pod, "may not patch");
        assert!(pods.client(pod).is_err());
    }
    api.objects().may_patch = true;
    let record = Some(json!({"cluster-id": text(&wait_for_zones(&pods)["cluster"])}));
    assert_eq!(api.objects().data, record);

    api.objects().is_down = true;
    (1..=3).for_each(|pod| start(&mut pods, pod));
    pods.wait_for_members(&[(1, 1), (2, 2), (3, 3)]);
    wait_for_zones(&pods);

    // A deployment tool replaces the ConfigMap by its empty manifest.
    *api.objects() = Objects { data: Some(Value::Null), may_patch: true, is_down: false };
    start(&mut pods, 1);
    wait::until_true("the record to be back", HANG_LIMIT, || api.objects().data == record).unwrap();

    (1..=3).for_each(|pod| pods.lose_volume(pod));
    (1..=3).for_each(|pod| start(&mut pods, pod));
    (1..=3).for_each(|pod| pods.wait_until_waiting(pod, "kubectl patch configmap formed"));
}
