//! Functions of at most 70 lines, files of at most 600 without their tests. A function that is a
//! single `match` is a table: only its arms are limited, so that no match needs a default.

use syn::spanned::Spanned;
use syn::visit::{self, Visit};

use super::source::File;

const FUNCTION_LINES_MAX: usize = 70;
const FILE_LINES_MAX: usize = 600;

/// What is too long in a file, in words.
pub(crate) fn broken(file: &File) -> Vec<String> {
    let mut found = Found { path: &file.path, broken: Vec::new() };
    found.visit_file(&file.syntax);
    let lines = file.lines_count;
    if lines > FILE_LINES_MAX && !file.is_test() {
        found.broken.push(format!("{}: {lines} lines, at most {FILE_LINES_MAX}", file.path));
    }
    found.broken
}

struct Found<'a> {
    path: &'a str,
    broken: Vec<String>,
}

impl Found<'_> {
    fn function(&mut self, signature: &syn::Signature, block: &syn::Block) {
        let start = signature.span().start().line;
        let lines = match table(block) {
            Some(table) => table.arms.iter().map(lines_of).max().unwrap_or(0),
            None => block.span().end().line - start + 1,
        };
        if lines > FUNCTION_LINES_MAX {
            let path = self.path;
            let name = &signature.ident;
            self.broken.push(format!("{path}:{start}: {name} has {lines} lines, at most 70"));
        }
    }
}

fn lines_of(arm: &syn::Arm) -> usize {
    arm.span().end().line - arm.span().start().line + 1
}

/// The `match` that is all of a function's body, alone or inside `Ok(..)`.
fn table(block: &syn::Block) -> Option<&syn::ExprMatch> {
    let [syn::Stmt::Expr(body, None)] = &block.stmts[..] else { return None };
    let body = match body {
        syn::Expr::Call(call) if call.args.len() == 1 => &call.args[0],
        body => body,
    };
    let syn::Expr::Match(table) = body else { return None };
    Some(table)
}

impl<'ast> Visit<'ast> for Found<'_> {
    fn visit_item_fn(&mut self, function: &'ast syn::ItemFn) {
        self.function(&function.sig, &function.block);
        visit::visit_item_fn(self, function);
    }

    fn visit_impl_item_fn(&mut self, function: &'ast syn::ImplItemFn) {
        self.function(&function.sig, &function.block);
        visit::visit_impl_item_fn(self, function);
    }
}
