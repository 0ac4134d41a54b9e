//! [`Plan`]: everything that happens to a cluster in one run.

use std::{collections::BTreeSet, fmt, ops::RangeInclusive};

use common::FaultPoint;
use fastrand::Rng;
use serde::{Deserialize, Serialize};

use crate::{
    faults::{FAULTS, Fault, MakeFault, PlannedFault, TRIGGERED_FAULTS, duration, sample_fault},
    features::Feature,
    triggers::{Trigger, TriggeredFault},
};

/// The default session timeout of brokers.
pub(crate) const SESSION_MS: u64 = 3_000;

/// The duration of the fault phase.
const DURATION_MS: u64 = 20_000;

/// A run's options and faults. The seed determines the plan, but a plan can be edited without
/// affecting the run's other random numbers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Plan {
    /// The random seed for the network, the processes and their scheduling order.
    pub(crate) seed: u64,
    /// The number of metadata nodes. Their ids start at 1.
    pub(crate) nodes: u16,
    /// The number of brokers, 0, 3 or 4. Their ids start at 101.
    pub(crate) brokers: u16,
    /// Whether records are also written over REST. Requires brokers.
    pub(crate) rest: bool,
    /// Whether groups read and copy the records. Requires brokers.
    pub(crate) groups: bool,
    /// Whether most changes of the consumer group restart a static member during a rebalance.
    #[serde(default)]
    pub(crate) rolling_update: bool,
    /// Whether a share group reads the records over REST. Requires brokers.
    pub(crate) share_group: bool,
    /// Whether clients use the key-value store.
    #[serde(default)]
    pub(crate) keys: bool,
    /// Whether clients use a job queue. Requires brokers.
    #[serde(default)]
    pub(crate) jobs: bool,
    /// The workloads that remove, copy or hold back records.
    #[serde(default)]
    pub(crate) features: BTreeSet<Feature>,
    /// Whether a client moves replicas and leaders, and removes brokers.
    #[serde(default)]
    pub(crate) operator: bool,
    /// The metadata node that a client replaces with a [new one](Self::spare_node).
    #[serde(default)]
    pub(crate) replaced_node: Option<u16>,
    /// Whether a client sends requests that impersonate servers.
    pub(crate) intruder: bool,
    /// The number of clients that write.
    pub(crate) writers: u16,
    /// The number of clients that read.
    pub(crate) readers: u16,
    /// The longest pause between a client's requests.
    pub(crate) pause_ms: u64,
    /// The pause between a producer's records to the same partition.
    pub(crate) record_pause_ms: u64,
    /// The duration of the fault phase. Afterwards, everything is repaired.
    pub(crate) duration_ms: u64,
    /// The minimum and maximum network latency.
    pub(crate) latency_ms: (u64, u64),
    /// The longest time until a process notices that a socket is ready.
    pub(crate) wakeup_delay_ms: u64,
    /// The duration of a database commit.
    pub(crate) commit_ms: u64,
    /// The number of log entries between two snapshots.
    pub(crate) snapshot_entries: u64,
    /// The broker session timeout. A broker that sends no heartbeat for this long becomes OFFLINE.
    pub(crate) session_ms: u64,
    /// The maximum time that a follower can lag before it is removed from the ISR.
    pub(crate) replica_lag_ms: u64,
    /// The interval at which partitions return to their preferred leaders.
    pub(crate) leader_rebalance_ms: u64,
    /// The number of fetch sessions that a broker keeps.
    pub(crate) fetch_sessions: u32,
    /// The age at which logs start a new segment, if they do so during the run. Brokers then also
    /// compact their internal topics.
    #[serde(default)]
    pub(crate) segment_ms: Option<u64>,
    /// The normally rare events that this run triggers often.
    pub(crate) fault_points: Vec<FaultPoint>,
    /// The faults in chronological order.
    pub(crate) faults: Vec<PlannedFault>,
    /// The faults that are triggered by an event.
    pub(crate) triggered_faults: Vec<TriggeredFault>,
}

/// The servers and clients of a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PlanKind {
    Metadata,
    Records,
    Groups,
}

impl fmt::Display for PlanKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Metadata => "no brokers",
            Self::Records => "brokers without groups",
            Self::Groups => "brokers with groups or jobs",
        })
    }
}

impl Plan {
    pub(crate) fn kind(&self) -> PlanKind {
        match self {
            Self { brokers: 0, .. } => PlanKind::Metadata,
            Self { groups: false, share_group: false, jobs: false, .. } => PlanKind::Records,
            _ => PlanKind::Groups,
        }
    }

    /// Returns the id of the metadata node that joins during the run.
    pub(crate) fn spare_node(&self) -> Option<u16> {
        self.replaced_node.map(|_| self.nodes + 1)
    }

    /// Returns the ids of the metadata nodes at the end of the run.
    pub(crate) fn final_nodes(&self) -> impl Iterator<Item = u16> {
        (1..=self.nodes).filter(|id| Some(*id) != self.replaced_node).chain(self.spare_node())
    }

    pub(crate) fn broker_ids(&self) -> RangeInclusive<u16> {
        101..=self.brokers.saturating_add(100)
    }

    /// Returns the brokers that must stay ONLINE: neither they nor their connections have a fault.
    pub(crate) fn steady_brokers(&self) -> impl Iterator<Item = u16> {
        let mut faults_of_nodes = self.faults.iter().filter(|planned| planned.server <= self.nodes);
        let are_sessions_kept = faults_of_nodes.all(|planned| planned.fault.keeps_sessions())
            && self.triggered_faults.is_empty()
            && !self.operator
            && self.replaced_node.is_none()
            && self.session_ms >= SESSION_MS;
        let faults = &self.faults;
        let has_fault =
            move |id: u16| faults.iter().any(|planned| planned.server == id && !planned.fault.is_of_store());
        self.broker_ids().filter(move |id| are_sessions_kept && !has_fault(*id))
    }

    /// Whether a broker's disk, or a part of it, can be restored from an older copy.
    pub(crate) fn restores_disk(&self, broker: u16) -> bool {
        let mut faults = self.faults.iter().filter(|planned| planned.server == broker);
        faults.any(|planned| matches!(planned.fault, Fault::OldDisk { .. } | Fault::AlterFiles(_)))
    }

    /// Whether a broker loses power, and with it the data that was not synced.
    pub(crate) fn cuts_power_of_broker(&self) -> bool {
        self.faults_of_brokers().any(|fault| matches!(fault, Fault::PowerCut { .. }))
    }

    /// Whether the responses of a broker do not reach the clients for a while.
    pub(crate) fn holds_responses_of_broker(&self) -> bool {
        self.faults_of_brokers().any(|fault| matches!(fault, Fault::HoldResponses { .. }))
    }

    /// Whether records on the disk of a broker are damaged.
    pub(crate) fn has_bit_rot(&self) -> bool {
        self.faults_of_brokers().any(Fault::is_bit_rot)
    }

    /// Whether the newest records of a broker are damaged just before all brokers lose power.
    pub(crate) fn has_bit_rot_at_end(&self) -> bool {
        self.faults_of_brokers().any(|fault| fault == Fault::BitRotAtEnd)
    }

    fn faults_of_brokers(&self) -> impl Iterator<Item = Fault> {
        self.faults.iter().filter(|planned| planned.server > self.nodes).map(|planned| planned.fault)
    }

    /// Whether the wall clock of a server can jump.
    pub(crate) fn has_wrong_clocks(&self) -> bool {
        let planned = self.faults.iter().map(|planned| planned.fault);
        let triggered = self.triggered_faults.iter().map(|triggered| triggered.fault);
        planned.chain(triggered).any(|fault| matches!(fault, Fault::MoveClock { .. }))
    }

    /// Expands a seed into a plan.
    pub(crate) fn from_seed(seed: u64) -> Self {
        let random = &mut stream(seed, 1);
        let operator = stream(seed, 7).u8(0..3) == 0;
        // Replicas can only move if there are more brokers than replicas.
        let brokers = random.choice([0, if operator { 4 } else { 3 }]).unwrap_or(0);
        let nodes = if brokers == 0 && random.u8(0..3) == 0 { 5 } else { 3 };
        let fastest_ms = random.u64(1..=3);
        // A snapshot contains all recent requests. With fast clients, frequent snapshots would
        // dominate the run time.
        let fast = (1, 500);
        let medium = (20, 100);
        let slow = (200, 20);
        // Each request adds to the run time. Many short runs find more bugs than a few long ones.
        let loads = if brokers > 0 { vec![slow] } else { vec![fast, medium, medium, slow, slow, slow] };
        let (pause_ms, few_entries) = random.choice(loads).unwrap_or(slow);
        let mut plan = Self {
            seed,
            nodes,
            brokers,
            rest: brokers > 0 && random.u8(0..3) == 0,
            groups: brokers > 0 && random.u8(0..3) == 0,
            rolling_update: false,
            share_group: brokers > 0 && random.u8(0..4) == 0,
            // Separate sequences leave the rest of each plan as it is.
            keys: stream(seed, 5).u8(0..3) == 0,
            jobs: brokers > 0 && stream(seed, 6).u8(0..4) == 0,
            features: BTreeSet::new(),
            operator,
            replaced_node: stream(seed, 9).choice(1..=nodes).filter(|_| stream(seed, 10).u8(0..6) == 0),
            intruder: random.u8(0..4) == 0,
            writers: random.u16(1..=if brokers > 0 { 2 } else { 6 }),
            readers: random.u16(1..=if brokers > 0 { 1 } else { 3 }),
            pause_ms,
            // With frequent records, producers have more unfinished batches, but runs take longer.
            record_pause_ms: random.choice([10, 50, 50, 200]).unwrap_or(10),
            duration_ms: DURATION_MS,
            latency_ms: (fastest_ms, fastest_ms + random.u64(0..=10)),
            wakeup_delay_ms: random.choice([0, 2, 10]).unwrap_or(0),
            commit_ms: random.u64(0..=10),
            snapshot_entries: random.choice([few_entries, 2_000, 50_000]).unwrap_or(few_entries),
            session_ms: SESSION_MS,
            replica_lag_ms: random.choice([500, 2_000, 30_000]).unwrap_or(2_000),
            leader_rebalance_ms: random.choice([1_000, 30_000]).unwrap_or(30_000),
            fetch_sessions: random.choice([1, 1_000]).unwrap_or(1_000),
            segment_ms: stream(seed, 8).choice([None, None, Some(300), Some(2_000)]).flatten(),
            fault_points: FaultPoint::ALL.into_iter().filter(|_| random.u8(0..4) == 0).collect(),
            faults: Vec::new(),
            triggered_faults: Vec::new(),
        };
        plan.add_faults(random);
        if brokers > 0 {
            plan.add_features();
        }
        plan.add_database_faults();
        if plan.has(Feature::AlteredFiles) {
            plan.add_altered_files();
        }
        if brokers > 0 {
            plan.add_gray_failures();
        }
        plan
    }

    /// In some plans, adds a series of database faults. Each affects one node, or all nodes as if
    /// they shared a server.
    fn add_database_faults(&mut self) {
        let random = &mut stream(self.seed, 68);
        if random.u8(0..4) > 0 || self.steady_brokers().next().is_some() {
            return;
        }
        let mut at_ms = random.u64(5_000..8_000);
        while at_ms < self.duration_ms {
            let node = random.u16(1..=self.nodes);
            let nodes = if random.bool() { node..=node } else { 1..=self.nodes };
            let longest_ms = if random.u8(0..6) == 0 { 15_000 } else { 3_000 };
            let for_ms = random.u64(10..=longest_ms).min(self.duration_ms - 1 - at_ms);
            let mut add = |at_ms, fault| {
                self.faults.extend(nodes.clone().map(|server| PlannedFault { at_ms, server, fault }));
            };
            match random.u8(0..7) {
                // Only some of these interrupt a commit.
                0 => (0..8).for_each(|_| add(at_ms + random.u64(0..=for_ms), Fault::ResetDatabaseConnection)),
                1 => add(at_ms, Fault::LostDatabase { for_ms }),
                2 => add(at_ms, Fault::HungDatabase { for_ms }),
                3 => add(at_ms, Fault::ReadOnlyDatabase { for_ms }),
                4 => add(at_ms, Fault::LostStandby { for_ms }),
                _ => {
                    add(at_ms, Fault::LostStandby { for_ms });
                    add(at_ms + for_ms, Fault::DatabaseFailover);
                }
            }
            at_ms += for_ms + random.u64(1..=3_000);
        }
        self.faults.sort_by_key(|planned| planned.at_ms);
    }

    /// Adds faults of only a few kinds. With every kind in each run, the cluster would never be
    /// stable for long enough to hit bugs that need a quiet period.
    fn add_faults(&mut self, random: &mut Rng) {
        let servers: Vec<u16> = (1..=self.nodes).chain(self.broker_ids()).collect();
        let servers = servers.as_slice();
        // In some runs, only metadata nodes have faults, and all brokers must stay ONLINE.
        let are_brokers_steady = self.brokers > 0 && random.u8(0..4) == 0;
        let brokers: Vec<u16> = self.broker_ids().filter(|_| !are_brokers_steady).collect();
        let possible =
            self.applicable(FAULTS).filter(|make| !are_brokers_steady || sample_fault(make).keeps_sessions());
        let kinds = random.usize(1..=5);
        let kinds = random.choose_multiple(possible, kinds);
        // If all faults affect metadata nodes, frequent faults would prevent any election from
        // completing.
        let shortest_pause_ms = if are_brokers_steady { 500 } else { 100 };
        let pause_ms = random.choice([shortest_pause_ms, 1_000, 4_000]).unwrap_or(1_000);
        // Give the cluster time to elect a leader.
        let mut at_ms = 2_000 + random.u64(0..=pause_ms);
        while at_ms < self.duration_ms {
            if let Some(make) = random.choice(&kinds) {
                let fault = make(random, servers);
                let broker = random.choice(&brokers).copied();
                let broker =
                    broker.filter(|_| fault.is_of_logs() || (!fault.is_of_database() && random.bool()));
                let server = broker.unwrap_or_else(|| random.u16(1..=self.nodes));
                self.faults.push(PlannedFault { at_ms, server, fault });
            }
            at_ms += random.u64(1..=2 * pause_ms);
        }
        if !are_brokers_steady && random.u8(0..4) == 0 {
            self.cut_power_of_all(random, servers);
        }
        if !are_brokers_steady && random.u8(0..4) == 0 {
            // Start late: until the leader has recorded the first database, it would accept another
            // one.
            let at_ms = random.u64(5_000..self.duration_ms);
            let fault = Fault::EmptyDatabase { for_ms: duration(random, 100..=5_000) };
            self.faults.push(PlannedFault { at_ms, server: random.u16(1..=self.nodes), fault });
        }
        if random.u8(0..4) == 0 {
            self.add_silent_handovers(random, &brokers);
        }
        self.lose_data_of_one_broker(random, &brokers);
        self.faults.sort_by_key(|planned| planned.at_ms);
        if !are_brokers_steady {
            // With short sessions, more faults last long enough to change the leaders.
            self.session_ms = random.choice([600, 1_200, SESSION_MS]).unwrap_or(SESSION_MS);
            self.add_triggered_faults(random, servers);
            self.add_rolling_update(servers);
        }
    }

    /// In half of the plans with groups, restarts static members while their coordinator fails.
    /// The faults have no delay, so that the new generation does not reach the other replicas.
    fn add_rolling_update(&mut self, servers: &[u16]) {
        let random = &mut stream(self.seed, 60);
        self.rolling_update = self.groups && random.bool();
        if !self.rolling_update {
            return;
        }
        for _ in 0..random.u8(2..=4) {
            let Some(make) = random.choice(TRIGGERED_FAULTS) else { return };
            let from_ms = random.u64(6_000..self.duration_ms);
            let trigger = Trigger::GenerationWritten;
            let fault = make(random, servers);
            self.triggered_faults.push(TriggeredFault { from_ms, trigger, delay_ms: 0, fault });
        }
    }

    /// In most plans, adds faults that are triggered by one or two kinds of events.
    fn add_triggered_faults(&mut self, random: &mut Rng, servers: &[u16]) {
        let is_possible = |trigger: &Trigger| match trigger {
            Trigger::ControllerElected | Trigger::SnapshotInstalled => self.brokers == 0,
            Trigger::RoleChanged | Trigger::IsrChanged => self.brokers > 0 && !self.groups,
            Trigger::CoordinatorLoaded | Trigger::GenerationWritten => self.groups,
        };
        let faults: Vec<MakeFault> = self.applicable(TRIGGERED_FAULTS).collect();
        let kinds = random.choice([0, 1, 1, 2]).unwrap_or(0);
        for trigger in random.choose_multiple(Trigger::ALL.into_iter().filter(is_possible), kinds) {
            for _ in 0..random.u8(1..=6) {
                let Some(make) = random.choice(&faults) else { return };
                let from_ms = random.u64(3_000..self.duration_ms);
                let delay_ms = if random.bool() { 0 } else { duration(random, 1..=60) };
                let fault = make(random, servers);
                self.triggered_faults.push(TriggeredFault { from_ms, trigger, delay_ms, fault });
            }
        }
    }

    /// In some plans, replaces or damages the disk of one broker. A second broker could hold the
    /// last copy of a record.
    fn lose_data_of_one_broker(&mut self, random: &mut Rng, brokers: &[u16]) {
        let Some(server) = random.choice(brokers).copied() else { return };
        let end_ms = self.duration_ms;
        let for_ms = duration(random, 1..=3_000);
        let mut add = |at_ms, fault| self.faults.push(PlannedFault { at_ms, server, fault });
        match random.u8(0..8) {
            0 | 1 | 6 | 7 if stream(self.seed, 70).u8(0..3) > 0 => {
                self.features.insert(Feature::AlteredFiles);
            }
            0 => add(random.u64(2_000..end_ms), Fault::LostDisk { for_ms }),
            1 => add(random.u64(2_000..end_ms), Fault::OldDisk { for_ms }),
            2 | 3 => {
                (0..random.u8(1..=10)).for_each(|_| add(random.u64(7_000..end_ms), Fault::BitRot));
                // A broker asks for a restart if a reopened log lacks acknowledged records.
                add(end_ms - 1, Fault::Restart);
            }
            4 | 5 => self.cut_power_after_bit_rot(server, brokers),
            _ => {}
        }
    }

    /// Damages the newest records of a broker, and cuts the power of all brokers. The damaged one
    /// may crash again soon after its recovery.
    fn cut_power_after_bit_rot(&mut self, damaged: u16, brokers: &[u16]) {
        let random = &mut stream(self.seed, 35);
        let at_ms = random.u64(5_000..self.duration_ms - 6_000);
        let mut add = |at_ms, server, fault| self.faults.push(PlannedFault { at_ms, server, fault });
        add(at_ms, damaged, Fault::BitRotAtEnd);
        // The first replica to return leaves the ISR, and the second one is elected. In half of the
        // plans, that is the damaged one.
        let intact: Vec<u16> = brokers.iter().copied().filter(|id| *id != damaged).collect();
        let first = random.choice(intact).filter(|_| random.bool());
        for &server in brokers {
            let for_ms = random.u64(match first {
                None => 100..=4_000,
                Some(first) if server == first => 100..=300,
                Some(_) if server == damaged => 500..=1_500,
                Some(_) => 2_000..=4_000,
            });
            add(at_ms, server, Fault::PowerCut { for_ms });
            if server == damaged && random.bool() {
                add(at_ms + for_ms + duration(random, 1..=1_500), server, Fault::PowerCut { for_ms: 100 });
            }
        }
    }

    /// Returns the faults that the servers of this plan can have.
    fn applicable(&self, faults: &'static [MakeFault]) -> impl Iterator<Item = MakeFault> + use<> {
        let has_logs = self.brokers > 0;
        faults.iter().copied().filter(move |make| has_logs || !sample_fault(make).is_of_logs())
    }

    /// Stops brokers whose responses are held back. The requests have taken effect, but the clients
    /// time out and repeat them at the next leader.
    fn add_silent_handovers(&mut self, random: &mut Rng, brokers: &[u16]) {
        for _ in 0..random.u8(1..=4) {
            let Some(server) = random.choice(brokers).copied() else { return };
            let at_ms = random.u64(3_000..self.duration_ms - 1_000);
            let hold = Fault::HoldResponses { for_ms: random.u64(500..=2_000) };
            let end = if random.bool() { Fault::Restart } else { Fault::Crash { for_ms: 500 } };
            self.faults.push(PlannedFault { at_ms, server, fault: hold });
            self.faults.push(PlannedFault { at_ms: at_ms + random.u64(20..=400), server, fault: end });
        }
    }

    /// Adds a simultaneous power failure on these servers. Since it hits all replicas, only synced
    /// data survives.
    fn cut_power_of_all(&mut self, random: &mut Rng, servers: &[u16]) {
        let at_ms = random.u64(5_000..self.duration_ms);
        for server in servers {
            let fault = Fault::PowerCut { for_ms: duration(random, 100..=3_000) };
            self.faults.push(PlannedFault { at_ms, server: *server, fault });
        }
    }
}

/// Returns the longest period before `end_ms` in which none of these faults is active.
pub(crate) fn longest_calm_ms(faults: &[PlannedFault], end_ms: u64) -> u64 {
    let mut longest_ms = 0;
    let mut calm_from_ms = 0;
    let disturbs =
        |planned: &&PlannedFault| !planned.fault.is_of_store() && planned.fault != Fault::CopyFiles;
    for PlannedFault { at_ms, fault, .. } in faults.iter().filter(disturbs) {
        longest_ms = longest_ms.max(at_ms.saturating_sub(calm_from_ms));
        calm_from_ms = calm_from_ms.max(at_ms.saturating_add(fault.duration_ms()));
    }
    longest_ms.max(end_ms.saturating_sub(calm_from_ms))
}

/// Returns one of the independent random number streams that are derived from a seed.
pub(crate) fn stream(seed: u64, number: u64) -> Rng {
    (0..number).fold(Rng::with_seed(seed), |mut previous, _| Rng::with_seed(previous.u64(..)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_determine_plans_and_plans_can_be_stored() {
        for seed in 0..200 {
            let plan = Plan::from_seed(seed);
            assert_eq!(plan, Plan::from_seed(seed));
            assert!(!plan.faults.is_empty(), "{plan:?}");
            assert!(plan.faults.is_sorted_by_key(|fault| fault.at_ms));
            let json = serde_json::to_string(&plan).unwrap();
            assert_eq!(serde_json::from_str::<Plan>(&json).unwrap(), plan);
        }
    }

    #[test]
    fn keys_are_used_with_and_without_brokers_and_wrong_clocks() {
        let plans = (0..500).map(Plan::from_seed).filter(|plan| plan.keys);
        let kinds: BTreeSet<_> = plans.map(|plan| (plan.brokers > 0, plan.has_wrong_clocks())).collect();
        assert_eq!(kinds.len(), 4, "{kinds:?}");
    }

    #[test]
    fn many_plans_damage_closed_segments_but_only_on_one_broker() {
        let plans: Vec<_> =
            (0..2_000).map(Plan::from_seed).filter(|it| it.has(Feature::SegmentRot)).collect();
        assert!(plans.len() >= 100, "{}", plans.len());
        for plan in plans {
            let is_loss =
                |it: Fault| it.is_bit_rot() || matches!(it, Fault::LostDisk { .. } | Fault::OldDisk { .. });
            let losses = plan.faults.iter().filter(|planned| is_loss(planned.fault));
            assert_eq!(losses.map(|planned| planned.server).collect::<BTreeSet<_>>().len(), 1);
        }
    }

    #[test]
    fn plans_with_jobs_have_brokers() {
        let plans: Vec<Plan> = (0..500).map(Plan::from_seed).filter(|plan| plan.jobs).collect();
        assert!(plans.iter().any(|plan| !plan.has_wrong_clocks()));
        assert!(plans.iter().all(|plan| plan.brokers > 0));
    }

    #[test]
    fn brokers_without_faults_are_steady() {
        let fault = |at_ms, server, fault| PlannedFault { at_ms, server, fault };
        let steady = |faults: &[PlannedFault]| {
            let plan = Plan { session_ms: SESSION_MS, triggered_faults: Vec::new(), ..Plan::from_seed(1) };
            let plan = Plan {
                nodes: 3,
                brokers: 3,
                operator: false,
                replaced_node: None,
                faults: faults.to_vec(),
                ..plan
            };
            plan.steady_brokers().collect::<Vec<_>>()
        };
        let crash = Fault::Crash { for_ms: 10 };
        let pause = Fault::Pause { for_ms: 10 };
        assert_eq!(steady(&[fault(2_000, 1, crash)]), [101, 102, 103]);
        assert_eq!(steady(&[fault(2_000, 1, crash), fault(3_000, 102, pause)]), [101, 103]);
        assert!(steady(&[fault(2_000, 1, pause)]).is_empty());
    }

    #[test]
    fn some_plans_let_all_brokers_stay_online() {
        let plans: Vec<Plan> = (0..2_000).map(Plan::from_seed).filter(|plan| plan.brokers > 0).collect();
        let steady = plans.iter().filter(|plan| plan.steady_brokers().count() == 3).count();
        assert!(steady * 10 > plans.len(), "{steady} of {}", plans.len());
    }

    #[test]
    fn the_longest_calm_is_between_two_faults_or_before_the_repair() {
        let crash = |at_ms, for_ms| PlannedFault { at_ms, server: 1, fault: Fault::Crash { for_ms } };
        let calm = |faults: &[PlannedFault]| longest_calm_ms(faults, 20_000);
        assert_eq!(calm(&[]), 20_000);
        assert_eq!(calm(&[crash(2_000, 5_000), crash(3_000, 100), crash(16_000, 1_000)]), 9_000);
        assert_eq!(calm(&[crash(2_000, 1_000), crash(5_000, 9_000)]), 6_000);
    }

    #[test]
    fn streams_are_independent() {
        let first = |number| stream(1, number).u64(..);
        assert_ne!(first(0), first(1));
        assert_ne!(first(1), first(2));
    }
}
