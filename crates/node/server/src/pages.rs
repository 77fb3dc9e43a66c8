//! Checks the pages under docs/ that end in a reference from a table of the code. `scripts/fix` has the
//! test write them. What people wrote above the mark stays.

use std::fs;
use std::path::Path;

/// The line of a page above which people write, and below which `scripts/fix` does.
const MARK: &str = "<!-- scripts/fix writes everything below this line from the code -->\n";

#[test]
fn every_reference_is_what_its_table_says() {
    let references = [
        ("commands.md", resp_port::manual()),
        ("configuration.md", node_config::page()),
        ("metrics.md", port_common::metrics::page()),
    ];
    for (name, reference) in references {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs").join(name);
        let page = fs::read_to_string(&path).unwrap();
        let (head, written) = page.split_once(MARK).expect("the page has its mark");
        if test_size::updates_files() {
            fs::write(path, format!("{head}{MARK}{reference}")).unwrap();
        } else {
            assert!(written == reference, "docs/{name} is out of date: run scripts/fix");
        }
    }
}
