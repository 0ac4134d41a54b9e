//! Writes records to several topics in one transaction.

use std::sync::Arc;

use common::Topic;
use http_api::{
    ErrorCode, Problem,
    records::{NewRecord, WrittenRecord},
    transactions::{TransactionResponse, WrittenTopicRecords},
};
use kafka_client::{Delivery, TransactionError, TransactionFailure, TransactionalProducer};
use runtime::connections::current_client;

use crate::{RecordService, decoded_record::DecodedRecord, problems};

/// Writes the records and commits. After an error other than COMMIT_UNKNOWN, no record is visible.
pub async fn commit(
    service: &RecordService,
    topics: &[(Arc<Topic>, &[NewRecord])],
) -> Result<TransactionResponse, Problem> {
    let mut reserved = service.transactional_producers.reserve(&current_client().0).await?;
    let mut producer = reserved.take(&service.cluster()?).await.map_err(|error| not_committed(&error))?;
    let written = match send(service, &mut producer, topics).await {
        Ok(written) => written,
        Err(problem) => {
            if producer.abort().await.is_ok() {
                reserved.put_back(producer);
            }
            return Err(problem);
        }
    };
    match producer.commit().await {
        Ok(()) => reserved.put_back(producer),
        Err(error @ TransactionError::Abortable(_)) => {
            if producer.abort().await.is_ok() {
                reserved.put_back(producer);
            }
            return Err(not_committed(&error));
        }
        Err(error) => return Err(Problem::new(ErrorCode::CommitUnknown, error.to_string())),
    }
    let topics = topics.iter().zip(written).map(|((topic, _), records)| WrittenTopicRecords {
        topic: topic.topic_name.to_string(),
        records: records.iter().map(PendingRecord::written).collect(),
    });
    Ok(TransactionResponse { topics: topics.collect() })
}

/// A record in an open transaction.
struct PendingRecord {
    delivery: Delivery,
    /// Timestamp that consumers will see, if it is known.
    timestamp: Option<i64>,
}

impl PendingRecord {
    /// Returns the record's position. It is known after the commit, which waits for all records.
    fn written(&self) -> WrittenRecord {
        let ack = self.delivery.try_acked().and_then(Result::ok);
        WrittenRecord {
            partition: ack.map(|ack| ack.partition).unwrap_or_default(),
            offset: ack.and_then(|ack| ack.offset),
            timestamp: self.timestamp,
        }
    }
}

/// Begins a transaction and sends the records of each topic.
async fn send(
    service: &RecordService,
    producer: &mut TransactionalProducer,
    topics: &[(Arc<Topic>, &[NewRecord])],
) -> Result<Vec<Vec<PendingRecord>>, Problem> {
    producer.begin().await.map_err(|error| not_committed(&error))?;
    let mut sent = Vec::with_capacity(topics.len());
    for (topic, records) in topics {
        let default_partition = service.next_partition(topic);
        let mut pending = Vec::with_capacity(records.len());
        for record in *records {
            let decoded = DecodedRecord::new(record, topic, service.wall_clock())?;
            let partition = decoded.partition.unwrap_or(default_partition);
            RecordService::check_partition(topic, partition)?;
            let headers = decoded.headers();
            let record = decoded.with_headers(&headers);
            let delivery = producer.send(topic.topic_name.as_str(), Some(partition), &record).await;
            let delivery = delivery.map_err(|error| not_committed(&error))?;
            pending.push(PendingRecord { delivery, timestamp: decoded.visible_timestamp(topic, service) });
        }
        sent.push(pending);
    }
    Ok(sent)
}

/// Returns the problem for a transaction that will never commit. None of its records become
/// visible, even those whose outcome is unknown.
fn not_committed(error: &TransactionError) -> Problem {
    let problem = match error {
        TransactionError::Abortable(TransactionFailure::Record(error)) => problems::from_produce_error(error),
        TransactionError::Abortable(TransactionFailure::Coordinator(cause))
        | TransactionError::Fenced(cause)
        | TransactionError::Unavailable(cause)
        | TransactionError::Fatal(cause) => problems::from_cluster_error(cause),
        TransactionError::Abortable(TransactionFailure::OffsetsCancelled)
        | TransactionError::InvalidState { .. } => Problem::new(ErrorCode::Internal, error.to_string()),
    };
    match problem.code {
        ErrorCode::CommitUnknown => {
            Problem { fields: problem.fields, ..Problem::new(ErrorCode::LeaderUnreachable, problem.detail) }
        }
        _ => problem,
    }
}
