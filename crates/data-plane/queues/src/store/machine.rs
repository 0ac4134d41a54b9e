//! The job queue state machine: [`Jobs`], with records as bytes.

use std::{convert::Infallible, sync::Arc};

use access::WorkOwner;
use common::{LeaderEpoch, Now, Token, TopicName, pool::Pool};
use coordinator::ProducerId;
use coordinator_runtime::{Decided, ReplayError, StateMachine, Transition};
use jobs::{Jobs, JobsDecision, OwnerRules, Reply, Request};
use runtime::blocking;
use tokio::runtime::Handle;

use super::codec;

/// A request takes one more place in the queue for this many jobs or other items.
const ITEMS_PER_PLACE: usize = 64;

/// The queues of one partition of `__jobs`.
#[derive(Debug)]
pub(crate) struct JobMachine {
    jobs: Jobs,
    /// The queue of the last replayed job.
    last_queue: Option<TopicName>,
}

impl Drop for JobMachine {
    /// Frees the jobs on a blocking thread. A million jobs would occupy an async worker for a long
    /// time, just when the next owner needs this broker as a follower.
    fn drop(&mut self) {
        if blocking::has_threads() && Handle::try_current().is_ok() {
            let jobs = std::mem::replace(&mut self.jobs, Jobs::new(0, &Pool::default()));
            drop(blocking::run(move || drop(jobs)));
        }
    }
}

impl StateMachine for JobMachine {
    const FOLLOWS_CLOCK_BACK: bool = true;
    const EXPIRES_BY_SETTINGS: bool = false;

    /// A request with its sender.
    type Request = (Option<Arc<WorkOwner>>, Request);
    type Reply = Reply;
    type Action = Infallible;
    /// The memory limit for all jobs on the broker, in bytes.
    type Config = usize;
    type Context = ();
    type Budget = (Pool, Option<Arc<dyn OwnerRules>>);

    fn new(memory_bytes_max: usize, (pool, rules): Self::Budget) -> Self {
        Self { jobs: Jobs::new(memory_bytes_max, &pool).with_rules(rules), last_queue: None }
    }

    fn replay(
        &mut self,
        key: &[u8],
        value: Option<&[u8]>,
        _transaction: Option<ProducerId>,
    ) -> Result<(), ReplayError> {
        self.jobs.replay(codec::decode(key, value, &mut self.last_queue)?);
        Ok(())
    }

    /// The records of this topic never belong to a transaction.
    fn end_transaction(&mut self, _producer: ProducerId, _is_committed: bool) {}

    fn activate(&mut self, (): (), _epoch: LeaderEpoch, now: Now) -> Decided<Self> {
        Ok(encode(self.jobs.activate(now)))
    }

    fn handle(&mut self, token: Token, (sender, request): Self::Request, now: Now) -> Decided<Self> {
        Ok(encode(self.jobs.handle(token, sender, request, now)))
    }

    fn set_config(&mut self, memory_bytes_max: usize) {
        self.jobs.set_memory_bytes_max(memory_bytes_max);
    }

    fn set_context(&mut self, (): (), _now: Now) -> Decided<Self> {
        Ok(encode(JobsDecision::default()))
    }

    fn tick(&mut self, now: Now) -> Decided<Self> {
        Ok(encode(self.jobs.tick(now)))
    }

    fn next_deadline(&self) -> Option<i64> {
        self.jobs.next_deadline()
    }

    fn queue_places((_, request): &Self::Request) -> u16 {
        let items = match request {
            Request::EnqueueJobs(it) => it.jobs.len(),
            Request::TakeJobs(it) => it.jobs_max,
            Request::AckJobs(it) => it.jobs.as_ref().map_or(0, Vec::len),
            Request::FailJobs(it) => it.jobs.as_ref().map_or(0, Vec::len),
            Request::ListJobs(it) => it.limit,
            Request::ListQueues(it) => it.limit,
            Request::ListSchedules(it) => it.limit,
            // It can search all dead jobs.
            Request::RedriveJobs(_) => usize::MAX,
            _ => 0,
        };
        u16::try_from(1 + items / ITEMS_PER_PLACE).unwrap_or(u16::MAX)
    }

    /// A change needs the check, too: a replaced owner would refuse it because of an unknown job
    /// or lease. An empty take is harmless, and positions are checked when jobs are enqueued.
    fn needs_current_state((_, request): &Self::Request) -> bool {
        !matches!(
            request,
            Request::TakeJobs(_)
                | Request::StopWaiting(_)
                | Request::FetchPositions(_)
                | Request::CountReadable(_)
        )
    }

    fn is_read_only((_, request): &Self::Request) -> bool {
        match request {
            Request::ListQueues(_)
            | Request::DescribeQueue(_)
            | Request::DescribeJob(_)
            | Request::ListJobs(_)
            | Request::ListSchedules(_)
            | Request::FetchPositions(_)
            | Request::CountReadable(_)
            | Request::StopWaiting(_) => true,
            Request::PutQueue(_)
            | Request::DeleteQueue(_)
            | Request::EnqueueJobs(_)
            | Request::TakeJobs(_)
            | Request::ReturnJobs(_)
            | Request::AckJobs(_)
            | Request::FailJobs(_)
            | Request::ChangeJob(_)
            | Request::CancelJob(_)
            | Request::RedriveJobs(_)
            | Request::BeginUpload(_)
            | Request::PutSchedule(_)
            | Request::DeleteSchedule(_) => false,
        }
    }
}

fn encode(decision: JobsDecision) -> Transition<JobMachine> {
    let JobsDecision { records, replies } = decision;
    Transition { records: records.into_iter().map(codec::encode).collect(), replies, actions: Vec::new() }
}

#[cfg(test)]
mod tests {
    use jobs::{PutQueue, QueueChanges};
    use tokio::{runtime::Builder, sync::oneshot};

    use super::*;

    #[test]
    fn jobs_are_freed_on_a_blocking_thread() {
        let executor = Builder::new_current_thread().max_blocking_threads(1).build().unwrap();
        executor.block_on(async {
            let budget = Pool::default();
            let mut machine = JobMachine::new(1 << 20, (budget.clone(), None));
            let queue = TopicName::new("mail").unwrap();
            let put = PutQueue { queue, changes: QueueChanges::default(), deliver_to: None };
            let now = Now { monotonic_ms: 0, unix_ms: 0, is_confirmed: true };
            machine.handle(Token(1), (None, put.into()), now).unwrap();

            let (release, released) = oneshot::channel::<()>();
            let occupied = blocking::run(move || released.blocking_recv());
            drop(machine);
            assert!(budget.used() > 0, "the only blocking thread is occupied");
            release.send(()).unwrap();
            occupied.await.unwrap();
            assert_eq!(blocking::run(move || budget.used()).await, 0);
        });
    }
}
