//! Classic groups with random members, lost replies, timeouts and failovers.
//!
//! After each step, the log must contain all committed data, each request must have at most one
//! reply, each member must be in the generation that it received, and no member may be fenced
//! unless another one replaced it. When all clients behave, the group must become stable again.
//!
//! The long form is `PROPTEST_CASES=20000 cargo test -p coordinator --release --test scenarios
//! random::`.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use common::{Offset, Token, TopicName};
use coordinator::{
    CoordinatorConfig, GroupError, GroupId, GroupState, InstanceId, MemberId, Reply, Request,
    api::{
        DescribeGroup, Heartbeat, JoinGroup, LeaveGroup, LeavingMember, OffsetCommit, OffsetCommitPartition,
        OffsetCommitTopic, OffsetFetch, Protocol, SyncGroup,
    },
};
use proptest::prelude::*;
use uuid::Uuid;

use crate::support::{Harness, subscription, topics};

const CLIENTS: usize = 5;

#[derive(Debug, Clone)]
enum Step {
    /// A client sends its next request.
    Go(usize),
    /// The same, but the reply is lost.
    Lose(usize),
    Heartbeat(usize),
    Commit(usize),
    Leave(usize),
    /// The client restarts. Static members keep their instance id.
    Restart(usize),
    Wait(i64),
    FailOver,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let client = 0..CLIENTS;
    let step = prop_oneof![
        12 => client.clone().prop_map(Step::Go),
        2 => client.clone().prop_map(Step::Lose),
        4 => client.clone().prop_map(Step::Heartbeat),
        2 => client.clone().prop_map(Step::Commit),
        1 => client.clone().prop_map(Step::Leave),
        1 => client.prop_map(Step::Restart),
        3 => prop_oneof![0..2_000_i64, 5_000..70_000_i64].prop_map(Step::Wait),
        1 => Just(Step::FailOver),
    ];
    prop::collection::vec(step, 1..150)
}

#[derive(Debug, Clone, Default)]
struct Client {
    member_id: MemberId,
    generation_id: i32,
    /// Set after a join. The leader also gets the other members of the generation.
    joined: Option<Vec<MemberId>>,
    is_synced: bool,
    waits_for: Option<Token>,
    /// Rises with each restart. Replies to earlier incarnations are ignored.
    incarnation: u32,
}

impl Client {
    fn next_incarnation(&self) -> Self {
        Self { incarnation: self.incarnation + 1, ..Self::default() }
    }
}

struct World {
    harness: Harness,
    clients: Vec<Client>,
    /// The client and incarnation of each request. `None`: the reply is lost.
    pending: BTreeMap<Token, (usize, Option<u32>)>,
    /// The member ids that have joined each generation.
    generations: BTreeMap<i32, BTreeSet<MemberId>>,
    committed: i64,
    fresh: u128,
}

impl World {
    fn new() -> Self {
        let config =
            CoordinatorConfig { group_initial_rebalance_delay_ms: 500, ..CoordinatorConfig::default() };
        let mut harness = Harness::new(config);
        harness.set_topics(topics(&[("t", 1, 4)]));
        Self {
            harness,
            clients: vec![Client::default(); CLIENTS],
            pending: BTreeMap::new(),
            generations: BTreeMap::new(),
            committed: 0,
            fresh: 0,
        }
    }

    /// The last two clients are static members.
    fn instance_id(client: usize) -> Option<InstanceId> {
        (client + 2 >= CLIENTS).then(|| InstanceId::from(format!("i{client}")))
    }

    fn send(&mut self, client: usize, request: impl Into<Request>, gets_reply: bool) {
        let (token, replies) = self.harness.send(request);
        let incarnation = self.clients[client].incarnation;
        self.pending.insert(token, (client, gets_reply.then_some(incarnation)));
        self.clients[client].waits_for = gets_reply.then_some(token);
        self.receive(replies);
    }

    fn receive(&mut self, replies: Vec<(Token, Reply)>) {
        for (token, reply) in replies {
            let (client, incarnation) =
                self.pending.remove(&token).expect("at most one reply to each request");
            if incarnation == Some(self.clients[client].incarnation) {
                if self.clients[client].waits_for == Some(token) {
                    self.clients[client].waits_for = None;
                }
                self.handle_reply(client, reply);
            }
        }
    }

    fn handle_reply(&mut self, client: usize, reply: Reply) {
        let state = &mut self.clients[client];
        let error = match reply {
            Reply::JoinGroup(Ok(joined)) => {
                assert!(joined.generation_id >= 1);
                assert!(joined.is_leader() || joined.members.is_empty());
                self.generations.entry(joined.generation_id).or_default().insert(joined.member_id.clone());
                state.member_id = joined.member_id.clone();
                state.generation_id = joined.generation_id;
                state.is_synced = false;
                let members = joined.members.into_iter().map(|member| member.member_id).collect();
                state.joined = Some(members);
                None
            }
            Reply::JoinGroup(Err(rejection)) => {
                if rejection.error == GroupError::MemberIdRequired {
                    state.member_id = rejection.member_id;
                    return;
                }
                Some(rejection.error)
            }
            Reply::SyncGroup(Ok(synced)) => {
                state.is_synced = true;
                // The assignment contains its member id and generation.
                let expected = format!("{}/{}", state.generation_id, state.member_id);
                let share = String::from_utf8(synced.assignment.to_vec()).unwrap();
                assert!(share.is_empty() || is_assignment_of(&share, state), "{share} instead of {expected}");
                None
            }
            Reply::SyncGroup(Err(error)) | Reply::Heartbeat(Err(error)) => Some(error),
            Reply::OffsetCommit(Err(error)) => Some(error),
            _ => None,
        };
        // Each client has its own instance id, and a restarted client does not remember its member
        // id.
        let is_known = !state.member_id.is_empty();
        assert!(
            !is_known || error != Some(GroupError::FencedInstanceId),
            "client {client} is fenced, but no other client has its instance id"
        );
        match error {
            None => {}
            Some(GroupError::UnknownMemberId | GroupError::FencedInstanceId) => {
                *state = Client {
                    waits_for: state.waits_for,
                    incarnation: state.incarnation,
                    ..Client::default()
                };
            }
            Some(_) => {
                state.joined = None;
                state.is_synced = false;
            }
        }
    }

    /// Sends the next request: join, then sync, then heartbeats.
    fn go(&mut self, client: usize, gets_reply: bool) {
        let state = self.clients[client].clone();
        if state.waits_for.is_some() {
            return;
        }
        let group_id = GroupId::from("g");
        match &state.joined {
            None => {
                self.fresh += 1;
                let names = [["range", "sticky"], ["sticky", "range"]][client % 2];
                let protocols =
                    names.map(|name| Protocol { name: name.into(), metadata: subscription(&["t"], &[]) });
                let join = JoinGroup {
                    group_id,
                    member_id: state.member_id,
                    group_instance_id: Self::instance_id(client),
                    client_id: format!("c{client}"),
                    client_host: "/h".into(),
                    session_timeout_ms: 10_000,
                    rebalance_timeout_ms: 30_000,
                    protocol_type: "consumer".into(),
                    protocols: protocols.into(),
                    require_known_member_id: client != 0,
                    supports_skip_assignment: client.is_multiple_of(2),
                    fresh_id: Uuid::from_u128(self.fresh),
                };
                self.send(client, join, gets_reply);
            }
            Some(members) if !state.is_synced => {
                let share = |member: &MemberId| {
                    (member.clone(), Bytes::from(format!("{}/{member}", state.generation_id)))
                };
                let sync = SyncGroup {
                    group_id,
                    member_id: state.member_id.clone(),
                    group_instance_id: Self::instance_id(client),
                    generation_id: state.generation_id,
                    protocol_type: Some("consumer".into()),
                    protocol_name: None,
                    assignments: members.iter().map(share).collect(),
                };
                self.send(client, sync, gets_reply);
            }
            Some(_) => self.heartbeat(client, gets_reply),
        }
    }

    fn heartbeat(&mut self, client: usize, gets_reply: bool) {
        let state = self.clients[client].clone();
        let heartbeat = Heartbeat {
            group_id: "g".into(),
            member_id: state.member_id,
            group_instance_id: Self::instance_id(client),
            generation_id: state.generation_id,
        };
        // A heartbeat can be sent while a join is waiting.
        let waits_for = state.waits_for;
        self.send(client, heartbeat, gets_reply);
        self.clients[client].waits_for = self.clients[client].waits_for.or(waits_for);
        self.clients[client].waits_for =
            self.clients[client].waits_for.filter(|t| self.pending.contains_key(t));
    }

    fn commit(&mut self, client: usize) {
        let state = self.clients[client].clone();
        if state.joined.is_none() || state.waits_for.is_some() {
            return;
        }
        let offset = Offset(self.committed + 1);
        let metadata = "m".repeat(usize::try_from(self.committed % 5).unwrap() * 50);
        let partition = OffsetCommitPartition { partition: 0, offset, leader_epoch: 1, metadata };
        let topic = OffsetCommitTopic {
            name: TopicName::new("t").unwrap(),
            topic_id: None,
            partitions: vec![partition],
        };
        let reply = self.harness.ask(OffsetCommit {
            group_id: "g".into(),
            member_id: state.member_id,
            group_instance_id: Self::instance_id(client),
            generation_id_or_member_epoch: state.generation_id,
            supports_member_epochs: true,
            retention_time_ms: None,
            topics: vec![topic],
        });
        if reply.is_ok() {
            self.committed = offset.0;
            let group = self.harness.ask(DescribeGroup { group_id: "g".into() }).unwrap();
            let is_member =
                group.members.iter().any(|member| member.member_id == self.clients[client].member_id);
            assert!(is_member, "client {client} commits but is not in the group: {group:?}");
            assert_eq!(group.generation_id, self.clients[client].generation_id, "client {client} commits");
        }
        self.handle_reply(client, Reply::OffsetCommit(reply));
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Go(client) => self.go(client, true),
            Step::Lose(client) => self.go(client, false),
            Step::Heartbeat(client) => self.heartbeat(client, true),
            Step::Commit(client) => self.commit(client),
            Step::Leave(client) => {
                let member = LeavingMember {
                    member_id: self.clients[client].member_id.clone(),
                    group_instance_id: Self::instance_id(client),
                };
                self.send(client, LeaveGroup { group_id: "g".into(), members: vec![member] }, false);
                self.clients[client] = self.clients[client].next_incarnation();
            }
            Step::Restart(client) => self.clients[client] = self.clients[client].next_incarnation(),
            Step::Wait(ms) => {
                let replies = self.harness.wait(ms);
                self.receive(replies);
            }
            Step::FailOver => {
                self.harness.fail_over();
                self.pending.clear();
                for client in &mut self.clients {
                    client.waits_for = None;
                    client.joined = None;
                }
            }
        }
        self.harness.check_log();
        self.check_offset();
    }

    /// Checks that the last committed offset is returned.
    fn check_offset(&mut self) {
        let topics = self.harness.ask(OffsetFetch {
            group_id: "g".into(),
            member_id: None,
            member_epoch: -1,
            topics: None,
            require_stable: true,
        });
        let actual =
            topics.unwrap().first().map(|topic| topic.partitions[0].result.clone().unwrap().unwrap());
        assert_eq!(actual.map_or(0, |committed| committed.offset.0), self.committed);
    }

    /// Lets all clients behave from now on. The group must become stable, with an assignment for
    /// each member.
    fn recover(&mut self) {
        for _ in 0..400 {
            for client in 0..CLIENTS {
                self.go(client, true);
            }
            let replies = self.harness.wait(500);
            self.receive(replies);
        }
        let group = self.harness.ask(DescribeGroup { group_id: "g".into() }).unwrap();
        assert_eq!(group.state, GroupState::Stable, "{group:?}");
        assert_eq!(group.members.len(), CLIENTS, "{group:?}");
        assert!(group.members.iter().all(|member| !member.assignment.is_empty()), "{group:?}");
        assert!(self.clients.iter().all(|client| client.is_synced));
    }
}

/// Whether an assignment belongs to the client. A static member keeps the assignment of its
/// previous member id.
fn is_assignment_of(share: &str, client: &Client) -> bool {
    let (generation, member_id) = share.split_once('/').unwrap();
    let name = |id: &str| id.split_once('-').map(|(name, _)| name.to_owned());
    generation == client.generation_id.to_string() && name(member_id) == name(client.member_id.as_str())
}

proptest! {
    #[test]
    fn groups_recover_from_any_sequence_of_faults(steps in steps()) {
        let mut world = World::new();
        for step in &steps {
            world.step(step);
        }
        world.recover();
    }
}
