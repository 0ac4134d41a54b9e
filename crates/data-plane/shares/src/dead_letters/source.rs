//! Reads the record that a dead letter copies.
//!
//! Each replica compacts its own log. A group that was just created or reset can therefore receive
//! a record that the next leader has already removed. The replica that has delivered it keeps it.

use bytes::Bytes;
use common::{BrokerId, Offset};
use kafka_wire::{
    ErrorCode,
    messages::{
        FetchRequest,
        fetch::{FetchPartition, FetchTopic},
    },
};
use record_batch::Batch;
use replica::Isolation;
use replica_manager::{DecompressionJob, PartitionError, Reader};

use super::letter;
use crate::GroupPartition;

impl GroupPartition {
    /// Reads the batch that contains a record. Returns no batches if the record was deleted, or if
    /// all replicas have compacted it.
    pub(super) async fn read_source(&self, offset: Offset) -> Result<Vec<Bytes>, String> {
        let own = self.read_batches(offset).await?;
        if own.is_empty() || self.has_record(&own, offset).await? {
            return Ok(own);
        }
        let mut result = Ok(Vec::new());
        for broker in self.other_replicas() {
            match self.fetch_batches(broker, offset).await {
                Ok(batches) if self.has_record(&batches, offset).await? => return Ok(batches),
                Ok(_) => {}
                Err(code) => {
                    result = Err(format!(
                        "the leader has compacted offset {offset}, and broker {broker} may still have it but \
                         is not available ({code}); start this broker, or reassign its replica"
                    ));
                }
            }
        }
        result
    }

    /// Reads the batch that contains a record. Returns no batches if the log no longer contains it.
    async fn read_batches(&self, offset: Offset) -> Result<Vec<Bytes>, String> {
        let reader = Reader {
            isolation: Isolation::ReadUncommitted,
            leader_epoch: Some(self.leader_epoch),
            last_fetched_epoch: None,
            from_follower: false,
        };
        let read = match self.partition.plan_loaded_read(reader, offset, 1).await {
            Ok(planned) => planned.load().await,
            Err(PartitionError::OffsetOutOfRange { .. }) => return Ok(Vec::new()),
            Err(error) => Err(error),
        };
        let mut read = read.map_err(|error| format!("cannot read offset {offset}: {error}"))?;
        Ok(read.take_batches())
    }

    /// Returns the fingerprint of a record. An unreadable record has none, because it must not
    /// delay a dead letter that needs no copy.
    pub(super) async fn read_fingerprint(&self, offset: Offset) -> Result<Option<u32>, String> {
        let batches = self.read_batches(offset).await.unwrap_or_default();
        let job =
            DecompressionJob::Read { memory_bytes: letter::memory_bytes(&batches, letter::RECORD_BYTES) };
        let hash = move || letter::fingerprint(&batches, offset);
        let found = self.partition.services().decompression().run(job, hash).await;
        found.map(|(found, _memory)| found).map_err(|busy| busy.to_string())
    }

    async fn has_record(&self, batches: &[Bytes], offset: Offset) -> Result<bool, String> {
        if batches.first().is_some_and(|batch| !Batch::has_gaps(offset, batch)) {
            return Ok(true);
        }
        let job =
            DecompressionJob::Read { memory_bytes: letter::memory_bytes(batches, letter::RECORD_BYTES) };
        let batches = batches.to_vec();
        let search = move || !letter::is_missing(&batches, offset);
        let found = self.partition.services().decompression().run(job, search).await;
        found.map(|(found, _memory)| found).map_err(|busy| busy.to_string())
    }

    fn other_replicas(&self) -> Vec<BrokerId> {
        let others = self.services.image.read(|state| {
            let topic = state.topic_by_id(self.key.topic_id)?;
            let partition = topic.partitions.get(usize::try_from(self.key.partition).ok()?)?;
            Some(partition.replicas.iter().copied().filter(|id| Some(*id) != partition.leader).collect())
        });
        others.unwrap_or_default()
    }

    /// Fetches the batch at an offset from a follower. Returns no batches if its log does not
    /// include the offset.
    async fn fetch_batches(&self, broker: BrokerId, offset: Offset) -> Result<Vec<Bytes>, ErrorCode> {
        let partition = FetchPartition {
            partition: self.key.partition,
            current_leader_epoch: self.leader_epoch.0,
            fetch_offset: offset.0,
            partition_max_bytes: 1,
            ..FetchPartition::default()
        };
        let topic = FetchTopic {
            topic: self.partition.name().topic.to_string(),
            topic_id: self.key.topic_id.0,
            partitions: vec![partition],
        };
        let request = FetchRequest { topics: vec![topic], ..FetchRequest::default() };
        let response = self.services.states.call(broker, &request).await?;
        let data = response.responses.first().and_then(|topic| topic.partitions.first());
        let data = data.ok_or(ErrorCode::REPLICA_NOT_AVAILABLE)?;
        match (data.error_code, data.records.bytes()) {
            (ErrorCode::NONE, Some(batches)) if !batches.is_empty() => Ok(vec![batches.clone()]),
            // The follower does not know yet that the record is committed.
            (ErrorCode::NONE, _) => Err(ErrorCode::OFFSET_NOT_AVAILABLE),
            (ErrorCode::OFFSET_OUT_OF_RANGE, _) => Ok(Vec::new()),
            (code, _) => Err(code),
        }
    }
}
