//! Runs helm on the chart, without the user's variables, settings and clusters.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Result, ensure};
use tempfile::TempDir;
use tests::skips::skip;

pub(super) const NAMESPACE: &str = "shop";

/// A program of Kubernetes that `tests/runner/tools.sh` has installed. Reports a skip if it is missing.
pub(super) fn tool(name: &str) -> Option<PathBuf> {
    let dir = std::env::var_os("WEIR_TEST_KUBERNETES").map_or_else(
        || Path::new(&std::env::var_os("HOME").unwrap()).join(".cache/weir/kubernetes/bin"),
        PathBuf::from,
    );
    let path = Some(dir.join(name)).filter(|it| it.exists());
    if path.is_none() {
        skip(&format!("the Helm chart: {name} is missing; `scripts/test tools` needs micromamba"));
    }
    path
}

pub(super) fn chart() -> String {
    format!("{}/../cluster-config/helm", env!("CARGO_MANIFEST_DIR"))
}

/// The output of a command, or its error output if it fails.
pub(super) fn output(command: &mut Command) -> Result<String> {
    let output = command.output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?)
}

pub(super) struct Helm {
    program: PathBuf,
    home: TempDir,
}

impl Helm {
    /// It knows no cluster until one is written to [`Helm::kubeconfig`].
    pub(super) fn find() -> Option<Self> {
        Some(Self { program: tool("helm")?, home: tempfile::tempdir().unwrap() })
    }

    pub(super) fn kubeconfig(&self) -> PathBuf {
        self.home.path().join("kubeconfig")
    }

    /// `settings` are the arguments of `--set`, separated by white space.
    pub(super) fn run(&self, args: &[&str], settings: &str) -> Result<String> {
        let mut command = Command::new(&self.program);
        command.env_clear().env("HOME", self.home.path()).env("KUBECONFIG", self.kubeconfig());
        command.args(args).args(["--namespace", NAMESPACE]);
        command.args(settings.split_whitespace().flat_map(|it| ["--set", it]));
        output(&mut command)
    }
}
