//! A long drill with three different random faults at a time in a single run.

use std::time::{Duration, Instant};

use common::{BrokerId, NodeId};
use drill::{BlockedTraffic, DrillCluster, DrillError, DrillRun, drills::random_kills::pause, progress};
use local_cluster::{Member, Role};

/// The faults of the drill `soak`.
const ALL_FAULTS: FaultPlan =
    FaultPlan { kinds: &FaultKind::ALL, at_once: 3, longest: Duration::MAX, survivors: &[] };

/// Maximum time between the starts of two faults, in milliseconds.
const PAUSE_MS_MAX: u64 = 1_500;

/// Durations of faults, in milliseconds: some are shorter and some longer than an election or a
/// broker's session.
const FAULT_MS: [u64; 6] = [300, 1_000, 2_000, 4_000, 8_000, 15_000];

/// The wall clock skews to apply.
const CLOCK_DIFFERENCES: [&str; 7] = ["+10s", "-10s", "+1h", "+1d", "-1d", "+400d", "-400d"];

/// Options of the drill `soak`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct SoakOptions {
    /// How long the drill keeps starting new faults.
    pub(crate) duration: Duration,
    /// Seed of the random faults.
    pub(crate) seed: u64,
}

impl Default for SoakOptions {
    fn default() -> Self {
        Self { duration: Duration::from_secs(30), seed: 0 }
    }
}

/// The faults from which each round chooses.
pub(crate) struct FaultPlan {
    pub(crate) kinds: &'static [FaultKind],
    /// Number of faults that overlap.
    pub(crate) at_once: usize,
    /// The maximum duration of a fault.
    pub(crate) longest: Duration,
    /// The processes that are never killed.
    pub(crate) survivors: &'static [&'static str],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FaultKind {
    KillBroker,
    KillNode,
    PauseBroker,
    PauseNode,
    BreakNetwork,
    ChangeClock,
    MovePartitions,
}

impl FaultKind {
    const ALL: [Self; 7] = [
        Self::KillBroker,
        Self::KillNode,
        Self::PauseBroker,
        Self::PauseNode,
        Self::BreakNetwork,
        Self::ChangeClock,
        Self::MovePartitions,
    ];

    /// Whether this kind can affect a process with this role.
    fn affects(self, role: Role) -> bool {
        match self {
            Self::KillBroker | Self::PauseBroker | Self::MovePartitions => role == Role::Broker,
            Self::KillNode | Self::PauseNode => role == Role::Metadata,
            Self::BreakNetwork | Self::ChangeClock => true,
        }
    }
}

/// A fault that is in effect.
struct ActiveFault {
    kind: FaultKind,
    victim: Member,
    ends: Instant,
}

pub(crate) async fn soak(run: &mut DrillRun<'_>, options: SoakOptions) -> Result<(), DrillError> {
    progress!("soak for {} s with --seed {}", options.duration.as_secs(), options.seed);
    inject_faults(run, &ALL_FAULTS, options.duration, options.seed).await
}

/// Injects rounds of overlapping faults until the duration has elapsed. After each round, records
/// must be acknowledged and read again in every partition.
pub(crate) async fn inject_faults(
    run: &mut DrillRun<'_>,
    plan: &FaultPlan,
    duration: Duration,
    seed: u64,
) -> Result<(), DrillError> {
    let mut random = fastrand::Rng::with_seed(seed);
    for broker in run.cluster.brokers()? {
        run.expect_offline(broker);
    }
    let partitions = run.record_partitions();
    let begun = Instant::now();
    let mut round = 0;
    while begun.elapsed() < duration {
        round += 1;
        let mut faults = start_faults(run, plan, &mut random, round).await?;
        faults.sort_by_key(|fault| fault.ends);
        for fault in faults {
            tokio::time::sleep_until(fault.ends.into()).await;
            end_fault(run.cluster, &fault).await?;
        }
        restart_exited(run).await?;
        let healed = Instant::now();
        let since = run.mark_records()?;
        let (written, _) = run.wait_for_records(&since, &partitions).await?;
        run.add_timing(
            "records are acknowledged again after a round of faults",
            written.duration_since(healed),
        );
    }
    run.cluster.wait_until_ready().await?;
    run.restore_brokers().await
}

/// Starts faults of different kinds on different processes.
async fn start_faults(
    run: &mut DrillRun<'_>,
    plan: &FaultPlan,
    random: &mut fastrand::Rng,
    round: usize,
) -> Result<Vec<ActiveFault>, DrillError> {
    let mut faults: Vec<ActiveFault> = Vec::new();
    for kind in random.choose_multiple(plan.kinds.iter().copied(), plan.at_once) {
        pause(random, PAUSE_MS_MAX).await;
        let is_kill = matches!(kind, FaultKind::KillBroker | FaultKind::KillNode);
        let is_free = |member: &Member| {
            kind.affects(member.role)
                && !(is_kill && plan.survivors.contains(&member.name.as_str()))
                && faults.iter().all(|fault| fault.victim.name != member.name)
        };
        let members: Vec<Member> = run.cluster.members()?.into_iter().filter(is_free).collect();
        let Some(victim) = random.choice(members) else { continue };
        let lasts = Duration::from_millis(random.choice(FAULT_MS).unwrap_or_default()).min(plan.longest);
        let detail = start_fault(run, kind, &victim, random).await?;
        progress!("round {round}: {kind:?} {} for {} ms {detail}", victim.name, lasts.as_millis());
        faults.push(ActiveFault { kind, victim, ends: Instant::now() + lasts });
    }
    Ok(faults)
}

/// Starts one fault. Returns a detail for the log.
async fn start_fault(
    run: &mut DrillRun<'_>,
    kind: FaultKind,
    victim: &Member,
    random: &mut fastrand::Rng,
) -> Result<&'static str, DrillError> {
    match kind {
        FaultKind::KillBroker | FaultKind::KillNode => run.cluster.kill(&victim.name).await?,
        FaultKind::PauseBroker | FaultKind::PauseNode => run.cluster.pause(&victim.name)?,
        FaultKind::BreakNetwork => return break_network(run.cluster, victim, random),
        FaultKind::ChangeClock => {
            let difference = random.choice(CLOCK_DIFFERENCES).unwrap_or("+0");
            run.cluster.set_clock(&victim.name, difference)?;
            return Ok(difference);
        }
        // Without a controller, the move is refused. The drill continues without it.
        FaultKind::MovePartitions => return Ok(run.move_records(random).await.map_or("(refused)", |()| "")),
    }
    Ok("")
}

fn break_network(
    cluster: &DrillCluster,
    victim: &Member,
    random: &mut fastrand::Rng,
) -> Result<&'static str, DrillError> {
    if victim.role == Role::Metadata {
        return cluster.disconnect_node(NodeId(victim.id)).map(|()| "from the other nodes");
    }
    let broker = BrokerId(i32::try_from(victim.id).unwrap_or_default());
    match random.u8(0..4) {
        0 => cluster.disconnect_from_controllers(broker).map(|()| "from the controllers"),
        1 => cluster.block_peers(broker, BlockedTraffic::Both).map(|()| "from the other brokers"),
        2 => cluster.block_peers(broker, BlockedTraffic::Outgoing).map(|()| "to the other brokers"),
        _ => {
            cluster.block_peers(broker, BlockedTraffic::Incoming).map(|()| "from the other brokers, incoming")
        }
    }
}

async fn end_fault(cluster: &mut DrillCluster, fault: &ActiveFault) -> Result<(), DrillError> {
    let name = &fault.victim.name;
    match fault.kind {
        FaultKind::KillBroker | FaultKind::KillNode => cluster.start(name).await,
        FaultKind::PauseBroker | FaultKind::PauseNode => cluster.resume(name),
        // A round has at most one fault of each kind.
        FaultKind::BreakNetwork => {
            cluster.heal();
            Ok(())
        }
        FaultKind::ChangeClock => cluster.set_clock(name, "+0"),
        FaultKind::MovePartitions => Ok(()),
    }
}

/// Restarts processes that exited unexpectedly. A fault elsewhere, a broken network or a skewed
/// clock must never cause an exit.
async fn restart_exited(run: &mut DrillRun<'_>) -> Result<(), DrillError> {
    let exited = run.cluster.take_exited();
    run.check("no process ends by itself", exited.is_empty(), || format!("{exited:?}"));
    for (name, _) in exited {
        run.cluster.start(&name).await?;
    }
    Ok(())
}
