//! Filters records and prints them.

use std::{
    collections::BTreeMap,
    io::{self, BufWriter, StdoutLock, Write as _},
    sync::Arc,
};

use common::Offset;
use kafka_client::{FetchedRecords, TopicPartition};

use super::{filter::Filter, format::RecordFormat, notes::SchemaNotes, tail::Tail};
use crate::{
    commands::schema::{DecodedRecord, SchemaResolver},
    exit::Failure,
};

/// Size of the output buffer.
const BUFFER_BYTES: usize = 64 << 10;

/// Why reading stopped early.
pub(super) enum Stop {
    Failed(Failure),
    /// Standard output cannot be written to.
    Output(io::Error),
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// The records to print.
pub(super) struct Selection {
    pub(super) filter: Filter,
    /// Stop after this number of records.
    pub(super) count: Option<u64>,
    /// Print only this many of the most recent records.
    pub(super) tail: Option<usize>,
    /// Print only the last record of each key.
    pub(super) latest_per_key: bool,
    /// Print only the number of records.
    pub(super) count_only: bool,
}

/// The text of the last record of each key. Like compaction, it treats each partition separately.
type LatestRecords = BTreeMap<(Vec<u8>, TopicPartition), Vec<u8>>;

/// Prints the selected records to standard output.
pub(super) struct Printer<'a> {
    schemas: SchemaResolver,
    output: SelectedOutput<'a>,
}

/// Selects, formats and writes decoded records.
struct SelectedOutput<'a> {
    notes: SchemaNotes,
    out: BufWriter<StdoutLock<'static>>,
    format: RecordFormat<'a>,
    filter: Filter,
    /// The number of records that may still be printed.
    left: Option<u64>,
    /// Keeps the last records until [`print_tail`](Printer::print_tail).
    tail: Option<Tail>,
    /// Keeps the records until [`print_latest`](Printer::print_latest).
    latest: Option<LatestRecords>,
    /// The number of selected records, if only this number is printed.
    counted: Option<u64>,
    has_found: bool,
    has_rejected: bool,
}

impl<'a> Printer<'a> {
    /// Creates a printer. It locks standard output.
    pub(super) fn new(format: RecordFormat<'a>, selection: Selection, schemas: SchemaResolver) -> Self {
        let Selection { filter, count, tail, latest_per_key, count_only } = selection;
        let out = BufWriter::with_capacity(BUFFER_BYTES, io::stdout().lock());
        let output = SelectedOutput {
            notes: SchemaNotes::default(),
            out,
            format,
            filter,
            left: count,
            tail: tail.map(Tail::new),
            latest: latest_per_key.then(BTreeMap::new),
            counted: count_only.then_some(0),
            has_found: false,
            has_rejected: false,
        };
        Self { schemas, output }
    }

    /// Whether the record limit has been reached.
    pub(super) fn is_full(&self) -> bool {
        self.output.left == Some(0)
    }

    /// Whether any record was selected.
    pub(super) fn has_found(&self) -> bool {
        self.output.has_found
    }

    /// Whether there were records, but the filter selected none of them.
    pub(super) fn has_rejected_all(&self) -> bool {
        self.output.has_rejected && !self.output.has_found
    }

    /// The buffered last records, if `--tail` was given and they have not been printed yet.
    pub(super) fn tail(&mut self) -> Option<&mut Tail> {
        self.output.tail.as_mut()
    }

    /// Handles all records below `end`, or fewer if the printer becomes full. Returns the offset of
    /// the next record to handle.
    pub(super) async fn print(&mut self, fetched: &mut FetchedRecords, end: Offset) -> Result<Offset, Stop> {
        let (mut next, mut written) = (fetched.next, Ok(()));
        let (topic, source) =
            (Arc::clone(&fetched.topic), TopicPartition::new(&*fetched.topic, fetched.partition));
        let read = self.schemas.for_each_record(fetched, |schemas, record| {
            if record.offset >= end || self.output.left == Some(0) {
                next = record.offset;
                return false;
            }
            written = self.output.select(&source, &schemas.decode(&topic, record));
            written.is_ok()
        });
        let read = read.await;
        written?;
        read?;
        Ok(next)
    }

    /// Prints the last record of each key, sorted by key.
    pub(super) fn print_latest(&mut self) -> io::Result<()> {
        self.output
            .latest
            .take()
            .unwrap_or_default()
            .values()
            .try_for_each(|text| self.output.out.write_all(text))
    }

    /// Prints the buffered last records. Subsequent records are printed as they arrive.
    pub(super) fn print_tail(&mut self) -> io::Result<()> {
        for text in self.output.tail.take().into_iter().flat_map(Tail::into_newest) {
            self.output.out.write_all(&text)?;
        }
        Ok(())
    }

    /// Flushes buffered output.
    pub(super) fn flush(&mut self) -> io::Result<()> {
        self.output.out.flush()
    }

    /// Flushes buffered output and returns the result of the command.
    pub(super) fn finish(mut self, result: Result<(), Stop>) -> Result<(), Failure> {
        let written = match result {
            Ok(()) => {
                let counted =
                    self.output.counted.map_or(Ok(()), |counted| writeln!(self.output.out, "{counted}"));
                counted.and_then(|()| self.output.out.flush())
            }
            Err(Stop::Output(error)) => Err(error),
            Err(Stop::Failed(failure)) => {
                // Records that were read before the error are still printed.
                let _ = self.output.out.flush();
                return Err(failure);
            }
        };
        match written {
            // The reader of standard output may have exited.
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
                Err(Failure::failed(format!("cannot write to standard output: {error}")))
            }
            _ => Ok(()),
        }
    }
}

impl SelectedOutput<'_> {
    fn select(&mut self, partition: &TopicPartition, decoded: &DecodedRecord<'_>) -> io::Result<()> {
        let record = &decoded.stored;
        // A filter can reject a record only because it was not decoded.
        self.notes.report_failures(partition, decoded);
        // A record replaces the previous one of its key, even if the filter rejects it.
        if let (Some(latest), Some(key)) = (&mut self.latest, record.key) {
            latest.remove(&(key.to_vec(), partition.clone()));
        }
        if !self.filter.selects(decoded) {
            self.has_rejected = true;
            return Ok(());
        }
        self.has_found = true;
        if let Some(counted) = &mut self.counted {
            *counted += 1;
            return Ok(());
        }
        if !self.format.output.is_structured() {
            self.notes.report_schemas(decoded);
        }
        if let Some(latest) = &mut self.latest {
            if let (Some(key), Some(_)) = (record.key, record.value) {
                let text = latest.entry((key.to_vec(), partition.clone())).or_default();
                self.format.write(text, partition, decoded)?;
            }
            return Ok(());
        }
        if let Some(tail) = &mut self.tail {
            let mut text = Vec::new();
            self.format.write(&mut text, partition, decoded)?;
            tail.push(partition.clone(), record.timestamp_ms, text);
            return Ok(());
        }
        self.left = self.left.map(|left| left.saturating_sub(1));
        self.format.write(&mut self.out, partition, decoded)
    }
}
