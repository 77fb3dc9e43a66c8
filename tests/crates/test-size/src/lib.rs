//! How much the tests do. Each has a short form, which proves its rule, and many have a long one for `scripts/test --all`.

/// Whether tests run in their long form: `WEIR_TEST_LONG` is set.
pub fn is_long() -> bool {
    std::env::var_os("WEIR_TEST_LONG").is_some()
}

/// The value for this run.
pub fn of<T>(short: T, long: T) -> T {
    if is_long() { long } else { short }
}

/// The seed of a test with random inputs: `WEIR_TEST_SEED`, or else always the same.
pub fn seed() -> u64 {
    std::env::var("WEIR_TEST_SEED").ok().and_then(|text| text.parse().ok()).unwrap_or(1)
}

/// The arguments of a benchmark, without the option that `cargo bench` adds.
pub fn bench_arguments() -> impl Iterator<Item = String> {
    std::env::args().skip(1).filter(|argument| argument != "--bench")
}

/// Whether a test writes its golden or generated files, instead of comparing them.
pub fn updates_files() -> bool {
    std::env::var_os("WEIR_TEST_UPDATE").is_some()
}

/// Checks that a page under docs/reference ends in this generated reference, or writes it there if tests
/// [update files](updates_files). What people wrote above the page's mark stays.
///
/// # Panics
/// The page is out of date, lacks the mark, or cannot be read or written.
pub fn check_reference(name: &str, reference: &str) {
    const MARK: &str = "<!-- scripts/fix writes everything below this line from the code -->\n";
    let path =
        std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference").join(name);
    let page = std::fs::read_to_string(&path).expect("the page exists");
    let (head, written) = page.split_once(MARK).expect("the page has its mark");
    if updates_files() {
        std::fs::write(path, format!("{head}{MARK}{reference}")).expect("the page is writable");
    } else {
        assert!(written == reference, "docs/reference/{name} is out of date: run scripts/fix");
    }
}
