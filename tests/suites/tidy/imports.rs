//! Imports between the files of one crate: folders use lower ones only, and at most three files
//! import each other in a cycle.
//!
//! An import through a re-export counts as one of the file that defines the item, so a facade
//! (`pub use state::Replica;`) ties nothing together by itself.

use std::collections::{BTreeMap, BTreeSet};

use syn::visit::{self, Visit};

use super::source::File;

/// How many files may import each other in a cycle.
const CYCLE_MAX: usize = 3;

/// The folders of a crate, lowest first: a file uses its own folder and lower ones.
const ORDERS: &[(&str, &[&str])] = &[
    ("replication", &["limits", "peers", "group", "requests"]),
    (
        "shards",
        &[
            "options",
            "environment",
            "fatal",
            "tasks",
            "disk",
            "transfer_record",
            "common",
            "local",
            "standby",
            "lineage",
            "leadership",
            "repair",
            "vacuum",
            "users",
            "settings",
            "defaults",
            "backup",
            "upgrade",
            "membership",
            "split",
            "status",
            "monitor",
            "supervisor",
            "host",
            "service",
            "offline",
        ],
    ),
    (
        "resp-port",
        &[
            "limits",
            "address",
            "no_reply",
            "dispatch",
            "shared",
            "session",
            "commands",
            "table",
            "manual",
            "connection",
        ],
    ),
    ("dialect", &["spec", "protocol", "commands", "table", "calls"]),
    ("server", &["failure", "former", "logging", "ports", "watchdog", "node", "pages"]),
    (
        "streams",
        &["api", "encoding", "data", "shard", "shard/checkpoint", "commands", "queries", "machine"],
    ),
];

/// What breaks these rules in any crate, in words.
pub(crate) fn broken(files: &[File]) -> Vec<String> {
    let folders: BTreeSet<&str> = files.iter().filter_map(File::crate_folder).collect();
    let broken_by = |folder: &str| {
        let it = Crate::of(folder, files);
        let name = folder.rsplit('/').next().unwrap_or(folder);
        let mut broken = it.cycles();
        if let Some((_, order)) = ORDERS.iter().find(|(crate_name, _)| *crate_name == name) {
            broken.extend(it.upward(order));
        }
        broken
    };
    folders.into_iter().flat_map(broken_by).collect()
}

/// A module's path below its crate, without the crate: `["network", "grpc"]`. The root's is empty.
type Path = Vec<String>;

/// The modules of one crate and what each uses of the others.
pub(crate) struct Crate {
    folder: String,
    modules: BTreeMap<Path, Module>,
}

/// A module that stands in a file of its own.
struct Module {
    file: String,
    children: BTreeSet<String>,
    items: BTreeSet<String>,
    /// Names that `use` brings in, with the whole path of each.
    names: BTreeMap<String, Path>,
    globs: Vec<Path>,
    /// Every path that the code takes from its own crate, from the crate's root on.
    taken: BTreeSet<Path>,
}

impl Crate {
    /// The crate in `folder` (`crates/cluster/shards`), of `files` from the whole project.
    pub(crate) fn of(folder: &str, files: &[File]) -> Self {
        let source = format!("{folder}/src/");
        let mut modules = BTreeMap::new();
        for file in files.iter().filter(|file| !file.is_test()) {
            let Some(path) = file.path.strip_prefix(&source).and_then(module_path) else {
                continue;
            };
            let module = PathCollector::read(file, &path);
            modules.insert(path, module);
        }
        let mut it = Self { folder: folder.to_owned(), modules };
        it.drop_undeclared();
        it
    }

    /// Drops files that only a test build declares.
    fn drop_undeclared(&mut self) {
        loop {
            let declared = |path: &Path| {
                path.split_last().is_none_or(|(name, parent)| {
                    self.modules.get(parent).is_some_and(|it| it.children.contains(name))
                })
            };
            let gone: Vec<Path> =
                self.modules.keys().filter(|path| !declared(path)).cloned().collect();
            if gone.is_empty() {
                return;
            }
            self.modules.retain(|path, _| !gone.contains(path));
        }
    }

    /// The imports of each module: what it imports from, and one name it takes there.
    fn arrows(&self) -> BTreeMap<&Path, BTreeMap<&Path, String>> {
        let mut arrows: BTreeMap<&Path, BTreeMap<&Path, String>> = BTreeMap::new();
        for (path, module) in &self.modules {
            let from = arrows.entry(path).or_default();
            for taken in &module.taken {
                if let Some(target) = self.home_of(taken, 0)
                    && target != path
                {
                    from.entry(target).or_insert_with(|| taken.join("::"));
                }
            }
        }
        arrows
    }

    /// The module that defines what `path` names, followed through re-exports.
    fn home_of(&self, path: &[String], depth: usize) -> Option<&Path> {
        let deepest =
            (0..=path.len()).rev().find(|end| self.modules.contains_key(&path[..*end]))?;
        let (home, module) = self.modules.get_key_value(&path[..deepest])?;
        let Some(name) = path.get(deepest) else { return Some(home) };
        if module.items.contains(name) || depth > 8 {
            return Some(home);
        }
        if let Some(whole) = module.names.get(name).filter(|whole| whole.as_slice() != path) {
            return self.home_of(&[whole.as_slice(), &path[deepest + 1..]].concat(), depth + 1);
        }
        let through_glob = module.globs.iter().find(|glob| {
            let there = self.modules.get(*glob);
            there.is_some_and(|it| it.items.contains(name) || it.names.contains_key(name))
        });
        through_glob.map_or(Some(home), |glob| {
            self.home_of(&[glob.as_slice(), &path[deepest..]].concat(), depth + 1)
        })
    }

    /// Cycles of more than three files, in words.
    pub(crate) fn cycles(&self) -> Vec<String> {
        let arrows = self.arrows();
        let reach: BTreeMap<&Path, BTreeSet<&Path>> =
            arrows.keys().map(|path| (*path, reachable(path, &arrows))).collect();
        let mut told = BTreeSet::new();
        let mut found = Vec::new();
        for path in reach.keys() {
            let cycle: Vec<&Path> =
                reach[path].iter().copied().filter(|other| reach[other].contains(path)).collect();
            if cycle.len() > CYCLE_MAX && told.insert(cycle.clone()) {
                found.push(self.describe(&cycle, &arrows));
            }
        }
        found
    }

    fn describe(
        &self,
        cycle: &[&Path],
        arrows: &BTreeMap<&Path, BTreeMap<&Path, String>>,
    ) -> String {
        let mut text = format!(
            "{}: {} files import each other, at most {CYCLE_MAX} may",
            self.folder,
            cycle.len()
        );
        for from in cycle {
            for (to, name) in arrows[*from].iter().filter(|(to, _)| cycle.contains(*to)) {
                let from = &self.modules[*from].file;
                let to = &self.modules[*to].file;
                text.push_str(&format!("\n    {from} -> {to}: {name}"));
            }
        }
        text
    }

    /// Imports from a folder that stands higher in `order`, which is lowest first; and modules
    /// without a place in it.
    pub(crate) fn upward(&self, order: &[&str]) -> Vec<String> {
        // A folder inside one of the order may have a place of its own.
        let level = |path: &Path| {
            (1..=path.len()).rev().find_map(|end| {
                let folder = path[..end].join("/");
                order.iter().position(|it| *it == folder)
            })
        };
        let mut found = Vec::new();
        for (from, targets) in self.arrows() {
            if from.is_empty() {
                continue;
            }
            let file = &self.modules[from].file;
            let Some(own) = level(from) else {
                found.push(format!(
                    "{file}: stands in no folder of the order in tests/suites/tidy/imports.rs"
                ));
                continue;
            };
            for (to, name) in targets {
                if !to.is_empty() && level(to).is_some_and(|it| it > own) {
                    found.push(format!("{file} must not use {}: {name}", self.modules[to].file));
                }
            }
        }
        found
    }
}

fn reachable<'a>(
    from: &'a Path,
    arrows: &BTreeMap<&'a Path, BTreeMap<&'a Path, String>>,
) -> BTreeSet<&'a Path> {
    let mut found = BTreeSet::new();
    let mut next = vec![from];
    while let Some(path) = next.pop() {
        next.extend(arrows[path].keys().copied().filter(|to| found.insert(*to)));
    }
    found
}

/// `network/grpc.rs` and `network/grpc/mod.rs` are `["network", "grpc"]`.
fn module_path(file: &str) -> Option<Path> {
    let mut path: Path = file.strip_suffix(".rs")?.split('/').map(str::to_owned).collect();
    if matches!(path.last()?.as_str(), "mod" | "lib" | "main") {
        path.pop();
    }
    Some(path)
}

/// Reads one file's declarations and the paths that it uses.
struct PathCollector<'a> {
    own: &'a Path,
    module: Module,
}

impl<'a> PathCollector<'a> {
    fn read(file: &File, own: &'a Path) -> Module {
        let module = Module {
            file: file.path.clone(),
            children: BTreeSet::new(),
            items: BTreeSet::new(),
            names: BTreeMap::new(),
            globs: Vec::new(),
            taken: BTreeSet::new(),
        };
        let mut reader = Self { own, module };
        file.syntax.items.iter().for_each(|item| reader.declaration(item));
        reader.visit_file(&file.syntax);
        reader.module
    }

    fn declaration(&mut self, item: &syn::Item) {
        let name = match item {
            syn::Item::Mod(it) if it.content.is_none() => {
                self.module.children.insert(it.ident.to_string());
                return;
            }
            syn::Item::Const(it) => &it.ident,
            syn::Item::Enum(it) => &it.ident,
            syn::Item::Fn(it) => &it.sig.ident,
            syn::Item::Static(it) => &it.ident,
            syn::Item::Struct(it) => &it.ident,
            syn::Item::Trait(it) => &it.ident,
            syn::Item::Type(it) => &it.ident,
            syn::Item::Union(it) => &it.ident,
            _ => return,
        };
        self.module.items.insert(name.to_string());
    }

    /// The same path from the crate's root on; `None` where it leads out of the crate.
    fn whole_path(&self, path: &[String]) -> Option<Path> {
        let (first, rest) = path.split_first()?;
        match first.as_str() {
            "crate" => Some(rest.to_vec()),
            "self" => Some([self.own, rest].concat()),
            "super" => {
                let ups = path.iter().take_while(|part| *part == "super").count();
                let parent = self.own.get(..self.own.len().checked_sub(ups)?)?;
                Some([parent, &path[ups..]].concat())
            }
            child if self.module.children.contains(child) => {
                Some([self.own.as_slice(), path].concat())
            }
            _ => None,
        }
    }

    fn import(&mut self, tree: &syn::UseTree, mut before: Path) {
        match tree {
            syn::UseTree::Path(it) => {
                before.push(it.ident.to_string());
                self.import(&it.tree, before);
            }
            syn::UseTree::Group(it) => {
                it.items.iter().for_each(|tree| self.import(tree, before.clone()));
            }
            syn::UseTree::Name(it) if it.ident == "self" => {
                let name = before.last().cloned().unwrap_or_default();
                self.imported(name, &before);
            }
            syn::UseTree::Name(it) => {
                before.push(it.ident.to_string());
                self.imported(it.ident.to_string(), &before);
            }
            syn::UseTree::Rename(it) => {
                if it.ident != "self" {
                    before.push(it.ident.to_string());
                }
                self.imported(it.rename.to_string(), &before);
            }
            syn::UseTree::Glob(_) => {
                if let Some(path) = self.whole_path(&before) {
                    self.module.taken.insert(path.clone());
                    self.module.globs.push(path);
                }
            }
        }
    }

    fn imported(&mut self, name: String, path: &[String]) {
        if let Some(path) = self.whole_path(path) {
            self.module.taken.insert(path.clone());
            self.module.names.insert(name, path);
        }
    }
}

impl<'ast> Visit<'ast> for PathCollector<'_> {
    fn visit_item_use(&mut self, item: &'ast syn::ItemUse) {
        self.import(&item.tree, Path::new());
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        let parts: Path = path.segments.iter().map(|part| part.ident.to_string()).collect();
        if parts.len() > 1
            && let Some(path) = self.whole_path(&parts)
        {
            self.module.taken.insert(path);
        }
        visit::visit_path(self, path);
    }
}
