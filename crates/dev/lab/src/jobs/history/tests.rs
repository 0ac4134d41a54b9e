//! Each test is a history in which a queue violates one guarantee, or none.

use std::time::Duration;

use super::*;

/// Builds a history. Times are in milliseconds since its start.
struct HistoryBuilder {
    start: Instant,
    history: JobHistory,
}

impl HistoryBuilder {
    fn new() -> Self {
        Self { start: Instant::now(), history: JobHistory::default() }
    }

    fn add(&mut self, id: &str, begun: u64, ended: u64, action: JobAction) -> &mut Self {
        let [begun, ended] = [begun, ended].map(|ms| self.start + Duration::from_millis(ms));
        self.history.add(id, JobEvent { client: "worker 1".to_owned(), action, begun, ended });
        self
    }

    /// Enqueues a job that is due at 10 ms, and takes it at this time.
    fn take(&mut self, id: &str, at_ms: u64) -> &mut Self {
        self.add(id, 0, 5, JobAction::Enqueue { due_ms: 10 });
        self.add(id, 5, at_ms, JobAction::Take { attempt: 1, at_ms })
    }

    /// Returns the violated guarantees.
    fn violated(&self) -> Vec<&'static str> {
        let violations = self.history.violations().into_iter();
        violations.filter(|(_, found)| !found.is_empty()).map(|(guarantee, _)| guarantee).collect()
    }
}

fn job(id: &str, state: &str) -> JobInfo {
    serde_json::from_value(serde_json::json!({"id": id, "state": state})).unwrap()
}

#[test]
fn finished_and_dead_jobs_are_valid() {
    let mut built = HistoryBuilder::new();
    built.take("a", 10).add("a", 20, 30, JobAction::Acknowledge { attempt: 1 });
    built.take("fails-b", 10);
    built.history.set_remaining(&[job("fails-b", "dead")]);
    assert_eq!(built.violated(), Vec::<&str>::new());
}

#[test]
fn lost_jobs_are_found_with_their_history() {
    let mut built = HistoryBuilder::new();
    built.take("a", 10);
    assert_eq!(built.violated(), ["no job is lost"]);
    let [(_, lost), ..] = built.history.violations();
    assert!(lost[0].contains("has disappeared\n  0 to 5 ms: worker 1: Enqueue"), "{}", lost[0]);
    built.history.set_remaining(&[job("a", "ready")]);
    assert_eq!(built.violated(), ["no job is lost"], "a job that no worker receives");
    built.history.set_remaining(&[]);
    built.add("a", 20, 30, JobAction::AcknowledgeWithoutResponse);
    assert_eq!(built.violated(), Vec::<&str>::new(), "the worker may have finished it");
}

#[test]
fn wrong_clocks_explain_early_and_late_jobs_but_not_lost_ones() {
    let count_lost = |built: &HistoryBuilder| {
        let [(_, lost), (_, repeated), (_, conflicts)] = built.history.violations_with_wrong_clocks();
        assert!(repeated.is_empty() && conflicts.is_empty(), "{repeated:?} {conflicts:?}");
        lost.len()
    };
    let mut built = HistoryBuilder::new();
    built.take("a", 9);
    built.history.set_remaining(&[job("a", "scheduled")]);
    assert_eq!(count_lost(&built), 0);
    built.history.set_remaining(&[]);
    assert_eq!(count_lost(&built), 1);
    built.add("a", 20, 30, JobAction::AcknowledgeTooLate);
    assert_eq!(count_lost(&built), 1, "the queue must remember an earlier acknowledgement");
    assert_eq!(built.violated(), ["no job is lost", "no job runs before its time"]);
}

#[test]
fn jobs_that_run_after_their_acknowledgement_are_found() {
    let mut built = HistoryBuilder::new();
    built.take("a", 10).add("a", 20, 30, JobAction::Acknowledge { attempt: 1 });
    // The order of this response and the acknowledgement is not known.
    built.add("a", 25, 40, JobAction::Take { attempt: 1, at_ms: 40 });
    assert_eq!(built.violated(), Vec::<&str>::new());
    built.add("a", 25, 40, JobAction::Take { attempt: 2, at_ms: 40 });
    assert_eq!(built.violated(), ["no acknowledged job runs again"]);
    let mut built = HistoryBuilder::new();
    built.take("a", 10).add("a", 20, 30, JobAction::Acknowledge { attempt: 1 });
    built.add("a", 31, 40, JobAction::Take { attempt: 1, at_ms: 40 });
    assert_eq!(built.violated(), ["no acknowledged job runs again"]);
}

#[test]
fn early_attempts_are_found() {
    let mut built = HistoryBuilder::new();
    built.take("fails-a", 10).add("fails-a", 11, 12, JobAction::Fail { attempt: 1, due_ms: 50 });
    built.history.set_remaining(&[job("fails-a", "dead")]);
    assert_eq!(built.violated(), Vec::<&str>::new());
    built.add("fails-a", 12, 49, JobAction::Take { attempt: 2, at_ms: 49 });
    assert_eq!(built.violated(), ["no job runs before its time"]);
    let mut built = HistoryBuilder::new();
    built.take("fails-a", 9);
    built.history.set_remaining(&[job("fails-a", "dead")]);
    assert_eq!(built.violated(), ["no job runs before its time"]);
}

#[test]
fn jobs_in_two_states_are_found() {
    let mut built = HistoryBuilder::new();
    built.take("a", 10).add("a", 20, 30, JobAction::Acknowledge { attempt: 1 });
    built.history.set_remaining(&[job("a", "taken")]);
    assert_eq!(built.violated(), ["no job is in two states"]);
    built.history.set_remaining(&[]);
    built.history.check_list(&[job("b", "ready"), job("b", "dead")]);
    assert_eq!(built.violated(), ["no job is in two states"]);
}

#[test]
fn a_queue_resumes_when_jobs_are_enqueued_and_acknowledged() {
    let mut built = HistoryBuilder::new();
    built.take("a", 10);
    let mark = JobMark { at: built.start + Duration::from_millis(15), ..built.history.mark() };
    built.add("b", 16, 20, JobAction::Enqueue { due_ms: 0 });
    built.add("a", 14, 20, JobAction::Acknowledge { attempt: 1 });
    assert_eq!(built.history.resumed_at(&mark), None, "the request was sent before the mark");
    built.add("b", 17, 40, JobAction::Acknowledge { attempt: 1 });
    assert_eq!(built.history.resumed_at(&mark), Some(built.start + Duration::from_millis(40)));
}
