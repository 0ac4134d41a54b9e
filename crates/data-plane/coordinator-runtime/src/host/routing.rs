//! Passes requests and markers to the owners of their partitions.

use std::sync::Arc;

use commit_log::{TransactionGuard, TransactionMarker};
use common::{CollectTree, PartitionId, pool};
use replica_manager::{LeadershipCheck, Partition, PartitionError};
use runtime::TaskKind;
use tokio::{
    sync::{
        OwnedSemaphorePermit,
        mpsc::{self, error::TrySendError},
        oneshot,
    },
    time::Instant,
};

use super::{CoordinatorError, Entry, Host, owner::Command};
use crate::state_machine::StateMachine;

/// The pending reply of an owner.
#[derive(Debug)]
pub struct ReplyReceiver<M: StateMachine> {
    reply: oneshot::Receiver<Result<M::Reply, CoordinatorError>>,
    /// Set if the reply must not come from an owner that has been replaced.
    check: Option<LeadershipCheck>,
    is_read_only: bool,
}

impl<M: StateMachine> ReplyReceiver<M> {
    /// Waits for the reply.
    pub async fn receive(self) -> Result<M::Reply, CoordinatorError> {
        // If the owner has stopped, it has dropped the reply sender.
        let reply = self.reply.await.map_err(|_| CoordinatorError::InDoubt)??;
        if let Some(check) = self.check {
            let error =
                if self.is_read_only { CoordinatorError::NotAvailable } else { CoordinatorError::InDoubt };
            // Boxed, because most requests need no check.
            Box::pin(check.confirm()).await.map_err(|_| error)?;
        }
        Ok(reply)
    }
}

impl<M: StateMachine> Host<M> {
    /// Returns the partition of a group, transactional id or queue.
    ///
    /// # Errors
    /// Returns [`CoordinatorError::NotCoordinator`] if the topic does not exist.
    pub fn partition_of(&self, id: &str) -> Result<PartitionId, CoordinatorError> {
        self.topic.partition_of(id).ok_or(CoordinatorError::NotCoordinator)
    }

    /// Like [`submit`](Self::submit), for a request of a client. It first waits while other
    /// requests of the same user take all of that user's places in the queue.
    pub async fn submit_for(
        &self,
        user: pool::Owner,
        partition: PartitionId,
        request: M::Request,
        guard: Option<TransactionGuard>,
    ) -> Result<ReplyReceiver<M>, CoordinatorError> {
        let places = self.places.acquire((partition, user), M::queue_places(&request)).await;
        self.enqueue(partition, request, guard, Some(places)).await
    }

    /// Queues a request for an owner, waiting if the queue is full. `guard` is needed if the
    /// request begins a transaction in the partition.
    ///
    /// # Errors
    /// Returns [`CoordinatorError`]. It is [`CoordinatorError::Loading`] until this broker has
    /// started the owner of a partition that it leads.
    pub async fn submit(
        &self,
        partition: PartitionId,
        request: M::Request,
        guard: Option<TransactionGuard>,
    ) -> Result<ReplyReceiver<M>, CoordinatorError> {
        self.enqueue(partition, request, guard, None).await
    }

    async fn enqueue(
        &self,
        partition: PartitionId,
        request: M::Request,
        guard: Option<TransactionGuard>,
        places: Option<OwnedSemaphorePermit>,
    ) -> Result<ReplyReceiver<M>, CoordinatorError> {
        let sent = async {
            // In this order, the check cannot belong to a later owner than the queue.
            let check =
                M::needs_current_state(&request).then(|| self.check_leadership(partition)).transpose()?;
            let queue = self.queue_of(partition)?;
            let is_read_only = M::is_read_only(&request);
            let (reply_to, reply) = oneshot::channel();
            let command = Command::Request { request, guard, reply_to, places };
            queue.send(command).await.map_err(|_| CoordinatorError::NotCoordinator)?;
            Ok(ReplyReceiver { reply, check, is_read_only })
        };
        match sent.await {
            // The metadata can name this broker as the leader shortly before the owner has started.
            Err(CoordinatorError::NotCoordinator) if self.topic.is_led_here(partition) => {
                Err(CoordinatorError::Loading)
            }
            sent => sent,
        }
    }

    fn check_leadership(&self, partition: PartitionId) -> Result<LeadershipCheck, CoordinatorError> {
        let owner =
            self.read(|owners| owners.get(&partition).map(|it| (Arc::clone(&it.partition), it.epoch)));
        let (partition, epoch) = owner.ok_or(CoordinatorError::NotCoordinator)?;
        LeadershipCheck::begin(&partition, epoch, Instant::now()).map_err(|_| CoordinatorError::NotAvailable)
    }

    /// Sends a request to the owner of a partition, and waits for the reply.
    pub async fn call(
        &self,
        partition: PartitionId,
        request: M::Request,
    ) -> Result<M::Reply, CoordinatorError> {
        self.submit(partition, request, None).await?.receive().await
    }

    /// Sends a request to the owners of all partitions on this broker, one after the other, and
    /// waits for their replies. Skips owners that have just stopped.
    ///
    /// # Errors
    /// [`CoordinatorError`] if an owner cannot respond, for example while it is loading.
    pub async fn call_all(
        &self,
        user: &pool::Owner,
        request: M::Request,
    ) -> Result<Vec<M::Reply>, CoordinatorError>
    where
        M::Request: Clone,
    {
        let mut replies = Vec::new();
        // A partition whose owner has not started yet fails the request; it is not omitted.
        let all = (0..self.topic.partitions().unwrap_or(0)).map(PartitionId);
        let led = all.filter(|partition| self.topic.is_led_here(*partition));
        let partitions: std::collections::BTreeSet<_> = led.chain(self.partitions()).collect_tree();
        for partition in partitions {
            let reply = async {
                self.submit_for(user.clone(), partition, request.clone(), None).await?.receive().await
            };
            match reply.await {
                Ok(reply) => replies.push(reply),
                Err(CoordinatorError::NotCoordinator | CoordinatorError::InDoubt) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(replies)
    }

    /// Like [`call_all`](Self::call_all), but skips all owners that cannot respond. The replies
    /// can be stale, so that periodic work causes no requests to other brokers.
    pub async fn call_available(&self, request: M::Request) -> Vec<M::Reply>
    where
        M::Request: Clone,
    {
        let mut replies = Vec::new();
        for partition in self.partitions() {
            if let Ok(pending) = self.submit(partition, request.clone(), None).await
                && let Ok(Ok(reply)) = pending.reply.await
            {
                replies.push(reply);
            }
        }
        replies
    }

    /// Like [`submit`](Self::submit), but returns immediately and ignores the reply. Has no effect
    /// if the owner is not ready.
    pub fn send(&self, partition: PartitionId, request: M::Request) {
        let Ok(queue) = self.queue_of(partition) else { return };
        let (reply_to, _) = oneshot::channel();
        let sent = queue.try_send(Command::Request { request, guard: None, reply_to, places: None });
        let Err(TrySendError::Full(command)) = sent else { return };
        // The queue can be full when thousands of clients disconnect at once, so wait for space in
        // a separate task.
        self.tasks.spawn(TaskKind::Request, "coordinator.request", move |stop| async move {
            let _ = stop.or(queue.send(command)).await;
        });
    }

    /// Ends a producer's transaction in a partition. Completes when the marker is committed and the
    /// state machine has applied it.
    ///
    /// # Errors
    /// Returns the same errors as [`Partition::write_marker`]. Also returns
    /// [`PartitionError::NotLeader`] while the state is being loaded.
    pub(crate) async fn end_transaction(
        &self,
        partition: PartitionId,
        marker: TransactionMarker,
    ) -> Result<(), PartitionError> {
        let queue = self.queue_of(partition).map_err(|_| PartitionError::NotLeader)?;
        let (reply_to, reply) = oneshot::channel();
        let command = Command::EndTransaction { marker, reply_to };
        queue.send(command).await.map_err(|_| PartitionError::NotLeader)?;
        reply.await.unwrap_or(Err(PartitionError::NotLeader))
    }

    /// Returns a partition that has an owner on this broker.
    pub fn partition(&self, partition: PartitionId) -> Result<Arc<Partition>, CoordinatorError> {
        self.read_serving(partition, |entry| Arc::clone(&entry.partition))
    }

    fn queue_of(&self, partition: PartitionId) -> Result<mpsc::Sender<Command<M>>, CoordinatorError> {
        self.read_serving(partition, |entry| entry.queue.clone())
    }

    fn read_serving<T>(
        &self,
        id: PartitionId,
        read: impl FnOnce(&Entry<M>) -> T,
    ) -> Result<T, CoordinatorError> {
        let found = self.read(|owners| {
            owners
                .get(&id)
                .map(|it| if it.stage.serves() { Ok(read(it)) } else { Err(Arc::clone(&it.partition)) })
        });
        // Clients wait for a load, which cannot end while this broker is cut off.
        found.ok_or(CoordinatorError::NotCoordinator)?.map_err(|partition| {
            if partition.is_cut_off() { CoordinatorError::NotAvailable } else { CoordinatorError::Loading }
        })
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::BTreeMap, time::Duration};

    use commit_log::disk::sim::SimDisk;
    use common::{BrokerKey, ClusterId, pool::Requester, topic_name::CONSUMER_OFFSETS_TOPIC};
    use coordinator::{CoordinatorConfig, api::ListGroups};
    use futures_util::FutureExt as _;
    use metadata_cache::{controller_handle::ControllerHandle, image::MetadataImage};
    use metadata_client::{HttpClient, MetadataClient, MetadataClientOptions};
    use replica_manager::testing::{ME, partition};
    use runtime::Tasks;
    use tokio::time::timeout;

    use super::*;
    use crate::{
        groups::GroupMachine,
        host::{Entry, Stage},
        memory::CoordinatorMemory,
        topic::{CoordinatorTopic, TopicOptions},
    };

    fn topic() -> CoordinatorTopic {
        let link = ControllerHandle::new(BrokerKey::new([1; 32]));
        let nodes = ["http://localhost:9091".to_owned()];
        let metadata = MetadataClient::new(HttpClient::default(), nodes, MetadataClientOptions::default());
        let options = TopicOptions {
            name: CONSUMER_OFFSETS_TOPIC,
            partitions: 1,
            replication_factor: 1,
            min_insync_replicas: None,
            unclean_leader_election: None,
            configured_brokers: 1,
            segment_bytes: 1 << 20,
        };
        let image = Arc::new(MetadataImage::new(ClusterId("test".into())));
        CoordinatorTopic::new(ME, options, image, link, metadata)
    }

    fn host(tasks: &Tasks) -> Arc<Host<GroupMachine>> {
        let config = CoordinatorConfig::default();
        let memory = CoordinatorMemory::default();
        Host::<GroupMachine>::new(tasks, topic(), config, Arc::default(), memory, Arc::new(|_, _, _| {}))
    }

    /// Adds an owner that serves or is loading, and returns its queue.
    fn add_owner(host: &Host<GroupMachine>, id: i32, serves: bool) -> mpsc::Receiver<Command<GroupMachine>> {
        let partition = partition(&SimDisk::default(), &BTreeMap::new(), &[], &[ME], &[ME]);
        let epoch = partition.leader_epoch().unwrap().0;
        let (queue, requests) = mpsc::channel(2);
        let stage = Stage::default();
        if serves {
            stage.serve();
        }
        let task = host.tasks.spawn(TaskKind::Background, "test", |_| async {});
        let entry = Entry { epoch, partition, queue, stage, task };
        host.owners.write().unwrap().insert(PartitionId(id), entry);
        requests
    }

    fn list() -> (Requester, coordinator::Request) {
        (Requester::CLUSTER, ListGroups::default().into())
    }

    #[tokio::test]
    async fn a_request_passes_the_backlog_of_another_user() {
        let tasks = Tasks::new();
        let host = host(&tasks);
        let mut requests = add_owner(&host, 0, true);
        let submit =
            |user: &str| Box::pin(host.submit_for(user.parse().unwrap(), PartitionId(0), list(), None));
        let mut flood = ["User:eve"; 3].map(submit);
        assert_eq!(flood.each_mut().map(|sent| sent.now_or_never().is_some()), [true, false, false]);
        assert!(submit("User:ann").now_or_never().is_some_and(|sent| sent.is_ok()));
        drop(requests.recv().await);
        assert!((&mut flood[1]).now_or_never().is_some(), "a decided request returns its places");
    }

    #[tokio::test]
    async fn an_owner_that_is_loading_does_not_hide_the_others() {
        let tasks = Tasks::new();
        let host = host(&tasks);
        let _loading = add_owner(&host, 0, false);
        let mut requests = add_owner(&host, 1, true);
        let owner = async {
            let command = timeout(Duration::from_secs(10), requests.recv()).await.unwrap();
            let Some(Command::Request { reply_to, .. }) = command else { panic!("there is no request") };
            assert!(reply_to.send(Ok(coordinator::Reply::ListGroups(Vec::new()))).is_ok());
        };
        let (replies, ()) = tokio::join!(host.call_available(list()), owner);
        assert_eq!(replies.len(), 1);
    }

    #[tokio::test]
    async fn requests_without_a_reply_wait_for_room() {
        let tasks = Tasks::new();
        let host = host(&tasks);
        let mut requests = add_owner(&host, 0, true);
        for _ in 0..4 {
            host.send(PartitionId(0), list());
        }
        for _ in 0..4 {
            assert!(timeout(Duration::from_secs(10), requests.recv()).await.unwrap().is_some());
        }
    }
}
