//! Workers that use the id of a lease again.

use super::*;

/// The acknowledgement finished the jobs of the lost response, which no worker had run.
#[test]
fn a_take_after_the_end_of_its_lease_does_not_finish_earlier_jobs() {
    for (max_attempts, state) in [(1, JobState::Dead), (2, JobState::Ready)] {
        let mut partition = Partition::with_queue();
        partition.enqueue(NewJob { max_attempts: Some(max_attempts), ..new_job("a") }).unwrap();
        assert_eq!(partition.take(1, 1), ["a"]);
        // The response is lost, and the worker repeats the request too late.
        partition.wait(10_000);
        partition.enqueue(NewJob { priority: 9, ..new_job("b") }).unwrap();
        assert_eq!(partition.take(1, 1), ["b"]);
        partition.fail_over(true);
        assert_eq!(partition.ack(1).unwrap().acknowledged, 1);
        assert_eq!((partition.state("a"), partition.state("b")), (Some(state), Some(JobState::Done)));
    }
}
