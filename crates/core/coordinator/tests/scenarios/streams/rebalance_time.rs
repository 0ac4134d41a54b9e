//! The duration of a rebalance, with members that follow the coordinator's heartbeat intervals.

use super::*;

/// The latency between a member and the coordinator in one direction, in ms.
const TRIP_MS: i64 = 20;

/// Clients, each with the time at which its next heartbeat arrives.
struct Simulation {
    harness: Harness,
    clients: Vec<(i64, Client)>,
}

impl Simulation {
    fn add_client(&mut self, arrives_ms: i64) {
        self.clients.push((arrives_ms, Client::new(&format!("m{}", self.clients.len()))));
    }

    /// Handles the next heartbeat. A member confirms a new assignment at once.
    fn step(&mut self) {
        let (arrives_ms, client) = self.clients.iter_mut().min_by_key(|(arrives_ms, _)| *arrives_ms).unwrap();
        self.harness.wait(*arrives_ms - self.harness.now_ms);
        let update = self.harness.ask(client.request()).unwrap();
        client.apply(&update);
        let pause_ms = if update.tasks.is_some() { 0 } else { i64::from(update.heartbeat_interval_ms) };
        *arrives_ms += 2 * TRIP_MS + pause_ms;
    }
}

#[test]
fn ten_instances_are_stable_within_a_second_after_one_joins() {
    for (standbys, spacing_ms, joins_ms) in
        [(0, 0, 10_000), (1, 7, 10_150), (1, 61, 10_300), (2, 133, 10_450)]
    {
        let mut simulation = Simulation { harness: Harness::new(config(standbys)), clients: Vec::new() };
        simulation.harness.set_topics(all_topics(40, 20));
        (0..9).for_each(|index| simulation.add_client(index * spacing_ms));
        simulation.add_client(joins_ms + TRIP_MS);
        while simulation.clients[9].1.active.len() < 6
            || describe(&mut simulation.harness).state != GroupState::Stable
        {
            simulation.step();
            let took_ms = simulation.harness.now_ms + TRIP_MS - joins_ms;
            assert!(took_ms <= 1_000, "{standbys} standbys, join at {joins_ms}");
        }
    }
}
