//! Encodes Produce and InitProducerId requests and decodes their responses.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use common::{BrokerId, LeaderEpoch, Offset};
use kafka_wire::{
    ErrorCode, Records,
    messages::{
        InitProducerIdRequest, InitProducerIdResponse, ProduceRequest, ProduceResponse,
        produce::{PartitionProduceData, PartitionProduceResponse, TopicProduceData},
    },
};
use record_batch::{BuildError, ProducerId};

use super::{
    Acks,
    accumulator::QueueId,
    handle::ProducerState,
    queue::{Batch, ProducerIdentity},
};
use crate::{
    address::Address,
    cluster::{Cluster, ClusterError, Leader, LeaderHint, TopicMetadata},
    connection::{Connection, PendingResponse, PendingWrite, RequestError},
};

/// The last version of Produce that identifies topics by name. Later versions are not used, because
/// a cached id stays valid when its topic is deleted and restored under another name.
const VERSION_WITH_NAMES: i16 = 12;

/// The time that the last attempt has for replication. With less, its result is often unknown.
const BROKER_WAIT_MIN: Duration = Duration::from_secs(5);

/// The batches of one request, at most one per partition.
#[derive(Debug, Default)]
pub(super) struct RequestBatches {
    batches: Vec<(QueueId, Batch)>,
    size: usize,
}

/// A request and the highest version that can encode it.
#[derive(Debug)]
pub(super) struct PreparedRequest {
    produce: ProduceRequest,
    version_max: i16,
}

/// The result of one batch in a Produce response.
#[derive(Debug, Clone)]
pub(super) struct PartitionResult {
    pub(super) code: ErrorCode,
    pub(super) message: Option<Arc<str>>,
    /// The invalid records of a rejected batch: the index of each, and the reason.
    pub(super) record_errors: Vec<(i32, Arc<str>)>,
    pub(super) base_offset: Option<Offset>,
    pub(super) hint: Option<LeaderHint>,
    /// Whether the broker guarantees that it did not append the batch.
    pub(super) nothing_appended: bool,
}

impl RequestBatches {
    /// Whether there is room for another batch. An empty request always has room.
    pub(super) fn has_room(&self, request_bytes_max: usize) -> bool {
        self.size < request_bytes_max
    }

    pub(super) fn push(&mut self, queue_id: QueueId, batch: Batch) {
        self.size += batch.size;
        self.batches.push((queue_id, batch));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.batches.is_empty()
    }

    pub(super) fn into_batches(self) -> impl ExactSizeIterator<Item = (QueueId, Batch)> {
        self.batches.into_iter()
    }

    /// Encodes all batches. Removes and returns those that cannot be encoded.
    pub(super) fn encode_batches(&mut self) -> Vec<(QueueId, Batch, BuildError)> {
        let mut failed = Vec::new();
        for (queue_id, mut batch) in std::mem::take(&mut self.batches) {
            match batch.bytes() {
                Ok(_) => self.batches.push((queue_id, batch)),
                Err(error) => failed.push((queue_id, batch, error)),
            }
        }
        failed
    }

    /// Creates the request. Call [`encode_batches`](Self::encode_batches) first.
    pub(super) fn prepare(
        &mut self,
        state: &ProducerState,
        topic: impl Fn(QueueId) -> Option<Arc<TopicMetadata>>,
    ) -> PreparedRequest {
        self.batches.sort_by_key(|(queue_id, _)| (queue_id.topic, queue_id.partition));
        // Batches in flight do not expire, so the broker must stop waiting when all are due.
        let newest = self.batches.iter().map(|(_, batch)| batch.created.elapsed()).min().unwrap_or_default();
        let time_left = state.options.delivery_timeout.saturating_sub(newest).max(BROKER_WAIT_MIN);
        let timeout_ms = state.cluster.options().connection.request_timeout.min(time_left).as_millis();
        let mut produce = ProduceRequest {
            transactional_id: state.transaction.as_ref().map(|transaction| transaction.id().to_owned()),
            acks: state.options.acks.code(),
            timeout_ms: i32::try_from(timeout_ms).unwrap_or(i32::MAX),
            topic_data: Vec::new(),
        };
        let version_max =
            state.transaction.as_ref().map_or(i16::MAX, |transaction| transaction.produce_version_max());
        let mut last_topic = None;
        for (queue_id, batch) in &mut self.batches {
            if last_topic != Some(queue_id.topic) {
                let name = topic(*queue_id).map(|metadata| metadata.name.to_string()).unwrap_or_default();
                produce.topic_data.push(TopicProduceData { name, ..TopicProduceData::default() });
                last_topic = Some(queue_id.topic);
            }
            let index = i32::try_from(queue_id.partition).unwrap_or(-1);
            // Encoding succeeded before, so this returns the cached bytes.
            let records = Records::from(batch.bytes().unwrap_or_else(|_| Bytes::new()));
            if let Some(topic) = produce.topic_data.last_mut() {
                topic.partition_data.push(PartitionProduceData { index, records });
            }
        }
        PreparedRequest { produce, version_max: version_max.min(VERSION_WITH_NAMES) }
    }

    /// The result of each batch, in the order of the batches. `None` if the response does not
    /// contain it.
    pub(super) fn results(
        &self,
        request: &PreparedRequest,
        response: ProduceResponse,
    ) -> Vec<Option<PartitionResult>> {
        let ProduceResponse { responses, node_endpoints, .. } = response;
        let address = |broker: i32| {
            let node = node_endpoints.iter().find(|node| node.node_id == broker)?;
            Address::advertised(&node.host, node.port)
        };
        let partitions = request
            .produce
            .topic_data
            .iter()
            .flat_map(|topic| topic.partition_data.iter().map(move |partition| (topic, partition.index)));
        let results = partitions.map(|(topic, index)| {
            let result = responses.iter().find(|result| result.name == topic.name)?;
            let result = result.partition_responses.iter().find(|partition| partition.index == index)?;
            Some(PartitionResult::new(result, address))
        });
        results.collect()
    }
}

impl PartitionResult {
    fn new(result: &PartitionProduceResponse, address: impl Fn(i32) -> Option<Address>) -> Self {
        let current = &result.current_leader;
        let leader = Leader { broker: BrokerId(current.leader_id), epoch: LeaderEpoch(current.leader_epoch) };
        let hint =
            (current.leader_id >= 0).then(|| LeaderHint { leader, address: address(current.leader_id) });
        let message = result.error_message.as_deref().or_else(|| {
            // If the batch has no error message, use the first invalid record's message.
            result.record_errors.iter().find_map(|error| error.batch_index_error_message.as_deref())
        });
        let record_errors = result.record_errors.iter().filter_map(|error| {
            Some((error.batch_index, error.batch_index_error_message.as_deref()?.into()))
        });
        Self {
            code: result.error_code,
            message: message.map(Into::into),
            record_errors: record_errors.collect(),
            base_offset: (result.error_code.is_none() && result.base_offset >= 0)
                .then_some(Offset(result.base_offset)),
            hint,
            nothing_appended: result.nothing_appended,
        }
    }
}

/// A Produce request in flight.
#[derive(Debug)]
pub(super) enum PendingProduce {
    WithResponse(PendingResponse<ProduceRequest>),
    WithoutResponse(PendingWrite),
}

pub(super) async fn send(
    connection: &Connection,
    request: &PreparedRequest,
    acks: Acks,
) -> Result<PendingProduce, RequestError> {
    let PreparedRequest { produce, version_max } = request;
    if acks == Acks::None {
        return connection
            .start_without_response(produce, *version_max)
            .await
            .map(PendingProduce::WithoutResponse);
    }
    connection.start(produce, *version_max, Duration::ZERO).await.map(PendingProduce::WithResponse)
}

impl PendingProduce {
    /// Waits for the response. Returns `None` with `acks=0`, as soon as the request is written.
    pub(super) async fn response(self) -> Result<Option<ProduceResponse>, RequestError> {
        match self {
            Self::WithResponse(pending) => pending.response().await.map(Some),
            Self::WithoutResponse(pending) => pending.written().await.map(|()| None),
        }
    }
}

/// Requests a producer identity. Retries temporary errors for up to `max.block.ms`.
pub(super) async fn init_producer_id(cluster: &Cluster) -> Result<ProducerIdentity, ClusterError> {
    let request = InitProducerIdRequest {
        transactional_id: None,
        transaction_timeout_ms: i32::MAX,
        producer_id: -1,
        producer_epoch: -1,
    };
    let mut retries = cluster.retries();
    loop {
        match call_any(cluster, &request).await {
            Ok(InitProducerIdResponse { error_code, producer_id, producer_epoch, .. }) => {
                if error_code.is_none() {
                    return Ok(ProducerIdentity { id: ProducerId(producer_id), epoch: producer_epoch });
                }
                let action = "InitProducerId".to_owned();
                let error = ClusterError::Refused { action, code: error_code, message: None };
                retries.wait_after(error).await?;
            }
            Err(error) => retries.wait_after(error).await?,
        }
    }
}

async fn call_any(
    cluster: &Cluster,
    request: &InitProducerIdRequest,
) -> Result<InitProducerIdResponse, ClusterError> {
    Ok(cluster.any().await?.call(request).await?)
}
