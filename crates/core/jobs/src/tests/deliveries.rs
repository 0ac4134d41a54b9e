//! The state that keeps retries of delayed records in their order and in their partitions.

use super::*;

/// Returns a delay topic's queue with two records of one key, and one of another.
fn with_records() -> Partition {
    let mut partition = Partition::new();
    partition.put_delivery().unwrap();
    let source = SourcePartition { topic_id: TopicId(Uuid::nil()), partition: 0 };
    let source = Some(SourceRange { partition: source, from: None, to: Offset(3) });
    let jobs = [("put", 1), ("delete", 1), ("other", 2)]
        .map(|(id, key)| NewJob { order_key: Some(key), ..new_job(id) });
    partition.call(EnqueueJobs { queue: queue(), creates_queue: false, jobs: jobs.into(), source }).unwrap();
    partition
}

#[test]
fn a_delivery_that_holds_a_whole_batch_gets_further_jobs_up_to_a_limit() {
    let mut partition = with_records();
    for expected in [&[false][..], &[true, false], &[true, true]] {
        let jobs =
            partition.call(TakeJobs { deliver_to: target_topic(), ..take_request(1, 1, false) }).unwrap();
        assert_eq!(jobs.iter().map(|job| job.is_repeated).collect::<Vec<_>>(), expected);
    }
}

#[test]
fn a_changed_due_time_changes_the_order() {
    let mut partition = with_records();
    let start = Some(JobStart::After(10));
    partition
        .call(ChangeJob { queue: queue(), id: "put".into(), priority: None, start, expires_ms: None })
        .unwrap();
    partition.wait(100);
    let jobs = partition.call(TakeJobs { deliver_to: target_topic(), ..take_request(1, 3, false) }).unwrap();
    assert_eq!(jobs.iter().max_by_key(|job| job.due).unwrap().id, "put".into());
}

#[test]
fn a_retry_blocks_its_key_and_keeps_its_partitions_after_a_failover() {
    let mut partition = with_records();
    let attempt = |partition: &mut Partition, jobs_max, target, id| {
        let partitions =
            Some(PartitionCounts { delay_topic: 1, target, target_id: TopicId(Uuid::from_u128(id)) });
        let mut jobs = partition
            .call(TakeJobs { deliver_to: target_topic(), partitions, ..take_request(1, jobs_max, false) })
            .unwrap();
        jobs.sort_by_key(|job| job.due);
        partition.fail(1).unwrap();
        partition.fail_over(true);
        jobs.iter()
            .map(|job| (job.blocked_until_ms.is_some(), job.partitions.unwrap().target))
            .collect::<Vec<_>>()
    };
    assert_eq!(attempt(&mut partition, 1, 2, 1), [(false, 2)]);
    assert_eq!(attempt(&mut partition, 3, 3, 1), [(true, 3), (false, 3)]);
    partition.wait(10_000);
    assert_eq!(attempt(&mut partition, 3, 4, 1), [(false, 2), (false, 3), (false, 3)]);
    partition.wait(20_000);
    assert_eq!(attempt(&mut partition, 3, 5, 2), [(false, 5); 3], "the target was replaced");
}

#[test]
fn a_cancellation_succeeds_only_if_the_record_is_not_delivered() {
    let mut partition = with_records();
    let cancel = |id: &str| CancelJob { queue: queue(), id: id.into() };
    for _ in 0..2 {
        assert_eq!(partition.call(cancel("put")), Ok(()));
    }
    partition.call(TakeJobs { deliver_to: target_topic(), ..take_request(1, 3, false) }).unwrap();
    partition.ack(1).unwrap();
    assert!(matches!(partition.call(cancel("other")), Err(JobsError::HasEnded { .. })));

    let source = SourcePartition { topic_id: TopicId(Uuid::nil()), partition: 0 };
    let source = Some(SourceRange { partition: source, from: Some(Offset(3)), to: Offset(4) });
    let again = EnqueueJobs { queue: queue(), creates_queue: false, jobs: vec![new_job("put")], source };
    let later = partition.call(again).unwrap().remove(0).unwrap().id;
    let refusal = JobsError::IdReused { id: "put".into(), later: later.clone() };
    assert_eq!(partition.call(cancel("put")), Err(refusal));
    assert_eq!(partition.state(later.as_str()), Some(JobState::Ready));
    assert_eq!(partition.call(cancel(later.as_str())), Ok(()));
    assert_eq!(partition.call(cancel("put")), Ok(()));
}

#[test]
fn a_delivery_that_extends_its_lease_stays_in_its_first_attempt() {
    let mut partition = with_records();
    for _ in 0..5 {
        let jobs =
            partition.call(TakeJobs { deliver_to: target_topic(), ..take_request(1, 3, false) }).unwrap();
        assert_eq!(jobs.iter().map(|job| job.attempt).collect::<Vec<_>>(), [1; 3]);
        let others = OtherJobs::Extend(60_000);
        partition.call(AckJobs { queue: queue(), lease: lease(1), jobs: Some(Vec::new()), others }).unwrap();
        partition.wait(40_000);
    }
}
