//! The parts of the benchmark, its options, and the measurement of the selected parts.

use std::time::Duration;

use bench::{Measurement, Measurements, Measuring};
use clap::ValueEnum;
use drill::{DrillError, progress};
use kafka_client::{GroupProtocol, group::Assignor};

use super::{commits, outage, rebalance};
use crate::{
    BenchCluster,
    samples::{SampleLimit, Samples},
};

/// Broker settings for a temporary cluster, as `name=value`. The delay restarts with each new
/// member and is part of the measured time. All other settings are Kafka's defaults.
pub const BROKER_SETTINGS: [&str; 1] = ["group.initial.rebalance.delay.ms=500"];

/// A part of the benchmark. The variant comments appear in the help text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum GroupsPart {
    /// All members start at once: time until every member has its partitions
    Start,
    /// One member joins a stable group: time until every member has its partitions
    Join,
    /// Single-offset commits to one coordinator, 256 at a time
    Commits,
    /// The coordinator is killed: time until all members have committed again
    Outage,
    /// A coordinator that stores many offsets is killed: time until they can be read again
    Load,
}

impl GroupsPart {
    /// Parts that do not stop brokers.
    const NON_DISRUPTIVE: [Self; 3] = [Self::Start, Self::Join, Self::Commits];
    /// Parts that kill brokers.
    const DISRUPTIVE: [Self; 2] = [Self::Outage, Self::Load];
}

/// Options of the benchmark.
#[derive(Debug, Clone)]
pub struct GroupsOptions {
    /// Parts to measure; empty for all that the cluster allows.
    pub parts: Vec<GroupsPart>,
    /// Number of members in the rebalanced group.
    pub members: usize,
    /// Number of partitions that the group consumes.
    pub partitions: usize,
    pub rebalances: u32,
    /// Number of times that the coordinator is killed.
    pub kills: u32,
    /// Time limit of each measurement. The first sample is always taken.
    pub time_limit: Option<Duration>,
    /// Number of offsets that a new coordinator has to load.
    pub offsets: u64,
    pub commit_duration: Duration,
}

/// The protocols to compare, with their names.
const PROTOCOLS: [(&str, GroupProtocol); 3] = [
    ("consumer", GroupProtocol::Consumer),
    ("classic, eager", GroupProtocol::Classic(Assignor::Range)),
    ("classic, cooperative", GroupProtocol::Classic(Assignor::CooperativeSticky)),
];

/// Measures consumer groups.
///
/// # Errors
/// If the cluster cannot be used, or a group does not become stable.
pub fn measure<'a>(cluster: &'a mut BenchCluster, options: &'a GroupsOptions) -> Measuring<'a> {
    Box::pin(async move {
        cluster.wait_for_coordinators().await?;
        let mut parts = options.parts.clone();
        if parts.is_empty() {
            parts.extend(GroupsPart::NON_DISRUPTIVE);
            parts.extend(GroupsPart::DISRUPTIVE.iter().filter(|_| cluster.can_kill()));
        }
        let setting = format!("{} members, {} partitions", options.members, options.partitions);
        let mut measurements = Vec::new();
        for part in parts {
            let measured = measure_part(part, cluster, options).await;
            cluster.delete_topics().await;
            measurements.extend(measured?);
        }
        Ok(Measurements { setting, measurements })
    })
}

async fn measure_part(
    part: GroupsPart,
    cluster: &mut BenchCluster,
    options: &GroupsOptions,
) -> Result<Vec<Measurement>, DrillError> {
    let samples = |what, count| Samples::new(what, SampleLimit { count, time: options.time_limit });
    let mut measurements = Vec::new();
    match part {
        GroupsPart::Start | GroupsPart::Join => {
            let topic = cluster.create_topic(options.partitions).await?;
            for (name, protocol) in PROTOCOLS {
                let what = if part == GroupsPart::Start { "all start" } else { "one more joins" };
                let mut samples = samples(format!("{what}, {name}"), options.rebalances);
                while samples.needs_more() {
                    let members = options.members;
                    let partitions = options.partitions;
                    let rebalance = rebalance::Rebalance { topic: &topic, protocol, members, partitions };
                    samples.add(match part {
                        GroupsPart::Start => rebalance.start_all(cluster).await?,
                        _ => rebalance.join_one_more(cluster).await?,
                    });
                }
                measurements.push(samples.summarize());
            }
        }
        GroupsPart::Commits => {
            progress!("measuring commits");
            measurements.push(commits::measure_commits(cluster, options.commit_duration).await?);
        }
        GroupsPart::Outage => {
            for (name, protocol) in PROTOCOLS {
                let mut samples = samples(format!("coordinator killed, {name}"), options.kills);
                outage::measure_outages(cluster, protocol, &mut samples).await?;
                measurements.push(samples.summarize());
            }
        }
        GroupsPart::Load => {
            progress!("measuring a coordinator that loads {} offsets", options.offsets);
            measurements.push(commits::measure_load(cluster, options.offsets).await?);
        }
    }
    Ok(measurements)
}
