//! Streams groups that are not ready.

use super::*;

fn not_ready(statuses: &Value) -> GroupInfo {
    let mut group = slow_group(0);
    group.summary.state = "NotReady".to_owned();
    group.statuses = serde_json::from_value(statuses.clone()).unwrap();
    group
}

/// A group for each reason, and one whose reason is unknown.
pub(super) fn unready_groups() -> [GroupInfo; 8] {
    [
        json!([{"code": "ASSIGNMENT_DELAYED"}, {"code": "MISSING_SOURCE_TOPICS", "topics": ["orders"]}]),
        json!([{"code": "MISSING_SOURCE_TOPICS", "topics": ["a", "b"]}]),
        json!([{"code": "MISSING_SOURCE_TOPICS"}]),
        json!([{"code": "INCORRECTLY_PARTITIONED_TOPICS", "detail": "a has 2, b has 3."}]),
        json!([{"code": "MISSING_INTERNAL_TOPICS", "detail": "Missing: a"}]),
        json!([{"code": "MISSING_INTERNAL_TOPICS", "detail": "Missing: a; Unauthorized to CREATE a."}]),
        json!([{"code": "MISSING_INTERNAL_TOPICS", "detail": "Missing: a; Creation \u{1b}failed; x."}]),
        json!([{"code": "FROM_A_NEWER_BROKER"}]),
    ]
    .map(|statuses| not_ready(&statuses))
}

#[test]
fn a_group_that_is_not_ready_has_a_cause_and_a_remedy() {
    let explained = unready_groups().map(|group| explain_group(&group));
    assert!(explained.iter().all(|it| !it.healthy));
    assert_eq!(
        explained.each_ref().map(|it| it.text.strip_prefix("billing is not ready").unwrap()),
        [
            " because its source topic orders does not exist; create it, or correct its name in the \
             application",
            " because its source topics a and b do not exist; create them, or correct their names in the \
             application",
            " because source topics do not exist; create them, or correct their names in the application",
            " because its topics have wrong partition counts; give joined topics the same count, or reset \
             the application if the topic is internal. a has 2, b has 3",
            " because its internal topics do not exist yet; this is normal at the first start. If it lasts, \
             the application's log has the reason",
            " because its user may not create its internal topics; grant the user Create on them. \
             Unauthorized to CREATE a",
            " because its internal topics cannot be created; check the application's `replication.factor` \
             and topic settings. Creation ?failed; x",
            "",
        ]
    );
    assert_eq!(explained[1].next, ["dmq topic create a", "dmq topic create b", "dmq group describe billing"]);
}

#[test]
fn a_group_that_is_not_ready_is_one_warning_even_if_it_is_behind() {
    let problems = groups::problems_of(&not_ready(&json!([])), &groups::GroupEvidence::default(), NOW_MS);
    let problems: Vec<_> = problems.iter().map(|it| (it.kind, it.severity)).collect();
    assert_eq!(problems, [(ProblemKind::GroupNotReady, Severity::Warning)]);
}
