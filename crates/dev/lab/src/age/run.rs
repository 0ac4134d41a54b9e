//! Starts the cluster, the churn and the sampler, and runs rounds of faults until the time is over.

use std::{
    path::{Path, PathBuf},
    rc::Rc,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use drill::{DEADLINE, DrillCluster, DrillError, progress, report::Verdict};
use local_cluster::{ClusterSpec, Database, Member, wait_for};
use runtime::blocking;
use settings::services_json::{AuthorizationMode, SecurityMode, TimingProfile};
use testkit::postgres::PostgresServer;
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, timeout},
};

use super::{
    churn::{ACTIVITIES, Churn},
    clients::Clients,
    report::AgeReport,
    round::{Round, Rounds, SURVIVORS},
    sampler::{Databases, Sampler},
    scale::Scale,
    series::Samples,
};
use crate::{object_store::ObjectStore, short_group_sessions};

const ROUND_LENGTH: Duration = Duration::from_mins(2);

/// It does not divide the length of a round, so the samples cover all its phases.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(11);

/// The maximum number of items that a violation names.
const EXAMPLES: usize = 5;

/// The options of a run.
#[derive(Debug)]
pub(crate) struct AgeOptions {
    pub(crate) duration: Duration,
    pub(crate) scale: Scale,
    pub(crate) seed: u64,
    pub(crate) uses_postgres: bool,
    /// The file for the samples.
    pub(crate) samples: PathBuf,
}

/// Starts a cluster of `program`, and ages it. The files of a cluster that fails are kept.
///
/// # Errors
/// Returns an error if the run cannot start. Later problems are part of the report.
pub(crate) async fn run(program: &Path, options: &AgeOptions) -> Result<AgeReport, DrillError> {
    let databases =
        if options.uses_postgres { Some(Arc::new(blocking::run(start_postgres).await?)) } else { None };
    let mut directory = PathBuf::new();
    let mut cluster = DrillCluster::temporary(|spec| {
        spec.program = program.to_owned();
        directory.clone_from(&spec.directory);
        configure(spec, options.scale, databases.as_deref());
    })
    .await?;
    let store = ObjectStore::of(&cluster)?;
    store.start()?;
    let churn = Arc::new(Churn::new(Box::pin(Clients::prepare(&cluster, options.scale)).await?));
    let samples = Samples::create(&options.samples).map_err(|error| {
        DrillError::usage(format!("cannot create {}: {error}", options.samples.display()))
    })?;
    let samples = Arc::new(samples);
    let first_members = cluster.members()?;
    let (publisher, members) = watch::channel(first_members.clone());
    progress!("aging the cluster in {} with --seed {}", directory.display(), options.seed);

    let begun = Instant::now();
    let object_store = PathBuf::from(store.address());
    let sampler = Sampler {
        samples: samples.clone(),
        churn: churn.clone(),
        members,
        directory,
        object_store,
        databases: databases.clone(),
    };
    let mut observers = JoinSet::new();
    observers.spawn(sampler.run(SAMPLE_INTERVAL));
    let reader = Arc::clone(&churn);
    observers.spawn(async move { reader.clients.read_records().await });
    let mut activities: JoinSet<()> =
        ACTIVITIES.iter().map(|it| Arc::clone(&churn).run(it, options.scale)).collect();

    let rounds = Rc::new(Rounds { churn: churn.clone(), samples: samples.clone(), members: publisher });
    let mut problems = Vec::new();
    for number in 1_u64.. {
        let Some(left) = options.duration.checked_sub(begun.elapsed()) else { break };
        let length = left.min(ROUND_LENGTH);
        let round = Round { length, seed: options.seed.wrapping_add(number), is_tiered: number % 2 == 0 };
        let result = Box::pin(rounds.run(&mut cluster, round)).await;
        let tallies = churn.tallies().clone();
        let done: Vec<_> = tallies.iter().map(|(name, it)| format!("{} {name}", it.succeeded)).collect();
        progress!("after {} s: {}", begun.elapsed().as_secs(), done.join(", "));
        if let Err(problem) = result {
            progress!("FAILED round {number}: {problem}");
            problems.push(format!("round {number}: {problem}"));
            // A round that cannot start fails at once.
            tokio::time::sleep(DEADLINE.min(left)).await;
        }
    }
    let trends = samples.judge(begun.elapsed().as_secs_f64());
    churn.is_stopped.store(true, Ordering::Relaxed);
    while activities.join_next().await.is_some() {}
    problems.extend(Box::pin(check_data(&churn.clients)).await);
    problems.extend(check_survivors(&first_members, &cluster.members()?));
    observers.shutdown().await;

    let report = AgeReport::new(options.duration, options.scale, &churn.tallies(), trends, problems);
    if report.verdict == Verdict::Fail {
        progress!("the files of the cluster are kept in {}", cluster.keep_files().display());
    }
    Ok(report)
}

fn start_postgres() -> Result<Databases, DrillError> {
    let server = PostgresServer::start().map_err(DrillError::failed)?;
    let names: Result<_, _> = (0..3).map(|_| server.create_database("age")).collect();
    Ok(Databases { names: names.map_err(DrillError::failed)?, server })
}

fn configure(spec: &mut ClusterSpec, scale: Scale, databases: Option<&Databases>) {
    (spec.nodes, spec.brokers) = (3, 4);
    // The churn keeps two cores busy.
    spec.profile = TimingProfile::Remote;
    (spec.security, spec.authorization) = (SecurityMode::Required, AuthorizationMode::Enforce);
    if let Some(Databases { server, names }) = databases {
        spec.database = Database::Postgres { urls: names.iter().map(|name| server.tcp_url(name)).collect() };
    }
    spec.settings = [short_group_sessions(), scale.broker_settings()].concat();
    spec.settings.push(format!("remote.storage.url={}", ObjectStore::of_cluster(&spec.directory).address()));
    // With 50 partitions each, the coordinators could rarely write two changes together.
    for topic in ["offsets.topic", "transaction.state.log", "share.coordinator.state.topic"] {
        spec.settings.push(format!("{topic}.num.partitions=8"));
    }
    let delay_ms = scale.shorten(Duration::from_mins(1), Duration::from_secs(1));
    spec.variables.push(("DMQ_FILE_DELETE_DELAY_MS".to_owned(), delay_ms));
}

/// Waits for the last records and jobs of the churn. Returns the violated guarantees.
async fn check_data(clients: &Clients) -> Vec<String> {
    let mut problems = Vec::new();
    // The ledgers name what is still missing afterwards.
    let _ = wait_for("all records and jobs are received", 2 * DEADLINE, async || {
        clients.take_jobs(false).await?;
        let is_complete = clients.jobs.lost().is_empty() && clients.records.lost().is_empty();
        is_complete.then_some(()).ok_or_else(|| DrillError::failed("some are missing"))
    })
    .await;
    let read = timeout(2 * DEADLINE, clients.read_compacted()).await;
    if let Err(error) = read.map_err(DrillError::failed).flatten() {
        problems.push(format!("cannot read the compacted topic: {error}"));
    }
    for (violation, found) in [
        ("acknowledged records are lost", clients.records.lost()),
        ("records are duplicated", clients.records.duplicated()),
        ("records were aborted or never sent", clients.records.invented()),
        ("keys of the compacted topic are lost", clients.compacted.lost()),
        ("jobs are lost", clients.jobs.lost()),
        ("jobs were never enqueued", clients.jobs.invented()),
    ] {
        if !found.is_empty() {
            let examples: Vec<_> = found.iter().take(EXAMPLES).collect();
            problems.push(format!("{} {violation}, such as {examples:?}", found.len()));
        }
    }
    problems
}

fn check_survivors(first: &[Member], last: &[Member]) -> Vec<String> {
    let pid =
        |members: &[Member], name: &str| members.iter().find(|it| it.name == name).and_then(|it| it.pid);
    let restarted =
        SURVIVORS.into_iter().filter(|name| pid(last, name).is_none_or(|id| Some(id) != pid(first, name)));
    restarted.map(|name| format!("{name} has not run from the start to the end")).collect()
}
