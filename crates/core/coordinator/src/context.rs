//! The context in which a group handles a request.

use common::{Now, Token, pool::Owner};

use crate::{
    CoordinatorConfig, Decision, GroupError, GroupId, InstanceId, MemberId, Reply, Topics,
    departures::Departures,
    memory::GroupMemory,
    timers::{Timer, Timers},
};

/// How often groups whose assignments wait for memory try again, in ms.
const OVERDRAWN_RETRY_MS: i32 = 10_000;

/// Everything that a group needs for one step.
pub(crate) struct Context<'a> {
    pub(crate) now: Now,
    pub(crate) config: &'a CoordinatorConfig,
    pub(crate) topics: &'a Topics,
    /// Changes whenever `topics` does.
    pub(crate) topics_version: u64,
    pub(crate) memory: &'a GroupMemory,
    pub(crate) timers: &'a mut Timers,
    pub(crate) departures: &'a mut Departures,
    pub(crate) decision: &'a mut Decision,
}

impl Context<'_> {
    /// Returns the start of a loaded group's state, in Unix ms. A group without members has not
    /// changed since its last record. `written_unix_ms` is negative if that time is unknown.
    pub(crate) fn loaded_state_since(&self, is_empty: bool, written_unix_ms: i64) -> i64 {
        if is_empty && written_unix_ms >= 0 { written_unix_ms } else { self.now.unix_ms }
    }

    pub(crate) fn reply(&mut self, token: Token, reply: Reply) {
        self.decision.replies.push((token, reply));
    }

    /// Checks that the requester has room for `more` bytes. Do not call this for requests that need
    /// no additional memory.
    pub(crate) fn check_memory(&self, more: usize) -> Result<(), GroupError> {
        self.memory.check(more, self.config.memory_bytes_max)
    }

    /// See [`GroupMemory::claim`].
    pub(crate) fn claim(&self, known: Option<(&Owner, usize)>, bytes: usize) -> Result<Owner, GroupError> {
        self.memory.claim(known, bytes, self.config.memory_bytes_max)
    }

    /// Whether a group whose members have these owners must ignore new topics and partitions; see
    /// [`GroupMemory::is_overdrawn`]. If so, the topics are processed again later.
    pub(crate) fn defers_growth<'o>(&mut self, owners: impl IntoIterator<Item = &'o Owner>) -> bool {
        let is_overdrawn = self.memory.is_overdrawn(owners, self.config.memory_bytes_max);
        if is_overdrawn && !self.timers.is_set(&Timer::Topics) {
            self.set_timer(Timer::Topics, OVERDRAWN_RETRY_MS);
        }
        is_overdrawn
    }

    /// Sets a timer that fires after `delay_ms`.
    pub(crate) fn set_timer(&mut self, timer: Timer, delay_ms: i32) {
        self.timers.set(timer, self.now.monotonic_ms.saturating_add(i64::from(delay_ms.max(0))));
    }

    pub(crate) fn cancel_member_timers(&mut self, group_id: &GroupId, member_id: &MemberId) {
        self.timers.cancel(Timer::Session(group_id.clone(), member_id.clone()));
        self.timers.cancel(Timer::Step(group_id.clone(), member_id.clone()));
    }

    /// Restarts the session timeout of a member.
    pub(crate) fn restart_session(
        &mut self,
        group_id: &GroupId,
        member_id: &MemberId,
        session_timeout_ms: i32,
    ) {
        self.set_timer(Timer::Session(group_id.clone(), member_id.clone()), session_timeout_ms);
    }
}

/// Creates a member id as Kafka does: from the instance id or, if there is none, the client id.
pub(crate) fn new_member_id(
    client_id: &str,
    instance_id: Option<&InstanceId>,
    fresh: uuid::Uuid,
) -> MemberId {
    format!("{}-{fresh}", instance_id.map_or(client_id, InstanceId::as_str)).into()
}
