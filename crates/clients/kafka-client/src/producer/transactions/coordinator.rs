//! Requests to the transaction coordinator. They are retried for up to `max.block.ms`.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use kafka_wire::{
    ErrorCode, Request,
    messages::{
        AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, EndTxnRequest,
        EndTxnResponse, InitProducerIdRequest, add_partitions_to_txn::AddPartitionsToTxnTopic,
    },
};
use record_batch::ProducerId;
use tokio::sync::Mutex;

use super::TransactionOptions;
use crate::{
    cluster::{Cluster, ClusterError},
    coordinator_link::{CoordinatorKey, CoordinatorLink},
    offsets::TopicPartition,
    producer::queue::ProducerIdentity,
};

/// The last version of AddPartitionsToTxn for clients.
const ADD_PARTITIONS_VERSION_MAX: i16 = 3;

/// The first version of EndTxn that returns the identity for the next transaction.
const END_TXN_WITH_IDENTITY: i16 = 5;

/// The first level of `transaction.version` with [`TransactionProtocol::V2`].
const TRANSACTION_VERSION_2: i16 = 2;

/// The transaction protocol version. The client chooses it at the start of each transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TransactionProtocol {
    /// KIP-98: the client adds partitions and groups, and its epoch usually stays the same.
    V1,
    /// KIP-890: brokers add partitions, and each transaction has its own epoch.
    V2,
}

impl TransactionProtocol {
    /// The highest request version that this protocol allows. `v2_since` is the request's first
    /// version for [`V2`](Self::V2).
    pub(super) fn version_max(self, v2_since: i16) -> i16 {
        match self {
            Self::V1 => v2_since - 1,
            Self::V2 => i16::MAX,
        }
    }
}

/// The coordinator of a transactional id.
#[derive(Debug)]
pub(super) struct TransactionCoordinator {
    cluster: Cluster,
    transactional_id: String,
    transaction_version_max: i16,
    link: CoordinatorLink,
    /// Held for the duration of a request, including retries. AddPartitionsToTxn must not arrive
    /// after EndTxn, or the partition would be added to the next transaction.
    turn: Mutex<()>,
}

impl TransactionCoordinator {
    pub(super) fn new(cluster: Cluster, options: &TransactionOptions) -> Self {
        let TransactionOptions { transactional_id, transaction_version_max, .. } = options.clone();
        let key = CoordinatorKey::Transaction(transactional_id.clone());
        let link = CoordinatorLink::new(cluster.clone(), key);
        Self { cluster, transactional_id, transaction_version_max, link, turn: Mutex::new(()) }
    }

    pub(super) fn transactional_id(&self) -> &str {
        &self.transactional_id
    }

    /// Returns the protocol that the cluster has enabled and the options allow.
    pub(super) async fn protocol(&self) -> Result<TransactionProtocol, ClusterError> {
        let mut retries = self.cluster.retries();
        loop {
            match self.link.connection().await {
                Ok(connection) => {
                    let versions = connection.versions();
                    let end_txn = versions.highest_common::<EndTxnRequest>(i16::MAX);
                    let level = versions.transaction_version().min(self.transaction_version_max);
                    let is_v2 = level >= TRANSACTION_VERSION_2
                        && end_txn.is_some_and(|version| version >= END_TXN_WITH_IDENTITY);
                    return Ok(if is_v2 { TransactionProtocol::V2 } else { TransactionProtocol::V1 });
                }
                Err(error) => retries.wait_after(error).await?,
            }
        }
    }

    /// Requests an identity and aborts any open transaction. Without `current`, this fences all
    /// other producers with the same transactional id. With `current`, the request fails if this
    /// producer has itself been fenced (KIP-360).
    pub(super) async fn init_producer_id(
        &self,
        timeout: Duration,
        current: Option<ProducerIdentity>,
    ) -> Result<ProducerIdentity, ClusterError> {
        let (producer_id, producer_epoch) = current.map_or((-1, -1), |current| (current.id.0, current.epoch));
        let request = InitProducerIdRequest {
            transactional_id: Some(self.transactional_id.clone()),
            transaction_timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
            producer_id,
            producer_epoch,
        };
        let response =
            self.call("InitProducerId", &request, i16::MAX, |response| response.error_code).await?;
        Ok(ProducerIdentity { id: ProducerId(response.producer_id), epoch: response.producer_epoch })
    }

    /// Adds partitions to the transaction. This must precede the first write to each partition.
    ///
    /// `start` is called when no other request can overtake this one. If it returns `None`, nothing
    /// is sent. Returns whether the partitions were added.
    pub(super) async fn add_partitions(
        &self,
        partitions: &BTreeSet<TopicPartition>,
        start: impl FnOnce() -> Option<ProducerIdentity>,
    ) -> Result<bool, ClusterError> {
        let _turn = self.turn.lock().await;
        let Some(producer) = start() else { return Ok(false) };
        let mut topics: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
        for TopicPartition { topic, partition } in partitions {
            topics.entry(topic).or_default().push(partition.0);
        }
        let topics = topics.into_iter().map(|(name, partitions)| AddPartitionsToTxnTopic {
            name: name.to_owned(),
            partitions,
            ..Default::default()
        });
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.transactional_id.clone(),
            v3_and_below_producer_id: producer.id.0,
            v3_and_below_producer_epoch: producer.epoch,
            v3_and_below_topics: topics.collect(),
            ..AddPartitionsToTxnRequest::default()
        };
        self.link
            .call_with_retries("AddPartitionsToTxn", &request, ADD_PARTITIONS_VERSION_MAX, added_code)
            .await?;
        Ok(true)
    }

    pub(super) async fn add_offsets(
        &self,
        producer: ProducerIdentity,
        group_id: &str,
    ) -> Result<(), ClusterError> {
        let request = AddOffsetsToTxnRequest {
            transactional_id: self.transactional_id.clone(),
            producer_id: producer.id.0,
            producer_epoch: producer.epoch,
            group_id: group_id.to_owned(),
        };
        self.call("AddOffsetsToTxn", &request, i16::MAX, |response| response.error_code).await.map(drop)
    }

    /// Ends the transaction. Under [`TransactionProtocol::V2`], returns the identity for the next
    /// transaction.
    ///
    /// Under [`TransactionProtocol::V1`], the coordinator rejects an abort of a transaction that
    /// has no partitions. This happens after AddPartitionsToTxn has failed, and means that nothing
    /// is open.
    pub(super) async fn end(
        &self,
        producer: ProducerIdentity,
        protocol: TransactionProtocol,
        is_commit: bool,
    ) -> Result<Option<ProducerIdentity>, ClusterError> {
        let request = EndTxnRequest {
            transactional_id: self.transactional_id.clone(),
            producer_id: producer.id.0,
            producer_epoch: producer.epoch,
            committed: is_commit,
        };
        let version_max = protocol.version_max(END_TXN_WITH_IDENTITY);
        let error_code = |response: &EndTxnResponse| match response.error_code {
            ErrorCode::INVALID_TXN_STATE if protocol == TransactionProtocol::V1 && !is_commit => {
                ErrorCode::NONE
            }
            code => code,
        };
        let response = self.call("EndTxn", &request, version_max, error_code).await?;
        let next = ProducerIdentity { id: ProducerId(response.producer_id), epoch: response.producer_epoch };
        Ok((next.id.0 >= 0).then_some(next))
    }

    async fn call<R: Request>(
        &self,
        action: &str,
        request: &R,
        version_max: i16,
        error_code: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, ClusterError> {
        let _turn = self.turn.lock().await;
        self.link.call_with_retries(action, request, version_max, error_code).await
    }
}

/// The error that caused the request to be rejected. The coordinator adds either all partitions or
/// none, so the valid partitions report `OPERATION_NOT_ATTEMPTED`.
fn added_code(response: &AddPartitionsToTxnResponse) -> ErrorCode {
    let partitions =
        response.results_by_topic_v3_and_below.iter().flat_map(|topic| &topic.results_by_partition);
    let mut codes = partitions.map(|partition| partition.partition_error_code).filter(|code| !code.is_none());
    let first = codes.next().unwrap_or_default();
    if first == ErrorCode::OPERATION_NOT_ATTEMPTED {
        return codes.find(|code| *code != ErrorCode::OPERATION_NOT_ATTEMPTED).unwrap_or(first);
    }
    first
}
