//! Sends requests to the group coordinators on this broker.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use commit_log::{RejectedBatch, TransactionGuard, TransactionMarker, TransactionVersion};
use common::{PartitionId, pool::Requester};
use coordinator::{
    CoordinatorConfig, GroupError, Topics, Transaction,
    api::{
        Call, CollectGroupStats, ConsumerGroupHeartbeat, ConsumerGroupHeartbeatReply, GroupStats,
        TxnOffsetCommit, TxnOffsetCommitReply,
    },
};
use futures_util::future::join_all;
use metadata_cache::{broker_config::LiveConfig, changes::Changes, image::SharedImage};
use record_batch::{ProducerId, ProducerStamp};
use replica_manager::{PartitionError, Partitions};
use runtime::{
    Tasks, blocking,
    budget::{PoolCollector, Turns},
    memory::MemoryShare,
};
use settings::broker_config;
use tokio::time::timeout;

use super::{GroupMachine, options};
use crate::{
    host::{CoordinatorError, Host, Inputs, ReplyReceiver, Stage},
    memory::{self, CoordinatorMemory, MemoryUsage},
    topic::CoordinatorTopic,
    topics::update_topics,
};

/// The number of users whose regular expressions are matched at the same time.
const SEARCHES_MAX: usize = 8;

/// The groups that this broker coordinates. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Groups {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    config: LiveConfig,
    host: Arc<Host<GroupMachine>>,
    memory: CoordinatorMemory,
    searches: Turns,
}

/// The result of [`Groups::survey`].
#[derive(Debug)]
pub struct GroupSurvey {
    pub groups: Vec<GroupStats>,
    /// Whether all coordinators responded.
    pub is_complete: bool,
}

impl Groups {
    /// Starts coordinating groups as soon as this broker leads partitions of `__consumer_offsets`.
    /// All coordinators of the broker share `memory`.
    pub fn start(
        tasks: &Tasks,
        config: LiveConfig,
        image: &SharedImage,
        partitions: &Partitions,
        topic: CoordinatorTopic,
        memory: CoordinatorMemory,
    ) -> Self {
        let host = Host::<GroupMachine>::new(
            tasks,
            topic,
            CoordinatorConfig::default(),
            Arc::default(),
            memory.clone(),
            Arc::new(|_, _, _| {}),
        );
        let inputs = GroupInputs { config: config.clone(), image: Arc::clone(image) };
        host.follow_leadership(image, partitions, inputs);
        Self { shared: Arc::new(Shared { config, host, memory, searches: Turns::new(SEARCHES_MAX, 1) }) }
    }

    /// Returns how long to wait for an offset commit to become durable
    /// (`offsets.commit.timeout.ms`).
    pub fn commit_timeout(&self) -> Duration {
        self.shared.config.get(broker_config::OFFSETS_COMMIT_TIMEOUT_MS)
    }

    /// Returns the topic that stores the groups.
    pub fn topic(&self) -> &CoordinatorTopic {
        self.shared.host.topic()
    }

    /// Sends a request to the owner of a group and waits for the reply. If the caller stops
    /// waiting, the request still takes effect.
    pub async fn call<C: Call>(
        &self,
        requester: Requester,
        group_id: &str,
        request: C,
    ) -> Result<C::Reply, CoordinatorError> {
        self.submit(requester, group_id, request).await?.reply().await
    }

    /// Like [`call`](Self::call), for the heartbeat of a consumer. If its regular expression must
    /// be matched, this happens on another thread, and each user has one at a time.
    pub async fn consumer_heartbeat(
        &self,
        requester: Requester,
        request: ConsumerGroupHeartbeat,
    ) -> Result<ConsumerGroupHeartbeatReply, CoordinatorError> {
        let partition = self.shared.host.partition_of(request.group_id.as_str())?;
        let search = match self.submit_to(requester.clone(), partition, request, None).await?.reply().await? {
            Err(GroupError::NeedsTopicSearch(search)) => search,
            reply => return Ok(reply),
        };
        let turn = self.shared.searches.take(&requester.owner).await;
        let topics = self.shared.host.context();
        // The turn outlasts a client that disconnects, and also bounds the results in memory.
        let pending = match blocking::run(move || (search.run(topics), turn)).await {
            (Ok(request), _turn) => self.submit_to(requester, partition, request, None).await?,
            (Err(invalid), _) => return Ok(Err(invalid.into())),
        };
        pending.reply().await
    }

    /// Queues a request for the group's owner. [`PendingReply::reply`] waits for the reply.
    pub async fn submit<C: Call>(
        &self,
        requester: Requester,
        group_id: &str,
        request: C,
    ) -> Result<PendingReply<C>, CoordinatorError> {
        self.submit_to(requester, self.shared.host.partition_of(group_id)?, request, None).await
    }

    /// Returns a guard for the transaction in which a producer commits a group's offsets. Verify
    /// the transaction with its coordinator after this call, not before. Returns `None` if the
    /// transaction is already open in the group's partition.
    pub fn transaction_guard(
        &self,
        group_id: &str,
        transaction: Transaction,
        version: TransactionVersion,
    ) -> Result<Option<TransactionGuard>, CoordinatorError> {
        let host = &self.shared.host;
        let partition = host.partition(host.partition_of(group_id)?)?;
        let Transaction { producer_id, producer_epoch: epoch } = transaction;
        let producer = ProducerStamp { id: ProducerId(producer_id.0), epoch, base_sequence: 0 };
        partition.transaction_guard(producer, version).map_err(|error| match error {
            PartitionError::Refused(RejectedBatch::Producer(refused)) => refused.into(),
            _ => CoordinatorError::NotCoordinator,
        })
    }

    /// Commits offsets of a group as part of a transaction.
    ///
    /// # Errors
    /// Returns [`CoordinatorError`]. After [`Unverified`](commit_log::ProducerError::Unverified),
    /// get a new guard.
    pub async fn commit_transactional(
        &self,
        requester: Requester,
        request: TxnOffsetCommit,
        guard: Option<TransactionGuard>,
    ) -> Result<TxnOffsetCommitReply, CoordinatorError> {
        let partition = self.shared.host.partition_of(request.group_id.as_str())?;
        self.submit_to(requester, partition, request, guard).await?.reply().await
    }

    /// Ends a producer's transaction in a partition of `__consumer_offsets`. Completes when the
    /// committed offsets are visible.
    ///
    /// # Errors
    /// Returns the same errors as
    /// [`Partition::write_marker`](replica_manager::Partition::write_marker).
    pub async fn end_transaction(
        &self,
        partition: PartitionId,
        marker: TransactionMarker,
    ) -> Result<(), PartitionError> {
        self.shared.host.end_transaction(partition, marker).await
    }

    /// Sends a request to all owners on this broker and waits for their replies.
    ///
    /// # Errors
    /// Returns [`CoordinatorError`] if an owner cannot respond. An owner that has just stopped no
    /// longer has any groups and is skipped.
    pub async fn call_all<C: Call + Clone>(
        &self,
        requester: Requester,
        request: &C,
    ) -> Result<Vec<C::Reply>, CoordinatorError> {
        let user = requester.owner.clone();
        let replies = self.shared.host.call_all(&user, (requester, request.clone().into())).await?;
        Ok(replies.into_iter().filter_map(C::reply).collect())
    }

    /// Returns this broker's groups for metrics. All coordinators are asked in parallel, so that
    /// one whose replies wait for a commit does not delay the others.
    pub async fn survey(&self, with_offsets: bool, time_limit: Duration) -> GroupSurvey {
        self.survey_with(&CollectGroupStats { with_offsets, ids: None }, time_limit).await
    }

    /// Like [`survey`](Self::survey), for the groups that `request` selects.
    pub async fn survey_with(&self, request: &CollectGroupStats, time_limit: Duration) -> GroupSurvey {
        let partitions = self.shared.host.partitions();
        let replies = partitions.into_iter().map(|partition| {
            let reply = async move {
                // This takes no places, so that no backlog of requests blinds the monitoring.
                let request = (Requester::CLUSTER, request.clone().into());
                let reply = self.shared.host.call(partition, request).await?;
                CollectGroupStats::reply(reply).ok_or(CoordinatorError::NotCoordinator)
            };
            timeout(time_limit, reply)
        });
        let mut survey = GroupSurvey { groups: Vec::new(), is_complete: true };
        for result in join_all(replies).await {
            match result {
                Ok(Ok(groups)) => survey.groups.extend(groups),
                // The owner has just stopped and no longer has any groups.
                Ok(Err(CoordinatorError::NotCoordinator | CoordinatorError::InDoubt)) => {}
                Ok(Err(
                    CoordinatorError::Loading
                    | CoordinatorError::NotAvailable
                    | CoordinatorError::Producer(_),
                ))
                | Err(_) => {
                    survey.is_complete = false;
                }
            }
        }
        survey
    }

    /// Returns the partitions of `__consumer_offsets` whose groups cannot be loaded, with the
    /// errors.
    pub fn load_errors(&self) -> BTreeMap<PartitionId, String> {
        self.shared.host.load_errors()
    }

    /// Returns the memory usage of all groups that this broker coordinates.
    pub fn memory(&self) -> MemoryUsage {
        self.shared.memory.usage(memory::bytes_max(&self.shared.config, MemoryShare::Groups))
    }

    /// Adds the pool of groups to the metrics `dmq_pool_*`.
    pub fn report_pools(&self, pools: &mut PoolCollector) {
        let pool = self.shared.memory.pool.clone();
        let config = self.shared.config.clone();
        pools.add("groups", move || pool.usage(memory::bytes_max(&config, MemoryShare::Groups)));
    }

    /// Returns the stages of all coordinators on this broker.
    pub(crate) fn stages(&self) -> Vec<(PartitionId, Stage)> {
        self.shared.host.stages()
    }

    /// Returns the number of partitions of `__consumer_offsets` that this broker coordinates.
    pub fn coordinated(&self) -> usize {
        self.shared.host.partitions().len()
    }

    async fn submit_to<C: Call>(
        &self,
        requester: Requester,
        partition: PartitionId,
        request: C,
        guard: Option<TransactionGuard>,
    ) -> Result<PendingReply<C>, CoordinatorError> {
        let user = requester.owner.clone();
        let reply = self.shared.host.submit_for(user, partition, (requester, request.into()), guard).await?;
        Ok(PendingReply { reply, of: std::marker::PhantomData })
    }
}

/// Provides the group settings and the topic list to the group coordinators.
struct GroupInputs {
    config: LiveConfig,
    image: SharedImage,
}

impl Inputs<GroupMachine> for GroupInputs {
    fn config(&self) -> CoordinatorConfig {
        options::coordinator_settings(&self.config, &self.image)
    }

    fn context(&self, before: &Arc<Topics>, state: &metadata_core::State, changes: &Changes) -> Arc<Topics> {
        update_topics(before, state, changes)
    }
}

/// A request that has been queued for an owner.
#[derive(Debug)]
pub struct PendingReply<C> {
    reply: ReplyReceiver<GroupMachine>,
    of: std::marker::PhantomData<C>,
}

impl<C: Call> PendingReply<C> {
    /// Waits for the reply. Cancel safe.
    ///
    /// # Errors
    /// Returns [`CoordinatorError`]. If it is [`CoordinatorError::InDoubt`], the request may have
    /// been carried out.
    pub async fn reply(self) -> Result<C::Reply, CoordinatorError> {
        let reply = self.reply.receive().await?;
        C::reply(reply).ok_or(CoordinatorError::NotCoordinator)
    }
}
