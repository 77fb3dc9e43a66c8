//! Stands in for a container runtime: runs `weir` with a pod's variables, volumes and user, on a
//! read-only root, in a network namespace. It applies no resource limits and no seccomp profile.

use std::collections::BTreeMap;
use std::fs::Permissions;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use tests::cluster::weir;

use super::control_plane::{API_PORT, Api, items, text};

/// The program under test is not static, unlike that of the image. The last is in the image, too.
const FROM_MACHINE: [&str; 4] =
    ["/lib", "/lib64", "/usr/lib", "/etc/ssl/certs/ca-certificates.crt"];

pub(super) struct Container {
    root: PathBuf,
    /// The command that enters the pod's network namespace.
    network: Vec<String>,
    /// Shell commands, for a mount namespace of each process.
    mounts: Vec<String>,
    variables: BTreeMap<String, String>,
    user: [String; 2],
}

impl Container {
    /// Prepares the pod's only container in the directory `root`.
    pub(super) fn new(
        api: &Api,
        pod: &Value,
        root: PathBuf,
        network: Vec<String>,
        hosts: &Path,
    ) -> Self {
        let spec = &pod["spec"]["containers"][0];
        let security = &pod["spec"]["securityContext"];
        let user = [
            format!("--userspec={}:{}", security["runAsUser"], security["runAsGroup"]),
            format!("--groups={}", security["fsGroup"]),
        ];
        let variables = variables(api, pod);
        let mut container = Self { root, network, mounts: Vec::new(), variables, user };
        container.write("/etc/nsswitch.conf", b"hosts: files\n", 0o644);
        container.bind(&container.root.clone(), "/", "rw");
        container.bind(hosts, "/etc/hosts", "ro");
        container.bind(&weir().unwrap(), "/weir", "ro");
        container.bind(Path::new("/proc"), "/proc", "rw");
        for path in FROM_MACHINE.into_iter().filter(|it| Path::new(it).exists()) {
            container.bind(Path::new(path), path, "ro");
        }
        for mount in items(&spec["volumeMounts"]) {
            container.add_volume(api, pod, mount);
        }
        assert_eq!(spec["securityContext"]["readOnlyRootFilesystem"], true);
        container.mounts.push(format!("mount -o remount,bind,ro '{}'", container.root.display()));
        container
    }

    /// A process in the container. It keeps the id of the command's process.
    pub(super) fn command<'a>(&self, words: impl IntoIterator<Item = &'a str>) -> Command {
        let script = format!("{}; exec \"$@\"", self.mounts.join("; "));
        let mut command = Command::new(&self.network[0]);
        command.args(&self.network[1..]).args(["unshare", "--mount", "sh", "-ec", &script, "sh"]);
        command.args(["env", "-i"]);
        command.args(self.variables.iter().map(|(name, value)| format!("{name}={value}")));
        command.arg("/usr/sbin/chroot").args(&self.user).arg(&self.root).args(words);
        command
    }

    fn inside(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    fn write(&self, path: &str, content: &[u8], mode: u32) -> PathBuf {
        let path = self.inside(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, content).unwrap();
        std::fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
        path
    }

    fn bind(&mut self, source: &Path, path: &str, access: &str) {
        let target = self.inside(path);
        if source.is_dir() {
            std::fs::create_dir_all(&target).unwrap()
        } else {
            drop(self.write(path, b"", 0o644))
        }
        let paths = format!("'{}' '{}'", source.display(), target.display());
        self.mounts.push(format!("mount --bind -o {access} {paths}"));
    }

    /// Volumes belong to root, and to the pod's `fsGroup`.
    fn add_volume(&mut self, api: &Api, pod: &Value, mount: &Value) {
        let at = text(&mount["mountPath"]);
        let volumes = items(&pod["spec"]["volumes"]);
        let volume = volumes.iter().find(|it| it["name"] == mount["name"]).unwrap();
        let number = |value: &Value| u32::try_from(value.as_u64().unwrap()).unwrap();
        let group = Some(number(&pod["spec"]["securityContext"]["fsGroup"]));
        let claim = volume["persistentVolumeClaim"]["claimName"].as_str();
        if claim.is_some() || volume["emptyDir"].is_object() {
            let dir = claim.map_or_else(|| self.inside(at), |claim| claimed_dir(api, claim));
            std::fs::create_dir_all(&dir).unwrap();
            chown(&dir, None, group).unwrap();
            std::fs::set_permissions(&dir, Permissions::from_mode(0o2775)).unwrap();
            return self.bind(&dir, at, "rw");
        }
        let (kind, source) = volume.as_object().unwrap().iter().find(|it| it.0 != "name").unwrap();
        for (name, content) in files(api, pod, kind, source) {
            let path =
                self.write(&format!("{at}/{name}"), &content, number(&source["defaultMode"]));
            chown(path, None, group).unwrap();
        }
    }
}

/// The directory of the volume that is bound to a claim.
pub(super) fn claimed_dir(api: &Api, claim: &str) -> PathBuf {
    let claim = api.get(&format!("persistentvolumeclaims/{claim}")).unwrap();
    let volume = format!("/api/v1/persistentvolumes/{}", text(&claim["spec"]["volumeName"]));
    text(&api.get(&volume).unwrap()["spec"]["hostPath"]["path"]).into()
}

pub(super) fn secret(api: &Api, name: &str) -> BTreeMap<String, Vec<u8>> {
    let secret = api.get(&format!("secrets/{name}")).unwrap();
    let data = secret["data"].as_object().unwrap().iter();
    data.map(|(key, value)| (key.clone(), BASE64_STANDARD.decode(text(value)).unwrap())).collect()
}

/// The files of a volume's source, by name.
fn files(api: &Api, pod: &Value, kind: &str, source: &Value) -> BTreeMap<String, Vec<u8>> {
    let listed = items(&source["items"]);
    let selected = |all: BTreeMap<String, Vec<u8>>| {
        let file = |it: &Value| (text(&it["path"]).to_owned(), all[text(&it["key"])].clone());
        if listed.is_empty() { all.clone() } else { listed.iter().map(file).collect() }
    };
    match kind {
        "secret" => selected(secret(api, text(&source["secretName"]))),
        "configMap" => {
            let map = api.get(&format!("configmaps/{}", text(&source["name"]))).unwrap();
            let data = map["data"].as_object().unwrap().iter();
            selected(data.map(|(key, value)| (key.clone(), text(value).into())).collect())
        }
        "downwardAPI" => {
            listed.iter().map(|it| (text(&it["path"]).to_owned(), field(pod, it).into())).collect()
        }
        "serviceAccountToken" => {
            let account = text(&pod["spec"]["serviceAccountName"]);
            let issued = api.create(&format!("serviceaccounts/{account}/token"), &json!({}));
            [(text(&source["path"]).to_owned(), text(&issued["status"]["token"]).into())].into()
        }
        "projected" => {
            let sources = items(&source["sources"]).iter().flat_map(|it| it.as_object().unwrap());
            sources.flat_map(|(kind, source)| files(api, pod, kind, source)).collect()
        }
        _ => panic!("volumes of the kind {kind} are not supported"),
    }
}

/// The pod's field that a `fieldRef` names. An absent label is empty.
fn field(pod: &Value, reference: &Value) -> String {
    let path = text(&reference["fieldRef"]["fieldPath"]);
    match path.strip_prefix("metadata.labels['").and_then(|it| it.strip_suffix("']")) {
        Some(label) => pod["metadata"]["labels"][label].as_str().unwrap_or_default().to_owned(),
        None => text(path.split('.').fold(pod, |value, key| &value[key])).to_owned(),
    }
}

fn variables(api: &Api, pod: &Value) -> BTreeMap<String, String> {
    let spec = &pod["spec"]["containers"][0];
    let mut all = BTreeMap::from([
        ("KUBERNETES_SERVICE_HOST".to_owned(), api.host.clone()),
        ("KUBERNETES_SERVICE_PORT".to_owned(), API_PORT.to_owned()),
    ]);
    for variable in items(&spec["env"]) {
        let value = match variable["value"].as_str() {
            Some(value) => all.iter().fold(value.to_owned(), |value, (name, earlier)| {
                value.replace(&format!("$({name})"), earlier)
            }),
            None => field(pod, &variable["valueFrom"]),
        };
        all.insert(text(&variable["name"]).to_owned(), value);
    }
    all
}
