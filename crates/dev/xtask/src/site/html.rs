//! Checks the files that mdBook has written. Its anchors are not always those of GitHub.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
};

use super::{destination, failure, files_in};

/// The files of a built site.
#[derive(Default)]
pub(super) struct Site {
    files: BTreeSet<PathBuf>,
    documents: BTreeMap<PathBuf, Document>,
    search_index: String,
}

/// The references in an HTML file.
#[derive(Default)]
struct Document {
    anchors: BTreeSet<String>,
    /// Targets of links, images, scripts and style sheets.
    targets: BTreeSet<String>,
}

impl Site {
    pub(super) fn read(directory: &Path) -> Result<Self, String> {
        let mut site = Self { files: files_in(directory)?, ..Self::default() };
        for path in &site.files {
            let read = || fs::read_to_string(directory.join(path)).map_err(failure("read", path));
            let name = path.to_string_lossy();
            if name.starts_with("searchindex") {
                site.search_index = read()?;
            } else if name.ends_with(".html") && name != "404.html" {
                // The links of the error page start at the root of the server.
                site.documents.insert(path.clone(), Document::parse(&read()?));
            }
        }
        Ok(site)
    }

    /// Returns the dead links, and the pages that readers cannot find.
    pub(super) fn problems<'a>(&self, pages: impl IntoIterator<Item = &'a PathBuf>) -> Vec<String> {
        let mut problems = Vec::new();
        for (path, document) in &self.documents {
            let dead = document.targets.iter().filter(|target| !self.has_target(path, target));
            problems.extend(dead.map(|target| format!("{}: `{target}` is not in the site", path.display())));
        }
        let contents = self.documents.get(Path::new("toc.html"));
        for page in pages {
            let url = page.with_extension("html").display().to_string();
            if !contents.is_some_and(|contents| contents.targets.contains(&url)) {
                problems.push(format!("{url}: the table of contents lacks this page"));
            }
            if !self.search_index.contains(&format!("\"{url}#")) {
                problems.push(format!("{url}: the search index lacks this page"));
            }
        }
        problems
    }

    fn has_target(&self, page: &Path, target: &str) -> bool {
        destination(page, target).is_none_or(|(file, anchor)| match self.documents.get(&file) {
            Some(document) => anchor.is_empty() || document.anchors.contains(anchor),
            None => self.files.contains(&file),
        })
    }
}

impl Document {
    /// Reads HTML as mdBook writes it: `<` in text is escaped, and attributes have double quotes.
    fn parse(html: &str) -> Self {
        let mut document = Self::default();
        let outside_comments =
            html.split("<!--").map(|part| part.split_once("-->").map_or(part, |(_, rest)| rest));
        for part in outside_comments.flat_map(|text| text.split('<').skip(1)) {
            let tag = part.split_once('>').map_or(part, |(tag, _)| tag);
            let value = |name: &str| {
                let (_, rest) = tag.split_once(&format!(" {name}=\""))?;
                rest.split_once('"').map(|(value, _)| value.to_owned())
            };
            document.anchors.extend(value("id"));
            document.targets.extend(["href", "src", "srcset"].into_iter().filter_map(value));
        }
        document
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn site_with(html: &str) -> Site {
        let documents = [
            ("toc.html", r#"<a href="docs/a.html">A</a>"#),
            ("README.html", r#"<h1 id="top">Top</h1>"#),
            ("docs/a.html", html),
        ];
        Site {
            files: BTreeSet::from(["docs/a.png".into()]),
            documents: documents.map(|(path, html)| (path.into(), Document::parse(html))).into(),
            search_index: r#"{"doc_urls":["docs/a.html#a"]}"#.to_owned(),
        }
    }

    #[test]
    fn links_anchors_and_images_must_exist() {
        let valid = r##"<a id="a" href="#a"></a><a href="../README.html#top"></a><img src="a.png">
            <a href="https://example.com/b#c"></a><code> href="b"</code><!-- <a href="b"> -->"##;
        assert_eq!(site_with(valid).problems([]), [""; 0]);
        for target in ["b.html", "#b", "../README.html#b", "../docs"] {
            let problems = site_with(&format!(r#"<!-- --><a href="{target}">"#)).problems([]);
            assert_eq!(problems, [format!("docs/a.html: `{target}` is not in the site")]);
        }
        let problems = site_with(r#"<img alt="B" src="b.png">"#).problems([]);
        assert_eq!(problems, ["docs/a.html: `b.png` is not in the site"]);
    }

    #[test]
    fn each_page_must_be_in_the_table_of_contents_and_the_search_index() {
        let pages = ["docs/a.md", "README.md"].map(PathBuf::from);
        let expected = [
            "README.html: the table of contents lacks this page",
            "README.html: the search index lacks this page",
        ];
        assert_eq!(site_with("").problems(&pages), expected);
    }
}
