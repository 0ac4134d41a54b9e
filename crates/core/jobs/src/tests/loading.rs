//! The indexes that a new owner builds from the log.

use super::*;

/// Describes the indexes of all queues, and the memory in use.
fn indexes(jobs: &Jobs) -> String {
    let queues = jobs.queues.values();
    let queues: Vec<_> =
        queues.map(|it| (&it.jobs, &it.order, &it.ready_since, &it.leases, it.counts)).collect();
    format!("{queues:?} {:?} {}", jobs.context.timers, jobs.context.memory.pool.used())
}

#[test]
fn a_failover_rebuilds_the_indexes_of_all_queues() {
    let mut partition = Partition::new();
    for name in ["first", "mail", "other"] {
        // Ids, enqueue times and due times all have different orders.
        let job = |number: i64| NewJob {
            start: JobStart::After(number * 7 % 5 * 1_000),
            ..new_job(&(number * 11 % 40).to_string())
        };
        let queue = TopicName::new(name).unwrap();
        let jobs = (0..40).map(job).collect();
        partition.call(EnqueueJobs { queue, creates_queue: true, jobs, source: None }).unwrap();
    }
    assert_eq!((partition.take(1, 2).len(), partition.take(2, 2).len()), (2, 2));
    partition.ack(1).unwrap();
    let before = indexes(&partition.jobs);
    for is_compacted in [false, true] {
        partition.fail_over(is_compacted);
        assert_eq!(indexes(&partition.jobs), before);
    }
}
