//! `weir-client` as a dependency of a crate outside the workspace, where no other member adds
//! features to its libraries.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use tests::cluster::Deployment;
use tests::shell::clients_dir;

use crate::top;

/// The dependency of an application that has TLS of its own.
const OWN_TLS: &str =
    r#"rustls = { version = "0.23", default-features = false, features = ["ring", "std"] }"#;

/// Runs cargo, and returns what it prints.
fn cargo(dir: &Path, arguments: &str) -> String {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo.current_dir(dir).args(arguments.split(' ')).env_remove("RUSTC_WORKSPACE_WRAPPER");
    let output = cargo.env("CARGO_TARGET_DIR", target()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn target() -> PathBuf {
    clients_dir().join("dependent")
}

/// Writes an application with these dependencies. The workspace's lock file gives it the oldest
/// versions that `weir-client` admits.
fn application(dir: &Path, options: &str, others: &str) {
    let manifest = format!(
        r#"
        [package]
        name = "dependent"
        edition = "2024"
        [workspace]
        [[bin]]
        name = "dependent"
        path = "{top}/tests/clients/dependent/main.rs"
        [features]
        own-tls = []
        [profile.dev]
        debug = false
        [dependencies]
        weir-client = {{ path = "{top}/crates/weir-client" {options} }}
        tokio = {{ version = "1", features = ["macros", "rt"] }}
        {others}
        "#,
        top = top().display()
    );
    std::fs::write(dir.join("Cargo.toml"), manifest).unwrap();
    for file in ["Cargo.lock", "rust-toolchain.toml"] {
        std::fs::copy(top().join(file), dir.join(file)).unwrap();
    }
}

#[test]
fn the_rust_client_chooses_no_provider_for_the_rustls_of_its_application() {
    let dir = tempfile::tempdir().unwrap();
    application(dir.path(), "", "");
    let arguments = "tree --offline --target x86_64-unknown-linux-gnu --prefix none -f {p}:{f}";
    let tree = cargo(dir.path(), arguments);
    let rustls = tree.lines().find(|line| line.starts_with("rustls v")).unwrap();
    assert!(!rustls.contains("ring") && !rustls.contains("aws"), "{rustls}");
    assert!(tree.contains("rustls-graviola v"), "it has no provider of its own");
}

/// No other version is ever compiled, so no older one is known to work.
#[test]
fn the_rust_client_admits_no_library_older_than_the_tested_one() {
    let lock: toml::Table =
        std::fs::read_to_string(top().join("Cargo.lock")).unwrap().parse().unwrap();
    let text = |package: &toml::Value, key: &str| package[key].as_str().unwrap().to_owned();
    let locked = lock["package"].as_array().unwrap().iter();
    let locked: Vec<_> = locked.map(|it| (text(it, "name"), text(it, "version"))).collect();
    let metadata = cargo(&top(), "metadata --format-version=1 --no-deps --offline");
    let metadata: Value = serde_json::from_str(&metadata).unwrap();
    let packages = metadata["packages"].as_array().unwrap().iter();
    let untested: Vec<_> = packages
        .filter(|package| package["name"] == "weir-client" || package["name"] == "weir-proto")
        .flat_map(|package| package["dependencies"].as_array().unwrap())
        .filter(|it| it["kind"].is_null() && it["path"].is_null())
        .filter(|it| {
            !locked
                .iter()
                .any(|(name, version)| it["name"] == *name && it["req"] == format!("^{version}"))
        })
        .map(|it| format!("{} = {}", it["name"], it["req"]))
        .collect();
    assert!(untested.is_empty(), "give Cargo.toml the versions of Cargo.lock: {untested:#?}");
}

mod long {
    use super::*;

    #[test]
    #[ignore = "only in the long form"]
    fn applications_with_and_without_rustls_on_ring_reach_a_node_with_tls() {
        let mut deployment = Deployment::start(1, "--shards 1 --tls").unwrap();
        deployment.run("certs create --dir . --client app").unwrap();
        let node = &mut deployment.nodes[0];
        let settings = std::fs::read_to_string(&node.file).unwrap() + "client_ca = \"../ca.pem\"\n";
        std::fs::write(&node.file, settings).unwrap();
        node.stop().unwrap();
        node.start().unwrap();
        let dir = tempfile::tempdir().unwrap();
        for (options, others) in [
            ("", ""),
            ("", OWN_TLS),
            (r#", default-features = false, features = ["ring"]"#, OWN_TLS),
        ] {
            application(dir.path(), options, others);
            cargo(dir.path(), if others.is_empty() { "build" } else { "build --features own-tls" });
            let mut program = Command::new(target().join("debug/dependent"));
            program
                .arg(deployment.nodes[0].grpc())
                .args(deployment.login().password)
                .arg(deployment.path(""));
            let output = program.output().unwrap();
            let said = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "{options:?} with {others:?}: {said}");
        }
    }
}
