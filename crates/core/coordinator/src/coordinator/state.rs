//! The state of a coordinator and the dispatch of requests.

use std::{collections::BTreeMap, sync::Arc};

use common::{
    Now, Token, TopicId,
    pool::{Pool, Requester},
};

use crate::{
    CoordinatorConfig, Decision, GroupId, Record, Reply, Request, Topics,
    context::Context,
    departures::Departures,
    group::{ClassicGroup, Group},
    memory::GroupMemory,
    offsets::Offsets,
    timers::{Timer, Timers},
};

/// The groups and offsets of one partition of `__consumer_offsets`.
#[derive(Debug)]
pub struct Coordinator {
    pub(super) config: CoordinatorConfig,
    pub(super) topics: Arc<Topics>,
    /// The number of times that `topics` has changed.
    pub(super) topics_version: u64,
    /// All groups that have members, offsets or a record.
    pub(super) groups: BTreeMap<GroupId, Group>,
    pub(super) offsets: Offsets,
    /// The pool for `groups` and `offsets`, shared with other coordinators.
    pub(super) memory: GroupMemory,
    pub(super) timers: Timers,
    departures: Departures,
    /// The last group that was searched for expired offsets, while a search is in progress.
    pub(super) last_searched: Option<GroupId>,
    /// When topics were restored, in ms since 1970. Members need time to subscribe to them again.
    pub(super) restored: BTreeMap<TopicId, i64>,
}

impl Coordinator {
    /// Creates an empty coordinator. Replay the records of its partition next.
    pub fn new(config: CoordinatorConfig) -> Self {
        let memory = GroupMemory::new(Pool::default());
        Self {
            config,
            topics: Arc::default(),
            topics_version: 0,
            groups: BTreeMap::new(),
            offsets: Offsets::new(&memory.pool),
            memory,
            timers: Timers::default(),
            departures: Departures::default(),
            last_searched: None,
            restored: BTreeMap::new(),
        }
    }

    /// Changes the configuration. It applies to later requests. The next [`tick`](Self::tick)
    /// removes offsets that have expired under the new settings.
    pub fn set_config(&mut self, config: CoordinatorConfig) {
        let retention = |config: &CoordinatorConfig| {
            (config.offsets_retention_ms, config.offsets_retention_check_interval_ms)
        };
        if retention(&config) != retention(&self.config) && self.timers.is_set(&Timer::Retention) {
            self.timers.set(Timer::Retention, i64::MIN);
        }
        self.config = config;
    }

    /// The time at which [`tick`](Self::tick) has to be called next, on the monotonic clock, in ms.
    pub fn next_deadline(&self) -> Option<i64> {
        self.timers.next_deadline()
    }

    /// Handles a request of a client, which is charged for the memory that the request adds.
    pub fn handle_for(&mut self, requester: Requester, token: Token, request: Request, now: Now) -> Decision {
        self.memory.requester = requester;
        let decision = self.handle(token, request, now);
        self.memory.requester = Requester::CLUSTER;
        decision
    }

    /// Handles a request of the cluster. The decision contains the reply unless the request has to
    /// wait.
    pub fn handle(&mut self, token: Token, request: Request, now: Now) -> Decision {
        self.expire_soon_if_memory_is_scarce(now);
        let mut decision = Decision::default();
        let out = &mut decision;
        let reply = match request {
            Request::JoinGroup(request) => {
                self.join_group(out, token, request, now);
                None
            }
            Request::SyncGroup(request) => {
                self.sync_group(out, token, request, now);
                None
            }
            Request::Heartbeat(request) => Some(Reply::Heartbeat(self.heartbeat(out, &request, now))),
            Request::LeaveGroup(request) => Some(Reply::LeaveGroup(self.leave_group(out, request, now))),
            Request::OffsetCommit(request) => {
                Some(Reply::OffsetCommit(self.commit_offsets(out, request, now)))
            }
            Request::TxnOffsetCommit(request) => {
                Some(Reply::TxnOffsetCommit(self.commit_transactional(out, request, now)))
            }
            Request::OffsetFetch(request) => Some(Reply::OffsetFetch(self.fetch_offsets(request))),
            Request::OffsetDelete(request) => Some(Reply::OffsetDelete(self.delete_offsets(out, request))),
            Request::DescribeGroup(request) => Some(Reply::DescribeGroup(self.describe_group(&request, now))),
            Request::ListGroups(request) => Some(Reply::ListGroups(self.list_groups(&request))),
            Request::CollectGroupStats(request) => {
                Some(Reply::CollectGroupStats(self.collect_group_stats(&request)))
            }
            Request::ListDepartures(request) => Some(Reply::ListDepartures(Ok((
                self.departures.of_group(&request.group_id, now),
                self.silences(&request.group_id, now),
            )))),
            Request::RecordSkip(request) => {
                Some(Reply::RecordSkip(self.offsets.record_skip(out, request, now)))
            }
            Request::DeleteGroup(request) => Some(Reply::DeleteGroup(self.delete_group(out, &request, now))),
            Request::ConsumerGroupHeartbeat(request) => {
                Some(Reply::ConsumerGroupHeartbeat(self.consumer_group_heartbeat(out, request, now)))
            }
            Request::ConsumerGroupDescribe(request) => {
                Some(Reply::ConsumerGroupDescribe(self.describe_consumer_group(&request)))
            }
            Request::ShareGroupHeartbeat(request) => {
                Some(Reply::ShareGroupHeartbeat(self.share_group_heartbeat(out, &request, now)))
            }
            Request::ChangeShareStates(request) => {
                Some(Reply::ChangeShareStates(self.change_share_states(out, request, now)))
            }
            Request::ConvertToShareGroup(request) => {
                Some(Reply::ConvertToShareGroup(self.convert_to_share_group(out, request, now)))
            }
            Request::DeleteConvertedOffsets(request) => {
                Some(Reply::DeleteConvertedOffsets(self.delete_converted_offsets(out, request)))
            }
            Request::ShareGroupDescribe(request) => {
                Some(Reply::ShareGroupDescribe(self.describe_share_group(&request)))
            }
            Request::StreamsGroupHeartbeat(request) => {
                Some(Reply::StreamsGroupHeartbeat(self.streams_group_heartbeat(out, &request, now)))
            }
            Request::StreamsGroupDescribe(request) => {
                Some(Reply::StreamsGroupDescribe(self.describe_streams_group(&request)))
            }
            Request::StreamsTopicsCreated(request) => {
                Some(Reply::StreamsTopicsCreated(self.finish_streams_topics(&request, now)))
            }
        };
        out.replies.extend(reply.map(|reply| (token, reply)));
        decision
    }

    /// Returns a group together with the context for one step.
    pub(super) fn group<'a>(
        &'a mut self,
        decision: &'a mut Decision,
        group_id: &GroupId,
        now: Now,
    ) -> Option<(&'a mut Group, Context<'a>)> {
        let (groups, _, ctx) = self.parts(decision, now);
        Some((groups.get_mut(group_id)?, ctx))
    }

    /// Returns the groups and the offsets with the context for one step.
    pub(super) fn parts<'a>(
        &'a mut self,
        decision: &'a mut Decision,
        now: Now,
    ) -> (&'a mut BTreeMap<GroupId, Group>, &'a mut Offsets, Context<'a>) {
        let ctx = Context {
            now,
            config: &self.config,
            topics: &self.topics,
            topics_version: self.topics_version,
            memory: &self.memory,
            timers: &mut self.timers,
            departures: &mut self.departures,
            decision,
        };
        (&mut self.groups, &mut self.offsets, ctx)
    }

    /// Creates a classic group if the group does not exist.
    pub(super) fn ensure_group(&mut self, group_id: &GroupId, now_unix_ms: i64) {
        if !self.groups.contains_key(group_id) {
            let group = ClassicGroup::new(group_id.clone(), now_unix_ms, self.memory.charge(0));
            self.groups.insert(group_id.clone(), Group::Classic(group));
        }
    }

    /// Removes a group from memory if it has no members, offsets or record.
    pub(super) fn remove_if_unused(&mut self, group_id: &GroupId) {
        let is_removable = self.groups.get(group_id).is_some_and(Group::is_removable);
        if is_removable && !self.offsets.has_group(group_id) {
            self.groups.remove(group_id);
        }
    }

    /// Deletes a group: writes tombstones for its records and removes it from memory.
    pub(super) fn remove_group(&mut self, decision: &mut Decision, group_id: &GroupId, now: Now) {
        match self.group(decision, group_id, now) {
            Some((group, _)) if group.is_removable() => {}
            Some((Group::Classic(_), ctx)) => {
                let record = Record::GroupMetadata { group_id: group_id.clone(), value: None };
                ctx.decision.records.push(record);
            }
            Some((Group::Consumer(group), mut ctx)) => group.write_tombstones(&mut ctx),
            Some((Group::Share(group), mut ctx)) => group.write_tombstones(&mut ctx),
            Some((Group::Streams(group), mut ctx)) => group.write_tombstones(&mut ctx),
            None => {}
        }
        self.groups.remove(group_id);
        self.departures.forget(group_id);
    }
}
