//! The cluster being benchmarked, and how to kill its brokers.

use std::{
    cell::RefCell,
    process::Stdio,
    sync::atomic::{AtomicI32, Ordering},
    time::Duration,
};

use bench::data::create_temporary_topic;
use common::BrokerId;
use drill::{DrillCluster, DrillError, broker_name, kafka_addresses, progress};
use kafka_client::{Address, Cluster, ClusterOptions, ConnectionOptions, NewTopic};
use local_cluster::wait_for;

/// Deadline for everything that happens between two measurements.
pub(super) const DEADLINE: Duration = Duration::from_secs(120);

/// The topic that stores committed offsets.
pub(super) const OFFSETS_TOPIC: &str = "__consumer_offsets";

pub(super) const TRANSACTIONS_TOPIC: &str = "__transaction_state";

/// The measured cluster.
pub struct BenchCluster {
    bootstrap: Vec<Address>,
    processes: Processes,
    /// The partition of the offsets topic that the next measurement uses.
    next_partition: AtomicI32,
    created_topics: RefCell<Vec<String>>,
}

/// How brokers are killed and restarted.
enum Processes {
    Temporary(Box<DrillCluster>),
    /// A shell command that is called with `kill ID` or `start ID`.
    Hook(String),
    /// Brokers cannot be killed.
    Unmanaged,
}

impl BenchCluster {
    /// A temporary cluster.
    ///
    /// # Errors
    /// If no broker has a Kafka port.
    pub async fn temporary(cluster: DrillCluster) -> Result<Self, DrillError> {
        let bootstrap = kafka_addresses(&cluster.observer()?).await?;
        let processes = Processes::Temporary(Box::new(cluster));
        Ok(Self::new(bootstrap, processes))
    }

    /// An existing cluster. `hook` is a shell command that is called with `kill ID` and `start ID`.
    pub fn existing(bootstrap: Vec<Address>, hook: Option<String>) -> Self {
        Self::new(bootstrap, hook.map_or(Processes::Unmanaged, Processes::Hook))
    }

    fn new(bootstrap: Vec<Address>, processes: Processes) -> Self {
        Self { bootstrap, processes, next_partition: AtomicI32::new(0), created_topics: RefCell::default() }
    }

    /// The brokers to connect to first.
    pub(super) fn addresses(&self) -> &[Address] {
        &self.bootstrap
    }

    pub(super) fn can_kill(&self) -> bool {
        !matches!(self.processes, Processes::Unmanaged)
    }

    /// Creates a client with short timeouts, like those of the drills.
    pub(super) fn connect(&self) -> Cluster {
        let connection = ConnectionOptions {
            client_id: "bench".to_owned(),
            connection_setup_timeout: Duration::from_millis(500),
            request_timeout: Duration::from_secs(1),
            ..ConnectionOptions::default()
        };
        let options = ClusterOptions {
            connection,
            metadata_timeout: Duration::from_millis(500),
            max_block: DEADLINE,
            // Keep the back-off short, so that the benchmark measures broker outages rather than
            // client delays.
            retry_backoff: Duration::from_millis(10),
            retry_backoff_max: Duration::from_millis(10),
            ..ClusterOptions::default()
        };
        Cluster::new(self.bootstrap.iter().cloned(), options)
    }

    /// Creates a client with Kafka's default timeouts.
    pub(super) fn connect_patiently(&self) -> Cluster {
        let options = ClusterOptions { max_block: DEADLINE, ..ClusterOptions::default() };
        Cluster::new(self.bootstrap.iter().cloned(), options)
    }

    /// Creates a topic and waits until all partitions have leaders.
    pub(super) async fn create_topic(&self, partitions: usize) -> Result<String, DrillError> {
        let name = format!("bench-{}", uuid::Uuid::new_v4().simple());
        let cluster = self.connect_patiently();
        let topic = NewTopic {
            name: name.clone(),
            partitions: i32::try_from(partitions).ok(),
            ..NewTopic::default()
        };
        create_temporary_topic(&cluster, topic).await?;
        self.created_topics.borrow_mut().push(name.clone());
        for id in cluster.topic(&name).await?.partition_ids() {
            cluster.await_leader(&name, id).await?;
        }
        Ok(name)
    }

    /// Deletes the topics of the previous measurements, which can hold many gigabytes. A failure is
    /// only printed, so that it hides neither a result nor an earlier error.
    pub(super) async fn delete_topics(&self) {
        let cluster = self.connect_patiently();
        for name in self.created_topics.take() {
            if let Err(error) = cluster.delete_topic(&name).await {
                progress!("cannot delete the topic `{name}`: {error}");
            }
        }
    }

    /// Returns group ids that all map to the same partition of the offsets topic. Each measurement
    /// gets its own partition, because a new coordinator loads all groups of a partition.
    pub(super) async fn group_ids(&self) -> Result<impl Iterator<Item = String> + use<>, DrillError> {
        let partitions = self.connect_patiently().topic(OFFSETS_TOPIC).await?.partitions.len();
        let partitions = i32::try_from(partitions).unwrap_or(i32::MAX).max(1);
        let partition = self.next_partition.fetch_add(1, Ordering::Relaxed) % partitions;
        let tag = uuid::Uuid::new_v4().simple().to_string();
        let names = (0..).map(move |number: u64| format!("bench-groups-{tag}-{number}"));
        Ok(names.filter(move |name| coordinator::partition_of(name, partitions) == partition))
    }

    /// Waits until groups have coordinators. The first request creates the offsets topic.
    pub(super) async fn wait_for_coordinators(&self) -> Result<(), DrillError> {
        let client = self.connect();
        let found = wait_for("groups have coordinators", DEADLINE, async || {
            client.coordinator("bench-groups").await.map(drop).map_err(|error| error.to_string())
        });
        found.await.map_err(DrillError::failed)
    }

    pub(super) async fn kill(&mut self, broker: BrokerId) -> Result<(), DrillError> {
        match &mut self.processes {
            Processes::Temporary(cluster) => cluster.kill(&broker_name(broker)).await,
            Processes::Hook(hook) => run_hook(hook, "kill", broker).await,
            Processes::Unmanaged => Err(DrillError::usage("to kill brokers, use --ephemeral or --hook")),
        }
    }

    /// Restarts a broker and waits until its replicas of these topics are in sync.
    pub(super) async fn restart(&mut self, broker: BrokerId, topics: &[&str]) -> Result<(), DrillError> {
        match &mut self.processes {
            Processes::Temporary(cluster) => cluster.start(&broker_name(broker)).await?,
            Processes::Hook(hook) => run_hook(hook, "start", broker).await?,
            Processes::Unmanaged => {}
        }
        let in_sync = wait_for("all replicas are in sync", DEADLINE, async || {
            let client = self.connect();
            let mut behind = 0;
            for topic in topics {
                let topic = client.look_up(topic).await.map_err(|error| error.to_string())?;
                behind += topic.partitions.iter().filter(|one| one.isr.len() < one.replicas.len()).count();
            }
            if behind == 0 { Ok(()) } else { Err(format!("{behind} partitions have out-of-sync replicas")) }
        });
        in_sync.await.map_err(DrillError::failed)
    }
}

async fn run_hook(hook: &str, action: &str, broker: BrokerId) -> Result<(), DrillError> {
    let command = format!("{hook} {action} {broker}");
    let mut shell = tokio::process::Command::new("sh");
    let status = shell.args(["-c", &command]).stdin(Stdio::null()).status().await?;
    if status.success() {
        Ok(())
    } else {
        Err(DrillError::failed(format!("`{command}` exited with {status}")))
    }
}
