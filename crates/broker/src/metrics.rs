//! Metrics that are computed from the current state on each request to `/metrics`.
//!
//! A metric that also exists in Kafka or kafka_exporter has the same name here. All others begin
//! with `dmq_`. `docs/reference/metrics.md` lists them.

use common::{BrokerId, Endpoint};
use metadata_cache::image::SharedImage;
use rest_gateway::Context;
use runtime::{
    metrics::Scrape,
    worst_cases::{self, SERIES_MAX, WorstCases, severity},
};

/// Writes the metrics of the link, the metadata, the replica directories and the clock.
pub(crate) fn write_metrics(context: &Context, scrape: &mut Scrape) {
    let link = context.link.status();
    scrape.counter(
        "dmq_broker_rediscoveries",
        "Searches for the controller after failed requests",
        link.rediscoveries,
    );
    scrape.gauge("dmq_broker_following", "1 while registered with a controller", link.following);
    scrape.gauge(
        "dmq_broker_epoch",
        "Epoch of the registration",
        link.broker_epoch.map_or(0, |it| it.0.max(0)),
    );
    scrape.gauge(
        "dmq_broker_controller_term",
        "Highest term of a controller that the broker knows",
        link.term.0,
    );
    scrape.gauge(
        "dmq_broker_heartbeat_failures_in_a_row",
        "Failed heartbeats and registrations since the last success",
        u64::from(link.consecutive_failures),
    );
    scrape.gauge("dmq_broker_metadata_version", "Version of the metadata", context.image.version().0);
    scrape.gauge(
        "dmq_broker_metadata_lag",
        "Metadata versions that this broker has not received yet",
        link.known_version.0.saturating_sub(link.metadata_version.unwrap_or_default().0),
    );
    let directories = context.directories.status();
    scrape.gauge("dmq_broker_replica_directories", "Replicas on disk", directories.replicas);
    scrape.gauge(
        "dmq_broker_deleted_replicas",
        "Directories of deleted topics that are still on disk",
        directories.deleted,
    );
    scrape.gauge(
        "dmq_broker_stray_replicas",
        "Replicas on disk that are not in the metadata, and quarantined directories",
        directories.strays,
    );
    scrape.gauge(
        "kafka_log_logmanager_offlinelogdirectorycount",
        "Data directories whose disk has failed",
        context.partitions.log_dirs().all().iter().filter(|dir| dir.error.is_some()).count(),
    );
    let clock = context.partitions.services().wall_clock();
    scrape.gauge(
        "dmq_broker_clock_confirmed",
        "0 while the wall clock may be wrong, so that nothing is deleted by time; otherwise 1",
        clock.state().is_confirmed(),
    );
    scrape.gauge(
        "dmq_broker_clock_difference_seconds",
        "Wall clock minus the controllers' clocks; omitted while their time is unknown",
        clock.difference_ms().map(|ms| ms as f64 / 1_000.0),
    );
    write_cluster(scrape, &context.image, context.broker_id);
    write_partitions(scrape, &context.image, context.broker_id);
}

/// Writes cluster-wide metrics under kafka_exporter's names. To avoid duplicate series, each
/// broker reports only its own address, and each topic is reported by one broker: the leader of its
/// first partition that has a leader.
fn write_cluster(scrape: &mut Scrape, image: &SharedImage, broker: BrokerId) {
    let address = image.read(|state| {
        let own = state.broker(broker)?;
        let address = own.inter_broker_address();
        Some(address.unwrap_or_else(|| Endpoint::new(&own.host, own.port)).to_string())
    });
    let mut each =
        scrape.each(address.as_slice(), |it| vec![("id", broker.to_string()), ("address", it.clone())]);
    each.gauge("kafka_broker_info", "Always 1; the labels are the id and the address of the broker", |_| 1);
    let (topics, omitted) = image.read(|state| {
        let is_reported_here = |topic: &&std::sync::Arc<common::Topic>| {
            topic.partitions.iter().find_map(|partition| partition.leader) == Some(broker)
        };
        let reported = state.topics().filter(is_reported_here);
        let counts = reported.map(|topic| (topic.topic_name.clone(), topic.partitions.len() as u64));
        worst_cases::select(counts, SERIES_MAX, |(_, partitions)| [severity(*partitions)])
    });
    scrape.gauge(
        "dmq_omitted_topics",
        "Topics that have no series in kafka_topic_partitions because of the limit",
        omitted,
    );
    let mut each = scrape.each(&topics, |(topic, _)| vec![("topic", topic.to_string())]);
    each.gauge(
        "kafka_topic_partitions",
        "Partitions of a topic; reported by the leader of the first partition that has a leader",
        |(_, partitions)| *partitions,
    );
}

/// Only the leader reports a partition, so that the sum over all brokers is correct.
fn write_partitions(scrape: &mut Scrape, image: &SharedImage, broker: BrokerId) {
    let mut under_replicated = 0;
    // The series are written from a copy, so that changes of the metadata do not wait for them.
    let (led, omitted) = image.read(|state| {
        scrape.gauge(
            "kafka_server_replicamanager_partitioncount",
            "Replicas assigned to this broker",
            state.replica_partitions(broker),
        );
        scrape.gauge(
            "kafka_server_replicamanager_leadercount",
            "Partitions that this broker leads",
            state.leader_partitions(broker),
        );
        let mut worst = WorstCases::new(SERIES_MAX);
        for topic in state.topics() {
            for partition in topic.partitions.iter().filter(|it| it.leader == Some(broker)) {
                let missing = partition.missing_replicas();
                under_replicated += usize::from(partition.is_under_replicated());
                let severities = [severity(missing), i64::from(partition.replicas.first() != Some(&broker))];
                worst.add(severities, (&topic.topic_name, partition));
            }
        }
        let (led, omitted) = worst.finish();
        (led.into_iter().map(|(topic, it)| (topic.clone(), it.clone())).collect::<Vec<_>>(), omitted)
    });
    scrape.gauge(
        "kafka_server_replicamanager_underreplicatedpartitions",
        "Partitions led by this broker whose ISR lacks a replica",
        under_replicated,
    );
    scrape.gauge(
        "dmq_omitted_partitions",
        "Partitions led by this broker that have no series for their ISR because of the limit",
        omitted,
    );
    let mut each =
        scrape.each(&led, |(topic, it)| vec![("topic", topic.to_string()), ("partition", it.id.to_string())]);
    each.gauge("kafka_topic_partition_leader", "Id of the leader; reported by the leader", |_| broker.0);
    each.gauge(
        "kafka_cluster_partition_replicascount",
        "Number of replicas; reported by the leader",
        |(_, it)| it.replicas.len(),
    );
    each.gauge("kafka_topic_partition_replicas", "Number of replicas; reported by the leader", |(_, it)| {
        it.replicas.len()
    });
    each.gauge(
        "kafka_topic_partition_in_sync_replica",
        "Number of replicas in the ISR; reported by the leader",
        |(_, it)| it.isr.len(),
    );
    each.gauge(
        "kafka_topic_partition_under_replicated_partition",
        "1 if the ISR lacks a replica; reported by the leader",
        |(_, it)| it.is_under_replicated(),
    );
    each.gauge(
        "kafka_topic_partition_leader_is_preferred",
        "1 if the preferred leader leads; reported by the leader",
        |(_, it)| it.replicas.first() == Some(&broker),
    );
}
