//! [`ClientActivity`]: the Kafka clients of this broker and their latest batches.

use std::sync::atomic::AtomicBool;

use common::Offset;
use replica_manager::{Partition, PartitionError};
use runtime::connections::ConnectionPool;

use crate::{
    clients::OpenConnections,
    traces::{BatchTrace, Traces},
    usage::UsageTable,
    write_times::WriteTimes,
};

/// The Kafka server records this, and the REST API reports it.
#[derive(Debug, Default)]
pub struct ClientActivity {
    pub open_connections: OpenConnections,
    pub traces: Traces,
    pub usage: UsageTable,
    pub write_times: WriteTimes,
    /// Also counts the connections of other brokers.
    pub pool: ConnectionPool,
    /// Whether clients can connect. Without a Kafka listener, this is set at the start.
    pub is_open: AtomicBool,
}

impl ClientActivity {
    /// Returns the batch that contains a record, and the client that wrote it. This broker must
    /// lead the partition. Returns `None` if another broker received it, or if this broker has
    /// evicted its trace.
    pub fn trace(&self, partition: &Partition, offset: Offset) -> Result<Option<BatchTrace>, PartitionError> {
        let Some(batch) = self.traces.find(partition.name(), offset) else { return Ok(None) };
        // Another leader may have replaced the record.
        let end = partition.end_of_epoch(batch.leader_epoch, None)?;
        let is_current = end.is_some_and(|end| end.epoch == batch.leader_epoch && offset < end.end);
        Ok(is_current.then_some(batch))
    }
}
