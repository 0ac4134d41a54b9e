//! Random members, lost responses, restarts, failovers, compactions and changes of topics.

use std::collections::BTreeSet;

use super::*;
use coordinator::api::{DeleteGroup, Endpoint, EndpointPartitions};
use proptest::prelude::*;

/// Three processes with two threads each. The first three threads are static members.
const THREADS: usize = 6;

#[derive(Debug, Clone)]
enum Step {
    Heartbeat {
        thread: usize,
        is_lost: bool,
        is_slow: bool,
    },
    /// The thread stops, with or without leaving. It returns with another member id.
    Restart {
        thread: usize,
        leaves: bool,
    },
    Wait(i64),
    FailOver,
    Compact {
        pattern: u64,
        removes_tombstones: bool,
    },
    /// The numbers of partitions of `t`, `log` and `u`. 0: the topic does not exist.
    Topics([i32; 3]),
    Standbys(usize),
    ClassicJoin,
    Delete,
}

fn step() -> impl Strategy<Value = Step> {
    let rarely = || prop::bool::weighted(0.2);
    prop_oneof![
        60 => (0..THREADS, rarely(), rarely())
            .prop_map(|(thread, is_lost, is_slow)| Step::Heartbeat { thread, is_lost, is_slow }),
        6 => (0..THREADS, rarely()).prop_map(|(thread, crashes)| Step::Restart { thread, leaves: !crashes }),
        6 => prop_oneof![4 => 0..5_000_i64, 1 => 0..50_000_i64].prop_map(Step::Wait),
        3 => Just(Step::FailOver),
        3 => (any::<u64>(), rarely())
            .prop_map(|(pattern, removes_tombstones)| Step::Compact { pattern, removes_tombstones }),
        2 => (1..6, 1..3).prop_map(|(stateful, stateless)| Step::Topics([stateful, stateful, stateless])),
        1 => [0..3, 0..3, 0..3].prop_map(Step::Topics),
        2 => (0..3_usize).prop_map(Step::Standbys),
        1 => Just(Step::ClassicJoin),
        1 => Just(Step::Delete),
    ]
}

struct World {
    harness: Harness,
    clients: Vec<Client>,
    /// The endpoint information that each thread has.
    endpoints: [Vec<EndpointPartitions>; THREADS],
    restarts: usize,
}

fn client(thread: usize, restarts: usize) -> Client {
    let process = thread / 2;
    let mut client = Client::in_process(&format!("m{thread}-{restarts}"), &format!("p{process}"));
    client.fields.instance_id = (thread < 3).then(|| format!("i{thread}").into());
    client.fields.user_endpoint = Some(Endpoint { host: format!("p{process}"), port: 80 });
    client
}

impl World {
    fn new(standbys: usize, has_delay: bool) -> Self {
        let mut config = config(standbys);
        config.streams.initial_rebalance_delay_ms = if has_delay { 3_000 } else { 0 };
        let clients = (0..THREADS).map(|thread| client(thread, 0)).collect();
        Self { harness: harness(config), clients, endpoints: Default::default(), restarts: 0 }
    }

    fn apply(&mut self, step: &Step) {
        let harness = &mut self.harness;
        match *step {
            Step::Heartbeat { thread, is_lost, is_slow } => self.heartbeat(thread, is_lost, is_slow),
            Step::Restart { thread, leaves } => {
                if leaves {
                    self.clients[thread].leave(harness, if thread < 3 { -2 } else { -1 }).ok();
                }
                self.restarts += 1;
                self.clients[thread] = client(thread, self.restarts);
            }
            Step::Wait(ms) => drop(harness.wait(ms)),
            Step::FailOver => harness.fail_over(),
            Step::Compact { pattern, removes_tombstones } => {
                compact(harness, |index| pattern >> (index % 64) & 1 == 1, removes_tombstones);
            }
            Step::Topics([t, log, u]) => {
                let mut listed = vec![("t", 1, t), ("log", 2, log), ("u", 3, u)];
                listed.retain(|(_, _, partitions)| *partitions > 0);
                harness.set_topics(topics(&listed));
            }
            Step::Standbys(count) => {
                harness.config.streams.num_standby_replicas = count;
                harness.coordinator.set_config(harness.config.clone());
                // Groups then notice the setting within a second, even without a heartbeat.
                harness.set_topics((*harness.topics).clone());
            }
            Step::ClassicJoin => drop(harness.send(classic_join())),
            Step::Delete => drop(harness.ask(DeleteGroup { group_id: "g".into() })),
        }
        self.harness.check_log();
        self.check_owners();
    }

    /// A slow thread takes the new epoch, but keeps all its tasks if it has to revoke one.
    fn heartbeat(&mut self, thread: usize, is_lost: bool, is_slow: bool) {
        let client = &mut self.clients[thread];
        match self.harness.ask(client.request()) {
            _ if is_lost => {}
            Ok(update) => {
                let before = client.clone();
                client.apply(&update);
                let has = |task| client.active.contains(task) || client.standby.contains(task);
                if is_slow && !(before.active.is_subset(&client.active) && before.standby.iter().all(has)) {
                    (client.active, client.standby) = (before.active, before.standby);
                }
                if let Some(endpoints) = update.endpoints {
                    self.endpoints[thread] = endpoints.partitions().collect();
                }
            }
            Err(
                GroupError::UnknownStreamsMember { .. }
                | GroupError::FencedStreamsMember { .. }
                | GroupError::FencedInstanceId
                | GroupError::UnreleasedInstanceId
                | GroupError::NotAStreamsGroup { .. },
            ) => client.reset(),
            Err(error) => panic!("{error}"),
        }
    }

    /// Checks the tasks that the threads run. A thread that was removed can have any task, but
    /// cannot commit.
    fn check_owners(&mut self) {
        let group = self.harness.ask(StreamsGroupDescribe { group_id: "g".into() });
        let members = group.map(|group| group.members).unwrap_or_default();
        let mut active = BTreeSet::new();
        let mut in_process = BTreeSet::new();
        for (thread, client) in self.clients.iter().enumerate() {
            let is_member = members.iter().any(|member| member.member_id == client.fields.member_id);
            if let Some(task) = client.active.last() {
                let result = client.commit(&mut self.harness, client.epoch, task);
                assert_eq!(result.is_ok(), is_member, "commit of {task} by {client:?}: {result:?}");
            }
            if is_member {
                for task in &client.active {
                    assert!(active.insert(task), "{task} has two active owners");
                }
                for task in client.active.iter().chain(&client.standby) {
                    assert!(in_process.insert((thread / 2, task)), "a process has {task} twice");
                }
            }
        }
    }

    /// Without faults, all tasks get their owner and their standbys, and all threads know them.
    fn recover(&mut self) {
        self.apply(&Step::Topics([4, 4, 2]));
        for _ in 0..16 {
            self.harness.wait(5_000);
            (0..THREADS).for_each(|thread| self.heartbeat(thread, false, false));
            self.check_owners();
        }
        assert_eq!(describe(&mut self.harness).state, GroupState::Stable);
        assert!(self.clients.iter().all(|client| client.active.len() == 1), "{:?}", self.clients);
        let standbys: usize = self.clients.iter().map(|client| client.standby.len()).sum();
        assert_eq!(standbys, 4 * self.harness.config.streams.num_standby_replicas);
        self.harness.fail_over();
        let current = self.clients[0].beat(&mut self.harness).endpoints.unwrap();
        let current: Vec<_> = current.partitions().collect();
        assert!(self.endpoints.iter().all(|known| *known == current));
    }
}

proptest! {
    #[test]
    fn tasks_never_have_two_owners(
        standbys in 0..3_usize,
        has_delay in prop::bool::weighted(0.3),
        steps in prop::collection::vec(step(), 1..80),
    ) {
        let mut world = World::new(standbys, has_delay);
        steps.iter().for_each(|step| world.apply(step));
        world.recover();
    }
}
