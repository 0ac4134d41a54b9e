//! Determines which of the source's last records were copied back by an interrupted process.
//!
//! The source's end offset alone does not show this, because an overlooked producer may also have
//! written there.

use std::{collections::VecDeque, ops::Range, time::Duration};

use common::Offset;
use kafka_client::{
    Cluster, ConsumeError, Consumer, ConsumerOptions, IsolationLevel, OffsetSpec, Record, StartAt,
    TopicPartition,
};
use sha2::{Digest as _, Sha256};
use tokio::time::timeout;

use crate::{Mirror, MirrorError};

/// How long to wait for a response before a partition is considered unavailable.
const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// Compares the local records from `start` onward with the source's records in `offsets`. Returns
/// the local and source positions after the last matching record.
pub(crate) async fn last_equal_positions(
    mirror: &Mirror,
    (here, start): (&TopicPartition, Offset),
    (source, offsets): (&TopicPartition, Range<Offset>),
) -> Result<(Offset, Offset), MirrorError> {
    let target = &mirror.target.cluster;
    let committed = IsolationLevel::ReadCommitted;
    let ends = target.offsets_as(committed, [(here.clone(), OffsetSpec::Latest)]).await?;
    let end = ends.into_values().flatten().next().unwrap_or(start);
    let mut equal = (start, offsets.start);
    let mut own = RecordDigests::open(target, here, start..end, committed).await?;
    let all = IsolationLevel::ReadUncommitted;
    let mut found = RecordDigests::open(&mirror.source.cluster, source, offsets, all).await?;
    while let Some((there, digest)) = found.next().await? {
        match own.next().await? {
            Some((offset, own)) if own == digest && there == equal.1 => equal = (offset + 1, there + 1),
            _ => break,
        }
    }
    Ok(equal)
}

/// Reads the offsets and the digests of the records in a range.
struct RecordDigests {
    consumer: Consumer,
    name: String,
    /// The offsets that have not been fetched yet.
    remaining: Range<Offset>,
    fetched: VecDeque<(Offset, [u8; 32])>,
}

impl RecordDigests {
    async fn open(
        cluster: &Cluster,
        partition: &TopicPartition,
        remaining: Range<Offset>,
        isolation_level: IsolationLevel,
    ) -> Result<Self, MirrorError> {
        let options = ConsumerOptions { isolation_level, ..ConsumerOptions::default() };
        let mut consumer = Consumer::new(cluster.clone(), options);
        consumer.assign([(partition.clone(), StartAt::Offset(remaining.start))]).await?;
        let name = format!("{}-{}", partition.topic, partition.partition);
        Ok(Self { consumer, name, remaining, fetched: VecDeque::new() })
    }

    /// Returns `None` at the end of the range, or if the records have been deleted.
    async fn next(&mut self) -> Result<Option<(Offset, [u8; 32])>, MirrorError> {
        let Self { consumer, name, remaining, fetched } = self;
        while fetched.is_empty() && !remaining.is_empty() {
            let records = match timeout(READ_TIMEOUT, consumer.next()).await {
                Ok(Err(ConsumeError::OffsetOutOfRange { .. })) => break,
                Ok(records) => records?,
                Err(_) => {
                    return Err(MirrorError::Request(format!("the leader of {name} returned no records")));
                }
            };
            let visited = records.for_each_record(|record| {
                if remaining.contains(&record.offset) {
                    fetched.push_back((record.offset, digest(&record)));
                }
                true
            });
            visited.map_err(|error| {
                MirrorError::Request(format!("cannot decode the records of {name}: {error}"))
            })?;
            remaining.start = records.next;
        }
        Ok(fetched.pop_front())
    }
}

/// Hashes a record, omitting the timestamp because the source may overwrite it.
fn digest(record: &Record<'_>) -> [u8; 32] {
    let mut hash = Sha256::new();
    let headers = record.headers.iter().flat_map(|header| [Some(header.key), header.value]);
    for field in [record.key, record.value].into_iter().chain(headers) {
        hash.update(field.map_or(usize::MAX, <[u8]>::len).to_be_bytes());
        hash.update(field.unwrap_or_default());
    }
    hash.finalize().into()
}
