//! Requests that store data: to make later responses large, and to fill the pools of a cluster.

use drill::DrillError;
use http_api::routes;
use kafka_wire::{
    Request,
    messages::{
        ApiVersionsRequest, ConsumerGroupHeartbeatRequest, FetchRequest, InitProducerIdRequest,
        OffsetCommitRequest, ShareFetchRequest,
    },
};
use serde_json::{Value, json};

use super::{Admission, OwnResources, Port, WorstRequest, batches, kafka::encode, shape::Shape};

/// The size of the records in the attacker's topic. It exceeds the buffers of a socket.
pub(super) const RECORD_BYTES: usize = RECORDS * VALUE_BYTES;
pub(super) const RECORDS: usize = 16;
const VALUE_BYTES: usize = 500_000;

/// Ids of groups and transactions have at most 1,024 bytes.
const ID_BYTES: usize = 900;

/// A pool that the attacker tries to fill.
#[derive(Debug, Clone, Copy)]
pub(super) enum FilledPool {
    FetchSessions,
    ShareSessions,
    Offsets,
    Members,
    TransactionalIds,
    ProducerIds,
    Jobs,
    Keys,
    KeySessions,
}

/// Returns the requests that store large records, huge compressed ones, a large job, a large key
/// and a large offset. Send them before the worst requests. Only the leader accepts the batches,
/// and only with `record.validation.enable=false`. Only the coordinator of the group accepts the
/// offset.
///
/// # Errors
/// Returns an error if a request cannot be encoded.
pub fn large_data(own: &OwnResources) -> Result<Vec<WorstRequest>, DrillError> {
    let value = "x".repeat(VALUE_BYTES);
    let records = vec![json!({"value": value, "partition": 0}); RECORDS];
    let job = format!("{}?create=true", routes::DESCRIBE_JOB.path_with(&[&own.topic, &own.key]));
    Ok(vec![
        rest("POST", &routes::PRODUCE.path_with(&[&own.topic]), &json!({"records": records})),
        batches::store_bombs(own)?,
        rest("PUT", &job, &json!(value)),
        rest("PUT", &routes::PUT_KEY.path_with(&[&own.key]), &json!({"value": "x".repeat(60_000)})),
        commit(own, own.group.clone())?,
    ])
}

/// Returns the smallest request for a port. It shows the server the user of a connection.
pub(super) fn greeting(port: Port) -> Result<WorstRequest, DrillError> {
    if port == Port::Kafka {
        return kafka(0, &ApiVersionsRequest::default());
    }
    Ok(WorstRequest::rest(
        routes::LIVEZ.path.to_owned(),
        port,
        "GET",
        routes::LIVEZ.path,
        bytes::Bytes::new(),
    ))
}

impl FilledPool {
    pub(super) const ALL: [Self; 9] = [
        Self::FetchSessions,
        Self::ShareSessions,
        Self::Offsets,
        Self::Members,
        Self::TransactionalIds,
        Self::ProducerIds,
        Self::Jobs,
        Self::Keys,
        Self::KeySessions,
    ];

    /// Returns a request that adds the entry with this number.
    pub(super) fn request(self, own: &OwnResources, number: usize) -> Result<WorstRequest, DrillError> {
        let shape = Shape::single(own);
        let id = |prefix: &str| format!("{prefix}-{self:?}-{number:0ID_BYTES$}");
        match self {
            Self::FetchSessions => {
                // A limit of one byte and an offset behind the end avoid records in the response.
                let mut fetch = FetchRequest { session_epoch: 0, max_bytes: 1, ..FetchRequest::default() };
                shape.fill(&mut fetch.topics, |topic, _| {
                    topic.topic = shape.topic(0);
                    Shape { items: 100, ..shape }.fill(&mut topic.partitions, |it, n| {
                        (it.partition, it.fetch_offset) = (n as i32, i64::MAX);
                    });
                });
                kafka(12, &fetch)
            }
            Self::ShareSessions => {
                let group_id = Some(id(&own.group));
                let member_id = Some(format!("member-{number}"));
                let mut fetch =
                    ShareFetchRequest { group_id, member_id, max_records: 1, ..Default::default() };
                shape.fill(&mut fetch.topics, |topic, _| {
                    topic.topic_id = own.topic_id;
                    shape.partitions(&mut topic.partitions, |it| &mut it.partition_index);
                });
                kafka(1, &fetch)
            }
            Self::Offsets => commit(own, id(&own.group)),
            Self::Members => {
                let join = ConsumerGroupHeartbeatRequest {
                    group_id: id(&own.group),
                    rebalance_timeout_ms: 60_000,
                    subscribed_topic_names: Some((0..100).map(|n| format!("{}-{n}", own.topic)).collect()),
                    topic_partitions: Some(Vec::new()),
                    ..Default::default()
                };
                kafka(0, &join)
            }
            Self::TransactionalIds => {
                let transactional_id = Some(id(&own.transactional_id));
                kafka(
                    4,
                    &InitProducerIdRequest {
                        transactional_id,
                        transaction_timeout_ms: 60_000,
                        ..Default::default()
                    },
                )
            }
            Self::ProducerIds => batches::invented_producers(own, number * 100..(number + 1) * 100),
            Self::Jobs => Ok(rest(
                "POST",
                &routes::ENQUEUE_JOBS.path_with(&[&own.topic]),
                &json!({"jobs": vec![json!({"body": 0}); 500]}),
            )),
            Self::Keys => {
                let path = routes::GET_KEY.path_with(&[&format!("{}-{number}", own.key)]);
                Ok(rest("PUT", &path, &json!({"value": "x".repeat(60_000)})))
            }
            Self::KeySessions => Ok(rest("POST", routes::START_SESSION.path, &json!({"ttlMs": 86_400_000}))),
        }
    }
}

/// Returns a request that commits an offset with the largest metadata.
fn commit(own: &OwnResources, group_id: String) -> Result<WorstRequest, DrillError> {
    let shape = Shape::single(own);
    let mut request = OffsetCommitRequest { group_id, ..Default::default() };
    shape.fill(&mut request.topics, |topic, _| {
        topic.name = shape.topic(0);
        shape.fill(&mut topic.partitions, |it, _| it.committed_metadata = Some("x".repeat(4_096)));
    });
    kafka(8, &request)
}

fn kafka<R: Request>(version: i16, request: &R) -> Result<WorstRequest, DrillError> {
    let request = WorstRequest::kafka(R::NAME.to_owned(), encode(version, request)?);
    Ok(WorstRequest { admission: Admission::Admitted, ..request })
}

fn rest(method: &str, target: &str, body: &Value) -> WorstRequest {
    WorstRequest::rest(format!("{method} {target}"), Port::Broker, method, target, body.to_string().into())
}
