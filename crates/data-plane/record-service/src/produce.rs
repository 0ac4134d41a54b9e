//! Writes JSON records with the shared producers of their user.

use common::{BrokerId, PartitionId, Topic};
use http_api::{
    Problem,
    records::{Acks, NewRecord, RecordOutcome, WrittenRecord},
};
use kafka_client::{Delivery, ProduceError, producer::estimate_size};

use crate::{
    Admissions, RecordService,
    decoded_record::DecodedRecord,
    problems::{self, ProblemLimit},
};

/// Writes records. Order is preserved within each partition.
pub async fn write_records(
    service: &RecordService,
    topic: &Topic,
    records: &[NewRecord],
    acks: Acks,
) -> Vec<RecordOutcome> {
    let default_partition = service.next_partition(topic);
    let mut admissions = service.admissions();
    let mut pending = Vec::with_capacity(records.len());
    let mut limit = ProblemLimit::default();
    for record in records {
        let sent =
            PendingRecord::send(service, &mut admissions, topic, record, default_partition, acks).await;
        pending.push(sent.map_err(|problem| limit.apply(problem)));
    }
    // A new count, so that the first problem in the order of the records has a description.
    let mut limit = ProblemLimit::default();
    let mut outcomes = Vec::with_capacity(pending.len());
    for record in pending {
        outcomes.push(match record {
            Ok(record) => match record.outcome(service).await {
                RecordOutcome::Problem { problem } => {
                    RecordOutcome::Problem { problem: Box::new(limit.apply(*problem)) }
                }
                written @ RecordOutcome::Written(_) => written,
            },
            Err(problem) => RecordOutcome::Problem { problem: Box::new(problem) },
        });
    }
    outcomes
}

/// A record that was sent and is awaiting acknowledgement.
pub(crate) struct PendingRecord {
    delivery: Delivery,
    leader: BrokerId,
    /// Timestamp that consumers will see, if it is known.
    timestamp: Option<i64>,
}

impl PendingRecord {
    /// Sends a record. `default_partition` is for records with neither a key nor a partition.
    pub(crate) async fn send(
        service: &RecordService,
        admissions: &mut Admissions<'_>,
        topic: &Topic,
        record: &NewRecord,
        default_partition: PartitionId,
        acks: Acks,
    ) -> Result<Self, Problem> {
        let decoded = DecodedRecord::new(record, topic, service.wall_clock())?;
        let partition = decoded.partition.unwrap_or(default_partition);
        let leader = RecordService::leader(topic, partition)?;
        admissions.admit(leader)?;
        let headers = decoded.headers();
        let record = decoded.with_headers(&headers);
        let name = topic.topic_name.as_str();
        let memory = admissions.buffer.reserve(estimate_size(&record)).await;
        let delivery = admissions.producer(acks)?.send(name, Some(partition), &record).await;
        let delivery = delivery.map_err(|error| problems::from_produce_error(&error))?;
        delivery.hold(memory);
        Ok(Self { delivery, leader, timestamp: decoded.visible_timestamp(topic, service) })
    }

    /// Waits for the acknowledgement and returns the result.
    pub(crate) async fn outcome(self, service: &RecordService) -> RecordOutcome {
        match self.delivery.acked().await {
            Ok(ack) => {
                service.peers.record_response(self.leader);
                RecordOutcome::Written(WrittenRecord {
                    partition: ack.partition,
                    offset: ack.offset,
                    timestamp: self.timestamp,
                })
            }
            Err(error) => {
                match &error {
                    ProduceError::NotWritten { code: None, .. } | ProduceError::Unknown { .. } => {
                        service.peers.record_failure(self.leader)
                    }
                    ProduceError::NotWritten { code: Some(_), .. } | ProduceError::Refused { .. } => {
                        service.peers.record_response(self.leader)
                    }
                    ProduceError::NoProducerId { .. }
                    | ProduceError::TooLarge { .. }
                    | ProduceError::Cluster(_) => {}
                }
                RecordOutcome::Problem { problem: Box::new(problems::from_produce_error(&error)) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use http_api::ErrorCode;

    use crate::problems::DESCRIBED_PROBLEMS_MAX;

    use super::*;

    #[test]
    fn only_the_first_problems_of_a_request_have_a_description() {
        let problem = Problem::new(ErrorCode::UnknownPartition, "no partition 9").with("partition", 9);
        let mut limit = ProblemLimit::default();
        assert!((0..DESCRIBED_PROBLEMS_MAX).all(|_| limit.apply(problem.clone()) == problem));
        assert_eq!(limit.apply(problem), Problem::new(ErrorCode::UnknownPartition, ""));
    }
}
