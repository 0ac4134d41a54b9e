//! Reads pages of the partitions that this broker leads.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use common::{Offset, PartitionId, Topic};
use http_api::{
    ErrorCode, Problem,
    records::{Isolation, PAGE_RECORDS, ReadRecordsQuery, RecordPage, StartOffset},
};
use record_batch::Batch;
use replica_manager::{
    Decompression, DecompressionBusy, DecompressionJob, OffsetLookup, OffsetSpec, Partition, PartitionError,
    PartitionEvent, PartitionOffsets, ReadRecords, Reader, ReservedMemory,
};
use runtime::{
    budget::{Owner, Turn},
    connections::current_client,
};
use tokio::{sync::Notify, time::Instant};

use crate::{RecordService, convert, decoding::PageDecoder, limits::READ_BYTES_MAX, problems};

/// Uncompressed batches up to this size, in bytes, are converted on the current thread.
const SMALL_BYTES: usize = 64 << 10;

/// Maximum memory that a page uses per byte of its batches. A control character takes six bytes in
/// JSON, and the text is copied once.
const GROWTH_MAX: usize = 12;

/// The size of compressed records is not known in advance. Decoding assumes this ratio.
const COMPRESSION_RATIO: usize = 256;

/// How long a read waits for the earlier reads of its client.
const READ_TURN_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause between two checks for free memory.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Reads a partition that this broker leads. Also returns the memory that the page uses.
pub async fn read_local(
    gateway: &RecordService,
    topic: &Topic,
    partition: PartitionId,
    query: &ReadRecordsQuery,
    filter: &convert::RecordFilter,
    mut decoder: PageDecoder,
) -> Result<(RecordPage, Option<ReservedMemory>), Problem> {
    let name = topic.topic_name.as_str();
    let problem = |error: PartitionError| problems::from_partition_error(&error, name, partition);
    let replica = gateway.partitions.get_by_id(topic.topic_id, partition);
    let replica = replica.ok_or_else(|| problem(PartitionError::Unknown))?;
    let isolation = replica_isolation(query.isolation);
    let from = start_offset(&replica, query.offset, isolation).await.map_err(problem)?;
    let mut request = convert::PageRequest {
        partition,
        from,
        records_max: query.max_records.unwrap_or(PAGE_RECORDS),
        format: query.format,
        filter: filter.clone(),
        aborted: Vec::new(),
    };
    let threads = replica.services().decompression();
    let deadline = Instant::now() + Duration::from_millis(query.max_wait_ms);
    let notify = Arc::new(Notify::new());
    let (owner, _) = current_client();
    // The watch starts before the first read, so no record is missed.
    let _watch = replica.watch(PartitionEvent::Committed, &notify);
    loop {
        let turn = if filter.is_set() { Some(search_turn(gateway, &replica, &owner).await?) } else { None };
        let reading = tokio::time::timeout(READ_TURN_TIMEOUT, gateway.reads.take(&owner)).await;
        let reading = reading.map_err(|_| problems::decompression_busy(&DecompressionBusy))?;
        let (offsets, mut read) =
            read_batches(&replica, isolation, request.from, READ_BYTES_MAX).await.map_err(problem)?;
        request.aborted = read.aborted.iter().flatten().map(|it| (it.producer, it.first)).collect();
        let pieces = read.take_batches();
        let has_batches = !pieces.is_empty();
        if turn.is_some() {
            gateway.searches.charge(pieces.iter().map(Bytes::len).sum());
        }
        let (page, memory);
        (page, request, memory) = convert_on_thread(threads, pieces, request, &mut decoder)
            .await
            .map_err(|busy| problems::decompression_busy(&busy))?;
        check_search(filter, &decoder)?;
        // Other reads continue while this one waits for new records.
        drop((turn, reading));
        let page = page.map_err(|unreadable| problems::unreadable_record(&unreadable, name, partition))?;
        request.from = page.next;
        // A search returns after each part of the log, so that the client can report progress.
        let is_searched = has_batches && request.filter.is_set();
        let is_complete =
            !page.records.is_empty() || (has_batches && request.records_max == 0) || is_searched;
        if !is_complete && has_batches {
            // These records are invisible to consumers, for example because their transaction was
            // aborted. Visible records may follow, so keep reading.
            continue;
        }
        if is_complete || tokio::time::timeout_at(deadline, notify.notified()).await.is_err() {
            let page = RecordPage {
                records: page.records,
                high_watermark: offsets.high_watermark,
                last_stable_offset: offsets.last_stable,
                log_start_offset: offsets.log_start,
                next_offset: page.next,
            };
            return Ok((page, memory));
        }
    }
}

fn replica_isolation(isolation: Isolation) -> replica::Isolation {
    match isolation {
        Isolation::ReadUncommitted => replica::Isolation::ReadUncommitted,
        Isolation::ReadCommitted => replica::Isolation::ReadCommitted,
    }
}

/// Fails a search whose schemas could not be loaded, because it would skip their records silently.
fn check_search(filter: &convert::RecordFilter, decoder: &PageDecoder) -> Result<(), Problem> {
    let failure = decoder.as_ref().and_then(|decoder| decoder.failure()).filter(|_| filter.is_set());
    failure.map_or(Ok(()), |reason| Err(Problem::new(ErrorCode::NotReady, reason)))
}

/// Waits until the current client may search. It first needs room for another page, so that it does
/// not wait for that while it holds a turn that other users need.
async fn search_turn(gateway: &RecordService, replica: &Partition, owner: &Owner) -> Result<Turn, Problem> {
    let deadline = Instant::now() + READ_TURN_TIMEOUT;
    while replica.services().decompression().waits_for_client() {
        if Instant::now() >= deadline {
            return Err(problems::decompression_busy(&DecompressionBusy));
        }
        tokio::time::sleep(RETRY_PAUSE).await;
    }
    gateway.searches.wait_for_turn(owner).await
}

/// The converted page, the request for the next one, and the memory that the page uses.
type ConversionResult =
    (Result<convert::ConvertedPage, convert::UnreadableRecord>, convert::PageRequest, Option<ReservedMemory>);

/// Converts batches to JSON. Large or compressed batches are converted on another thread.
pub(crate) async fn convert_on_thread(
    threads: &Decompression,
    pieces: Vec<Bytes>,
    request: convert::PageRequest,
    decoder: &mut PageDecoder,
) -> Result<ConversionResult, DecompressionBusy> {
    let batches = pieces.iter().flat_map(|piece| Batch::all(piece)).flatten();
    let decompression_memory_bytes =
        batches.map(|batch| batch.decompression_memory_bytes()).max().unwrap_or(0);
    let bytes = pieces.iter().map(Bytes::len).sum::<usize>();
    let sizes = (bytes, decompression_memory_bytes);
    let (page, (_, request), memory) =
        run_conversion(threads, sizes, (pieces, request), decoder, |input, decoder| {
            convert::convert_page(&input.0, &input.1, decoder)
        })
        .await?;
    Ok((page, request, memory))
}

/// Runs `convert` on a suitable thread, and repeats it until `decoder` has all its schemas. The
/// sizes are those of [`conversion_job`]. Returns the result, the input and the reserved memory.
///
/// # Errors
/// Too many jobs are waiting for a thread.
pub async fn run_conversion<I: Send + 'static, T: Send + 'static>(
    threads: &Decompression,
    (bytes, decompression_memory_bytes): (usize, usize),
    mut input: I,
    decoder: &mut PageDecoder,
    convert: fn(&I, &mut PageDecoder) -> T,
) -> Result<(T, I, Option<ReservedMemory>), DecompressionBusy> {
    // Like a compressed batch, a few bytes can be decoded to a whole page.
    let is_decoded = decoder.is_some() && bytes > 0;
    let Some(job) = conversion_job(bytes, decompression_memory_bytes.max(is_decoded.into())) else {
        return Ok((convert(&input, decoder), input, None));
    };
    let record_bytes =
        if decompression_memory_bytes > 0 { bytes.saturating_mul(COMPRESSION_RATIO) } else { bytes };
    loop {
        let mut own = decoder.take();
        let mut job = job;
        if let (Some(decoder), DecompressionJob::Read { memory_bytes }) = (&mut own, &mut job) {
            *memory_bytes += decoder.begin_page(record_bytes);
        }
        let (converted, memory);
        ((converted, input, *decoder), memory) =
            threads.run(job, move || (convert(&input, &mut own), input, own)).await?;
        let Some(load) = decoder.as_mut().and_then(|decoder| decoder.load()) else {
            return Ok((converted, input, Some(memory)));
        };
        drop((converted, memory));
        load.await;
    }
}

/// Returns the job that converts `bytes` of batches to JSON. `None` if the work is small enough for
/// the current thread.
pub fn conversion_job(bytes: usize, decompression_memory_bytes: usize) -> Option<DecompressionJob<'static>> {
    let is_compressed = decompression_memory_bytes > 0;
    let page_bytes = if is_compressed { convert::PAGE_MEMORY_BYTES } else { GROWTH_MAX * bytes };
    let memory_bytes = decompression_memory_bytes + page_bytes.min(convert::PAGE_MEMORY_BYTES);
    (is_compressed || bytes > SMALL_BYTES).then_some(DecompressionJob::Read { memory_bytes })
}

pub(crate) async fn read_batches(
    replica: &Arc<Partition>,
    isolation: replica::Isolation,
    from: Offset,
    bytes_max: usize,
) -> Result<(PartitionOffsets, ReadRecords), PartitionError> {
    let reader = Reader { isolation, leader_epoch: None, last_fetched_epoch: None, from_follower: false };
    let planned = replica.plan_loaded_read(reader, from, bytes_max).await?;
    Ok((planned.offsets.clone(), planned.load().await?))
}

async fn start_offset(
    replica: &Arc<Partition>,
    offset: StartOffset,
    isolation: replica::Isolation,
) -> Result<Offset, PartitionError> {
    let spec = match offset {
        StartOffset::At(offset) => return Ok(offset),
        StartOffset::Earliest => OffsetSpec::Earliest,
        StartOffset::Latest => OffsetSpec::Latest,
        StartOffset::Since(timestamp_ms) => OffsetSpec::Since(timestamp_ms),
    };
    let found = match replica.offset(spec, isolation, None)? {
        OffsetLookup::Known(offset, _) => return Ok(offset),
        search => {
            if let OffsetSpec::Since(timestamp_ms) = spec
                && let Some(found) = replica.find_copied(timestamp_ms).await?
            {
                return Ok(found.offset);
            }
            let job = DecompressionJob::Read { memory_bytes: convert::PAGE_MEMORY_BYTES };
            replica.services().decompression().run(job, move || search.find()).await
        }
    };
    let found = found.map_err(|busy| PartitionError::Storage(busy.to_string()))?.0?;
    match found {
        Some(found) => Ok(found.offset),
        // No record is that recent yet, so start after the last one.
        None => match replica.offset(OffsetSpec::Latest, isolation, None)? {
            OffsetLookup::Known(offset, _) => Ok(offset),
            OffsetLookup::Search(_) => Err(PartitionError::OffsetNotAvailable),
        },
    }
}
