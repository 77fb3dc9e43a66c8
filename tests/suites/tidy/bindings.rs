//! One binding a line: no `let` takes apart a tuple that it has just built. The rule holds in tests, too.

use syn::visit::{self, Visit};

use super::source::File;

/// The statements of a file that break the rule, in words.
pub(crate) fn broken(file: &File) -> Vec<String> {
    let mut lines = Lines(Vec::new());
    lines.visit_file(&file.syntax);
    file.tests.iter().for_each(|item| lines.visit_item(item));
    lines.0.iter().map(|line| format!("{}:{line}: bind one value a line", file.path)).collect()
}

struct Lines(Vec<usize>);

impl<'ast> Visit<'ast> for Lines {
    fn visit_local(&mut self, local: &'ast syn::Local) {
        if binds_several(local) {
            self.0.push(local.let_token.span.start().line);
        }
        visit::visit_local(self, local);
    }
}

fn binds_several(local: &syn::Local) -> bool {
    let Some(init) = &local.init else { return false };
    let pattern = match &local.pat {
        syn::Pat::Type(typed) => &*typed.pat,
        pattern => pattern,
    };
    // With an `else` the statement is one condition on all of the values.
    let is_condition = init.diverge.is_some();
    !is_condition && matches!((pattern, &*init.expr), (syn::Pat::Tuple(_), syn::Expr::Tuple(_)))
}
