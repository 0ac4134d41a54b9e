//! Writes the record history to a file, for analyzing a failed run.

use std::{
    fs::File,
    io::{self, BufWriter, Write},
    path::Path,
};

use tokio::time::Instant;

use super::history::{RecordHistory, RecordId, SendOutcome};

/// The header line: tab-separated column names.
const HEADER: &str = "partition\tevent\twriter\tnumber\toffset\tsent_us\tended_us\tdetail";

impl RecordHistory {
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

/// The `writer` and `number` columns. They are empty for a record from an unknown writer.
fn columns(id: Option<RecordId>) -> String {
    id.map_or_else(|| "\t".to_owned(), |RecordId { writer, number }| format!("{writer}\t{number}"))
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, time::Duration};

    use common::{Offset, PartitionId};

    use super::*;
    use crate::records::history::{ConsumedRecord, SentRecord, StoredRecord};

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
    }
}
