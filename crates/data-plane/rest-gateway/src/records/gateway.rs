//! Producers, circuit breakers and limits that all record requests share.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use axum::http::{HeaderName, HeaderValue, Method};
use cluster_link::{image::SharedImage, wall_clock::WallClock};
use common::{
    BrokerId, MetadataVersion, PartitionId, Topic,
    pool::{Charge, Owner, Pool},
};
use futures_util::future::{BoxFuture, join_all};
use http_api::{ErrorCode, Problem, headers, records::Acks};
use kafka_client::{
    Address, Cluster, ClusterOptions, ConnectionOptions, Leader, Producer, cluster::LeaderHint,
};
use metadata_client::{HttpClient, HttpError, HttpRequest, HttpResponse};
use replica_manager::partition::Partitions;
use runtime::{
    Shutdown,
    budget::{Budget, PoolCollector, Turn, Turns, memory_headroom, memory_limit},
    clock,
    connections::current_client,
    quotas::BROKER_CLIENT_IDS,
};
use serde::de::DeserializeOwned;
use settings::topic_config::TopicConfig;
use tokio::time::Instant;

use super::{
    buffer_share::BufferShare,
    page_turns::PageTurns,
    problems,
    read::READ_BYTES_MAX,
    search_budget::SearchBudget,
    transactional_producers::TransactionalProducers,
    user_clients::{UserClient, UserClients},
};
use crate::breaker::CircuitBreakers;

/// How long to keep retrying a write before its outcome is reported as unknown.
pub(super) const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a request waits for a topic that this broker does not know, because the topic may be
/// new.
const TOPIC_TIMEOUT: Duration = Duration::from_millis(500);

/// How long to wait for the other brokers when aggregating their responses.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// The memory for records that wait in the shared producers, in bytes.
const BUFFER_BYTES_MAX: usize = 64 << 20;

/// The memory that a stream counts as, in bytes. If its client is slow, it holds a batch of 1 MiB
/// from each of three leaders, and one that is being sent.
const STREAM_BYTES: usize = 4 << 20;

/// The memory of all streams, in bytes. One user can open 540.
const STREAMS_BYTES_MAX: usize = 3 << 30;

/// The maximum number of pages that are being read and converted for one owner.
const READS_PER_OWNER_MAX: usize = 64;

/// The maximum number of users with their own Kafka client.
const USER_CLIENTS_MAX: usize = 32;

/// The part of the memory limit that allows one such client, in bytes.
const LIMIT_BYTES_PER_CLIENT: usize = 64 << 20;

/// Writes and reads records for the REST API. All requests of a broker share it.
#[derive(Debug)]
pub struct RecordGateway {
    pub(super) broker_id: BrokerId,
    pub(super) image: SharedImage,
    pub(super) partitions: Partitions,
    /// Client for requests to other brokers.
    http: HttpClient,
    pub(super) shutdown: Shutdown,
    clients: OnceLock<UserClients>,
    /// The change count of the image whose leaders `clients` have received.
    leaders_as_of: AtomicU64,
    /// The records in the producers of `clients`.
    buffer: Budget,
    pub(super) transactional_producers: TransactionalProducers,
    breakers: CircuitBreakers<BrokerId>,
    streams: Pool,
    /// Limits the batches that wait in memory for their conversion.
    pub(super) reads: Turns,
    pub(super) searches: SearchBudget,
    /// Held while a record that is too large for a page is in memory.
    large_records: Turns,
    pub(crate) page_turns: PageTurns,
}

/// The decisions of the circuit breakers for one request, its producers, and its memory in them.
pub(super) struct Admissions<'a> {
    gateway: &'a RecordGateway,
    decisions: BTreeMap<BrokerId, Result<(), Problem>>,
    client: Option<Arc<UserClient>>,
    pub(super) buffer: BufferShare,
}

impl Admissions<'_> {
    /// Forgets the decisions. The producers stay the same, so that records keep their order.
    pub(super) fn renew(&mut self) {
        *self = Self { client: self.client.take(), ..self.gateway.admissions() };
    }

    /// Returns the user's producer for this `acks` value.
    pub(super) fn producer(&mut self, acks: Acks) -> Result<&Producer, Problem> {
        let clients = self.gateway.clients()?;
        Ok(self.client.get_or_insert_with(|| clients.of(current_client().0)).producer(acks))
    }

    pub(super) fn admit(&mut self, leader: BrokerId) -> Result<(), Problem> {
        self.decisions.entry(leader).or_insert_with(|| self.gateway.admit(leader)).clone()
    }
}

impl RecordGateway {
    /// Creates a gateway. It opens no connections yet.
    pub fn new(
        broker_id: BrokerId,
        image: &SharedImage,
        partitions: &Partitions,
        http: &HttpClient,
        shutdown: &Shutdown,
    ) -> Self {
        let reads_per_owner = (memory_limit() / 128 / READ_BYTES_MAX).clamp(2, READS_PER_OWNER_MAX);
        Self {
            broker_id,
            image: Arc::clone(image),
            partitions: partitions.clone(),
            http: http.clone(),
            shutdown: shutdown.clone(),
            clients: OnceLock::new(),
            leaders_as_of: AtomicU64::new(0),
            buffer: Budget::new("rest_writes", BUFFER_BYTES_MAX.min(memory_limit() / 32)),
            transactional_producers: TransactionalProducers::new(broker_id),
            breakers: CircuitBreakers::default(),
            streams: Pool::default(),
            reads: Turns::new(2 * reads_per_owner, reads_per_owner),
            searches: SearchBudget::new(),
            large_records: Turns::new(1, 1),
            page_turns: PageTurns::within(memory_headroom()),
        }
    }

    /// Waits until the process is shutting down.
    pub(crate) async fn stopping(&self) {
        self.shutdown.requested().await;
    }

    /// Whether the process is shutting down.
    pub(crate) fn is_stopping(&self) -> bool {
        self.shutdown.is_requested()
    }

    /// Returns the clock that provides timestamps for records without one.
    pub(super) fn wall_clock(&self) -> &WallClock {
        self.partitions.services().wall_clock()
    }

    /// Returns a topic from the metadata image.
    pub(crate) async fn topic(&self, name: &str) -> Result<Arc<Topic>, Problem> {
        let known = self.image.wait_for(|state| state.topic(name).cloned());
        tokio::time::timeout(TOPIC_TIMEOUT, known).await.map_err(|_| {
            // A broker that has just started must not report an existing topic as missing.
            if self.image.version() == MetadataVersion(0) {
                Problem::new(ErrorCode::NotReady, "this broker has not received the metadata yet")
            } else {
                problems::unknown_topic(name)
            }
        })
    }

    /// Returns the settings of a topic, with the defaults of this broker.
    pub(crate) fn settings_of(&self, topic: &Topic) -> TopicConfig {
        self.partitions.services().config().topic_defaults().apply_to(topic)
    }

    /// Returns an error if the topic does not have this partition.
    pub(super) fn check_partition(topic: &Topic, partition: PartitionId) -> Result<(), Problem> {
        let count = topic.partitions.len();
        match usize::try_from(partition.0).ok().filter(|index| *index < count) {
            Some(_) => Ok(()),
            None => Err(problems::unknown_partition(topic.topic_name.as_str(), partition, count)),
        }
    }

    pub(super) fn leader(topic: &Topic, partition: PartitionId) -> Result<BrokerId, Problem> {
        let name = topic.topic_name.as_str();
        let index = usize::try_from(partition.0).ok();
        let found = index.and_then(|index| topic.partitions.get(index));
        let found =
            found.ok_or_else(|| problems::unknown_partition(name, partition, topic.partitions.len()))?;
        found.leader.ok_or_else(|| problems::no_leader(name, partition))
    }

    /// Chooses the partition for a request's keyless records: a random one whose leader is
    /// available. With a round-robin counter, requests that alternate between topics would use only
    /// some partitions of each.
    pub(super) fn next_partition(&self, topic: &Topic) -> PartitionId {
        let ((client, _), now) = (current_client(), Instant::now());
        let is_available = |id: PartitionId| {
            Self::leader(topic, id).is_ok_and(|leader| self.breakers.would_admit(leader, &client, now))
        };
        choose_partition(topic.partitions.len(), fastrand::usize(..), is_available)
    }

    /// Returns a Kafka client with the connections of the current user.
    pub(crate) fn cluster(&self) -> Result<Cluster, Problem> {
        Ok(self.client_of(current_client().0)?.cluster.clone())
    }

    /// Returns the client of a user, who keeps it until the result is dropped.
    pub(super) fn client_of(&self, user: Owner) -> Result<Arc<UserClient>, Problem> {
        Ok(self.clients()?.of(user))
    }

    /// Returns the Kafka clients for this cluster. They connect to this broker first.
    fn clients(&self) -> Result<&UserClients, Problem> {
        if let Some(clients) = self.clients.get() {
            self.update_leaders(&clients.shared.cluster);
            return Ok(clients);
        }
        let address = self.image.kafka_address_of(self.broker_id).map(Address::from).ok_or_else(|| {
            Problem::new(ErrorCode::NotReady, "this broker is not registered with a Kafka listener yet")
        })?;
        // Quotas apply to REST clients, not to the connections that brokers open on their behalf.
        let client_id = format!("{BROKER_CLIENT_IDS}{}-gateway", self.broker_id);
        let options = ClusterOptions {
            connection: ConnectionOptions { client_id, ..ConnectionOptions::default() },
            max_block: DELIVERY_TIMEOUT,
            // Short, because REST clients wait for the result. Each broker has only a few of these
            // clients.
            retry_backoff_max: Duration::from_millis(100),
            ..ClusterOptions::default()
        };
        let count = (memory_limit() / LIMIT_BYTES_PER_CLIENT).min(USER_CLIENTS_MAX);
        Ok(self.clients.get_or_init(|| UserClients::new(&Cluster::new([address], options), count)))
    }

    /// Passes new leaders to the client. It would notice a leader that hangs only after a timeout.
    fn update_leaders(&self, cluster: &Cluster) {
        let changes = self.image.change_count();
        if self.leaders_as_of.swap(changes, Ordering::Relaxed) == changes {
            return;
        }
        for (name, cached) in cluster.metadata().topics {
            let topic = self.image.read(|state| state.topic(&name).cloned());
            let Some(topic) = topic.filter(|topic| topic.topic_id.0 == cached.id) else { continue };
            for (partition, cached) in topic.partitions.iter().zip(&cached.partitions) {
                let leader = partition.leader.map(|broker| Leader { broker, epoch: partition.leader_epoch });
                if let Some(leader) = leader.filter(|leader| cached.leader != Some(*leader)) {
                    cluster.apply_hint(&name, partition.id, &LeaderHint { leader, address: None });
                }
            }
        }
    }

    /// Returns the circuit breakers' decisions for a new request. Each leader is checked only once.
    pub(super) fn admissions(&self) -> Admissions<'_> {
        let (owner, class) = current_client();
        let buffer = BufferShare::new(self.buffer.account(owner, class));
        Admissions { gateway: self, decisions: BTreeMap::new(), client: None, buffer }
    }

    /// Sends a GET request to other brokers, which must not forward it again. Returns the responses
    /// and the brokers that did not respond. This broker is skipped.
    pub(crate) async fn ask_all<T: DeserializeOwned>(
        &self,
        brokers: impl IntoIterator<Item = BrokerId>,
        path: &str,
    ) -> (Vec<(BrokerId, T)>, Vec<BrokerId>) {
        let others = brokers.into_iter().filter(|broker| *broker != self.broker_id);
        let requests = others.map(|broker| async move { (broker, self.ask(broker, path).await) });
        let (mut responses, mut missing) = (Vec::new(), Vec::new());
        for (broker, response) in join_all(requests).await {
            match response {
                Some(response) => responses.push((broker, response)),
                None => missing.push(broker),
            }
        }
        (responses, missing)
    }

    async fn ask<T: DeserializeOwned>(&self, broker: BrokerId, path: &str) -> Option<T> {
        let request = self.request_to(broker, Method::GET, path)?.timeout(ANSWER_TIMEOUT);
        self.admit(broker).ok()?;
        let reply = self.send(broker, request).await.ok()?;
        reply.json().ok().filter(|_| reply.status.is_success())
    }

    /// Sends a request to another broker, and records whether it responds. Call
    /// [`admit`](Self::admit) first.
    pub(crate) async fn send(
        &self,
        broker: BrokerId,
        request: HttpRequest,
    ) -> Result<HttpResponse, HttpError> {
        let result = self.exchange(broker, request, HttpClient::send).await;
        match &result {
            Ok(_) | Err(HttpError::BodyTooLarge { .. }) => self.record_response(broker),
            Err(HttpError::InvalidUrl { .. }) => {}
            Err(_) => self.record_failure(broker),
        }
        result
    }

    /// Passes a request for `broker` to [`HttpClient::send`] or [`HttpClient::open`]. If the broker
    /// fails in the meantime, the connection counts as lost.
    pub(crate) async fn exchange<T>(
        &self,
        broker: BrokerId,
        request: HttpRequest,
        start: fn(&HttpClient, HttpRequest) -> BoxFuture<'_, Result<T, HttpError>>,
    ) -> Result<T, HttpError> {
        let url = request.url.clone();
        tokio::select! {
            biased;
            response = start(&self.http, request) => response,
            () = self.image.wait_for_failure(broker) => {
                Err(HttpError::Broken { url, detail: format!("broker {broker} has failed") })
            }
        }
    }

    /// Creates a request to another broker, which must not forward it again. Returns `None` if the
    /// broker is not registered.
    pub(crate) fn request_to(&self, broker: BrokerId, method: Method, path: &str) -> Option<HttpRequest> {
        let url = self.image.url_of(broker)?;
        let mut request = HttpRequest::new(method, format!("{url}{path}"));
        let forwarded_by = HeaderValue::from(self.broker_id.0);
        request.headers.push((HeaderName::from_static(headers::FORWARDED_BY), forwarded_by));
        Some(request)
    }

    /// Whether a request of the current client may be sent to this leader now.
    pub(crate) fn admit(&self, leader: BrokerId) -> Result<(), Problem> {
        self.breakers.admit(leader, &current_client().0, Instant::now()).map_err(|wait| {
            let wait_ms = clock::as_ms(wait);
            let detail =
                format!("the leader (broker {leader}) recently failed to respond; retry in {wait_ms} ms");
            Problem::new(ErrorCode::LeaderUnreachable, detail).with("brokerId", leader.0)
        })
    }

    pub(super) fn record_response(&self, leader: BrokerId) {
        self.breakers.record_response(leader);
    }

    pub(super) fn record_failure(&self, leader: BrokerId) {
        self.breakers.record_failure(leader, &current_client().0, Instant::now());
    }

    /// Reserves the memory of a stream for the current client.
    pub(super) fn reserve_stream(&self) -> Result<Charge, Problem> {
        let ((owner, class), bytes_max) = (current_client(), streams_bytes_max(memory_headroom()));
        self.streams.try_charge(&owner, class, STREAM_BYTES, bytes_max).ok_or_else(|| {
            let open = self.streams.read(|shares| shares.held(&owner)) / STREAM_BYTES;
            let detail = format!(
                "{owner} has {open} open streams, which is its share of this broker; close one, or use another broker"
            );
            Problem::new(ErrorCode::Overloaded, detail).with("bound", open)
        })
    }

    /// Adds `bytes` for large batches to the memory of a stream. It counts as at most half of the
    /// pool, so that no batch is too large.
    pub(super) fn enlarge_stream(charge: &mut Charge, bytes: usize) -> Result<(), Problem> {
        let bytes_max = streams_bytes_max(memory_headroom());
        if charge.try_resize(
            current_client().1,
            STREAM_BYTES.saturating_add(bytes).min(bytes_max / 2),
            bytes_max,
        ) {
            return Ok(());
        }
        let detail = format!(
            "the next batch exceeds the share of {} in the pool `rest_streams`; close other streams, or use \
             another broker",
            charge.owner()
        );
        Err(Problem::new(ErrorCode::Overloaded, detail))
    }

    /// Waits until the current client may hold a record that is too large for a page.
    pub(super) async fn large_record_turn(&self) -> Turn {
        self.large_records.take(&current_client().0).await
    }

    /// Adds the memory of writes and streams to the metrics.
    pub fn report_pools(&self, pools: &mut PoolCollector) {
        pools.add_budget(&self.buffer);
        let streams = self.streams.clone();
        pools.add("rest_streams", move || streams.usage(streams_bytes_max(memory_headroom())));
    }
}

/// Returns the size of the pool `rest_streams` under a memory limit.
fn streams_bytes_max(headroom_bytes: usize) -> usize {
    STREAMS_BYTES_MAX.min(headroom_bytes / 8)
}

/// Returns the partition at position `seed`, or the first available one after it. If none is
/// available, returns the one at `seed`.
fn choose_partition(count: usize, seed: usize, is_available: impl Fn(PartitionId) -> bool) -> PartitionId {
    let first = seed.checked_rem(count).unwrap_or_default();
    let ids = (first..count).chain(0..first).filter_map(|id| i32::try_from(id).ok()).map(PartitionId);
    ids.clone().find(|id| is_available(*id)).or_else(|| ids.clone().next()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_without_a_key_go_to_an_available_partition() {
        let choose = |seed, available: &[i32]| choose_partition(3, seed, |id| available.contains(&id.0)).0;
        assert_eq!([0, 1, 2, 3, usize::MAX].map(|seed| choose(seed, &[0, 1, 2])), [0, 1, 2, 0, 0]);
        assert_eq!([0, 1, 2].map(|seed| choose(seed, &[0, 2])), [0, 2, 2]);
        assert_eq!([1, 2].map(|seed| choose(seed, &[0])), [0, 0]);
        assert_eq!([1, 2].map(|seed| choose(seed, &[])), [1, 2], "no partition is better");
        assert_eq!(choose_partition(0, 7, |_| true), PartitionId(0));
    }

    #[test]
    fn the_number_of_streams_follows_the_memory_limit() {
        assert_eq!([256 << 20, usize::MAX].map(|bytes| streams_bytes_max(bytes) / STREAM_BYTES), [8, 768]);
    }
}
