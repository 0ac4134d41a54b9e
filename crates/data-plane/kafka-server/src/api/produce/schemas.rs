//! Validates batches against the schema registry, and counts and logs their invalid records.
//!
//! While a batch waits for a schema, later requests of its connection wait too.

use bytes::Bytes;
use kafka_wire::messages::produce::BatchIndexAndErrorMessage;
use replica_manager::{
    InvalidRecord, Partition, PartitionError, PreparedBatch, SchemaCheck, ValidationAllowance,
};
use settings::topic_config::SchemaValidation;

use crate::api::shared::RequestContext;

pub(super) async fn validate(
    context: &RequestContext,
    partition: &Partition,
    settings: SchemaValidation,
    sent: &Bytes,
    prepared: &PreparedBatch,
    allowance: &ValidationAllowance,
) -> Result<(), PartitionError> {
    let server = &context.server;
    let topic = partition.name().topic.as_str();
    let validator = &*server.validator;
    let request_bytes = context.memory.bytes();
    let check = SchemaCheck { validator, arrived: context.arrived, request_bytes, allowance };
    let warn = |records: &[InvalidRecord], message: &str| {
        let client = context.client.writer(context.client_id());
        tracing::warn!(
            event = "schemas.invalid_record", topic, partition = partition.name().partition.0,
            client_id = &*client.client_id, address = %client.address, user = %client.user,
            reason = InvalidRecord::summary(records).as_str(), "{message}",
        );
    };
    match check.run_before_append(partition, settings, sent, prepared).await {
        Ok(reported) if reported.is_empty() => Ok(()),
        Ok(reported) => {
            server.metrics.reported_records.add(topic, reported.len() as u64);
            if server.invalid_record_warnings.try_acquire() {
                warn(
                    &reported,
                    "a batch with invalid records was accepted, because validation only reports them",
                );
            }
            Ok(())
        }
        Err(PartitionError::InvalidRecords(rejected)) => {
            server.metrics.rejected_records.add(topic, rejected.len() as u64);
            // librdkafka and kafkajs do not show the reason that the response has.
            if server.rejected_record_warnings.try_acquire() {
                warn(&rejected, "a batch with invalid records was rejected");
            }
            Err(PartitionError::InvalidRecords(rejected))
        }
        Err(error) => Err(error),
    }
}

pub(super) fn record_error(record: &InvalidRecord) -> BatchIndexAndErrorMessage {
    BatchIndexAndErrorMessage {
        batch_index: i32::try_from(record.index).unwrap_or(i32::MAX),
        batch_index_error_message: Some(record.reason.clone()),
    }
}
