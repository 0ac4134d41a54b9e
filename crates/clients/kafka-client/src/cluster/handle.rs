//! The cluster handle: requests metadata on demand and shares connections.

use std::{
    collections::BTreeSet,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use common::{BackOff, BrokerId, CollectTree, PartitionId};
use futures_util::future::BoxFuture;
use kafka_wire::{
    ErrorCode, Request,
    messages::{MetadataRequest, MetadataResponse, metadata::MetadataRequestTopic},
};
use tokio::time::{Instant, timeout};

use super::{ClusterError, ClusterOptions, Leader, LeaderHint, Metadata, PartitionMetadata, TopicMetadata};
use crate::{
    BrokerConnections,
    address::Address,
    connection::{Connection, ConnectionOptions, RequestError, SharedConnection},
    single_flight::SingleFlight,
    versions::ApiVersions,
};

/// A client for one cluster. Cheap to clone; clones share metadata and connections.
#[derive(Debug, Clone)]
pub struct Cluster {
    inner: Arc<Inner>,
    connections: BrokerConnections,
}

#[derive(Debug)]
struct Inner {
    options: ClusterOptions,
    bootstrap: Vec<Address>,
    /// This client's back-off jitter, from 0 to 1. It is constant, so that operations that failed
    /// together are also retried together.
    jitter: f64,
    metadata: Mutex<Metadata>,
    applied_hints: AtomicUsize,
    refresh: SingleFlight<Result<(), ClusterError>>,
    /// The connection for requests that any broker can answer.
    any_broker: SharedConnection<ClusterError>,
    /// The index of the broker to try first when connecting to any broker; it advances each time.
    /// The initial value is random because all clients use the same bootstrap list.
    next_broker: AtomicUsize,
}

/// Retries an operation for up to `max.block.ms`.
#[derive(Debug)]
pub(crate) struct Retries {
    cluster: Cluster,
    deadline: Instant,
    failures: u32,
}

impl Retries {
    /// Waits before the next attempt.
    ///
    /// # Errors
    /// Returns `error` if it is not retriable or the timeout has expired.
    pub(crate) async fn wait_after(&mut self, error: ClusterError) -> Result<(), ClusterError> {
        if error.is_retriable() && self.wait().await { Ok(()) } else { Err(error) }
    }

    /// Waits before the next attempt. Returns false if the timeout has expired.
    pub(crate) async fn wait(&mut self) -> bool {
        if Instant::now() >= self.deadline {
            return false;
        }
        self.failures += 1;
        tokio::time::sleep(self.cluster.backoff(self.failures)).await;
        true
    }
}

impl Cluster {
    /// Creates a client. It does not connect to a bootstrap broker until the first request.
    pub fn new(bootstrap: impl IntoIterator<Item = Address>, options: ClusterOptions) -> Self {
        let connections = BrokerConnections::new(options.connection.clone());
        let inner = Inner {
            options,
            bootstrap: bootstrap.into_iter().collect(),
            jitter: fastrand::f64(),
            metadata: Mutex::default(),
            applied_hints: AtomicUsize::new(0),
            refresh: SingleFlight::default(),
            any_broker: SharedConnection::default(),
            next_broker: AtomicUsize::new(fastrand::usize(..)),
        };
        Self { inner: Arc::new(inner), connections }
    }

    /// Returns a client with the same metadata, but with its own [connections](Self::connection).
    #[must_use]
    pub fn with_own_connections(&self) -> Self {
        Self {
            inner: Arc::clone(&self.inner),
            connections: BrokerConnections::new(self.options().connection.clone()),
        }
    }

    pub fn options(&self) -> &ClusterOptions {
        &self.inner.options
    }

    /// The back-off after `failures` consecutive failures of the same operation.
    pub fn backoff(&self, failures: u32) -> Duration {
        let ClusterOptions { retry_backoff, retry_backoff_max, .. } = self.inner.options;
        BackOff::new(retry_backoff, retry_backoff_max).jittered_pause(failures, self.inner.jitter)
    }

    /// A copy of the cached metadata.
    pub fn metadata(&self) -> Metadata {
        self.lock().clone()
    }

    /// The number of metadata responses received so far; see [`Cluster::refresh`].
    pub fn generation(&self) -> u64 {
        self.lock().generation
    }

    /// The cached leader of a partition.
    pub fn leader(&self, topic: &str, partition: PartitionId) -> Option<Leader> {
        self.lock().leader(topic, partition)
    }

    /// The cached metadata of a topic.
    pub fn known_topic(&self, topic: &str) -> Option<Arc<TopicMetadata>> {
        self.lock().topics.get(topic).cloned()
    }

    /// Applies a leader hint if it is newer than the cached metadata. Returns whether it was
    /// applied.
    pub fn apply_hint(&self, topic: &str, partition: PartitionId, hint: &LeaderHint) -> bool {
        let is_applied = self.lock().apply_hint(topic, partition, hint);
        self.inner.applied_hints.fetch_add(usize::from(is_applied), Ordering::Release);
        is_applied
    }

    /// A counter that changes with each applied hint. Takes no lock.
    pub(crate) fn applied_hints(&self) -> usize {
        self.inner.applied_hints.load(Ordering::Acquire)
    }

    /// Returns a topic's metadata. If it is not cached, requests it and waits up to `max.block.ms`
    /// for the topic to exist.
    ///
    /// # Errors
    /// Returns an error if the topic cannot be used.
    pub async fn topic(&self, topic: &str) -> Result<Arc<TopicMetadata>, ClusterError> {
        let mut retries = self.retries();
        loop {
            match self.look_up(topic).await {
                Err(error) => retries.wait_after(error).await?,
                found => return found,
            }
        }
    }

    /// Like [`topic`](Self::topic), but requests the metadata again if it lacks `partition`, which
    /// may have been added since.
    pub(crate) async fn topic_with(
        &self,
        topic: &str,
        partition: PartitionId,
    ) -> Result<Arc<TopicMetadata>, ClusterError> {
        let known_generation = self.generation();
        let known = self.topic(topic).await?;
        if known.partition(partition).is_some() {
            return Ok(known);
        }
        self.refresh([topic], known_generation).await?;
        self.topic(topic).await
    }

    /// Returns a topic's metadata. If it is not cached, requests it without retrying.
    ///
    /// # Errors
    /// Returns an error if the topic cannot be used, or does not exist yet.
    pub async fn look_up(&self, topic: &str) -> Result<Arc<TopicMetadata>, ClusterError> {
        let known_generation = self.generation();
        if let Some(known) = self.known_topic(topic) {
            return Ok(known);
        }
        self.refresh([topic], known_generation).await?;
        self.known_topic(topic).ok_or_else(|| {
            let code = self.lock().errors.get(topic).copied();
            let code = code.unwrap_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION);
            ClusterError::Topic { topic: topic.to_owned(), code }
        })
    }

    /// Returns the leader of a partition. While the partition is leaderless, keeps refreshing the
    /// metadata for up to `max.block.ms`.
    ///
    /// # Errors
    /// Returns an error if the partition does not exist or still has no leader when the timeout
    /// expires.
    pub async fn await_leader(&self, topic: &str, partition: PartitionId) -> Result<Leader, ClusterError> {
        let mut retries = self.retries();
        loop {
            let known_generation = self.generation();
            let known = self.topic_with(topic, partition).await?;
            let Some(PartitionMetadata { leader, error_code, .. }) = known.partition(partition) else {
                let partitions = known.partitions.len();
                return Err(ClusterError::UnknownPartition {
                    topic: topic.to_owned(),
                    partition,
                    partitions,
                });
            };
            if let Some(leader) = leader {
                return Ok(*leader);
            }
            let topic = topic.to_owned();
            let code = *error_code;
            let error = match self.refresh([topic.as_str()], known_generation).await {
                Ok(()) => ClusterError::NoLeader { topic, partition, code },
                Err(error) => error,
            };
            retries.wait_after(error).await?;
        }
    }

    /// Requests the metadata of `topics` and of all cached topics. Does nothing if the cache has
    /// these topics and is newer than `known_generation`, because another caller has refreshed it
    /// already.
    ///
    /// # Errors
    /// Returns an error if no broker responds.
    pub async fn refresh<'a>(
        &self,
        topics: impl IntoIterator<Item = &'a str>,
        known_generation: u64,
    ) -> Result<(), ClusterError> {
        self.refresh_topics(topics.into_iter().map(str::to_owned).collect_tree(), known_generation).await
    }

    /// Returns a boxed future, so that the code is compiled once here rather than in every calling
    /// crate.
    fn refresh_topics(
        &self,
        topics: BTreeSet<String>,
        known_generation: u64,
    ) -> BoxFuture<'_, Result<(), ClusterError>> {
        Box::pin(async move {
            while !self.lock().is_newer(known_generation, &topics) {
                let cluster = self.clone();
                let topics = topics.clone();
                let (refresh, started) =
                    self.inner.refresh.join(async move { cluster.request_topics(topics).await });
                refresh.await?;
                // A refresh started by another caller may not cover all of these topics.
                if started {
                    break;
                }
            }
            Ok(())
        })
    }

    async fn request_topics(&self, mut topics: BTreeSet<String>) -> Result<(), ClusterError> {
        topics.extend(self.lock().topics.keys().map(|topic| topic.to_string()));
        let topics = topics
            .into_iter()
            .map(|topic| MetadataRequestTopic { name: Some(topic), ..MetadataRequestTopic::default() });
        let request = MetadataRequest {
            topics: Some(topics.collect()),
            allow_auto_topic_creation: self.inner.options.allow_auto_create_topics,
            ..MetadataRequest::default()
        };
        let response = self.request_metadata(request).await?;
        let mut metadata = self.lock();
        let before = metadata.topics.clone();
        metadata.apply(&response);
        if metadata.topics == before {
            // A broker that is disconnected from all controllers keeps returning stale metadata.
            self.inner.any_broker.forget_current();
        }
        Ok(())
    }

    /// Requests the metadata of all topics in the cluster.
    ///
    /// # Errors
    /// Returns an error if no broker responds.
    pub async fn refresh_all(&self) -> Result<Metadata, ClusterError> {
        let request =
            MetadataRequest { topics: None, allow_auto_topic_creation: false, ..MetadataRequest::default() };
        let response = self.request_metadata(request).await?;
        let mut metadata = self.lock();
        metadata.apply(&response);
        Ok(metadata.clone())
    }

    /// Returns a boxed future, so that the code is compiled once here rather than in every calling
    /// crate.
    fn request_metadata(
        &self,
        request: MetadataRequest,
    ) -> BoxFuture<'_, Result<MetadataResponse, ClusterError>> {
        Box::pin(async move {
            // A broker that lists no brokers, not even itself, has no metadata yet.
            self.call_any(|_| request.clone(), |response| !response.brokers.is_empty()).await
        })
    }

    /// Sends a request to any broker. If the response is not usable or takes longer than the
    /// metadata timeout, tries the next broker.
    ///
    /// # Errors
    /// Returns an error if no broker returns a useful response.
    pub(crate) async fn call_any<R: Request>(
        &self,
        request: impl Fn(&ApiVersions) -> R,
        is_useful: impl Fn(&R::Response) -> bool,
    ) -> Result<R::Response, ClusterError> {
        let time_limit = self.inner.options.metadata_timeout;
        let mut errors = Vec::new();
        // Try the currently connected broker first, then each known address.
        for _ in 0..=self.addresses().len() {
            let connection = match self.any().await {
                Ok(connection) => connection,
                Err(ClusterError::NoBroker { errors: others }) => {
                    errors.extend(others);
                    break;
                }
                Err(error) => return Err(error),
            };
            let request = request(connection.versions());
            let result = timeout(time_limit, connection.call(&request)).await.unwrap_or_else(|_| {
                let reason = format!("no response within {} ms", time_limit.as_millis());
                Err(RequestError::NoResponse { address: connection.address().clone(), reason: reason.into() })
            });
            match result {
                Ok(response) if is_useful(&response) => return Ok(response),
                Ok(_) => {}
                Err(error) => errors.push(error),
            }
            self.inner.any_broker.forget(&connection);
        }
        Err(ClusterError::NoBroker { errors })
    }

    /// Returns a connection to an arbitrary broker, for requests that any broker can answer.
    ///
    /// # Errors
    /// Returns an error if no broker is reachable.
    pub async fn any(&self) -> Result<Arc<Connection>, ClusterError> {
        let cluster = self.clone();
        self.inner.any_broker.get(|_| true, async move { cluster.open_any().await }).await
    }

    async fn open_any(&self) -> Result<Connection, ClusterError> {
        let options = &self.inner.options;
        let setup_timeout = options.connection.connection_setup_timeout.min(options.metadata_timeout);
        let options =
            ConnectionOptions { connection_setup_timeout: setup_timeout, ..options.connection.clone() };
        let mut addresses = self.addresses();
        let first = self.inner.next_broker.fetch_add(1, Ordering::Relaxed) % addresses.len().max(1);
        addresses.rotate_left(first);
        if let Some(failures) = &options.failures {
            addresses.sort_by_cached_key(|address| failures.is_suspected(address));
        }
        let mut errors = Vec::new();
        for address in addresses {
            match Connection::open(&address, &options).await {
                Ok(connection) => return Ok(connection),
                Err(error) => errors.push(error),
            }
        }
        Err(ClusterError::NoBroker { errors })
    }

    /// Returns the shared connection to a broker, opening a new one if it is missing or closed.
    ///
    /// # Errors
    /// Returns an error if the broker is unknown or unreachable.
    pub async fn connection(&self, broker: BrokerId) -> Result<Arc<Connection>, ClusterError> {
        Ok(self.connections.shared(broker, &self.address(broker)?).await?)
    }

    /// Opens a dedicated connection to a broker. Use it for requests, such as fetches, that would
    /// delay others on the shared connection.
    ///
    /// # Errors
    /// Returns an error if the broker is unknown or unreachable.
    pub async fn open(&self, broker: BrokerId) -> Result<Connection, ClusterError> {
        self.open_within(broker, usize::MAX).await
    }

    /// Like [`open`](Self::open), but the connection also refuses responses above `bytes_max`.
    pub(crate) async fn open_within(
        &self,
        broker: BrokerId,
        bytes_max: usize,
    ) -> Result<Connection, ClusterError> {
        let mut options = self.inner.options.connection.clone();
        options.response_bytes_max = options.response_bytes_max.min(bytes_max);
        Ok(Connection::open(&self.address(broker)?, &options).await?)
    }

    fn address(&self, broker: BrokerId) -> Result<Address, ClusterError> {
        self.lock().brokers.get(&broker).cloned().ok_or(ClusterError::UnknownBroker(broker))
    }

    fn lock(&self) -> MutexGuard<'_, Metadata> {
        self.inner.metadata.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Creates the retry state for an operation that may fail temporarily.
    pub(crate) fn retries(&self) -> Retries {
        let deadline = Instant::now() + self.inner.options.max_block;
        Retries { cluster: self.clone(), deadline, failures: 0 }
    }

    /// The addresses of all known brokers and of the bootstrap brokers.
    fn addresses(&self) -> Vec<Address> {
        let mut addresses: Vec<Address> = self.lock().brokers.values().cloned().collect();
        for address in &self.inner.bootstrap {
            if !addresses.contains(address) {
                addresses.push(address.clone());
            }
        }
        addresses
    }
}
