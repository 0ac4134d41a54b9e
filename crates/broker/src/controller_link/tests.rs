//! Tests of the state machine, with time as a number.

use common::{BrokerEpoch, BrokerId, BrokerStatus, MetadataVersion, NodeId, Term};
use http_api::{
    ControllerInfo, ErrorCode, HeartbeatRequest, HeartbeatResponse, MetadataPush, Problem,
    RegisterBrokerResponse, UpdateType,
};
use metadata_client::{CallError, Controller, DiscoveryError, HttpError, LeaderHint};
use settings::services_json::BrokerTimings;

use super::{state_machine::LinkStateMachine, types::*};

const ME: BrokerId = BrokerId(101);

/// A state machine and a clock.
struct Bench {
    link: LinkStateMachine,
    now: Time,
}

fn ms(ms: u64) -> Time {
    Time::from_millis(ms)
}

fn url(node: u64) -> String {
    format!("http://node-{node}")
}

fn controller(node: u64, term: u64) -> Controller {
    Controller { id: NodeId(node), url: url(node), term: Term(term) }
}

fn push(update_type: UpdateType, node: u64, term: u64, version: u64) -> MetadataPush {
    MetadataPush {
        update_type,
        version: MetadataVersion(version),
        controller_id: NodeId(node),
        controller_url: url(node),
        controller_term: Term(term),
        timestamp: 0,
    }
}

fn heartbeat_ok(node: u64, term: u64, version: u64, broker_status: BrokerStatus) -> JobResult {
    JobResult::Heartbeat(Ok(HeartbeatResponse {
        shutdown_notice: None,
        voters: Vec::new(),
        success: true,
        metadata_version: MetadataVersion(version),
        controller_id: NodeId(node),
        controller_term: Term(term),
        broker_status,
        timestamp: 0,
    }))
}

fn registered(node: u64, term: u64, epoch: i64, version: u64) -> JobResult {
    JobResult::Registered(Ok(RegisterBrokerResponse {
        broker_id: ME,
        broker_epoch: BrokerEpoch(epoch),
        data_lost: false,
        metadata_version: MetadataVersion(version),
        controller_info: ControllerInfo {
            controller_id: NodeId(node),
            controller_url: url(node),
            controller_term: Term(term),
            timestamp: 0,
        },
    }))
}

fn pulled(version: u64, led_partitions: usize) -> JobResult {
    JobResult::Pulled(Ok(PulledMetadata {
        version: MetadataVersion(version),
        led_partitions,
        is_awaited: false,
    }))
}

fn no_controller() -> JobResult {
    JobResult::Discovered(Err(DiscoveryError { failures: vec!["no controller".into()], refused_login: None }))
}

fn no_answer() -> CallError {
    CallError::NoResponse(HttpError::Timeout { url: url(1), timeout_ms: 1000 })
}

fn problem(code: ErrorCode) -> CallError {
    CallError::Problem(Box::new(Problem::new(code, "said the controller")))
}

fn not_controller(asked: u64, leader: Option<u64>) -> CallError {
    let leader = leader.map(|node| LeaderHint { id: Some(NodeId(node)), url: url(node) });
    CallError::NotController { url: url(asked), leader }
}

impl Bench {
    fn new() -> Self {
        let config = LinkConfig {
            broker_id: ME,
            timings: BrokerTimings {
                heartbeat: ms(500),
                session_timeout: ms(3_000),
                request_timeout: ms(1_000),
                metadata_refresh: ms(120_000),
                ..BrokerTimings::default()
            },
            shutdown_timeout: ms(5_000),
        };
        Self { link: LinkStateMachine::new(config, 7), now: Time::ZERO }
    }

    /// A broker that is registered with node 1 in term 1 with epoch 9, and has metadata version 10.
    fn following() -> Self {
        let mut bench = Self::new();
        let job = bench.expect(&Action::Discover);
        bench.complete(job, JobResult::Discovered(Ok(controller(1, 1))));
        let job = bench.expect(&Action::Register { url: url(1) });
        bench.complete(job, registered(1, 1, 9, 10));
        let job = bench.expect(&Action::Pull { url: url(1), since: None });
        bench.complete(job, pulled(10, 0));
        bench.assert_idle();
        bench
    }

    fn complete(&mut self, job: JobId, result: JobResult) {
        self.link.complete(self.now, job, result);
    }

    /// Returns the next job without advancing the clock.
    fn job(&mut self) -> Job {
        self.link.poll(self.now).expect("a request is due")
    }

    fn expect(&mut self, action: &Action) -> JobId {
        let job = self.job();
        assert_eq!(&job.action, action);
        job.id
    }

    fn assert_idle(&mut self) {
        assert_eq!(self.link.poll(self.now), None);
    }

    /// Advances the clock until the link has a request to send. Returns the time that passed.
    fn sleep(&mut self) -> Time {
        self.assert_idle();
        let deadline = self.link.deadline().expect("the link has a deadline");
        let slept = deadline.saturating_sub(self.now);
        self.now = self.now.max(deadline);
        slept
    }

    fn expect_heartbeat(&mut self, node: u64) -> (JobId, HeartbeatRequest) {
        let job = self.job();
        match job.action {
            Action::Heartbeat { url: asked, request } if asked == url(node) => (job.id, request),
            other => panic!("a heartbeat to node {node} was expected, not {other:?}"),
        }
    }

    /// Waits for the next heartbeat and completes it with this result.
    fn heartbeat(&mut self, node: u64, result: JobResult) {
        self.sleep();
        let (job, _) = self.expect_heartbeat(node);
        self.complete(job, result);
    }

    /// Completes a heartbeat that is due now with this result.
    fn heartbeat_now(&mut self, node: u64, result: JobResult) {
        let (job, _) = self.expect_heartbeat(node);
        self.complete(job, result);
    }

    fn phase(&self) -> &Phase {
        self.link.phase()
    }

    fn end(&self) -> &LinkEnd {
        self.link.ended().expect("the link ended")
    }
}

#[test]
fn discovery_backs_off_up_to_8_seconds_with_jitter() {
    let mut bench = Bench::new();
    for most in [1_000, 2_000, 4_000, 8_000, 8_000, 8_000] {
        let job = bench.expect(&Action::Discover);
        bench.complete(job, no_controller());
        let slept = bench.sleep();
        assert!(
            slept >= ms(most / 2) && slept <= ms(most),
            "{slept:?} is not between half of {most} ms and all of it"
        );
    }
}

#[test]
fn a_registered_broker_searches_in_each_heartbeat_interval_of_an_outage() {
    let mut bench = Bench::following();
    for _ in 0..3 {
        bench.heartbeat(1, JobResult::Heartbeat(Err(problem(ErrorCode::StorageUnavailable))));
    }
    while bench.now < ms(600_000) {
        let job = bench.expect(&Action::Discover);
        bench.complete(job, no_controller());
        assert!((ms(250)..=ms(500)).contains(&bench.sleep()));
    }
    // The same controller resumes in the same term, and sends no push.
    let job = bench.expect(&Action::Discover);
    bench.complete(job, JobResult::Discovered(Ok(controller(1, 1))));
    assert_eq!(bench.expect_heartbeat(1).1.broker_epoch, BrokerEpoch(9));
}

#[test]
fn pauses_depend_on_the_seed() {
    let pause = |seed| {
        let mut bench = Bench::new();
        bench.link = LinkStateMachine::new(bench.link.config, seed);
        let job = bench.expect(&Action::Discover);
        bench.complete(job, no_controller());
        bench.sleep()
    };
    assert_ne!(pause(1), pause(2));
    assert_eq!(pause(1), pause(1));
}

#[test]
fn a_new_broker_registers_pulls_an_image_and_sends_heartbeats() {
    let mut bench = Bench::following();
    let slept = bench.sleep();
    assert!(slept <= ms(500), "{slept:?}");
    let (job, request) = bench.expect_heartbeat(1);
    assert_eq!(request.broker_epoch, BrokerEpoch(9));
    assert_eq!(request.metadata_version, Some(MetadataVersion(10)));
    assert!(!request.want_shutdown);
    bench.complete(job, heartbeat_ok(1, 1, 10, BrokerStatus::Online));
    assert_eq!(bench.link.status().broker_status, Some(BrokerStatus::Online));
}

#[test]
fn a_slow_pull_does_not_delay_heartbeats() {
    let mut bench = Bench::new();
    let job = bench.expect(&Action::Discover);
    bench.complete(job, JobResult::Discovered(Ok(controller(1, 1))));
    let job = bench.expect(&Action::Register { url: url(1) });
    bench.complete(job, registered(1, 1, 9, 10));
    let pull = bench.expect(&Action::Pull { url: url(1), since: None });
    for _ in 0..5 {
        bench.heartbeat(1, heartbeat_ok(1, 1, 12, BrokerStatus::Online));
    }
    bench.complete(pull, pulled(11, 0));
    // A heartbeat has reported version 12 meanwhile.
    bench.expect(&Action::Pull { url: url(1), since: Some(MetadataVersion(11)) });
}

#[test]
fn slow_responses_do_not_delay_the_next_heartbeat() {
    let mut bench = Bench::following();
    bench.sleep();
    let first = bench.now;
    for beat in 0..10 {
        assert_eq!(bench.now, first + ms(500) * beat);
        let (job, _) = bench.expect_heartbeat(1);
        bench.now += ms(37);
        bench.complete(job, heartbeat_ok(1, 1, 10, BrokerStatus::Online));
        bench.sleep();
    }
    // After a long pause of the process there is one heartbeat and no burst.
    bench.now += ms(10_000);
    let (job, _) = bench.expect_heartbeat(1);
    bench.complete(job, heartbeat_ok(1, 1, 10, BrokerStatus::Online));
    assert_eq!(bench.sleep(), ms(500));
}

#[test]
fn deltas_since_the_own_version_are_pulled() {
    let mut bench = Bench::following();
    bench.heartbeat(1, heartbeat_ok(1, 1, 15, BrokerStatus::Online));
    let job = bench.expect(&Action::Pull { url: url(1), since: Some(MetadataVersion(10)) });
    // A push during the pull does not start a second pull ...
    assert!(bench.link.push(&push(UpdateType::MetadataChanged, 1, 1, 16)));
    bench.assert_idle();
    bench.complete(job, pulled(15, 0));
    // ... but causes one afterwards.
    let job = bench.expect(&Action::Pull { url: url(1), since: Some(MetadataVersion(15)) });
    bench.complete(job, pulled(16, 0));
    bench.assert_idle();
}

#[test]
fn a_gap_in_the_deltas_causes_a_full_image() {
    let mut bench = Bench::following();
    bench.heartbeat(1, heartbeat_ok(1, 1, 15, BrokerStatus::Online));
    let gap = || JobResult::Pulled(Err(PullFailure::Gap { detail: "from 12".into() }));
    let job = bench.expect(&Action::Pull { url: url(1), since: Some(MetadataVersion(10)) });
    bench.complete(job, gap());
    let job = bench.expect(&Action::Pull { url: url(1), since: None });
    bench.complete(job, gap());
    bench.assert_idle();
    assert!(bench.sleep() >= ms(50));
}

#[test]
fn failed_pulls_back_off_without_delaying_heartbeats() {
    let mut bench = Bench::following();
    assert!(bench.link.push(&push(UpdateType::MetadataChanged, 1, 1, 11)));
    let mut pulls = 0;
    let begin = bench.now;
    while bench.now < begin + ms(30_000) {
        while let Some(job) = bench.link.poll(bench.now) {
            match job.action {
                Action::Pull { .. } => {
                    pulls += 1;
                    bench.complete(
                        job.id,
                        JobResult::Pulled(Err(PullFailure::Failed { detail: "no".into() })),
                    );
                }
                Action::Heartbeat { .. } => {
                    bench.complete(job.id, heartbeat_ok(1, 1, 11, BrokerStatus::Online));
                }
                other => panic!("{other:?}"),
            }
        }
        bench.sleep();
    }
    assert!((8..20).contains(&pulls), "{pulls} pulls in 30 s");
    assert_eq!(bench.link.status().consecutive_failures, 0);
}

#[test]
fn a_failed_pull_is_repeated_without_a_known_change() {
    let mut bench = Bench::following();
    let pull = Action::Pull { url: url(1), since: Some(MetadataVersion(10)) };
    assert!(bench.link.push(&push(UpdateType::MetadataChanged, 1, 1, 11)));
    let job = bench.expect(&pull);
    bench.complete(job, JobResult::Pulled(Err(PullFailure::Failed { detail: "lost".into() })));
    assert_eq!(bench.link.status().pull_error.as_deref(), Some("lost"));
    bench.sleep();
    let job = bench.expect(&pull);
    bench.complete(job, pulled(10, 0));
    assert_eq!(bench.link.status().pull_error, None);
    bench.assert_idle();
}

#[test]
fn metadata_is_refreshed_without_a_known_change() {
    let mut bench = Bench::following();
    let pull = loop {
        bench.sleep();
        let job = bench.job();
        match job.action {
            Action::Heartbeat { .. } => {
                bench.complete(job.id, heartbeat_ok(1, 1, 10, BrokerStatus::Online));
            }
            other => break other,
        }
    };
    assert_eq!(pull, Action::Pull { url: url(1), since: Some(MetadataVersion(10)) });
    assert!(bench.now >= ms(60_000) && bench.now <= ms(120_000), "at {:?}", bench.now);
}

#[test]
fn the_broker_follows_a_named_leader_at_once() {
    let mut bench = Bench::following();
    bench.heartbeat(1, JobResult::Heartbeat(Err(not_controller(1, Some(2)))));
    let (job, request) = bench.expect_heartbeat(2);
    assert_eq!(request.broker_epoch, BrokerEpoch(9), "no new registration is needed");
    bench.complete(job, heartbeat_ok(2, 2, 10, BrokerStatus::Online));
    assert_eq!(bench.link.status().controller, Some(controller(2, 2)));
    assert_eq!(bench.link.status().rediscoveries, 0);
}

#[test]
fn nodes_that_name_each_other_cause_a_new_search() {
    let mut bench = Bench::following();
    bench.heartbeat(1, JobResult::Heartbeat(Err(not_controller(1, Some(2)))));
    let (job, _) = bench.expect_heartbeat(2);
    bench.complete(job, JobResult::Heartbeat(Err(not_controller(2, Some(1)))));
    let (job, _) = bench.expect_heartbeat(1);
    bench.complete(job, JobResult::Heartbeat(Err(not_controller(1, Some(2)))));
    bench.expect(&Action::Discover);
}

#[test]
fn three_consecutive_failures_cause_a_new_search() {
    let mut bench = Bench::following();
    bench.heartbeat(1, JobResult::Heartbeat(Err(no_answer())));
    bench.heartbeat(1, JobResult::Heartbeat(Err(not_controller(1, None))));
    // A success resets the counter.
    bench.heartbeat(1, heartbeat_ok(1, 1, 10, BrokerStatus::Online));
    for _ in 0..3 {
        bench.heartbeat(1, JobResult::Heartbeat(Err(no_answer())));
    }
    let job = bench.expect(&Action::Discover);
    assert_eq!(bench.link.status().rediscoveries, 1);
    assert_eq!(bench.link.status().consecutive_failures, 3);
    assert_eq!(bench.link.status().controller, None);
    // The registration is still valid.
    bench.complete(job, JobResult::Discovered(Ok(controller(3, 4))));
    let (job, _) = bench.expect_heartbeat(3);
    bench.complete(job, heartbeat_ok(3, 4, 10, BrokerStatus::Online));
    assert_eq!(bench.link.status().consecutive_failures, 0);
}

#[test]
fn responses_with_a_lower_term_are_ignored() {
    let mut bench = Bench::following();
    assert!(bench.link.push(&push(UpdateType::ControllerChanged, 2, 5, 10)));
    let job = bench.expect(&Action::Discover);
    bench.complete(job, JobResult::Discovered(Ok(controller(2, 5))));
    let (job, _) = bench.expect_heartbeat(2);
    // The heartbeat responses of a lower term are ignored ...
    bench.complete(job, heartbeat_ok(2, 4, 99, BrokerStatus::Offline));
    assert_eq!(bench.link.status().consecutive_failures, 1);
    assert_eq!(bench.link.status().known_version, MetadataVersion(10));
    assert_eq!(bench.link.status().broker_status, Some(BrokerStatus::Online));
    for _ in 0..2 {
        bench.heartbeat(2, JobResult::Heartbeat(Err(no_answer())));
    }
    // ... and so are discovered controllers ...
    let job = bench.expect(&Action::Discover);
    bench.complete(job, JobResult::Discovered(Ok(controller(1, 4))));
    assert!(matches!(bench.phase(), Phase::Discovering { failed_rounds: 1, .. }));
    // ... and pushes.
    assert!(!bench.link.push(&push(UpdateType::ControllerChanged, 1, 4, 50)));
    assert_eq!(bench.link.status().known_version, MetadataVersion(10));
    // The controller of the highest term can be found again.
    bench.sleep();
    let job = bench.expect(&Action::Discover);
    bench.complete(job, JobResult::Discovered(Ok(controller(2, 5))));
    bench.expect_heartbeat(2);
}

#[test]
fn controller_changed_is_confirmed_by_the_controllers_before_the_broker_switches() {
    let mut bench = Bench::following();
    bench.sleep();
    let (late, _) = bench.expect_heartbeat(1);
    assert!(bench.link.push(&push(UpdateType::ControllerChanged, 9, 2, 10)));
    let search = bench.expect(&Action::Discover);
    bench.assert_idle();
    assert!(bench.link.is_in_progress(late), "the broker still follows the current controller");
    // The controllers name node 2, although the push named node 9.
    bench.complete(search, JobResult::Discovered(Ok(controller(2, 2))));
    assert!(!bench.link.is_in_progress(late));
    let (job, _) = bench.expect_heartbeat(2);
    bench.complete(late, JobResult::Heartbeat(Err(problem(ErrorCode::StaleBrokerEpoch))));
    assert_eq!(bench.link.status().controller, Some(controller(2, 2)));
    assert_eq!(bench.link.status().consecutive_failures, 0);
    bench.complete(job, heartbeat_ok(2, 2, 10, BrokerStatus::Online));
}

/// The numbers in a push are never stored, so the largest ones do not lock out the real
/// controllers.
#[test]
fn forged_pushes_do_not_change_the_state() {
    const MOST: u64 = i64::MAX as u64;
    let mut bench = Bench::following();
    let before = bench.link.status();
    for update_type in [UpdateType::ControllerChanged, UpdateType::MetadataChanged] {
        assert!(bench.link.push(&push(update_type, 66, MOST, MOST)));
    }
    let search = bench.expect(&Action::Discover);
    let pull = bench.expect(&Action::Pull { url: url(1), since: Some(MetadataVersion(10)) });
    bench.complete(search, JobResult::Discovered(Ok(controller(1, 1))));
    bench.complete(pull, pulled(10, 0));
    bench.assert_idle();
    assert_eq!(bench.link.status(), before);
    // A genuine push still works.
    assert!(bench.link.push(&push(UpdateType::MetadataChanged, 1, 1, 11)));
    bench.expect(&Action::Pull { url: url(1), since: Some(MetadataVersion(10)) });
}

#[test]
fn many_pushes_cause_few_requests() {
    let mut bench = Bench::following();
    let mut searches = 0;
    let mut pulls = 0;
    for term in 0..1_000 {
        bench.now += ms(1);
        bench.link.push(&push(UpdateType::ControllerChanged, 66, 2 + term, 11 + term));
        while let Some(job) = bench.link.poll(bench.now) {
            match job.action {
                Action::Discover => {
                    searches += 1;
                    bench.complete(job.id, no_controller());
                }
                Action::Pull { .. } => {
                    pulls += 1;
                    bench.complete(job.id, pulled(10, 0));
                }
                _ => bench.complete(job.id, heartbeat_ok(1, 1, 10, BrokerStatus::Online)),
            }
        }
    }
    assert!((20..=31).contains(&searches) && (20..=31).contains(&pulls), "{searches} and {pulls} in 1 s");
    assert_eq!(bench.link.status().rediscoveries, 0);
}

#[test]
fn late_and_repeated_pushes_have_no_effect() {
    let mut bench = Bench::following();
    assert!(bench.link.push(&push(UpdateType::ControllerChanged, 2, 7, 20)));
    let job = bench.expect(&Action::Discover);
    bench.complete(job, JobResult::Discovered(Ok(controller(2, 7))));
    bench.heartbeat_now(2, heartbeat_ok(2, 7, 20, BrokerStatus::Online));
    let before = bench.link.clone();
    for (update_type, node, term, version) in [
        (UpdateType::ControllerChanged, 2, 7, 20),
        (UpdateType::ControllerChanged, 1, 6, 21),
        (UpdateType::MetadataChanged, 1, 6, 99),
        (UpdateType::MetadataChanged, 2, 7, 20),
        (UpdateType::MetadataChanged, 2, 7, 3),
        // A term cannot have two controllers.
        (UpdateType::ControllerChanged, 3, 7, 20),
    ] {
        assert!(!bench.link.push(&push(update_type, node, term, version)));
        assert_eq!(bench.link.status(), before.status());
        assert_eq!(bench.link.phase(), before.phase());
    }
}

#[test]
fn a_push_ends_the_pause_between_searches() {
    let mut bench = Bench::new();
    let job = bench.expect(&Action::Discover);
    assert!(bench.link.push(&push(UpdateType::ControllerChanged, 2, 3, 1)));
    bench.assert_idle();
    bench.complete(job, no_controller());
    let job = bench.expect(&Action::Discover);
    bench.complete(job, JobResult::Discovered(Ok(controller(2, 3))));
    bench.expect(&Action::Register { url: url(2) });
}

#[test]
fn a_push_corrects_a_hint_to_a_former_leader() {
    let mut bench = Bench::following();
    bench.heartbeat(1, JobResult::Heartbeat(Err(not_controller(1, Some(3)))));
    bench.expect_heartbeat(3);
    assert!(bench.link.push(&push(UpdateType::MetadataChanged, 2, 2, 10)));
    let job = bench.expect(&Action::Discover);
    bench.complete(job, JobResult::Discovered(Ok(controller(2, 2))));
    bench.expect_heartbeat(2);
}

#[test]
fn a_changed_registration_is_renewed_at_intervals() {
    let mut bench = Bench::following();
    bench.link.renew_registration(bench.now);
    let job = bench.expect(&Action::Register { url: url(1) });
    assert_eq!(bench.link.status().broker_epoch, Some(BrokerEpoch(9)), "the registration stays valid");
    bench.complete(job, registered(1, 1, 9, 12));
    // The next attempt follows after a pause.
    bench.link.renew_registration(bench.now);
    assert!(matches!(bench.phase(), Phase::Following { .. }));
}

#[test]
fn an_unknown_broker_registers_again_and_keeps_its_metadata() {
    let mut bench = Bench::following();
    bench.heartbeat(1, JobResult::Heartbeat(Err(problem(ErrorCode::UnknownBroker))));
    let job = bench.expect(&Action::Register { url: url(1) });
    bench.complete(job, registered(1, 1, 30, 31));
    bench.expect(&Action::Pull { url: url(1), since: Some(MetadataVersion(10)) });
    bench.sleep();
    let (_, request) = bench.expect_heartbeat(1);
    assert_eq!(request.broker_epoch, BrokerEpoch(30));
}

#[test]
fn a_fenced_broker_ends_and_does_not_take_its_id_back() {
    let mut bench = Bench::following();
    bench.heartbeat(1, JobResult::Heartbeat(Err(problem(ErrorCode::StaleBrokerEpoch))));
    let job = bench.expect(&Action::Register { url: url(1) });
    bench.complete(job, JobResult::Registered(Err(problem(ErrorCode::DuplicateBrokerId))));
    assert!(matches!(bench.end(), LinkEnd::Fenced { .. }));
    bench.assert_idle();
    assert_eq!(bench.link.deadline(), None);
}

#[test]
fn a_broker_with_a_stale_epoch_registers_again() {
    let mut bench = Bench::following();
    bench.heartbeat(1, JobResult::Heartbeat(Err(problem(ErrorCode::StaleBrokerEpoch))));
    let job = bench.expect(&Action::Register { url: url(1) });
    bench.complete(job, registered(1, 1, 31, 10));
    assert!(matches!(bench.phase(), Phase::Following { .. }));
}

#[test]
fn a_new_process_waits_a_limited_time_for_the_previous_one() {
    let mut bench = Bench::new();
    let job = bench.expect(&Action::Discover);
    bench.complete(job, JobResult::Discovered(Ok(controller(1, 1))));
    while bench.link.ended().is_none() {
        let job = bench.expect(&Action::Register { url: url(1) });
        bench.complete(job, JobResult::Registered(Err(problem(ErrorCode::DuplicateBrokerId))));
        if bench.link.ended().is_none() {
            assert!(bench.sleep() <= ms(200));
        }
    }
    assert!(matches!(bench.end(), LinkEnd::DuplicateId { .. }));
    assert!(bench.now > ms(6_000) && bench.now < ms(7_000), "{:?}", bench.now);
}

#[test]
fn permanent_errors_end_the_broker() {
    for (code, is_end) in [
        (ErrorCode::InvalidRegistration, true),
        (ErrorCode::WrongCluster, true),
        (ErrorCode::Overloaded, false),
        (ErrorCode::Internal, false),
        (ErrorCode::CommitUnknown, false),
    ] {
        let mut bench = Bench::new();
        let job = bench.expect(&Action::Discover);
        bench.complete(job, JobResult::Discovered(Ok(controller(1, 1))));
        let job = bench.expect(&Action::Register { url: url(1) });
        bench.complete(job, JobResult::Registered(Err(problem(code))));
        assert_eq!(bench.link.ended().is_some(), is_end, "{code}");
    }
}

#[test]
fn failed_registrations_cause_a_new_search() {
    let mut bench = Bench::new();
    let job = bench.expect(&Action::Discover);
    bench.complete(job, JobResult::Discovered(Ok(controller(1, 1))));
    for attempt in 0..3 {
        if attempt > 0 {
            assert!(bench.sleep() <= ms(200));
        }
        let job = bench.expect(&Action::Register { url: url(1) });
        bench.complete(job, JobResult::Registered(Err(no_answer())));
    }
    bench.expect(&Action::Discover);
}

#[test]
fn the_metadata_of_another_cluster_ends_the_broker() {
    let mut bench = Bench::following();
    assert!(bench.link.push(&push(UpdateType::MetadataChanged, 1, 1, 11)));
    let job = bench.expect(&Action::Pull { url: url(1), since: Some(MetadataVersion(10)) });
    bench.complete(job, JobResult::Pulled(Err(PullFailure::WrongCluster { detail: "other".into() })));
    assert!(matches!(bench.end(), LinkEnd::WrongCluster { .. }));
}

#[test]
fn a_leaving_broker_hands_over_its_partitions() {
    let mut bench = Bench::following();
    assert!(bench.link.push(&push(UpdateType::MetadataChanged, 1, 1, 12)));
    let job = bench.expect(&Action::Pull { url: url(1), since: Some(MetadataVersion(10)) });
    bench.complete(job, pulled(12, 3));
    bench.link.leave(bench.now);
    let (job, request) = bench.expect_heartbeat(1);
    assert!(request.want_shutdown);
    // The broker is not drained yet.
    bench.complete(job, heartbeat_ok(1, 1, 12, BrokerStatus::Online));
    assert!(bench.sleep() <= ms(50));
    let (job, _) = bench.expect_heartbeat(1);
    // The broker is drained at version 14, and must see the metadata of that version.
    bench.complete(job, heartbeat_ok(1, 1, 14, BrokerStatus::Draining));
    let pull = bench.expect(&Action::Pull { url: url(1), since: Some(MetadataVersion(12)) });
    assert_eq!(bench.link.ended(), None);
    bench.complete(pull, pulled(14, 0));
    assert_eq!(bench.end(), &LinkEnd::Left { handed_over: true });
}

#[test]
fn leaving_continues_with_a_new_controller() {
    let mut bench = Bench::following();
    bench.link.leave(bench.now);
    let (job, _) = bench.expect_heartbeat(1);
    bench.complete(job, JobResult::Heartbeat(Err(not_controller(1, Some(2)))));
    let (job, request) = bench.expect_heartbeat(2);
    assert!(request.want_shutdown);
    bench.complete(job, heartbeat_ok(2, 2, 10, BrokerStatus::Draining));
    assert_eq!(bench.end(), &LinkEnd::Left { handed_over: true });
}

#[test]
fn leaving_has_a_deadline() {
    let mut bench = Bench::following();
    bench.link.leave(bench.now);
    while bench.link.ended().is_none() {
        if let Some(job) = bench.link.poll(bench.now) {
            bench.complete(job.id, heartbeat_ok(1, 1, 10, BrokerStatus::Online));
        } else if bench.link.ended().is_none() {
            bench.sleep();
        }
    }
    assert_eq!(bench.end(), &LinkEnd::Left { handed_over: false });
    assert_eq!(bench.now, ms(5_000));
}

#[test]
fn a_broker_leaves_at_once_without_a_controller() {
    let mut bench = Bench::new();
    bench.link.leave(bench.now);
    assert_eq!(bench.end(), &LinkEnd::Left { handed_over: false });

    let mut bench = Bench::following();
    let begin = bench.now;
    bench.link.leave(bench.now);
    for _ in 0..3 {
        let (job, _) = bench.expect_heartbeat(1);
        bench.complete(job, JobResult::Heartbeat(Err(no_answer())));
        if bench.link.ended().is_none() {
            bench.sleep();
        }
    }
    assert_eq!(bench.end(), &LinkEnd::Left { handed_over: false });
    assert!(bench.now - begin <= ms(100));
}
