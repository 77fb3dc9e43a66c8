//! The Rust files of the project, parsed, with their tests cut off. Never their meaning.

use std::path::{Path, PathBuf};

/// Crates of the tests that keep the same rules of structure as those of the product.
const STRUCTURED: [&str; 3] = ["tests/crates/checker", "tests/crates/fuzz", "tests/crates/sim"];

/// The folders below `crates` that each hold the crates of one part of the design.
pub(crate) const PARTS: [&str; 5] = ["core", "storage", "cluster", "ports", "node"];

/// A source file.
pub(crate) struct File {
    /// From the top of the project, with forward slashes.
    pub(crate) path: String,
    pub(crate) text: String,
    pub(crate) syntax: syn::File,
    /// The items that only a test build has; they are not in `syntax`.
    pub(crate) tests: Vec<syn::Item>,
    /// Lines without the inline test modules.
    pub(crate) lines_count: usize,
}

impl File {
    pub(crate) fn parse(path: &str, text: &str) -> Self {
        let mut syntax = syn::parse_file(text).unwrap_or_else(|error| panic!("{path}: {error}"));
        let tests: Vec<syn::Item> = syntax.items.extract_if(.., |item| is_test(item)).collect();
        let lines_count = text.lines().count() - tests.iter().map(lines_of).sum::<usize>();
        Self { path: path.to_owned(), text: text.to_owned(), syntax, tests, lines_count }
    }

    /// Whether the whole file is a test, an example or a tool of the tests.
    pub(crate) fn is_test(&self) -> bool {
        let parts = ["/tests/", "/tests.rs", "/examples/", "/benches/"];
        self.crate_folder().is_none() || parts.iter().any(|part| self.path.contains(part))
    }

    /// The folder of its crate, such as `crates/cluster/shards`, if the rules of structure apply to that crate.
    pub(crate) fn crate_folder(&self) -> Option<&str> {
        let of_tests = STRUCTURED.into_iter().find(|folder| self.path.starts_with(folder));
        let below_crates = self.path.strip_prefix("crates/");
        let of_product = below_crates.and_then(|path| {
            let is_in_part = PARTS.iter().any(|part| path.starts_with(&format!("{part}/")));
            let depth = if is_in_part { 2 } else { 1 };
            let (end, _) = self.path.match_indices('/').nth(depth)?;
            Some(&self.path[..end])
        });
        of_tests.or(of_product)
    }
}

fn lines_of(item: &syn::Item) -> usize {
    let span = syn::spanned::Spanned::span(item);
    span.end().line - span.start().line + 1
}

fn is_test(item: &syn::Item) -> bool {
    let attributes = match item {
        syn::Item::Mod(item) => &item.attrs,
        syn::Item::Fn(item) => &item.attrs,
        syn::Item::Impl(item) => &item.attrs,
        syn::Item::Use(item) => &item.attrs,
        _ => return false,
    };
    attributes.iter().any(|attribute| {
        let tokens = match &attribute.meta {
            syn::Meta::List(list) => list.tokens.to_string(),
            _ => String::new(),
        };
        attribute.path().is_ident("cfg") && tokens.starts_with("test")
    })
}

/// The top of the project.
pub(crate) fn root() -> PathBuf {
    let tests = Path::new(env!("CARGO_MANIFEST_DIR"));
    tests.parent().expect("tests/ is in the project").to_owned()
}

/// Every Rust file of the project that somebody wrote.
pub(crate) fn rust_files() -> Vec<File> {
    let root = root();
    let parse = |path: &PathBuf| {
        let text = std::fs::read_to_string(path).expect("a readable file");
        File::parse(&relative(path, &root), &text)
    };
    let mut paths = files(&root, "rs");
    paths.retain(|path| path.components().all(|part| part.as_os_str() != "generated"));
    let files: Vec<File> = paths.iter().map(parse).collect();
    assert!(files.len() > 20, "only {} source files found", files.len());
    files
}

/// Every file below `crates`, `tests` and the like whose name ends so, sorted.
pub(crate) fn files(root: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for folder in [
        "crates",
        "docs",
        "examples",
        "tests",
        "proto",
        "scripts",
        "cluster-config",
        "packaging",
        ".ci",
        ".config",
    ] {
        walk(&root.join(folder), &mut found);
    }
    found.retain(|path| extension.is_empty() || path.extension().is_some_and(|it| it == extension));
    found.sort();
    found
}

/// A path as it is named in messages.
pub(crate) fn relative(path: &Path, root: &Path) -> String {
    path.strip_prefix(root).expect("below the root").to_string_lossy().replace('\\', "/")
}

fn walk(folder: &Path, found: &mut Vec<PathBuf>) {
    let Ok(entries) = std::fs::read_dir(folder) else { return };
    for entry in entries {
        let path = entry.expect("a readable folder").path();
        let name = path.file_name().expect("a name").to_string_lossy().into_owned();
        if path.is_dir() && name != "target" && !name.ends_with("-data") {
            walk(&path, found);
        } else if path.is_file() {
            found.push(path);
        }
    }
}
