//! Builds the documentation into a site with search, with mdBook.
//!
//! The site has the layout of the repository, so the same relative links work in both. It contains
//! the README, `docs/`, and all files that these link to, directly or through other pages.

mod contents;
mod html;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    path::{Path, PathBuf},
    process::Command,
};

use crate::tidy::links;

/// The files in `docs/` that configure mdBook.
const SETTINGS: [&str; 2] = ["book.toml", "book.css"];

/// The Markdown texts, by their paths in the repository.
type Pages = BTreeMap<PathBuf, String>;

/// Replaces `directory` with the site and its sources. Returns the directory with the HTML files.
///
/// # Errors
/// Returns an error if mdBook fails or warns, if a page is missing from the table of contents or
/// the search index, or if a link is dead.
pub fn build(mdbook: &Path, root: &Path, directory: &Path) -> Result<PathBuf, String> {
    if directory.exists() {
        fs::remove_dir_all(directory).map_err(failure("remove", directory))?;
    }
    for name in SETTINGS {
        copy(&root.join("docs").join(name), &directory.join(name))?;
    }
    let pages = collect(root, &directory.join("src"))?;
    let (summary, mut problems) = contents::summary(&pages);
    let summary_path = directory.join("src/SUMMARY.md");
    fs::write(&summary_path, summary).map_err(failure("write", &summary_path))?;

    let output = Command::new(mdbook).arg("build").arg(directory).env("MDBOOK_LOG", "warn").output();
    let output = output.map_err(failure("run", mdbook))?;
    let warnings = String::from_utf8_lossy(&output.stderr);
    if !output.status.success() {
        return Err(format!("mdbook ended with {}:\n{warnings}", output.status));
    }
    problems.extend(warnings.lines().map(|line| format!("mdbook: {}", line.trim())));

    let site = directory.join("html");
    problems.extend(html::Site::read(&site)?.problems(pages.keys()));
    if problems.is_empty() { Ok(site) } else { Err(format!("the site has errors:\n{}", problems.join("\n"))) }
}

/// Copies the files of the site from the repository to `sources`.
fn collect(root: &Path, sources: &Path) -> Result<Pages, String> {
    let mut left = vec![PathBuf::from("README.md")];
    let docs = files_in(&root.join("docs"))?;
    let docs = docs.iter().filter(|path| !SETTINGS.iter().any(|name| *path == Path::new(name)));
    left.extend(docs.map(|path| Path::new("docs").join(path)));
    let mut copied = BTreeSet::new();
    let mut pages = Pages::new();
    while let Some(path) = left.pop() {
        let original = root.join(&path);
        // The check of the HTML files reports links to anything else.
        if !original.is_file() || !copied.insert(path.clone()) {
            continue;
        }
        copy(&original, &sources.join(&path))?;
        if path.extension().is_some_and(|extension| extension == "md") {
            let text = fs::read_to_string(&original).map_err(failure("read", &original))?;
            let targets = text.lines().flat_map(links::targets);
            left.extend(targets.filter_map(|target| destination(&path, target)).map(|(file, _)| file));
            pages.insert(path, text);
        }
    }
    Ok(pages)
}

/// Returns the file and the anchor of a link in `page`, or `None` if it leads to another site.
fn destination<'a>(page: &Path, target: &'a str) -> Option<(PathBuf, &'a str)> {
    let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
    if file.is_empty() {
        return Some((page.to_owned(), anchor));
    }
    (!file.contains(':')).then(|| (links::resolved(&page.with_file_name(file)), anchor))
}

/// Returns the paths of all files below a directory, relative to it.
fn files_in(directory: &Path) -> Result<BTreeSet<PathBuf>, String> {
    let mut files = BTreeSet::new();
    for entry in fs::read_dir(directory).map_err(failure("read", directory))? {
        let entry = entry.map_err(failure("read", directory))?;
        let name = PathBuf::from(entry.file_name());
        if entry.path().is_dir() {
            files.extend(files_in(&entry.path())?.iter().map(|path| name.join(path)));
        } else {
            files.insert(name);
        }
    }
    Ok(files)
}

fn copy(from: &Path, to: &Path) -> Result<(), String> {
    to.parent().map_or(Ok(()), fs::create_dir_all).map_err(failure("create", to))?;
    fs::copy(from, to).map(drop).map_err(failure("copy", from))
}

fn failure<'a>(action: &'a str, path: &'a Path) -> impl FnOnce(io::Error) -> String + 'a {
    move |error| format!("cannot {action} {}: {error}", path.display())
}
