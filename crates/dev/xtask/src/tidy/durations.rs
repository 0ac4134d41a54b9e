//! A test with a real clock measures no duration, because the result depends on the machine. It may
//! print one. Drills are the exception, because outages are what they measure.

use std::ops::RangeInclusive;

use syn::{
    spanned::Spanned,
    visit::{self, Visit},
};

use super::{Finding, budgets::is_test_module};
use crate::workspace::SourceFile;

/// The drills, and the crate whose clock is always simulated.
const EXEMPT: &[&str] = &[
    "crates/tools/bench",
    "crates/tools/drill",
    "crates/dev/lab",
    "crates/dev/lab-bench",
    "crates/dev/sim",
    "crates/dev/system-tests/tests/scenarios/drills.rs",
];

/// A test that contains one of these texts does not run on a real clock.
const PAUSED: &[&str] =
    &["start_paused = true", "start_paused(true)", "with_paused_clock(", "with_network(", "time::pause()"];

pub(super) fn check(file: &SourceFile) -> Vec<Finding> {
    let is_benchmark = file.path.iter().any(|part| part == "benches" || part == "examples");
    let is_exempt = is_benchmark || EXEMPT.iter().any(|exempt| file.path.starts_with(exempt));
    if is_exempt || !file.text.lines().any(measures) {
        return Vec::new();
    }
    super::in_syntax(file, |syntax| {
        let mut code = TestCode { file, tests: Vec::new(), allowed: Vec::new() };
        if file.is_test_only() {
            code.tests.push(1..=usize::MAX);
        }
        code.visit_file(syntax);
        let lines = (1..).zip(file.text.lines());
        let found = lines.filter(|(number, line)| measures(line) && code.has_real_clock(*number));
        let message = "a test measures time on a real clock; wait for a condition, or pause the clock";
        found
            .map(|(line, _)| Finding { path: file.path.clone(), line, message: message.to_owned() })
            .collect()
    })
}

/// Whether a line of code computes the time between two moments.
fn measures(line: &str) -> bool {
    let is_difference = line.contains("duration_since(") && !line.contains("UNIX_EPOCH");
    !line.trim_start().starts_with("//") && (is_difference || line.contains(".elapsed()"))
}

fn is_paused(code: &str) -> bool {
    PAUSED.iter().any(|text| code.contains(text))
}

fn lines_of(node: &impl Spanned) -> RangeInclusive<usize> {
    node.span().start().line..=node.span().end().line
}

struct TestCode<'a> {
    file: &'a SourceFile,
    /// The lines of tests and their helpers.
    tests: Vec<RangeInclusive<usize>>,
    /// The lines that run on a paused clock, or only print.
    allowed: Vec<RangeInclusive<usize>>,
}

impl TestCode<'_> {
    fn has_real_clock(&self, line: usize) -> bool {
        let contains = |ranges: &[RangeInclusive<usize>]| ranges.iter().any(|range| range.contains(&line));
        contains(&self.tests) && !contains(&self.allowed)
    }

    /// A helper is assumed to run on a paused clock if a test in its file does.
    fn add_function(&mut self, attributes: &[syn::Attribute], lines: RangeInclusive<usize>) {
        let mut names = attributes.iter().filter_map(|attribute| attribute.path().segments.last());
        let is_test = names.any(|name| name.ident == "test");
        let mut code = (1..).zip(self.file.text.lines());
        if code.any(|(number, line)| (!is_test || lines.contains(&number)) && is_paused(line)) {
            self.allowed.push(lines);
        }
    }
}

impl<'ast> Visit<'ast> for TestCode<'_> {
    fn visit_item_mod(&mut self, module: &'ast syn::ItemMod) {
        if is_test_module(&module.attrs) {
            self.tests.push(lines_of(module));
        }
        visit::visit_item_mod(self, module);
    }

    fn visit_item_fn(&mut self, function: &'ast syn::ItemFn) {
        self.add_function(&function.attrs, lines_of(function));
        visit::visit_item_fn(self, function);
    }

    fn visit_impl_item_fn(&mut self, function: &'ast syn::ImplItemFn) {
        self.add_function(&function.attrs, lines_of(function));
        visit::visit_impl_item_fn(self, function);
    }

    fn visit_macro(&mut self, call: &'ast syn::Macro) {
        if call.path.is_ident("println") || call.path.is_ident("eprintln") {
            self.allowed.push(lines_of(call));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEST_FILE: &str = "crates/x/tests/x.rs";

    /// Returns the lines with findings. `TOOK` stands for a measurement, which this rule would
    /// otherwise find here.
    fn lines(path: &str, text: &str) -> Vec<usize> {
        let text = text.replace("TOOK", concat!("start.elapsed", "()"));
        check(&SourceFile { path: path.into(), text }).iter().map(|finding| finding.line).collect()
    }

    #[test]
    fn measurements_are_found_in_tests_and_their_helpers() {
        let test = "#[test]\nfn f() {\nassert!(TOOK < MAX);\n}";
        assert_eq!(lines(TEST_FILE, test), [3]);
        assert_eq!(lines(TEST_FILE, "impl A { fn slowest() -> Duration { TOOK } }"), [1]);
        let module = format!("fn product() {{ TOOK; }}\n#[cfg(test)]\nmod tests {{\n{test}\n}}");
        assert_eq!(lines("crates/x/src/x.rs", &module), [6]);
        assert_eq!(lines("crates/tools/drill/tests/x.rs", test), [0; 0]);
        assert_eq!(lines(TEST_FILE, "#[test]\nfn f() { println!(\"{:?}\",\nTOOK); }"), [0; 0]);
    }

    #[test]
    fn a_paused_clock_exempts_its_test_and_the_helpers_in_its_file() {
        let text = "#[tokio::test(start_paused = true)]\nasync fn paused() { TOOK; }\n\
                    fn helper() { TOOK; }\n#[tokio::test]\nasync fn real() { TOOK; }";
        assert_eq!(lines(TEST_FILE, text), [5]);
    }
}
