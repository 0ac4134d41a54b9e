//! A consumer that reads during the drill, and one that reads everything at the end.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use common::{Offset, PartitionId};
use kafka_client::{
    Cluster, Consumer, ConsumerOptions, FetchedRecords, OffsetSpec, Record, StartAt, TopicPartition,
};
use tokio::time::{Instant, sleep};

use super::{
    history::{ConsumedRecord, RecordId, StoredRecord},
    state::WorkloadState,
};
use crate::{error::DrillError, progress, topics::log_ends};

/// How long a broker may delay a fetch response. The value is short because the consumer asks the
/// new leader of a partition only after the old leader has responded.
const FETCH_MAX_WAIT: Duration = Duration::from_millis(50);

/// The pause before the end offsets are requested again.
const STALE_END_PAUSE: Duration = Duration::from_millis(100);

/// The value of a record: its id and when it was sent.
pub fn encode(id: RecordId, since_start: Duration) -> String {
    format!("drill {} {} {}", id.writer, id.number, since_start.as_micros())
}

/// Reverses [`encode`]. Returns `None` for records of other writers.
fn decode(value: Option<&[u8]>) -> Option<(RecordId, Duration)> {
    let mut words = std::str::from_utf8(value?).ok()?.strip_prefix("drill ")?.split(' ');
    let id = RecordId { writer: words.next()?.parse().ok()?, number: words.next()?.parse().ok()? };
    let since_start = Duration::from_micros(words.next()?.parse().ok()?);
    words.next().is_none().then_some((id, since_start))
}

/// Reads every partition from its first record and adds the records to the history, until the task
/// is dropped.
///
/// Continues after errors. The checker detects any records that are missing from the history.
pub(super) async fn read_continuously(state: Arc<WorkloadState>) {
    let mut consumer = consumer(state.connect());
    let starts = state
        .partitions
        .iter()
        .map(|partition| (TopicPartition::new(&state.topic, *partition), StartAt::Offset(Offset(0))));
    if let Err(error) = consumer.assign(starts.collect::<Vec<_>>()).await {
        progress!("the consumer cannot assign its partitions: {error}");
        return;
    }
    loop {
        let read = match consumer.next().await {
            Ok(fetched) => {
                let at = Instant::now();
                let mut history = state.history();
                let consumed = history.consumed.entry(fetched.partition).or_default();
                for_each_record(&fetched, |stored, since_start| {
                    consumed.push(ConsumedRecord { stored, begun: state.started + since_start, at });
                })
            }
            Err(error) => Err(error.into()),
        };
        if let Err(error) = read {
            progress!("the consumer cannot read records: {error}");
        }
        state.notify_progress();
    }
}

/// Returns the end offsets, and the new client that has received them.
async fn request_ends(state: &WorkloadState) -> Result<(Cluster, BTreeMap<PartitionId, Offset>), DrillError> {
    let cluster = state.connect();
    let ends = log_ends(&cluster, &state.topic, &state.partitions).await?.into_iter();
    Ok((cluster, ends.map(|(partition, end)| (partition.partition, end)).collect()))
}

/// Returns the first result of `request` whose end offsets are not stale.
///
/// A replaced leader can report a stale end until it learns of the election. If an acknowledged
/// record is beyond an end, the ends are therefore requested again, for at most `patience`. After
/// that, the checks report the record as lost.
async fn current_ends<C, F>(
    mut request: impl FnMut() -> F,
    acknowledged: &[(PartitionId, Offset, Instant)],
    patience: Duration,
) -> Result<(C, BTreeMap<PartitionId, Offset>), DrillError>
where
    F: Future<Output = Result<(C, BTreeMap<PartitionId, Offset>), DrillError>>,
{
    let deadline = Instant::now() + patience;
    loop {
        let (client, ends) = request().await?;
        let is_stale = acknowledged
            .iter()
            .any(|(partition, offset, _)| ends.get(partition).is_some_and(|end| end <= offset));
        if !is_stale || Instant::now() >= deadline {
            return Ok((client, ends));
        }
        sleep(STALE_END_PAUSE).await;
    }
}

/// Reads the current content of all partitions.
pub(super) async fn read_all(
    state: &WorkloadState,
    acknowledged: &[(PartitionId, Offset, Instant)],
    deadline: Duration,
) -> Result<BTreeMap<PartitionId, Vec<StoredRecord>>, DrillError> {
    let reading = async {
        let (cluster, ends) = current_ends(|| request_ends(state), acknowledged, deadline / 4).await?;
        let mut stored: BTreeMap<PartitionId, Vec<StoredRecord>> =
            ends.keys().map(|partition| (*partition, Vec::new())).collect();
        let mut reader = TopicReader::start(cluster, &state.topic, ends).await?;
        while let Some(fetched) = reader.next().await? {
            let records = stored.entry(fetched.partition).or_default();
            for_each_record(&fetched, |stored, _| records.push(stored))?;
        }
        Ok(stored)
    };
    let late =
        || DrillError::failed(format!("reading all records took longer than {} s", deadline.as_secs()));
    tokio::time::timeout(deadline, reading).await.map_err(|_| late())?
}

/// Reads partitions from their first records to given ends.
pub struct TopicReader {
    consumer: Consumer,
    /// The end offsets of the partitions that have not been read completely.
    ends: BTreeMap<PartitionId, Offset>,
}

impl TopicReader {
    /// Starts to read. Partitions that end at offset 0 are empty.
    pub async fn start(
        cluster: Cluster,
        topic: &str,
        mut ends: BTreeMap<PartitionId, Offset>,
    ) -> Result<Self, DrillError> {
        ends.retain(|_, end| end.0 > 0);
        let starts = ends
            .keys()
            .map(|partition| (TopicPartition::new(topic, *partition), StartAt::Listed(OffsetSpec::Earliest)));
        let starts: Vec<_> = starts.collect();
        let mut consumer = consumer(cluster);
        consumer.assign(starts).await?;
        Ok(Self { consumer, ends })
    }

    /// Returns the next records, which may extend beyond the end offset given for their partition.
    /// Returns `None` when all partitions are read.
    pub async fn next(&mut self) -> Result<Option<FetchedRecords>, DrillError> {
        if self.ends.is_empty() {
            return Ok(None);
        }
        let fetched = self.consumer.next().await?;
        if self.ends.get(&fetched.partition).is_some_and(|end| fetched.next >= *end) {
            self.ends.remove(&fetched.partition);
        }
        Ok(Some(fetched))
    }
}

fn consumer(cluster: Cluster) -> Consumer {
    Consumer::new(cluster, ConsumerOptions { fetch_max_wait: FETCH_MAX_WAIT, ..ConsumerOptions::default() })
}

fn for_each_record(
    fetched: &FetchedRecords,
    mut visit: impl FnMut(StoredRecord, Duration),
) -> Result<(), DrillError> {
    let read = fetched.for_each_record(|record: Record<'_>| {
        let (id, since_start) = decode(record.value).unzip();
        visit(StoredRecord { offset: record.offset, id }, since_start.unwrap_or_default());
        true
    });
    read.map_err(|error| {
        let topic = &fetched.topic;
        let partition = fetched.partition;
        let from = fetched.from;
        DrillError::failed(format!(
            "cannot decode the records of {topic}-{partition} at offset {from}: {error}"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the number of requests and the accepted end, if offset 7 was acknowledged and the
    /// leaders report these ends one after the other. The last one remains.
    async fn find_end(reported: &[i64]) -> (usize, i64) {
        let partition = PartitionId(0);
        let mut requests = 0_usize;
        let request = || {
            let end = Offset(reported[requests.min(reported.len() - 1)]);
            requests += 1;
            std::future::ready(Ok::<_, DrillError>(((), BTreeMap::from([(partition, end)]))))
        };
        let acknowledged = [(partition, Offset(7), Instant::now())];
        let ((), ends) = current_ends(request, &acknowledged, 10 * STALE_END_PAUSE).await.unwrap();
        (requests, ends[&partition].0)
    }

    #[tokio::test(start_paused = true)]
    async fn stale_ends_are_requested_again_for_a_limited_time() {
        assert_eq!(find_end(&[8]).await, (1, 8));
        assert_eq!(find_end(&[5, 7, 8, 9]).await, (3, 8));
        let (requests, end) = find_end(&[7]).await;
        assert_eq!(end, 7, "the record is lost");
        assert!((10..=11).contains(&requests), "{requests}");
    }

    #[test]
    fn values_contain_the_id_and_the_time() {
        let id = RecordId { writer: 1, number: 17 };
        let since_start = Duration::from_micros(1234);
        assert_eq!(decode(Some(encode(id, since_start).as_bytes())), Some((id, since_start)));
        for other in [None, Some(&b"drill 1"[..]), Some(b"x"), Some(b"drill 1 2 3 4"), Some(&[255])] {
            assert_eq!(decode(other), None);
        }
    }
}
