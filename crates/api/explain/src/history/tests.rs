//! Tests of the sentences, and of reading and folding a history.

use common::{BrokerId, MetadataVersion};
use http_api::query::HistoryQuery;
use serde_json::{Value, json};

use super::*;

const ALICE: &str = "User:alice at 10.0.0.7";
const TOPIC_ID: &str = "00000000-0000-0000-0000-000000000001";
const FOLDED: HistoryView = HistoryView { limit: 20, is_folded: true, has_minor_rows: true };

fn entry(author: &str, subject: &str, before: Value, after: Value) -> HistoryEntry {
    HistoryEntry {
        version: MetadataVersion(0),
        time: 0,
        author: author.to_owned(),
        request_id: None,
        kind: after["kind"].as_str().unwrap().to_owned(),
        subject: subject.to_owned(),
        before,
        after,
    }
}

fn retention(topic: &str) -> HistoryEntry {
    let configs = json!({"retention.ms": "86400000", "cleanup.policy": "delete"});
    let after =
        json!({"kind": "TOPIC_CONFIGS_CHANGED", "topicName": topic, "topicId": TOPIC_ID, "configs": configs});
    let before = json!({"retention.ms": "604800000", "cleanup.policy": "delete"});
    entry(ALICE, &format!("topic:{topic}"), before, after)
}

fn status(broker: i32, status: &str) -> HistoryEntry {
    let after =
        json!({"kind": "BROKER_STATUS_CHANGED", "brokerId": broker, "brokerEpoch": 1, "status": status});
    entry("controller:1", &format!("broker:{broker}"), Value::Null, after)
}

/// A change of the ISR. Its first member leads.
fn isr(topic: &str, before: &[i32], after: &[i32]) -> HistoryEntry {
    let partitions = |isr: &[i32]| json!([{"id": 0, "leader": isr.first(), "leaderEpoch": 0, "partitionEpoch": 0, "replicas": [1, 2, 3], "isr": isr}]);
    let event = json!({"kind": "PARTITIONS_CHANGED", "topicName": topic, "topicId": TOPIC_ID, "partitions": partitions(after)});
    entry("broker:1", &format!("topic:{topic}"), partitions(before), event)
}

/// The table `metadata_events`.
#[derive(Default)]
struct Events(Vec<HistoryEntry>);

impl Events {
    fn command(&mut self, time: u64, entries: impl IntoIterator<Item = HistoryEntry>) -> &mut Self {
        let version = MetadataVersion(self.0.last().map_or(1, |last| last.version.0 + 1));
        self.0.extend(entries.into_iter().map(|entry| HistoryEntry { version, time, ..entry }));
        self
    }

    fn page(&self, query: &HistoryQuery) -> Vec<HistoryEntry> {
        let omitted = query.except_topics.as_ref().map(|start| format!("topic:{start}"));
        let selected = self.0.iter().filter(|entry| {
            query.since.is_none_or(|since| entry.version > since)
                && query.before.is_none_or(|before| entry.version < before)
                && omitted.as_ref().is_none_or(|start| !entry.subject.starts_with(start))
        });
        let limit = query.limit.unwrap() as usize;
        match query.since {
            Some(_) => selected.take(limit).cloned().collect(),
            None => selected.rev().take(limit).cloned().collect(),
        }
    }

    fn read(&self, query: HistoryQuery, view: HistoryView, drills: &[DrillRecord]) -> History {
        let mut reader = HistoryReader::new(query, view);
        while let Some(query) = reader.query() {
            reader.add(self.page(&query));
            if reader.needs_drills() {
                reader.set_drills(drills.to_vec());
            }
        }
        reader.finish()
    }

    fn lines(&self, drills: &[DrillRecord]) -> Vec<String> {
        lines(&self.read(HistoryQuery::default(), FOLDED, drills).events)
    }
}

fn lines(rows: &[HistoryRow]) -> Vec<String> {
    rows.iter().map(|row| row.sentence.line()).collect()
}

fn drill() -> DrillRecord {
    DrillRecord {
        name: "kill-broker".to_owned(),
        result: DrillResult::Passed,
        started_at: 1_000,
        ended_at: 2_000,
        brokers: [BrokerId(3)].into(),
        nodes: [].into(),
    }
}

const RETENTION: &str = "Settings of orders changed, retention.ms 7 d → 1 d";

#[test]
fn settings_have_units_and_name_only_the_differences() {
    assert_eq!(describe(&retention("orders")).line(), RETENTION);
    let after = json!({"kind": "GROUP_CONFIGS_CHANGED", "groupId": "a\u{1b}", "configs": {"x": "1"}});
    let line = describe(&entry(ALICE, "group:a", Value::Null, after)).line();
    assert_eq!(line, "Settings of group a? changed, x default → 1");
}

#[test]
fn permissions_name_the_user_the_operations_and_the_resource() {
    let acl = |kind: &str, name: &str, operation: &str, permission: &str| json!({"resourceType": kind, "resourceName": name, "principal": "User:billing", "operation": operation, "permission": permission});
    let line = |field: &str, acls: Vec<Value>| {
        describe(&entry(ALICE, "cluster", Value::Null, json!({"kind": "ACLS_CHANGED", field: acls}))).line()
    };
    let read = acl("TOPIC", "orders", "READ", "ALLOW");
    assert_eq!(
        line("added", vec![acl("GROUP", "ci", "READ", "ALLOW"), read.clone()]),
        "billing may read the topic orders, billing may consume as the group ci"
    );
    assert_eq!(line("removed", vec![read]), "Rule removed: billing may read the topic orders");
    let many = (0..9).map(|number| acl("KEY", &number.to_string(), "READ", "DENY")).collect();
    assert!(line("added", many).ends_with("billing may not read the key 5; and 3 more"));
}

#[test]
fn users_and_quotas_name_what_changed() {
    let line = |before: Value, after: Value| describe(&entry(ALICE, "cluster", before, after)).line();
    let user = |user: &Value| json!({"kind": "USER_CHANGED", "name": "User:bob", "user": user});
    let token = json!({"tokens": {"ci": {"expiresAtMs": 1}}});
    let none = json!({});
    assert_eq!(line(Value::Null, user(&token)), "User bob created, token ci created");
    assert_eq!(line(token, user(&none)), "User bob deleted");
    let quota =
        json!({"kind": "QUOTAS_CHANGED", "entity": {"user": "bob"}, "limits": {"producer_byte_rate": 1e6}});
    assert_eq!(line(none, quota), "Quotas of user bob changed, producer_byte_rate none → 1.0 MB/s");
}

#[test]
fn an_event_of_a_newer_release_is_named() {
    let unknown = entry(ALICE, "cluster", Value::Null, json!({"kind": "MOON_LANDED"}));
    assert_eq!(describe(&unknown).line(), "MOON_LANDED cluster");
}

#[test]
fn one_incident_is_one_row() {
    let mut events = Events::default();
    events.command(1_000, [status(3, "OFFLINE"), isr("a", &[3, 1], &[1]), isr("b", &[1, 3], &[1])]);
    events.command(9_000, [isr("a", &[1], &[1, 3])]).command(9_100, [isr("b", &[1], &[1, 3])]);
    events.command(90_000, [isr("a", &[1, 3], &[1, 2, 3])]);
    let expected = [
        "Broker 2 caught up in partition a:0",
        "Broker 3 caught up in 2 partitions, in a and b",
        "Broker 3 is OFFLINE, new leader for partition a:0",
    ];
    assert_eq!(events.lines(&[]), expected);
    let major = events.read(HistoryQuery::default(), HistoryView { has_minor_rows: false, ..FOLDED }, &[]);
    assert_eq!((lines(&major.events), major.omits_rows), (vec![expected[2].to_owned()], true));
}

#[test]
fn a_failure_that_fills_a_page_keeps_its_cause() {
    for (topics, counted) in
        [(300, "300 partitions"), (1_500, "1,000 partitions; further partitions were not counted")]
    {
        let mut events = Events::default();
        events.command(1, [retention("orders")]);
        let changes = (0..topics).map(|number| isr(&format!("t{number}"), &[3, 1], &[1]));
        events.command(2, [status(3, "OFFLINE")].into_iter().chain(changes));
        assert_eq!(
            events.lines(&[]),
            [&format!("Broker 3 is OFFLINE, new leaders for {counted}"), RETENTION]
        );
    }
}

#[test]
fn a_drill_is_one_row_and_hides_no_other_change() {
    let mut events = Events::default();
    for _ in 0..300 {
        events.command(1_001, [retention("drill-e8e6dbe9-3-4")]);
    }
    events.command(1_100, [status(3, "OFFLINE"), isr("orders", &[3, 1, 2], &[1, 2])]);
    events.command(1_200, [retention("orders")]).command(1_300, [retention("drill-results")]);
    events.command(1_400, [status(2, "OFFLINE"), isr("orders", &[1, 2], &[1])]);
    events.command(1_500, [status(3, "ONLINE")]);
    // The broker catches up after the drill, and then really fails.
    events.command(2_500, [isr("orders", &[1], &[1, 3])]);
    events.command(3_000, [status(3, "OFFLINE")]).command(4_000, [status(3, "ONLINE")]);
    let history = events.read(HistoryQuery::default(), FOLDED, &[drill()]);
    let expected = [
        "Broker 3 is ONLINE",
        "Broker 3 is OFFLINE",
        "Broker 2 is OFFLINE",
        "Settings of drill-results changed, retention.ms 7 d → 1 d",
        RETENTION,
        "Drill kill-broker passed, stopped broker 3",
    ];
    assert_eq!(lines(&history.events), expected);
    let details = [
        "Broker 3 caught up in partition orders:0",
        "Broker 3 is ONLINE",
        "Broker 3 is OFFLINE, new leader for partition orders:0",
    ];
    assert_eq!(lines(&history.events[5].details), details);
    // Without the record, nothing proves that the drill caused a failure.
    assert_eq!(events.lines(&[]).iter().filter(|line| line.starts_with("Broker 3 is OFFLINE")).count(), 2);
}

#[test]
fn a_long_benchmark_does_not_push_a_failure_out_of_the_result() {
    let mut events = Events::default();
    events.command(1, [status(3, "OFFLINE")]);
    for number in 0..25_000 {
        events.command(2, [retention(&format!("bench-1798682689080-{}", number % 7))]);
    }
    assert_eq!(events.lines(&[]), ["A benchmark used temporary topics", "Broker 3 is OFFLINE"]);
}

#[test]
fn a_workload_does_not_absorb_the_changes_of_another_user() {
    let by = |author: &str, topic| HistoryEntry { author: author.to_owned(), ..retention(topic) };
    for (topic, imitation) in [
        ("drill-e8e6dbe9-3-4", "drill-e8e6dbe9-3-5"),
        ("bench-1798682689080-1", "bench-1798682689080-2"),
        ("bench-1798682689080-1", "bench-1798682689081-1"),
    ] {
        let mut events = Events::default();
        events.command(1_001, [retention(topic)]);
        events.command(1_002, [by("User:alice at 10.0.0.8 via broker 3", topic)]);
        events.command(1_003, [by("User:eve at 10.0.0.7", imitation)]);
        let rows = events.read(HistoryQuery::default(), FOLDED, &[drill()]).events;
        let authors: Vec<&str> = rows.iter().map(|row| row.author.as_str()).collect();
        assert_eq!(authors, ["User:eve at 10.0.0.7", ALICE], "{imitation}");
        assert!(rows[0].sentence.text.contains(imitation));
    }
}

#[test]
fn only_generated_names_belong_to_a_workload() {
    assert_eq!(Workload::of("drill-e8e6dbe9-3-4"), Some((Workload::Drill, "drill-e8e6dbe9")));
    let name = "bench-groups-d756e958728943138c60ffcf0937b6ff";
    assert_eq!(Workload::of(&format!("{name}.dead")), Some((Workload::Benchmark, name)));
    for name in [
        "drill",
        "drill-results",
        "bench-20261231",
        "my-drill-e8e6dbe9",
        "",
        "drill-20261231",
        "drill-data-20261231",
    ] {
        assert_eq!(Workload::of(name), None, "{name}");
    }
}

#[test]
fn pages_continue_without_gaps_in_both_directions() {
    let mut events = Events::default();
    for time in 1..=700 {
        events.command(time, [retention("a"), retention("b"), retention("c")]);
    }
    let view = HistoryView { limit: 900, is_folded: false, has_minor_rows: true };
    let entries = |history: History| Vec::from_iter(history.events.into_iter().filter_map(|row| row.entry));
    let newest = events.read(HistoryQuery::default(), view, &[]);
    assert_eq!(newest.next, Some(MetadataVersion(401)));
    assert!(entries(newest).iter().eq(events.0.iter().rev().take(900)));
    let oldest =
        events.read(HistoryQuery { since: Some(MetadataVersion(0)), ..HistoryQuery::default() }, view, &[]);
    assert_eq!(oldest.next, Some(MetadataVersion(300)));
    assert!(entries(oldest).iter().eq(events.0.iter().take(900)));
}

#[test]
fn a_change_with_an_old_time_does_not_end_the_search() {
    let mut events = Events::default();
    events.command(1, [status(1, "OFFLINE")]).command(10, [status(2, "OFFLINE")]);
    for time in (0..400).map(|number| if number % 2 == 0 { 1 } else { 10 }) {
        events.command(time, [retention("orders")]);
    }
    let query = HistoryQuery { from_time: Some(5), ..HistoryQuery::default() };
    let history = events.read(query, HistoryView { limit: 1_000, ..FOLDED }, &[]);
    assert_eq!((history.events.len(), history.next), (201, None));
    assert_eq!(history.events[200].sentence.text, "Broker 2 is OFFLINE");
}
