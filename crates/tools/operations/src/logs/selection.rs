//! The processes and the lines that `dmq logs` shows.

use cli_support::exit::Failure;
use http_api::logs::{LogLine, LogsQuery};
use itertools::Itertools as _;
use serde::Serialize;

/// A log line and the process that wrote it.
#[derive(Debug, Serialize)]
pub struct ProcessLine {
    pub process: String,
    #[serde(flatten)]
    pub line: LogLine,
}

/// The filters of the command.
pub struct Selection {
    /// Names, ids or roles. Empty for all processes.
    pub processes: Vec<String>,
    pub query: LogsQuery,
}

impl Selection {
    pub fn includes(&self, process: &str) -> bool {
        self.processes.is_empty() || self.processes.iter().any(|word| refers_to(word, process))
    }

    /// Refuses an argument that refers to none of the `known` processes.
    pub fn check(&self, known: &[String]) -> Result<(), Failure> {
        let unknown = self.processes.iter().find(|word| !known.iter().any(|name| refers_to(word, name)));
        let Some(word) = unknown else { return Ok(()) };
        let mut message = format!("the cluster has no process `{word}`; it has {}", known.join(", "));
        if !word.ends_with(|char: char| char.is_ascii_digit()) {
            let topic = explain::text::shell_word(word);
            message += &format!("\n     to read a topic, use `dmq consume {topic} --follow`");
        }
        Err(Failure::failed(message))
    }
}

/// `broker-101` is also selected by `101`, `broker` and `brokers`.
fn refers_to(word: &str, process: &str) -> bool {
    let is_part = |(role, id): (&str, &str)| word == id || word.trim_end_matches('s') == role;
    word == process || process.split_once('-').is_some_and(is_part)
}

/// Merges the lines of processes by time, and returns the last `tail` of them. The lines of one
/// process keep their order, even if its clock was set back.
pub fn merge(processes: Vec<Vec<ProcessLine>>, tail: usize) -> Vec<ProcessLine> {
    let count: usize = processes.iter().map(Vec::len).sum();
    let merged = processes.into_iter().kmerge_by(|one, other| one.line.time < other.line.time);
    merged.skip(count.saturating_sub(tail)).collect()
}

#[cfg(test)]
mod tests {
    use http_api::logs::LogLevel;

    use super::*;

    #[test]
    fn a_process_is_selected_by_its_name_id_or_role() {
        for word in ["broker-101", "101", "broker", "brokers"] {
            assert!(refers_to(word, "broker-101") && !refers_to(word, "metadata-1"), "{word}");
        }
        assert!(!refers_to("1", "broker-101") && !refers_to("broker-1", "broker-101"));
    }

    #[test]
    fn the_lines_of_a_process_keep_their_order_if_its_clock_goes_backwards() {
        let line = |time| {
            let target = String::new();
            let message = String::new();
            let line =
                LogLine { time, level: LogLevel::Info, target, event: None, message, fields: [].into() };
            ProcessLine { process: String::new(), line }
        };
        let merged = merge(vec![[10, 30, 20].map(line).into(), [15, 40].map(line).into()], 4);
        assert_eq!(merged.iter().map(|it| it.line.time).collect::<Vec<_>>(), [15, 30, 20, 40]);
    }
}
