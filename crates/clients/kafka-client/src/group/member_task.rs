//! The part of a member's background task that both protocols share: tracking the assignment,
//! sending requests to the coordinator and notifying the caller.

use std::{sync::Arc, time::Duration};

use kafka_wire::{ErrorCode, Request};
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep},
};

use super::{
    AssignmentChange, ChangeKind, GroupError, GroupOptions, GroupProtocol, Partitions, classic_protocol,
    consumer_protocol, error::is_temporary, membership::Membership,
};
use crate::{
    cluster::{Cluster, ClusterError},
    coordinator_link::CoordinatorLink,
};

/// The minimum number of heartbeats per session timeout, so that a lost one does not end the
/// session.
const HEARTBEATS_PER_SESSION: u32 = 3;

/// Why a protocol function returned early.
#[derive(Debug)]
pub(super) enum Interruption {
    /// The member has left or lost its group and must rejoin.
    Rejoin,
    /// The member has stopped permanently.
    Ended(GroupError),
}

/// The state of the background task.
pub(super) struct MemberTask {
    pub(super) cluster: Cluster,
    pub(super) options: GroupOptions,
    pub(super) membership: Arc<Membership>,
    /// The partitions that the caller may process.
    pub(super) owned: Partitions,
    /// The connection for requests that the coordinator answers immediately.
    pub(super) link: CoordinatorLink,
    /// The connection for requests that block until all members have joined. On a shared
    /// connection, they would delay other requests.
    pub(super) rebalance_link: CoordinatorLink,
    pub(super) changes: mpsc::Sender<AssignmentChange>,
}

impl MemberTask {
    /// Runs the protocol, rejoining whenever the membership is lost, until a permanent error
    /// occurs.
    pub(super) async fn run(mut self) -> GroupError {
        let mut failures = 0;
        loop {
            let membership = Arc::clone(&self.membership);
            let interruption = tokio::select! {
                // Check expiry first, so that a suspended process does nothing with its old
                // identity.
                biased;
                () = membership.expired() => {
                    // The coordinator may have moved, or the connection may have failed silently.
                    self.link.forget();
                    self.rebalance_link.forget();
                    Interruption::Rejoin
                }
                interruption = self.run_protocol() => interruption,
            };
            let was_in_group = membership.identity().epoch >= 0;
            failures = if was_in_group { 1 } else { failures + 1 };
            self.lose_all().await;
            match interruption {
                Interruption::Rejoin => sleep(self.cluster.backoff(failures)).await,
                Interruption::Ended(error) => return error,
            }
        }
    }

    async fn run_protocol(&mut self) -> Interruption {
        match self.options.protocol {
            GroupProtocol::Classic(assignor) => classic_protocol::run(self, assignor).await,
            GroupProtocol::Consumer => consumer_protocol::run(self).await,
        }
    }

    /// Ends the membership and waits until the caller has handled the loss of all partitions.
    async fn lose_all(&mut self) {
        self.membership.record_loss();
        let lost = std::mem::take(&mut self.owned);
        if !lost.is_empty() {
            let _ = self.notify(ChangeKind::Lost, lost).await.await;
        }
    }

    /// Sends a request to the coordinator. Retries until a coordinator responds. The argument of
    /// `request` is true if an earlier attempt may have been processed.
    pub(super) async fn call<R: Request>(
        &self,
        request: impl Fn(bool) -> R,
        error_code: impl Fn(&R::Response) -> ErrorCode,
    ) -> Result<R::Response, Interruption> {
        let mut failures = 0;
        loop {
            let sent = Instant::now();
            let request = request(failures > 0);
            let result = self.link.call(&request, i16::MAX, Duration::ZERO, &error_code).await;
            if let Some(response) = self.check_response(sent, result, &error_code)? {
                return Ok(response);
            }
            failures += 1;
            sleep(self.cluster.backoff(failures)).await;
        }
    }

    /// Renews the membership after a successful response to a request that was sent at `sent`.
    /// Returns `None` if the request must be retried.
    pub(super) fn check_response<T>(
        &self,
        sent: Instant,
        result: Result<T, ClusterError>,
        error_code: impl Fn(&T) -> ErrorCode,
    ) -> Result<Option<T>, Interruption> {
        match result {
            Ok(response) => {
                let code = error_code(&response);
                if matches!(code, ErrorCode::NONE | ErrorCode::REBALANCE_IN_PROGRESS) {
                    self.membership.renew(sent);
                }
                Ok((!is_temporary(code)).then_some(response))
            }
            Err(error) if error.is_retriable() => Ok(None),
            Err(error) => Err(Interruption::Ended(error.into())),
        }
    }

    /// Clamps a heartbeat interval so that it is short enough to keep the session alive, but not
    /// shorter than the retry back-off.
    pub(super) fn heartbeat_interval(&self, requested: Duration) -> Duration {
        let max = self.options.session_timeout / HEARTBEATS_PER_SESSION;
        requested.max(self.cluster.options().retry_backoff).min(max)
    }

    /// Adds partitions to the assignment and notifies the caller.
    pub(super) async fn assign(&mut self, assigned: Partitions) {
        if assigned.is_empty() {
            return;
        }
        self.owned.extend(assigned.iter().cloned());
        // Do not wait for the caller to handle the change.
        drop(self.notify(ChangeKind::Assigned, assigned).await);
    }

    /// Notifies the caller of a change. The returned receiver completes when the caller has applied
    /// it.
    pub(super) async fn notify(&self, kind: ChangeKind, partitions: Partitions) -> oneshot::Receiver<()> {
        let (done, is_done) = oneshot::channel();
        let losses = self.membership.losses();
        let epoch = self.membership.identity().epoch;
        // This fails only if the handle was dropped, which also aborts this task.
        let _ = self.changes.send(AssignmentChange { kind, partitions, epoch, losses, _done: done }).await;
        is_done
    }

    /// Converts a coordinator error into an interruption that stops the member permanently.
    pub(super) fn rejection(&self, action: &'static str, code: ErrorCode) -> Interruption {
        Interruption::Ended(GroupError::Refused { group_id: self.options.group_id.clone(), action, code })
    }
}
