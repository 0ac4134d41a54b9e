//! A coordinator with an in-memory log, so that tests can load it again at any time.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};
use common::{
    Now, Token, TopicId, TopicName,
    pool::{Pool, Requester},
};
use coordinator::{
    Call, Coordinator, CoordinatorConfig, Decision, GroupError, GroupId, GroupState, Record, Reply, Request,
    TopicInfo, Topics, Transaction,
    api::{
        ConsumerGroupDescribe, ConsumerGroupHeartbeat, DescribeGroup, GroupDescription, ListGroups,
        OffsetFetch, StreamsGroupDescribe, TopicPartitions,
    },
};
use uuid::Uuid;

/// The wall clock at the start of a test. The monotonic clock starts at 0.
pub(crate) const START_UNIX_MS: i64 = 1_000_000;

/// The delay after which consumer groups process changes of topics.
const TOPIC_CHANGES_DELAY_MS: i64 = 1_000;

/// An entry of the log.
#[derive(Debug, Clone)]
pub(crate) enum Entry {
    Record(Option<Transaction>, Box<Record>),
    End(Transaction, bool),
}

pub(crate) struct Harness {
    pub(crate) coordinator: Coordinator,
    /// The memory of all coordinators that this harness has had.
    pub(crate) memory: Pool,
    /// The sender of the next requests.
    pub(crate) requester: Requester,
    pub(crate) log: Vec<Entry>,
    pub(crate) config: CoordinatorConfig,
    pub(crate) topics: Arc<Topics>,
    pub(crate) now_ms: i64,
    /// The time at which consumer groups have processed the current topics.
    topics_processed_ms: i64,
    tokens: u64,
}

impl Harness {
    pub(crate) fn new(config: CoordinatorConfig) -> Self {
        let memory = Pool::default();
        let mut harness = Self {
            coordinator: Coordinator::new(config.clone()).with_pool(memory.clone()),
            memory,
            requester: Requester::CLUSTER,
            log: Vec::new(),
            config,
            topics: Arc::default(),
            now_ms: 0,
            topics_processed_ms: 0,
            tokens: 0,
        };
        harness.activate();
        harness
    }

    /// Sets the owner of the next requests, such as `User:ann`.
    pub(crate) fn act_as(&mut self, owner: &str) -> &mut Self {
        self.requester.owner = owner.parse().unwrap();
        self
    }

    pub(crate) fn now(&self) -> Now {
        Now { monotonic_ms: self.now_ms, unix_ms: START_UNIX_MS + self.now_ms, is_confirmed: true }
    }

    fn activate(&mut self) -> Vec<(Token, Reply)> {
        self.postpone_topic_changes();
        let decision = self.coordinator.activate(Arc::clone(&self.topics), self.now());
        self.append(decision)
    }

    /// Appends the records to the log and returns the replies.
    fn append(&mut self, decision: Decision) -> Vec<(Token, Reply)> {
        let transaction = decision.transaction;
        self.log
            .extend(decision.records.into_iter().map(|record| Entry::Record(transaction, Box::new(record))));
        decision.replies
    }

    /// Notes that groups, if there are any, will process the topics after a delay.
    fn postpone_topic_changes(&mut self) {
        if !self.log.is_empty() {
            self.topics_processed_ms = self.now_ms + TOPIC_CHANGES_DELAY_MS;
        }
    }

    pub(crate) fn send(&mut self, request: impl Into<Request>) -> (Token, Vec<(Token, Reply)>) {
        self.tokens += 1;
        let token = Token(self.tokens);
        let decision = self.coordinator.handle_for(self.requester.clone(), token, request.into(), self.now());
        if let [(_, Reply::ConsumerGroupHeartbeat(Err(GroupError::NeedsTopicSearch(search))))] =
            &decision.replies[..]
        {
            assert!(decision.records.is_empty());
            return match search.clone().run(Arc::clone(&self.topics)) {
                Ok(heartbeat) => self.send(heartbeat),
                Err(invalid) => (token, vec![(token, Reply::ConsumerGroupHeartbeat(Err(invalid.into())))]),
            };
        }
        (token, self.append(decision))
    }

    /// Sends a request whose reply does not have to wait.
    pub(crate) fn ask<C: Call>(&mut self, call: C) -> C::Reply {
        let (token, replies) = self.send(call);
        let reply = replies.into_iter().find(|(to, _)| *to == token).unwrap().1;
        C::reply(reply).unwrap()
    }

    pub(crate) fn set_topics(&mut self, topics: Topics) -> Vec<(Token, Reply)> {
        self.topics = Arc::new(topics);
        self.postpone_topic_changes();
        let decision = self.coordinator.set_topics(Arc::clone(&self.topics), self.now());
        self.append(decision)
    }

    pub(crate) fn end(&mut self, transaction: Transaction, committed: bool) {
        self.log.push(Entry::End(transaction, committed));
        self.coordinator.end_transaction(transaction.producer_id, committed);
    }

    /// Advances the time and processes all timers that become due.
    pub(crate) fn wait(&mut self, ms: i64) -> Vec<(Token, Reply)> {
        let until = self.now_ms + ms;
        let mut replies = Vec::new();
        while let Some(due) = self.coordinator.next_deadline().filter(|due| *due <= until) {
            self.now_ms = self.now_ms.max(due);
            replies.extend(self.tick());
        }
        self.now_ms = until;
        replies
    }

    pub(crate) fn tick(&mut self) -> Vec<(Token, Reply)> {
        let decision = self.coordinator.tick(self.now());
        self.append(decision)
    }

    /// Loads another coordinator from the log.
    fn loaded(&self, memory: Pool) -> Coordinator {
        let mut coordinator = Coordinator::new(self.config.clone()).with_pool(memory);
        for entry in self.log.clone() {
            match entry {
                Entry::Record(None, record) => coordinator.replay(*record),
                Entry::Record(Some(transaction), record) => {
                    coordinator.replay_transactional(transaction.producer_id, *record);
                }
                Entry::End(transaction, committed) => {
                    coordinator.end_transaction(transaction.producer_id, committed);
                }
            }
        }
        coordinator
    }

    /// Replaces the coordinator with one that is loaded from the log. Waiting requests get no
    /// reply.
    pub(crate) fn fail_over(&mut self) {
        self.coordinator = self.loaded(self.memory.clone());
        self.activate();
    }

    /// Checks that a coordinator loaded from the log has the same state as this one, and that the
    /// memory of the state is counted exactly.
    pub(crate) fn check_log(&mut self) {
        assert_eq!(self.memory.used(), self.coordinator.measure_memory(), "memory in use");
        let now = self.now();
        let mut loaded = self.loaded(Pool::default());
        let activated = loaded.activate(Arc::clone(&self.topics), now);
        // A loaded streams group processes the topics at once, and can then be ahead of this one.
        let is_ahead = |group_id: &GroupId| {
            let is_own = |record: &Record| matches!(record, Record::Streams(it) if it.group_id == *group_id);
            self.now_ms < self.topics_processed_ms && activated.records.iter().any(is_own)
        };
        if self.now_ms >= self.topics_processed_ms {
            // The loaded coordinator also processes the topics, and finds them unchanged.
            loaded.tick(Now { monotonic_ms: now.monotonic_ms + TOPIC_CHANGES_DELAY_MS, ..now });
        }
        let live = logged_state(&mut self.coordinator, now);
        let again = logged_state(&mut loaded, now);
        for (group_id, live) in live {
            let again = again.iter().find(|(id, _)| *id == group_id).map(|(_, again)| again);
            // A rebalance that is in progress is not in the log.
            let is_between =
                matches!(live.group.state, GroupState::PreparingRebalance | GroupState::CompletingRebalance)
                    || live.group.generation_id == 0
                    || is_ahead(&group_id);
            match again {
                Some(again) if is_between => assert_eq!(again.offsets, live.offsets, "offsets of {group_id}"),
                Some(again) => assert_eq!(again, &live, "group {group_id}"),
                None => assert!(is_between, "group {group_id} is lost: {live:?}"),
            }
        }
    }
}

#[derive(Debug, PartialEq)]
struct LoggedState {
    group: GroupDescription,
    consumer_group: coordinator::api::ConsumerGroupDescribeReply,
    streams_group: coordinator::api::StreamsGroupDescribeReply,
    offsets: coordinator::api::OffsetFetchReply,
    stable: coordinator::api::OffsetFetchReply,
}

/// Returns all state that must be in the log.
fn logged_state(coordinator: &mut Coordinator, now: Now) -> Vec<(GroupId, LoggedState)> {
    let listed = ask(coordinator, ListGroups::default(), now);
    let states = listed.into_iter().map(|listed| {
        let group_id = listed.group_id;
        let mut group = ask(coordinator, DescribeGroup { group_id: group_id.clone() }, now).unwrap();
        group.state_age_ms = 0;
        group.waiting_for.clear();
        let describe = ConsumerGroupDescribe { group_id: group_id.clone() };
        let consumer_group = ask(coordinator, describe, now);
        let mut streams_group = ask(coordinator, StreamsGroupDescribe { group_id: group_id.clone() }, now);
        if let Ok(group) = &mut streams_group {
            for member in &mut group.members {
                (member.task_offsets, member.task_end_offsets) = Default::default();
            }
            if group.members.is_empty() {
                group.configured = Arc::default();
            }
        }
        let fetch = |require_stable| OffsetFetch {
            group_id: group_id.clone(),
            member_id: None,
            member_epoch: -1,
            topics: None,
            require_stable,
        };
        let [offsets, stable] = [false, true].map(|require_stable| {
            let mut reply = ask(coordinator, fetch(require_stable), now);
            // A compacted log has only the last commit.
            for fetched in reply.iter_mut().flatten().flat_map(|topic| &mut topic.partitions) {
                fetched.unchanged_since_ms = None;
            }
            reply
        });
        (group_id.clone(), LoggedState { group, consumer_group, streams_group, offsets, stable })
    });
    states.collect()
}

fn ask<C: Call>(coordinator: &mut Coordinator, call: C, now: Now) -> C::Reply {
    let decision = coordinator.handle(Token(0), call.into(), now);
    assert!(decision.records.is_empty(), "reading writes nothing");
    let (_, reply) = decision.replies.into_iter().next().unwrap();
    C::reply(reply).unwrap()
}

/// Creates topics from their names, the numbers of their ids, and their numbers of partitions.
pub(crate) fn topics(listed: &[(&str, u128, i32)]) -> Topics {
    let named = listed.iter().map(|(name, id, partitions)| {
        let id = TopicId(Uuid::from_u128(*id));
        (TopicName::new(name).unwrap(), TopicInfo { id, partitions: *partitions })
    });
    named.collect()
}

/// A heartbeat of a member of group `g` that subscribes to topic `t` (id 1) and owns these
/// partitions of it. Epoch 0 joins.
pub(crate) fn heartbeat(member_id: &str, member_epoch: i32, has: &[i32]) -> ConsumerGroupHeartbeat {
    let joins = member_epoch == 0;
    let has = TopicPartitions { topic_id: TopicId(Uuid::from_u128(1)), partitions: has.to_vec() };
    ConsumerGroupHeartbeat {
        group_id: "g".into(),
        member_id: member_id.into(),
        member_epoch,
        instance_id: None,
        rack_id: None,
        rebalance_timeout_ms: joins.then_some(60_000),
        subscribed_topic_names: joins.then(|| vec!["t".to_owned()]),
        subscribed_topic_regex: None,
        visible_topics: None,
        matches: None,
        server_assignor: None,
        topic_partitions: Some(if has.partitions.is_empty() { Vec::new() } else { vec![has] }),
        client_id: String::new(),
        client_host: String::new(),
        fresh_id: Uuid::nil(),
    }
}

/// A consumer's subscription: version 1, the topics, no user data, and the partitions that it owns.
pub(crate) fn subscription(topics: &[&str], owned: &[(&str, i32)]) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(1);
    put_array(&mut bytes, topics, |bytes, topic| put_string(bytes, topic));
    bytes.put_i32(-1);
    put_partitions(&mut bytes, owned);
    bytes.freeze()
}

/// An assignment from a group leader: version 0.
pub(crate) fn assignment(partitions: &[(&str, i32)]) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(0);
    put_partitions(&mut bytes, partitions);
    bytes.put_i32(-1);
    bytes.freeze()
}

/// Writes each partition with its own topic entry, which the format allows.
fn put_partitions(bytes: &mut BytesMut, partitions: &[(&str, i32)]) {
    put_array(bytes, partitions, |bytes, (topic, partition)| {
        put_string(bytes, topic);
        put_array(bytes, &[*partition], |bytes, partition| bytes.put_i32(*partition));
    });
}

fn put_array<T>(bytes: &mut BytesMut, items: &[T], put: impl Fn(&mut BytesMut, &T)) {
    bytes.put_i32(items.len().try_into().unwrap());
    items.iter().for_each(|item| put(bytes, item));
}

fn put_string(bytes: &mut BytesMut, text: &str) {
    bytes.put_i16(text.len().try_into().unwrap());
    bytes.put_slice(text.as_bytes());
}
