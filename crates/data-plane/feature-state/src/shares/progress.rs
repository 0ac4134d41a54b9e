//! Reads the progress of share groups that their offsets do not show.
//!
//! The source is the stored states, not the list of groups, because the marks of redriven dead
//! letters outlive their group. This takes one request per broker, so it also fits into a hold.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use backup::{
    BackupError, Controllers,
    group_offsets::GroupOffset,
    import::{BACK_OFF, is_temporary},
};
use common::{BrokerStatus, Offset, PartitionId, topic_name::SHARE_GROUP_STATE_TOPIC};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use http_api::{
    backups::HOLD_MS_MAX,
    group_reading::{FinishedRecords, ListedShareState},
};
use kafka_client::{CommittedOffsets, TopicPartition};
use metadata_client::{CallError, api};
use metadata_core::Record;
use serde_json::value::RawValue;
use tokio::time::{Instant, sleep, timeout};

use super::lines::records_line;

/// How long to wait for the states of one broker.
const LIST_TIMEOUT: Duration = Duration::from_secs(5);

/// How long to wait until all states have an owner.
const OWNER_TIMEOUT: Duration = Duration::from_secs(15);

/// The part of a hold that reading the marks may take.
const REFRESH_TIMEOUT: Duration = Duration::from_millis(HOLD_MS_MAX / 4);

/// The finished and the delivered records of all share groups.
#[derive(Debug, Default)]
pub(super) struct ShareProgress {
    /// The number of partitions of `__share_group_state`.
    state_partitions: usize,
    /// By group, topic and partition.
    records: BTreeMap<(String, String, PartitionId), FinishedRecords>,
}

impl ShareProgress {
    /// Reads all states. The result is empty for other brokers than DistributedMQ.
    pub(super) async fn read(
        controllers: Option<&Controllers>,
        metadata: Option<&[Box<RawValue>]>,
    ) -> Result<Self, BackupError> {
        let count =
            metadata.into_iter().flatten().find_map(|record| match serde_json::from_str(record.get()) {
                Ok(Record::Topic { topic }) if topic.topic_name.as_str() == SHARE_GROUP_STATE_TOPIC => {
                    Some(topic.partitions.len())
                }
                _ => None,
            });
        let (Some(controllers), Some(count)) = (controllers, count) else {
            return Ok(Self::default());
        };
        let mut progress = Self { state_partitions: count, records: BTreeMap::new() };
        let deadline = Instant::now() + OWNER_TIMEOUT;
        let mut failures = 0;
        loop {
            match list(controllers, count).await {
                Ok(Some(states)) => {
                    for state in states {
                        progress.insert(state.group_id, state.records);
                    }
                    return Ok(progress);
                }
                Ok(None) if Instant::now() < deadline => failures += 1,
                Ok(None) => {
                    return Err(BackupError::Request(format!(
                        "a partition of `{SHARE_GROUP_STATE_TOPIC}` is not available; start its brokers"
                    )));
                }
                Err(error) => return Err(error.into()),
            }
            sleep(BACK_OFF.pause(failures)).await;
        }
    }

    /// Reads the marks of redriven dead letters again. Call this before reading the end offsets, so
    /// that the backup has the record of each mark. After a failure, the earlier marks remain.
    pub(super) async fn refresh_redrives(&mut self, controllers: Option<&Controllers>) {
        let Some(controllers) = controllers.filter(|_| self.state_partitions > 0) else {
            return;
        };
        if let Ok(Ok(Some(states))) = timeout(REFRESH_TIMEOUT, list(controllers, self.state_partitions)).await
        {
            // Other progress could rely on a new dead letter topic, which the backup lacks.
            for state in states.into_iter().filter(|state| state.is_dead_letter_topic) {
                self.insert(state.group_id, state.records);
            }
        }
    }

    fn insert(&mut self, group: String, records: FinishedRecords) {
        self.records.insert((group, records.topic.clone(), records.partition), records);
    }

    /// Returns the lines for the backup, without those that only repeat an offset in `groups`.
    pub(super) fn into_lines(self, groups: &BTreeMap<String, CommittedOffsets>) -> Vec<GroupOffset> {
        let lines = self.records.into_iter().filter_map(|((group, topic, partition), records)| {
            let key = TopicPartition::new(topic, partition);
            let start = groups.get(&group).and_then(|it| it.get(&key)).map_or(Offset(0), |it| it.offset);
            let is_needed =
                !records.unfinished.is_empty() || records.ranges.iter().any(|[_, last]| *last >= start);
            is_needed.then(|| records_line(&group, records))
        });
        lines.collect()
    }
}

/// Returns the states of all brokers, or `None` unless they cover all `state_partitions`.
async fn list(
    controllers: &Controllers,
    state_partitions: usize,
) -> Result<Option<Vec<ListedShareState>>, CallError> {
    let brokers = controllers.metadata.call(&api::brokers()).await?;
    let online = brokers.into_iter().filter(|broker| broker.status != BrokerStatus::Offline);
    let lists = online.map(|broker| async move {
        api::share_states().send_within(&controllers.http, &broker.url(), LIST_TIMEOUT).await
    });
    let mut lists: FuturesUnordered<_> = lists.collect();
    let mut covered = BTreeSet::new();
    let mut states = Vec::new();
    while covered.len() < state_partitions {
        match lists.next().await {
            Some(Ok(list)) => {
                covered.extend(list.state_partitions);
                states.extend(list.states);
            }
            Some(Err(error)) if is_temporary(&error) => {}
            Some(Err(error)) => return Err(error),
            None => return Ok(None),
        }
    }
    Ok(Some(states))
}
