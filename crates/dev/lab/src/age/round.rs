//! [`Rounds`]: the faults of the run. Each round is a drill with its own workloads and checks, so
//! that no history lasts longer than a few minutes.

use std::{
    rc::Rc,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use drill::{
    DEADLINE, Drill, DrillCluster, DrillError, DrillOptions, DrillRun, RecordLoad, create_topic,
    kafka_addresses, patient_client, report::Verdict, topics,
};
use local_cluster::{Member, wait_for};
use metadata_client::api;
use tokio::{
    sync::watch,
    time::{Instant, sleep_until, timeout},
};

use super::{
    churn::Churn,
    series::{Measure, Samples},
};
use crate::{
    CopyWorkload, GroupWorkload, JobQueueWorkload, KeyStoreWorkload,
    drills::{
        backups,
        soak::{self, FaultKind, FaultPlan},
    },
    rest_client::RestClient,
    steps::{shares, tiers},
};

/// The processes that are never killed.
pub(super) const SURVIVORS: [&str; 3] = ["broker-101", "broker-102", "metadata-1"];

/// The processes whose restart is measured.
const RESTARTED: [&str; 2] = ["broker-103", "metadata-3"];

/// Fault proxies cannot identify the peers of TLS connections, and a wrong clock suspends all
/// expiry. The drill `soak` has these faults.
const FAULTS: [FaultKind; 5] = [
    FaultKind::KillBroker,
    FaultKind::KillNode,
    FaultKind::PauseBroker,
    FaultKind::PauseNode,
    FaultKind::MovePartitions,
];

/// New faults start in one of this many parts of a round.
const FAULT_SHARE: u32 = 8;

/// The pause of the standard workloads. At this rate, the history of the metadata reaches its limit
/// in the first third of two hours.
const WORKLOAD_PAUSE: Duration = Duration::from_millis(80);

/// The time after which a round counts as hung.
const ROUND_TIMEOUT: Duration = Duration::from_mins(10);

/// How long a workload or a process may take to catch up while the churn continues.
const PATIENCE: Duration = Duration::from_mins(2);

/// The plan of one round.
#[derive(Debug, Clone, Copy)]
pub(super) struct Round {
    /// The minimum duration.
    pub(super) length: Duration,
    pub(super) seed: u64,
    /// Whether the workload topic moves to object storage. Otherwise, it is backed up and restored.
    pub(super) is_tiered: bool,
}

/// The state that all rounds share.
pub(super) struct Rounds {
    pub(super) churn: Arc<Churn>,
    pub(super) samples: Arc<Samples>,
    /// Publishes the process ids after restarts.
    pub(super) members: watch::Sender<Vec<Member>>,
}

impl Rounds {
    /// Runs a round. Afterwards all processes run, even if it has failed.
    ///
    /// # Errors
    /// Returns the violated guarantees, or the reason why the round has ended early.
    pub(super) async fn run(self: &Rc<Self>, cluster: &mut DrillCluster, round: Round) -> Result<(), String> {
        let rounds = Rc::clone(self);
        let end = Instant::now() + round.length;
        let drill = Drill::new("age", "", move |run, _| {
            let rounds = Rc::clone(&rounds);
            Box::pin(async move {
                let result = Box::pin(rounds.disturb(run, round)).await;
                // The final checks need all processes.
                let repaired = rounds.repair(run.cluster).await;
                sleep_until(end).await;
                rounds.churn.holds_topics.store(true, Ordering::Relaxed);
                result.and(repaired)
            })
        });
        let drill = drill.records(RecordLoad::LIGHT).workload_pause(WORKLOAD_PAUSE);
        let report = timeout(ROUND_TIMEOUT, drill.run(DrillOptions::times(1), cluster)).await;
        self.churn.holds_topics.store(false, Ordering::Relaxed);
        let repaired = self.repair(cluster).await;
        let report = report.map_err(|_| format!("no result within {} s", ROUND_TIMEOUT.as_secs()))?;
        let mut report = report.map_err(|error| error.to_string())?;
        if report.verdict == Verdict::Fail {
            report.checks.retain(|_, check| check.failed > 0);
            report.records.retain(|partition| !partition.verdict.is_pass());
            report.timings.clear();
            return Err(serde_json::to_string(&report).unwrap_or_default());
        }
        repaired.map_err(|error| error.to_string())
    }

    /// Injects faults under the workloads of all features, and checks their histories.
    async fn disturb(&self, run: &mut DrillRun<'_>, round: Round) -> Result<(), DrillError> {
        let brokers = run.cluster.broker_urls()?;
        let bootstrap = kafka_addresses(&run.observer).await?;
        let topic = run.record_topic().await?.topic_name.to_string();
        let partitions = run.record_partitions().len();
        run.records.iter_mut().for_each(|records| records.add_rest_writers(1, &brokers));
        if round.is_tiered {
            tiers::start_copying(run).await?;
        }
        let copy = format!("{topic}-copy");
        create_topic(&run.observer, brokers.len(), &copy).await?;
        let copies = CopyWorkload::start(bootstrap.clone(), &topic, &copy, partitions);
        let mut group = GroupWorkload::start(bootstrap, &topic, partitions);
        let keys = KeyStoreWorkload::start(run.cluster.members()?.into_iter().map(|it| it.url).collect());
        let jobs = JobQueueWorkload::start(brokers.clone(), &topic).await;
        let shares = shares::start_shares(run).await?;

        let duration = round.length / FAULT_SHARE;
        let plan = FaultPlan { kinds: &FAULTS, at_once: 2, longest: duration, survivors: &SURVIVORS };
        soak::inject_faults(run, &plan, duration, round.seed).await?;
        self.members.send_replace(run.cluster.members()?);
        group.change_members().await;

        shares::check_shares(run, shares).await?;
        let (copies, group, keys, jobs) = tokio::join!(
            Box::pin(copies.finish(PATIENCE)),
            Box::pin(group.finish(PATIENCE)),
            Box::pin(keys.finish(PATIENCE)),
            Box::pin(jobs.finish(PATIENCE, false)),
        );
        for (name, result) in [
            ("each record has exactly one copy, in order", copies),
            ("the consumer group keeps its guarantees", group),
            ("the key-value store keeps its guarantees", keys),
            ("the job queue keeps its guarantees", jobs),
        ] {
            run.check(name, result.is_ok(), || result.err().unwrap_or_default());
        }
        if !round.is_tiered {
            backups::back_up(run, 0).await?;
        }
        topics::delete(&patient_client(&run.observer), &copy).await?;
        let rest = RestClient::new(brokers, DEADLINE);
        rest.call(api::queues::delete(&topic)).await.map_err(DrillError::failed)?;
        self.measure_restarts(run).await
    }

    /// Measures the time from the start of a killed process until it is ready.
    async fn measure_restarts(&self, run: &mut DrillRun<'_>) -> Result<(), DrillError> {
        for member in run.cluster.members()?.iter().filter(|it| RESTARTED.contains(&it.name.as_str())) {
            run.cluster.kill(&member.name).await?;
            let begun = Instant::now();
            run.cluster.start(&member.name).await?;
            self.members.send_replace(run.cluster.members()?);
            let condition = format!("{} is ready", member.name);
            let ready = wait_for(&condition, PATIENCE, async || {
                api::readyz().send(run.observer.http(), &member.url).await
            });
            ready.await.map_err(DrillError::failed)?;
            self.samples.add(Measure::Restart, &member.name, begun.elapsed().as_secs_f64());
        }
        Ok(())
    }

    /// Resumes and starts all processes.
    async fn repair(&self, cluster: &mut DrillCluster) -> Result<(), DrillError> {
        let exited = cluster.take_exited();
        for member in cluster.members()? {
            match member.pid {
                Some(_) => cluster.resume(&member.name)?,
                None => cluster.start(&member.name).await?,
            }
        }
        self.members.send_replace(cluster.members()?);
        if exited.is_empty() {
            return Ok(());
        }
        Err(DrillError::failed(format!("processes have ended by themselves: {exited:?}")))
    }
}
