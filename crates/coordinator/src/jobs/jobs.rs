//! The queues of one partition of `__jobs`.

use std::collections::{BTreeMap, VecDeque};

use common::{Offset, TopicId, TopicName};

use super::{
    JobRecord, JobsDecision, JobsError, Reply, Request,
    context::{JobTimers, QueueContext},
    load::Loading,
    queue::Queue,
};
use crate::{MemoryBudget, Now, Token, memory::MemoryShare};

/// The queues of one partition of `__jobs`, with their jobs.
#[derive(Debug)]
pub struct Jobs {
    pub(super) queues: BTreeMap<TopicName, Queue>,
    pub(super) context: QueueContext,
    /// The memory limit for all jobs on the broker, in bytes.
    pub(super) memory_bytes_max: usize,
    pub(super) loading: Loading,
    /// Deleted queues whose jobs have yet to be removed.
    pub(super) deleted: VecDeque<Queue>,
    /// Records of deleted queues that remain to be removed.
    pub(super) garbage: VecDeque<JobRecord>,
    /// The monotonic time until which no id is forgotten because of its age, in ms.
    pub(super) ids_kept_until_ms: i64,
}

impl Jobs {
    /// Creates a partition without queues. All partitions of a broker share `budget`.
    pub fn new(memory_bytes_max: usize, budget: &MemoryBudget) -> Self {
        let context = QueueContext {
            now: Now { monotonic_ms: 0, unix_ms: 0, is_confirmed: false },
            budget: budget.clone(),
            memory: MemoryShare::new(budget, 0),
            timers: JobTimers::default(),
            next_number: 1,
            decision: JobsDecision::default(),
        };
        Self {
            queues: BTreeMap::new(),
            context,
            memory_bytes_max,
            loading: Loading::default(),
            deleted: VecDeque::new(),
            garbage: VecDeque::new(),
            ids_kept_until_ms: i64::MIN,
        }
    }

    /// Sets the memory limit for all jobs on the broker, in bytes.
    pub fn set_memory_bytes_max(&mut self, memory_bytes_max: usize) {
        self.memory_bytes_max = memory_bytes_max;
    }

    /// Handles a request. The reply may be part of a later decision.
    pub fn handle(&mut self, token: Token, request: Request, now: Now) -> JobsDecision {
        self.set_time(now);
        let reply = match request {
            Request::TakeJobs(request) => {
                self.take(token, request);
                return self.end_decision();
            }
            Request::PutQueue(request) => Reply::PutQueue(self.put_queue(&request)),
            Request::DeleteQueue(request) => Reply::DeleteQueue(self.delete_queue(&request.queue)),
            Request::ListQueues(_) => Reply::ListQueues(self.describe_queues()),
            Request::DescribeQueue(request) => Reply::DescribeQueue(self.describe_queue(&request.queue)),
            Request::EnqueueJobs(request) => {
                for job in &request.jobs {
                    self.loading.use_body(&job.body);
                }
                Reply::EnqueueJobs(self.enqueue(request))
            }
            Request::StopWaiting(request) => {
                self.stop_waiting(&request);
                Reply::StopWaiting(())
            }
            Request::ReturnJobs(request) => {
                self.return_jobs(&request);
                Reply::ReturnJobs(())
            }
            Request::AckJobs(request) => Reply::AckJobs(self.acknowledge(&request)),
            Request::FailJobs(request) => Reply::FailJobs(self.fail(&request)),
            Request::ChangeJob(request) => Reply::ChangeJob(self.change(&request)),
            Request::CancelJob(request) => Reply::CancelJob(self.cancel(&request.queue, &request.id)),
            Request::DescribeJob(request) => {
                Reply::DescribeJob(self.describe_job(&request.queue, &request.id))
            }
            Request::ListJobs(request) => Reply::ListJobs(self.list(&request)),
            Request::RedriveJobs(request) => Reply::RedriveJobs(self.redrive(&request)),
            Request::BeginUpload(request) => {
                self.loading.begin_upload(request.upload, request.chunks, now);
                Reply::BeginUpload(())
            }
            Request::PutSchedule(request) => Reply::PutSchedule(self.put_schedule(request)),
            Request::DeleteSchedule(request) => {
                Reply::DeleteSchedule(self.delete_schedule(&request.queue, &request.name))
            }
            Request::ListSchedules(request) => Reply::ListSchedules(self.list_schedules(&request.queue)),
            Request::FetchPositions(request) => {
                Reply::FetchPositions(self.positions(&request.queue, request.topic_id))
            }
        };
        self.context.reply(token, reply);
        self.end_decision()
    }

    fn positions(&self, queue: &TopicName, topic_id: TopicId) -> Result<Vec<(i32, Offset)>, JobsError> {
        let queue = self.queues.get(queue).ok_or(JobsError::UnknownQueue)?;
        let of_topic = queue.positions.iter().filter(|(source, _)| source.topic_id == topic_id);
        Ok(of_topic.map(|(source, position)| (source.partition, *position)).collect())
    }
}
