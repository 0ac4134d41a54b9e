//! Dead jobs that an operator sends back.

use super::*;

#[test]
fn redrive_sends_the_oldest_dead_jobs_back() {
    let mut partition = Partition::with_queue();
    for id in ["c", "b", "a", "ready"] {
        partition.enqueue(NewJob { max_attempts: Some(1), ..new_job(id) }).unwrap();
    }
    partition.take(1, 3);
    partition.fail(1).unwrap();
    let mut redrive = |jobs: Option<&[&str]>| {
        let jobs = jobs.map(|jobs| jobs.iter().map(|id| JobId::from(*id)).collect());
        let request = RedriveJobs { jobs, limit: 2, is_dry_run: true, ..redrive_all() };
        let RedrivenJobs { jobs, has_more } = partition.call(request).unwrap();
        (jobs.into_iter().map(|id| id.to_string()).collect::<String>(), has_more)
    };
    assert_eq!(redrive(None), ("cb".to_owned(), true));
    assert_eq!(redrive(Some(&["ready", "a", "a", "b"])), ("ab".to_owned(), false));
}

#[test]
fn a_redrive_can_be_slow() {
    let mut partition = Partition::with_queue();
    for id in ["a", "b", "c"] {
        partition.enqueue(NewJob { max_attempts: Some(1), ..new_job(id) }).unwrap();
    }
    partition.take(1, 3);
    partition.fail(1).unwrap();
    partition.call(RedriveJobs { per_second: Some(2), ..redrive_all() }).unwrap();
    assert_eq!(partition.take(2, 3), ["a"]);
    partition.fail_over(true);
    partition.wait(499);
    assert!(partition.take(3, 3).is_empty());
    partition.wait(501);
    assert_eq!(partition.take(4, 3), ["b", "c"]);
}

/// The rate began again with each request.
#[test]
fn a_slow_redrive_can_continue_after_an_earlier_one() {
    let mut partition = Partition::with_queue();
    for id in ["a", "b", "c"] {
        partition.enqueue(NewJob { max_attempts: Some(1), ..new_job(id) }).unwrap();
    }
    partition.take(1, 3);
    partition.fail(1).unwrap();
    let redrive = RedriveJobs { per_second: Some(2), limit: 2, ..redrive_all() };
    partition.call(redrive.clone()).unwrap();
    partition.call(RedriveJobs { delay_ms: 1_000, ..redrive }).unwrap();
    partition.wait(999);
    assert_eq!(partition.take(2, 3), ["a", "b"]);
    partition.wait(1);
    assert_eq!(partition.take(3, 3), ["c"]);
}
