//! Fetches the records of the source and passes them to a [`Copier`].

use cli_support::exit::Failure;
use common::Offset;
use kafka_client::{
    Cluster, Consumer, ConsumerOptions, FetchedRecords, IsolationLevel, StartAt, TopicPartition,
};
use record_io::{
    copier::{Copier, CopyChunk},
    filter::Filter,
    ledger::OffsetRange,
};

use crate::schemas::resolver::SchemaResolver;

/// Reads and filters the source of a copy.
pub(super) struct SourceReader<'a> {
    pub(super) filter: &'a Filter,
    /// Decodes records for the filter. The target always receives the stored bytes.
    pub(super) schemas: SchemaResolver<'a>,
    pub(super) copier: Copier<'a>,
}

impl SourceReader<'_> {
    /// Sends the records of `ranges`, none of which is empty. Stops early if the target refuses
    /// one. Cancel safe: the ledger advances together with each record.
    pub(super) async fn run(
        &mut self,
        cluster: &Cluster,
        source: &str,
        ranges: &[OffsetRange],
    ) -> Result<(), Failure> {
        let isolation_level = IsolationLevel::ReadCommitted;
        let options = ConsumerOptions { isolation_level, ..ConsumerOptions::default() };
        let current_id = || cluster.known_topic(source).map(|topic| topic.id);
        let planned_id = current_id();
        let mut consumer = Consumer::new(cluster.clone(), options);
        let start = |it: &OffsetRange| (TopicPartition::new(source, it.partition), StartAt::Offset(it.start));
        consumer.assign(ranges.iter().map(start).collect::<Vec<_>>()).await?;
        let mut unread = ranges.len();
        while unread > 0 && self.copier.ledger.error.is_none() {
            if let Ok(fetched) = tokio::time::timeout_at(self.copier.next_report, consumer.next()).await {
                if planned_id.zip(current_id()).is_some_and(|(planned, current)| planned != current) {
                    return Err(Failure::failed(format!("topic `{source}` was deleted and created again")));
                }
                let fetched = fetched?;
                let partition = fetched.partition;
                let Some(end) = self.copier.ledger.unread_end(partition) else { continue };
                self.copy(fetched, end).await?;
                if self.copier.ledger.unread_end(partition).is_none() {
                    consumer.release(source, partition);
                    unread -= 1;
                }
            }
            self.copier.collect_results();
        }
        Ok(())
    }

    async fn copy(&mut self, mut fetched: FetchedRecords, end: Offset) -> Result<(), Failure> {
        self.copier.ledger.advance(fetched.partition, fetched.from);
        while fetched.from < fetched.next.min(end) && self.copier.ledger.error.is_none() {
            let mut chunk = CopyChunk::new(self.filter, &fetched, end);
            self.schemas.for_each_record(&mut fetched, &mut chunk).await?;
            fetched.from = chunk.next;
            self.copier.send_chunk(chunk).await?;
        }
        Ok(())
    }
}
