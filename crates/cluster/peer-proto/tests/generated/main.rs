//! Checks that the generated code, its reference and the copy for the JVM match `proto/`. `scripts/fix` has the tests write
//! them instead.

use std::fs;
use std::path::Path;

mod generate;
mod jvm;
mod page;

use generate::{FILES, MARK, PAGE, ROOT};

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

#[test]
fn the_copy_for_the_jvm_is_up_to_date_and_differs_only_in_the_names_of_fields() {
    let folder = |root| Path::new(root).join("weir/v1");
    for original in fs::read_dir(folder(ROOT)).expect("a folder") {
        let original = original.expect("a readable folder");
        let new = jvm::copy_of(&fs::read_to_string(original.path()).expect("a readable file"));
        let path = folder(jvm::ROOT).join(original.file_name());
        if !fs::read_to_string(&path).is_ok_and(|old| old == new) {
            assert!(
                test_size::updates_files(),
                "{path:?} does not match proto/: run `scripts/fix`"
            );
            fs::write(path, new).expect("a writable file");
        }
    }
    let without_names = |root| {
        let mut files = generate::public_files(Path::new(root)).expect("the protos compile");
        for file in &mut files {
            file.source_code_info = None;
            for field in file.message_type.iter_mut().flat_map(|it| &mut it.field) {
                field.name = None;
                // The compiler leaves empty options where a field states its name in JSON.
                field.options.take_if(|it| *it == Default::default());
            }
        }
        files
    };
    assert!(without_names(ROOT) == without_names(jvm::ROOT));
}
