//! A crate uses lower layers only, and the product nothing under `tests/`. Never a judgement on what it uses them for.

use std::path::Path;
use std::process::Command;

/// The crates by layer, lowest first; those of one layer don't use each other.
const LAYERS: &[&[&str]] = &[
    &["base", "test-size", "http2-cases"],
    &["script"],
    &["streams", "topology", "resp", "journal", "store", "tls", "fuzz"],
    &[
        "archive",
        "peer-proto",
        "weir-proto",
        "acl",
        "backup-format",
        "resp-load",
        "calendar",
        "checker",
    ],
    &["transport", "backup-repository", "shard-api", "node-config", "dialect"],
    &["replica", "fake-shards"],
    &["replication", "port-common"],
    &["shards", "resp-port", "grpc-port", "web-port"],
    &["server", "weir-client"],
    &["weir", "sim", "examples"],
    &["tests"],
];

/// The folders below `crates`, lowest first.
const FOLDERS: &[&str] = &["core", "storage", "cluster", "ports", "node"];

/// The crates that `cargo package` makes. They use no other crate of the workspace, so nothing of
/// the protocol between nodes reaches an application.
const PUBLISHED: &[&str] = &["weir-proto", "weir-client"];

/// The crates that bring openraft or sled with them.
const ENGINE: &[&str] = &["store", "archive", "replica", "replication"];

/// Lower crates that a crate must not use either.
const NEVER: &[(&str, &[&str])] = &[
    ("peer-proto", &["journal", "store", "resp"]),
    ("dialect", &["journal", "store", "archive", "tls", "resp-load"]),
    ("replica", &["transport"]),
    ("shard-api", ENGINE),
    ("port-common", ENGINE),
    ("resp-port", ENGINE),
    ("grpc-port", ENGINE),
    ("web-port", ENGINE),
];

/// Libraries with a fence, and who is inside.
const FENCED: &[(&str, &[&str])] = &[
    ("sled", &["store"]),
    ("object_store", &["backup-repository"]),
    ("zstd", &["archive", "backup-repository", "checker"]),
    ("ottavino", &["script"]),
    ("croner", &["calendar"]),
    ("jiff", &["calendar", "port-common"]),
    ("openraft", &["replica", "replication", "shards"]),
    (
        "tonic",
        &[
            "peer-proto",
            "weir-proto",
            "transport",
            "port-common",
            "grpc-port",
            "weir-client",
            "sim",
            "tests",
        ],
    ),
    ("prost", &["peer-proto", "weir-proto"]),
    ("rustls", &["tls", "weir-client"]),
    (
        "tokio",
        &[
            "http2-cases",
            "tls",
            "resp-load",
            "transport",
            "backup-repository",
            "shard-api",
            "replica",
            "replication",
            "shards",
            "fake-shards",
            "port-common",
            "resp-port",
            "grpc-port",
            "web-port",
            "server",
            "weir-client",
            "weir",
            "examples",
            "sim",
            "tests",
        ],
    ),
    ("clap", &["weir", "sim", "tests"]),
];

/// A crate of the workspace and what it uses outside its tests. A deprecated crate counts in
/// tests, too.
#[derive(Debug)]
pub(crate) struct Crate {
    name: String,
    uses: Vec<String>,
    libraries: Vec<String>,
    /// Crates under `tests/`, and test doubles, that it uses although it is part of the product.
    test_crates: Vec<String>,
    /// The crates that it uses from a higher folder than its own.
    of_higher_folders: Vec<String>,
}

impl Crate {
    pub(crate) fn new(name: &str, uses: &[&str], libraries: &[&str]) -> Self {
        let owned = |names: &[&str]| names.iter().map(ToString::to_string).collect();
        Self {
            name: name.to_owned(),
            uses: owned(uses),
            libraries: owned(libraries),
            test_crates: Vec::new(),
            of_higher_folders: Vec::new(),
        }
    }
}

/// The crates as `cargo metadata` knows them.
pub(crate) fn of_workspace(root: &Path) -> Vec<Crate> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .args(["metadata", "--format-version=1", "--no-deps", "--offline"])
        .current_dir(root)
        .output()
        .expect("cargo metadata runs");
    let metadata: serde_json::Value =
        serde_json::from_slice(&output.stdout).expect("cargo metadata prints JSON");
    of_metadata(&metadata)
}

/// The crates in the output of `cargo metadata`.
pub(crate) fn of_metadata(metadata: &serde_json::Value) -> Vec<Crate> {
    let root = Path::new(metadata["workspace_root"].as_str().expect("a path"));
    let packages = metadata["packages"].as_array().expect("a list of packages");
    packages.iter().map(|package| of_package(package, root)).collect()
}

fn of_package(package: &serde_json::Value, root: &Path) -> Crate {
    let rank_of = |path: &serde_json::Value| {
        let path = Path::new(path.as_str()?);
        FOLDERS.iter().position(|folder| path.starts_with(root.join("crates").join(folder)))
    };
    let own_rank = rank_of(&package["manifest_path"]);
    let is_in_tests = |path: &serde_json::Value| {
        path.as_str().is_some_and(|it| Path::new(it).starts_with(root.join("tests")))
    };
    let is_product = !is_in_tests(&package["manifest_path"]);
    let text = |value: &serde_json::Value| value.as_str().expect("a string").to_owned();
    let mut found = Crate::new(&text(&package["name"]), &[], &[]);
    for dependency in package["dependencies"].as_array().expect("a list of dependencies") {
        let name = text(&dependency["name"]);
        if dependency["kind"] == "dev" {
            continue;
        }
        if is_product && is_in_tests(&dependency["path"]) {
            found.test_crates.push(name.clone());
        }
        if own_rank.is_some() && rank_of(&dependency["path"]) > own_rank {
            found.of_higher_folders.push(name.clone());
        }
        let mut features = dependency["features"].as_array().into_iter().flatten();
        if is_product && features.any(|feature| feature == "doubles") {
            found.test_crates.push(format!("the doubles of {name}"));
        }
        let list =
            if dependency["path"].is_null() { &mut found.libraries } else { &mut found.uses };
        list.push(name);
    }
    found
}

/// What breaks a rule, in words.
pub(crate) fn broken(crates: &[Crate]) -> Vec<String> {
    crates.iter().flat_map(broken_by).collect()
}

fn broken_by(it: &Crate) -> Vec<String> {
    let name = &it.name;
    let Some(layer) = layer_of(name) else {
        return vec![format!("{name} stands in no layer: name it in tests/suites/tidy/arrows.rs")];
    };
    let lower = |used: &String| layer_of(used).is_some_and(|of_used| of_used < layer);
    let never = NEVER.iter().find(|(who, _)| who == name).map_or(&[][..], |(_, never)| never);
    let is_published = |name: &str| PUBLISHED.contains(&name);
    let is_forbidden =
        |used: &str| never.contains(&used) || (is_published(name) && !is_published(used));
    let upward = it.uses.iter().filter(|used| !lower(used) || is_forbidden(used));
    let fenced = it.libraries.iter().filter(|library| {
        FENCED.iter().any(|(fence, inside)| fence == library && !inside.contains(&name.as_str()))
    });
    upward
        .map(|used| format!("{name} must not use {used}"))
        .chain(fenced.map(|library| format!("{name} must not use the library {library}")))
        .chain(
            it.of_higher_folders
                .iter()
                .map(|used| format!("{name} must not use {used}, which is in a higher folder")),
        )
        .chain(it.test_crates.iter().map(|used| format!("{name} may use {used} only in its tests")))
        .collect()
}

fn layer_of(name: &str) -> Option<usize> {
    LAYERS.iter().position(|layer| layer.contains(&name))
}
