//! Random producers and workers with failovers.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::*;

/// A step of a random history.
#[derive(Debug, Clone)]
enum Step {
    /// Enqueues the job with this number, which may exist.
    Enqueue {
        job: u8,
        delay_ms: i64,
        priority: u8,
    },
    Take {
        worker: u8,
        jobs_max: usize,
    },
    Ack {
        worker: u8,
    },
    Fail {
        worker: u8,
    },
    Return {
        worker: u8,
    },
    Change {
        job: u8,
        delay_ms: i64,
        priority: u8,
    },
    Cancel {
        job: u8,
    },
    Wait {
        ms: i64,
    },
    /// Deletes the queue and creates it again.
    Recreate,
    FailOver {
        is_compacted: bool,
    },
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (0..30_u8, 0..3_000_i64, 0..10_u8)
            .prop_map(|(job, delay_ms, priority)| Step::Enqueue { job, delay_ms, priority }),
        4 => (0..4_u8, 1..5_usize).prop_map(|(worker, jobs_max)| Step::Take { worker, jobs_max }),
        3 => (0..4_u8).prop_map(|worker| Step::Ack { worker }),
        2 => (0..4_u8).prop_map(|worker| Step::Fail { worker }),
        1 => (0..4_u8).prop_map(|worker| Step::Return { worker }),
        1 => (0..30_u8, 0..3_000_i64, 0..10_u8)
            .prop_map(|(job, delay_ms, priority)| Step::Change { job, delay_ms, priority }),
        1 => (0..30_u8).prop_map(|job| Step::Cancel { job }),
        3 => (0..12_000_i64).prop_map(|ms| Step::Wait { ms }),
        1 => Just(Step::Recreate),
        1 => any::<bool>().prop_map(|is_compacted| Step::FailOver { is_compacted }),
    ]
}

/// The facts that clients know about the jobs.
#[derive(Default)]
struct Model {
    /// Jobs that were enqueued and are not over.
    open: BTreeSet<String>,
    /// Jobs that are over, with the time.
    over: BTreeMap<String, i64>,
    /// The last worker of each job.
    holders: BTreeMap<String, u8>,
}

impl Model {
    fn apply(&mut self, partition: &mut Partition, step: &Step) {
        match *step {
            Step::Enqueue { job, delay_ms, priority } => {
                let start = JobStart::After(delay_ms);
                let id = job.to_string();
                let status = partition.enqueue(NewJob { start, priority, ..new_job(&id) }).unwrap();
                assert_eq!(status.is_new, !self.open.contains(&id) && !self.over.contains_key(&id));
                if status.is_new {
                    self.open.insert(id);
                }
            }
            Step::Take { worker, jobs_max } => {
                for id in partition.take(u128::from(worker), jobs_max) {
                    assert!(self.open.contains(&id), "{id} is over, and came back");
                    self.holders.insert(id, worker);
                }
            }
            Step::Ack { worker } => {
                if partition.ack(u128::from(worker)).is_ok() {
                    self.end_jobs(partition, worker);
                }
            }
            Step::Fail { worker } => {
                for status in partition.fail(u128::from(worker)).unwrap_or_default() {
                    assert_eq!(self.holders.remove(status.id.as_str()), Some(worker));
                }
            }
            Step::Return { worker } => {
                partition.call(ReturnJobs { queue: queue(), lease: lease(u128::from(worker)) });
            }
            Step::Change { job, delay_ms, priority } => {
                let id = job.to_string().as_str().into();
                let start = Some(JobStart::After(delay_ms));
                let change =
                    ChangeJob { queue: queue(), id, priority: Some(priority), start, expires_ms: None };
                // The job may not exist, or a worker may have it.
                let _ = partition.call(change);
            }
            Step::Cancel { job } => {
                let id = job.to_string();
                let has_ended = matches!(partition.state(&id), Some(JobState::Done | JobState::Expired));
                let result = partition.call(CancelJob { queue: queue(), id: id.as_str().into() });
                let is_known = self.open.contains(&id) || self.over.contains_key(&id);
                assert_eq!(result != Err(JobsError::UnknownJob), is_known);
                assert_eq!(result.is_ok(), is_known && !has_ended);
                if self.open.remove(&id) {
                    self.over.insert(id, partition.now_ms);
                }
            }
            Step::Wait { ms } => partition.wait(ms),
            Step::Recreate => {
                partition.call(DeleteQueue { queue: queue() }).unwrap();
                partition.put(QueueChanges::default());
                *self = Self::default();
            }
            Step::FailOver { is_compacted } => partition.fail_over(is_compacted),
        }
        self.over.retain(|_, over_ms| *over_ms + 300_000 > partition.now_ms);
    }

    /// Records the jobs that a worker has acknowledged. It must have been their last worker.
    fn end_jobs(&mut self, partition: &mut Partition, worker: u8) {
        let done: Vec<String> =
            self.open.iter().filter(|id| partition.state(id) == Some(JobState::Done)).cloned().collect();
        for id in done {
            assert_eq!(self.holders.remove(&id), Some(worker));
            self.open.remove(&id);
            self.over.insert(id, partition.now_ms);
        }
    }
}

proptest! {
    /// No job is lost or in two states, and none comes back after its end.
    #[test]
    fn random_histories_lose_no_job(steps in proptest::collection::vec(step(), 1..150)) {
        let mut partition = Partition::with_queue();
        let mut model = Model::default();
        for step in &steps {
            model.apply(&mut partition, step);
            for id in &model.open {
                let state = partition.state(id);
                let is_open = matches!(
                    state,
                    Some(JobState::Ready | JobState::Scheduled | JobState::Taken | JobState::Dead)
                );
                prop_assert!(is_open, "{id} is {state:?} after {step:?}");
            }
            for id in model.over.keys() {
                let state = partition.state(id);
                prop_assert!(matches!(state, Some(JobState::Done | JobState::Cancelled)), "{id}: {state:?}");
            }
        }
    }
}
