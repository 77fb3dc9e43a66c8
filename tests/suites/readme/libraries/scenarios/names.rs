//! `Names`: a hosts file that only one driver sees, in a mount namespace of its own.

use std::fs;
use std::process::Command;

const MOUNTS: &str = r#"mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/resolv.conf" /etc/resolv.conf && exec "$@""#;

pub(super) struct Names {
    dir: tempfile::TempDir,
    /// The address of a node that has no majority.
    pub(super) cut_off_node: String,
}

impl Names {
    pub(super) fn new(cut_off_node: String) -> Self {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("hosts"), "").unwrap();
        // No question leaves this machine.
        fs::write(dir.path().join("resolv.conf"), "nameserver 127.0.0.1\n").unwrap();
        Self { dir, cut_off_node }
    }

    /// Replaces the addresses of a name.
    pub(super) fn set(&self, name: &str, hosts: impl Iterator<Item = String>) {
        let path = self.dir.path().join("hosts");
        let text = fs::read_to_string(&path).unwrap();
        let others = text.lines().filter(|line| !line.ends_with(name)).map(str::to_owned);
        let lines = others.chain(hosts.map(|host| format!("{host} {name}")));
        fs::write(path, String::from_iter(lines.map(|line| line + "\n"))).unwrap();
    }

    /// The same command, with these names and without a proxy.
    pub(super) fn known_to(&self, command: &Command) -> Command {
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "sh", "-c", MOUNTS]).arg(self.dir.path());
        unshare.arg(command.get_program()).args(command.get_args());
        unshare.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
        unshare.env("RESOLV_MULTI", "on");
        for name in ["grpc_proxy", "https_proxy", "http_proxy"] {
            unshare.env_remove(name);
        }
        unshare
    }
}
