//! The snapshot format: newline-delimited JSON, compressed with zstd. `zstdcat` and `jq` can read
//! it.
//!
//! 1. The head: format, last log id, membership, timelines, and all node ids that were ever used.
//! 2. The records of the key-value store, one per line. The head has their number.
//! 3. The records of [`State::records`], one per line.
//! 4. The trailer: the number of records, and the SHA-256 of all previous lines.
//!
//! Snapshots are written and read as a stream, so the JSON of a large state is never in memory as a
//! whole.

use std::{
    collections::BTreeSet,
    io::{self, BufRead, BufReader, Write},
};

use bytes::Bytes;
use common::ClusterId;
use metadata_core::{
    Lineage, Record, State,
    kv::{KeyValueStore, KvRecord},
};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::AppliedState;
use crate::{
    raft::{
        log_store::position,
        types::{LogId, StoredMembership},
        wire::{WireLogId, WireStoredMembership},
    },
    store::SnapshotRecord,
};

const FORMAT: u16 = 1;
/// zstd's fastest regular level. It compresses these records 7:1 at 400 MB/s.
const LEVEL: i32 = 1;
/// The maximum length of a line. A topic with the maximum number of partitions takes a tenth of
/// this.
const LINE_BYTES_MAX: u64 = 256 * 1024 * 1024;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct HeadLine {
    format: u16,
    last_log_id: Option<WireLogId>,
    membership: WireStoredMembership,
    used_ids: BTreeSet<crate::store::RaftId>,
    kv_records: usize,
    /// Absent in the snapshots of version 0.2.0.
    lineage: Option<Lineage>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct TrailerLine {
    records: u64,
    sha256: String,
}

/// The head of a snapshot.
pub(super) struct Head {
    pub(super) last_log_id: Option<LogId>,
    pub(super) membership: StoredMembership,
    pub(super) used_ids: BTreeSet<crate::store::RaftId>,
    kv_records: usize,
    lineage: Option<Lineage>,
}

/// Builds the store's descriptor for a snapshot.
pub(super) fn record(applied: &AppliedState) -> io::Result<SnapshotRecord> {
    let membership = WireStoredMembership::from(&applied.membership);
    Ok(SnapshotRecord {
        last: applied.last_applied.map(position),
        membership: serde_json::value::to_raw_value(&membership)?,
        format: FORMAT,
        codec: "zstd".to_owned(),
    })
}

/// Writes lines and hashes them.
struct LineWriter<W: Write> {
    out: W,
    hash: Sha256,
    line: Vec<u8>,
}

impl<W: Write> LineWriter<W> {
    fn write(&mut self, value: &impl Serialize) -> io::Result<()> {
        self.line.clear();
        serde_json::to_writer(&mut self.line, value)?;
        self.line.push(b'\n');
        self.hash.update(&self.line);
        self.out.write_all(&self.line)
    }
}

/// Encodes a snapshot. This takes about 40 ms for 100,000 partitions, so do not call it on a worker
/// thread of the runtime.
pub(super) fn encode(applied: &AppliedState) -> io::Result<Bytes> {
    let out = zstd::Encoder::new(Vec::new(), LEVEL)?;
    let mut lines = LineWriter { out, hash: Sha256::new(), line: Vec::new() };
    lines.write(&HeadLine {
        format: FORMAT,
        last_log_id: applied.last_applied.map(Into::into),
        membership: (&applied.membership).into(),
        used_ids: applied.used_ids.clone(),
        kv_records: applied.kv.record_count(),
        lineage: Some(applied.lineage.clone()),
    })?;
    let mut records = 0;
    for record in applied.kv.records().take(applied.kv.record_count()) {
        lines.write(&record)?;
        records += 1;
    }
    for record in applied.state.records() {
        lines.write(&record)?;
        records += 1;
    }
    let sha256 = hex::encode(lines.hash.clone().finalize());
    lines.write(&TrailerLine { records, sha256 })?;
    Ok(Bytes::from(lines.out.finish()?))
}

/// Reads and hashes lines. It reads one line ahead, so that it can recognize the last line as the
/// trailer.
struct LineReader<R: BufRead> {
    input: R,
    hash: Sha256,
    records: u64,
    ahead: Vec<u8>,
}

impl<R: BufRead> LineReader<R> {
    fn new(input: R) -> io::Result<Self> {
        let mut lines = Self { input, hash: Sha256::new(), records: 0, ahead: Vec::new() };
        lines.ahead = lines.read_line()?;
        Ok(lines)
    }

    fn read_line(&mut self) -> io::Result<Vec<u8>> {
        let mut line = Vec::new();
        io::Read::take(&mut self.input, LINE_BYTES_MAX).read_until(b'\n', &mut line)?;
        if !line.is_empty() && !line.ends_with(b"\n") {
            return Err(damaged("it ends in the middle of a line"));
        }
        Ok(line)
    }

    /// Returns the next line, or `None` if only the trailer is left.
    fn next_line(&mut self) -> io::Result<Option<Vec<u8>>> {
        let next = self.read_line()?;
        if next.is_empty() {
            return Ok(None);
        }
        let line = std::mem::replace(&mut self.ahead, next);
        self.hash.update(&line);
        Ok(Some(line))
    }

    fn head(&mut self) -> io::Result<Head> {
        let line = self.next_line()?.ok_or_else(|| damaged("it has no header"))?;
        let head: HeadLine = serde_json::from_slice(&line)?;
        if head.format != FORMAT {
            let text = format!("the snapshot has format {}; this version reads format {FORMAT}", head.format);
            return Err(io::Error::new(io::ErrorKind::Unsupported, text));
        }
        let membership: StoredMembership = head
            .membership
            .try_into()
            .map_err(|error: crate::raft::wire::WireError| damaged(&error.to_string()))?;
        Ok(Head {
            last_log_id: head.last_log_id.map(Into::into),
            membership,
            used_ids: head.used_ids,
            kv_records: head.kv_records,
            lineage: head.lineage,
        })
    }

    /// Returns the next record, or `None` if only the trailer is left.
    fn next_record<T>(&mut self, parse: fn(&[u8]) -> serde_json::Result<T>) -> Option<io::Result<T>> {
        let line = self.next_line().transpose()?;
        self.records += 1;
        Some(line.and_then(|line| Ok(parse(&line)?)))
    }

    /// Checks the trailer after all records have been read.
    fn check_trailer(self) -> io::Result<()> {
        let trailer: TrailerLine =
            serde_json::from_slice(&self.ahead).map_err(|_| damaged("it has no trailer"))?;
        if trailer.records != self.records {
            let text = format!("it has {} records, but its trailer says {}", self.records, trailer.records);
            return Err(damaged(&text));
        }
        if trailer.sha256 != hex::encode(self.hash.finalize()) {
            return Err(damaged("its checksum is wrong"));
        }
        Ok(())
    }
}

impl<R: BufRead> Iterator for LineReader<R> {
    type Item = io::Result<Record>;

    fn next(&mut self) -> Option<io::Result<Record>> {
        self.next_record(Record::from_json)
    }
}

/// Reads only the head of a snapshot.
pub(super) fn read_head(data: &[u8]) -> io::Result<Head> {
    LineReader::new(BufReader::new(zstd::Decoder::new(data)?))?.head()
}

/// Decodes and checks a snapshot of `cluster_id`. This takes about 70 ms for 100,000 partitions.
pub(crate) fn decode(data: &[u8], cluster_id: &ClusterId) -> io::Result<AppliedState> {
    let mut lines = LineReader::new(BufReader::new(zstd::Decoder::new(data)?))?;
    let head = lines.head()?;
    let incomplete = || Err(damaged("it ends in the middle of the key-value store"));
    let kv_records = (0..head.kv_records).map(|_| {
        let record = lines.next_record::<KvRecord>(|line| serde_json::from_slice(line));
        record.unwrap_or_else(incomplete)
    });
    let kv = KeyValueStore::from_records(kv_records).map_err(|error| damaged(&error.to_string()))?;
    let state = State::from_records(&mut lines).map_err(|error| damaged(&error.to_string()))?;
    lines.check_trailer()?;
    if state.cluster_id() != cluster_id {
        let text = format!("it belongs to cluster `{}`, not to `{cluster_id}`", state.cluster_id());
        return Err(damaged(&text));
    }
    Ok(AppliedState {
        lineage: head.lineage.unwrap_or_else(|| Lineage::unknown_until(state.version())),
        state,
        kv,
        last_applied: head.last_log_id,
        membership: head.membership,
        used_ids: head.used_ids,
    })
}

fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("damaged snapshot: {what}"))
}
