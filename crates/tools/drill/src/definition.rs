//! [`Drill`]: the name, the requirements and the steps of a drill.

use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use local_cluster::ClusterSpec;

use crate::{
    cluster::DrillCluster,
    error::DrillError,
    progress,
    records::{history::PartitionVerdict, workload::RecordLoad},
    report::{RecordsReport, Report, Timing, Verdict},
    run::{DrillRun, Observations},
};

type StepsFuture<'a> = LocalBoxFuture<'a, Result<(), DrillError>>;
type Steps = dyn for<'a> Fn(&'a mut DrillRun<'_>, DrillOptions) -> StepsFuture<'a>;

/// A row of a catalogue of drills.
pub struct Drill {
    /// Its name on the command line.
    pub name: &'static str,
    /// Its text in `dmq drill list`.
    pub description: &'static str,
    steps: Box<Steps>,
    record_load: Option<RecordLoad>,
    is_single_run: bool,
    configure: Option<fn(&mut ClusterSpec)>,
    workload_pause: Option<Duration>,
}

/// The options that control the length and load of a drill.
#[derive(Debug, Clone, Copy)]
pub struct DrillOptions {
    /// Number of runs, or of faults if the drill is one long run.
    pub times: usize,
    /// Pause between two writes of a client; `None` for the default of each workload.
    pub pause: Option<Duration>,
    /// Whether the progress messages include the records of each outage, as lines of JSON.
    pub shows_outages: bool,
}

impl DrillOptions {
    /// Returns options for this number of runs, with defaults for everything else.
    pub fn times(times: usize) -> Self {
        Self { times, pause: None, shows_outages: false }
    }
}

impl Drill {
    /// Creates a drill that runs on any cluster while clients write metadata and keys.
    pub fn new(
        name: &'static str,
        description: &'static str,
        steps: impl for<'a> Fn(&'a mut DrillRun<'_>, DrillOptions) -> StepsFuture<'a> + 'static,
    ) -> Self {
        Self {
            name,
            description,
            steps: Box::new(steps),
            record_load: None,
            is_single_run: false,
            configure: None,
            workload_pause: None,
        }
    }

    /// Makes the clients write records instead of keys.
    pub fn records(self, load: RecordLoad) -> Self {
        Self { record_load: Some(load), ..self }
    }

    /// Makes `--times` the number of faults in a single run instead of the number of runs.
    pub fn single_run(self) -> Self {
        Self { is_single_run: true, ..self }
    }

    /// Requires a temporary cluster whose specification `configure` has changed.
    pub fn temporary_cluster(self, configure: fn(&mut ClusterSpec)) -> Self {
        Self { configure: Some(configure), ..self }
    }

    /// Sets the pause of the standard workloads, regardless of [`DrillOptions::pause`].
    pub fn workload_pause(self, pause: Duration) -> Self {
        Self { workload_pause: Some(pause), ..self }
    }

    /// Returns the drill with this name.
    pub fn find(catalogue: Vec<Self>, name: &str) -> Result<Self, DrillError> {
        let found = catalogue.into_iter().find(|drill| drill.name == name);
        found.ok_or_else(|| DrillError::usage(format!("the drill `{name}` does not exist")))
    }

    /// Whether it can only run on a temporary cluster.
    pub fn needs_temporary_cluster(&self) -> bool {
        self.configure.is_some()
    }

    /// Adds everything that the drill requires to a temporary cluster's specification.
    pub fn configure(&self, spec: &mut ClusterSpec) {
        if let Some(configure) = self.configure {
            configure(spec);
        }
    }

    /// Runs the drill on a cluster. A cluster error results in the verdict FAIL and is not returned
    /// as an error.
    ///
    /// The future is boxed, so that drills are compiled in this crate rather than in the binary
    /// crate.
    ///
    /// # Errors
    /// Returns an error if the cluster cannot be described.
    pub fn run<'a>(
        &'a self,
        options: DrillOptions,
        cluster: &'a mut DrillCluster,
    ) -> LocalBoxFuture<'a, Result<Report, DrillError>> {
        Box::pin(async move {
            let mut observations = Observations::default();
            let mut error = None;
            let mut times = 0;
            let (runs, faults) = if self.is_single_run { (1, options.times) } else { (options.times, 1) };
            for run in 1..=runs {
                if runs > 1 {
                    progress!("{} {run}/{runs}", self.name);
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
                drill: self.name.to_owned(),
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
        &self,
        options: DrillOptions,
        cluster: &mut DrillCluster,
        observations: &mut Observations,
    ) -> Result<(), DrillError> {
        let violations = observations.count_violations();
        let pause = self.workload_pause.or(options.pause);
        let mut run = DrillRun::start(cluster, observations, self.record_load, pause).await?;
        run.shows_outages = options.shows_outages;
        let result = (self.steps)(&mut run, options).await;
        // Acknowledged writes are checked even if the drill ended early.
        let is_passed = result.is_ok() && run.observations.count_violations() == violations;
        let finished = run.finish(is_passed).await;
        let result = result.and(finished);
        let history = observations.record_history.take();
        if let Some(history) = history
            && (result.is_err() || observations.count_violations() > violations)
        {
            let name = format!("{}-records-{}.tsv", self.name, uuid::Uuid::new_v4().simple());
            let path = cluster.evidence_directory().join(name);
            match history.write_file(&path) {
                Ok(()) => observations.history_files.push(path),
                Err(error) => progress!("cannot write {}: {error}", path.display()),
            }
        }
        result
    }
}
