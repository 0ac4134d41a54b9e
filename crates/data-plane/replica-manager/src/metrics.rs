//! Partition metrics, computed on each request to `/metrics`. The names match those of Kafka's JMX
//! exporters and kafka_exporter.

use std::collections::BTreeMap;

use common::{BrokerId, TopicName};
use replica::Replica;
use runtime::{
    metrics::{Labels, Scrape},
    worst_cases::{self, SERIES_MAX, severity},
};

use crate::{
    Partitions,
    durability::journal_metrics,
    partition::{
        Partition, PartitionName,
        idle_replicas::{IdleKind, IdleReplica, SkippedReplicas},
        state::{LogView, PartitionState, Running, Stage},
    },
    tier::TierSize,
};

/// Exposes the metrics of the partitions of a broker.
#[derive(Debug)]
pub struct PartitionCollector(pub Partitions);

struct PartitionMetrics {
    name: PartitionName,
    size_bytes: i64,
    log_start: i64,
    /// Only on the leader.
    led: Option<LeaderMetrics>,
    /// Only on a follower: the number of committed records that it lacks.
    lag: Option<i64>,
    /// Only on the leader of a tiered partition.
    tier: Option<TierSize>,
}

/// The metrics that only the leader of a partition knows.
struct LeaderMetrics {
    /// The lag of each follower that has fetched, in records.
    lags: Vec<(BrokerId, i64)>,
    high_watermark: i64,
    under_min_isr: bool,
    at_min_isr: bool,
    waiting: i64,
    /// How long the oldest transaction has been open, in seconds. 0 if none is open.
    transaction_seconds: i64,
    has_late_transaction: bool,
}

/// The number of partitions that are not operating normally.
#[derive(Default)]
struct StageCounts {
    opening: i64,
    failed: i64,
    fenced: i64,
    offline: i64,
}

impl PartitionCollector {
    pub fn write_metrics(&self, scrape: &mut Scrape) {
        let mut counts = StageCounts::default();
        let (visited, skipped) = self.0.select_for_metrics(SERIES_MAX);
        let partitions: Vec<PartitionMetrics> =
            visited.iter().filter_map(|it| self.collect(it, &mut it.peek(), &mut counts)).collect();
        write_sums(scrape, &partitions, &counts, &skipped);
        write_tiers(scrape, &partitions);
        let (mut partitions, omitted) =
            worst_cases::select(partitions, SERIES_MAX, PartitionMetrics::severities);
        partitions.sort_by(|a, b| a.name.cmp(&b.name));
        scrape.gauge(
            "dmq_omitted_replicas",
            "Replicas that have no series for their log because of the limit",
            omitted + skipped.count,
        );
        write_replicas(scrape, &partitions);
        journal_metrics::write_metrics(self.0.services(), scrape);
        self.0.services().integrity.write_metrics(scrape);
    }

    /// Returns what the metrics need to know about a partition that needs no maintenance.
    pub(crate) fn summarize(&self, partition: &Partition, state: &mut PartitionState) -> IdleReplica {
        let metrics = self.collect(partition, state, &mut StageCounts::default());
        let Some(metrics) = metrics.filter(|it| it.tier.is_none() && it.largest_lag() == 0) else {
            return IdleReplica { kind: IdleKind::Unsummarized, size_bytes: 0 };
        };
        let kind = match metrics.led {
            Some(led) if led.under_min_isr => IdleKind::UnderMinIsr,
            Some(led) if led.at_min_isr => IdleKind::AtMinIsr,
            _ => IdleKind::Ordinary,
        };
        IdleReplica { kind, size_bytes: metrics.size_bytes }
    }

    fn collect(
        &self,
        partition: &Partition,
        state: &mut PartitionState,
        counts: &mut StageCounts,
    ) -> Option<PartitionMetrics> {
        let now_ms = partition.services().monotonic_ms();
        counts.offline += i64::from(state.storage_error().is_some());
        match &state.stage {
            Stage::Opening => counts.opening += 1,
            Stage::Failed(_) => counts.failed += 1,
            Stage::Running(running) if running.log.fence().is_some() => counts.fenced += 1,
            Stage::Running(_) | Stage::CheckedOut(_) | Stage::Removed => {}
        }
        let waiting = i64::try_from(state.acks.len()).unwrap_or(i64::MAX);
        let tier = self.0.tiers().size_in(partition, state);
        let oldest_transaction = self.0.open_transactions().oldest(partition);
        let Running { log, replica, .. } = state.running().ok()?;
        let lag = match replica {
            Replica::Leader(_) => None,
            Replica::Follower(follower) => Some((follower.high_watermark() - log.log_end()).max(0)),
        };
        let led = match replica {
            Replica::Leader(leader) => Some(LeaderMetrics {
                lags: leader
                    .followers()
                    .filter_map(|(follower, _)| Some((follower, leader.lag(follower, &LogView(log))?)))
                    .collect(),
                high_watermark: leader.high_watermark().0,
                under_min_isr: leader.is_under_min_isr(),
                at_min_isr: leader.isr().len() == leader.min_insync_replicas(),
                waiting,
                transaction_seconds: oldest_transaction.map_or(0, |oldest| oldest.open_ms(now_ms) / 1_000),
                has_late_transaction: oldest_transaction.is_some_and(|oldest| oldest.is_late(now_ms)),
            }),
            Replica::Follower(_) => None,
        };
        let size_bytes = i64::try_from(log.size_bytes()).unwrap_or(i64::MAX);
        Some(PartitionMetrics {
            name: partition.name().clone(),
            size_bytes,
            log_start: log.log_start().0,
            led,
            lag,
            tier,
        })
    }
}

/// Writes sums and maximums over all replicas.
fn write_sums(
    scrape: &mut Scrape,
    partitions: &[PartitionMetrics],
    counts: &StageCounts,
    skipped: &SkippedReplicas,
) {
    let led = || partitions.iter().filter_map(|it| it.led.as_ref());
    scrape.gauge(
        "kafka_server_replicamanager_underminisrpartitioncount",
        "Partitions led by this broker whose ISR is too small for acks=all",
        led().filter(|led| led.under_min_isr).count() + skipped.under_min_isr,
    );
    scrape.gauge(
        "kafka_server_replicamanager_atminisrpartitioncount",
        "Partitions led by this broker whose ISR is just large enough for acks=all",
        led().filter(|led| led.at_min_isr).count() + skipped.at_min_isr,
    );
    scrape.gauge(
        "kafka_server_replicamanager_partitionswithlatetransactionscount",
        "Partitions led by this broker with a transaction that has been open for over 20 minutes",
        led().filter(|led| led.has_late_transaction).count(),
    );
    scrape.gauge(
        "kafka_server_replicafetchermanager_maxlag",
        "Largest lag of a replica on this broker, in records",
        partitions.iter().filter_map(|it| it.lag).max().unwrap_or_default(),
    );
    scrape.gauge("dmq_partitions_opening", "Replicas whose log is being opened", counts.opening);
    scrape.gauge("dmq_partitions_failed", "Replicas whose log cannot be opened", counts.failed);
    scrape.gauge(
        "dmq_partitions_fenced",
        "Replicas that reject records because their disk failed",
        counts.fenced,
    );
    scrape.gauge(
        "kafka_server_replicamanager_offlinereplicacount",
        "Replicas whose disk failed. They leave the ISR unless they are its last member",
        counts.offline,
    );
    scrape.gauge(
        "dmq_log_size_bytes",
        "Size of all logs in bytes",
        partitions.iter().map(|it| it.size_bytes).sum::<i64>() + skipped.size_bytes,
    );
    scrape.gauge(
        "dmq_waiting_produces",
        "Batches that wait for an acknowledgement",
        led().map(|led| led.waiting).sum::<i64>(),
    );
}

impl PartitionMetrics {
    fn largest_lag(&self) -> i64 {
        self.led.iter().flat_map(|led| &led.lags).map(|(_, lag)| *lag).chain(self.lag).max().unwrap_or(0)
    }

    fn severities(&self) -> [i64; 4] {
        let lag = self.largest_lag();
        let Some(led) = &self.led else { return [self.size_bytes, lag, 0, 0] };
        let isr = if led.under_min_isr { 2 } else { led.at_min_isr.into() };
        [self.size_bytes, lag, isr, led.transaction_seconds]
    }

    fn labels(&self) -> Labels {
        vec![("topic", self.name.topic.to_string()), ("partition", self.name.partition.to_string())]
    }
}

fn write_replicas(scrape: &mut Scrape, partitions: &[PartitionMetrics]) {
    let mut each = scrape.each(partitions, PartitionMetrics::labels);
    each.gauge(
        "kafka_server_fetcherlagmetrics_consumerlag",
        "Lag of a replica on this broker, in committed records",
        |it| it.lag,
    );
    each.gauge("kafka_log_log_size", "Size of a log in bytes", |it| it.size_bytes);
    each.gauge(
        "kafka_topic_partition_oldest_offset",
        "First offset of a partition; reported by its leader",
        |it| it.led.as_ref().map(|_| it.log_start),
    );
    each.gauge(
        "kafka_topic_partition_current_offset",
        "High watermark of a partition; reported by its leader",
        |it| it.led.as_ref().map(|led| led.high_watermark),
    );
    each.gauge(
        "kafka_cluster_partition_underminisr",
        "1 if the ISR is too small for acks=all; reported by the leader",
        |it| it.led.as_ref().map(|led| led.under_min_isr),
    );
    each.gauge(
        "kafka_cluster_partition_atminisr",
        "1 if the ISR is just large enough for acks=all; reported by the leader",
        |it| it.led.as_ref().map(|led| led.at_min_isr),
    );
    each.gauge(
        "dmq_partition_oldest_transaction_seconds",
        "Age of the oldest open transaction, or 0; reported by the leader",
        |it| it.led.as_ref().map(|led| led.transaction_seconds),
    );
    let mut followers = Vec::new();
    for it in partitions {
        followers.extend(it.led.iter().flat_map(|led| &led.lags).map(|&(id, lag)| (it, id, lag)));
    }
    let mut each =
        scrape.each(&followers, |(it, id, _)| [it.labels(), vec![("replica", id.to_string())]].concat());
    each.gauge("dmq_replica_lag", "Lag of a follower in records; reported by the leader", |(_, _, lag)| *lag);
}

/// Writes the sizes of tiered topics. Each leader reports its own partitions.
fn write_tiers(scrape: &mut Scrape, partitions: &[PartitionMetrics]) {
    let mut topics: BTreeMap<&TopicName, TierSize> = BTreeMap::new();
    for it in partitions {
        let Some(size) = it.tier else { continue };
        let sum = topics.entry(&it.name.topic).or_default();
        sum.copied_bytes = sum.copied_bytes.saturating_add(size.copied_bytes);
        sum.waiting_bytes = sum.waiting_bytes.saturating_add(size.waiting_bytes);
    }
    let total = |bytes: fn(&TierSize) -> u64| topics.values().map(bytes).fold(0, u64::saturating_add);
    scrape.gauge(
        "dmq_tier_size_bytes",
        "Size of the records in object storage, for all partitions that this broker leads",
        total(|size| size.copied_bytes),
    );
    scrape.gauge(
        "dmq_tier_copy_lag_bytes",
        "Size of the segments that wait for object storage, for all partitions that this broker leads",
        total(|size| size.waiting_bytes),
    );
    let (topics, omitted) = worst_cases::select(topics, SERIES_MAX, |(_, size)| {
        [size.waiting_bytes, size.copied_bytes].map(severity)
    });
    scrape.gauge(
        "dmq_omitted_tiered_topics",
        "Tiered topics that have no series because of the limit",
        omitted,
    );
    let mut each = scrape.each(&topics, |(topic, _)| vec![("topic", topic.to_string())]);
    each.gauge(
        "kafka_server_brokertopicmetrics_remotelogsizebytes",
        "Size of the records in object storage, by topic; reported by the leaders",
        |(_, size)| size.copied_bytes,
    );
    each.gauge(
        "kafka_server_brokertopicmetrics_remotecopylagbytes",
        "Size of the segments that are not in object storage yet, by topic; reported by the leaders",
        |(_, size)| size.waiting_bytes,
    );
}
