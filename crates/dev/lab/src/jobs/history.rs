//! The history checker for a job queue. It has no side effects.
//!
//! - A worker finishes each accepted job. Only jobs that always fail are dead at the end.
//! - A job that was acknowledged never runs again.
//! - No attempt starts before its time.
//! - A job is in one state, and an acknowledged job is not in the queue.
//! - The statistics of the queue match the history.

use std::{collections::BTreeMap, fmt::Write as _};

use http_api::queues::{JobInfo, JobState, QueueInfo};
use tokio::time::Instant;

/// The id prefix of jobs that fail on every attempt.
pub(super) const FAILING_PREFIX: &str = "fails-";

/// Something that a client did with a job.
#[derive(Debug, Clone)]
pub(crate) struct JobEvent {
    /// The producer or worker.
    pub(crate) client: String,
    pub(crate) action: JobAction,
    /// When the request was sent.
    pub(crate) begun: Instant,
    /// When the response arrived, or when the client gave up.
    pub(crate) ended: Instant,
}

/// The action of a client. Times are in ms since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum JobAction {
    /// The queue accepted the job, which must not run before `due_ms`.
    Enqueue { due_ms: u64 },
    /// The worker received the job.
    Take { attempt: u32, at_ms: u64 },
    /// The queue accepted the acknowledgement of this attempt.
    Acknowledge { attempt: u32 },
    /// The worker acknowledged the job but did not receive the response.
    AcknowledgeWithoutResponse,
    /// The queue refused the acknowledgement, because the worker no longer held the job.
    AcknowledgeTooLate,
    /// The queue accepted the failure report for this attempt. The next one must not start before
    /// `due_ms`.
    Fail { attempt: u32, due_ms: u64 },
}

/// A request that succeeded.
#[derive(Debug, Clone, Copy)]
struct Success {
    begun: Instant,
    ended: Instant,
}

/// A position in the history. All later requests come after it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct JobMark {
    at: Instant,
    enqueued: usize,
    acknowledged: usize,
}

/// Everything that happened to the jobs of a queue.
#[derive(Debug, Default)]
pub(crate) struct JobHistory {
    jobs: BTreeMap<String, Vec<JobEvent>>,
    enqueued: Vec<Success>,
    acknowledged: Vec<Success>,
    /// Jobs that appeared twice in a single response.
    repeated: Vec<String>,
    /// The jobs in the queue at the end.
    remaining: BTreeMap<String, JobState>,
}

impl JobHistory {
    pub(crate) fn add(&mut self, id: &str, event: JobEvent) {
        let success = Success { begun: event.begun, ended: event.ended };
        match event.action {
            JobAction::Enqueue { .. } => self.enqueued.push(success),
            JobAction::Acknowledge { .. } => self.acknowledged.push(success),
            _ => {}
        }
        self.jobs.entry(id.to_owned()).or_default().push(event);
    }

    /// Checks a list of jobs, which must contain each job once.
    pub(crate) fn check_list(&mut self, list: &[JobInfo]) {
        let mut states: BTreeMap<&str, JobState> = BTreeMap::new();
        for job in list {
            if let Some(other) = states.insert(&job.id, job.state) {
                self.repeated.push(format!("job {} is {other:?} and {:?}", job.id, job.state));
            }
        }
    }

    /// Sets the jobs that are in the queue at the end.
    pub(crate) fn set_remaining(&mut self, list: &[JobInfo]) {
        self.check_list(list);
        self.remaining = list.iter().map(|job| (job.id.clone(), job.state)).collect();
    }

    pub(crate) fn count(&self) -> usize {
        self.jobs.len()
    }

    /// Marks the current end of the history.
    pub(crate) fn mark(&self) -> JobMark {
        let enqueued = self.enqueued.len();
        let acknowledged = self.acknowledged.len();
        JobMark { at: Instant::now(), enqueued, acknowledged }
    }

    /// The time by which the queue had accepted both a job and an acknowledgement from requests
    /// sent after the mark.
    pub(crate) fn resumed_at(&self, since: &JobMark) -> Option<Instant> {
        let first = |successes: &[Success], from: usize| {
            let later = successes.get(from..)?.iter().filter(|success| success.begun >= since.at);
            later.map(|success| success.ended).min()
        };
        let enqueued = first(&self.enqueued, since.enqueued)?;
        Some(enqueued.max(first(&self.acknowledged, since.acknowledged)?))
    }

    /// Returns the violations of each guarantee, with the histories of the jobs.
    pub(crate) fn violations(&self) -> [(&'static str, Vec<String>); 4] {
        [
            ("no job is lost", self.find(|id, events| self.find_loss(id, events))),
            ("no acknowledged job runs again", self.find(|_, events| find_repetition(events))),
            ("no job runs before its time", self.find(|_, events| find_early_start(events))),
            ("no job is in two states", self.find_conflicts()),
        ]
    }

    /// Like [`violations`](Self::violations), but only for the guarantees that do not depend on
    /// the wall clocks of the brokers.
    ///
    /// With a wrong clock, jobs can run early, or so late that they are still in the queue.
    pub(crate) fn violations_with_wrong_clocks(&self) -> [(&'static str, Vec<String>); 3] {
        let [_, repeated, _, conflicts] = self.violations();
        let lost =
            self.find(|id, events| self.find_loss(id, events).filter(|_| !self.remaining.contains_key(id)));
        [("no job is lost", lost), repeated, conflicts]
    }

    /// Compares the statistics of the queue with the history. All jobs must be finished or dead.
    pub(crate) fn check_statistics(&self, queue: &QueueInfo) -> Result<(), String> {
        let dead = self.jobs.keys().filter(|id| id.starts_with(FAILING_PREFIX)).count();
        let finished = self.jobs.len() - dead;
        let counts = (queue.ready, queue.scheduled, queue.taken, queue.dead);
        if counts != (0, 0, 0, dead) {
            return Err(format!(
                "ready, scheduled, taken and dead are {counts:?} instead of (0, 0, 0, {dead})"
            ));
        }
        // These counters cover at most the last minute, and are reset when the queue changes owner.
        let enqueued = queue.last_minute.enqueued;
        let done = queue.last_minute.done;
        if enqueued > self.jobs.len() as u64 || done > finished as u64 {
            let all = self.jobs.len();
            return Err(format!(
                "{enqueued} jobs were enqueued and {done} done, but there were {all} and {finished}"
            ));
        }
        Ok(())
    }

    fn find(&self, check: impl Fn(&str, &[JobEvent]) -> Option<String>) -> Vec<String> {
        let found = self.jobs.iter().filter_map(|(id, events)| {
            let problem = check(id, events)?;
            Some(format!("job {id} {problem}{}", describe(events)))
        });
        found.collect()
    }

    fn find_loss(&self, id: &str, events: &[JobEvent]) -> Option<String> {
        let has = |is_kind: fn(&JobAction) -> bool| events.iter().any(|event| is_kind(&event.action));
        let is_accepted = has(|action| matches!(action, JobAction::Enqueue { .. }));
        if !is_accepted || has(|action| matches!(action, JobAction::Acknowledge { .. })) {
            return None;
        }
        match self.remaining.get(id) {
            Some(JobState::Dead) if id.starts_with(FAILING_PREFIX) => None,
            Some(state) => Some(format!("was not finished and is {state:?}")),
            None if has(|action| *action == JobAction::AcknowledgeWithoutResponse) => None,
            None => Some("was not finished and has disappeared".to_owned()),
        }
    }

    fn find_conflicts(&self) -> Vec<String> {
        let remaining = self.find(|id, events| {
            let state = self.remaining.get(id)?;
            let is_finished = |event: &JobEvent| matches!(event.action, JobAction::Acknowledge { .. });
            events.iter().any(is_finished).then(|| format!("was acknowledged but is {state:?}"))
        });
        self.repeated.iter().cloned().chain(remaining).collect()
    }
}

/// Finds a worker that received a job after its acknowledgement.
fn find_repetition(events: &[JobEvent]) -> Option<String> {
    let (finished, acknowledged_at) = events.iter().find_map(|event| match event.action {
        JobAction::Acknowledge { attempt } => Some((attempt, event.ended)),
        _ => None,
    })?;
    let again = events.iter().find(|event| match event.action {
        // The request may have been waiting for jobs since before the acknowledgement.
        JobAction::Take { attempt, .. } => attempt > finished || event.begun > acknowledged_at,
        _ => false,
    })?;
    Some(format!("was acknowledged in attempt {finished}, but {} received it again", again.client))
}

/// Finds an attempt that started before it was due.
fn find_early_start(events: &[JobEvent]) -> Option<String> {
    events.iter().find_map(|event| {
        let JobAction::Take { attempt, at_ms } = event.action else { return None };
        let due_ms = events.iter().filter_map(|other| match other.action {
            JobAction::Enqueue { due_ms } => Some(due_ms),
            JobAction::Fail { attempt: failed, due_ms } if failed < attempt => Some(due_ms),
            _ => None,
        });
        let early_ms = due_ms.max()?.checked_sub(at_ms).filter(|ms| *ms > 0)?;
        Some(format!("started attempt {attempt} {early_ms} ms early"))
    })
}

/// Describes the events of a job, one per line.
fn describe(events: &[JobEvent]) -> String {
    let Some(start) = events.iter().map(|event| event.begun).min() else { return String::new() };
    let mut sorted: Vec<&JobEvent> = events.iter().collect();
    sorted.sort_by_key(|event| event.ended);
    let mut text = String::new();
    for JobEvent { client, action, begun, ended } in sorted {
        let [begun, ended] = [begun, ended].map(|at| at.duration_since(start).as_millis());
        // Writing to a string cannot fail.
        let _ = write!(text, "\n  {begun} to {ended} ms: {client}: {action:?}");
    }
    text
}

#[cfg(test)]
mod tests;
