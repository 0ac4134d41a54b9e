//! The rule for planned stops of brokers: a partition loses one replica at a time.
//!
//! A broker must wait while one of its partitions lacks another replica. Otherwise it can stop. So
//! a partition with more replicas than `min.insync.replicas` keeps accepting writes. Any other
//! partition can never spare a replica, and waiting would not help, so it only causes a warning.
//!
//! The controller grants shutdowns by this rule, and `dmq node can-stop` reports it.

use std::collections::{BTreeMap, BTreeSet};

use common::{
    Broker, BrokerEpoch, BrokerId, BrokerStatus, CollectTree, MinInsyncReplicas, Partition, TopicName,
};

use crate::{State, election::ElectionRules};

/// The maximum number of partitions or brokers that a sentence names.
const NAMES_MAX: usize = 3;

/// The effect of stopping one broker on its partitions.
#[derive(Debug, Default)]
pub struct StopImpact {
    /// Partitions that already lack another replica.
    objections: BTreeMap<Consequence, AffectedPartitions>,
    /// Partitions that can never spare a replica.
    warnings: BTreeMap<Consequence, AffectedPartitions>,
}

/// The effect of a stop on a partition, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Consequence {
    Unavailable,
    RefusesWrites,
    LosesReplica,
}

#[derive(Debug, Default)]
struct AffectedPartitions {
    count: usize,
    /// The names of the first few.
    examples: Vec<String>,
    /// The other brokers whose replicas of these partitions are missing.
    missing: BTreeSet<BrokerId>,
}

impl StopImpact {
    /// Adds a partition of `topic`. It is ignored if it has no replica on the stopping `broker`.
    pub fn add(
        &mut self,
        broker: BrokerId,
        (topic, partition): (&TopicName, &Partition),
        min_insync: MinInsyncReplicas,
        is_online: impl Fn(BrokerId) -> bool,
    ) {
        let settled = || partition.replicas.iter().copied().take(partition.settled_replicas());
        let is_in_sync = partition.isr.contains(&broker);
        if partition.is_offline() || !(is_in_sync || settled().any(|id| id == broker)) {
            return;
        }
        // A replica outside the ISR waits only for brokers that have stopped. Otherwise two
        // replicas that need a restart to catch up would wait for each other.
        let is_present = |id| if is_in_sync { partition.isr.contains(&id) } else { is_online(id) };
        let mut missing = settled().filter(|id| *id != broker && !is_present(*id)).peekable();
        let consequence = match partition.isr.len() {
            1 if is_in_sync => Consequence::Unavailable,
            size if is_in_sync && size <= partition.min_isr(min_insync) => Consequence::RefusesWrites,
            _ => Consequence::LosesReplica,
        };
        let findings = match missing.peek() {
            Some(_) => &mut self.objections,
            None if consequence == Consequence::LosesReplica => return,
            None => &mut self.warnings,
        };
        let affected = findings.entry(consequence).or_default();
        affected.count += 1;
        affected.missing.extend(missing);
        if affected.examples.len() < NAMES_MAX {
            affected.examples.push(format!("{topic}:{}", partition.id));
        }
    }

    /// Returns the reason why the broker must wait, or `None` if it can stop.
    pub fn objection(&self) -> Option<String> {
        let (consequence, affected) = self.objections.first_key_value()?;
        let mut brokers: Vec<_> =
            affected.missing.iter().take(NAMES_MAX).map(|id| format!("broker {id}")).collect();
        if affected.missing.len() > NAMES_MAX {
            brokers.push(format!("{} more", affected.missing.len() - NAMES_MAX));
        }
        let are = if brokers.len() == 1 { "is" } else { "are" };
        Some(format!("{}; wait until {} {are} in sync", affected.describe(*consequence), join(&brokers)))
    }

    /// Describes the partitions that the stop interrupts regardless of its time, if there are any.
    pub fn warning(&self) -> Option<String> {
        let (consequence, affected) = self.warnings.first_key_value()?;
        Some(format!("{}; waiting does not help, only more replicas do", affected.describe(*consequence)))
    }

    /// Whether a partition would have no leader or would refuse writes without the broker.
    pub fn interrupts_clients(&self) -> bool {
        let mut consequences = self.objections.keys().chain(self.warnings.keys());
        consequences.any(|consequence| *consequence != Consequence::LosesReplica)
    }
}

impl AffectedPartitions {
    fn describe(&self, consequence: Consequence) -> String {
        let consequence = match consequence {
            Consequence::Unavailable => "would not be available",
            Consequence::RefusesWrites => "would refuse writes with acks=all",
            Consequence::LosesReplica => "would lose another replica",
        };
        let noun = if self.count == 1 { "partition" } else { "partitions" };
        format!("{} {noun} {consequence}, for example {}", self.count, join(&self.examples))
    }
}

/// Joins names as in `a, b and c`.
fn join(names: &[String]) -> String {
    match names.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

impl State {
    /// Decides whether a broker can shut down now. Returns a warning, if there is one.
    ///
    /// `stopping` lists the other brokers that have asked to shut down. If it includes all that are
    /// ONLINE, the whole cluster is stopping, and there is nothing to wait for. Takes time
    /// proportional to the partitions of the broker's topics.
    ///
    /// # Errors
    /// Returns the reason why the broker must wait.
    pub fn check_shutdown(
        &self,
        broker: BrokerId,
        stopping: &[(BrokerId, BrokerEpoch)],
    ) -> Result<Option<String>, String> {
        let mut others =
            self.brokers().filter(|it| it.broker_id != broker && it.status == BrokerStatus::Online);
        if others.all(|other| stopping.contains(&(other.broker_id, other.broker_epoch))) {
            return Ok(None);
        }
        self.check_single_shutdown(broker)
    }

    /// Like [`check_shutdown`](Self::check_shutdown), if the rest of the cluster keeps running.
    ///
    /// # Errors
    /// Returns the reason why the broker must wait.
    pub fn check_single_shutdown(&self, broker: BrokerId) -> Result<Option<String>, String> {
        let impact = self.stop_impact(broker);
        impact.objection().map_or_else(|| Ok(impact.warning()), Err)
    }

    /// Whether `broker` is the first of several waiting brokers, and waits only for failed ones.
    ///
    /// Unless it stops now, all of them reach their deadlines together, and partitions without a
    /// failed replica lose several at once. `stopping` lists all brokers that have asked to shut
    /// down. The result is true for at most one broker, so the decision needs no Raft entry.
    pub fn is_first_to_stop(&self, broker: BrokerId, stopping: &[(BrokerId, BrokerEpoch)]) -> bool {
        let has_asked = |it: &Broker| stopping.contains(&(it.broker_id, it.broker_epoch));
        let is_online = |it: &Broker| it.status == BrokerStatus::Online;
        let has_failed = |id: &BrokerId| self.broker(*id).is_none_or(|it| !is_online(it) && !has_asked(it));
        let waiting: BTreeSet<_> =
            self.brokers().filter(|it| is_online(it) && has_asked(it)).map(|it| it.broker_id).collect_tree();
        waiting.len() > 1
            && waiting.first() == Some(&broker)
            && self.stop_impact(broker).objections.values().flat_map(|it| &it.missing).all(has_failed)
    }

    fn stop_impact(&self, broker: BrokerId) -> StopImpact {
        let mut impact = StopImpact::default();
        // User topics make better examples than internal topics.
        let names = |is_internal| {
            self.partitions.topics_of(broker).filter(move |name| name.is_internal() == is_internal)
        };
        for topic in names(false).chain(names(true)).filter_map(|name| self.topic(name.as_str())) {
            let min_insync = ElectionRules::of(self, topic).min_insync;
            for partition in &topic.partitions {
                impact
                    .add(broker, (&topic.topic_name, partition), min_insync, |id| self.brokers.is_online(id));
            }
        }
        impact
    }
}
