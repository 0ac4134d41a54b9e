//! The headers with which a record of a delay topic sets its job id and its time of delivery.

use std::ops::RangeInclusive;

use http_api::{
    queues::{DELAY_MS_MAX, JOB_ID_BYTES_MAX},
    records::{ReadRecord, RecordHeader},
};
use jobs::UnreadRecords;

use crate::problems::{TIMES_MS, check_id};

/// The header with the time of delivery, in ms since 1970.
const DELIVER_AT: &str = "dmq-deliver-at";

/// The header with the delay, in ms after the timestamp of the record.
const DELAY_MS: &str = "dmq-delay-ms";

/// The header with the job id, which clients use to find or delete the job.
const ID: &str = "dmq-id";

/// The maximum length of a client-supplied id in bytes. The queue appends a number to an id that is
/// already in use.
const ID_BYTES_MAX: usize = JOB_ID_BYTES_MAX - 21;

/// Returns the job id for a record, taken from its `dmq-id` header or derived from its position.
/// The queue modifies an id that is already in use.
pub(crate) fn job_id(record: &ReadRecord) -> String {
    let is_valid = |id: &String| {
        id.len() <= ID_BYTES_MAX && check_id(ID, id).is_ok() && UnreadRecords::from_job_id(id).is_none()
    };
    let own = header_text(record, ID).filter(is_valid);
    own.unwrap_or_else(|| format!("{}-{}", record.partition, record.offset))
}

/// Returns the text of the last header with this name.
fn header_text(record: &ReadRecord, name: &str) -> Option<String> {
    let header = record.headers.iter().rfind(|header| header.key == name)?;
    let bytes = header.value.as_ref()?.decode().ok()??;
    std::str::from_utf8(&bytes).ok().map(str::to_owned)
}

/// Returns the time at which a record is due, in ms since 1970. Without a header, it is due
/// immediately. The delay of a record without a timestamp begins at `now_ms`.
///
/// # Errors
/// Describes an invalid header. Any guess at its meaning could deliver the record early.
pub(crate) fn due_ms(record: &ReadRecord, now_ms: i64) -> Result<i64, String> {
    let number = |name: &str, valid: RangeInclusive<i64>, expected: &str| {
        record.headers.iter().any(|header| header.key == name).then(|| {
            let text = header_text(record, name);
            let number = text.as_ref().and_then(|text| text.trim().parse().ok());
            number.filter(|number| valid.contains(number)).ok_or_else(|| {
                let found =
                    text.map_or_else(|| "not text".to_owned(), |text| format!("{:?}", format!("{text:.40}")));
                format!(
                    "header `{name}` is {found}; write the record again with {expected}, in decimal digits"
                )
            })
        })
    };
    if let Some(due_ms) = number(DELIVER_AT, TIMES_MS, "the whole milliseconds since 1970") {
        return due_ms;
    }
    // A client that subtracts the current time from a past one gets a negative delay.
    let delay_ms =
        number(DELAY_MS, -DELAY_MS_MAX..=DELAY_MS_MAX, "a delay of up to ten years in whole milliseconds");
    let start_ms = if record.timestamp <= 0 { now_ms } else { record.timestamp };
    match (delay_ms, record.headers.iter().find(|header| resembles_time(&header.key))) {
        (Some(delay_ms), _) => Ok(start_ms.saturating_add(delay_ms?)),
        (None, Some(RecordHeader { key, .. })) => Err(format!(
            "header `{key:.40}` is unknown; write the record again with `{DELAY_MS}` or `{DELIVER_AT}`"
        )),
        (None, None) => Ok(0),
    }
}

/// Sorts records that are read at `now_ms` as if each had been read when it was written. The queue
/// delivers overdue records in the order in which it receives them.
///
/// Records that were due when they were written keep their order, whatever their timestamps.
pub(crate) fn in_due_order(records: Vec<ReadRecord>, now_ms: i64) -> impl Iterator<Item = ReadRecord> {
    let mut written_ms = 0;
    let with_time = |record: ReadRecord| {
        written_ms = record.timestamp.min(now_ms).max(written_ms);
        (due_ms(&record, now_ms).unwrap_or(0).max(written_ms), record)
    };
    let mut records: Vec<_> = records.into_iter().map(with_time).collect();
    records.sort_by_key(|(due_ms, _)| *due_ms);
    records.into_iter().map(|(_, record)| record)
}

fn resembles_time(name: &str) -> bool {
    let mut letters = name.to_ascii_lowercase();
    letters.retain(|letter| letter.is_ascii_alphabetic());
    letters.contains("dmqdelay") || letters.contains("dmqdeliver")
}

pub(crate) fn is_time(header: &RecordHeader) -> bool {
    matches!(header.key.as_str(), DELIVER_AT | DELAY_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(headers: &str) -> ReadRecord {
        let text = format!(
            r#"{{"partition": 0, "offset": 5, "timestamp": 1000, "key": null, "value": null, "headers": {headers}}}"#
        );
        serde_json::from_str(&text).unwrap()
    }

    #[test]
    fn headers_determine_the_time_of_delivery() {
        let due = |headers: &str| due_ms(&record(headers), 0).unwrap();
        assert_eq!(due("[]"), 0);
        let delay = r#"[{"key": "dmq-delay-ms", "value": "500"}]"#;
        assert_eq!(due(delay), 1_500);
        for timestamp in [-1, 0] {
            assert_eq!(due_ms(&ReadRecord { timestamp, ..record(delay) }, 7_000), Ok(7_500));
        }
        let both =
            r#"[{"key": "dmq-delay-ms", "value": "5"}, {"key": "dmq-deliver-at", "value": "900000000000"}]"#;
        assert_eq!(due(both), 900_000_000_000);
        // `NTAw` is `500` in base64.
        assert_eq!(due(r#"[{"key": "dmq-delay-ms", "value": {"base64": "NTAw"}}]"#), 1_500);
    }

    #[test]
    fn overdue_records_are_ordered_by_their_due_time() {
        let delayed = |ms: u32| record(&format!(r#"[{{"key": "dmq-delay-ms", "value": "{ms}"}}]"#));
        let immediate = |timestamp| ReadRecord { timestamp, ..record("[]") };
        let records = [delayed(4_000), delayed(3_000), immediate(1_200), immediate(900), immediate(4_500)];
        let records = records
            .into_iter()
            .zip(0..)
            .map(|(it, offset)| ReadRecord { offset: common::Offset(offset), ..it });
        let offsets: Vec<i64> = in_due_order(records.collect(), 9_000).map(|it| it.offset.0).collect();
        assert_eq!(offsets, [2, 3, 1, 4, 0]);
    }

    #[test]
    fn other_forms_of_a_time_are_refused() {
        for (name, value) in [
            (DELAY_MS, r#""3600000.0""#),
            (DELAY_MS, r#"{"base64": "AAAAAAA27oA="}"#),
            (DELAY_MS, r#""1800000000000""#),
            (DELAY_MS, "null"),
            ("Dmq-Delay-Ms", r#""5""#),
            ("dmq_delay", r#""5""#),
            (DELIVER_AT, r#""1800000000""#),
            (DELIVER_AT, r#""2027-01-15T08:00:00Z""#),
        ] {
            let due = due_ms(&record(&format!(r#"[{{"key": "{name}", "value": {value}}}]"#)), 0);
            assert!(due.as_ref().is_err_and(|reason| reason.contains(name)), "{value}: {due:?}");
        }
    }

    #[test]
    fn a_header_can_contain_the_id_of_the_job() {
        assert_eq!(job_id(&record("[]")), "0-5");
        assert_eq!(job_id(&record(r#"[{"key": "dmq-id", "value": "order-7"}]"#)), "order-7");
        let too_long = "x".repeat(ID_BYTES_MAX + 1);
        for invalid in ["..", too_long.as_str()] {
            let headers = format!(r#"[{{"key": "dmq-id", "value": "{invalid}"}}]"#);
            assert_eq!(job_id(&record(&headers)), "0-5");
        }
    }
}
