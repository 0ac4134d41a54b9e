//! OffsetCommit and TxnOffsetCommit, after the group has accepted the request.

use common::Now;

use super::store::Offsets;
use crate::{
    Decision, GroupError, GroupId, Record, Transaction,
    api::{
        CommittedPartition, CommittedTopic, OffsetCommitPartition, OffsetCommitTopic, RecordSkip,
        RecordSkipReply,
    },
    context::Context,
    records::{OffsetCommitValue, SkippedRecords},
};

/// Options of a commit.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct CommitOptions {
    /// The minimum retention that the request specifies.
    pub(crate) retention_time_ms: Option<i64>,
    /// The transaction that the offsets belong to.
    pub(crate) transaction: Option<Transaction>,
}

impl Offsets {
    pub(crate) fn commit(
        &mut self,
        ctx: &mut Context<'_>,
        group_id: &GroupId,
        topics: Vec<OffsetCommitTopic>,
        options: CommitOptions,
    ) -> Vec<CommittedTopic> {
        let CommitOptions { retention_time_ms, transaction } = options;
        let expire_timestamp_ms = retention_time_ms.map(|time_ms| ctx.now.unix_ms.saturating_add(time_ms));
        let mut results = Vec::with_capacity(topics.len());
        for topic in topics {
            let mut partitions = Vec::with_capacity(topic.partitions.len());
            for requested in topic.partitions {
                let partition = requested.partition;
                let claimed = check_metadata(&requested, ctx.config.offset_metadata_max_bytes)
                    .and_then(|()| self.claim(ctx, group_id, &topic.name, &requested, transaction));
                let result = claimed.map(|owner| {
                    if transaction.is_none() {
                        // The commit can arrive before the coordinator learns of a new topic.
                        self.retain(
                            ctx.decision,
                            ctx.topics,
                            group_id,
                            (&topic.name, partition),
                            topic.topic_id,
                        );
                    }
                    let previous = self.get(group_id, &topic.name, partition).map(|it| &it.value);
                    let previous = previous.filter(|it| it.topic_id == topic.topic_id);
                    let value = OffsetCommitValue {
                        skipped: previous.map(|it| it.skipped).unwrap_or_default(),
                        offset: requested.offset,
                        leader_epoch: requested.leader_epoch,
                        metadata: requested.metadata,
                        commit_timestamp_ms: ctx.now.unix_ms,
                        expire_timestamp_ms,
                        topic_id: topic.topic_id,
                        owner,
                    };
                    let group_id = group_id.clone();
                    let topic = topic.name.clone();
                    let record = Record::OffsetCommit { group_id, topic, partition, value: Some(value) };
                    self.write(ctx, record, transaction);
                });
                partitions.push(CommittedPartition { partition, result });
            }
            results.push(CommittedTopic { name: topic.name, partitions });
        }
        results
    }

    /// Writes the committed offset again, with more skipped records.
    pub(crate) fn record_skip(
        &mut self,
        decision: &mut Decision,
        skip: RecordSkip,
        now: Now,
    ) -> RecordSkipReply {
        let RecordSkip { group_id, topic, partition, records } = skip;
        // The later record would win, and undo the offset of the transaction.
        if self.transactions.is_pending(&group_id, &topic, partition) {
            return Err(GroupError::UnstableOffsetCommit);
        }
        let mut value =
            self.get(&group_id, &topic, partition).ok_or(GroupError::GroupIdNotFound)?.value.clone();
        value.skipped =
            SkippedRecords { count: value.skipped.count.saturating_add(records), at_ms: now.unix_ms };
        self.apply(group_id.clone(), topic.clone(), partition, Some(value.clone()));
        decision.records.push(Record::OffsetCommit { group_id, topic, partition, value: Some(value) });
        Ok(())
    }

    pub(crate) fn last_skip_ms(&self, group_id: &GroupId) -> Option<i64> {
        let skips = self.entries(group_id).map(|(_, _, entry)| entry.value.skipped);
        skips.filter(|it| it.count > 0).map(|it| it.at_ms).max()
    }

    fn write(&mut self, ctx: &mut Context<'_>, record: Record, transaction: Option<Transaction>) {
        ctx.decision.records.push(record.clone());
        let Record::OffsetCommit { group_id, topic, partition, value } = record else { return };
        match transaction {
            None => self.apply(group_id, topic, partition, value),
            Some(Transaction { producer_id, .. }) => {
                ctx.decision.transaction = transaction;
                self.apply_transactional(producer_id, group_id, topic, partition, value);
            }
        }
    }
}

fn check_metadata(requested: &OffsetCommitPartition, max: usize) -> Result<(), GroupError> {
    let bytes = requested.metadata.len();
    if bytes > max { Err(GroupError::OffsetMetadataTooLarge { bytes, max }) } else { Ok(()) }
}
