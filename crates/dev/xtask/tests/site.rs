//! The documentation builds into a complete site.

use std::path::Path;

#[test]
fn the_site_has_all_pages_and_no_dead_link_with_mdbook() {
    let root = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../.."));
    let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join("site");
    let built = xtask::site::build(Path::new("mdbook"), root, &directory);
    let site = built.unwrap_or_else(|problems| panic!("{problems}"));
    assert!(site.join("index.html").is_file() && site.join("docs/tour.html").is_file());
}
