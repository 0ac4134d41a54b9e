//! WriteTxnMarkers (27), versions 1 and 2: ends transactions in partitions that this broker leads.
//! Transaction coordinators and `kafka-transactions.sh abort` send it.
//!
//! Coordinators prove that they are brokers, with a certificate or the key of their registration.
//! Clients can only abort the transaction that is open in a partition, using its producer's current
//! epoch. They cannot fence a producer or a coordinator.
//!
//! The response is sent when all markers are replicated. Markers for `__consumer_offsets` are
//! complete when the offsets of the transaction are visible (KAFKA-17507). Writing a marker that is
//! already in the log succeeds.

use std::{sync::Arc, time::Duration};

use access::binding::CLUSTER_NAME;
use commit_log::{TransactionMarker, TransactionVersion};
use common::{PartitionId, topic_name::CONSUMER_OFFSETS_TOPIC};
use futures_util::future::join_all;
use kafka_wire::messages::{
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
    write_txn_markers::{
        WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopic,
        WritableTxnMarkerTopicResult,
    },
};
use record_batch::{ProducerId, TransactionResult};
use replica_manager::{Partition, PartitionError, TopicRef};
use tokio::time::{Instant, timeout_at};

use super::prelude::*;
use crate::{cost::CALL_BYTES, followers::MarkerOrigin};

/// The maximum time to wait for markers to be replicated. After that, the coordinator sends them
/// again.
const REPLICATION_WAIT: Duration = Duration::from_secs(10);

impl Api for WriteTxnMarkersRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AnyOf(&[Need::Cluster(Operation::ClusterAction), Need::Cluster(Operation::Alter)]),
        "ClusterAction or Alter on the cluster",
    );
    const COST: Cost<Self> = Cost { item_bytes: CALL_BYTES / 2, ..Cost::CALLS };
    const AUDIT: Audit = Audit::Handler;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: WriteTxnMarkersRequest) -> WriteTxnMarkersResponse {
    let deadline = Instant::now() + REPLICATION_WAIT;
    let followers = &context.server.followers;
    let certificate = context.client.name.as_deref();
    let origin = followers.identify_marker_origin(&request.proof, certificate).await;
    if origin == Ok(MarkerOrigin::Broker) {
        // Without a certificate, any client can pass for a broker that has no key.
        drop(context.audit("of a coordinator"));
    }
    let markers = request.markers.into_iter().map(|marker| write_all(&context, origin, marker, deadline));
    WriteTxnMarkersResponse { markers: join_all(markers).await }
}

/// Writes a marker to all its partitions.
async fn write_all(
    context: &RequestContext,
    origin: Result<MarkerOrigin, ErrorCode>,
    marker: WritableTxnMarker,
    deadline: Instant,
) -> WritableTxnMarkerResult {
    let result = if marker.transaction_result { TransactionResult::Commit } else { TransactionResult::Abort };
    let version =
        if marker.transaction_version >= 2 { TransactionVersion::V2 } else { TransactionVersion::V1 };
    let written = TransactionMarker {
        producer: ProducerId(marker.producer_id),
        producer_epoch: marker.producer_epoch,
        result,
        coordinator_epoch: marker.coordinator_epoch,
        version,
    };
    let topics = marker.topics.into_iter();
    let topics = topics.map(|topic| write_topic(context, origin, written, topic, deadline));
    WritableTxnMarkerResult { producer_id: marker.producer_id, topics: join_all(topics).await }
}

async fn write_topic(
    context: &RequestContext,
    origin: Result<MarkerOrigin, ErrorCode>,
    marker: TransactionMarker,
    topic: WritableTxnMarkerTopic,
    deadline: Instant,
) -> WritableTxnMarkerTopicResult {
    let WritableTxnMarkerTopic { name, topic_id, partition_indexes } = topic;
    // Permissions of clients apply to the name, so only brokers can select a topic by its id.
    let is_by_id = origin == Ok(MarkerOrigin::Broker) && !topic_id.is_nil();
    let topic = if is_by_id { TopicRef::Id(topic_id) } else { TopicRef::Name(&name) };
    let partitions = partition_indexes.into_iter().map(|partition_index| {
        let marker = &marker;
        async move {
            let written = write(context, origin, marker, topic, partition_index, deadline).await;
            let error_code = written.err().unwrap_or_default();
            WritableTxnMarkerPartitionResult { partition_index, error_code }
        }
    });
    let partitions = join_all(partitions).await;
    WritableTxnMarkerTopicResult { name, partitions }
}

/// Writes a marker to one partition and waits until it is replicated.
async fn write(
    context: &RequestContext,
    origin: Result<MarkerOrigin, ErrorCode>,
    marker: &TransactionMarker,
    topic: TopicRef<'_>,
    index: i32,
    deadline: Instant,
) -> Result<(), ErrorCode> {
    let origin = origin?;
    let partition = context.server.partitions.leader_partition(topic, index).await?;
    let marker = match origin {
        MarkerOrigin::Broker => *marker,
        MarkerOrigin::Client => match limit(&partition, marker)? {
            Some(marker) => marker,
            None => return Ok(()),
        },
    };
    let audited = (origin == MarkerOrigin::Client).then(|| {
        let producer = marker.producer.0;
        let topic = &partition.name().topic;
        context.audit(format!("aborts the transaction of producer {producer} in partition {topic}-{index}"))
    });
    let written = async {
        if partition.name().topic.as_str() == CONSUMER_OFFSETS_TOPIC {
            return context.server.groups.end_transaction(PartitionId(index), marker).await;
        }
        match partition.write_marker(&marker, None)? {
            Some(ack) => ack.await.unwrap_or(Err(PartitionError::Unknown)),
            None => Ok(()),
        }
    };
    let written = timeout_at(deadline, written).await.unwrap_or_else(|_| Err(partition.ack_timeout_error()));
    let written = written.map_err(|error| error.code());
    if let Some(audited) = audited {
        audited.finish(written.err().unwrap_or_default());
    }
    written
}

/// Restricts a client's marker to the producer's open transaction. Returns `None` if none is open.
fn limit(partition: &Partition, marker: &TransactionMarker) -> Result<Option<TransactionMarker>, ErrorCode> {
    if marker.result == TransactionResult::Commit {
        return Err(ErrorCode::CLUSTER_AUTHORIZATION_FAILED);
    }
    if !partition.leader_epoch().is_some_and(|(_, leads)| leads) {
        return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
    }
    let Some(producer) = partition.producer(marker.producer).map_err(|error| error.code())? else {
        return Ok(None);
    };
    if producer.epoch != marker.producer_epoch {
        return Err(ErrorCode::INVALID_PRODUCER_EPOCH);
    }
    // A higher epoch would fence the coordinator.
    let coordinator_epoch = marker.coordinator_epoch.min(producer.coordinator_epoch.max(0));
    let limited = TransactionMarker { coordinator_epoch, version: TransactionVersion::V1, ..*marker };
    Ok(producer.open_transaction.map(|_| limited))
}

fn authorize(request: WriteTxnMarkersRequest, guard: &Guard<'_>) -> Verdict<WriteTxnMarkersRequest> {
    // Administrators use the Alter permission. As in Kafka, only a missing ClusterAction is
    // reported as a denial.
    let is_allowed = guard.permissions().with_gate(|gate| {
        gate.sees(Operation::Alter, ResourceType::Cluster, CLUSTER_NAME)
            || gate.permits(Operation::ClusterAction, ResourceType::Cluster, CLUSTER_NAME)
    });
    if is_allowed {
        return allowed(request);
    }
    let partition = |partition_index: i32| WritableTxnMarkerPartitionResult {
        partition_index,
        error_code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
    };
    let topic = |topic: WritableTxnMarkerTopic| WritableTxnMarkerTopicResult {
        name: topic.name,
        partitions: topic.partition_indexes.into_iter().map(partition).collect(),
    };
    let refuse = |marker: WritableTxnMarker| WritableTxnMarkerResult {
        producer_id: marker.producer_id,
        topics: marker.topics.into_iter().map(topic).collect(),
    };
    Verdict::Refused(WriteTxnMarkersResponse { markers: request.markers.into_iter().map(refuse).collect() })
}
