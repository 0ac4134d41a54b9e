//! Renders the pages in Node.js 26.

use std::process::Command;

#[test]
fn pages_are_rendered_with_node() {
    let mut tests = Command::new("node");
    tests.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/pages"));
    let output = tests
        .args(["--test", "--test-reporter=tap", "modules.test.js", "pages.test.js"])
        .output()
        .expect("node starts");
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{report}");
    assert!(report.contains("\n# skipped 0\n# todo 0\n"), "{report}");
}
