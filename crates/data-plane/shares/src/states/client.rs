//! Sends requests for share group states to their owners on any broker.

use std::sync::Arc;

use common::{
    BrokerId, LeaderEpoch, Offset,
    pool::{Class, Owner, Requester},
};
use coordinator_runtime::CoordinatorError;
use kafka_client::{BrokerConnections, ConnectionOptions};
use kafka_wire::{
    ErrorCode, Request,
    messages::{
        DeleteShareGroupStateRequest, InitializeShareGroupStateRequest, ReadShareGroupStateRequest,
        ReadShareGroupStateSummaryRequest, WriteShareGroupStateRequest, delete_share_group_state as delete,
        initialize_share_group_state as initialize, read_share_group_state as read,
        read_share_group_state_summary as summary, write_share_group_state as write,
    },
};
use metadata_cache::image::SharedImage;
use share::{
    DeliveryState, InitializeState, ReadState, ShareState, StateBatch, StateError, StateKey, StateSummary,
    WriteState, count_finished,
};

use super::ShareGroupStates;

/// The sentinel for an unknown epoch.
const UNKNOWN: i32 = -1;

const UNKNOWN_OFFSET: i64 = -1;

/// Finds the owner of each state. Clones share the connections.
#[derive(Debug, Clone)]
pub struct ShareStateClient {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    broker_id: BrokerId,
    /// The states on this broker. Requests to them need no connection.
    local: ShareGroupStates,
    image: SharedImage,
    connections: BrokerConnections,
}

impl ShareStateClient {
    /// Creates a client. `options` apply to the connections to other brokers.
    pub fn new(
        broker_id: BrokerId,
        local: ShareGroupStates,
        image: SharedImage,
        options: ConnectionOptions,
    ) -> Self {
        let connections = BrokerConnections::new(options);
        Self { shared: Arc::new(Shared { broker_id, local, image, connections }) }
    }

    /// Whether `__share_group_state` exists. Without it, no share state can exist.
    pub fn can_exist(&self) -> bool {
        self.shared.local.topic().partitions().is_some()
    }

    /// Creates or resets a state. Creates `__share_group_state` if necessary.
    ///
    /// # Errors
    /// Returns the owner's error code, or COORDINATOR_NOT_AVAILABLE if it does not respond.
    pub async fn initialize(&self, request: InitializeState, requester: &Requester) -> Result<(), ErrorCode> {
        let topic = self.shared.local.topic();
        topic.ensure().await.map_err(|_| ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        let Some(owner) = self.remote_owner(&request.key)? else {
            return flatten(self.shared.local.initialize(request, requester).await);
        };
        let InitializeState { key, state_epoch, start } = request;
        let data = initialize::PartitionData {
            partition: key.partition,
            state_epoch,
            start_offset: start.map_or(UNKNOWN_OFFSET, |offset| offset.0),
        };
        let topics =
            vec![initialize::InitializeStateData { topic_id: key.topic_id.0, partitions: vec![data] }];
        let request = InitializeShareGroupStateRequest {
            group_id: key.group_id.to_string(),
            topics,
            owner_digest: requester.owner.to_digest(),
            is_administrator: requester.class == Class::Administrator,
        };
        let results = self.call(owner, &request).await?.results;
        let result = only(results).and_then(|topic| only(topic.partitions));
        check(result.map(|partition| partition.error_code))
    }

    /// Reads a state on behalf of the partition leader. Returns `None` if it is not initialized.
    ///
    /// # Errors
    /// Returns the same errors as [`initialize`](Self::initialize).
    pub async fn read(&self, request: ReadState) -> Result<Option<ShareState>, ErrorCode> {
        let Some(owner) = self.remote_owner(&request.key)? else {
            return flatten(self.shared.local.read(request).await);
        };
        let ReadState { key, leader_epoch } = request;
        let data = read::PartitionData {
            partition: key.partition,
            leader_epoch: leader_epoch.map_or(UNKNOWN, |epoch| epoch.0),
        };
        let topics = vec![read::ReadStateData { topic_id: key.topic_id.0, partitions: vec![data] }];
        let request = ReadShareGroupStateRequest { group_id: key.group_id.to_string(), topics };
        let results = self.call(owner, &request).await?.results;
        let result = only(results).and_then(|topic| only(topic.partitions));
        let result = result.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        check(Some(result.error_code))?;
        let batch = |batch: read::StateBatch| StateBatch {
            first: Offset(batch.first_offset),
            last: Offset(batch.last_offset),
            state: DeliveryState::from_number(batch.delivery_state),
            delivery_count: batch.delivery_count,
        };
        Ok(Some(ShareState {
            state_epoch: result.state_epoch,
            // Only the broker that stores the state needs it.
            charged_to: Owner::Cluster,
            leader_epoch,
            start: (result.start_offset >= 0).then_some(Offset(result.start_offset)),
            batches: result.state_batches.into_iter().map(batch).collect(),
            leader_data: result.leader_data.to_vec(),
        }))
    }

    /// Stores a state.
    ///
    /// # Errors
    /// Returns the same errors as [`initialize`](Self::initialize). After COORDINATOR_NOT_AVAILABLE
    /// and NOT_COORDINATOR, the state may have been stored.
    pub async fn write(&self, request: WriteState) -> Result<(), ErrorCode> {
        let Some(owner) = self.remote_owner(&request.key)? else {
            return flatten(self.shared.local.write(request).await);
        };
        let finished = count_finished(&request.batches);
        let WriteState { key, state_epoch, leader_epoch, start, batches, leader_data } = request;
        let batch = |batch: StateBatch| write::StateBatch {
            first_offset: batch.first.0,
            last_offset: batch.last.0,
            delivery_state: batch.state.number(),
            delivery_count: batch.delivery_count,
        };
        let data = write::PartitionData {
            partition: key.partition,
            state_epoch,
            leader_epoch: leader_epoch.map_or(UNKNOWN, |epoch| epoch.0),
            start_offset: start.map_or(UNKNOWN_OFFSET, |offset| offset.0),
            delivery_complete_count: i32::try_from(finished).unwrap_or(i32::MAX),
            state_batches: batches.into_iter().map(batch).collect(),
            leader_data: leader_data.into(),
        };
        let topics = vec![write::WriteStateData { topic_id: key.topic_id.0, partitions: vec![data] }];
        let request = WriteShareGroupStateRequest { group_id: key.group_id.to_string(), topics };
        let results = self.call(owner, &request).await?.results;
        let result = only(results).and_then(|topic| only(topic.partitions));
        check(result.map(|partition| partition.error_code))
    }

    /// Removes a state.
    ///
    /// # Errors
    /// Returns the same errors as [`initialize`](Self::initialize).
    pub async fn delete(&self, key: StateKey) -> Result<(), ErrorCode> {
        let Some(owner) = self.remote_owner(&key)? else {
            return flatten(self.shared.local.delete(key).await);
        };
        let data = delete::PartitionData { partition: key.partition };
        let topics = vec![delete::DeleteStateData { topic_id: key.topic_id.0, partitions: vec![data] }];
        let request = DeleteShareGroupStateRequest { group_id: key.group_id.to_string(), topics };
        let results = self.call(owner, &request).await?.results;
        let result = only(results).and_then(|topic| only(topic.partitions));
        check(result.map(|partition| partition.error_code))
    }

    /// Returns the progress of a share partition. `None` if no leader has used its state yet.
    ///
    /// # Errors
    /// Returns the same errors as [`initialize`](Self::initialize).
    pub async fn summary(&self, key: StateKey) -> Result<Option<StateSummary>, ErrorCode> {
        let Some(owner) = self.remote_owner(&key)? else {
            return flatten(self.shared.local.summary(key).await.map(Ok));
        };
        let data = summary::PartitionData { partition: key.partition, leader_epoch: UNKNOWN };
        let topics = vec![summary::ReadStateSummaryData { topic_id: key.topic_id.0, partitions: vec![data] }];
        let request = ReadShareGroupStateSummaryRequest { group_id: key.group_id.to_string(), topics };
        let results = self.call(owner, &request).await?.results;
        let result = only(results).and_then(|topic| only(topic.partitions));
        let result = result.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        check(Some(result.error_code))?;
        let is_initialized = result.delivery_complete_count >= 0;
        Ok(is_initialized.then(|| StateSummary {
            state_epoch: result.state_epoch,
            leader_epoch: (result.leader_epoch >= 0).then_some(LeaderEpoch(result.leader_epoch)),
            start: (result.start_offset >= 0).then_some(Offset(result.start_offset)),
            finished: result.delivery_complete_count.into(),
        }))
    }

    /// Returns the broker that owns a state, or `None` if this broker owns it.
    fn remote_owner(&self, key: &StateKey) -> Result<Option<BrokerId>, ErrorCode> {
        let owner = self.shared.local.topic().coordinator_of(&key.to_string());
        let owner = owner.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        Ok((owner != self.shared.broker_id).then_some(owner))
    }

    /// Sends a request to another broker.
    ///
    /// # Errors
    /// Returns COORDINATOR_NOT_AVAILABLE if the broker does not respond.
    pub async fn call<R: Request>(&self, broker: BrokerId, request: &R) -> Result<R::Response, ErrorCode> {
        let address =
            self.shared.image.kafka_address_of(broker).ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
        let call =
            async { self.shared.connections.shared(broker, &address.into()).await?.call(request).await };
        call.await.map_err(|error| {
            tracing::debug!(event = "share.state_request", %broker, "the state request failed: {error}");
            ErrorCode::COORDINATOR_NOT_AVAILABLE
        })
    }
}

/// Returns the only element of a response.
fn only<T>(mut results: Vec<T>) -> Option<T> {
    results.pop()
}

fn check(error_code: Option<ErrorCode>) -> Result<(), ErrorCode> {
    match error_code {
        Some(ErrorCode::NONE) => Ok(()),
        Some(code) => Err(code),
        None => Err(ErrorCode::COORDINATOR_NOT_AVAILABLE),
    }
}

/// Converts the result of a local request to the error codes that other brokers return.
fn flatten<T>(result: Result<Result<T, StateError>, CoordinatorError>) -> Result<T, ErrorCode> {
    match result {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(StateError::FencedStateEpoch { .. })) => Err(ErrorCode::FENCED_STATE_EPOCH),
        Ok(Err(StateError::FencedLeaderEpoch { .. })) => Err(ErrorCode::FENCED_LEADER_EPOCH),
        Ok(Err(StateError::MemoryExhausted)) => Err(ErrorCode::GROUP_MAX_SIZE_REACHED),
        Ok(Err(StateError::DeadLettersPending)) => Err(ErrorCode::NON_EMPTY_GROUP),
        Ok(Err(StateError::Invalid(_))) => Err(ErrorCode::INVALID_REQUEST),
        Err(CoordinatorError::Loading) => Err(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS),
        Err(CoordinatorError::NotCoordinator | CoordinatorError::InDoubt) => Err(ErrorCode::NOT_COORDINATOR),
        Err(CoordinatorError::NotAvailable | CoordinatorError::Producer(_)) => {
            Err(ErrorCode::COORDINATOR_NOT_AVAILABLE)
        }
    }
}
