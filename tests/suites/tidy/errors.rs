//! Errors of the product have types: no `Result<_, String>` under `crates/`, except in tests.

use syn::visit::{self, Visit};

use super::source::File;

/// The places of a file that break the rule, in words.
pub(crate) fn broken(file: &File) -> Vec<String> {
    if !file.path.starts_with("crates/") || file.is_test() {
        return Vec::new();
    }
    let mut lines = Lines(Vec::new());
    lines.visit_file(&file.syntax);
    lines.0.iter().map(|line| format!("{}:{line}: give this error a type", file.path)).collect()
}

struct Lines(Vec<usize>);

impl<'ast> Visit<'ast> for Lines {
    fn visit_path_segment(&mut self, segment: &'ast syn::PathSegment) {
        if has_string_error(segment) {
            self.0.push(segment.ident.span().start().line);
        }
        visit::visit_path_segment(self, segment);
    }
}

/// Whether this is `Result<_, String>`, or `Ok` or `Err` with these arguments.
fn has_string_error(segment: &syn::PathSegment) -> bool {
    if !["Result", "Ok", "Err"].iter().any(|name| segment.ident == name) {
        return false;
    }
    let syn::PathArguments::AngleBracketed(arguments) = &segment.arguments else { return false };
    match arguments.args.get(1) {
        Some(syn::GenericArgument::Type(syn::Type::Path(error))) => error.path.is_ident("String"),
        _ => false,
    }
}
