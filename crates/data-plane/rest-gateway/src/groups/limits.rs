//! The limits of a poll. The first broker checks them, and each leader does so again.

use http_api::{
    ErrorCode, Problem,
    group_reading::{LEASE_MS, POLL_PARTITIONS_MAX, POLL_RECORDS_MAX, POLL_TOPICS_MAX, PollRequest},
    records::WAIT_MS_MAX,
};

/// Checks that the request's fields are within their limits.
pub(super) fn check_poll(request: &PollRequest) -> Result<(), Problem> {
    let out_of_range = |field: &str, value: u64, bound: String| {
        let detail = format!("`{field}` is {value}; {bound}");
        Problem::new(ErrorCode::InvalidRequest, detail).with("field", field).with("value", value)
    };
    let as_u64 = |value: usize| u64::try_from(value).unwrap_or(u64::MAX);
    let records = request.max_records;
    check_topic_count(request.topics.len(), 1)?;
    if !(1..=POLL_RECORDS_MAX).contains(&records) {
        let bound = format!("use a value from 1 to {POLL_RECORDS_MAX}");
        return Err(out_of_range("maxRecords", as_u64(records), bound));
    }
    if request.max_wait_ms > WAIT_MS_MAX {
        let bound = format!("the maximum is {WAIT_MS_MAX}");
        return Err(out_of_range("maxWaitMs", request.max_wait_ms, bound));
    }
    check_lease_ms(request.lease_ms)
}

/// Checks the number of topics in a request.
pub(super) fn check_topic_count(topics: usize, min: usize) -> Result<(), Problem> {
    if (min..=POLL_TOPICS_MAX).contains(&topics) {
        return Ok(());
    }
    let detail = format!("`topics` has {topics} names; send {min} to {POLL_TOPICS_MAX}");
    Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "topics"))
}

/// Checks the number of partitions that a poll reads.
pub(super) fn check_partition_count(total: usize) -> Result<(), Problem> {
    if total <= POLL_PARTITIONS_MAX {
        return Ok(());
    }
    let detail = format!(
        "the requested topics have {total} partitions in total; the maximum is {POLL_PARTITIONS_MAX}"
    );
    Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "topics"))
}

pub(super) fn check_lease_ms(lease_ms: i64) -> Result<(), Problem> {
    if LEASE_MS.contains(&lease_ms) {
        return Ok(());
    }
    let min = LEASE_MS.start();
    let max = LEASE_MS.end();
    let detail = format!("`leaseMs` is {lease_ms}; use a value from {min} to {max}");
    Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "leaseMs").with("value", lease_ms))
}
