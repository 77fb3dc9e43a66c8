//! Pages under docs/ that end in a reference written from a table of the code. `scripts/fix` writes
//! them through `examples/pages.rs`. Never a line of the table's own.

use service::metrics;

/// The line of a page above which people write, and below which `scripts/fix` does.
pub const MARK: &str = "<!-- scripts/fix writes everything below this line from the code -->\n";

/// The names of the pages, and the text below their [`MARK`].
pub fn references() -> Vec<(&'static str, String)> {
    vec![
        ("commands.md", resp_port::manual()),
        ("configuration.md", node_config::page()),
        ("metrics.md", metrics::page()),
    ]
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    #[test]
    fn every_reference_is_what_its_table_says() {
        let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs");
        for (name, reference) in references() {
            let page = std::fs::read_to_string(docs.join(name)).unwrap();
            let written = page.split_once(MARK).map(|(_, below)| below);
            assert!(written == Some(&reference), "docs/{name} is out of date: run scripts/fix");
        }
    }
}
