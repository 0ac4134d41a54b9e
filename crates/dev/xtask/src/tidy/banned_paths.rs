//! Finds uses of forbidden paths such as `std::time::Instant`, in code and in `use` declarations.
//! Tests may use them.

use proc_macro2::Span;
use syn::{
    spanned::Spanned,
    visit::{self, Visit},
};

use super::Finding;
use crate::workspace::SourceFile;

/// The trailing segments of a banned path, and the suggested alternative.
pub(super) type BannedPath = (&'static [&'static str], &'static str);

/// Returns all uses of `banned` paths. `place` is where they are forbidden.
pub(super) fn find(file: &SourceFile, banned: &'static [BannedPath], place: &'static str) -> Vec<Finding> {
    if file.is_test_only() || !may_use(&file.text, banned) {
        return Vec::new();
    }
    super::in_syntax(file, |syntax| {
        let mut visitor = Paths { file, banned, place, findings: Vec::new() };
        visitor.visit_file(syntax);
        visitor.findings
    })
}

/// Whether a line of code contains the last segment of a banned path. This is a cheap check that
/// avoids parsing most files.
fn may_use(text: &str, banned: &[BannedPath]) -> bool {
    let mut code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
    code.any(|line| {
        let mut words = line.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
        words.any(|word| banned.iter().any(|(path, _)| path.last() == Some(&word)))
    })
}

struct Paths<'a> {
    file: &'a SourceFile,
    banned: &'static [BannedPath],
    place: &'static str,
    findings: Vec<Finding>,
}

impl Paths<'_> {
    fn check_path(&mut self, segments: &[String], span: Span) {
        for (banned, instead) in self.banned {
            let hit = segments.windows(banned.len()).any(|window| window.iter().eq(banned.iter()));
            if hit {
                let message = format!("`{}` in {}: {instead}", banned.join("::"), self.place);
                self.findings.push(Finding {
                    path: self.file.path.clone(),
                    line: span.start().line,
                    message,
                });
            }
        }
    }

    /// Checks all paths of `use a::{b, c::d}`.
    fn check_use(&mut self, prefix: &mut Vec<String>, tree: &syn::UseTree) {
        match tree {
            syn::UseTree::Path(path) => {
                prefix.push(path.ident.to_string());
                self.check_use(prefix, &path.tree);
                prefix.pop();
            }
            syn::UseTree::Group(group) => {
                for tree in &group.items {
                    self.check_use(prefix, tree);
                }
            }
            syn::UseTree::Name(syn::UseName { ident, .. })
            | syn::UseTree::Rename(syn::UseRename { ident, .. }) => {
                prefix.push(ident.to_string());
                self.check_path(prefix, ident.span());
                prefix.pop();
            }
            syn::UseTree::Glob(glob) => self.check_path(prefix, glob.span()),
        }
    }
}

impl<'ast> Visit<'ast> for Paths<'_> {
    fn visit_item_mod(&mut self, module: &'ast syn::ItemMod) {
        if !super::budgets::is_test_module(&module.attrs) {
            visit::visit_item_mod(self, module);
        }
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        let segments: Vec<String> = path.segments.iter().map(|segment| segment.ident.to_string()).collect();
        self.check_path(&segments, path.span());
        visit::visit_path(self, path);
    }

    fn visit_item_use(&mut self, item: &'ast syn::ItemUse) {
        self.check_use(&mut Vec::new(), &item.tree);
    }
}
