//! Derives the table of contents from the index, so that only one list of the pages exists.

use std::{collections::BTreeSet, path::Path};

use super::{Pages, destination};

const INDEX: &str = "docs/README.md";

/// Returns mdBook's `SUMMARY.md`, and a problem for each page in `docs/` that the index lacks.
///
/// A heading of the index becomes a part, and an item that starts with a link becomes a chapter.
pub(super) fn summary(pages: &Pages) -> (String, Vec<String>) {
    let mut summary = format!("# Summary\n\n[Overview](README.md)\n[Documentation]({INDEX})\n");
    let mut listed = BTreeSet::from([Path::new("README.md").to_owned(), Path::new(INDEX).to_owned()]);
    for line in pages.get(Path::new(INDEX)).into_iter().flat_map(|text| text.lines()) {
        if let Some(part) = line.strip_prefix("## ") {
            summary += &format!("\n# {part}\n\n");
        } else if let Some((start, target)) = item(line)
            && let Some((page, _)) = destination(Path::new(INDEX), target)
            && pages.contains_key(&page)
            && listed.insert(page.clone())
        {
            summary += &format!("{start}]({})\n", page.display());
        }
    }
    let mut problems = Vec::new();
    // mdBook renders only the pages in its table of contents.
    summary += "\n# From the repository\n\n";
    for page in pages.keys().filter(|page| !listed.contains(*page)) {
        summary += &format!("- [{0}]({0})\n", page.display());
        if page.starts_with("docs") {
            problems.push(format!("{}: add this page to {INDEX}", page.display()));
        }
    }
    (summary, problems)
}

/// Splits `- [title](target): text` into `- [title` with its indentation, and the target.
fn item(line: &str) -> Option<(&str, &str)> {
    let (start, rest) = line.split_once("](")?;
    start.trim_start().starts_with("- [").then_some((start, rest.split_once(')')?.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary_of(index: &str, others: &[&str]) -> (String, Vec<String>) {
        let mut pages: Pages = others.iter().map(|path| (path.into(), String::new())).collect();
        pages.insert(INDEX.into(), index.to_owned());
        summary(&pages)
    }

    #[test]
    fn the_index_becomes_the_table_of_contents() {
        let index = "# Docs\nSee [b](b.md).\n## Use\n- [A](use/a.md): text\n  - [B](b.md)\n- [C](../C.md)\n";
        let pages = ["README.md", "C.md", "docs/use/a.md", "docs/b.md", "crates/d.md"];
        let (summary, problems) = summary_of(index, &pages);
        let expected = "\n# Use\n\n- [A](docs/use/a.md)\n  - [B](docs/b.md)\n- [C](C.md)\n\
                        \n# From the repository\n\n- [crates/d.md](crates/d.md)\n";
        assert!(summary.ends_with(expected), "{summary}");
        assert_eq!(problems, [""; 0]);
    }

    #[test]
    fn a_page_without_an_item_in_the_index_is_a_problem() {
        let (_, problems) = summary_of("See [a](a.md).\n", &["docs/a.md"]);
        assert_eq!(problems, ["docs/a.md: add this page to docs/README.md"]);
    }
}
