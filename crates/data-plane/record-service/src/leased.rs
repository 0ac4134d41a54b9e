//! Converts batches to JSON for the polls of share groups.

use bytes::Bytes;
use common::{Offset, PartitionId};
use http_api::{
    Problem,
    records::{ReadRecord, RequestedFormat},
};
use record_batch::BatchError;
use replica_manager::{DecompressionBusy, DecompressionJob, Partition, ReservedMemory};
use runtime::budget::Turn;

use crate::{RecordService, convert, decoding::PageDecoder, local_read::convert_on_thread, problems};

/// The range of a partition's leased records to convert.
#[derive(Debug, Clone, Copy)]
pub struct LeasedRange {
    pub partition: PartitionId,
    /// The first and the last offset. Records between them can be leased to other readers.
    pub first: Offset,
    pub last: Offset,
    pub format: RequestedFormat,
    /// Whether the response is still empty. Only then can it take a record that is too large for a
    /// page.
    pub is_first: bool,
}

/// The memory reserved for converted records. It is released when this is dropped.
#[derive(Debug)]
pub enum RecordMemory {
    Page {
        _reserved: ReservedMemory,
    },
    /// Exclusive permission to hold a record that is too large for a page in memory.
    Large {
        _turn: Turn,
    },
}

/// Records in JSON.
#[derive(Debug)]
pub struct ConvertedRecords {
    pub records: Vec<ReadRecord>,
    /// The offset of the next record. A page ends early if it is too large.
    pub next: Offset,
    pub memory: Option<RecordMemory>,
}

/// Why no records could be converted.
#[derive(Debug)]
pub enum ConversionError {
    /// The broker is overloaded.
    Busy(Problem),
    /// REST cannot return the records before `next`. `reason` is recorded with their rejection.
    Unreadable { problem: Box<Problem>, reason: String, next: Offset },
}

/// Converts the records from the first to the last offset.
pub async fn convert_leased(
    gateway: &RecordService,
    log: &Partition,
    batches: Vec<Bytes>,
    range: LeasedRange,
    mut decoder: PageDecoder,
) -> Result<ConvertedRecords, ConversionError> {
    let LeasedRange { partition, first, last, format, is_first } = range;
    let count = (last - first).saturating_add(1);
    let request = convert::PageRequest {
        partition,
        from: first,
        records_max: usize::try_from(count).unwrap_or(usize::MAX),
        format,
        filter: convert::RecordFilter::default(),
        aborted: Vec::new(),
    };
    // A wait could be one for the pages of this poll, and would count as a failure of this leader.
    if log.services().decompression().waits_for_client() {
        return Err(ConversionError::Busy(problems::decompression_busy(&DecompressionBusy)));
    }
    let converted =
        convert_on_thread(log.services().decompression(), batches.clone(), request, &mut decoder).await;
    let (page, _, memory) =
        converted.map_err(|busy| ConversionError::Busy(problems::decompression_busy(&busy)))?;
    let memory = memory.map(|mut reserved| {
        // The poll keeps the page while it converts other partitions.
        reserved.shrink_to(page.as_ref().map_or(0, |page| page.bytes));
        RecordMemory::Page { _reserved: reserved }
    });
    let convert::UnreadableRecord { error, next } = match page {
        Ok(page) => return Ok(ConvertedRecords { records: page.records, next: page.next, memory }),
        Err(unreadable) => unreadable,
    };
    drop(memory);
    let BatchError::RecordTooLarge { offset, .. } = error else { return Err(unreadable(log, error, next)) };
    if !is_first {
        return Ok(ConvertedRecords { records: Vec::new(), next: offset, memory: None });
    }
    // The blocking thread holds the turn even if the request is cancelled.
    let turn = gateway.large_record_turn().await;
    let convert = move || {
        (convert::convert_large(&batches, offset, partition, format, convert::RecordPart::ForPoll), turn)
    };
    let job = DecompressionJob::Read { memory_bytes: convert::PAGE_MEMORY_BYTES };
    let converted = log.services().decompression().run(job, convert).await;
    let ((record, _turn), _) =
        converted.map_err(|busy| ConversionError::Busy(problems::decompression_busy(&busy)))?;
    let records = record.map_err(|error| unreadable(log, error, next))?.into_iter().collect();
    Ok(ConvertedRecords { records, next, memory: Some(RecordMemory::Large { _turn }) })
}

fn unreadable(log: &Partition, error: BatchError, next: Offset) -> ConversionError {
    let name = log.name();
    let reason = format!("a poll over REST cannot return the record: {error}");
    let unreadable = convert::UnreadableRecord { error, next };
    let problem = problems::unreadable_record(&unreadable, name.topic.as_str(), name.partition);
    ConversionError::Unreadable { problem: Box::new(problem), reason, next }
}
