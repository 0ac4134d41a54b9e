//! Finds the client that wrote a record, and when each replica confirmed it.

use std::time::Duration;

use common::{Offset, PartitionId, Topic};
use http_api::{
    ErrorCode, Problem,
    records::{ClientInfo, RecordTrace, ReplicaConfirmation},
};
use replica_manager::PartitionError;

use crate::{ClientActivity, RecordService, clients::ClientIdentity, problems};

/// Converts a client identity to its API representation.
pub(crate) fn describe_client(writer: &ClientIdentity) -> ClientInfo {
    ClientInfo {
        client_id: writer.client_id.clone(),
        host: writer.address.to_string(),
        user: writer.user.clone(),
        software: writer.software.as_ref().map(ToString::to_string),
    }
}

/// Traces a record of a partition that this broker leads.
pub fn trace_local(
    service: &RecordService,
    activity: &ClientActivity,
    topic: &Topic,
    partition: PartitionId,
    offset: Offset,
) -> Result<RecordTrace, Problem> {
    let name = topic.topic_name.as_str();
    let problem = |error: PartitionError| problems::from_partition_error(&error, name, partition);
    let replica = service.partitions.get_by_id(topic.topic_id, partition);
    let replica = replica.ok_or_else(|| problem(PartitionError::Unknown))?;
    let Some(batch) = activity.trace(&replica, offset).map_err(problem)? else {
        let detail = format!(
            "broker {} does not know who wrote offset {offset} of {name}-{partition}: a broker tracks \
             only the most recent batches since it started",
            service.broker_id,
        );
        return Err(Problem::new(ErrorCode::TraceGone, detail)
            .with("topicName", name)
            .with("partition", partition.0)
            .with("offset", offset.0));
    };
    let times = replica.services().confirmations().find(replica.name(), offset, batch.arrived);
    let us = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
    let confirmed = times.confirmed.into_iter();
    let confirmed = confirmed.map(|(broker_id, time)| ReplicaConfirmation { broker_id, after_us: us(time) });
    Ok(RecordTrace {
        producer: describe_client(&batch.writer),
        received_at: batch.received_at_ms,
        broker_id: service.broker_id,
        leader_epoch: batch.leader_epoch,
        confirmed_by: confirmed.collect(),
        committed_after_us: times.committed.map(us),
    })
}
