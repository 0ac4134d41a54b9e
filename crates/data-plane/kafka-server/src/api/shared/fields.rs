//! Decodes fields that are common to several APIs.

use common::LeaderEpoch;
use replica::Isolation;

/// Decodes the isolation level of a request.
pub(crate) fn isolation(level: i8) -> Isolation {
    if level == 1 { Isolation::ReadCommitted } else { Isolation::ReadUncommitted }
}

/// Decodes the leader epoch of a request. -1 stands for an unknown epoch.
pub(crate) fn known_epoch(epoch: i32) -> Option<LeaderEpoch> {
    (epoch >= 0).then_some(LeaderEpoch(epoch))
}
