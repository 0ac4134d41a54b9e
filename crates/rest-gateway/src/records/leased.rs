//! Converts batches to JSON for the polls of share groups.

use bytes::Bytes;
use common::{Offset, PartitionId};
use http_api::{
    Problem,
    records::{ReadRecord, RequestedFormat},
};
use replica_manager::partition::{Partition, ReservedMemory};

use super::{convert, problems, read::convert_on_thread};

/// The leased records of a partition that are converted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct LeasedRange {
    pub(crate) partition: PartitionId,
    /// The first and the last offset. Records between them can be leased to other readers.
    pub(crate) first: Offset,
    pub(crate) last: Offset,
    pub(crate) format: RequestedFormat,
}

/// Records in JSON.
#[derive(Debug)]
pub(crate) struct ConvertedRecords {
    pub(crate) records: Vec<ReadRecord>,
    /// The offset of the next record. A page ends early if it is too large.
    pub(crate) next: Offset,
    /// Memory of the records.
    pub(crate) memory: Option<ReservedMemory>,
}

/// The reason why no record is converted.
#[derive(Debug)]
pub(crate) enum ConversionError {
    /// The broker is overloaded.
    Busy(Problem),
    /// REST cannot return the records before this offset.
    Unreadable(Problem, Offset),
}

/// Converts the records from the first to the last offset.
///
/// # Errors
/// Returns [`ConversionError`].
pub(crate) async fn convert_leased(
    log: &Partition,
    batches: Vec<Bytes>,
    range: LeasedRange,
) -> Result<ConvertedRecords, ConversionError> {
    let LeasedRange { partition, first, last, format } = range;
    let count = (last - first).saturating_add(1);
    let request = convert::PageRequest {
        partition,
        from: first,
        records_max: usize::try_from(count).unwrap_or(usize::MAX),
        format,
        filter: convert::RecordFilter::default(),
        aborted: Vec::new(),
    };
    let converted = convert_on_thread(log, batches, request).await;
    let (page, _, memory) =
        converted.map_err(|busy| ConversionError::Busy(problems::decompression_busy(&busy)))?;
    match page {
        Ok(page) => Ok(ConvertedRecords { records: page.records, next: page.next, memory }),
        Err(unreadable) => {
            let topic = log.name().topic.as_str();
            let problem = problems::unreadable_record(&unreadable, topic, partition);
            Err(ConversionError::Unreadable(problem, unreadable.next))
        }
    }
}
