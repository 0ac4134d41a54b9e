//! Metrics that are computed from the current state on each request to `/metrics`.
//!
//! A metric that also exists in Kafka or kafka_exporter has the same name here. All others begin
//! with `dmq_`. `docs/reference/metrics.md` lists them.

use std::fmt;

use common::{BrokerId, Endpoint};
use metadata_cache::{controller_handle::ControllerHandle, image::SharedImage, wall_clock::WallClock};
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, counter::ConstCounter, gauge::ConstGauge},
};
use replica_manager::directories::{DirectoryMonitor, LogDirs};
use runtime::{
    metrics::encode_gauge,
    worst_cases::{self, SERIES_MAX, severity},
};

/// Computes the metrics of the link, the metadata, the replica directories and the clock.
#[derive(Debug)]
pub struct StateCollector {
    broker_id: BrokerId,
    link: ControllerHandle,
    image: SharedImage,
    directories: DirectoryMonitor,
    log_dirs: LogDirs,
    clock: WallClock,
}

impl StateCollector {
    pub fn new(
        broker_id: BrokerId,
        link: ControllerHandle,
        image: SharedImage,
        directories: DirectoryMonitor,
        log_dirs: LogDirs,
        clock: WallClock,
    ) -> Self {
        Self { broker_id, link, image, directories, log_dirs, clock }
    }
}

impl Collector for StateCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let link = self.link.status();
        let directories = self.directories.status();
        let counts = ReplicaCounts::new(&self.image, self.broker_id);
        let rediscoveries = encoder.encode_descriptor(
            "dmq_broker_rediscoveries",
            "Searches for the controller after failed requests",
            None,
            MetricType::Counter,
        )?;
        ConstCounter::new(link.rediscoveries).encode(rediscoveries)?;
        let lag = link.known_version.0.saturating_sub(link.metadata_version.unwrap_or_default().0);
        let gauges: [(&str, &str, u64); 12] = [
            (
                "kafka_server_replicamanager_partitioncount",
                "Replicas assigned to this broker",
                counts.replicas,
            ),
            ("kafka_server_replicamanager_leadercount", "Partitions that this broker leads", counts.led),
            (
                "kafka_server_replicamanager_underreplicatedpartitions",
                "Partitions led by this broker whose ISR lacks a replica",
                counts.under_replicated,
            ),
            ("dmq_broker_following", "1 while registered with a controller", link.following.into()),
            ("dmq_broker_epoch", "Epoch of the registration", epoch(link.broker_epoch)),
            ("dmq_broker_controller_term", "Highest term of a controller that the broker knows", link.term.0),
            (
                "dmq_broker_heartbeat_failures_in_a_row",
                "Failed heartbeats and registrations since the last success",
                link.consecutive_failures.into(),
            ),
            ("dmq_broker_metadata_version", "Version of the metadata", self.image.version().0),
            ("dmq_broker_metadata_lag", "Metadata versions that this broker has not received yet", lag),
            ("dmq_broker_replica_directories", "Replicas on disk", directories.replicas as u64),
            (
                "dmq_broker_deleted_replicas",
                "Directories of deleted topics that are still on disk",
                directories.deleted as u64,
            ),
            (
                "dmq_broker_stray_replicas",
                "Replicas on disk that are not in the metadata, and quarantined directories",
                directories.strays as u64,
            ),
        ];
        for (name, help, value) in gauges {
            let metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            ConstGauge::new(value).encode(metric)?;
        }
        let offline = self.log_dirs.all().iter().filter(|dir| dir.error.is_some()).count();
        let help = "Data directories whose disk has failed";
        encode_gauge(&mut encoder, "kafka_log_logmanager_offlinelogdirectorycount", help, offline)?;
        encode_clock(&self.clock, &mut encoder)?;
        encode_cluster(&self.image, self.broker_id, &mut encoder)?;
        let (led, omitted) = led_partitions(&self.image, self.broker_id);
        let help = "Partitions led by this broker that have no series for their ISR because of the limit";
        encode_gauge(&mut encoder, "dmq_omitted_partitions", help, omitted)?;
        encode_led_partitions(&led, encoder)
    }
}

/// Encodes the comparison of the wall clock with the controllers' clocks. The difference is omitted
/// if it is unknown.
#[expect(clippy::cast_precision_loss, reason = "exact for differences of up to 285,000 years")]
fn encode_clock(clock: &WallClock, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let help = "0 while the wall clock may be wrong, so that nothing is deleted by time; otherwise 1";
    let metric = encoder.encode_descriptor("dmq_broker_clock_confirmed", help, None, MetricType::Gauge)?;
    ConstGauge::new(i64::from(clock.state().is_confirmed())).encode(metric)?;
    if let Some(ms) = clock.difference_ms() {
        let help = "Wall clock minus the controllers' clocks; omitted while their time is unknown";
        let name = "dmq_broker_clock_difference_seconds";
        let metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        ConstGauge::new(ms as f64 / 1_000.0).encode(metric)?;
    }
    Ok(())
}

/// Encodes cluster-wide metrics under kafka_exporter's names. To avoid duplicate series, each
/// broker reports only its own address, and each topic is reported by one broker: the leader of its
/// first partition that has a leader.
fn encode_cluster(image: &SharedImage, broker: BrokerId, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let address = image.read(|state| {
        let own = state.broker(broker)?;
        let address = own.inter_broker_address();
        Some(address.unwrap_or_else(|| Endpoint::new(&own.host, own.port)).to_string())
    });
    let help = "Always 1; the labels are the id and the address of the broker";
    let mut family = encoder.encode_descriptor("kafka_broker_info", help, None, MetricType::Gauge)?;
    if let Some(address) = address {
        let labels = [("id", broker.to_string()), ("address", address)];
        ConstGauge::new(1_i64).encode(family.encode_family(&labels)?)?;
    }
    let (topics, omitted) = image.read(|state| {
        let is_reported_here = |topic: &&std::sync::Arc<common::Topic>| {
            topic.partitions.iter().find_map(|partition| partition.leader) == Some(broker)
        };
        let reported = state.topics().filter(is_reported_here);
        let counts = reported.map(|topic| (topic.topic_name.clone(), topic.partitions.len() as u64));
        worst_cases::select(counts, SERIES_MAX, |(_, partitions)| [severity(*partitions)])
    });
    let help = "Topics that have no series in kafka_topic_partitions because of the limit";
    encode_gauge(encoder, "dmq_omitted_topics", help, omitted)?;
    let help = "Partitions of a topic; reported by the leader of the first partition that has a leader";
    let mut family = encoder.encode_descriptor("kafka_topic_partitions", help, None, MetricType::Gauge)?;
    for (topic, partitions) in &topics {
        ConstGauge::new(*partitions).encode(family.encode_family(&[("topic", topic.as_str())])?)?;
    }
    Ok(())
}

/// A partition that this broker leads.
struct LedPartition {
    labels: [(&'static str, String); 2],
    leader: i64,
    replicas: i64,
    isr: i64,
    under_replicated: bool,
    has_preferred_leader: bool,
}

/// Computes the value of a metric for a partition.
type PartitionValue = fn(&LedPartition) -> i64;

/// Encodes metrics for the partitions that this broker leads. They have the names of kafka_exporter
/// and of Kafka's JMX exporters.
fn encode_led_partitions(led: &[LedPartition], mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
    let metrics: [(&str, &str, PartitionValue); 6] = [
        (
            "kafka_cluster_partition_replicascount",
            "Number of replicas; reported by the leader",
            |partition| partition.replicas,
        ),
        ("kafka_topic_partition_leader", "Id of the leader; reported by the leader", |partition| {
            partition.leader
        }),
        ("kafka_topic_partition_replicas", "Number of replicas; reported by the leader", |partition| {
            partition.replicas
        }),
        (
            "kafka_topic_partition_in_sync_replica",
            "Number of replicas in the ISR; reported by the leader",
            |partition| partition.isr,
        ),
        (
            "kafka_topic_partition_under_replicated_partition",
            "1 if the ISR lacks a replica; reported by the leader",
            |partition| partition.under_replicated.into(),
        ),
        (
            "kafka_topic_partition_leader_is_preferred",
            "1 if the preferred leader leads; reported by the leader",
            |partition| partition.has_preferred_leader.into(),
        ),
    ];
    for (name, help, value) in metrics {
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for partition in led {
            ConstGauge::new(value(partition)).encode(family.encode_family(&partition.labels)?)?;
        }
    }
    Ok(())
}

/// Returns the partitions to report, and the number of omitted ones.
fn led_partitions(image: &SharedImage, broker: BrokerId) -> (Vec<LedPartition>, usize) {
    let count = |brokers: &[BrokerId]| i64::try_from(brokers.len()).unwrap_or(i64::MAX);
    image.read(|state| {
        let partitions = state.topics().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it)));
        let led = partitions.filter(|(_, partition)| partition.leader == Some(broker));
        let (led, omitted) = worst_cases::select(led, SERIES_MAX, |(_, partition)| {
            let missing = partition.settled_replicas().saturating_sub(partition.isr.len());
            [severity(missing), i64::from(partition.replicas.first() != Some(&broker))]
        });
        let led = led.into_iter().map(|(topic, partition)| LedPartition {
            labels: [("topic", topic.topic_name.to_string()), ("partition", partition.id.to_string())],
            leader: broker.0.into(),
            replicas: count(&partition.replicas),
            isr: count(&partition.isr),
            under_replicated: partition.isr.len() < partition.settled_replicas(),
            has_preferred_leader: partition.replicas.first() == Some(&broker),
        });
        (led.collect(), omitted)
    })
}

fn epoch(epoch: Option<common::BrokerEpoch>) -> u64 {
    epoch.and_then(|epoch| u64::try_from(epoch.0).ok()).unwrap_or(0)
}

/// The number of replicas that a broker hosts and leads.
#[derive(Debug, Default)]
struct ReplicaCounts {
    replicas: u64,
    led: u64,
    under_replicated: u64,
}

impl ReplicaCounts {
    fn new(image: &SharedImage, broker: BrokerId) -> Self {
        image.read(|state| {
            let mut counts = Self {
                replicas: state.replica_partitions(broker) as u64,
                led: state.leader_partitions(broker) as u64,
                under_replicated: 0,
            };
            // Only the leader counts a partition, so that the sum over all brokers is correct.
            if state.under_replicated_partitions() > 0 {
                counts.under_replicated = state
                    .topics()
                    .flat_map(|topic| &topic.partitions)
                    .filter(|partition| partition.leader == Some(broker))
                    .filter(|partition| partition.isr.len() < partition.settled_replicas())
                    .count() as u64;
            }
            counts
        })
    }
}
