//! The context in which a group handles a request.

use crate::{
    CoordinatorConfig, Decision, GroupError, GroupId, InstanceId, MemberId, MemoryBudget, Now, Reply, Token,
    Topics,
    timers::{Timer, Timers},
};

/// Everything that a group needs for one step.
pub(crate) struct Context<'a> {
    pub(crate) now: Now,
    pub(crate) config: &'a CoordinatorConfig,
    pub(crate) topics: &'a Topics,
    pub(crate) memory: &'a MemoryBudget,
    pub(crate) timers: &'a mut Timers,
    pub(crate) decision: &'a mut Decision,
}

impl Context<'_> {
    pub(crate) fn reply(&mut self, token: Token, reply: Reply) {
        self.decision.replies.push((token, reply));
    }

    /// Checks that the budget has room for `more` bytes of member data. Do not call this for
    /// requests that need no additional memory.
    pub(crate) fn check_memory(&self, more: usize) -> Result<(), GroupError> {
        let max = self.config.memory_bytes_max;
        if self.memory.has_room(more, max) { Ok(()) } else { Err(GroupError::GroupMemoryExhausted { max }) }
    }

    /// Sets a timer that fires after `delay_ms`.
    pub(crate) fn set_timer(&mut self, timer: Timer, delay_ms: i32) {
        self.timers.set(timer, self.now.monotonic_ms.saturating_add(i64::from(delay_ms.max(0))));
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
