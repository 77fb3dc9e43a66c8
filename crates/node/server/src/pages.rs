//! Checks the pages under docs/ that end in a reference from a table of the code. `scripts/fix` has the
//! test write them. What people wrote above the mark stays.

#[test]
fn every_reference_is_what_its_table_says() {
    let references = [
        ("commands.md", resp_port::manual()),
        ("configuration.md", node_config::page()),
        ("metrics.md", port_common::metrics::page()),
    ];
    for (name, reference) in references {
        test_size::check_reference(name, &reference);
    }
}
