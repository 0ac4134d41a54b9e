//! Passes each request to the function that decides it.

use std::sync::Arc;

use access::WorkOwner;
use common::{Now, Token, TopicName};

use crate::{
    FetchPositions, JobRecord, Jobs, JobsDecision, JobsError, OtherJobs, Reply, Request, SourcePosition,
    owners::OVERDRAFT_BYTES,
};

impl Jobs {
    /// Handles a request. The reply may be part of a later decision. `sender` owns what the request
    /// creates, and is `None` for the cluster itself.
    pub fn handle(
        &mut self,
        token: Token,
        sender: Option<Arc<WorkOwner>>,
        request: Request,
        now: Now,
    ) -> JobsDecision {
        self.set_time(now);
        self.context.sender = sender;
        let all = JobRecord::size_bytes;
        let errors = JobRecord::error_bytes;
        let reply = match request {
            Request::TakeJobs(request) => {
                self.take(token, request);
                return self.end_decision();
            }
            Request::PutQueue(request) => Reply::PutQueue(self.put_queue(&request)),
            Request::DeleteQueue(request) => Reply::DeleteQueue(self.delete_queue(&request.queue)),
            Request::ListQueues(request) => Reply::ListQueues(self.describe_queues(&request)),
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
            Request::AckJobs(request) => {
                let overdraft = if request.others == OtherJobs::Keep { usize::MAX } else { OVERDRAFT_BYTES };
                Reply::AckJobs(self.metered(overdraft, errors, |it| it.acknowledge(&request)))
            }
            Request::FailJobs(request) => {
                Reply::FailJobs(self.metered(OVERDRAFT_BYTES, errors, |it| it.fail(&request)))
            }
            Request::ChangeJob(request) => Reply::ChangeJob(self.metered(0, all, |it| it.change(&request))),
            Request::CancelJob(request) => Reply::CancelJob(self.cancel(&request.queue, &request.id)),
            Request::DescribeJob(request) => {
                Reply::DescribeJob(self.describe_job(&request.queue, &request.id))
            }
            Request::ListJobs(request) => Reply::ListJobs(self.list(&request)),
            Request::RedriveJobs(request) => {
                let overdraft = if request.is_dry_run { usize::MAX } else { 0 };
                Reply::RedriveJobs(self.metered(overdraft, all, |it| it.redrive(&request)))
            }
            Request::BeginUpload(request) => {
                self.loading.begin_upload(request.upload, request.chunks, now);
                Reply::BeginUpload(())
            }
            Request::PutSchedule(request) => {
                Reply::PutSchedule(self.metered(OVERDRAFT_BYTES, all, |it| it.put_schedule(request)))
            }
            Request::DeleteSchedule(request) => {
                Reply::DeleteSchedule(self.delete_schedule(&request.queue, &request.name))
            }
            Request::ListSchedules(request) => Reply::ListSchedules(self.list_schedules(&request)),
            Request::CountReadable(request) => Reply::CountReadable(self.count_readable(&request.queue)),
            Request::FetchPositions(request) => Reply::FetchPositions(self.positions(&request)),
        };
        self.context.reply(token, reply);
        self.end_decision()
    }

    fn count_readable(&mut self, queue: &TopicName) -> Result<usize, JobsError> {
        self.queues.get(queue).ok_or(JobsError::UnknownQueue)?.readable_records(&mut self.context)
    }

    fn positions(&self, request: &FetchPositions) -> Result<Vec<SourcePosition>, JobsError> {
        let queue = self.queues.get(&request.queue).ok_or(JobsError::UnknownQueue)?;
        let positions = queue.positions.iter().map(|(&source, &next)| {
            let first_unread = queue.first_unread(source.partition).filter(|first| *first < next);
            SourcePosition { source, next, first_unread }
        });
        Ok(positions.collect())
    }
}
