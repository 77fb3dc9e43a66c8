//! Code asks the rules of a shard for a behaviour, never for their version. Only the table of behaviours
//! and the modules named `legacy` may name a version.

use syn::visit::{self, Visit};

use super::source::File;

const TABLE: &str = "crates/core/streams/src/api/rules.rs";

/// The places where a file names a version of the rules, and must not.
pub(crate) fn broken(file: &File) -> Vec<String> {
    if file.is_test() || file.path == TABLE || file.path.ends_with("/legacy.rs") {
        return Vec::new();
    }
    let mut found = Versions::default();
    found.visit_file(&file.syntax);
    let describe = |line| format!("{}:{line}: ask the rules for a `Behaviour`", file.path);
    found.lines.into_iter().map(describe).collect()
}

#[derive(Default)]
struct Versions {
    lines: Vec<usize>,
}

impl Versions {
    fn search(&mut self, span: proc_macro2::Span, code: &str) {
        if code.replace(' ', "").contains("Rules::V") {
            self.lines.push(span.start().line);
        }
    }
}

impl<'ast> Visit<'ast> for Versions {
    fn visit_path(&mut self, path: &'ast syn::Path) {
        let names = Vec::from_iter(path.segments.iter().map(|it| it.ident.to_string()));
        self.search(path.segments[0].ident.span(), &names.join("::"));
        visit::visit_path(self, path);
    }

    fn visit_macro(&mut self, call: &'ast syn::Macro) {
        self.search(call.bang_token.span, &call.tokens.to_string());
    }

    fn visit_use_path(&mut self, path: &'ast syn::UsePath) {
        if path.ident == "Rules" {
            self.lines.push(path.ident.span().start().line);
        }
        visit::visit_use_path(self, path);
    }
}

#[test]
fn a_version_of_the_rules_is_found_outside_of_legacy_modules() {
    let count = |name: &str, text| {
        broken(&File::parse(&format!("crates/core/streams/src/{name}.rs"), text)).len()
    };
    for text in [
        "fn f() { rules >= Rules::V14; }",
        "fn f() { matches!(rules, Rules::V1); }",
        "use crate::Rules::*;",
    ] {
        assert_eq!([count("add", text), count("add/legacy", text)], [1, 0], "{text}");
    }
    assert_eq!(count("add", "fn f() { Rules::NEWEST.has(Behaviour::PagedIndex); }"), 0);
}
