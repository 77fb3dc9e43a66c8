//! The rules of the house as a test: arrows between crates, fences around words, lengths, headers.
//! Never a matter of taste that rustfmt or clippy could settle.

mod arrows;
mod bindings;
mod documents;
mod errors;
mod fences;
mod imports;
mod lengths;
mod rules;
mod source;
mod texts;

#[test]
fn arrows_point_downward() {
    let crates = arrows::of_workspace(&source::root());
    assert_none(arrows::broken(&crates));
}

#[test]
fn a_broken_arrow_is_found() {
    let upward = arrows::Crate::new("journal", &["base", "shards"], &[]);
    assert_eq!(arrows::broken(&[upward]), ["journal must not use shards"]);
    let sideways = arrows::Crate::new("streams", &["topology"], &[]);
    assert_eq!(arrows::broken(&[sideways]), ["streams must not use topology"]);
    let fenced = arrows::Crate::new("shards", &["store"], &["sled"]);
    assert_eq!(arrows::broken(&[fenced]), ["shards must not use the library sled"]);
    let published = arrows::Crate::new("weir-client", &["weir-proto", "peer-proto"], &[]);
    assert_eq!(arrows::broken(&[published]), ["weir-client must not use peer-proto"]);
    let unknown = arrows::Crate::new("util", &[], &[]);
    assert_eq!(
        arrows::broken(&[unknown]),
        ["util stands in no layer: name it in tests/suites/tidy/arrows.rs"]
    );
}

#[test]
fn a_crate_from_a_higher_folder_is_found() {
    let resp = serde_json::json!({"name": "resp", "path": "/w/crates/ports/resp"});
    let manifest = "/w/crates/core/dialect/Cargo.toml";
    let package =
        serde_json::json!({"name": "dialect", "manifest_path": manifest, "dependencies": [resp]});
    let metadata = serde_json::json!({"workspace_root": "/w", "packages": [package]});
    assert_eq!(
        arrows::broken(&arrows::of_metadata(&metadata)),
        ["dialect must not use resp, which is in a higher folder"]
    );
}

#[test]
fn a_crate_of_the_tests_in_the_product_is_found() {
    let check = |folder: &str, kind: Option<&str>| {
        let fuzz =
            serde_json::json!({"name": "fuzz", "path": "/w/tests/crates/fuzz", "kind": kind});
        let manifest = format!("/w/{folder}/Cargo.toml");
        let name = folder.rsplit('/').next();
        let package =
            serde_json::json!({"name": name, "manifest_path": manifest, "dependencies": [fuzz]});
        let metadata = serde_json::json!({"workspace_root": "/w", "packages": [package]});
        arrows::broken(&arrows::of_metadata(&metadata))
    };
    assert_eq!(check("crates/node/server", None), ["server may use fuzz only in its tests"]);
    assert_eq!(check("crates/node/server", Some("dev")), [""; 0]);
    assert_eq!(check("tests/crates/sim", None), [""; 0]);
}

/// One test for all of these rules, since parsing the files takes longer than checking them.
#[test]
fn rust_files_keep_the_rules_of_fences_imports_lengths_bindings_errors_and_headers() {
    let files = source::rust_files();
    let mut broken = imports::broken(&files);
    for file in &files {
        broken.extend(fences::broken(file));
        broken.extend(lengths::broken(file));
        broken.extend(bindings::broken(file));
        broken.extend(errors::broken(file));
        broken.extend(rules::broken(file));
        broken.extend(texts::broken(file));
    }
    assert_none(broken);
}

#[test]
fn simulation_checker_and_fuzzer_keep_the_rules_of_the_product() {
    let text = format!("use sled::Db;\n{}", "//\n".repeat(600));
    let count = |path: &str| {
        let file = source::File::parse(path, &text);
        fences::broken(&file).len() + lengths::broken(&file).len()
    };
    for name in ["sim", "checker", "fuzz"] {
        assert_eq!(count(&format!("tests/crates/{name}/src/a.rs")), 2);
        assert_eq!(count(&format!("tests/crates/{name}/src/tests.rs")), 0);
    }
    assert_eq!(count("tests/suites/faults/a.rs"), 0);

    let file =
        |name: &str, text| source::File::parse(&format!("tests/crates/sim/src/{name}.rs"), text);
    let cycle = [
        file("main", "mod a; mod b; mod c; mod d;"),
        file("a", "use crate::b;"),
        file("b", "use crate::c;"),
        file("c", "use crate::d;"),
        file("d", "use crate::a;"),
    ];
    assert_eq!(imports::broken(&cycle).len(), 1);
}

#[test]
fn two_bindings_in_one_line_are_found() {
    let count = |text: &str| bindings::broken(&source::File::parse("tests/a.rs", text)).len();
    assert_eq!(count("fn f() { let (a, b) = (x, y); }"), 1);
    assert_eq!(count("fn f() { g(|| { let (a, mut b): (u8, u8) = (1, 2); }); }"), 1);
    assert_eq!(count("#[cfg(test)] mod tests { fn f() { let (a, b) = (x, y); } }"), 1);
    assert_eq!(count("fn f() { let (a, b) = channel(); let pair = (a, b); }"), 0);
    assert_eq!(count("fn f() { let (Some(a), Some(b)) = (x, y) else { return }; }"), 0);
}

#[test]
fn a_string_as_error_in_the_product_is_found() {
    let count = |path: &str, text: &str| errors::broken(&source::File::parse(path, text)).len();
    let product = "crates/cluster/shards/src/a.rs";
    assert_eq!(count(product, "fn f() -> Result<(), String> {}"), 1);
    assert_eq!(count(product, "struct A(Sender<Result<Vec<u8>, String>>);"), 1);
    assert_eq!(count(product, "fn f() { Ok::<_, String>(1); }"), 1);
    assert_eq!(count(product, "fn f() -> Result<Map<u8, String>, Error> {}"), 0);
    assert_eq!(count(product, "#[cfg(test)] fn f() -> Result<(), String> {}"), 0);
    assert_eq!(count("crates/cluster/shards/tests/a.rs", "fn f() -> Result<(), String> {}"), 0);
}

#[test]
fn a_word_outside_its_fence_is_found() {
    let check = |path: &str, text: &str| fences::broken(&source::File::parse(path, text));
    let word = |path: &str, text: &str| assert_eq!(check(path, text).len(), 1, "{path}: {text}");
    word("crates/cluster/shards/src/replica/state.rs", "fn f() { sled::open(); }");
    word("crates/ports/web-port/src/lib.rs", "use openraft::Raft;");
    word("crates/ports/web-port/src/lib.rs", "const NAME: &str = \"XADD\";");
    word("crates/node/server/src/node.rs", "use tonic::Status;");
    word("crates/ports/web-port/src/lib.rs", "fn f(shards: &dyn shard_api::Shards) {}");
    word("crates/core/streams/src/state.rs", "fn f() { std::time::SystemTime::now(); }");
    word(
        "crates/cluster/shards/src/group/shard.rs",
        "use std::time::Instant; fn f() { Instant::now(); }",
    );
    word("crates/cluster/shards/src/group/shard.rs", "fn f() { rand::random::<u64>(); }");
    assert_eq!(
        check("crates/ports/resp-port/src/commands/xadd.rs", "const N: &str = \"XADD\";"),
        [""; 0]
    );
    assert_eq!(check("crates/cluster/transport/src/grpc.rs", "use tonic::Status;"), [""; 0]);
    assert_eq!(
        check(
            "crates/cluster/shards/src/group/shard.rs",
            "/// Never `sled`, nor \"XADD\".\nfn f() {}"
        ),
        [""; 0]
    );
}

#[test]
fn an_import_that_points_upward_and_a_cycle_of_four_files_are_found() {
    let file = |path: &str, text: &str| {
        source::File::parse(&format!("crates/cluster/shards/src/{path}.rs"), text)
    };
    let files = [
        file("lib", "mod api; mod node; pub use node::Node;"),
        file("api", "mod a; mod b; mod c; use a::A;"),
        file("api/a", "use super::b::B; pub struct A;"),
        file("api/b", "use super::c::C; pub struct B;"),
        file("api/c", "use super::X; pub struct C;"),
        file("node", "use crate::api; pub struct Node;"),
    ];
    let tangled = imports::Crate::of("crates/cluster/shards", &files);
    assert_eq!(tangled.upward(&["api", "node"]), [""; 0]);
    assert_eq!(tangled.cycles().len(), 1);
    let upward = tangled.upward(&["node", "api"]);
    assert_eq!(
        upward,
        ["crates/cluster/shards/src/node.rs must not use crates/cluster/shards/src/api.rs: api"]
    );
    let through_root = file("api/c", "use crate::Node; pub struct C;");
    let node = file("node", "pub struct Node;");
    let [root, api, a, b, _, _] = files;
    let fixed = imports::Crate::of("crates/cluster/shards", &[root, api, a, b, through_root, node]);
    assert_eq!(fixed.cycles(), [""; 0]);
    let upward = fixed.upward(&["api", "node"]);
    assert_eq!(
        upward,
        ["crates/cluster/shards/src/api/c.rs must not use crates/cluster/shards/src/node.rs: Node"]
    );
}

#[test]
fn a_long_function_is_found() {
    let long = |lines: usize| format!("//! x\nfn f() {{\n{}}}\n", "    g();\n".repeat(lines - 2));
    let check = |lines| {
        lengths::broken(&source::File::parse("crates/cluster/shards/src/a.rs", &long(lines)))
    };
    assert_eq!(check(70), [""; 0]);
    assert_eq!(check(71).len(), 1);
}

#[test]
fn scripts_are_short_and_nothing_names_a_machine() {
    assert_none(texts::broken_scripts(&source::root()));
    assert_none(texts::broken_words(&source::root()));
}

#[test]
fn no_product_is_built_with_planted_defects() {
    assert_none(texts::broken_planted(&source::root()));
}

/// Cargo refuses a workspace with a missing member, even one that it need not compile.
#[test]
fn the_image_is_built_from_every_member_of_the_workspace() {
    let read = |name| std::fs::read_to_string(source::root().join(name)).unwrap();
    let manifest: toml::Table = read("Cargo.toml").parse().unwrap();
    let ignored = read(".dockerignore");
    let copied: Vec<&str> = ignored.lines().filter_map(|line| line.strip_prefix('!')).collect();
    for member in manifest["workspace"]["members"].as_array().unwrap() {
        let folder = member.as_str().unwrap().trim_end_matches("/*");
        let own_manifest = format!("{folder}/Cargo.toml");
        let is_copied = copied.iter().any(|it| std::path::Path::new(&own_manifest).starts_with(it));
        assert!(is_copied, ".dockerignore hides {folder}");
    }
}

#[test]
fn links_and_commands_in_documents_exist() {
    let root = source::root();
    let documents = documents::all(&root);
    let sources = documents::sources(&root);
    assert_none(documents.iter().flat_map(|it| documents::broken_links(it, &root)).collect());
    assert_none(documents.iter().flat_map(|it| documents::broken_functions(it, &root)).collect());
    let code = documents.iter().flat_map(|it| documents::broken_code(it, &root, &sources));
    assert_none(code.collect());
}

#[test]
fn the_index_lists_every_page_of_the_manual() {
    assert_none(documents::missing_from_index(&documents::all(&source::root())));
    let index = documents::Document::new("docs/README.md", "[a](a.md)");
    let pages = ["docs/a.md", "docs/b.md"].map(|path| documents::Document::new(path, ""));
    let documents = Vec::from_iter(pages.into_iter().chain([index]));
    assert_eq!(documents::missing_from_index(&documents), ["docs/README.md doesn't list b.md"]);
}

#[test]
fn the_pages_that_messages_alerts_and_comments_name_exist() {
    // These files have made-up paths.
    const EXEMPT: [&str; 2] = ["crates/weir/src/demo/generated.rs", "tests/suites/tidy/main.rs"];
    let root = source::root();
    let mut broken = Vec::new();
    for file in source::files(&root, "") {
        let path = source::relative(&file, &root);
        if !path.ends_with(".md") && !EXEMPT.contains(&path.as_str()) {
            let text = std::fs::read_to_string(&file).unwrap_or_default();
            broken.extend(documents::broken_mentions(&path, &text, &root));
        }
    }
    assert_none(broken);
    let text = "see docs/README.md, docs/gone.md and docs/README.md#gone.";
    assert_eq!(documents::broken_mentions("a.rs", text, &root).len(), 2);
}

#[test]
fn a_broken_link_or_command_is_found() {
    let root = source::root();
    let check = |text: &str| {
        let document = documents::Document::new("docs/x.md", text);
        let mut broken = documents::broken_links(&document, &root);
        broken.extend(documents::broken_functions(&document, &root));
        broken.extend(documents::broken_code(&document, &root, "seeds: u64"));
        broken.len()
    };
    assert_eq!(check("[a](nowhere.md) `scripts/nothing` `cargo test -p nobody`"), 3);
    assert_eq!(
        check("`cargo test -p tests --test nothing`, `cargo run -p tests --example none`"),
        2
    );
    assert_eq!(check("[a](../README.md#no-such-heading) `scripts/sim --sedes 5`"), 2);
    assert_eq!(check("[a](../tests/suites/tidy/main.rs) has `assert_none()` and `no_such()`"), 1);
    assert_eq!(check("```sh\nscripts/sim --sedes 5 # --more\n```"), 1);
    assert_eq!(check("# It is *here*!\n[a](../README.md#weir) `scripts/sim --seeds 5`"), 0);
}

#[test]
fn quoted_figures_are_those_of_the_ledger() {
    assert_none(texts::broken_figures(&source::root()));
}

fn assert_none(broken: Vec<String>) {
    assert!(broken.is_empty(), "{} rules broken:\n{}", broken.len(), broken.join("\n"));
}
