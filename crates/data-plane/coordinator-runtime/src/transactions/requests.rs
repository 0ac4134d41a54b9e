//! Sends requests to the transaction coordinators on this broker.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use common::{LeaderEpoch, PartitionId, pool::Owner, topic_name::TRANSACTION_STATE_TOPIC};
use coordinator::transactions::{Call, TransactionConfig, TransactionMemory};
use metadata_cache::{broker_config::LiveConfig, image::SharedImage};
use replica_manager::Partitions;
use runtime::{Tasks, budget::PoolCollector, clock, memory::MemoryShare};
use settings::broker_config;

use super::{
    PendingAction, actions::ActionQueue, machine::TransactionMachine, marker_hold::MarkerHold,
    timeouts::Timeouts,
};
use crate::{
    host::{CoordinatorError, Host, Inputs, Stage},
    memory::secondary_bytes_max,
    topic::{CoordinatorTopic, record_bytes_max},
};

/// The transactions that this broker coordinates. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Transactions {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    host: Arc<Host<TransactionMachine>>,
    actions: Arc<ActionQueue>,
    markers: MarkerHold,
    timeouts: Timeouts,
    memory: TransactionMemory,
    config: LiveConfig,
}

impl Transactions {
    /// Starts coordinating transactions as soon as this broker leads partitions of
    /// `__transaction_state`.
    pub fn start(
        tasks: &Tasks,
        config: LiveConfig,
        image: &SharedImage,
        partitions: &Partitions,
        topic: CoordinatorTopic,
    ) -> Self {
        let memory = TransactionMemory::default();
        let actions = Arc::new(ActionQueue::default());
        let queue = Arc::clone(&actions);
        let add = move |partition, _epoch, actions| queue.add(partition, actions);
        let host = Host::<TransactionMachine>::new(
            tasks,
            topic,
            TransactionConfig::default(),
            (),
            memory.clone(),
            Arc::new(add),
        );
        let inputs = TransactionInputs { config: config.clone(), image: Arc::clone(image) };
        host.follow_leadership(image, partitions, inputs);
        let (markers, timeouts) = Default::default();
        Self { shared: Arc::new(Shared { host, actions, markers, timeouts, memory, config }) }
    }

    pub(super) fn timeouts(&self) -> &Timeouts {
        &self.shared.timeouts
    }

    /// Returns up to 100 transactional ids whose transactions have recently timed out.
    pub fn recent_timeouts(&self) -> Vec<http_api::evidence::TransactionTimeouts> {
        self.shared.timeouts.list()
    }

    /// Returns the topic that stores the transactions.
    pub fn topic(&self) -> &CoordinatorTopic {
        self.shared.host.topic()
    }

    /// Sends a request to the coordinator of a transactional id and waits for the reply. If the
    /// caller stops waiting, the request still takes effect.
    pub async fn call<C: Call>(
        &self,
        user: Owner,
        transactional_id: &str,
        request: C,
    ) -> Result<C::Reply, CoordinatorError> {
        let partition = self.shared.host.partition_of(transactional_id)?;
        let pending = self.shared.host.submit_for(user, partition, request.into(), None).await?;
        C::reply(pending.receive().await?).ok_or(CoordinatorError::NotCoordinator)
    }

    /// Sends a request to all coordinators of this broker and waits for their replies.
    ///
    /// # Errors
    /// Returns [`CoordinatorError`] if a coordinator cannot respond, for example while it is
    /// loading. A coordinator that has just stopped is skipped.
    pub async fn call_all<C: Call + Clone>(
        &self,
        user: &Owner,
        request: &C,
    ) -> Result<Vec<C::Reply>, CoordinatorError> {
        let replies = self.shared.host.call_all(user, request.clone().into()).await?;
        Ok(replies.into_iter().filter_map(C::reply).collect())
    }

    /// Takes the actions that the coordinators have decided on, waiting until there is at least
    /// one. Cancel safe. Only the marker sender calls this.
    pub async fn next_actions(&self) -> Vec<PendingAction> {
        self.shared.actions.take().await
    }

    /// Sends a request to the coordinator of a partition, such as the result of an action, and
    /// waits for the reply.
    pub async fn call_coordinator<C: Call>(
        &self,
        partition: PartitionId,
        request: C,
    ) -> Result<C::Reply, CoordinatorError> {
        let reply = self.shared.host.call(partition, request.into()).await?;
        C::reply(reply).ok_or(CoordinatorError::NotCoordinator)
    }

    /// Whether this broker is still the coordinator of a partition in this epoch.
    pub fn is_coordinator(&self, partition: PartitionId, epoch: LeaderEpoch) -> bool {
        self.shared.host.leads(partition, epoch)
    }

    /// Whether this broker has a coordinator for a partition. The coordinator may be suspended.
    pub fn has_coordinator(&self, partition: PartitionId) -> bool {
        self.shared.host.partitions().contains(&partition)
    }

    /// Returns the number of markers that this broker has to write or to send.
    pub(crate) fn pending_markers(&self) -> usize {
        self.shared.markers.pending()
    }

    /// Returns the number of ids that were removed before their expiry.
    pub(crate) fn evictions(&self) -> u64 {
        self.shared.memory.evictions()
    }

    /// Adds the pool of transactional ids to the metrics `dmq_pool_*`.
    pub fn report_pools(&self, pools: &mut PoolCollector) {
        let memory = self.shared.memory.clone();
        let config = self.shared.config.clone();
        pools.add("transactional_ids", move || {
            memory.usage(secondary_bytes_max(&config, MemoryShare::TransactionalIds))
        });
    }

    pub(super) fn markers(&self) -> &MarkerHold {
        &self.shared.markers
    }

    /// Delays the markers of transactions that end from now on, for up to `limit`. Producers get
    /// their responses as usual. Returns whether all earlier markers are written. A `limit` of zero
    /// ends the delay.
    ///
    /// Backups rely on this: during the delay, each transaction has either all of its markers or
    /// none.
    pub async fn hold_markers(&self, limit: Duration) -> bool {
        self.shared.markers.begin(limit).await
    }

    /// Returns the stages of all coordinators on this broker.
    pub(crate) fn stages(&self) -> Vec<(PartitionId, Stage)> {
        self.shared.host.stages()
    }

    /// Returns the number of partitions of `__transaction_state` that this broker coordinates.
    pub fn coordinated(&self) -> usize {
        self.shared.host.partitions().len()
    }

    /// Returns the partitions of `__transaction_state` that cannot be loaded, with the errors.
    pub fn load_errors(&self) -> BTreeMap<PartitionId, String> {
        self.shared.host.load_errors()
    }
}

/// Provides the transaction settings to the transaction coordinators.
struct TransactionInputs {
    config: LiveConfig,
    image: SharedImage,
}

impl Inputs<TransactionMachine> for TransactionInputs {
    fn config(&self) -> TransactionConfig {
        TransactionConfig {
            transaction_max_timeout_ms: self.config.get(broker_config::TRANSACTION_MAX_TIMEOUT_MS),
            transactional_id_expiration_ms: clock::as_signed_ms(
                self.config.get(broker_config::TRANSACTIONAL_ID_EXPIRATION_MS),
            ),
            record_bytes_max: record_bytes_max(&self.config, &self.image, TRANSACTION_STATE_TOPIC),
            memory_bytes_max: secondary_bytes_max(&self.config, MemoryShare::TransactionalIds),
            ..TransactionConfig::default()
        }
    }
}
