//! Converts queue errors to problems.

use std::ops::RangeInclusive;

use access::quota::QuotaKey;
use auth::quotas::exhausted;
use coordinator_runtime::CoordinatorError;
use http_api::{ErrorCode, Problem, queues::JOB_ID_BYTES_MAX, routes};
use jobs::JobsError;

/// Converts a queue error to a problem.
pub fn from_jobs_error(queue: &str, error: &JobsError) -> Problem {
    let code = match error {
        JobsError::UnknownQueue => return unknown_queue(queue),
        JobsError::QuotaExceeded { wait } => return exhausted(QuotaKey::ProducerByteRate, *wait),
        JobsError::UnknownJob => ErrorCode::UnknownJob,
        JobsError::UnknownSchedule => ErrorCode::UnknownSchedule,
        JobsError::JobExists => ErrorCode::JobExists,
        JobsError::LeaseExpired => ErrorCode::LeaseExpired,
        JobsError::MemoryExhausted { .. } | JobsError::TooManyWorkers { .. } | JobsError::Paused(_) => {
            ErrorCode::Overloaded
        }
        JobsError::Delivers
        | JobsError::HasJobs
        | JobsError::NotWaiting
        | JobsError::HasEnded { .. }
        | JobsError::IdReused { .. } => ErrorCode::InvalidRequest,
        JobsError::StalePosition => ErrorCode::Internal,
    };
    Problem::new(code, format!("queue `{queue}`: {error}")).with("queue", queue)
}

/// Adds the name of a job or schedule to a not-found problem. Returns other problems
/// unchanged.
pub fn with_name(mut problem: Problem, queue: &str, name: &str) -> Problem {
    let kind = match problem.code {
        ErrorCode::UnknownJob => "job",
        ErrorCode::UnknownSchedule => "schedule",
        _ => return problem,
    };
    problem.detail = format!("queue `{queue}`: {kind} `{name}` does not exist");
    problem
}

/// Returns the problem for a queue that does not exist. Queues are not created implicitly, so that
/// a typo does not create one.
pub fn unknown_queue(queue: &str) -> Problem {
    Problem::new(ErrorCode::UnknownQueue, format!("queue `{queue}` does not exist")).with("queue", queue)
}

/// Explains how to create an unknown queue. Returns other problems unchanged.
pub fn suggest_creation(mut problem: Problem, queue: &str) -> Problem {
    if problem.code == ErrorCode::UnknownQueue {
        let path = routes::DESCRIBE_QUEUE.path_with(&[&queue]);
        problem.detail =
            format!("queue `{queue}` does not exist; create it with `PUT {path}`, or add `?create=true`");
    }
    problem
}

/// Returns the problem for an owner that cannot respond. The request is then retried.
pub fn unavailable(queue: &str, error: CoordinatorError) -> Problem {
    Problem::new(ErrorCode::CoordinatorNotAvailable, format!("queue `{queue}`: {error}"))
}

/// Returns the problem for an invalid field of a request.
pub fn invalid(field: &str, detail: impl Into<String>) -> Problem {
    Problem::new(ErrorCode::InvalidRequest, detail).with("field", field)
}

/// Checks the length of a field.
pub fn check_length(field: &str, bytes: usize, bytes_max: usize) -> Result<(), Problem> {
    if bytes <= bytes_max {
        return Ok(());
    }
    Err(invalid(field, format!("`{field}` is {bytes} bytes long; the maximum is {bytes_max}")))
}

/// Checks that a field is in a range.
pub fn check_range<T>(field: &str, value: T, range: std::ops::RangeInclusive<T>) -> Result<(), Problem>
where
    T: PartialOrd + std::fmt::Display,
{
    if range.contains(&value) {
        return Ok(());
    }
    let min = range.start();
    let max = range.end();
    Err(invalid(field, format!("`{field}` is {value}; use a value from {min} to {max}")))
}

/// The valid range of job times, in ms since 1970: from 1973 to 2286. It excludes timestamps in
/// seconds or microseconds.
pub const TIMES_MS: RangeInclusive<i64> = 100_000_000_000..=10_000_000_000_000;

/// Checks the id of a job or the name of a schedule.
pub fn check_id(field: &str, id: &str) -> Result<(), Problem> {
    // `.` and `..` cannot appear as path segments, even if they are percent-encoded.
    if !(1..=JOB_ID_BYTES_MAX).contains(&id.len()) || matches!(id, "." | "..") {
        let detail =
            format!("`{field}` must be 1 to {JOB_ID_BYTES_MAX} bytes long, and must not be `.` or `..`");
        return Err(invalid(field, detail));
    }
    // Workers pass the id in an environment variable.
    if id.contains('\0') {
        return Err(invalid(field, format!("`{field}` must not contain a zero byte")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_fits_into_a_path_and_an_environment_variable() {
        assert!(check_id("id", "a/b c").is_ok());
        assert!(["", "..", "a\0b"].into_iter().all(|id| check_id("id", id).is_err()));
    }

    #[test]
    fn a_problem_names_the_missing_job_or_schedule() {
        let detail = |error| with_name(from_jobs_error("mails", &error), "mails", "a").detail;
        assert_eq!(detail(JobsError::UnknownJob), "queue `mails`: job `a` does not exist");
        assert_eq!(detail(JobsError::UnknownSchedule), "queue `mails`: schedule `a` does not exist");
        assert!(detail(JobsError::UnknownQueue).starts_with("queue `mails` does not exist"));
    }
}
