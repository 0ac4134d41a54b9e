//! Work that belongs to users: permissions, quotas and shares.

use std::{sync::Mutex, time::Duration};

use access::{Operation, quota::QuotaKey};
use common::pool::Class;

use super::*;

/// Rules that can deny everything to `eve`, and that limit what she writes.
#[derive(Debug, Default)]
struct EveRules(Mutex<EveState>);

#[derive(Debug, Default)]
struct EveState {
    is_deleted: bool,
    written_bytes: usize,
    quota_bytes: Option<usize>,
}

impl EveRules {
    fn change(&self, change: impl FnOnce(&mut EveState)) {
        change(&mut self.0.lock().unwrap());
    }
}

impl OwnerRules for EveRules {
    fn check_permission(&self, owner: &WorkOwner, _: Operation, _: &TopicName) -> Result<(), String> {
        let is_refused = owner.principal.user() == "eve" && self.0.lock().unwrap().is_deleted;
        if is_refused { Err("deleted".to_owned()) } else { Ok(()) }
    }

    fn check_quota(&self, owner: &WorkOwner, _: QuotaKey) -> Result<(), Throttled> {
        let eve = self.0.lock().unwrap();
        if owner.principal.user() == "eve" && eve.quota_bytes.is_some_and(|max| eve.written_bytes > max) {
            return Err(Throttled { wait: Duration::from_secs(1), reason: "quota".to_owned() });
        }
        Ok(())
    }

    fn charge_written(&self, owner: &WorkOwner, bytes: usize) {
        if owner.principal.user() == "eve" {
            self.change(|eve| eve.written_bytes += bytes);
        }
    }

    fn class(&self, _: &WorkOwner) -> Class {
        Class::Ordinary
    }
}

fn user(name: &str) -> Option<Arc<WorkOwner>> {
    let principal = format!("User:{name}").parse().unwrap();
    let address = [10, 0, 0, 7].into();
    Some(Arc::new(WorkOwner { principal, address, roles: Vec::new(), has_stored_login: true }))
}

/// Returns a partition with a queue of the cluster, to which `eve` sends the next requests.
fn start() -> (Partition, Arc<EveRules>) {
    let mut partition = Partition::with_queue();
    let rules = Arc::<EveRules>::default();
    partition.jobs.context.rules = Some(rules.clone());
    partition.sender = user("eve");
    (partition, rules)
}

fn put_schedule(partition: &mut Partition) -> Result<ScheduleDescription, JobsError> {
    let recurrence = Recurrence::Every(1_000);
    let body = Bytes::from(vec![0; 60_000]);
    partition.call(PutSchedule {
        queue: queue(),
        name: "s".into(),
        recurrence,
        body,
        priority: 0,
        max_attempts: None,
    })
}

fn pause_reason(partition: &mut Partition) -> Option<String> {
    partition.call(ListSchedules { queue: queue(), after: None, limit: 1 }).unwrap().remove(0).pause_reason
}

fn large_job(number: usize) -> NewJob {
    NewJob { body: JobBody::Inline(Bytes::from(vec![0; 10_000])), ..new_job(&number.to_string()) }
}

/// Enqueues the record at `offset` of the delay topic.
fn read_record(partition: &mut Partition, offset: i64, job: NewJob) -> Result<(), JobsError> {
    let source = SourcePartition { topic_id: TopicId(Uuid::nil()), partition: 0 };
    let from = (offset > 0).then_some(Offset(offset));
    let source = Some(SourceRange { partition: source, from, to: Offset(offset + 1) });
    partition.call(EnqueueJobs { queue: queue(), creates_queue: false, jobs: vec![job], source }).map(drop)
}

fn delivery() -> TakeJobs {
    TakeJobs { deliver_to: target_topic(), ..take_request(1, 1, false) }
}

#[test]
fn a_queue_of_a_deleted_user_stores_only_its_first_position() {
    let (mut partition, rules) = start();
    partition.put_delivery().unwrap();
    rules.change(|eve| eve.is_deleted = true);
    assert!(read_record(&mut partition, 0, new_job("a")).is_err());
    let source = SourcePartition { topic_id: TopicId(Uuid::nil()), partition: 0 };
    for (from, to) in [(None, Offset(3)), (Some(Offset(3)), Offset(4))] {
        let source = Some(SourceRange { partition: source, from, to });
        let request = EnqueueJobs { queue: queue(), creates_queue: false, jobs: Vec::new(), source };
        assert_eq!(partition.call(request).is_ok(), from.is_none());
    }
}

#[test]
fn a_schedule_of_a_deleted_user_writes_nothing_until_it_is_taken_over() {
    let (mut partition, rules) = start();
    put_schedule(&mut partition).unwrap();
    rules.change(|eve| eve.is_deleted = true);
    let records = partition.log.len();
    partition.wait(2_500);
    partition.fail_over(false);
    partition.wait(2_000);
    assert_eq!(partition.log.len(), records);
    assert!(pause_reason(&mut partition).unwrap().starts_with("deleted"));

    partition.sender = user("ann");
    assert_eq!(put_schedule(&mut partition).unwrap().pause_reason, None);
    partition.wait(500);
    assert_eq!(partition.take(1, 10), ["s@1000", "s@5000"]);
}

#[test]
fn schedules_wait_for_the_quota_and_can_be_corrected_meanwhile() {
    let (mut partition, rules) = start();
    rules.change(|eve| eve.quota_bytes = Some(100_000));
    put_schedule(&mut partition).unwrap();
    partition.wait(10_000);
    assert_eq!(partition.take(1, 10), ["s@1000"]);
    assert_eq!(pause_reason(&mut partition).unwrap(), "quota");
    let corrections = (0..100).take_while(|_| put_schedule(&mut partition).is_ok()).count();
    assert_eq!(corrections, 70, "the overdraft has 4 MiB");
    rules.change(|eve| eve.quota_bytes = None);
    partition.wait(0);
    assert_eq!(partition.take(2, 10), ["s@2000"]);
}

#[test]
fn a_redrive_counts_against_the_quota() {
    let (mut partition, rules) = start();
    for id in ["a", "b"] {
        partition.enqueue(NewJob { max_attempts: Some(1), ..new_job(id) }).unwrap();
    }
    partition.take(1, 2);
    partition.fail(1).unwrap();
    rules.change(|eve| eve.quota_bytes = Some(100));
    let redrive = RedriveJobs { limit: 1, per_second: Some(1), ..redrive_all() };
    partition.call(redrive.clone()).unwrap();
    assert!(matches!(partition.call(redrive), Err(JobsError::QuotaExceeded { .. })));
    assert_eq!(partition.state("b"), Some(JobState::Dead));
}

#[test]
fn a_paused_delivery_finishes_only_the_records_that_it_holds() {
    let (mut partition, rules) = start();
    partition.put_delivery().unwrap();
    read_record(&mut partition, 0, new_job("a")).unwrap();
    read_record(&mut partition, 1, new_job("b")).unwrap();
    partition.call(delivery()).unwrap();
    rules.change(|eve| eve.is_deleted = true);
    partition.fail_over(true);
    for _ in 0..2 {
        partition.wait(9_000);
        assert_eq!(partition.call(delivery()).unwrap()[0].id, "a".into(), "also after the lease has ended");
    }
    partition.ack(1).unwrap();
    assert!(matches!(partition.call(delivery()), Err(JobsError::Paused(_))));
    assert!(matches!(read_record(&mut partition, 2, new_job("c")), Err(JobsError::Paused(_))));

    partition.sender = user("ann");
    partition.put(QueueChanges { max_attempts: Some(3), ..QueueChanges::default() });
    assert!(partition.call(DescribeQueue { queue: queue() }).unwrap().pause_reason.is_some());
    assert_eq!(partition.put_delivery().unwrap().pause_reason, None);
    let job = partition.call(delivery()).unwrap().remove(0);
    assert_eq!((job.id.as_str(), job.attempt), ("b", 1));
}

#[test]
fn records_never_reach_a_former_target() {
    let (mut partition, _) = start();
    partition.put_delivery().unwrap();
    let waiting = partition.send(TakeJobs { waits: true, ..delivery() });
    let deliver_to = TopicName::new("other").ok();
    partition.call(PutQueue { queue: queue(), changes: QueueChanges::default(), deliver_to }).unwrap();
    read_record(&mut partition, 0, new_job("a")).unwrap();
    assert_eq!(partition.replies.remove(&waiting), Some(Reply::TakeJobs(Err(JobsError::Delivers))));
    assert_eq!(partition.call(delivery()), Err(JobsError::Delivers));
}

#[test]
fn a_user_fills_only_her_own_share_even_after_a_failover() {
    let (mut partition, _) = start();
    partition.jobs.set_memory_bytes_max(1 << 20);
    let accepted = (0..200).take_while(|number| partition.enqueue(large_job(*number)).is_ok()).count();
    assert!((60..70).contains(&accepted), "{accepted}");
    partition.fail_over(true);
    assert!(matches!(partition.enqueue(large_job(200)), Err(JobsError::MemoryExhausted { .. })));
    partition.sender = user("ann");
    partition.enqueue(large_job(200)).unwrap();
}

#[test]
fn a_delay_topic_leaves_room_for_the_other_queues_of_its_owner() {
    let (mut partition, _) = start();
    partition.jobs.set_memory_bytes_max(4 << 20);
    partition.put_delivery().unwrap();
    let mut offset = 0;
    while partition.call(CountReadable { queue: queue() }).is_ok() {
        read_record(&mut partition, offset, large_job(usize::try_from(offset).unwrap())).unwrap();
        offset += 1;
    }
    let deliver_to = target_topic();
    let other =
        PutQueue { queue: TopicName::new("other").unwrap(), changes: QueueChanges::default(), deliver_to };
    assert_eq!(partition.call(other).unwrap().pause_reason, None);
    assert_eq!(partition.call(delivery()).unwrap().len(), 1, "a full queue still delivers");
}

#[test]
fn ids_are_forgotten_early_if_their_owner_is_short_of_memory() {
    let (mut partition, _) = start();
    partition.jobs.set_memory_bytes_max(1 << 20);
    for number in 0..50 {
        partition.enqueue(large_job(number)).unwrap();
    }
    partition.take(1, 1);
    partition.ack(1).unwrap();
    partition.wait(29_999);
    assert_eq!(partition.state("0"), Some(JobState::Done));
    partition.wait(1);
    assert_eq!(partition.state("0"), None);
}
