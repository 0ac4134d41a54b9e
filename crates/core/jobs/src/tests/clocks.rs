//! Wall clocks that are wrong, jump, or are corrected.

use super::*;

const DAY_MS: i64 = 86_400_000;

/// Creates a queue whose owner's wall clock is a day ahead.
fn partition_ahead() -> Partition {
    let mut partition = Partition::with_queue();
    (partition.clock_error_ms, partition.is_confirmed) = (DAY_MS, false);
    partition
}

fn correct_clock(partition: &mut Partition) {
    (partition.clock_error_ms, partition.is_confirmed) = (0, true);
}

#[test]
fn a_job_without_a_delay_keeps_its_turn_after_the_clock_is_corrected() {
    let mut partition = partition_ahead();
    partition.enqueue(new_job("a")).unwrap();
    partition.enqueue(NewJob { start: JobStart::After(60_000), ..new_job("delayed") }).unwrap();
    correct_clock(&mut partition);
    partition.fail_over(true);
    partition.wait(1);
    partition.enqueue(new_job("b")).unwrap();
    assert_eq!(partition.take(1, 10), ["a", "b"]);
    // The back-off ends before the time at which `a` was enqueued, and still applies.
    let states: Vec<JobState> = partition.fail(1).unwrap().iter().map(|job| job.state).collect();
    assert_eq!(states, [JobState::Scheduled; 2]);
}

#[test]
fn taken_jobs_become_ready_again_after_the_clock_is_corrected() {
    let endings: [fn(&mut Partition); 3] = [
        |partition| partition.wait(10_000),
        |partition| partition.call(ReturnJobs { queue: queue(), lease: lease(1) }),
        |partition| {
            let jobs = Some(Vec::new());
            let others = OtherJobs::Release;
            partition.call(AckJobs { queue: queue(), lease: lease(1), jobs, others }).unwrap();
        },
    ];
    for end_lease in endings {
        let mut partition = partition_ahead();
        partition.enqueue(new_job("a")).unwrap();
        partition.enqueue(NewJob { start: JobStart::After(1_000), ..new_job("b") }).unwrap();
        partition.wait(1_000);
        assert_eq!(partition.take(1, 2), ["a", "b"]);
        correct_clock(&mut partition);
        end_lease(&mut partition);
        partition.fail_over(true);
        assert_eq!(partition.take(2, 2), ["a", "b"]);
    }
}

#[test]
fn a_loaded_lease_lasts_at_most_its_length() {
    let mut partition = partition_ahead();
    partition.enqueue(new_job("a")).unwrap();
    assert_eq!(partition.take(1, 1), ["a"]);
    correct_clock(&mut partition);
    partition.fail_over(true);
    partition.wait(9_999);
    assert_eq!(partition.state("a"), Some(JobState::Taken));
    partition.wait(1);
    assert_eq!(partition.state("a"), Some(JobState::Ready));
}

/// Creates a queue in which the job `a` has just been finished.
fn partition_with_finished_job() -> Partition {
    let mut partition = Partition::with_queue();
    partition.enqueue(new_job("a")).unwrap();
    partition.take(1, 1);
    partition.ack(1).unwrap();
    partition
}

#[test]
fn ids_are_not_forgotten_while_the_clock_is_unconfirmed() {
    let mut partition = partition_with_finished_job();
    (partition.clock_error_ms, partition.is_confirmed) = (DAY_MS, false);
    partition.fail_over(true);
    assert!(partition.jobs.next_deadline() > Some(partition.now_ms), "the owner ticks without a pause");
    partition.wait(600_000);
    assert!(!partition.enqueue(new_job("a")).unwrap().is_new);
    correct_clock(&mut partition);
    partition.wait(10_000);
    assert_eq!(partition.state("a"), None);
}

#[test]
fn ids_are_kept_for_five_minutes_after_all_clocks_jump_forward() {
    let mut partition = partition_with_finished_job();
    partition.clock_error_ms = DAY_MS;
    partition.wait(299_999);
    assert!(!partition.enqueue(new_job("a")).unwrap().is_new);
    partition.wait(20_001);
    assert_eq!(partition.state("a"), None);
}

#[test]
fn ids_are_kept_for_five_minutes_after_a_failover_from_a_clock_that_was_behind() {
    let mut partition = partition_with_finished_job();
    partition.clock_error_ms = DAY_MS;
    partition.fail_over(true);
    partition.wait(299_999);
    assert!(!partition.enqueue(new_job("a")).unwrap().is_new);
    partition.wait(20_001);
    assert_eq!(partition.state("a"), None);
}

#[test]
fn a_job_that_seems_expired_waits_for_a_confirmed_clock() {
    let mut partition = Partition::with_queue();
    let expires_ms = Some(partition.now().unix_ms + 60_000);
    partition.enqueue(NewJob { expires_ms, ..new_job("a") }).unwrap();
    partition.enqueue(new_job("b")).unwrap();
    partition.clock_error_ms = DAY_MS;
    partition.is_confirmed = false;
    assert_eq!(partition.take(1, 10), ["b"]);
    correct_clock(&mut partition);
    assert_eq!(partition.take(2, 10), ["a"]);
}
