//! All drills: names, descriptions and requirements.

use std::time::Duration;

use clap::ValueEnum;
use futures_util::future::LocalBoxFuture;
use local_cluster::{BrokerTimings, ClusterSpec};

use crate::{
    cluster::{BlockedTraffic, DrillCluster},
    drills::{
        backups, brokers, controller, cut_over, exactly_once, jobs, network,
        noisy_neighbor::{self, NeighborOptions},
        partition_leaders, quorum, random_kills,
        rebalance_storm::{self, StormOptions},
        rolling_restart, share_group,
        soak::{self, SoakOptions},
        tiers,
        upgrade::{self, UpgradeOptions},
    },
    error::DrillError,
    object_store::ObjectStore,
    progress,
    records::{history::PartitionVerdict, workload::RecordLoad},
    report::{RecordsReport, Report, Timing, Verdict},
    run::{DrillRun, Observations},
};

/// A setting for drills that wait until disconnected brokers have left the ISRs.
const SHORT_LAG: &str = "replica.lag.time.max.ms=3000";

/// A setting for drills with object storage, so that brokers copy records often.
const SHORT_CHECK_INTERVAL: &str = "log.retention.check.interval.ms=500";

/// A drill. The variant comments are the descriptions that `dmq drill list` prints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Drill {
    /// Kill the controller; another node must take over
    KillController,
    /// Pause the controller until another node takes over; after it resumes, it must refuse all
    /// writes
    PauseController,
    /// Stop the controller with SIGTERM; it must transfer leadership first
    StopController,
    /// Kill the controller and restart it immediately; it must not lead without a new election
    RestartOldController,
    /// Disconnect the controller from the other nodes, but not from clients (temporary clusters
    /// only)
    PartitionController,
    /// Kill a broker; it must become OFFLINE, and its partitions must get new leaders
    KillBroker,
    /// Kill a broker that leads partitions; no acknowledged record may be lost
    KillPartitionLeader,
    /// Pause a broker that leads partitions until other brokers take over; its pending writes must
    /// not be acknowledged
    PausePartitionLeader,
    /// Disconnect a broker that leads partitions from the controllers, but not from clients
    /// (temporary clusters only)
    PartitionBroker,
    /// Disconnect a broker that leads partitions from the other brokers, but not from controllers
    /// and clients (temporary clusters only)
    PartitionBrokerFromPeers,
    /// Block everything that a broker sends to other brokers (temporary clusters only)
    MuteBroker,
    /// Block everything that other brokers send to a broker (temporary clusters only)
    DeafenBroker,
    /// Disconnect a broker that leads partitions from the other brokers and the controllers, but
    /// not from clients (temporary clusters only)
    IsolateBroker,
    /// Kill all brokers at once and restart them; all acknowledged records must be on disk
    KillAllBrokers,
    /// Kill random brokers at random moments, `--times` times in one run; then kill all at once
    KillRandomBrokers,
    /// Kill random brokers while partitions move between brokers (at least four brokers)
    KillWhileMoving,
    /// Start, stop and crash members of consumer groups (`--churns`) while brokers are killed
    /// (`--kills`) (temporary clusters only)
    RebalanceStorm,
    /// Copy records in transactions while brokers are killed, paused and disconnected, `--times`
    /// times in one run; each record must be copied exactly once, in order (temporary clusters
    /// only)
    ExactlyOnce,
    /// Kill, pause and restart brokers while workers of a share group accept, return and reject
    /// records, `--times` times in one run; each record must be finished once
    ShareGroup,
    /// Kill brokers while jobs are enqueued and finished, `--times` times in one run; no job may be
    /// lost, and no finished job may run again
    Jobs,
    /// Kill brokers while they copy records to object storage, `--times` times in one run; no
    /// record may be lost, and no unpublished object may remain (temporary clusters only)
    KillUploader,
    /// Make the object store unavailable; clients must continue, and no record may be deleted
    /// before it is copied (temporary clusters only)
    StoreOutage,
    /// Delete the disks of brokers, `--times` times in one run; they must recover all records from
    /// other brokers and the object store (temporary clusters only)
    DiskLost,
    /// Kill brokers during backups, `--times` times in one run; then restore a complete backup and
    /// compare all records
    BackupUnderLoad,
    /// Restore a backup `--times` times while brokers are killed, and compare all records
    RestoreAndCompare,
    /// Mirror records to another cluster, write to it, and switch back; no record may be lost,
    /// duplicated or changed (temporary clusters only)
    CutOverAndBack,
    /// Three random faults at a time for `--seconds`: kills, pauses, broken networks, wrong
    /// clocks, moves (temporary clusters only)
    Soak,
    /// One user sends the worst requests and fills all pools for `--seconds`; another user must not
    /// notice (temporary clusters only)
    NoisyNeighbor,
    /// Kill a majority of the nodes, but not the controller; writes must fail clearly, reads must
    /// continue
    QuorumLoss,
    /// Kill a majority of the nodes, including the controller, and restart them
    QuorumRestore,
    /// Kill as many metadata nodes as the quorum tolerates, including the controller (two of five
    /// with `--nodes 5`)
    KillMinority,
    /// Kill all metadata nodes and restart them; all acknowledged writes must be on disk
    KillAllNodes,
    /// Pause a metadata node that is not the controller; writes must not wait for it
    PauseFollower,
    /// Stop and start every process in turn
    RollingRestart,
    /// Start a cluster on an earlier release (`--old`), upgrade one process at a time, and raise
    /// the feature level (temporary clusters only)
    Upgrade,
}

/// The options that control the length and load of a drill.
#[derive(Debug, Clone, Copy)]
pub struct DrillOptions {
    /// Number of runs, or of faults if the drill is one long run.
    pub times: usize,
    /// Pause between two writes of a client; `None` for the default of each workload.
    pub pause: Option<Duration>,
    /// Options of [`Drill::RebalanceStorm`].
    pub storm: StormOptions,
    pub soak: SoakOptions,
    /// Options of [`Drill::NoisyNeighbor`].
    pub neighbor: NeighborOptions,
    pub upgrade: UpgradeOptions,
    /// Whether the progress messages include the records of each outage, as lines of JSON.
    pub shows_outages: bool,
}

impl DrillOptions {
    /// Returns options for this number of runs, with defaults for everything else.
    pub fn times(times: usize) -> Self {
        let (storm, soak, upgrade) =
            (StormOptions::default(), SoakOptions::default(), UpgradeOptions::default());
        Self {
            times,
            pause: None,
            storm,
            soak,
            neighbor: NeighborOptions::default(),
            upgrade,
            shows_outages: false,
        }
    }
}

impl Drill {
    /// Its name on the command line.
    pub fn name(self) -> String {
        self.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
    }

    pub fn description(self) -> String {
        let value = self.to_possible_value();
        value.and_then(|value| value.get_help().map(ToString::to_string)).unwrap_or_default()
    }

    /// Whether it can only run on a temporary cluster.
    pub fn needs_temporary_cluster(self) -> bool {
        self.needs_fault_proxies()
            || self.needs_object_storage()
            || matches!(
                self,
                Self::RebalanceStorm | Self::Upgrade | Self::CutOverAndBack | Self::NoisyNeighbor
            )
    }

    /// Whether brokers copy records to object storage.
    pub fn needs_object_storage(self) -> bool {
        matches!(self, Self::KillUploader | Self::StoreOutage | Self::DiskLost)
    }

    /// Adds everything that the drill requires to a temporary cluster's specification.
    pub fn configure(self, spec: &mut ClusterSpec) {
        spec.fault_proxies = self.needs_fault_proxies();
        spec.skewed_clocks = self.needs_skewed_clocks();
        spec.settings = self.broker_settings();
        spec.broker = self.broker_timings();
        if self == Self::NoisyNeighbor {
            noisy_neighbor::configure(spec);
        }
        if self.needs_object_storage() {
            let address = ObjectStore::of_cluster(&spec.directory).address();
            spec.settings.push(format!("remote.storage.url={address}"));
            spec.settings.push(SHORT_CHECK_INTERVAL.to_owned());
        }
    }

    /// Whether it changes the clocks of processes.
    pub fn needs_skewed_clocks(self) -> bool {
        self == Self::Soak
    }

    /// Whether it breaks the network.
    pub fn needs_fault_proxies(self) -> bool {
        matches!(
            self,
            Self::PartitionController
                | Self::PartitionBroker
                | Self::PartitionBrokerFromPeers
                | Self::MuteBroker
                | Self::DeafenBroker
                | Self::IsolateBroker
                | Self::ExactlyOnce
                | Self::Soak
        )
    }

    /// The broker settings that the drill requires, as `name=value`, excluding those for the object
    /// store.
    pub fn broker_settings(self) -> Vec<String> {
        match self {
            Self::RebalanceStorm | Self::Upgrade => rebalance_storm::broker_settings(),
            Self::ExactlyOnce => [rebalance_storm::broker_settings(), vec![SHORT_LAG.to_owned()]].concat(),
            Self::NoisyNeighbor => noisy_neighbor::broker_settings(),
            _ if self.needs_fault_proxies() => vec![SHORT_LAG.to_owned()],
            _ => Vec::new(),
        }
    }

    /// The broker timings that the drill requires; `None` for the defaults.
    pub fn broker_timings(self) -> Option<BrokerTimings> {
        (self == Self::RebalanceStorm).then(rebalance_storm::broker_timings)
    }

    /// The record load during the drill, or `None` if it writes no records.
    fn record_load(self) -> Option<RecordLoad> {
        match self {
            Self::KillPartitionLeader
            | Self::PausePartitionLeader
            | Self::PartitionBroker
            | Self::PartitionBrokerFromPeers
            | Self::MuteBroker
            | Self::DeafenBroker
            | Self::IsolateBroker
            | Self::KillAllBrokers
            | Self::RebalanceStorm
            | Self::ExactlyOnce
            | Self::ShareGroup
            | Self::Jobs
            | Self::KillUploader
            | Self::StoreOutage
            | Self::DiskLost
            | Self::BackupUnderLoad
            | Self::RestoreAndCompare
            | Self::CutOverAndBack
            | Self::Soak
            | Self::RollingRestart
            | Self::Upgrade => Some(RecordLoad::LIGHT),
            Self::KillRandomBrokers | Self::KillWhileMoving => Some(RecordLoad::HEAVY),
            Self::KillController
            | Self::StopController
            | Self::PauseController
            | Self::RestartOldController
            | Self::PartitionController
            | Self::KillBroker
            | Self::QuorumLoss
            | Self::QuorumRestore
            | Self::KillMinority
            | Self::KillAllNodes
            | Self::NoisyNeighbor
            | Self::PauseFollower => None,
        }
    }

    /// Whether `--times` is the number of faults in a single run instead of the number of runs.
    fn is_single_run(self) -> bool {
        matches!(
            self,
            Self::KillRandomBrokers
                | Self::KillWhileMoving
                | Self::ExactlyOnce
                | Self::ShareGroup
                | Self::Jobs
                | Self::KillUploader
                | Self::DiskLost
                | Self::BackupUnderLoad
                | Self::RestoreAndCompare
        )
    }

    /// Runs the drill on a cluster. A cluster error results in the verdict FAIL and is not returned
    /// as an error.
    ///
    /// The future is boxed, so that drills are compiled in this crate rather than in the binary
    /// crate.
    ///
    /// # Errors
    /// Returns an error if the cluster cannot be described.
    pub fn run(
        self,
        options: DrillOptions,
        cluster: &mut DrillCluster,
    ) -> LocalBoxFuture<'_, Result<Report, DrillError>> {
        Box::pin(async move {
            let mut observations = Observations::default();
            let mut error = None;
            let mut times = 0;
            let (runs, faults) = if self.is_single_run() { (1, options.times) } else { (options.times, 1) };
            for run in 1..=runs {
                if runs > 1 {
                    progress!("{} {run}/{runs}", self.name());
                }
                times = run * faults;
                if let Err(failure) = self.run_once(options, cluster, &mut observations).await {
                    error = Some(failure.to_string());
                    break;
                }
            }
            let is_violated = observations.checks.values().any(|check| check.failed > 0)
                || !observations.violations.is_empty()
                || !observations.records.values().all(PartitionVerdict::is_pass);
            let verdict = if is_violated || error.is_some() { Verdict::Fail } else { Verdict::Pass };
            let timings = observations.timings.iter().map(|(name, samples)| (*name, Timing::of(samples)));
            let records = observations.records.into_iter();
            Ok(Report {
                drill: self.name(),
                cluster: cluster.describe()?,
                times,
                verdict,
                timings: timings.collect(),
                writes: observations.writes,
                violations: observations.violations,
                records: records.map(|(partition, verdict)| RecordsReport { partition, verdict }).collect(),
                failover: observations.failover,
                figures: observations.figures,
                checks: observations.checks,
                record_histories: observations.history_files,
                error,
            })
        })
    }

    async fn run_once(
        self,
        options: DrillOptions,
        cluster: &mut DrillCluster,
        observations: &mut Observations,
    ) -> Result<(), DrillError> {
        let violations = observations.count_violations();
        let pause =
            if self == Self::NoisyNeighbor { Some(noisy_neighbor::BACKGROUND_PAUSE) } else { options.pause };
        let mut run = DrillRun::start(cluster, observations, self.record_load(), pause).await?;
        run.shows_outages = options.shows_outages;
        let result = self.execute(options, &mut run).await;
        // Acknowledged writes are checked even if the drill ended early.
        let is_passed = result.is_ok() && run.observations.count_violations() == violations;
        let finished = run.finish(is_passed).await;
        let result = result.and(finished);
        let history = observations.record_history.take();
        if let Some(history) = history
            && (result.is_err() || observations.count_violations() > violations)
        {
            let name = format!("{}-records-{}.tsv", self.name(), uuid::Uuid::new_v4().simple());
            let path = cluster.evidence_directory().join(name);
            match history.write_file(&path) {
                Ok(()) => observations.history_files.push(path),
                Err(error) => progress!("cannot write {}: {error}", path.display()),
            }
        }
        result
    }

    async fn execute(self, options: DrillOptions, run: &mut DrillRun<'_>) -> Result<(), DrillError> {
        match self {
            Self::KillController => controller::kill(run).await,
            Self::PauseController => controller::pause(run).await,
            Self::StopController => controller::stop(run).await,
            Self::RestartOldController => controller::restart(run).await,
            Self::PartitionController => controller::disconnect(run).await,
            Self::KillBroker => brokers::kill(run).await,
            Self::KillPartitionLeader => partition_leaders::kill(run).await,
            Self::PausePartitionLeader => partition_leaders::pause(run).await,
            Self::PartitionBroker => network::disconnect_from_controllers(run).await,
            Self::PartitionBrokerFromPeers => network::block_peers(run, BlockedTraffic::Both).await,
            Self::MuteBroker => network::block_peers(run, BlockedTraffic::Outgoing).await,
            Self::DeafenBroker => network::block_peers(run, BlockedTraffic::Incoming).await,
            Self::IsolateBroker => network::disconnect_from_cluster(run).await,
            Self::KillAllBrokers => partition_leaders::kill_all(run).await,
            Self::KillRandomBrokers => random_kills::kill(run, options.times, random_kills::Moves::No).await,
            Self::KillWhileMoving => random_kills::kill(run, options.times, random_kills::Moves::Yes).await,
            Self::RebalanceStorm => rebalance_storm::storm(run, options.storm).await,
            Self::ExactlyOnce => exactly_once::copy(run, options.times).await,
            Self::ShareGroup => share_group::share(run, options.times).await,
            Self::Jobs => jobs::work(run, options.times).await,
            Self::KillUploader => Box::pin(tiers::kill_uploaders(run, options.times)).await,
            Self::StoreOutage => Box::pin(tiers::interrupt_storage(run)).await,
            Self::DiskLost => Box::pin(tiers::lose_disks(run, options.times)).await,
            Self::BackupUnderLoad => Box::pin(backups::back_up(run, options.times)).await,
            Self::RestoreAndCompare => Box::pin(backups::restore_and_compare(run, options.times)).await,
            Self::CutOverAndBack => Box::pin(cut_over::move_and_return(run)).await,
            Self::Soak => soak::soak(run, options.soak).await,
            Self::NoisyNeighbor => {
                Box::pin(noisy_neighbor::attack(run, options.neighbor, options.pause)).await
            }
            Self::QuorumLoss => quorum::lose(run).await,
            Self::QuorumRestore => quorum::restore(run).await,
            Self::KillMinority => quorum::kill_minority(run).await,
            Self::KillAllNodes => quorum::restart_all(run).await,
            Self::PauseFollower => quorum::pause_follower(run).await,
            Self::RollingRestart => rolling_restart::restart(run).await,
            Self::Upgrade => upgrade::upgrade(run, options.upgrade).await,
        }
    }
}
