//! Output: results on standard output, messages on standard error. Results are tables, or JSON and
//! YAML for scripts. On a terminal, tables highlight problems.

use std::{
    io::{self, IsTerminal as _, Write},
    sync::atomic::{AtomicBool, Ordering},
};

use clap::ValueEnum;
pub use explain::text::count;
use serde::Serialize;
use unicode_width::UnicodeWidthStr as _;

pub use crate::say;
use crate::{
    exit::Failure,
    yaml::{write_yaml, write_yaml_item},
};

/// Writes a message to standard error.
#[macro_export]
macro_rules! say {
    ($($arg:tt)*) => {{
        use std::io::Write as _;
        // A closed standard error stream must not stop a command.
        let _ = writeln!(std::io::stderr(), $($arg)*);
    }};
}

/// Writes the message of an operation to standard error.
pub fn notify(message: &str) {
    say!("{message}");
}

/// Replaces the current line of standard error if that is a terminal. An empty text erases it.
pub fn show_status(text: &str) {
    if io::stderr().is_terminal() {
        let _ = write!(io::stderr(), "\r\x1b[K{text}");
    }
}

/// The format of results.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Human-readable tables; the layout may change.
    #[default]
    Table,
    /// Tables with more columns and complete values.
    Wide,
    /// The REST API's JSON, indented.
    Json,
    /// The same data as YAML.
    Yaml,
}

/// A result that can be printed as text. Its JSON form is its [`Serialize`] implementation.
///
/// `Owner` lets a program implement this trait for a type of another crate. The orphan rule permits
/// that if `Owner` is a type of the program.
pub trait Render<Owner = ()> {
    /// Writes the text. It ends with a line feed.
    fn render(&self, out: &mut dyn Write) -> io::Result<()>;

    /// Writes the text for `-o wide`.
    fn render_wide(&self, out: &mut dyn Write) -> io::Result<()> {
        self.render(out)
    }
}

impl Format {
    /// Writes `data` to standard output.
    ///
    /// # Errors
    /// Returns an error if standard output cannot be written to. A closed pipe (`dmq topic list |
    /// head -1`) is not an error.
    pub fn emit<Owner, T: Serialize + Render<Owner>>(self, data: &T) -> Result<(), Failure> {
        ignore_closed_pipe(self.write(data, &mut io::stdout().lock()))
    }

    /// Writes `data` to `out` and flushes it.
    ///
    /// # Errors
    /// Returns an error if `out` cannot be written to.
    pub fn write<Owner, T: Serialize + Render<Owner>>(self, data: &T, out: &mut dyn Write) -> io::Result<()> {
        self.write_as::<Owner>(data, data, out)
    }

    /// Whether this is a format for scripts.
    pub fn is_structured(self) -> bool {
        matches!(self, Self::Json | Self::Yaml)
    }

    /// Writes one item of a stream for scripts: a YAML document with its separator, or else one
    /// line of JSON.
    ///
    /// # Errors
    /// Returns an error if `out` cannot be written to.
    pub fn write_item(self, item: &impl Serialize, out: &mut impl Write) -> io::Result<()> {
        if self == Self::Yaml {
            return write_yaml_item(item, out);
        }
        serde_json::to_writer(&mut *out, item)?;
        writeln!(out)
    }

    /// This function is not generic over the result type, so both serializers are compiled only
    /// once.
    fn write_as<Owner>(
        self,
        text: &dyn Render<Owner>,
        data: &dyn erased_serde::Serialize,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        match self {
            Self::Table => text.render(out)?,
            Self::Wide => text.render_wide(out)?,
            Self::Json => {
                serde_json::to_writer_pretty(&mut *out, &data)?;
                writeln!(out)?;
            }
            Self::Yaml => write_yaml(data, out)?,
        }
        out.flush()
    }
}

/// Converts the result of writing to standard output. A closed pipe is ignored, because the reader
/// may exit early.
pub fn ignore_closed_pipe(written: io::Result<()>) -> Result<(), Failure> {
    match written {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(Failure::failed(error)),
        _ => Ok(()),
    }
}

/// Whether the output highlights problems. Only set for terminals, so that other output is plain.
static HIGHLIGHT: AtomicBool = AtomicBool::new(false);

/// Highlights problems if standard output is a terminal and `NO_COLOR` is not set.
pub fn highlight_on_terminals() {
    let is_disabled = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    HIGHLIGHT.store(io::stdout().is_terminal() && !is_disabled, Ordering::Relaxed);
}

/// Makes all further output plain.
pub fn disable_highlights() {
    HIGHLIGHT.store(false, Ordering::Relaxed);
}

/// Formats a message that reports a problem.
pub fn highlighted(text: String) -> String {
    if HIGHLIGHT.load(Ordering::Relaxed) { format!("{RED}{text}{PLAIN}") } else { text }
}

/// Replaces control characters and bidirectional overrides with `?`. Clients choose their own ids,
/// and could otherwise manipulate the operator's terminal.
pub fn printable(text: &str) -> String {
    let is_override = |char: char| matches!(char, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    text.replace(|char: char| char.is_control() || is_override(char), "?")
}

/// A table with a header. Each column is as wide as its widest cell.
pub struct Table<const N: usize>(Vec<Vec<String>>);

impl<const N: usize> Table<N> {
    /// Creates a table with these column names.
    pub fn new(head: [&str; N]) -> Self {
        Self(vec![head.map(str::to_owned).into()])
    }

    /// Adds a row. Cells cannot contain colors or line breaks; see [`printable`].
    pub fn row(&mut self, cells: [String; N]) {
        self.0.push(cells.iter().map(|cell| printable(cell)).collect());
    }

    /// Adds a column on the right, with one cell for each row.
    pub fn column(&mut self, name: &str, cells: impl IntoIterator<Item = String>) {
        let column = std::iter::once(name.to_owned()).chain(cells);
        for (row, cell) in self.0.iter_mut().zip(column) {
            row.push(printable(&cell));
        }
    }

    /// Writes the table with two spaces between columns and without trailing spaces.
    pub fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        self.write_with(HIGHLIGHT.load(Ordering::Relaxed), out)
    }

    fn write_with(&self, highlight: bool, out: &mut dyn Write) -> io::Result<()> {
        let Some((head, rows)) = self.0.split_first() else { return Ok(()) };
        let mut widths = vec![0_usize; head.len()];
        for row in &self.0 {
            for (width, cell) in widths.iter_mut().zip(row) {
                *width = (*width).max(cell.width());
            }
        }
        write_line(head, &widths, |_, _| false, out)?;
        for row in rows {
            let is_highlighted = |column: usize, cell: &str| {
                highlight && head.get(column).is_some_and(|name| is_problem(name, cell))
            };
            write_line(row, &widths, is_highlighted, out)?;
        }
        Ok(())
    }
}

fn write_line(
    cells: &[String],
    widths: &[usize],
    is_highlighted: impl Fn(usize, &str) -> bool,
    out: &mut dyn Write,
) -> io::Result<()> {
    let mut line = String::new();
    for (column, (cell, width)) in cells.iter().zip(widths).enumerate() {
        let padding = " ".repeat(width.saturating_sub(cell.width()) + 2);
        if is_highlighted(column, cell) {
            line.extend([RED, cell.as_str(), PLAIN, padding.as_str()]);
        } else {
            line.extend([cell.as_str(), padding.as_str()]);
        }
    }
    writeln!(out, "{}", line.trim_end())
}

const RED: &str = "\x1b[31m";
const PLAIN: &str = "\x1b[0m";

/// Whether a cell reports a problem: something that has stopped, or a number of affected items.
fn is_problem(column: &str, cell: &str) -> bool {
    match column {
        "OFFLINE" | "UNDER-REPLICATED" | "NOT IN SYNC" | "DEAD" => !matches!(cell, "0" | "-"),
        "NEXT" => cell == "paused",
        _ => matches!(cell, "OFFLINE" | "NO RESPONSE"),
    }
}

/// Formats a value, or `-` if there is none.
pub fn or_dash<T: ToString>(value: Option<T>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Joins values with commas, or returns `-` if there are none.
pub fn comma_separated<T: ToString>(values: impl IntoIterator<Item = T>) -> String {
    let values: Vec<String> = values.into_iter().map(|value| value.to_string()).collect();
    if values.is_empty() { "-".to_owned() } else { values.join(",") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_aligned_and_have_no_trailing_spaces() {
        let mut table = Table::new(["ID", "STATUS"]);
        table.row(["101".into(), "ONLINE".into()]);
        table.row(["7".into(), or_dash::<u8>(None)]);
        let mut out = Vec::new();
        table.write(&mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert_eq!(text, "ID   STATUS\n101  ONLINE\n7    -\n");
    }

    #[test]
    fn cells_cannot_manipulate_the_terminal() {
        let mut table = Table::new(["A"]);
        table.row(["\x1b[2J\n".into()]);
        table.column("B", ["a\u{202e}b".to_owned()]);
        let mut out = Vec::new();
        table.write(&mut out).unwrap();
        assert_eq!(String::from_utf8(out).unwrap(), "A      B\n?[2J?  a?b\n");
    }

    #[test]
    fn only_problems_are_highlighted() {
        let mut table = Table::new(["TOPIC", "OFFLINE"]);
        table.row(["a".into(), "0".into()]);
        table.row(["b".into(), "2".into()]);
        table.column("STATUS", ["ONLINE", "OFFLINE"].map(str::to_owned));
        let text = |highlight| {
            let mut out = Vec::new();
            table.write_with(highlight, &mut out).unwrap();
            String::from_utf8(out).unwrap()
        };
        let plain = "TOPIC  OFFLINE  STATUS\na      0        ONLINE\nb      2        OFFLINE\n";
        assert_eq!(text(false), plain);
        let highlighted =
            plain.replace("2 ", "\x1b[31m2\x1b[0m ").replace("  OFFLINE\n", "  \x1b[31mOFFLINE\x1b[0m\n");
        assert_eq!(text(true), highlighted);
    }

    #[test]
    fn yaml_contains_the_same_data_as_json() {
        #[derive(Serialize)]
        struct Topic {
            name: &'static str,
            configs: std::collections::BTreeMap<String, String>,
            isr: Vec<i32>,
        }
        impl Render for Topic {
            fn render(&self, _: &mut dyn Write) -> io::Result<()> {
                Ok(())
            }
        }
        let configs = [("retention.ms".to_owned(), "1000".to_owned())].into();
        let topic = Topic { name: "orders", configs, isr: vec![101, 102] };
        let mut out = Vec::new();
        Format::Yaml.write(&topic, &mut out).unwrap();
        let text = String::from_utf8(out).unwrap();
        assert!(text.starts_with("name: orders\n") && text.ends_with("102\n"), "{text}");
        let read: serde_json::Value = serde_saphyr::from_str(&text).unwrap();
        assert_eq!(read, serde_json::to_value(&topic).unwrap());
    }

    #[test]
    fn the_items_of_a_stream_can_be_read_one_by_one() {
        let items = ["one", "two\n---\nlines\n\n"].map(|value| serde_json::json!({ "value": value }));
        let write = |format: Format| {
            let mut out = Vec::new();
            items.iter().try_for_each(|item| format.write_item(item, &mut out)).unwrap();
            String::from_utf8(out).unwrap()
        };
        let documents: Vec<serde_json::Value> = serde_saphyr::from_multiple(&write(Format::Yaml)).unwrap();
        assert_eq!(documents, items);
        let json = write(Format::Json);
        let lines: Vec<serde_json::Value> = json.lines().map(|line| line.parse().unwrap()).collect();
        assert_eq!(lines, items);
    }
}
