//! Each test is a history in which the brokers violate one guarantee, or none.

use super::*;

const PARTITION: PartitionId = PartitionId(0);

fn id(number: u64) -> RecordId {
    RecordId { writer: 1, number }
}

fn sent(number: u64, outcome: SendOutcome) -> SentRecord {
    let now = Instant::now();
    SentRecord { id: id(number), partition: PARTITION, begun: now, ended: now, outcome }
}

fn acknowledged(number: u64, offset: i64) -> SentRecord {
    sent(number, SendOutcome::Acknowledged(Some(Offset(offset))))
}

/// A log with these records, starting at offset 0.
fn log(numbers: &[u64]) -> Vec<StoredRecord> {
    let stored = |(offset, number): (usize, &u64)| StoredRecord {
        offset: Offset(offset as i64),
        id: Some(id(*number)),
    };
    numbers.iter().enumerate().map(stored).collect()
}

fn consumed(stored: &[StoredRecord]) -> Vec<ConsumedRecord> {
    let now = Instant::now();
    stored.iter().map(|stored| ConsumedRecord { stored: *stored, begun: now, at: now }).collect()
}

fn verdict(
    sent: Vec<SentRecord>,
    stored: Vec<StoredRecord>,
    consumed: Vec<ConsumedRecord>,
) -> PartitionVerdict {
    let stored = BTreeMap::from([(PARTITION, stored)]);
    let consumed = BTreeMap::from([(PARTITION, consumed)]);
    RecordHistory { sent, consumed, stored }.check().remove(&PARTITION).unwrap()
}

/// Numbers of violations: lost, duplicated, reordered, invented, retracted.
fn counts(verdict: &PartitionVerdict) -> [usize; 5] {
    verdict.violations().map(|(_, violations)| violations.len())
}

#[test]
fn a_correct_history_has_no_violations() {
    let all = vec![acknowledged(0, 0), acknowledged(1, 1), acknowledged(2, 2)];
    let verdict = verdict(all, log(&[0, 1, 2]), consumed(&log(&[0, 1, 2])));
    assert!(verdict.is_pass(), "{verdict:?}");
    assert_eq!((verdict.acknowledged, verdict.consumed), (3, 3));
}

#[test]
fn a_missing_acknowledged_record_is_lost() {
    let sent_twice = vec![acknowledged(0, 0), acknowledged(1, 1)];
    assert_eq!(counts(&verdict(sent_twice, log(&[0]), vec![])), [1, 0, 0, 0, 0]);
    let without_offset = sent(0, SendOutcome::Acknowledged(None));
    assert_eq!(counts(&verdict(vec![without_offset], vec![], vec![])), [1, 0, 0, 0, 0]);
}

#[test]
fn records_of_a_missing_log_are_lost() {
    let history = RecordHistory { sent: vec![acknowledged(0, 0)], ..RecordHistory::default() };
    assert_eq!(history.check().get(&PARTITION).map(counts), Some([1, 0, 0, 0, 0]));
}

#[test]
fn an_acknowledged_record_must_have_the_acknowledged_offset() {
    let swapped = vec![acknowledged(0, 1), acknowledged(1, 0)];
    assert_eq!(counts(&verdict(swapped, log(&[0, 1]), vec![])), [2, 0, 0, 0, 0]);
}

#[test]
fn a_record_that_is_stored_twice_is_duplicated() {
    assert_eq!(counts(&verdict(vec![acknowledged(0, 0)], log(&[0, 0]), vec![])), [0, 1, 0, 0, 0]);
    let unknown = sent(0, SendOutcome::Unknown("x".into()));
    assert_eq!(counts(&verdict(vec![unknown], log(&[0, 0]), vec![])), [0, 1, 0, 0, 0]);
}

#[test]
fn a_record_after_a_later_one_of_its_writer_is_reordered() {
    let all = vec![acknowledged(0, 1), acknowledged(1, 0)];
    assert_eq!(counts(&verdict(all, log(&[1, 0]), vec![])), [0, 0, 1, 0, 0]);
    // Records of different writers have no order.
    let mut other = acknowledged(0, 1);
    other.id.writer = 2;
    let stored = vec![
        StoredRecord { offset: Offset(0), id: Some(id(5)) },
        StoredRecord { offset: Offset(1), id: Some(other.id) },
    ];
    assert!(verdict(vec![acknowledged(5, 0), other], stored, vec![]).is_pass());
}

#[test]
fn refused_and_unsent_records_must_not_be_stored() {
    let refused = sent(0, SendOutcome::Refused("x".into()));
    assert_eq!(counts(&verdict(vec![refused.clone()], log(&[0]), vec![])), [0, 0, 0, 1, 0]);
    assert!(verdict(vec![refused], vec![], vec![]).is_pass());
    assert_eq!(counts(&verdict(vec![], log(&[7]), vec![])), [0, 0, 0, 1, 0]);
    let foreign = vec![StoredRecord { offset: Offset(0), id: None }];
    assert_eq!(counts(&verdict(vec![], foreign, vec![])), [0, 0, 0, 1, 0]);
}

#[test]
fn a_record_in_the_wrong_partition_is_lost_in_one_and_invented_in_the_other() {
    let other = PartitionId(1);
    let history = RecordHistory {
        sent: vec![acknowledged(0, 0)],
        stored: BTreeMap::from([(PARTITION, vec![]), (other, log(&[0]))]),
        consumed: BTreeMap::new(),
    };
    let verdicts = history.check();
    assert_eq!(verdicts.get(&PARTITION).map(counts), Some([1, 0, 0, 0, 0]));
    assert_eq!(verdicts.get(&other).map(counts), Some([0, 0, 0, 1, 0]));
}

#[test]
fn an_unknown_record_may_or_may_not_be_stored() {
    let unknown = || sent(0, SendOutcome::Unknown("x".into()));
    assert!(verdict(vec![unknown()], vec![], vec![]).is_pass());
    assert!(verdict(vec![unknown()], log(&[0]), vec![]).is_pass());
}

#[test]
fn a_gap_in_the_log_is_a_loss() {
    let mut stored = log(&[0, 1]);
    stored[1].offset = Offset(5);
    let all = vec![acknowledged(0, 0), acknowledged(1, 5)];
    assert_eq!(counts(&verdict(all, stored, vec![])), [1, 0, 0, 0, 0]);
}

#[test]
fn consumed_records_must_remain_in_the_log() {
    let all = || vec![acknowledged(0, 0), acknowledged(1, 1)];
    let stored = log(&[0, 1]);
    let truncated = verdict(all(), stored.clone(), consumed(&log(&[0, 1, 2])));
    assert_eq!(counts(&truncated), [0, 0, 0, 0, 1]);
    let replaced = verdict(all(), stored, consumed(&log(&[1])));
    assert_eq!(counts(&replaced), [0, 0, 0, 0, 1]);
}

#[test]
fn a_consumer_must_read_every_offset_once() {
    let all = || vec![acknowledged(0, 0), acknowledged(1, 1), acknowledged(2, 2)];
    let stored = log(&[0, 1, 2]);
    let repeated = consumed(&[stored[0], stored[1], stored[0], stored[1], stored[2]]);
    assert_eq!(counts(&verdict(all(), stored.clone(), repeated)), [0, 2, 0, 0, 0]);
    let skipped = consumed(&[stored[0], stored[2]]);
    assert_eq!(counts(&verdict(all(), stored, skipped)), [1, 0, 0, 0, 0]);
}

#[test]
fn an_outage_ends_with_a_record_that_was_sent_after_the_fault() {
    let start = Instant::now();
    let at = |ms| start + Duration::from_millis(ms);
    let record =
        |number, begun, ended| SentRecord { begun: at(begun), ended: at(ended), ..acknowledged(number, 0) };
    let history = RecordHistory {
        sent: vec![record(0, 0, 5), record(1, 9, 12), record(2, 90, 95)],
        ..RecordHistory::default()
    };
    let since = HistoryMark { at: at(10), sent: 0, consumed: BTreeMap::new() };
    assert_eq!(history.all_acknowledged(&[PARTITION], &since), Some(at(95)));
    assert_eq!(history.all_acknowledged(&[PARTITION, PartitionId(1)], &since), None);
    assert_eq!(history.longest_gap(at(10)), Some(Duration::from_millis(83)));
}
