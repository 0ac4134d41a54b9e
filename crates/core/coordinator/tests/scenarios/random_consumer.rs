//! Consumer groups with random members of both protocols, lost replies, timeouts, restarts,
//! failovers and changes of topics.
//!
//! After each step, no partition may have two owners in the group. When all clients behave, each
//! partition must have one owner, and the numbers of partitions of two members may differ by at
//! most one. A commit with an older epoch must succeed if the member has kept the partition since
//! that epoch, and must fail if another member has owned it in between (KIP-1251).
//!
//! The long form is `PROPTEST_CASES=20000 cargo test -p coordinator --release --test
//! scenarios random_consumer`.

use std::collections::{BTreeMap, BTreeSet};

use common::{Offset, TopicId, TopicName};
use coordinator::{
    CoordinatorConfig, GroupError, GroupId, GroupState, InstanceId, MemberId, MigrationPolicy, Reply,
    api::{
        ConsumerGroupDescribe, ConsumerGroupHeartbeat, DescribeGroup, Heartbeat, JoinGroup, LeaveGroup,
        LeavingMember, OffsetCommit, OffsetCommitPartition, OffsetCommitTopic, OffsetFetch, Protocol,
        SyncGroup, TopicPartitions,
    },
};
use proptest::prelude::*;
use uuid::Uuid;

use crate::support::{self, Harness, subscription, topics};

const CLIENTS: usize = 6;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ClientProtocol {
    Consumer,
    /// The classic protocol. The client keeps its partitions while it joins.
    Cooperative,
    /// The classic protocol. The client revokes all partitions before it joins.
    Eager,
}

#[derive(Debug, Clone)]
enum Step {
    Go {
        client: usize,
        loses_reply: bool,
    },
    /// The client revokes the partitions that are not assigned to it any more.
    Revoke(usize),
    Leave(usize),
    /// The client leaves with a heartbeat if it uses the consumer protocol. Static members leave
    /// temporarily.
    LeaveByHeartbeat(usize),
    Commit(usize),
    /// The process restarts, possibly with another protocol.
    Restart(usize, ClientProtocol),
    Wait(i64),
    Partitions(i32),
    /// Creates or deletes the other topic. It always gets a new id.
    OtherTopic,
    FailOver,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let client = 0..CLIENTS;
    let protocol = prop_oneof![
        2 => Just(ClientProtocol::Consumer),
        1 => Just(ClientProtocol::Cooperative),
        1 => Just(ClientProtocol::Eager),
    ];
    let step = prop_oneof![
        14 => client.clone().prop_map(|client| Step::Go { client, loses_reply: false }),
        2 => client.clone().prop_map(|client| Step::Go { client, loses_reply: true }),
        6 => client.clone().prop_map(Step::Revoke),
        1 => client.clone().prop_map(Step::Leave),
        1 => client.clone().prop_map(Step::LeaveByHeartbeat),
        2 => client.clone().prop_map(Step::Commit),
        2 => (client, protocol).prop_map(|(client, protocol)| Step::Restart(client, protocol)),
        3 => prop_oneof![0..4_000_i64, 5_000..50_000_i64].prop_map(Step::Wait),
        1 => (1..12).prop_map(Step::Partitions),
        1 => Just(Step::OtherTopic),
        1 => Just(Step::FailOver),
    ];
    prop::collection::vec(step, 1..120)
}

type Partition = (TopicId, i32);

const T: TopicId = TopicId(Uuid::from_u128(1));

#[derive(Debug, Clone)]
struct Client {
    protocol: ClientProtocol,
    member_id: MemberId,
    epoch: i32,
    /// The protocol name from the last JoinGroup reply.
    name: String,
    /// The partitions that the client processes.
    owned: BTreeSet<Partition>,
    /// The partitions that are assigned to the client. It processes no others after it has revoked
    /// the rest.
    assigned: BTreeSet<Partition>,
    /// Whether the next request has to join the group.
    joins: bool,
    /// Whether the client has joined with the classic protocol and must fetch its assignment.
    syncs: bool,
    waits: bool,
    /// Whether the last reply was lost. Some clients then send all fields again.
    sends_all: bool,
    /// The owned partitions of the last heartbeat that got a reply.
    reported: BTreeSet<Partition>,
}

impl Client {
    fn new(protocol: ClientProtocol) -> Self {
        Self {
            protocol,
            member_id: MemberId::default(),
            epoch: 0,
            name: String::new(),
            owned: BTreeSet::new(),
            assigned: BTreeSet::new(),
            joins: true,
            syncs: false,
            waits: false,
            sends_all: true,
            reported: BTreeSet::new(),
        }
    }

    /// The client is not a member any more and stops processing all partitions.
    fn reset(&mut self) {
        self.owned.clear();
        self.assigned.clear();
        (self.epoch, self.joins, self.syncs, self.sends_all) = (0, true, false, true);
    }

    fn revoke(&mut self) {
        self.owned.retain(|partition| self.assigned.contains(partition));
    }

    fn take(&mut self, partitions: BTreeSet<Partition>) {
        self.assigned = partitions;
        if self.owned.is_subset(&self.assigned) {
            self.owned.clone_from(&self.assigned);
        }
    }
}

struct World {
    harness: Harness,
    clients: Vec<Client>,
    tokens: BTreeMap<common::Token, (usize, bool)>,
    fresh: u128,
    /// The number of partitions of topic `t`, whose id is 1.
    partitions: i32,
    /// The id of topic `u`, while it exists.
    other: Option<TopicId>,
    /// The last committed offset.
    committed: i64,
    /// The member epoch since which a member has had a partition in its assignment.
    kept_since: BTreeMap<(MemberId, Partition), i32>,
    /// The last epoch of a member in which another member had a partition.
    foreign_until: BTreeMap<(MemberId, Partition), i32>,
}

/// The number of partitions of topic `u`.
const OTHER_PARTITIONS: i32 = 3;

impl World {
    fn new() -> Self {
        let config = CoordinatorConfig {
            group_initial_rebalance_delay_ms: 100,
            group_consumer_migration_policy: MigrationPolicy::Bidirectional,
            ..CoordinatorConfig::default()
        };
        let mut world = Self {
            harness: Harness::new(config),
            clients: vec![Client::new(ClientProtocol::Consumer); CLIENTS],
            tokens: BTreeMap::new(),
            fresh: 1,
            partitions: 4,
            other: None,
            committed: 0,
            kept_since: BTreeMap::new(),
            foreign_until: BTreeMap::new(),
        };
        world.set_topics();
        world
    }

    fn set_topics(&mut self) {
        let t = ("t", 1, self.partitions);
        let u = self.other.map(|id| ("u", id.0.as_u128(), OTHER_PARTITIONS));
        let replies = self.harness.set_topics(topics(&[t].into_iter().chain(u).collect::<Vec<_>>()));
        self.receive(replies);
    }

    /// The topics that a client subscribes to.
    fn reads(client: usize) -> &'static [&'static str] {
        if client % 3 == 1 { &["t", "u"] } else { &["t"] }
    }

    /// Returns the names of partitions for the classic protocol. Deleted topics have none.
    fn named(&self, partitions: &BTreeSet<Partition>) -> Vec<(&'static str, i32)> {
        let name = |id: TopicId| match id {
            T => Some("t"),
            id => (Some(id) == self.other).then_some("u"),
        };
        partitions.iter().filter_map(|(id, number)| Some((name(*id)?, *number))).collect()
    }

    fn fresh(&mut self) -> Uuid {
        self.fresh += 1;
        Uuid::from_u128(self.fresh)
    }

    /// The last two clients are static members.
    fn instance_id(client: usize) -> Option<InstanceId> {
        (client + 2 >= CLIENTS).then(|| InstanceId::from(format!("i{client}")))
    }

    /// Whether the client repeats its heartbeat unchanged after a lost reply, like librdkafka.
    fn repeats(client: usize) -> bool {
        client.is_multiple_of(2)
    }

    /// The protocols that a client supports. Their order differs between clients.
    fn protocols(client: usize, metadata: &bytes::Bytes) -> Vec<Protocol> {
        let names = if client.is_multiple_of(3) { ["p", "q"] } else { ["q", "p"] };
        names.map(|name| Protocol { name: name.into(), metadata: metadata.clone() }).into()
    }

    fn go(&mut self, client: usize, gets_reply: bool) {
        if self.clients[client].waits {
            return;
        }
        match self.clients[client].protocol {
            ClientProtocol::Consumer => self.beat(client, gets_reply),
            ClientProtocol::Cooperative | ClientProtocol::Eager => self.go_classic(client, gets_reply),
        }
    }

    fn send(&mut self, client: usize, request: impl Into<coordinator::Request>, gets_reply: bool) {
        let (token, replies) = self.harness.send(request);
        self.tokens.insert(token, (client, gets_reply));
        self.clients[client].waits = gets_reply;
        self.clients[client].sends_all = !gets_reply;
        self.receive(replies);
    }

    fn receive(&mut self, replies: Vec<(common::Token, Reply)>) {
        for (token, reply) in replies {
            if let Some((client, true)) = self.tokens.remove(&token) {
                self.clients[client].waits = false;
                self.handle_reply(client, reply);
            }
        }
    }

    fn beat(&mut self, client: usize, gets_reply: bool) {
        if self.clients[client].member_id.is_empty() {
            self.clients[client].member_id = self.fresh().to_string().into();
        }
        let state = &self.clients[client];
        let sends_all = state.joins || state.sends_all && !Self::repeats(client);
        // Report the owned partitions after a revocation. Some clients do so only if the partitions
        // have changed.
        let has_revoked = state.owned == state.assigned;
        let has_changed = !Self::repeats(client) || state.owned != state.reported;
        let owned = (sends_all || has_revoked && has_changed).then(|| to_wire(&state.owned));
        if owned.is_some() && gets_reply {
            self.clients[client].reported = state.owned.clone();
        }
        let state = &self.clients[client];
        let request = ConsumerGroupHeartbeat {
            group_id: "g".into(),
            member_id: state.member_id.clone(),
            member_epoch: if state.joins { 0 } else { state.epoch },
            instance_id: Self::instance_id(client),
            rack_id: None,
            rebalance_timeout_ms: sends_all.then_some(20_000),
            subscribed_topic_names: sends_all
                .then(|| Self::reads(client).iter().map(|name| (*name).to_owned()).collect()),
            subscribed_topic_regex: None,
            visible_topics: None,
            matches: None,
            server_assignor: (client == 0).then(|| "uniform".to_owned()),
            topic_partitions: owned,
            client_id: format!("c{client}"),
            client_host: "/h".into(),
            fresh_id: Uuid::nil(),
        };
        self.send(client, request, gets_reply);
    }

    fn go_classic(&mut self, client: usize, gets_reply: bool) {
        let state = self.clients[client].clone();
        let group_id = GroupId::from("g");
        let group_instance_id = Self::instance_id(client);
        if state.joins {
            if state.protocol == ClientProtocol::Eager {
                self.clients[client].owned.clear();
                self.clients[client].assigned.clear();
            }
            let metadata = subscription(Self::reads(client), &self.named(&self.clients[client].owned));
            let join = JoinGroup {
                group_id,
                member_id: state.member_id,
                group_instance_id,
                client_id: format!("c{client}"),
                client_host: "/h".into(),
                session_timeout_ms: 10_000,
                rebalance_timeout_ms: 20_000,
                protocol_type: "consumer".into(),
                protocols: Self::protocols(client, &metadata),
                require_known_member_id: client.is_multiple_of(2),
                supports_skip_assignment: true,
                fresh_id: self.fresh(),
            };
            self.send(client, join, gets_reply);
        } else if state.syncs {
            let sync = SyncGroup {
                group_id,
                member_id: state.member_id,
                group_instance_id,
                generation_id: state.epoch,
                protocol_type: Some("consumer".into()),
                protocol_name: Some(state.name),
                assignments: self.shares(client),
            };
            self.send(client, sync, gets_reply);
        } else {
            let heartbeat = Heartbeat {
                group_id,
                member_id: state.member_id,
                group_instance_id,
                generation_id: state.epoch,
            };
            self.send(client, heartbeat, gets_reply);
        }
    }

    /// The assignments from the leader of a classic group. Like cooperative assignors, it only
    /// assigns partitions without an owner.
    fn shares(&self, leader: usize) -> Vec<(MemberId, bytes::Bytes)> {
        let mut free: BTreeSet<i32> = (0..self.partitions).collect();
        let mut shares: BTreeMap<MemberId, Vec<(&str, i32)>> = BTreeMap::new();
        for client in self.clients.iter().filter(|client| client.protocol != ClientProtocol::Consumer) {
            let share = shares.entry(client.member_id.clone()).or_default();
            for (name, number) in self.named(&client.owned) {
                if name == "t" {
                    free.remove(&number);
                }
                share.push((name, number));
            }
        }
        // Free partitions of the other topic are assigned when the group becomes a consumer group.
        let own = shares.entry(self.clients[leader].member_id.clone()).or_default();
        own.extend(free.into_iter().map(|number| ("t", number)));
        shares.into_iter().map(|(id, share)| (id, support::assignment(&share))).collect()
    }

    fn handle_reply(&mut self, client: usize, reply: Reply) {
        let other = self.other;
        let state = &mut self.clients[client];
        let error = match reply {
            Reply::ConsumerGroupHeartbeat(Ok(reply)) => {
                (state.epoch, state.joins) = (reply.member_epoch, false);
                if let Some(assignment) = reply.assignment {
                    state.take(from_wire(&assignment));
                }
                return;
            }
            Reply::JoinGroup(Ok(joined)) => {
                (state.member_id, state.epoch) = (joined.member_id, joined.generation_id);
                state.name = joined.protocol_name;
                (state.joins, state.syncs) = (false, true);
                return;
            }
            Reply::JoinGroup(Err(rejection)) if rejection.error == GroupError::MemberIdRequired => {
                state.member_id = rejection.member_id;
                return;
            }
            Reply::SyncGroup(Ok(synced)) => {
                state.syncs = false;
                let share = partitions_of(&synced.assignment, other);
                // The client stops processing revoked partitions at once, and then has to join
                // again to report this.
                state.joins = !state.owned.is_subset(&share);
                state.assigned.clone_from(&share);
                state.owned = share;
                return;
            }
            Reply::Heartbeat(Ok(())) => return,
            Reply::JoinGroup(Err(rejection)) => rejection.error,
            Reply::ConsumerGroupHeartbeat(Err(error))
            | Reply::SyncGroup(Err(error))
            | Reply::Heartbeat(Err(error)) => error,
            other => unreachable!("{other:?}"),
        };
        match error {
            GroupError::RebalanceInProgress => (state.joins, state.syncs) = (true, false),
            GroupError::UnreleasedInstanceId => state.reset(),
            GroupError::FencedMemberEpoch { .. } | GroupError::IllegalGeneration { .. } => state.reset(),
            GroupError::UnknownMemberId => {
                state.reset();
                state.member_id = MemberId::default();
            }
            GroupError::FencedInstanceId => {
                panic!("client {client} is fenced, but no other client has its instance id")
            }
            other => panic!("unexpected error for client {client}: {other}"),
        }
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Go { client, loses_reply } => self.go(client, !loses_reply),
            Step::Revoke(client) => self.clients[client].revoke(),
            Step::Leave(client) => {
                let member_id = self.clients[client].member_id.clone();
                let member = LeavingMember { member_id, group_instance_id: None };
                self.send(client, LeaveGroup { group_id: "g".into(), members: vec![member] }, false);
                self.restart(client, self.clients[client].protocol);
            }
            Step::LeaveByHeartbeat(client) => self.leave_by_heartbeat(client),
            Step::Commit(client) => {
                self.check_older_epochs(client);
                self.commit(client);
            }
            Step::Restart(client, protocol) => self.restart(client, protocol),
            Step::Wait(ms) => {
                let replies = self.harness.wait(ms);
                self.receive(replies);
            }
            Step::Partitions(partitions) => {
                self.partitions = self.partitions.max(partitions);
                self.set_topics();
            }
            Step::OtherTopic => {
                self.other = if self.other.is_some() { None } else { Some(TopicId(self.fresh())) };
                self.set_topics();
            }
            Step::FailOver => {
                self.harness.fail_over();
                self.tokens.clear();
                for client in &mut self.clients {
                    (client.sends_all, client.waits) = (true, false);
                }
            }
        }
        self.harness.check_log();
        self.check_owners();
        self.check_offset();
        self.observe_epochs();
    }

    fn restart(&mut self, client: usize, protocol: ClientProtocol) {
        self.clients[client] = Client::new(protocol);
        self.tokens.retain(|_, (sender, _)| *sender != client);
    }

    fn leave_by_heartbeat(&mut self, client: usize) {
        let state = &self.clients[client];
        if state.protocol != ClientProtocol::Consumer || state.joins {
            return;
        }
        let instance_id = Self::instance_id(client);
        let request = ConsumerGroupHeartbeat {
            member_epoch: if instance_id.is_some() { -2 } else { -1 },
            instance_id,
            ..support::heartbeat(state.member_id.as_str(), state.epoch, &[])
        };
        self.send(client, request, false);
        self.restart(client, ClientProtocol::Consumer);
    }

    /// Derives the history of the partitions from the descriptions of the group.
    fn observe_epochs(&mut self) {
        let group = self.harness.ask(ConsumerGroupDescribe { group_id: "g".into() });
        let members = group.map(|group| group.members).unwrap_or_default();
        let before = std::mem::take(&mut self.kept_since);
        self.foreign_until.retain(|(id, _), _| members.iter().any(|member| member.member_id == *id));
        for owner in &members {
            for partition in from_wire(&owner.assignment) {
                let key = (owner.member_id.clone(), partition);
                let since = before.get(&key).copied().unwrap_or(owner.member_epoch);
                self.kept_since.insert(key, since);
                for other in members.iter().filter(|other| other.member_id != owner.member_id) {
                    self.foreign_until.insert((other.member_id.clone(), partition), other.member_epoch);
                }
            }
        }
    }

    /// Whether a commit with an older epoch could overwrite the offset of another member.
    fn is_fenced(&self, member_id: &MemberId, partition: Partition, epoch: i32) -> bool {
        let key = (member_id.clone(), partition);
        self.foreign_until.get(&key).is_some_and(|foreign| epoch < *foreign)
    }

    /// Tries to commit each partition of `t` in the last epochs of a member, and in the next one.
    fn check_older_epochs(&mut self, client: usize) {
        let Ok(group) = self.harness.ask(ConsumerGroupDescribe { group_id: "g".into() }) else { return };
        let member_id = self.clients[client].member_id.clone();
        let Some(member) = group.members.iter().find(|member| member.member_id == member_id) else { return };
        let current = member.member_epoch;
        for epoch in (current - 4).max(1)..=current + 1 {
            for number in 0..self.partitions {
                // The metadata is too long, so the group checks the commit, but nothing is stored.
                let commit = commit_request(&member_id, epoch, number, 0, "x".repeat(5_000));
                let is_accepted = self.harness.ask(commit).is_ok();
                let since = self.kept_since.get(&(member_id.clone(), (T, number)));
                if epoch == current || epoch < current && since.is_some_and(|since| *since <= epoch) {
                    assert!(is_accepted, "t-{number} is refused in epoch {epoch}: {member:?}");
                } else if epoch > current || self.is_fenced(&member_id, (T, number), epoch) {
                    assert!(!is_accepted, "t-{number} is accepted in epoch {epoch}: {member:?}");
                }
            }
        }
    }

    /// Commits an offset. Only members can commit, and in an older epoch only for their own
    /// partitions.
    fn commit(&mut self, client: usize) {
        let state = &self.clients[client];
        if state.joins || state.member_id.is_empty() {
            return;
        }
        let member_id = state.member_id.clone();
        let epoch = state.epoch;
        let reply = self.harness.ask(commit_request(&member_id, epoch, 0, self.committed + 1, String::new()));
        if reply.is_err() {
            return;
        }
        self.committed += 1;
        let actual_epoch = match self.harness.ask(ConsumerGroupDescribe { group_id: "g".into() }) {
            Ok(group) => {
                let actual = group.members.into_iter().find(|member| member.member_id == member_id);
                let may_be_older = !self.is_fenced(&member_id, (T, 0), epoch);
                actual.map(|it| if may_be_older { it.member_epoch.min(epoch) } else { it.member_epoch })
            }
            Err(_) => {
                let group = self.harness.ask(DescribeGroup { group_id: "g".into() }).unwrap();
                let is_there = group.members.iter().any(|member| member.member_id == member_id);
                is_there.then_some(group.generation_id)
            }
        };
        assert_eq!(actual_epoch, Some(epoch), "client {client} commits");
    }

    /// Checks that the last committed offset is returned.
    fn check_offset(&mut self) {
        let fetched = self.harness.ask(OffsetFetch {
            group_id: "g".into(),
            member_id: None,
            member_epoch: -1,
            topics: None,
            require_stable: true,
        });
        let actual =
            fetched.unwrap().first().map(|topic| topic.partitions[0].result.clone().unwrap().unwrap());
        assert_eq!(actual.map_or(0, |committed| committed.offset.0), self.committed);
    }

    /// Checks that no partition has two owners, in the coordinator and among the clients.
    fn check_owners(&mut self) {
        let Ok(group) = self.harness.ask(ConsumerGroupDescribe { group_id: "g".into() }) else { return };
        let mut assigned = BTreeSet::new();
        let mut processed = BTreeSet::new();
        for member in &group.members {
            for partition in from_wire(&member.assignment) {
                assert!(assigned.insert(partition), "{partition:?} is assigned twice: {group:#?}");
            }
            for client in self.clients.iter().filter(|client| client.member_id == member.member_id) {
                for partition in &client.owned {
                    let is_first = processed.insert(*partition);
                    assert!(is_first, "{partition:?} has two owners: {:#?} {group:#?}", self.clients);
                }
            }
        }
    }

    /// Lets all clients behave from now on.
    fn recover(&mut self) {
        for _ in 0..60 {
            for client in 0..CLIENTS {
                self.clients[client].revoke();
                self.go(client, true);
            }
            let replies = self.harness.wait(2_000);
            self.receive(replies);
            self.check_owners();
        }
        let group = self.harness.ask(DescribeGroup { group_id: "g".into() }).unwrap();
        assert_eq!(group.state, GroupState::Stable, "{group:?} {:#?}", self.clients);
        assert_eq!(group.members.len(), CLIENTS);
        let is_consumer = group.group_type == coordinator::GroupType::Consumer;
        let all: Vec<Partition> = self.clients.iter().flat_map(|client| client.owned.clone()).collect();
        let mut expected: BTreeSet<Partition> = (0..self.partitions).map(|number| (T, number)).collect();
        // In a classic group, the members have to notice the other topic themselves.
        let other = self.other.filter(|_| is_consumer);
        expected
            .extend(other.into_iter().flat_map(|id| (0..OTHER_PARTITIONS).map(move |number| (id, number))));
        let actual: BTreeSet<Partition> =
            all.iter().copied().filter(|(id, _)| is_consumer || *id == T).collect();
        assert_eq!(actual, expected, "{:#?}", self.clients);
        assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), all.len(), "{:#?}", self.clients);
        if is_consumer && other.is_none() {
            let counts = || self.clients.iter().map(|client| client.owned.len());
            assert!(counts().max().unwrap() <= counts().min().unwrap() + 1, "{:#?}", self.clients);
        }
    }
}

fn commit_request(
    member_id: &MemberId,
    epoch: i32,
    partition: i32,
    offset: i64,
    metadata: String,
) -> OffsetCommit {
    let partitions =
        vec![OffsetCommitPartition { partition, offset: Offset(offset), leader_epoch: -1, metadata }];
    OffsetCommit {
        group_id: "g".into(),
        member_id: member_id.clone(),
        group_instance_id: None,
        generation_id_or_member_epoch: epoch,
        supports_member_epochs: true,
        retention_time_ms: None,
        topics: vec![OffsetCommitTopic { name: TopicName::new("t").unwrap(), topic_id: Some(T), partitions }],
    }
}

fn to_wire(partitions: &BTreeSet<Partition>) -> Vec<TopicPartitions> {
    let mut topics: BTreeMap<TopicId, Vec<i32>> = BTreeMap::new();
    for (topic_id, number) in partitions {
        topics.entry(*topic_id).or_default().push(*number);
    }
    topics.into_iter().map(|(topic_id, partitions)| TopicPartitions { topic_id, partitions }).collect()
}

fn from_wire(topics: &[TopicPartitions]) -> BTreeSet<Partition> {
    let each = |topic: &TopicPartitions| {
        let topic_id = topic.topic_id;
        topic.partitions.clone().into_iter().map(move |number| (topic_id, number))
    };
    topics.iter().flat_map(each).collect()
}

/// Parses an assignment. All topic names have one letter.
fn partitions_of(share: &[u8], other: Option<TopicId>) -> BTreeSet<Partition> {
    if share.is_empty() {
        return BTreeSet::new();
    }
    let i32_at = |at: usize| i32::from_be_bytes(share[at..at + 4].try_into().unwrap());
    let mut partitions = BTreeSet::new();
    let mut at = 6;
    for _ in 0..i32_at(2) {
        let id = if share[at + 2] == b't' { Some(T) } else { other };
        let count = i32_at(at + 3);
        at += 7;
        for _ in 0..count {
            partitions.extend(id.map(|id| (id, i32_at(at))));
            at += 4;
        }
    }
    partitions
}

proptest! {
    #[test]
    fn partitions_never_have_two_owners(steps in steps()) {
        let mut world = World::new();
        for step in &steps {
            world.step(step);
        }
        world.recover();
    }
}
