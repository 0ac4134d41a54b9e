//! Producers, circuit breakers and limits that all record requests share.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use auth::quotas::BROKER_CLIENT_IDS;
use common::{
    BrokerId, MetadataVersion, PartitionId, Topic,
    pool::{Charge, Owner, Pool},
};
use http_api::{ErrorCode, Problem, records::Acks};
use kafka_client::{
    Address, BrokerConnections, Cluster, ClusterOptions, ConnectionOptions, Leader, Producer,
    cluster::LeaderHint,
};
use metadata_cache::{image::SharedImage, wall_clock::WallClock};
use metadata_client::HttpClient;
use replica_manager::Partitions;
use runtime::{
    Shutdown,
    budget::{Budget, PoolCollector, Turn, Turns},
    connections::current_client,
    memory::MemoryShare,
};
use settings::topic_config::TopicConfig;
use tokio::time::Instant;

use crate::{
    HoldRequests, Peers,
    buffer_share::BufferShare,
    delivery_hold::DeliveryHold,
    limits::{DELIVERY_TIMEOUT, READ_BYTES_MAX},
    page_turns::PageTurns,
    problems,
    search_budget::SearchBudget,
    transactional_producers::TransactionalProducers,
    user_clients::{UserClient, UserClients},
};

/// How long a request waits for a topic that this broker does not know, because the topic may be
/// new.
const TOPIC_TIMEOUT: Duration = Duration::from_millis(500);

/// The memory that a stream counts as, in bytes. If its client is slow, it holds a batch of 1 MiB
/// from each of three leaders, and one that is being sent.
const STREAM_BYTES: usize = 4 << 20;

/// The memory of a user's own Kafka client without its records, in bytes.
const CLIENT_BYTES: usize = 256 << 10;

/// Writes and reads the records of any partition, for the REST API and the background tasks.
#[derive(Debug)]
pub struct RecordService {
    pub broker_id: BrokerId,
    pub image: SharedImage,
    pub partitions: Partitions,
    pub peers: Peers,
    /// For the pages of partitions that other brokers lead.
    pub(crate) fetch_connections: BrokerConnections,
    pub shutdown: Shutdown,
    clients: OnceLock<UserClients>,
    /// The change count of the image whose leaders `clients` have received.
    leaders_as_of: AtomicU64,
    /// The records in the producers of `clients`.
    buffer: Budget,
    pub transactional_producers: TransactionalProducers,
    streams: Pool,
    /// Limits the batches that wait in memory for their conversion.
    pub reads: Turns,
    pub(crate) searches: SearchBudget,
    /// Held while a record that is too large for a page is in memory.
    large_records: Turns,
    pub page_turns: PageTurns,
    pub delivery_hold: DeliveryHold,
    pub hold_requests: HoldRequests,
}

/// The decisions of the circuit breakers for one request, its producers, and its memory in them.
pub struct Admissions<'a> {
    gateway: &'a RecordService,
    decisions: BTreeMap<BrokerId, Result<(), Problem>>,
    client: Option<Arc<UserClient>>,
    pub buffer: BufferShare,
}

impl Admissions<'_> {
    /// Forgets the decisions. The producers stay the same, so that records keep their order.
    pub fn renew(&mut self) {
        *self = Self { client: self.client.take(), ..self.gateway.admissions() };
    }

    /// Returns the user's producer for this `acks` value.
    pub fn producer(&mut self, acks: Acks) -> Result<&Producer, Problem> {
        let clients = self.gateway.clients()?;
        Ok(self.client.get_or_insert_with(|| clients.of(current_client().0)).producer(acks))
    }

    pub fn admit(&mut self, leader: BrokerId) -> Result<(), Problem> {
        self.decisions.entry(leader).or_insert_with(|| self.gateway.peers.admit(leader)).clone()
    }
}

impl RecordService {
    /// Creates the service. It opens no connections yet.
    pub fn new(
        broker_id: BrokerId,
        image: &SharedImage,
        partitions: &Partitions,
        http: &HttpClient,
        shutdown: &Shutdown,
    ) -> Self {
        let reads_per_owner = MemoryShare::RestReads.count(2 * READ_BYTES_MAX);
        Self {
            broker_id,
            image: Arc::clone(image),
            partitions: partitions.clone(),
            peers: Peers::new(broker_id, image, partitions, http),
            fetch_connections: BrokerConnections::new(connection_options(broker_id, partitions)),
            shutdown: shutdown.clone(),
            clients: OnceLock::new(),
            leaders_as_of: AtomicU64::new(0),
            buffer: Budget::new("rest_writes", MemoryShare::RestWrites.bytes()),
            transactional_producers: TransactionalProducers::new(broker_id),
            streams: Pool::default(),
            reads: Turns::new(2 * reads_per_owner, reads_per_owner),
            searches: SearchBudget::new(),
            large_records: Turns::new(1, 1),
            hold_requests: HoldRequests::default(),
            delivery_hold: DeliveryHold::default(),
            page_turns: PageTurns::within(MemoryShare::LetterPages.bytes()),
        }
    }

    /// Waits until the process is shutting down.
    pub async fn stopping(&self) {
        self.shutdown.requested().await;
    }

    /// Whether the process is shutting down.
    pub fn is_stopping(&self) -> bool {
        self.shutdown.is_requested()
    }

    /// Returns the clock that provides timestamps for records without one.
    pub fn wall_clock(&self) -> &WallClock {
        self.partitions.services().wall_clock()
    }

    /// Returns a topic from the metadata image.
    pub async fn topic(&self, name: &str) -> Result<Arc<Topic>, Problem> {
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
    pub fn settings_of(&self, topic: &Topic) -> TopicConfig {
        self.partitions.services().config().topic_defaults().apply_to(topic)
    }

    /// Returns an error if the topic does not have this partition.
    pub fn check_partition(topic: &Topic, partition: PartitionId) -> Result<(), Problem> {
        let count = topic.partitions.len();
        match usize::try_from(partition.0).ok().filter(|index| *index < count) {
            Some(_) => Ok(()),
            None => Err(problems::unknown_partition(topic.topic_name.as_str(), partition, count)),
        }
    }

    pub fn leader(topic: &Topic, partition: PartitionId) -> Result<BrokerId, Problem> {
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
    pub fn next_partition(&self, topic: &Topic) -> PartitionId {
        let (client, _) = current_client();
        let now = Instant::now();
        let is_available = |id: PartitionId| {
            Self::leader(topic, id).is_ok_and(|leader| {
                self.peers.breakers.would_admit(leader, &client, now) && self.peers.check_link(leader).is_ok()
            })
        };
        choose_partition(topic.partitions.len(), fastrand::usize(..), is_available)
    }

    /// Returns a Kafka client with the connections of the current user.
    pub fn cluster(&self) -> Result<Cluster, Problem> {
        Ok(self.client_of(current_client().0)?.cluster.clone())
    }

    /// Returns the client of a user, who keeps it until the result is dropped.
    pub(crate) fn client_of(&self, user: Owner) -> Result<Arc<UserClient>, Problem> {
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
        let options = ClusterOptions {
            connection: connection_options(self.broker_id, &self.partitions),
            max_block: DELIVERY_TIMEOUT,
            // Short, because REST clients wait for the result. Each broker has only a few of these
            // clients.
            retry_backoff_max: Duration::from_millis(100),
            ..ClusterOptions::default()
        };
        let count = MemoryShare::RestClients.count(CLIENT_BYTES);
        Ok(self.clients.get_or_init(|| UserClients::new(&Cluster::new([address], options), count)))
    }

    /// Passes new leaders to the client. It would notice a leader that hangs only after a timeout.
    pub(crate) fn update_leaders(&self, cluster: &Cluster) {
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
    pub fn admissions(&self) -> Admissions<'_> {
        let (owner, class) = current_client();
        let buffer = BufferShare::new(self.buffer.account(owner, class));
        Admissions { gateway: self, decisions: BTreeMap::new(), client: None, buffer }
    }

    /// Reserves the memory of a stream for the current client.
    pub fn reserve_stream(&self) -> Result<Charge, Problem> {
        let (owner, class) = current_client();
        let bytes_max = MemoryShare::RestStreams.bytes();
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
    pub fn enlarge_stream(charge: &mut Charge, bytes: usize) -> Result<(), Problem> {
        let bytes_max = MemoryShare::RestStreams.bytes();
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
    pub(crate) async fn large_record_turn(&self) -> Turn {
        self.large_records.take(&current_client().0).await
    }

    /// Adds the memory of writes and streams to the metrics.
    pub fn report_pools(&self, pools: &mut PoolCollector) {
        pools.add_budget(&self.buffer);
        let streams = self.streams.clone();
        pools.add("rest_streams", move || streams.usage(MemoryShare::RestStreams.bytes()));
    }
}

fn connection_options(broker_id: BrokerId, partitions: &Partitions) -> ConnectionOptions {
    // Quotas apply to REST clients, not to the connections that brokers open on their behalf.
    ConnectionOptions {
        client_id: format!("{BROKER_CLIENT_IDS}{broker_id}-gateway"),
        failures: Some(partitions.services().failure_detector()),
        ..ConnectionOptions::default()
    }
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
        let streams = |limit| MemoryShare::RestStreams.bytes_at(limit) / STREAM_BYTES;
        assert_eq!([512 << 20, usize::MAX].map(streams), [4, 768]);
    }
}
