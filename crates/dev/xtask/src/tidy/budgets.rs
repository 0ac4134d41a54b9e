//! Size limits: a file can be read in one go.

use syn::{
    spanned::Spanned,
    visit::{self, Visit},
};

use super::{Finding, language};
use crate::workspace::SourceFile;

/// Maximum lines of a file without inline tests.
const FILE_LINES_MAX: usize = 800;

/// Maximum lines of `lib.rs`, `mod.rs` and `main.rs`, which contain docs, modules, re-exports and
/// wiring.
const ROOT_FILE_LINES_MAX: usize = 150;

/// Maximum lines of an inline test module. A longer one needs its own file.
const INLINE_TESTS_LINES_MAX: usize = 200;

pub(super) fn check(file: &SourceFile) -> Vec<Finding> {
    let name = file.path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let bound =
        if matches!(name, "lib.rs" | "mod.rs" | "main.rs") { ROOT_FILE_LINES_MAX } else { FILE_LINES_MAX };
    if file.is_test_only() || language::is_generated(&file.path) || !may_violate(&file.text, bound) {
        return Vec::new();
    }
    super::in_syntax(file, |syntax| {
        let mut visitor = Sizes { file, test_lines: 0, findings: Vec::new() };
        visitor.visit_file(syntax);
        let lines = file.text.lines().count().saturating_sub(visitor.test_lines);
        if lines > bound {
            visitor.find(0, format!("{lines} lines outside tests; the maximum for {name} is {bound}"));
        }
        if !syntax.attrs.iter().any(|attribute| attribute.path().is_ident("doc")) {
            visitor.find(1, "the file has no `//!` description".to_owned());
        }
        visitor.findings
    })
}

/// Whether the text might exceed a limit.
fn may_violate(text: &str, lines_max: usize) -> bool {
    let from_first_test = text.find("#[cfg(test)]").map_or("", |start| &text[start..]);
    !text.starts_with("//!")
        || text.lines().count() > lines_max
        || from_first_test.lines().count() > INLINE_TESTS_LINES_MAX
}

/// Whether the attributes contain `#[cfg(test)]`.
pub(super) fn is_test_module(attributes: &[syn::Attribute]) -> bool {
    attributes.iter().any(|attribute| {
        attribute.path().is_ident("cfg")
            && attribute.parse_args::<syn::Ident>().is_ok_and(|argument| argument == "test")
    })
}

struct Sizes<'a> {
    file: &'a SourceFile,
    test_lines: usize,
    findings: Vec<Finding>,
}

impl Sizes<'_> {
    fn find(&mut self, line: usize, message: String) {
        self.findings.push(Finding { path: self.file.path.clone(), line, message });
    }
}

impl<'ast> Visit<'ast> for Sizes<'_> {
    fn visit_item_mod(&mut self, module: &'ast syn::ItemMod) {
        if !is_test_module(&module.attrs) {
            return visit::visit_item_mod(self, module);
        }
        if module.content.is_none() {
            return;
        }
        let lines = module.span().end().line + 1 - module.span().start().line;
        self.test_lines += lines;
        if lines > INLINE_TESTS_LINES_MAX {
            let message = format!(
                "{lines} lines of inline tests; the maximum is {INLINE_TESTS_LINES_MAX}; move them to tests.rs"
            );
            self.find(module.span().start().line, message);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(path: &str, text: &str) -> Vec<String> {
        let file = SourceFile { path: path.into(), text: text.to_owned() };
        check(&file).into_iter().map(|finding| finding.message).collect()
    }

    #[test]
    fn long_tests_in_a_short_file_are_found() {
        let tests = |lines| {
            format!("//! Doc.\n#[cfg(test)]\nmod tests {{\n{}}}\n", "    const _: () = ();\n".repeat(lines))
        };
        assert_eq!(findings("src/a.rs", &tests(197)), [""; 0]);
        assert_eq!(findings("src/a.rs", &tests(199)).len(), 1);
    }

    #[test]
    fn a_long_root_file_is_found_and_a_long_test_file_is_not() {
        let text = format!("//! Doc.\n{}", "const _: () = ();\n".repeat(150));
        assert_eq!(findings("src/lib.rs", &text), ["151 lines outside tests; the maximum for lib.rs is 150"]);
        assert_eq!(findings("tests/lib.rs", &text), [""; 0]);
    }

    #[test]
    fn a_file_without_a_description_is_found() {
        assert_eq!(findings("src/a.rs", "fn f() {}\n"), ["the file has no `//!` description"]);
    }
}
