//! Checks that the generated code matches `proto/`. It writes nothing to the tree; `scripts/fix` does.

#[path = "../examples/generate.rs"]
#[expect(dead_code, reason = "the test calls `write`, not `main`")]
mod generate;

#[test]
fn generated_code_is_up_to_date() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    generate::write(folder.path()).expect("the .proto files compile");
    for (name, owner) in generate::FILES {
        let new = std::fs::read(folder.path().join(name)).expect("the generator wrote the file");
        let old = std::fs::read(generate::committed(name, owner)).unwrap_or_default();
        assert!(new == old, "{name} does not match proto/: run `scripts/fix`");
    }
    let count = std::fs::read_dir(folder.path()).expect("a folder").count();
    assert_eq!(count, generate::FILES.len(), "there is a new package: add it to `FILES`");
}

#[test]
fn the_reference_of_the_api_is_up_to_date() {
    let page = std::fs::read_to_string(generate::PAGE).expect("a readable page");
    let written = page.split_once(generate::MARK).map(|(_, below)| below);
    let reference = generate::reference().expect("the protos compile");
    assert!(
        written == Some(&reference),
        "docs/grpc-reference.md does not match proto/: run `scripts/fix`"
    );
}
