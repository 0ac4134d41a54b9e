//! Sends requests to the owners of share group states on this broker.

use std::{collections::BTreeMap, sync::Arc};

use common::{
    CollectTree, Offset, PartitionId,
    pool::{Pool, Requester},
    topic_name::SHARE_GROUP_STATE_TOPIC,
};
use coordinator::Topics;
use coordinator_runtime::{
    CoordinatorError, CoordinatorTopic, Host, Inputs, ReplyReceiver, TopicOptions,
    memory::secondary_bytes_max, update_topics,
};
use futures_util::future::join_all;
use metadata_cache::{
    broker_config::{BrokerConfig, LiveConfig},
    changes::Changes,
    image::SharedImage,
};
use replica_manager::Partitions;
use runtime::{Tasks, budget::PoolCollector, connections::current_client, memory::MemoryShare};
use settings::broker_config;
use share::{InitializeState, ReadState, ShareState, StateError, StateKey, StateSummary, WriteState};

use super::machine::{ShareStateMachine, StateReply, StateRequest};

/// The share group states that this broker stores. Cheap to clone.
#[derive(Debug, Clone)]
pub struct ShareGroupStates {
    host: Arc<Host<ShareStateMachine>>,
    config: LiveConfig,
    memory: Pool,
}

impl ShareGroupStates {
    /// Returns the options of `__share_group_state`.
    pub fn topic_options(config: &BrokerConfig, configured_brokers: usize) -> TopicOptions {
        let partitions = config.get(broker_config::SHARE_COORDINATOR_STATE_TOPIC_NUM_PARTITIONS);
        let replicas = config.get(broker_config::SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR);
        let min_isr = config.get(broker_config::SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR);
        TopicOptions {
            name: SHARE_GROUP_STATE_TOPIC,
            partitions: TopicOptions::limit_partitions(partitions),
            replication_factor: TopicOptions::limit_replicas(replicas),
            min_insync_replicas: Some(TopicOptions::limit_replicas(min_isr)),
            unclean_leader_election: None,
            configured_brokers,
            segment_bytes: config.get(broker_config::SHARE_COORDINATOR_STATE_TOPIC_SEGMENT_BYTES),
        }
    }

    /// Starts storing states as soon as this broker leads partitions of `__share_group_state`.
    pub fn start(
        tasks: &Tasks,
        config: LiveConfig,
        image: &SharedImage,
        partitions: &Partitions,
        topic: CoordinatorTopic,
    ) -> Self {
        let memory = Pool::default();
        let host = Host::<ShareStateMachine>::new(
            tasks,
            topic,
            secondary_bytes_max(&config, MemoryShare::ShareStates),
            Arc::default(),
            memory.clone(),
            Arc::new(|_, _, _| {}),
        );
        let inputs = ShareStateInputs { config: config.clone() };
        host.follow_leadership(image, partitions, inputs);
        Self { host, config, memory }
    }

    /// Returns the topic that stores the states.
    pub fn topic(&self) -> &CoordinatorTopic {
        self.host.topic()
    }

    /// Creates or resets a state. `requester` is charged for a new one.
    ///
    /// # Errors
    /// Returns [`CoordinatorError`], or the [`StateError`] of the owner.
    pub async fn initialize(
        &self,
        request: InitializeState,
        requester: &Requester,
    ) -> Result<Result<(), StateError>, CoordinatorError> {
        let key = request.key.clone();
        self.change(&key, StateRequest::Initialize(request, requester.clone())).await
    }

    /// Changes a state.
    ///
    /// # Errors
    /// Returns the same errors as [`initialize`](Self::initialize).
    pub async fn write(&self, request: WriteState) -> Result<Result<(), StateError>, CoordinatorError> {
        self.submit_write(request).await?.result().await
    }

    /// Queues a change for the owner of the state, without waiting until it is stored. It takes no
    /// places: writes must stay in order, and those of all users share a broker's connection.
    pub async fn submit_write(&self, request: WriteState) -> Result<PendingStateWrite, CoordinatorError> {
        let partition = self.host.partition_of(&request.key.to_string())?;
        let reply = self.host.submit(partition, StateRequest::Write(request), None).await?;
        Ok(PendingStateWrite { reply })
    }

    /// Removes a state.
    ///
    /// # Errors
    /// Returns the same errors as [`initialize`](Self::initialize).
    pub async fn delete(&self, key: StateKey) -> Result<Result<(), StateError>, CoordinatorError> {
        self.change(&key.clone(), StateRequest::Delete(key)).await
    }

    /// Returns a state. `None` if it is not initialized.
    ///
    /// # Errors
    /// Returns the same errors as [`initialize`](Self::initialize).
    pub async fn read(
        &self,
        request: ReadState,
    ) -> Result<Result<Option<ShareState>, StateError>, CoordinatorError> {
        let key = request.key.clone();
        match self.call(&key, StateRequest::Read(request)).await? {
            StateReply::State(state) => Ok(state),
            _ => Err(CoordinatorError::NotCoordinator),
        }
    }

    /// Returns the progress of a share partition. `None` if its state is not initialized.
    pub async fn summary(&self, key: StateKey) -> Result<Option<StateSummary>, CoordinatorError> {
        match self.call(&key.clone(), StateRequest::Summarize(key)).await? {
            StateReply::Summary(summary) => Ok(summary),
            _ => Err(CoordinatorError::NotCoordinator),
        }
    }

    /// Returns the states on this broker that have pending dead letters. Skips partitions that are
    /// being loaded.
    pub async fn with_dead_letters(&self) -> Vec<(StateKey, StateSummary)> {
        let mut found = Vec::new();
        for partition in self.host.partitions() {
            let listed = self.host.call(partition, StateRequest::ListWithDeadLetters).await;
            if let Ok(StateReply::Listed(states)) = listed {
                found.extend(states);
            }
        }
        found
    }

    /// Returns the start offsets of the states on this broker, with one list for each partition of
    /// `__share_group_state`. Skips partitions that are being loaded.
    pub async fn starts(&self) -> Vec<Vec<(StateKey, Offset)>> {
        let mut found = Vec::new();
        for partition in self.host.partitions() {
            if let Ok(StateReply::Starts(starts)) = self.host.call(partition, StateRequest::ListStarts).await
            {
                found.push(starts);
            }
        }
        found
    }

    /// Returns the states on this broker by partition of `__share_group_state`. Skips partitions
    /// that are being loaded or may be stale.
    pub async fn states(&self) -> BTreeMap<PartitionId, Vec<(StateKey, ShareState)>> {
        let lists = self.host.partitions().into_iter().map(|partition| async move {
            match self.host.call(partition, StateRequest::ListStates).await {
                Ok(StateReply::States(states)) => Some((partition, states)),
                _ => None,
            }
        });
        join_all(lists).await.into_iter().flatten().collect_tree()
    }

    /// Returns the keys of the states on this broker. Skips partitions that are being loaded.
    pub async fn keys(&self) -> Vec<StateKey> {
        let mut found = Vec::new();
        for partition in self.host.partitions() {
            if let Ok(StateReply::Keys(keys)) = self.host.call(partition, StateRequest::ListKeys).await {
                found.extend(keys);
            }
        }
        found
    }

    /// Whether unused states should be removed early.
    pub fn is_memory_scarce(&self) -> bool {
        self.memory.is_scarce(secondary_bytes_max(&self.config, MemoryShare::ShareStates))
    }

    /// Adds the pool of the states to the metrics `dmq_pool_*`.
    pub fn report_pools(&self, pools: &mut PoolCollector) {
        let pool = self.memory.clone();
        let config = self.config.clone();
        pools.add("share_states", move || pool.usage(secondary_bytes_max(&config, MemoryShare::ShareStates)));
    }

    async fn change(
        &self,
        key: &StateKey,
        request: StateRequest,
    ) -> Result<Result<(), StateError>, CoordinatorError> {
        match self.call(key, request).await? {
            StateReply::Changed(result) => Ok(result),
            _ => Err(CoordinatorError::NotCoordinator),
        }
    }

    async fn call(&self, key: &StateKey, request: StateRequest) -> Result<StateReply, CoordinatorError> {
        let partition = self.host.partition_of(&key.to_string())?;
        self.host.submit_for(current_client().0, partition, request, None).await?.receive().await
    }

    /// Returns the number of partitions of `__share_group_state` that this broker leads.
    pub fn coordinated(&self) -> usize {
        self.host.partitions().len()
    }

    /// Returns the partitions of `__share_group_state` that cannot be loaded, with the errors.
    pub fn load_errors(&self) -> BTreeMap<PartitionId, String> {
        self.host.load_errors()
    }
}

/// A change that is in the queue of the state's owner, or is being stored.
#[derive(Debug)]
pub struct PendingStateWrite {
    reply: ReplyReceiver<ShareStateMachine>,
}

impl PendingStateWrite {
    /// Waits until the change is stored.
    ///
    /// # Errors
    /// Returns [`CoordinatorError`], or the [`StateError`] of the owner.
    pub async fn result(self) -> Result<Result<(), StateError>, CoordinatorError> {
        match self.reply.receive().await? {
            StateReply::Changed(result) => Ok(result),
            _ => Err(CoordinatorError::NotCoordinator),
        }
    }
}

/// Provides the memory limit and the topics of the cluster.
struct ShareStateInputs {
    config: LiveConfig,
}

impl Inputs<ShareStateMachine> for ShareStateInputs {
    fn config(&self) -> usize {
        secondary_bytes_max(&self.config, MemoryShare::ShareStates)
    }

    fn context(&self, before: &Arc<Topics>, state: &metadata_core::State, changes: &Changes) -> Arc<Topics> {
        update_topics(before, state, changes)
    }
}
