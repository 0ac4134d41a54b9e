//! A member's identity and its expiry time.
//!
//! The coordinator removes a member after a session timeout without any request from it. The member
//! measures the same timeout from when it *sent* its last successful request, which is earlier. It
//! therefore stops before another member can take over, unless the two clocks run at different
//! rates. The clock keeps running while the process is suspended (SIGSTOP, a debugger, a frozen
//! container), so the identity has expired by the time the process resumes.

use std::time::Duration;

use tokio::{
    sync::watch,
    time::{Instant, timeout_at},
};

/// The identity of a member in requests to the coordinator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct GroupIdentity {
    /// Empty until the member has an id.
    pub(super) member_id: String,
    /// The generation or member epoch; -1 while the member is not in the group.
    pub(super) epoch: i32,
}

impl GroupIdentity {
    /// The identity of a client that is not a member.
    pub(super) const NONE: Self = Self { member_id: String::new(), epoch: -1 };
}

/// The state of a membership, shared by the task that maintains it and the handle that commits.
#[derive(Debug)]
pub(super) struct Membership {
    state: watch::Sender<State>,
    session_timeout: Duration,
}

#[derive(Debug)]
struct State {
    identity: GroupIdentity,
    /// When the coordinator may reassign the member's partitions. Meaningful only while the member
    /// has an epoch.
    expires_at: Instant,
    /// The number of times that the member has lost its assignment.
    losses: u64,
}

impl Membership {
    /// Creates a membership with no identity yet.
    pub(super) fn new(session_timeout: Duration) -> Self {
        let state = State { identity: GroupIdentity::NONE, expires_at: Instant::now(), losses: 0 };
        Self { state: watch::Sender::new(state), session_timeout }
    }

    /// The last identity, even if it has expired.
    pub(super) fn identity(&self) -> GroupIdentity {
        self.state.borrow().identity.clone()
    }

    /// The identity, if the member is in its group at this moment.
    pub(super) fn valid_identity(&self) -> Option<GroupIdentity> {
        let state = self.state.borrow();
        let is_valid = state.identity.epoch >= 0 && Instant::now() < state.expires_at;
        is_valid.then(|| state.identity.clone())
    }

    /// When the current session ends, or when the last one ended.
    pub(super) fn session_end(&self) -> Instant {
        self.state.borrow().expires_at
    }

    /// The number of times that the member has lost its assignment.
    pub(super) fn losses(&self) -> u64 {
        self.state.borrow().losses
    }

    /// Whether the member is in its group and has not lost its assignment since `losses` was read.
    pub(super) fn is_current(&self, losses: u64) -> bool {
        self.losses() == losses && self.valid_identity().is_some()
    }

    pub(super) fn record_loss(&self) {
        self.state.send_modify(|state| (state.identity.epoch, state.losses) = (-1, state.losses + 1));
    }

    /// Changes the member id or the epoch.
    pub(super) fn update_identity(&self, change: impl FnOnce(&mut GroupIdentity)) {
        self.state.send_modify(|state| change(&mut state.identity));
    }

    /// Extends the membership after a successful response to a request that was sent at `sent`.
    ///
    /// An expired membership stays expired until the member rejoins. Otherwise, an assignment that
    /// [`GroupMember::next`](super::GroupMember::next) has discarded would become valid again, and
    /// no consumer would read its partitions.
    pub(super) fn renew(&self, sent: Instant) {
        self.state.send_modify(|state| {
            if state.identity.epoch < 0 || Instant::now() < state.expires_at {
                state.expires_at = state.expires_at.max(sent + self.session_timeout);
            }
        });
    }

    /// Waits until the membership expires. Never returns while the member is not in the group.
    pub(super) async fn expired(&self) {
        let mut state = self.state.subscribe();
        loop {
            let expires_at = {
                let state = state.borrow_and_update();
                (state.identity.epoch >= 0).then_some(state.expires_at)
            };
            // `self` owns the sender, so this returns only after a change.
            let changed = async { drop(state.changed().await) };
            match expires_at {
                None => changed.await,
                Some(expires_at) => {
                    if timeout_at(expires_at, changed).await.is_err() {
                        return;
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::poll;
    use tokio::time::{sleep, timeout};

    use super::*;

    const SESSION: Duration = Duration::from_secs(60);

    /// Joins in an epoch, like a response to a request that was sent now.
    fn join(membership: &Membership, epoch: i32) {
        membership.renew(Instant::now());
        membership.update_identity(|identity| identity.epoch = epoch);
    }

    #[tokio::test(start_paused = true)]
    async fn a_membership_expires_a_session_after_the_last_successful_request() {
        let membership = Membership::new(SESSION);
        let first = Instant::now();
        join(&membership, 3);
        sleep(SESSION / 2).await;
        let last = Instant::now();
        membership.renew(last);
        // A late response to an earlier request does not shorten the membership.
        membership.renew(first);
        assert_eq!(membership.valid_identity().unwrap().epoch, 3);
        membership.expired().await;
        assert_eq!(last.elapsed().as_secs(), SESSION.as_secs());
        membership.record_loss();
        assert_eq!(membership.session_end(), last + SESSION);
        assert_eq!(membership.valid_identity(), None);
    }

    /// The caller may have seen the expiry and discarded an assignment.
    #[tokio::test(start_paused = true)]
    async fn a_late_response_does_not_renew_an_expired_membership() {
        let membership = Membership::new(SESSION);
        join(&membership, 3);
        sleep(SESSION / 2).await;
        let sent = Instant::now();
        sleep(SESSION / 2).await;
        assert_eq!(membership.valid_identity(), None);
        membership.renew(sent);
        assert_eq!(membership.valid_identity(), None);
        assert!(poll!(pin!(membership.expired())).is_ready());
        membership.record_loss();
        join(&membership, 4);
        assert_eq!(membership.valid_identity().unwrap().epoch, 4, "the member can rejoin");
    }

    #[tokio::test(start_paused = true)]
    async fn a_membership_expires_only_in_an_epoch() {
        let membership = Membership::new(SESSION);
        let mut expired = pin!(membership.expired());
        assert!(timeout(2 * SESSION, &mut expired).await.is_err(), "the member is not in the group");
        membership.update_identity(|identity| identity.epoch = 3);
        assert_eq!(membership.valid_identity(), None, "the identity is invalid at once");
        assert!(poll!(expired).is_ready());
    }

    #[tokio::test(start_paused = true)]
    async fn an_assignment_is_not_current_after_a_loss() {
        let membership = Membership::new(SESSION);
        join(&membership, 3);
        assert!(membership.is_current(0) && !membership.is_current(1));
        membership.record_loss();
        assert!(!membership.is_current(0) && !membership.is_current(1));
        join(&membership, 4);
        assert!(!membership.is_current(0) && membership.is_current(1));
    }
}
