//! The record history as a file: for analyzing a failed run, and for checking other clients.

use std::{
    fs::File,
    io::{self, BufWriter, Write},
    path::Path,
    str::FromStr,
    time::Duration,
};

use common::{Offset, PartitionId};
use tokio::time::Instant;

use super::history::{ConsumedRecord, RecordHistory, RecordId, SendOutcome, SentRecord, StoredRecord};

/// The header line: tab-separated column names.
const HEADER: &str = "partition\tevent\twriter\tnumber\toffset\tsent_us\tended_us\tdetail";

impl RecordHistory {
    /// Parses the content of a history file.
    ///
    /// # Errors
    /// Returns the number and the problem of the first invalid line.
    pub fn parse(text: &str) -> Result<Self, String> {
        let mut lines = text.lines().zip(1..);
        if lines.next().is_none_or(|(line, _)| line != HEADER) {
            return Err(format!("line 1 is not the header {HEADER:?}"));
        }
        let (mut history, start) = (Self::default(), Instant::now());
        for (line, number) in lines {
            history.add_line(line, start).map_err(|problem| format!("line {number}: {problem}"))?;
        }
        Ok(history)
    }

    fn add_line(&mut self, line: &str, start: Instant) -> Result<(), String> {
        let columns: Vec<&str> = line.split('\t').collect();
        let [partition, event, writer, number, offset, begun, ended, detail] = columns[..] else {
            return Err(format!("it has {} columns instead of 8", columns.len()));
        };
        let partition = PartitionId(parse_number(partition)?.ok_or("the partition is missing")?);
        let id = parse_number(writer)?.zip(parse_number(number)?);
        let id = id.map(|(writer, number)| RecordId { writer, number });
        let offset = parse_number(offset)?.map(Offset);
        let time = |column| {
            let time = parse_number(column)?.and_then(|us| start.checked_add(Duration::from_micros(us)));
            time.ok_or_else(|| format!("`{column}` is not a time in µs"))
        };
        let stored = offset.map(|offset| StoredRecord { offset, id }).ok_or("the offset is missing");
        let outcome = match event {
            "acknowledged" => SendOutcome::Acknowledged(offset),
            "refused" => SendOutcome::Refused(detail.to_owned()),
            "unknown" => SendOutcome::Unknown(detail.to_owned()),
            "read" => {
                let record = ConsumedRecord { stored: stored?, begun: time(begun)?, at: time(ended)? };
                self.consumed.entry(partition).or_default().push(record);
                return Ok(());
            }
            "stored" => {
                self.stored.entry(partition).or_default().push(stored?);
                return Ok(());
            }
            _ => return Err(format!("unknown event `{event}`")),
        };
        let id = id.ok_or("the writer or the number is missing")?;
        self.sent.push(SentRecord { id, partition, begun: time(begun)?, ended: time(ended)?, outcome });
        Ok(())
    }

    /// Creates a file with one line for each record that was sent, read, or finally stored. Times
    /// are in µs since the first record was sent.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written.
    pub(crate) fn write_file(&self, path: &Path) -> io::Result<()> {
        let mut out = BufWriter::new(File::create(path)?);
        self.write(&mut out)?;
        out.flush()
    }

    fn write(&self, out: &mut impl Write) -> io::Result<()> {
        let sent = self.sent.iter().map(|sent| sent.begun);
        let read = self.consumed.values().flatten().map(|consumed| consumed.begun);
        let start = sent.chain(read).min();
        let us = |at: Instant| start.map_or(0, |start| at.saturating_duration_since(start).as_micros());
        writeln!(out, "{HEADER}")?;
        for sent in &self.sent {
            let RecordId { writer, number } = sent.id;
            let partition = sent.partition;
            let (result, offset, detail) = match &sent.outcome {
                SendOutcome::Acknowledged(offset) => ("acknowledged", *offset, ""),
                SendOutcome::Refused(reason) => ("refused", None, reason.as_str()),
                SendOutcome::Unknown(reason) => ("unknown", None, reason.as_str()),
            };
            let offset = offset.map(|offset| offset.to_string()).unwrap_or_default();
            let begun = us(sent.begun);
            let ended = us(sent.ended);
            let detail = detail.replace(['\t', '\n', '\r'], " ");
            writeln!(out, "{partition}\t{result}\t{writer}\t{number}\t{offset}\t{begun}\t{ended}\t{detail}")?;
        }
        for (partition, records) in &self.consumed {
            for record in records {
                let offset = record.stored.offset;
                let id = columns(record.stored.id);
                let begun = us(record.begun);
                let at = us(record.at);
                writeln!(out, "{partition}\tread\t{id}\t{offset}\t{begun}\t{at}\t")?;
            }
        }
        for (partition, records) in &self.stored {
            for record in records {
                writeln!(out, "{partition}\tstored\t{}\t{}\t\t\t", columns(record.id), record.offset)?;
            }
        }
        Ok(())
    }
}

/// Returns `None` for an empty column.
fn parse_number<T: FromStr>(column: &str) -> Result<Option<T>, String> {
    let number = (!column.is_empty()).then(|| column.parse()).transpose();
    number.map_err(|_| format!("`{column}` is not a valid number"))
}

/// The `writer` and `number` columns. They are empty for a record from an unknown writer.
fn columns(id: Option<RecordId>) -> String {
    id.map_or_else(|| "\t".to_owned(), |RecordId { writer, number }| format!("{writer}\t{number}"))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn every_sent_read_and_stored_record_has_a_line() {
        let start = Instant::now();
        let sent = |number, outcome| SentRecord {
            id: RecordId { writer: 1, number },
            partition: PartitionId(2),
            begun: start + Duration::from_micros(number),
            ended: start + Duration::from_micros(9),
            outcome,
        };
        let stored = StoredRecord { offset: Offset(5), id: Some(RecordId { writer: 1, number: 0 }) };
        let consumed = ConsumedRecord { stored, begun: start, at: start + Duration::from_micros(12) };
        let unknown_writer = StoredRecord { offset: Offset(6), id: None };
        let history = RecordHistory {
            sent: vec![
                sent(0, SendOutcome::Acknowledged(Some(Offset(5)))),
                sent(1, SendOutcome::Unknown("no\nresponse".to_owned())),
            ],
            consumed: BTreeMap::from([(PartitionId(2), vec![consumed])]),
            stored: BTreeMap::from([(PartitionId(2), vec![stored, unknown_writer])]),
        };
        let file = tempfile::NamedTempFile::new().unwrap();
        history.write_file(file.path()).unwrap();
        let text = std::fs::read_to_string(file.path()).unwrap();
        let lines: Vec<&str> = text.lines().collect();
        let expected = [
            HEADER,
            "2\tacknowledged\t1\t0\t5\t0\t9\t",
            "2\tunknown\t1\t1\t\t1\t9\tno response",
            "2\tread\t1\t0\t5\t0\t12\t",
            "2\tstored\t1\t0\t5\t\t\t",
            "2\tstored\t\t\t6\t\t\t",
        ];
        assert_eq!(lines, expected);

        let mut again = Vec::new();
        RecordHistory::parse(&text).unwrap().write(&mut again).unwrap();
        assert_eq!(String::from_utf8(again).unwrap(), text);
    }

    #[test]
    fn an_invalid_line_is_named() {
        for (line, problem) in [
            ("2\tstored", "line 2: it has 2 columns instead of 8"),
            ("2\tstored\t1\t0\t\t\t\t", "line 2: the offset is missing"),
            ("2\tlost\t1\t0\t5\t0\t9\t", "line 2: unknown event `lost`"),
            ("2\tread\t1\tx\t5\t0\t9\t", "line 2: `x` is not a valid number"),
        ] {
            assert_eq!(RecordHistory::parse(&format!("{HEADER}\n{line}")).unwrap_err(), problem);
        }
        assert!(RecordHistory::parse("").is_err());
    }
}
