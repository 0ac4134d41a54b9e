//! The state that keeps retries of delayed records in their order and in their partitions.

use super::*;

#[test]
fn a_retry_blocks_its_key_and_keeps_its_partitions_after_a_failover() {
    let mut partition = Partition::new();
    partition.put_delivery().unwrap();
    let source = SourcePartition { topic_id: TopicId(Uuid::nil()), partition: 0 };
    let source = Some(SourceRange { partition: source, from: None, to: Offset(3) });
    let jobs = [("put", 1), ("delete", 1), ("other", 2)]
        .map(|(id, key)| NewJob { order_key: Some(key), ..new_job(id) });
    partition.call(EnqueueJobs { queue: queue(), creates_queue: false, jobs: jobs.into(), source }).unwrap();
    let attempt = |partition: &mut Partition, jobs_max, target| {
        let partitions = Some(PartitionCounts { delay_topic: 1, target });
        let mut jobs = partition
            .call(TakeJobs { is_delivery: true, partitions, ..take_request(1, jobs_max, false) })
            .unwrap();
        jobs.sort_by_key(|job| job.due);
        partition.fail(1).unwrap();
        partition.fail_over(true);
        jobs.iter()
            .map(|job| (job.blocked_until_ms.is_some(), job.partitions.unwrap().target))
            .collect::<Vec<_>>()
    };
    assert_eq!(attempt(&mut partition, 1, 2), [(false, 2)]);
    assert_eq!(attempt(&mut partition, 3, 3), [(true, 3), (false, 3)]);
    partition.wait(10_000);
    assert_eq!(attempt(&mut partition, 3, 4), [(false, 2), (false, 3), (false, 3)]);
}
