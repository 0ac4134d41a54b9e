//! The duration of rebalances of consumer groups. Simulated members follow the heartbeat intervals
//! of the coordinator, over a network with latency.

use std::collections::{BTreeMap, BTreeSet};

use coordinator::{
    CoordinatorConfig,
    api::{ConsumerGroupHeartbeat, MemberUpdate},
};
use proptest::prelude::*;

use crate::support::{Harness, heartbeat, topics};

/// The maximum latency between a member and the coordinator in one direction, in ms.
const TRIP_MAX_MS: i64 = 20;

/// The maximum number of one-way trips that a rebalance needs in addition to two intervals: a
/// member sends a heartbeat, receives the response and confirms the revocation; another member
/// sends a heartbeat and receives the response.
const TRIPS: i64 = 8;

/// The heartbeat interval in a changing group of up to 400 members, in ms.
const BUSY_MS: i64 = 200;

/// The maximum heartbeat interval of a stable group, in ms.
const USUAL_MS: i64 = 5_000;

#[derive(Default)]
struct Member {
    epoch: i32,
    owned: BTreeSet<i32>,
    /// The partitions that the member has reported to the coordinator.
    reported: BTreeSet<i32>,
}

enum Event {
    SendHeartbeat,
    HeartbeatArrives(Box<ConsumerGroupHeartbeat>),
    ResponseArrives(MemberUpdate),
}

struct Simulation {
    harness: Harness,
    partitions: usize,
    members: Vec<Member>,
    /// The events, sorted by time and then by creation.
    events: BTreeMap<(i64, u64), (usize, Event)>,
    numbers: u64,
    random_state: u64,
    heartbeats: i64,
}

impl Simulation {
    fn new(partitions: i32, seed: u64) -> Self {
        let mut harness = Harness::new(CoordinatorConfig::default());
        harness.set_topics(topics(&[("t", 1, partitions)]));
        let partitions = partitions.try_into().unwrap();
        let members = Vec::new();
        let events = BTreeMap::new();
        Self { harness, partitions, members, events, numbers: 0, random_state: seed, heartbeats: 0 }
    }

    fn add_member(&mut self, at_ms: i64) {
        self.members.push(Member::default());
        self.schedule(at_ms, self.members.len() - 1, Event::SendHeartbeat);
    }

    fn schedule(&mut self, at_ms: i64, member: usize, event: Event) {
        self.numbers += 1;
        self.events.insert((at_ms, self.numbers), (member, event));
    }

    /// Returns a pseudo-random latency that is the same in each run.
    fn trip_ms(&mut self) -> i64 {
        self.random_state =
            self.random_state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        1 + i64::try_from(self.random_state >> 33).unwrap() % TRIP_MAX_MS
    }

    /// Processes one event and returns its time.
    fn step(&mut self) -> i64 {
        let ((now_ms, _), (member, event)) = self.events.pop_first().unwrap();
        match event {
            Event::SendHeartbeat => self.send_heartbeat(now_ms, member),
            Event::HeartbeatArrives(request) => {
                self.heartbeats += 1;
                self.harness.wait(now_ms - self.harness.now_ms);
                let reply = self.harness.ask(*request).unwrap();
                let trip_ms = self.trip_ms();
                self.schedule(now_ms + trip_ms, member, Event::ResponseArrives(reply));
            }
            Event::ResponseArrives(reply) => self.handle_response(now_ms, member, reply),
        }
        now_ms
    }

    fn send_heartbeat(&mut self, now_ms: i64, member: usize) {
        let sender = &mut self.members[member];
        sender.reported.clone_from(&sender.owned);
        let owned: Vec<i32> = sender.owned.iter().copied().collect();
        let request = heartbeat(&format!("m{member:03}"), sender.epoch, &owned);
        let trip_ms = self.trip_ms();
        self.schedule(now_ms + trip_ms, member, Event::HeartbeatArrives(Box::new(request)));
    }

    /// Applies a response. Sends the next heartbeat at once if the owned partitions have changed.
    fn handle_response(&mut self, now_ms: i64, member: usize, reply: MemberUpdate) {
        let receiver = &mut self.members[member];
        receiver.epoch = reply.member_epoch;
        if let Some(assignment) = reply.assignment {
            let target: BTreeSet<i32> = assignment.into_iter().flat_map(|topic| topic.partitions).collect();
            if receiver.owned.is_subset(&target) {
                receiver.owned = target;
            } else {
                receiver.owned.retain(|partition| target.contains(partition));
            }
        }
        let pause_ms =
            if receiver.owned == receiver.reported { i64::from(reply.heartbeat_interval_ms) } else { 0 };
        self.schedule(now_ms + pause_ms, member, Event::SendHeartbeat);
    }

    /// Whether all members have their part of the partitions.
    fn is_reconciled(&self) -> bool {
        let least = self.partitions / self.members.len();
        let mut counts = self.members.iter().map(|member| member.owned.len());
        let all: BTreeSet<i32> =
            self.members.iter().flat_map(|member| member.owned.iter().copied()).collect();
        all.len() == self.partitions && counts.all(|count| count == least || count == least + 1)
    }

    /// Runs the simulation until all members have their partitions, and returns that time.
    fn run_until_stable(&mut self) -> i64 {
        let deadline_ms = self.harness.now_ms + 60_000;
        loop {
            let now_ms = self.step();
            if self.is_reconciled() {
                return now_ms;
            }
            assert!(now_ms < deadline_ms, "the group never becomes stable");
        }
    }

    fn run_until(&mut self, until_ms: i64) {
        while self.events.first_key_value().is_some_and(|((at_ms, _), _)| *at_ms <= until_ms) {
            self.step();
        }
    }

    /// Lets one more member join a group that has been stable for a long time. Returns the duration
    /// of the rebalance.
    fn join_stable_group(&mut self) -> i64 {
        let settled_ms = self.run_until_stable();
        let joins_ms = settled_ms + 2 * USUAL_MS;
        self.run_until(joins_ms);
        self.add_member(joins_ms);
        self.run_until_stable() - joins_ms
    }
}

#[test]
fn members_that_start_together_rebalance_within_two_short_intervals() {
    for seed in 0..3 {
        let mut simulation = Simulation::new(1_000, seed);
        (0..100).for_each(|_| simulation.add_member(0));
        let took_ms = simulation.run_until_stable();
        assert!(took_ms <= 2 * BUSY_MS + TRIPS * TRIP_MAX_MS, "seed {seed}: {took_ms} ms");
    }
}

#[test]
fn a_member_joins_a_stable_group_within_a_second() {
    for seed in 0..3 {
        let mut simulation = Simulation::new(1_000, seed);
        (0..99).for_each(|_| simulation.add_member(0));
        let took_ms = simulation.join_stable_group();
        assert!(took_ms <= 500 + BUSY_MS + TRIPS * TRIP_MAX_MS, "seed {seed}: {took_ms} ms");
    }
}

#[test]
fn stable_groups_send_a_limited_number_of_heartbeats() {
    for members in [4, 100, 600] {
        let mut simulation = Simulation::new(10, 0);
        (0..members).for_each(|_| simulation.add_member(0));
        let settled_ms = simulation.run_until_stable();
        simulation.run_until(settled_ms + 2 * USUAL_MS);
        simulation.heartbeats = 0;
        simulation.run_until(settled_ms + 4 * USUAL_MS);
        // All members started together, so they may all send a heartbeat at the end of this period.
        let most = 200 * 2 * USUAL_MS / 1_000 + members;
        assert!(simulation.heartbeats <= most, "{members}: {}", simulation.heartbeats);
        let least = members * 2 * USUAL_MS / (USUAL_MS + 2 * TRIP_MAX_MS);
        assert!(simulation.heartbeats >= least, "{members}: {}", simulation.heartbeats);
    }
}

proptest! {
    #[test]
    fn rebalances_take_two_short_intervals_after_the_last_join(
        joins_ms in prop::collection::vec(0..1_000_i64, 1..16),
        partitions in 1..40_i32,
        seed: u64,
    ) {
        let mut simulation = Simulation::new(partitions, seed);
        joins_ms.iter().for_each(|at_ms| simulation.add_member(*at_ms));
        let last_ms = joins_ms.iter().copied().max().unwrap_or_default();
        // All members have joined. Before that, the members that were there may already have
        // reached a stable state.
        simulation.run_until(last_ms + TRIP_MAX_MS);
        let settled_ms = if simulation.is_reconciled() { last_ms } else { simulation.run_until_stable() };
        prop_assert!(settled_ms - last_ms <= 2 * BUSY_MS + TRIPS * TRIP_MAX_MS, "{} ms", settled_ms - last_ms);
    }
}
