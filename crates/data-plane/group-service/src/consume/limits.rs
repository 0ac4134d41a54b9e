//! The limits of polls and acknowledgements. The first broker and each leader check them.

use http_api::{
    ErrorCode, Problem,
    group_reading::{
        AckRequest, LEASE_MS, POLL_PARTITIONS_MAX, POLL_RECORDS_MAX, POLL_TOPICS_MAX, PollRequest,
        REASON_BYTES_MAX,
    },
    records::WAIT_MS_MAX,
};

/// Checks that the request's fields are within their limits.
pub(crate) fn check_poll(request: &PollRequest) -> Result<(), Problem> {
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
pub(crate) fn check_topic_count(topics: usize, min: usize) -> Result<(), Problem> {
    if (min..=POLL_TOPICS_MAX).contains(&topics) {
        return Ok(());
    }
    let detail = format!("`topics` has {topics} names; send {min} to {POLL_TOPICS_MAX}");
    Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "topics"))
}

/// Checks the number of partitions that a poll reads.
pub(crate) fn check_partition_count(total: usize) -> Result<(), Problem> {
    if total <= POLL_PARTITIONS_MAX {
        return Ok(());
    }
    let detail = format!(
        "the requested topics have {total} partitions in total; the maximum is {POLL_PARTITIONS_MAX}"
    );
    Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "topics"))
}

pub(crate) fn check_lease_ms(lease_ms: i64) -> Result<(), Problem> {
    if LEASE_MS.contains(&lease_ms) {
        return Ok(());
    }
    let min = LEASE_MS.start();
    let max = LEASE_MS.end();
    let detail = format!("`leaseMs` is {lease_ms}; use a value from {min} to {max}");
    Err(Problem::new(ErrorCode::InvalidRequest, detail).with("field", "leaseMs").with("value", lease_ms))
}

/// Whether the request releases records or extends their lease.
pub(crate) fn keeps_records(request: &AckRequest) -> bool {
    request.release || request.lease_ms.is_some()
}

pub(crate) fn check_ack(request: &AckRequest) -> Result<(), Problem> {
    let invalid =
        |field: &str, detail: String| Problem::new(ErrorCode::InvalidRequest, detail).with("field", field);
    if request.release && request.lease_ms.is_some() {
        let detail = "`release` and `leaseMs` cannot be combined; send only one of them".to_owned();
        return Err(invalid("release", detail));
    }
    if request.reject && request.records.is_none() && keeps_records(request) {
        let detail =
            "`reject` with `release` or `leaseMs` is ambiguous; list the rejected records in `records`";
        return Err(invalid("records", detail.to_owned()));
    }
    request.lease_ms.map_or(Ok(()), check_lease_ms)?;
    let count = request.records.as_ref().map_or(0, Vec::len);
    if count > POLL_RECORDS_MAX {
        let detail = format!("`records` has {count} items; the maximum is {POLL_RECORDS_MAX}");
        return Err(invalid("records", detail));
    }
    let length = request.error.as_ref().map_or(0, String::len);
    if length > REASON_BYTES_MAX {
        let detail = format!("`error` is {length} bytes long; the maximum is {REASON_BYTES_MAX}");
        return Err(invalid("error", detail));
    }
    if request.error.is_some() && !request.reject {
        return Err(invalid("error", "`error` can only be used with `\"reject\": true`".to_owned()));
    }
    Ok(())
}
