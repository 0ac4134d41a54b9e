//! Lists of paths in one string, separated by commas. `\,` stands for a comma in a path, and `\\`
//! for a backslash.

use std::mem;

/// Splits a list into paths and trims the whitespace around each.
pub fn split_paths(list: &str) -> Vec<String> {
    let mut paths = Vec::new();
    let mut path = String::new();
    let mut rest = list.chars().peekable();
    while let Some(character) = rest.next() {
        match character {
            '\\' => path.push(rest.next_if(|next| matches!(next, ',' | '\\')).unwrap_or('\\')),
            ',' => paths.push(mem::take(&mut path)),
            other => path.push(other),
        }
    }
    paths.push(path);
    paths.iter().map(|path| path.trim()).filter(|path| !path.is_empty()).map(str::to_owned).collect()
}

/// Joins paths into a list, escaping commas and backslashes.
pub fn join_paths<P: AsRef<str>>(paths: impl IntoIterator<Item = P>) -> String {
    let escape = |path: P| path.as_ref().replace('\\', r"\\").replace(',', r"\,");
    paths.into_iter().map(escape).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_with_commas_are_escaped() {
        assert_eq!(split_paths("/disk1/dmq, /disk2/dmq,"), ["/disk1/dmq", "/disk2/dmq"]);
        assert_eq!(split_paths(r"a\,b,c\d"), ["a,b", r"c\d"]);
        for paths in [vec!["/a, b=c/\u{e4}"], vec!["/a", r"/b\", "/c,"], vec![r"/a\\,"]] {
            assert_eq!(split_paths(&join_paths(&paths)), paths);
        }
        assert!(split_paths(" , ").is_empty());
    }
}
