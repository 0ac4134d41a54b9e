//! Filters records and prints them.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, BufWriter, StdoutLock, Write as _},
    sync::Arc,
};

use common::{Offset, PartitionId};
use kafka_client::{FetchedRecords, Record, TopicPartition};

use crate::{
    decoded::DecodedRecord,
    filter::Filter,
    format::RecordFormat,
    notes::SchemaNotes,
    schemas::{RecordVisitor, SchemaCache},
    tail::Tail,
};

/// Size of the output buffer.
const BUFFER_BYTES: usize = 64 << 10;

/// The records to print.
pub struct Selection {
    pub filter: Filter,
    /// Stop after this number of records.
    pub count: Option<u64>,
    /// Print only this many of the most recent records.
    pub tail: Option<usize>,
    /// Print only the last record of each key.
    pub latest_per_key: bool,
    /// Print only the number of records.
    pub count_only: bool,
}

/// Keys as they are stored, each with a partition that has it.
pub type StoredKeys = BTreeSet<(PartitionId, Vec<u8>)>;

/// The text of the last record of each key. Like compaction, it treats each partition separately.
type LatestRecords = BTreeMap<(Vec<u8>, TopicPartition), Vec<u8>>;

/// Selects, formats and writes decoded records.
pub struct SelectedOutput<'a> {
    notes: SchemaNotes,
    out: BufWriter<StdoutLock<'static>>,
    format: RecordFormat<'a>,
    filter: Filter,
    /// The number of records that may still be printed.
    left: Option<u64>,
    /// Keeps the last records until [`print_tail`](Self::print_tail).
    tail: Option<Tail>,
    /// Keeps the records until [`print_latest`](Self::print_latest).
    latest: Option<LatestRecords>,
    /// The number of selected records, if only this number is printed.
    counted: Option<u64>,
    /// If set, it receives the keys of the selected records that have a value. Nothing is printed.
    pub keys: Option<StoredKeys>,
    has_found: bool,
    has_rejected: bool,
}

impl<'a> SelectedOutput<'a> {
    /// Creates the output. It locks standard output.
    pub fn new(format: RecordFormat<'a>, selection: Selection) -> Self {
        let Selection { filter, count, tail, latest_per_key, count_only } = selection;
        let out = BufWriter::with_capacity(BUFFER_BYTES, io::stdout().lock());
        Self {
            notes: SchemaNotes::default(),
            out,
            format,
            filter,
            left: count,
            tail: tail.map(Tail::new),
            latest: latest_per_key.then(BTreeMap::new),
            counted: count_only.then_some(0),
            keys: None,
            has_found: false,
            has_rejected: false,
        }
    }

    /// Whether the record limit has been reached.
    pub fn is_full(&self) -> bool {
        self.left == Some(0)
    }

    /// Whether any record was selected.
    pub fn has_found(&self) -> bool {
        self.has_found
    }

    /// Whether there were records, but the filter selected none of them.
    pub fn has_rejected_all(&self) -> bool {
        self.has_rejected && !self.has_found
    }

    /// The buffered last records, if `--tail` was given and they have not been printed yet.
    pub fn tail(&mut self) -> Option<&mut Tail> {
        self.tail.as_mut()
    }

    /// Prints the last record of each key, sorted by key.
    pub fn print_latest(&mut self) -> io::Result<()> {
        self.latest.take().unwrap_or_default().values().try_for_each(|text| self.out.write_all(text))
    }

    /// Prints the buffered last records. Subsequent records are printed as they arrive.
    pub fn print_tail(&mut self) -> io::Result<()> {
        for text in self.tail.take().into_iter().flat_map(Tail::into_newest) {
            self.out.write_all(&text)?;
        }
        Ok(())
    }

    /// Flushes buffered output.
    pub fn flush(&mut self) -> io::Result<()> {
        self.out.flush()
    }

    /// Prints the number of records if only that is requested, and flushes buffered output.
    pub fn finish(&mut self) -> io::Result<()> {
        if let Some(counted) = self.counted {
            writeln!(self.out, "{counted}")?;
        }
        self.out.flush()
    }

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
        if let Some(keys) = &mut self.keys {
            keys.extend(record.value.and(record.key).map(|key| (partition.partition, key.to_vec())));
            return Ok(());
        }
        if let Some(counted) = &mut self.counted {
            *counted += 1;
            return Ok(());
        }
        if matches!(self.format, RecordFormat::Template(_)) {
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

/// Prints the records of one fetch.
pub struct PrintVisitor<'a, 'format> {
    output: &'a mut SelectedOutput<'format>,
    topic: Arc<str>,
    source: TopicPartition,
    end: Offset,
    next: Offset,
    written: io::Result<()>,
}

impl<'a, 'format> PrintVisitor<'a, 'format> {
    /// Creates a visitor that stops at `end`, or when the output is full.
    pub fn new(output: &'a mut SelectedOutput<'format>, fetched: &FetchedRecords, end: Offset) -> Self {
        let source = TopicPartition::new(&*fetched.topic, fetched.partition);
        Self { output, topic: Arc::clone(&fetched.topic), source, end, next: fetched.next, written: Ok(()) }
    }

    /// Returns the offset of the next record to handle.
    pub fn finish(self) -> io::Result<Offset> {
        self.written.map(|()| self.next)
    }
}

impl RecordVisitor for PrintVisitor<'_, '_> {
    fn visit(&mut self, schemas: &SchemaCache, record: Record<'_>) -> bool {
        if record.offset >= self.end || self.output.is_full() {
            self.next = record.offset;
            return false;
        }
        self.written = self.output.select(&self.source, &schemas.decode(&self.topic, record));
        self.written.is_ok()
    }
}
