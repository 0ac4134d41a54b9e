//! [`ListLimits`]: bounds the memory of lists of groups.

use std::sync::atomic::AtomicBool;

use common::pool::Owner;
use runtime::budget::KeyedSemaphore;
use tokio::sync::Semaphore;

/// The number of lists that one user can have in progress, and that of all lists with lag.
pub(crate) const CONCURRENT_LISTS: u16 = 4;

/// Limits the lists of groups in progress, because each has a copy of all group ids.
#[derive(Debug)]
pub(crate) struct ListLimits {
    /// Forwarded requests count separately, because the lists of other brokers wait for them.
    pub(crate) of_users: KeyedSemaphore<(Owner, bool)>,
    /// Whether a list has been large, without and with forwarding.
    pub(crate) was_large: [AtomicBool; 2],
    /// A list with lag also has a copy of all offsets.
    pub(crate) with_lag: Semaphore,
}

impl Default for ListLimits {
    fn default() -> Self {
        Self {
            of_users: KeyedSemaphore::new(CONCURRENT_LISTS),
            was_large: Default::default(),
            with_lag: Semaphore::new(CONCURRENT_LISTS.into()),
        }
    }
}
