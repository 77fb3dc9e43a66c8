//! Checks that the generated code and its reference match `proto/`. `scripts/fix` has the tests write
//! them instead.

use std::fs;

mod generate;
mod page;

use generate::{FILES, MARK, PAGE};

#[test]
fn generated_code_is_up_to_date() {
    let folder = tempfile::tempdir().expect("a temporary directory");
    generate::write(folder.path()).expect("the .proto files compile");
    for (name, owner) in FILES {
        let new = fs::read(folder.path().join(name)).expect("the generator wrote the file");
        let path = generate::committed(name, owner);
        let is_current = fs::read(&path).is_ok_and(|old| old == new);
        if !is_current {
            assert!(test_size::updates_files(), "{name} does not match proto/: run `scripts/fix`");
            fs::write(path, new).expect("a writable file");
        }
    }
    let count = fs::read_dir(folder.path()).expect("a folder").count();
    assert_eq!(count, FILES.len(), "there is a new package: add it to `FILES`");
}

#[test]
fn the_reference_of_the_api_is_up_to_date() {
    let page = fs::read_to_string(PAGE).expect("a readable page");
    let (head, written) = page.split_once(MARK).expect("the page has its mark");
    let reference = generate::reference().expect("the protos compile");
    if written != reference {
        assert!(test_size::updates_files(), "{PAGE} does not match proto/: run `scripts/fix`");
        fs::write(PAGE, format!("{head}{MARK}{reference}")).expect("a writable page");
    }
}
