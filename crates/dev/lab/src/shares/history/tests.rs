//! Each test is a history in which a share group violates one guarantee, or none.

use super::*;

/// Builds a history. Times are in milliseconds since its start.
struct HistoryBuilder {
    start: Instant,
    history: ShareHistory,
}

const PARTITION: PartitionId = PartitionId(2);

impl HistoryBuilder {
    /// Starts with one delivered record, which must be finished at the end.
    fn new() -> Self {
        let mut built = Self { start: Instant::now(), history: ShareHistory::default() };
        built.history.set_end(PARTITION, Offset(1));
        built.add(0, 10, ShareAction::Receive(1));
        built
    }

    fn add(&mut self, begun: u64, ended: u64, action: ShareAction) -> &mut Self {
        let [begun, ended] = [begun, ended].map(|ms| self.start + Duration::from_millis(ms));
        let event = ShareEvent { worker: "worker 1".into(), action, begun, ended };
        self.history.add([(PARTITION, Offset(0))], &event);
        self
    }

    fn add_letter(&mut self, reason: &str) -> &mut Self {
        self.history.add_letter((PARTITION, Offset(0)), reason.to_owned());
        self
    }

    /// Returns the violations of each guarantee.
    fn violations(&self) -> [Vec<String>; 3] {
        self.history.violations().map(|(_, found)| found)
    }
}

fn reject() -> ShareAction {
    ShareAction::Reject("no address".into())
}

#[test]
fn accepted_records_are_finished() {
    let mut built = HistoryBuilder::new();
    let [_, lost, _] = built.violations();
    assert!(
        lost[0].starts_with("offset 0 of partition 2 was neither accepted nor has a dead letter\n  0 to")
    );
    // The request was sent before the acknowledgement ended.
    built.add(20, 30, ShareAction::Accept).add(30, 40, ShareAction::Receive(2));
    assert_eq!(built.violations(), [const { Vec::<String>::new() }; 3]);
    built.add(31, 40, ShareAction::Receive(2));
    assert_eq!(built.violations().map(|found| found.len()), [1, 0, 0]);
}

#[test]
fn records_that_no_worker_received_are_lost() {
    let mut built = HistoryBuilder::new();
    built.add(20, 30, ShareAction::ReplyWithoutResult);
    assert_eq!(built.violations().map(|found| found.len()), [0, 0, 0]);
    built.history.set_end(PARTITION, Offset(3));
    assert_eq!(built.violations().map(|found| found.len()), [0, 2, 0]);
}

#[test]
fn refused_replies_do_not_finish_records() {
    let mut built = HistoryBuilder::new();
    built.add(20, 30, ShareAction::Refused(AckRefusal::LeaseExpired));
    assert_eq!(built.violations().map(|found| found.len()), [0, 1, 0]);
    built.add(30, 40, ShareAction::AlreadyFinished);
    assert_eq!(built.violations().map(|found| found.len()), [0, 0, 0], "another worker has finished it");
    built.add(41, 50, ShareAction::Receive(2));
    assert_eq!(built.violations().map(|found| found.len()), [1, 0, 0]);
}

#[test]
fn rejected_records_have_one_dead_letter_with_the_reason() {
    let mut built = HistoryBuilder::new();
    built.add(20, 30, reject()).add_letter("no address");
    assert_eq!(built.violations().map(|found| found.len()), [0, 0, 0]);
    built.add_letter("no address");
    assert_eq!(built.violations().map(|found| found.len()), [0, 0, 1], "two dead letters");
    let mut built = HistoryBuilder::new();
    built.add(20, 30, reject());
    assert_eq!(built.violations().map(|found| found.len()), [0, 1, 1], "no dead letter");
    let mut built = HistoryBuilder::new();
    built.add(20, 30, reject()).add_letter("rejected by a consumer");
    assert_eq!(built.violations().map(|found| found.len()), [0, 0, 1], "another reason");
    let mut built = HistoryBuilder::new();
    built.add(20, 2_020, reject()).add_letter("rejected by a consumer");
    assert_eq!(built.violations().map(|found| found.len()), [0, 0, 0], "the dead letter was late");
}

#[test]
fn accepted_records_have_no_dead_letter() {
    let mut built = HistoryBuilder::new();
    built.add(20, 30, ShareAction::Accept).add_letter("delivered 5 times");
    assert_eq!(built.violations().map(|found| found.len()), [0, 0, 1]);
}

#[test]
fn a_partition_is_idle_until_a_later_request_accepts_records() {
    let mut built = HistoryBuilder::new();
    let since = built.start + Duration::from_millis(20);
    built.add(19, 30, ShareAction::Accept);
    assert_eq!(built.history.find_idle(&[PARTITION], since), Some(PARTITION));
    built.add(20, 30, ShareAction::Accept);
    assert_eq!(built.history.find_idle(&[PARTITION], since), None);
    assert_eq!(built.history.find_idle(&[PARTITION, PartitionId(3)], since), Some(PartitionId(3)));
}
