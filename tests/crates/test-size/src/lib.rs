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
