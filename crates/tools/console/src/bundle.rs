//! Joins the JavaScript modules of the pages into one script. Each request costs a browser several
//! milliseconds, and 40 small files compress worse than a large one.
//!
//! Each module becomes a function that returns its exports. All lines are copied unchanged, except
//! for these two forms at the start of a line:
//!
//! - `import { a, b as c } from './file.js';`, on one or more lines
//! - `export const`, `function`, `async function` or `class`, with one name
//!
//! Other forms and import cycles are errors. An exported name must not be reassigned.

/// The declarations that a module can export.
const DECLARATIONS: [&str; 4] = ["const ", "function ", "async function ", "class "];

/// Returns a script with the module `main` and all its imports. `files` contains pairs of name and
/// content.
///
/// # Errors
/// Returns the reason if a module is missing, or has an unsupported form.
pub(crate) fn bundle(main: &str, files: &[(&str, &str)]) -> Result<String, String> {
    let mut bundle = Bundle { files, started: Vec::new(), finished: Vec::new(), script: String::new() };
    bundle.add(main)?;
    Ok(bundle.script)
}

struct Bundle<'a> {
    files: &'a [(&'a str, &'a str)],
    started: Vec<&'a str>,
    finished: Vec<&'a str>,
    script: String,
}

impl<'a> Bundle<'a> {
    /// Appends a module after those that it imports, which is the order in which browsers run them.
    fn add(&mut self, name: &'a str) -> Result<(), String> {
        if self.finished.contains(&name) {
            return Ok(());
        }
        if self.started.contains(&name) {
            return Err(format!("{name} imports itself through other modules"));
        }
        self.started.push(name);
        let file = self.files.iter().find(|(known, _)| *known == name);
        let (_, source) = *file.ok_or_else(|| format!("there is no module {name}"))?;
        let mut body = String::new();
        let mut exports = Vec::new();
        let mut rest = source;
        while !rest.is_empty() {
            let (line, next) = split_statement(rest);
            rest = next;
            let unsupported = || format!("{name} has an unsupported line: {line}");
            if let Some(import) = line.strip_prefix("import ") {
                let (names, file) = parse_import(import).ok_or_else(unsupported)?;
                self.add(file)?;
                body += &format!("const {{{}}} = {};", names.replace(" as ", ": "), variable(file));
            } else if let Some(declaration) = line.strip_prefix("export ") {
                exports.push(declared_name(declaration).ok_or_else(unsupported)?);
                body += declaration;
            } else {
                body += line;
            }
            body.push('\n');
        }
        // The parenthesis before `function` makes browsers compile it eagerly instead of parsing it
        // twice.
        let variable = variable(name);
        let exports = exports.join(", ");
        self.script +=
            &format!("const {variable} = (function () {{\n{body}return {{ {exports} }};\n}})();\n");
        self.finished.push(name);
        Ok(())
    }
}

/// Splits off the first line, or all lines of an import.
fn split_statement(text: &str) -> (&str, &str) {
    let end = if text.starts_with("import ") { text.find(';').map(|it| it + 1) } else { text.find('\n') };
    let (statement, rest) = text.split_at(end.unwrap_or(text.len()));
    (statement, rest.strip_prefix('\n').unwrap_or(rest))
}

/// Splits an import into the imported names and the file name.
fn parse_import(import: &str) -> Option<(&str, &str)> {
    import.strip_prefix('{')?.strip_suffix("';")?.split_once("} from './")
}

fn declared_name(declaration: &str) -> Option<&str> {
    let rest = DECLARATIONS.iter().find_map(|keyword| declaration.strip_prefix(keyword))?;
    rest.split([' ', '(']).next().filter(|name| name.starts_with(char::is_alphabetic))
}

/// The name of the variable that holds a module's exports.
fn variable(file: &str) -> String {
    format!("${}", file.replace(['.', '-'], "_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modules_follow_their_imports_and_keep_their_text() {
        let files = [
            ("a.js", "import { b as c } from './b.js';\nimport { f } from './b.js';\nf('/** export */', c);"),
            ("b.js", "export const b = 1;\n/** Text. */\nexport async function f(x) {}"),
            ("unused.js", "export default 1;"),
        ];
        let expected = "const $b_js = (function () {\nconst b = 1;\n/** Text. */\nasync function f(x) {}\n\
                        return { b, f };\n})();\n\
                        const $a_js = (function () {\nconst { b: c } = $b_js;\nconst { f } = $b_js;\n\
                        f('/** export */', c);\nreturn {  };\n})();\n";
        assert_eq!(bundle("a.js", &files).unwrap(), expected);
    }

    #[test]
    fn other_forms_are_errors() {
        for source in [
            "export let a = 1;",
            "export default 1;",
            "export const { a } = b;",
            "export { a };",
            "import a from './b.js';",
            "import { a } from './missing.js';",
            "import { a } from './a.js';",
        ] {
            assert!(bundle("a.js", &[("a.js", source), ("b.js", "")]).is_err(), "{source}");
        }
    }

    #[test]
    fn an_import_can_have_several_lines() {
        let files = [("a.js", "import {\n  b as c,\n} from './b.js';\nc();\n"), ("b.js", "")];
        assert!(bundle("a.js", &files).unwrap().contains("const {\n  b: c,\n} = $b_js;\nc();\n"));
    }
}
