//! Documents: links lead somewhere, and named files, scripts, packages and options exist. Never the
//! commands of `weir`, which `tests/suites/readme` asks the program itself.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::source;

/// A Markdown file.
pub(crate) struct Document {
    /// From the top of the project.
    path: String,
    text: String,
}

impl Document {
    pub(crate) fn new(path: &str, text: &str) -> Self {
        Self { path: path.to_owned(), text: text.to_owned() }
    }

    /// The lines, each with whether it is in a code block.
    fn lines(&self) -> impl Iterator<Item = (bool, &str)> {
        let mut is_code = false;
        self.text.lines().map(move |line| {
            let is_fence = line.trim_start().starts_with("```");
            is_code ^= is_fence;
            (is_code || is_fence, line)
        })
    }

    /// The anchors of the headings, as GitHub makes them.
    fn anchors(&self) -> BTreeSet<String> {
        let mut anchors = BTreeSet::new();
        let headings = self.lines().filter(|(is_code, line)| !is_code && line.starts_with('#'));
        for (_, heading) in headings {
            let kept = |char: &char| char.is_alphanumeric() || matches!(char, ' ' | '-' | '_');
            let text = heading.trim_start_matches('#').trim().to_lowercase();
            let anchor = text.chars().filter(kept).collect::<String>().replace(' ', "-");
            let repeated = (1..).map(|number| format!("{anchor}-{number}"));
            let free = std::iter::once(anchor.clone()).chain(repeated);
            anchors.extend(free.into_iter().find(|name| !anchors.contains(name)));
        }
        anchors
    }

    /// The targets of links outside of code.
    fn links(&self) -> Vec<&str> {
        let prose = self.lines().filter(|(is_code, _)| !is_code).map(|(_, line)| line);
        let parts = prose.flat_map(|line| line.split("](").skip(1));
        parts.filter_map(|part| part.split_once(')').map(|(target, _)| target)).collect()
    }

    /// What is written as code: the lines of blocks, and each piece between backticks.
    fn code(&self) -> Vec<&str> {
        let mut code = Vec::new();
        for (is_code, line) in self.lines() {
            if is_code {
                code.push(line.split(" # ").next().unwrap_or(line))
            } else {
                code.extend(line.split('`').skip(1).step_by(2))
            }
        }
        code
    }
}

/// Every document of the project.
pub(crate) fn all(root: &Path) -> Vec<Document> {
    let mut paths = source::files(root, "md");
    let top = std::fs::read_dir(root).expect("a readable folder");
    paths.extend(
        top.map(|entry| entry.expect("a readable folder").path())
            .filter(|path| path.extension().is_some_and(|extension| extension == "md")),
    );
    let read = |path: &PathBuf| {
        let text = std::fs::read_to_string(path).expect("a readable document");
        Document { path: source::relative(path, root), text }
    };
    paths.iter().map(read).collect()
}

/// Links to files or headings that do not exist.
pub(crate) fn broken_links(document: &Document, root: &Path) -> Vec<String> {
    let mut broken = Vec::new();
    for target in document.links().into_iter().filter(|target| !target.contains("://")) {
        let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
        let here = root.join(&document.path);
        let path = match file {
            "" => here,
            file => here.parent().expect("a file is in a folder").join(file),
        };
        let is_heading = || {
            let text = std::fs::read_to_string(&path).unwrap_or_default();
            Document::new(file, &text).anchors().contains(anchor)
        };
        if !path.exists() || !anchor.is_empty() && !is_heading() {
            broken.push(format!("{}: {target} does not exist", document.path));
        }
    }
    broken
}

/// The pages of the manual that its index doesn't list. The site would lack them.
pub(crate) fn missing_from_index(documents: &[Document]) -> Vec<String> {
    let index = documents.iter().find(|it| it.path == "docs/README.md").expect("there is an index");
    let listed = index.links();
    let pages = documents.iter().filter_map(|it| it.path.strip_prefix("docs/"));
    let missing = pages.filter(|page| *page != "README.md" && !listed.contains(page));
    missing.map(|page| format!("docs/README.md doesn't list {page}")).collect()
}

/// Pages and headings of the manual that don't exist, although a message, an alert or a comment in `text` names them.
pub(crate) fn broken_mentions(path: &str, text: &str, root: &Path) -> Vec<String> {
    let is_in_link = |char: char| char.is_ascii_alphanumeric() || "/-.#".contains(char);
    let words = text.split(|char| !is_in_link(char));
    let mentions = words.filter_map(|word| Some(word[word.find("docs/")?..].trim_end_matches('.')));
    let is_page = |mention: &&str| mention.ends_with(".md") || mention.contains(".md#");
    let links: String = mentions.filter(is_page).map(|it| format!("[]({it})\n")).collect();
    let broken = broken_links(&Document::new("README.md", &links), root);
    broken.into_iter().map(|line| line.replacen("README.md", path, 1)).collect()
}

/// Functions that are named after a link to the Rust file that no longer has them.
pub(crate) fn broken_functions(document: &Document, root: &Path) -> Vec<String> {
    let prose: String = document
        .lines()
        .filter(|(is_code, _)| !is_code)
        .flat_map(|(_, line)| [line, "\n"])
        .collect();
    let folder = root.join(&document.path).parent().expect("a file is in a folder").to_owned();
    let mut broken = Vec::new();
    for part in prose.split("](").skip(1) {
        let Some((target, text)) = part.split_once(')').filter(|(at, _)| at.ends_with(".rs"))
        else {
            continue;
        };
        let source = std::fs::read_to_string(folder.join(target)).unwrap_or_default();
        let text = text.split("\n\n").next().unwrap_or(text);
        let named = text.split('`').skip(1).step_by(2).filter_map(|code| code.strip_suffix("()"));
        let gone = named.filter(|name| !source.contains(&format!("fn {name}")));
        broken.extend(gone.map(|name| format!("{}: {target} has no {name}()", document.path)));
    }
    broken
}

/// Files, packages and options in code that do not exist. `sources` is the text of all programs.
pub(crate) fn broken_code(document: &Document, root: &Path, sources: &str) -> Vec<String> {
    let mut broken = Vec::new();
    for code in document.code() {
        let words: Vec<&str> = code.split_whitespace().collect();
        let missing = words.iter().filter(|word| names_missing_file(word, root));
        let is_cargo = words.contains(&"cargo");
        let missing = missing.chain(words.windows(2).filter_map(|pair| {
            let is_there = match pair[0] {
                "-p" => is_package(pair[1], root),
                "--test" | "--example" | "--bench" => is_program(pair[1], root),
                _ => true,
            };
            (is_cargo && !is_there).then_some(&pair[1])
        }));
        broken.extend(missing.map(|word| format!("{}: {word} does not exist", document.path)));
        if words.iter().any(|word| word.starts_with("scripts/")) {
            let options = words.iter().filter_map(|word| word.strip_prefix("--"));
            let unknown = options.filter(|option| !is_option(option, sources));
            broken.extend(
                unknown.map(|option| {
                    format!("{}: `{code}`: no program has --{option}", document.path)
                }),
            );
        }
    }
    broken
}

/// Whether a word is a path of this project where no file is. Anything behind a `*` may be there.
fn names_missing_file(word: &str, root: &Path) -> bool {
    const FOLDERS: [&str; 7] =
        ["crates/", "docs/", "tests/", "scripts/", "proto/", "packaging/", "cluster-config/"];
    let word = word.trim_start_matches('$').trim_matches(['(', ')', ',', ';']);
    let path = word.split(['*', '{', ':']).next().unwrap_or(word);
    let path = if path == word { path } else { path.rsplit_once('/').map_or("", |(dir, _)| dir) };
    FOLDERS.iter().any(|folder| word.starts_with(folder)) && !root.join(path).exists()
}

fn is_package(name: &str, root: &Path) -> bool {
    name.chars().all(char::is_uppercase)
        || ["tests", "examples"].contains(&name)
        || ["crates", "tests/crates"].iter().any(|folder| root.join(folder).join(name).exists())
        || source::PARTS.iter().any(|part| root.join("crates").join(part).join(name).exists())
}

/// Whether there is a test program, an example or a benchmark of this name.
fn is_program(name: &str, root: &Path) -> bool {
    let ends = [format!("/{name}.rs"), format!("/{name}/main.rs")];
    source::files(root, "rs").iter().any(|path| {
        let path = source::relative(path, root);
        ends.iter().any(|end| path.ends_with(end))
    })
}

/// Whether a script has the option in its text, or a Rust program as a field.
fn is_option(option: &str, sources: &str) -> bool {
    let field = format!("{}: ", option.replace('-', "_"));
    sources.contains(&format!("--{option}")) || sources.contains(&field)
}

/// The text of the scripts and of the programs behind them.
pub(crate) fn sources(root: &Path) -> String {
    let mut text = String::new();
    for path in source::files(root, "") {
        let at = source::relative(&path, root);
        let folders = ["scripts/", "tests/src/", "tests/crates/sim/src/", "crates/weir/src/"];
        if folders.iter().any(|folder| at.starts_with(folder)) {
            text += &std::fs::read_to_string(&path).unwrap_or_default();
        }
    }
    text
}
