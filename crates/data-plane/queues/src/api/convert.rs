//! Converts jobs and queues between the types of the REST API and those of `jobs`.

use common::BrokerId;
use http_api::{
    Problem,
    queues::{
        Backoff, DELAY_MS_MAX, JobInfo, JobOptions, JobRates, JobState, JobStatus, PRIORITY_MAX, QueueInfo,
        TakenJob,
    },
    records::{DataFormat, JsonBytes, RequestedFormat},
};
use jobs as state;
use jobs::{JobBody, JobPlace, JobStart, QueueSettings};

use crate::problems::{TIMES_MS, check_range, invalid};

/// The maximum number of attempts that a job can have.
pub(crate) const ATTEMPTS_MAX: u32 = 1_000;

/// Checks that a time is plausible in milliseconds. With the wrong unit, a job would run or expire
/// either immediately or never.
fn check_time(field: &str, time: Option<i64>) -> Result<(), Problem> {
    match time {
        Some(ms) if !TIMES_MS.contains(&ms) => {
            Err(invalid(field, format!("`{field}` is {ms}; use the number of milliseconds since 1970")))
        }
        _ => Ok(()),
    }
}

/// Validates the options and creates a job.
pub(crate) fn new_job(id: &str, body: JobBody, options: &JobOptions) -> Result<state::NewJob, Problem> {
    let priority = options.priority.unwrap_or(0);
    check_range("priority", priority, 0..=PRIORITY_MAX)?;
    if let Some(attempts) = options.max_attempts {
        check_range("maxAttempts", attempts, 1..=ATTEMPTS_MAX)?;
    }
    let start = job_start(options)?.unwrap_or(JobStart::After(0));
    let expires_ms = options.expires_at;
    let max_attempts = options.max_attempts;
    Ok(state::NewJob { id: id.into(), body, priority, start, expires_ms, max_attempts, order_key: None })
}

/// Checks the times of a job. Returns the time of the next attempt, if the request specifies one.
pub(crate) fn job_start(options: &JobOptions) -> Result<Option<JobStart>, Problem> {
    check_time("runAt", options.run_at)?;
    check_time("expiresAt", options.expires_at)?;
    match (options.run_at, options.delay_ms) {
        (Some(_), Some(_)) => {
            Err(invalid("delayMs", "`runAt` and `delayMs` cannot be combined; send only one of them"))
        }
        (Some(run_at), None) => Ok(Some(JobStart::At(run_at))),
        (None, Some(delay_ms)) => {
            check_range("delayMs", delay_ms, 0..=DELAY_MS_MAX)?;
            Ok(Some(JobStart::After(delay_ms)))
        }
        (None, None) => Ok(None),
    }
}

/// Converts the state of a job after a change.
pub fn job_status(status: &state::JobStatus) -> JobStatus {
    JobStatus { id: status.id.to_string(), state: job_state(status.state), run_at: status.run_at_ms }
}

pub(crate) fn job_state(job_state: state::JobState) -> JobState {
    match job_state {
        state::JobState::Ready => JobState::Ready,
        state::JobState::Scheduled => JobState::Scheduled,
        state::JobState::Taken => JobState::Taken,
        state::JobState::Dead => JobState::Dead,
        state::JobState::Done => JobState::Done,
        state::JobState::Cancelled => JobState::Cancelled,
        state::JobState::Expired => JobState::Expired,
    }
}

/// Converts the state filter of a job listing. Finished jobs cannot be listed.
pub(crate) fn listed_state(job_state: JobState) -> Result<state::JobState, Problem> {
    match job_state {
        JobState::Ready => Ok(state::JobState::Ready),
        JobState::Scheduled => Ok(state::JobState::Scheduled),
        JobState::Taken => Ok(state::JobState::Taken),
        JobState::Dead => Ok(state::JobState::Dead),
        JobState::Done | JobState::Cancelled | JobState::Expired => {
            Err(invalid("state", "`state` must be `ready`, `scheduled`, `taken` or `dead`"))
        }
    }
}

/// Encodes a small body. Large bodies are fetched with a separate request.
pub(crate) fn json_body(body: &JobBody) -> Option<JsonBytes> {
    let JobBody::Inline(bytes) = body else { return None };
    let (encoded, format) = JsonBytes::encode(Some(bytes), RequestedFormat::Auto)?;
    // Unlike records, jobs need not fit on one line. With its line ends, an embedded body differs
    // from the original only if it is shorter, which a worker can detect.
    let original = (format == DataFormat::Json).then(|| serde_json::from_slice(bytes).ok());
    Some(original.flatten().unwrap_or(encoded))
}

/// Converts a job for its worker.
pub fn taken_job(job: &state::TakenJob) -> TakenJob {
    TakenJob {
        id: job.id.to_string(),
        body: json_body(&job.body),
        body_bytes: job.body.size_bytes(),
        priority: job.priority,
        attempt: job.attempt,
        max_attempts: job.max_attempts,
        enqueued_at: job.enqueued_ms,
        error: job.error.as_deref().map(str::to_owned),
    }
}

/// Converts the description of a job.
pub fn job_info(job: &state::JobDescription) -> JobInfo {
    let details = job.details.as_ref();
    JobInfo {
        id: job.id.to_string(),
        state: job_state(job.state),
        body: details.and_then(|it| json_body(&it.body)),
        body_bytes: details.map(|it| it.body.size_bytes()),
        priority: details.map(|it| it.priority),
        attempt: details.map(|it| it.attempt),
        max_attempts: details.map(|it| it.max_attempts),
        enqueued_at: details.map(|it| it.enqueued_ms),
        run_at: details.and_then(|it| it.run_at_ms),
        lease_ends_at: details.and_then(|it| it.lease_ends_ms),
        expires_at: details.and_then(|it| it.expires_ms),
        error: details.and_then(|it| it.error.as_deref()).map(str::to_owned),
        failed_at: details.and_then(|it| it.failed_ms),
    }
}

/// Converts the description of a queue, and adds its explanation.
pub fn queue_info(queue: state::QueueDescription, broker_id: BrokerId) -> QueueInfo {
    let QueueSettings {
        max_attempts,
        first_retry_ms,
        max_retry_ms,
        aging_ms,
        is_strict,
        is_paused,
        deliver_to,
    } = queue.settings;
    let mut info = QueueInfo {
        name: queue.name.to_string(),
        ready: queue.counts.ready,
        scheduled: queue.counts.scheduled,
        taken: queue.counts.taken,
        dead: queue.counts.dead,
        ready_since: queue.ready_since_ms,
        waiting_workers: queue.waiting_workers,
        busy_workers: queue.leases,
        last_minute: JobRates { enqueued: queue.enqueued, done: queue.done, failed: queue.failed },
        max_attempts,
        backoff: Backoff { first_ms: first_retry_ms, max_ms: max_retry_ms },
        aging_ms,
        strict: is_strict,
        paused: is_paused,
        deliver_to,
        owner: queue.owner.map(|owner| owner.principal.to_string()),
        pause_reason: queue.pause_reason,
        broker_id,
        explanation: None,
    };
    info.explanation = Some(explain::queues::explain(&info, runtime::clock::unix_ms()));
    info
}

/// Encodes a position in the list of jobs as a cursor for clients.
pub fn place_text(place: JobPlace) -> String {
    let state = match place.state {
        state::JobState::Ready => "ready",
        state::JobState::Scheduled => "scheduled",
        state::JobState::Taken => "taken",
        _ => "dead",
    };
    format!("{state}_{}_{}_{}", place.rank, place.minor, place.number)
}

/// Parses the result of [`place_text`].
pub(crate) fn parse_place(text: &str) -> Result<JobPlace, Problem> {
    read_place(text).ok_or_else(|| {
        invalid("after", format!("`after` is `{text}`; use the `next` value from the previous page"))
    })
}

fn read_place(text: &str) -> Option<JobPlace> {
    let mut parts = text.split('_');
    let state = match parts.next()? {
        "ready" => state::JobState::Ready,
        "scheduled" => state::JobState::Scheduled,
        "taken" => state::JobState::Taken,
        "dead" => state::JobState::Dead,
        _ => return None,
    };
    let rank = parts.next()?.parse().ok()?;
    let minor = parts.next()?.parse().ok()?;
    let number = parts.next()?.parse().ok()?;
    parts.next().is_none().then_some(JobPlace { state, rank, minor, number })
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn times_in_seconds_are_refused() {
        let create = |run_at, expires_at| {
            let options = JobOptions { run_at, expires_at, ..JobOptions::default() };
            new_job("a", JobBody::Inline(Bytes::new()), &options)
        };
        assert!(create(Some(1_800_000_000_000), Some(1_800_000_001_000)).is_ok());
        for time in [1_800_000_000, 1_800_000_000_000_000, -1] {
            assert!(create(Some(time), None).is_err(), "{time}");
            assert!(create(None, Some(time)).is_err(), "{time}");
        }
    }

    #[test]
    fn places_can_be_parsed() {
        let place = JobPlace { state: state::JobState::Ready, rank: -9, minor: i64::MIN, number: u64::MAX };
        assert_eq!(parse_place(&place_text(place)).unwrap(), place);
        for text in ["", "ready", "done_1_1_1", "ready_1_1_1_1", "ready_a_1_1"] {
            assert!(parse_place(text).is_err(), "{text}");
        }
    }

    #[test]
    fn bodies_keep_their_line_ends() {
        let encode = |text: &'static str| json_body(&JobBody::Inline(Bytes::from(text))).unwrap();
        let json = "{\r\n  \"a\": 1\n}";
        assert_eq!(serde_json::to_string(&encode(json)).unwrap(), json, "it is still an object");
        for text in [json, "[\"a\nb\"]", "a\nb\n"] {
            assert_eq!(encode(text).decode().unwrap().unwrap(), text.as_bytes());
        }
    }
}
