//! Texts in files: headers, lint exceptions, the length of scripts, quoted figures, and words that name one machine.

use std::path::Path;
use std::process::Command;

use super::source::{self, File};

const SCRIPT_LINES_MAX: usize = 100;

/// Rust files without a header, and lint exceptions without a reason.
pub(crate) fn broken(file: &File) -> Vec<String> {
    let mut broken = Vec::new();
    if !file.text.starts_with("//!") {
        broken.push(format!("{}: opens without `//!`", file.path));
    }
    for (number, line) in file.text.lines().enumerate() {
        let code = line.split("//").next().unwrap_or_default();
        if code.contains(concat!("#[", "allow(")) || code.contains(concat!("#![", "allow(")) {
            let path = &file.path;
            broken.push(format!("{path}:{}: say #[expect(.., reason = \"..\")]", number + 1));
        }
    }
    broken
}

/// Scripts of more than [`SCRIPT_LINES_MAX`] lines.
pub(crate) fn broken_scripts(root: &Path) -> Vec<String> {
    let scripts = std::fs::read_dir(root.join("scripts")).expect("scripts/ is there");
    let mut broken = Vec::new();
    for script in scripts {
        let path = script.expect("a readable folder").path();
        let lines = std::fs::read_to_string(&path).expect("a text").lines().count();
        if lines > SCRIPT_LINES_MAX {
            broken.push(format!("{}: {lines} lines", source::relative(&path, root)));
        }
    }
    broken
}

/// Checks that the table in docs/internals/testing.md agrees with tests/data/ledger.csv.
pub(crate) fn broken_figures(root: &Path) -> Vec<String> {
    let page = Command::new(root.join("scripts/ledger")).output().expect("scripts/ledger runs");
    let told = std::fs::read(root.join("docs/internals/testing.md")).expect("a readable page");
    let why = "docs/internals/testing.md: its table differs from tests/data/ledger.csv; run `scripts/ledger --write COMMIT`";
    if page.stdout == told { Vec::new() } else { vec![why.to_owned()] }
}

/// Where defects could be planted that don't stand behind a call of `base::planted`: only `base`
/// and `sim` know of a feature for it, and nobody but a script builds with it.
pub(crate) fn broken_planted(root: &Path) -> Vec<String> {
    let may = [
        "crates/core/base/",
        "tests/crates/sim/",
        "scripts/planted",
        "tests/runner/steps.sh",
        "tests/suites/tidy",
    ];
    let words = ["\"planted\"", "base/planted", "sim/planted", "features planted"];
    let mut broken = Vec::new();
    for path in source::files(root, "").into_iter().chain([root.join("Cargo.toml")]) {
        let at = source::relative(&path, root);
        let Ok(text) = std::fs::read_to_string(&path) else { continue };
        if !may.iter().any(|may| at.starts_with(may)) && words.iter().any(|it| text.contains(it)) {
            broken.push(format!("{at}: knows of planted defects"));
        }
    }
    broken
}

/// Paths of one machine and addresses of package registries.
pub(crate) fn broken_words(root: &Path) -> Vec<String> {
    const WORDS: &[&str] = &[
        concat!("/wo", "rk/"),
        concat!("/ho", "me/"),
        concat!("crates", ".io/"),
        concat!("static.crates", ".io"),
        concat!("index.crates", ".io"),
        concat!("py", "pi.org"),
        concat!("registry.np", "mjs.org"),
        concat!("deb.deb", "ian.org"),
    ];
    let mut files = source::files(root, "");
    for name in ["README.md", "CONTRIBUTING.md", "CHANGELOG.md", "SECURITY.md", "Cargo.toml"] {
        files.push(root.join(name));
    }
    let mut broken = Vec::new();
    for path in files {
        let Ok(text) = std::fs::read_to_string(&path) else { continue };
        for word in WORDS.iter().filter(|word| text.contains(**word)) {
            broken.push(format!("{}: says {word}", source::relative(&path, root)));
        }
    }
    broken
}
