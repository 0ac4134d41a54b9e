//! Partition metrics, computed on each request to `/metrics`. The names match those of Kafka's JMX
//! exporters and kafka_exporter.

use std::{collections::BTreeMap, fmt};

use common::{BrokerId, TopicName};
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};
use replica::Replica;
use runtime::{
    metrics::encode_gauge,
    worst_cases::{self, SERIES_MAX, severity},
};

use crate::{
    Partitions,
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
            Stage::Running(_) | Stage::Removed => {}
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

/// Encodes sums and maximums over all replicas.
fn encode_sums(
    partitions: &[PartitionMetrics],
    counts: &StageCounts,
    skipped: &SkippedReplicas,
    encoder: &mut DescriptorEncoder<'_>,
) -> fmt::Result {
    let led = || partitions.iter().filter_map(|it| it.led.as_ref());
    let count = |is: fn(&LeaderMetrics) -> bool, skipped: usize| {
        i64::try_from(led().filter(|led| is(led)).count() + skipped).unwrap_or(i64::MAX)
    };
    let sums: [(&str, &str, i64); 10] = [
        (
            "kafka_server_replicamanager_underminisrpartitioncount",
            "Partitions led by this broker whose ISR is too small for acks=all",
            count(|led| led.under_min_isr, skipped.under_min_isr),
        ),
        (
            "kafka_server_replicamanager_atminisrpartitioncount",
            "Partitions led by this broker whose ISR is just large enough for acks=all",
            count(|led| led.at_min_isr, skipped.at_min_isr),
        ),
        (
            "kafka_server_replicamanager_partitionswithlatetransactionscount",
            "Partitions led by this broker with a transaction that has been open for over 20 minutes",
            count(|led| led.has_late_transaction, 0),
        ),
        (
            "kafka_server_replicafetchermanager_maxlag",
            "Largest lag of a replica on this broker, in records",
            partitions.iter().filter_map(|it| it.lag).max().unwrap_or_default(),
        ),
        ("dmq_partitions_opening", "Replicas whose log is being opened", counts.opening),
        ("dmq_partitions_failed", "Replicas whose log cannot be opened", counts.failed),
        ("dmq_partitions_fenced", "Replicas that reject records because their disk failed", counts.fenced),
        (
            "kafka_server_replicamanager_offlinereplicacount",
            "Replicas whose disk failed. They leave the ISR unless they are its last member",
            counts.offline,
        ),
        (
            "dmq_log_size_bytes",
            "Size of all logs in bytes",
            partitions.iter().map(|it| it.size_bytes).sum::<i64>() + skipped.size_bytes,
        ),
        (
            "dmq_waiting_produces",
            "Batches that wait for an acknowledgement",
            led().map(|led| led.waiting).sum(),
        ),
    ];
    for (name, help, value) in sums {
        let metric = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        ConstGauge::new(value).encode(metric)?;
    }
    Ok(())
}

type Labels = [(&'static str, String); 2];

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
        [("topic", self.name.topic.to_string()), ("partition", self.name.partition.to_string())]
    }
}

/// Encodes one series for each replica. Some metrics are exposed only by the leader of the
/// partition.
fn encode_each(
    partitions: &[(Labels, PartitionMetrics)],
    encoder: &mut DescriptorEncoder<'_>,
) -> fmt::Result {
    let each: [(&str, &str, Metric); 7] = [
        (
            "kafka_server_fetcherlagmetrics_consumerlag",
            "Lag of a replica on this broker, in committed records",
            |it| it.lag,
        ),
        ("kafka_log_log_size", "Size of a log in bytes", |it| Some(it.size_bytes)),
        (
            "kafka_topic_partition_oldest_offset",
            "First offset of a partition; reported by its leader",
            |it| it.led.as_ref().map(|_| it.log_start),
        ),
        (
            "kafka_topic_partition_current_offset",
            "High watermark of a partition; reported by its leader",
            |it| it.led.as_ref().map(|led| led.high_watermark),
        ),
        (
            "kafka_cluster_partition_underminisr",
            "1 if the ISR is too small for acks=all; reported by the leader",
            |it| it.led.as_ref().map(|led| led.under_min_isr.into()),
        ),
        (
            "kafka_cluster_partition_atminisr",
            "1 if the ISR is just large enough for acks=all; reported by the leader",
            |it| it.led.as_ref().map(|led| led.at_min_isr.into()),
        ),
        (
            "dmq_partition_oldest_transaction_seconds",
            "Age of the oldest open transaction, or 0; reported by the leader",
            |it| it.led.as_ref().map(|led| led.transaction_seconds),
        ),
    ];
    for (name, help, metric) in each {
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (labels, it) in partitions {
            let Some(value) = metric(it) else { continue };
            ConstGauge::new(value).encode(family.encode_family(labels)?)?;
        }
    }
    Ok(())
}

/// Encodes the lag of each follower, which its leader reports.
fn encode_lags(partitions: &[(Labels, PartitionMetrics)], mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
    let help = "Lag of a follower in records; reported by the leader";
    let mut family = encoder.encode_descriptor("dmq_replica_lag", help, None, MetricType::Gauge)?;
    for ([topic, partition], it) in partitions {
        for (follower, lag) in it.led.iter().flat_map(|led| &led.lags) {
            let labels = [topic.clone(), partition.clone(), ("replica", follower.to_string())];
            ConstGauge::new(*lag).encode(family.encode_family(&labels)?)?;
        }
    }
    Ok(())
}

/// The name, the description and the value of a metric for tiered topics.
type TierMetric = (&'static str, &'static str, fn(&TierSize) -> u64);

/// Encodes the sizes of tiered topics. Each leader reports its own partitions.
fn encode_tiers(partitions: &[PartitionMetrics], encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let mut topics: BTreeMap<&TopicName, TierSize> = BTreeMap::new();
    for it in partitions {
        let Some(size) = it.tier else { continue };
        let sum = topics.entry(&it.name.topic).or_default();
        sum.copied_bytes = sum.copied_bytes.saturating_add(size.copied_bytes);
        sum.waiting_bytes = sum.waiting_bytes.saturating_add(size.waiting_bytes);
    }
    let total = |bytes: fn(&TierSize) -> u64| topics.values().map(bytes).fold(0, u64::saturating_add);
    let help = "Size of the records in object storage, for all partitions that this broker leads";
    encode_gauge(encoder, "dmq_tier_size_bytes", help, total(|size| size.copied_bytes))?;
    let help = "Size of the segments that wait for object storage, for all partitions that this broker leads";
    encode_gauge(encoder, "dmq_tier_copy_lag_bytes", help, total(|size| size.waiting_bytes))?;
    let (topics, omitted) = worst_cases::select(topics, SERIES_MAX, |(_, size)| {
        [size.waiting_bytes, size.copied_bytes].map(severity)
    });
    let help = "Tiered topics that have no series because of the limit";
    encode_gauge(encoder, "dmq_omitted_tiered_topics", help, omitted)?;
    let sizes: [TierMetric; 2] = [
        (
            "kafka_server_brokertopicmetrics_remotelogsizebytes",
            "Size of the records in object storage, by topic; reported by the leaders",
            |size| size.copied_bytes,
        ),
        (
            "kafka_server_brokertopicmetrics_remotecopylagbytes",
            "Size of the segments that are not in object storage yet, by topic; reported by the leaders",
            |size| size.waiting_bytes,
        ),
    ];
    for (name, help, bytes) in sizes {
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (topic, size) in &topics {
            ConstGauge::new(bytes(size)).encode(family.encode_family(&[("topic", topic.as_str())])?)?;
        }
    }
    Ok(())
}

/// Returns a metric of one partition, if the partition has it.
type Metric = fn(&PartitionMetrics) -> Option<i64>;

impl Collector for PartitionCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let mut counts = StageCounts::default();
        let (visited, skipped) = self.0.select_for_metrics(SERIES_MAX);
        let partitions: Vec<PartitionMetrics> =
            visited.iter().filter_map(|it| self.collect(it, &mut it.peek(), &mut counts)).collect();
        encode_sums(&partitions, &counts, &skipped, &mut encoder)?;
        encode_tiers(&partitions, &mut encoder)?;
        let (mut partitions, omitted) =
            worst_cases::select(partitions, SERIES_MAX, PartitionMetrics::severities);
        partitions.sort_by(|a, b| a.name.cmp(&b.name));
        let help = "Replicas that have no series for their log because of the limit";
        encode_gauge(&mut encoder, "dmq_omitted_replicas", help, omitted + skipped.count)?;
        let partitions: Vec<_> = partitions.into_iter().map(|it| (it.labels(), it)).collect();
        encode_each(&partitions, &mut encoder)?;
        encode_lags(&partitions, encoder)
    }
}
