//! Salvages the valid batches from a damaged segment.
//!
//! They are copied to new files. The damaged `.log` file is kept as `.damaged` for analysis. The
//! index contains the position of each batch, so a damaged batch does not affect the others.
//! The newest batches may not be in the index yet. They come from the journal, or are found by the
//! lengths in their headers.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, IoSlice},
    ops::Range,
};

use common::{CollectTree, Offset};
use record_batch::{Batch, BatchHeader, HEADER_BYTES};

use super::{consistency::is_compacted, ranges::push_range, replay::BatchCopy};
use crate::{
    checkpoint::ListedSegment,
    derived::BatchSummary,
    disk::{DiskFile, read_exact_at},
    error::{DiskError, IndexError, LogError},
    open_files::OpenFiles,
    segment::{Segment, SegmentWriter, file_name},
};

/// Number of bytes to copy at a time.
const COPY_BYTES: u64 = 1 << 20;

/// The valid part of a damaged segment.
pub(super) struct SalvagedSegment {
    /// The copied batches.
    pub(super) segment: Segment,
    /// Those of them that are below the recovery point.
    pub(super) listed: ListedSegment,
    /// Offsets of the damaged batches.
    pub(super) missing: Vec<Range<Offset>>,
    /// The end of the batches that frames have verified.
    pub(super) framed_end: Offset,
    /// The valid batches after the first damage.
    pub(super) applied: Vec<BatchSummary>,
}

/// Copies the valid batches to new files. `valid` is the part of the segment before the damage,
/// `indexed` the segment according to its index. `copies` are later batches from the journal.
/// `durable` begins at the recovery point, and ends after the last offset that was durable.
pub(super) fn copy_valid(
    files: &OpenFiles,
    valid: &Segment,
    indexed: &Segment,
    log_bytes: u64,
    copies: &[BatchCopy],
    durable: Range<Offset>,
) -> Result<SalvagedSegment, LogError> {
    let mut writer = SegmentWriter::create(files, valid.dir().into(), valid.base)?;
    let mut listed = writer.segment().listing();
    let mut push = |batch: &Batch<'_>| {
        writer.push(batch)?;
        if writer.segment().end <= durable.start {
            listed = writer.segment().listing();
        }
        Ok::<_, DiskError>(())
    };
    let mut header_check = 0;
    let mut missing = Vec::new();
    let mut applied = Vec::new();
    let mut from = valid.base;
    let mut last_position = valid.size;
    let copies = copies.iter().flat_map(|copy| Batch::all(&copy.batches).map_while(Result::ok));
    let copies: BTreeMap<_, _> = copies.map(|batch| (batch.header().next_offset(), batch)).collect_tree();
    for index in 0..indexed.frame_count().max(valid.frame_count()) {
        let view = if index < valid.frame_count() { valid } else { indexed };
        let frame = match view.frame(files, index) {
            Ok(frame) => frame,
            Err(IndexError::Damaged(_)) => break,
            Err(IndexError::Disk(error)) => return Err(error.into()),
        };
        let end = valid.base + i64::from(frame.last_delta) + 1;
        let batch = if frame.end_position() <= log_bytes { view.read_one(files, index) } else { break };
        let before = std::mem::replace(&mut header_check, frame.header_check);
        let matches_frame =
            |copy: &&Batch<'_>| crc32c::crc32c_append(before, &copy.header().encode()) == frame.header_check;
        match batch {
            Ok(Ok(bytes)) => {
                let Ok((batch, _)) = Batch::split_first(&bytes) else { break };
                push(&batch)?;
                applied.extend(BatchSummary::of(&batch).ok().filter(|_| index >= valid.frame_count()));
            }
            Ok(Err(LogError::Damaged(_))) => match copies.get(&end).filter(matches_frame) {
                Some(batch) => {
                    push(batch)?;
                    applied.extend(BatchSummary::of(batch).ok());
                }
                None => push_range(&mut missing, from..end),
            },
            Ok(Err(error)) => return Err(error),
            Err(IndexError::Disk(error)) => return Err(error.into()),
            Err(IndexError::Damaged(_)) => break,
        }
        from = end;
        last_position = last_position.max(frame.position);
    }
    let path = valid.log_path();
    let framed_end = from;
    let file = valid.open_log(files)?;
    let unframed = find_unframed(&*file, u64::from(last_position)..log_bytes)
        .map_err(DiskError::during("read", &path))?;
    let ends: BTreeSet<_> =
        unframed.keys().filter(|end| **end <= durable.end).chain(copies.keys()).copied().collect_tree();
    for end in ends {
        let bytes = match (copies.get(&end), unframed.get(&end)) {
            (Some(copy), _) => copy.bytes().to_vec(),
            (None, Some(&(position, size))) => {
                read_exact_at(&*file, position, size).map_err(DiskError::during("read", &path))?
            }
            (None, None) => continue,
        };
        if let Ok((batch, _)) = Batch::split_first(&bytes)
            && batch.header().base_offset >= from
            && batch.check_crc().is_ok()
        {
            push_range(&mut missing, from..batch.header().base_offset);
            push(&batch)?;
            applied.extend(BatchSummary::of(&batch).ok());
            from = end;
        }
    }
    Ok(SalvagedSegment { segment: writer.finish()?, listed, missing, framed_end, applied })
}

/// Follows the lengths of the batches at `positions`. Returns their positions and sizes by their
/// end offsets.
///
/// The CRC covers neither the base offset nor the epoch, so a batch counts only if the previous
/// header confirms both. The first batch of an epoch is always in the index or the journal.
fn find_unframed(
    file: &dyn DiskFile,
    mut positions: Range<u64>,
) -> io::Result<BTreeMap<Offset, (u64, usize)>> {
    let mut found = BTreeMap::new();
    let mut expected = None;
    while positions.start + HEADER_BYTES as u64 <= positions.end {
        let Ok(header) = BatchHeader::parse(&read_exact_at(file, positions.start, HEADER_BYTES)?) else {
            break;
        };
        let next_position = positions.start + header.size_bytes() as u64;
        if next_position > positions.end || header.check_offsets().is_err() {
            break;
        }
        if expected == Some((header.base_offset, header.leader_epoch)) && !is_compacted(&header) {
            found.insert(header.next_offset(), (positions.start, header.size_bytes()));
        }
        expected = Some((header.next_offset(), header.leader_epoch));
        positions.start = next_position;
    }
    Ok(found)
}

/// Replaces a segment with a copy of itself. After a failed sync, the kernel may treat unwritten
/// pages as clean. Another sync would skip those pages, whereas the pages of a new file do get
/// written.
pub(super) fn rewrite(files: &OpenFiles, segment: &Segment) -> Result<(), LogError> {
    let path = segment.dir().join(file_name(segment.base, "log.new"));
    files.remove(&path).map_err(DiskError::during("remove", &path))?;
    let target = files.create(&path).map_err(DiskError::during("create", &path))?;
    let source = segment.open_log(files)?;
    let mut position = 0;
    while position < u64::from(segment.size) {
        let len = COPY_BYTES.min(u64::from(segment.size) - position);
        let copied = read_exact_at(&*source, position, usize::try_from(len).unwrap_or(0))
            .and_then(|bytes| target.append(&mut [IoSlice::new(&bytes)]));
        copied.map_err(DiskError::during("copy", &path))?;
        position += len;
    }
    target.sync().map_err(DiskError::during("sync", &path))?;
    files.rename(&path, &segment.log_path()).map_err(DiskError::during("rename", &path))?;
    Ok(())
}
