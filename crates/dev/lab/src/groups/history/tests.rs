//! Each test is a history in which a group violates one guarantee, or none.

use std::time::Duration;

use super::*;

/// Builds a history of partition 0. Times are in milliseconds since its start.
struct HistoryBuilder {
    start: Instant,
    history: GroupHistory,
}

impl HistoryBuilder {
    fn new() -> Self {
        Self { start: Instant::now(), history: GroupHistory::default() }
    }

    fn at(&self, ms: u64) -> Instant {
        self.start + Duration::from_millis(ms)
    }

    fn owns(&mut self, member: &str, epoch: i32, from: u64, until: Option<u64>) -> &mut Self {
        let from = self.at(from);
        let until = until.map(|until| self.at(until));
        let member = member.to_owned();
        let partition = PartitionId(0);
        let instance_id = None;
        let ownership = Ownership { member, instance_id, epoch, is_inherited: false, partition, from, until };
        self.history.ownerships.push(ownership);
        self
    }

    fn commits(&mut self, client: &str, offset: i64, begun: u64, ended: u64) -> &mut Self {
        self.observes(client, true, offset, begun, ended)
    }

    fn receives(&mut self, client: &str, offset: i64, begun: u64, ended: u64) -> &mut Self {
        self.observes(client, false, offset, begun, ended)
    }

    fn observes(&mut self, client: &str, is_commit: bool, offset: i64, begun: u64, ended: u64) -> &mut Self {
        let begun = self.at(begun);
        let ended = self.at(ended);
        let partition = PartitionId(0);
        let client = client.to_owned();
        let offset = Offset(offset);
        self.history.offsets.push(ObservedOffset { partition, offset, client, is_commit, begun, ended });
        self
    }
}

#[test]
fn successive_owners_are_valid() {
    let mut built = HistoryBuilder::new();
    built.owns("a", 1, 0, Some(10)).owns("b", 2, 10, Some(20)).owns("a", 3, 25, None);
    assert_eq!(built.history.find_double_owners(), Vec::<String>::new());
    assert_eq!(built.history.find_double_assignments(), Vec::<String>::new());
}

#[test]
fn simultaneous_owners_are_found() {
    let mut built = HistoryBuilder::new();
    built.owns("a", 1, 0, Some(11)).owns("b", 2, 10, Some(20));
    assert_eq!(
        built.history.find_double_owners(),
        ["partition 0 was owned by a (epoch 1) and b (epoch 2) for at least 1 ms"]
    );
    let mut built = HistoryBuilder::new();
    built.owns("a", 1, 0, None).owns("b", 2, 10, Some(20)).owns("c", 2, 30, None);
    assert_eq!(built.history.find_double_owners().len(), 2, "a never releases the partition");
    assert_eq!(built.history.find_double_assignments(), ["generation 2 assigned partition 0 to b and c"]);
}

#[test]
fn a_static_member_inherits_the_assignment_of_its_previous_instance() {
    let mut built = HistoryBuilder::new();
    built.owns("a", 1, 0, Some(10)).owns("a2", 1, 20, None);
    built.history.ownerships[1].is_inherited = true;
    assert_eq!(built.history.find_double_assignments(), Vec::<String>::new());
}

#[test]
fn a_static_member_can_rejoin_in_the_generation_of_its_previous_instance() {
    let mut built = HistoryBuilder::new();
    built.owns("a", 1, 0, Some(10)).owns("a2", 1, 20, None);
    for ownership in &mut built.history.ownerships {
        ownership.instance_id = Some("static".to_owned());
    }
    assert_eq!(built.history.find_double_assignments(), Vec::<String>::new());
    built.owns("b", 1, 30, None);
    assert_eq!(built.history.find_double_assignments(), ["generation 1 assigned partition 0 to a2 and b"]);
}

#[test]
fn later_requests_return_committed_offsets() {
    let mut built = HistoryBuilder::new();
    // The reader's request starts before the commit is acknowledged: both offsets are correct.
    built.commits("a", 5, 0, 10).receives("reader", 4, 9, 12).receives("b", 5, 10, 15);
    assert_eq!(built.history.find_decreased_offsets(), Vec::<String>::new());
    built.receives("b", 4, 20, 25).receives("reader", -1, 30, 31);
    assert_eq!(
        built.history.find_decreased_offsets(),
        [
            "b received offset 4 of partition 0, but a had committed 5 10 ms earlier",
            "reader received offset -1 of partition 0, but a had committed 5 20 ms earlier"
        ]
    );
}

#[test]
fn a_commit_without_a_response_can_take_effect_late() {
    let mut built = HistoryBuilder::new();
    let commit = |offset| [(PartitionId(0), Offset(offset))].into_iter();
    built.history.begin_commit(commit(4));
    built.history.begin_commit(commit(5));
    built.history.end_commit(commit(5));
    built.commits("a", 5, 10, 20).receives("reader", 4, 30, 31);
    assert_eq!(built.history.find_decreased_offsets(), Vec::<String>::new());
    built.receives("reader", 3, 40, 41);
    assert_eq!(built.history.find_decreased_offsets().len(), 1);
}

#[test]
fn an_offset_that_one_client_received_is_visible_to_all() {
    let mut built = HistoryBuilder::new();
    built.receives("reader", 7, 0, 10).receives("a", 6, 11, 12);
    assert_eq!(built.history.find_decreased_offsets().len(), 1);
}

#[test]
fn adjacent_ranges_are_merged_and_gaps_are_found() {
    let mut history = GroupHistory::default();
    let partition = PartitionId(3);
    for (from, next) in [(10, 20), (0, 5), (30, 40), (18, 25), (5, 6)] {
        history.add_consumed(partition, Offset(from), Offset(next), 1);
    }
    let gaps = |begin: i64, end: i64| history.unconsumed(partition, Offset(begin), Offset(end));
    let gap = |from, next| (Offset(from), Offset(next));
    assert_eq!(gaps(0, 45), [gap(6, 10), gap(25, 30), gap(40, 45)]);
    assert_eq!(gaps(0, 8), [gap(6, 8)]);
    assert_eq!(gaps(10, 25), []);
    let unread = history.unconsumed(PartitionId(9), Offset(0), Offset(1));
    assert_eq!(unread, [gap(0, 1)], "a partition without a reader");
    history.add_consumed(partition, Offset(6), Offset(30), 1);
    assert_eq!(history.unconsumed(partition, Offset(0), Offset(40)), []);
}

#[test]
fn ownership_ends_when_a_member_releases_its_partitions() {
    let mut built = HistoryBuilder::new();
    built.owns("a", 1, 0, None);
    let now = built.at(5);
    built.history.end_ownership("b", None, now);
    built.history.end_ownership("a", Some(&BTreeSet::from([PartitionId(1)])), now);
    assert_eq!(built.history.owned_by("a"), BTreeSet::from([PartitionId(0)]));
    built.history.end_ownership("a", None, now);
    assert_eq!(built.history.owned_by("a"), BTreeSet::new());
    assert_eq!(built.history.ownerships[0].until, Some(now));
}
