//! Links and paths in Markdown pages are valid: files, directories and headings exist.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Component, Path, PathBuf},
};

use super::Finding;

/// Directories that contain build output or cluster data.
const IGNORED: &[&str] = &[".git", "target", "data", "logs", "node_modules"];

/// The top-level directories with which a root-relative path can start.
const ROOTS: &[&str] = &["crates", "deploy", "docs", "migrations", "scripts"];

/// File extensions that distinguish a partial path from other text with a slash.
const EXTENSIONS: &[&str] = &["java", "md", "py", "rs", "sh", "sql"];

pub(super) fn check(root: &Path) -> Vec<Finding> {
    match Tree::read(root) {
        Ok(tree) => tree.pages.iter().flat_map(|(path, text)| tree.check(path, text)).collect(),
        Err(error) => vec![Finding { path: root.into(), line: 0, message: error.to_string() }],
    }
}

/// All files and directories relative to the root, and the text of all pages.
#[derive(Default)]
struct Tree {
    paths: BTreeSet<PathBuf>,
    pages: BTreeMap<PathBuf, String>,
}

impl Tree {
    fn read(root: &Path) -> io::Result<Self> {
        let mut tree = Self::default();
        let mut left = vec![PathBuf::new()];
        while let Some(directory) = left.pop() {
            for entry in fs::read_dir(root.join(&directory))? {
                let entry = entry?;
                let path = directory.join(entry.file_name());
                if entry.file_type()?.is_dir() {
                    if IGNORED.iter().any(|name| entry.file_name() == *name) {
                        continue;
                    }
                    left.push(path.clone());
                } else if path.extension().is_some_and(|ending| ending == "md") {
                    tree.pages.insert(path.clone(), fs::read_to_string(entry.path())?);
                }
                tree.paths.insert(path);
            }
        }
        Ok(tree)
    }

    fn check(&self, page: &Path, text: &str) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut in_code = false;
        for (index, line) in text.lines().enumerate() {
            let mut find =
                |message: String| findings.push(Finding { path: page.into(), line: index + 1, message });
            if line.starts_with("```") {
                in_code = !in_code;
            } else if in_code {
                for word in line.split_whitespace().filter(|word| !self.is_valid_path(word)) {
                    find(format!("`{word}` does not exist"));
                }
            } else {
                for target in targets(line).filter(|target| !self.is_valid_target(page, target)) {
                    find(format!("the target `{target}` does not exist"));
                }
                for span in line.split('`').skip(1).step_by(2) {
                    for word in span.split_whitespace().filter(|word| !self.is_valid_path(word)) {
                        find(format!("`{word}` does not exist"));
                    }
                }
            }
        }
        findings
    }

    /// Whether the target of a link is an existing file or directory with the given heading.
    fn is_valid_target(&self, page: &Path, target: &str) -> bool {
        if target.contains("://") {
            return true;
        }
        let (file, heading) = target.split_once('#').unwrap_or((target, ""));
        let path = if file.is_empty() {
            page.to_owned()
        } else {
            resolved(&page.parent().unwrap_or(page).join(file))
        };
        let in_page = |text: &String| text.lines().filter_map(anchor).any(|anchor| anchor == heading);
        self.paths.contains(&path) && (heading.is_empty() || self.pages.get(&path).is_some_and(in_page))
    }

    /// Whether a word is an existing path, or not a path at all. A path is relative to the root, or
    /// may be partial if it has a source file extension.
    fn is_valid_path(&self, word: &str) -> bool {
        let word = word.trim_matches(|c: char| "\"'(),;:".contains(c)).trim_end_matches('/');
        let path = Path::new(word);
        if !word.chars().all(|c| c.is_ascii_alphanumeric() || "/._-".contains(c)) {
            return true;
        }
        let first = path.components().next().unwrap_or(Component::CurDir).as_os_str();
        if ROOTS.iter().any(|root| first == *root) {
            return self.paths.contains(path);
        }
        let is_source =
            path.extension().is_some_and(|ending| EXTENSIONS.iter().any(|known| ending == *known));
        let is_elsewhere = path.is_absolute() || first == "target" || first == "..";
        let is_path = word.contains('/') || word.ends_with(".rs");
        !is_path || !is_source || is_elsewhere || self.paths.iter().any(|known| known.ends_with(path))
    }
}

/// The targets of all links in a line.
pub(crate) fn targets(line: &str) -> impl Iterator<Item = &str> {
    line.split("](").skip(1).filter_map(|rest| rest.split_once(')')).map(|(target, _)| target)
}

/// The anchor of a heading: its letters, digits, hyphens and underscores in lower case, with
/// hyphens for spaces.
fn anchor(line: &str) -> Option<String> {
    let title = line.strip_prefix('#')?.trim_start_matches('#').strip_prefix(' ')?.trim().to_lowercase();
    let kept = title.chars().filter(|c| c.is_alphanumeric() || "-_ ".contains(*c));
    Some(kept.map(|c| if c == ' ' { '-' } else { c }).collect())
}

/// Removes `.` and `..` from a path.
pub(crate) fn resolved(path: &Path) -> PathBuf {
    let mut resolved = PathBuf::new();
    for component in path.components() {
        match component {
            Component::ParentDir => _ = resolved.pop(),
            Component::CurDir => {}
            other => resolved.push(other),
        }
    }
    resolved
}

#[cfg(test)]
mod tests {
    use super::*;

    fn findings(text: &str) -> Vec<String> {
        let mut tree = Tree::default();
        let paths = [
            "docs",
            "docs/a.md",
            "crates/tools/drill/src/run/mod.rs",
            "crates/tools/drill/src/run",
            "scripts/run.sh",
        ];
        tree.paths.extend(paths.map(PathBuf::from));
        tree.pages.insert("docs/a.md".into(), "# `up`: it's A_1\n".to_owned());
        tree.check(Path::new("docs/b.md"), text).into_iter().map(|finding| finding.message).collect()
    }

    #[test]
    fn links_point_to_files_directories_and_headings() {
        assert_eq!(findings("[a](a.md), [b](../docs) [c](a.md#up-its-a_1) [d](https://a/b#c)"), [""; 0]);
        assert_eq!(findings("[a](x.md)"), ["the target `x.md` does not exist"]);
        assert_eq!(findings("[a](a.md#up)"), ["the target `a.md#up` does not exist"]);
    }

    #[test]
    fn paths_in_code_exist() {
        assert_eq!(
            findings("`run/mod.rs`, `mod.rs`, `crates/tools/drill/src/run/`, `a/b`, `tool.sh`, `*.rs`"),
            [""; 0]
        );
        assert_eq!(findings("`run/list.rs`"), ["`run/list.rs` does not exist"]);
        assert_eq!(
            findings("```sh\nscripts/run.sh x\nscripts/walk.sh x\n```\n"),
            ["`scripts/walk.sh` does not exist"]
        );
    }
}
