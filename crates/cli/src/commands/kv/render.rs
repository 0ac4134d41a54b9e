//! Tables and plain text for the results of `dmq kv`.

use std::io::{self, Write};

use explain::text;
use http_api::kv::{BatchResult, DeleteResult, KeyChangeInfo, KeyInfo, KeyList, KvStatus, WriteResult};
use metadata_core::kv::JsonText;

use crate::{
    Dmq,
    commands::summary,
    output::{Render, Table, or_dash},
};

/// Formats a value. Strings are not quoted, so that scripts can use them directly.
fn plain(value: &JsonText) -> String {
    serde_json::from_str::<String>(value.get()).unwrap_or_else(|_| value.get().to_owned())
}

/// Formats a value for a table cell.
fn cell(value: &JsonText) -> String {
    serde_json::from_str(value.get()).map_or_else(|_| value.get().to_owned(), |value| summary(&value))
}

impl Render<Dmq> for KeyInfo {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "{}", plain(&self.value))
    }

    fn render_wide(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["KEY", "REVISION", "CREATED", "STALE MS", "VALUE"]);
        table.row([
            self.key.clone(),
            self.revision.to_string(),
            self.created_revision.to_string(),
            or_dash(self.stale_ms),
            self.value.get().to_owned(),
        ]);
        table.write(out)
    }
}

impl Render<Dmq> for KeyList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["KEY", "REVISION", "VALUE"]);
        for info in &self.keys {
            table.row([info.key.clone(), info.revision.to_string(), cell(&info.value)]);
        }
        table.write(out)
    }
}

impl Render<Dmq> for WriteResult {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        match &self.value {
            Some(value) => writeln!(out, "{}", plain(value)),
            None => writeln!(out, "revision {}", self.revision),
        }
    }
}

impl Render<Dmq> for DeleteResult {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(out, "{}", if self.deleted { "deleted" } else { "the key did not exist" })
    }
}

impl Render<Dmq> for BatchResult {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let branch = if self.succeeded { "do" } else { "else" };
        writeln!(out, "performed `{branch}` at revision {}", self.revision)?;
        for result in self.results.iter().filter_map(|result| result.value.as_ref()) {
            writeln!(out, "{}", plain(result))?;
        }
        Ok(())
    }
}

impl Render<Dmq> for KeyChangeInfo {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let value = self.value.as_ref().map_or("(deleted)", JsonText::get);
        writeln!(out, "{}  {}  {value}", self.revision, self.key)
    }
}

impl Render<Dmq> for KvStatus {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let size = |bytes: usize| text::size(bytes as u64);
        let known = |value: Option<String>| value.unwrap_or_else(|| "-".to_owned());
        let mut table = Table::new(["REVISION", "KEYS", "SIZE", "SESSIONS"]);
        table.row([
            self.revision.to_string(),
            format!("{} of {}", known(self.keys.map(|keys| keys.to_string())), self.keys_max),
            format!("{} of {}", known(self.bytes.map(size)), size(self.bytes_max)),
            known(self.sessions.map(|sessions| sessions.to_string())),
        ]);
        table.write(out)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_printed_without_quotes() {
        for (json, text) in [(r#""a\nb""#, "a\nb"), (r#"{"a":"b"}"#, r#"{"a":"b"}"#), ("18", "18")] {
            assert_eq!(plain(&JsonText::new(json).unwrap()), text);
        }
    }
}
