//! [`Turns`]: a semaphore whose queue no owner can fill.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{KeyedSemaphore, Owner};

/// Limits how many jobs run at a time. Each owner has a limited number of jobs that run or wait in
/// the common queue. Its other jobs wait for these, so they do not delay other owners.
#[derive(Debug)]
pub struct Turns {
    all: Arc<Semaphore>,
    owners: KeyedSemaphore<Owner>,
}

/// The right to run one job. It ends when this is dropped.
#[derive(Debug)]
pub struct Turn {
    _of_all: OwnedSemaphorePermit,
    _of_owner: OwnedSemaphorePermit,
}

impl Turns {
    /// Allows `total` jobs at a time, and `per_owner` for each owner.
    pub fn new(total: usize, per_owner: usize) -> Self {
        let owners = KeyedSemaphore::new(u16::try_from(per_owner).unwrap_or(u16::MAX));
        Self { all: Arc::new(Semaphore::new(total)), owners }
    }

    /// Waits for a turn. Cancel safe.
    pub async fn take(&self, owner: &Owner) -> Turn {
        let of_owner = self.owners.acquire(owner.clone(), 1).await;
        let of_all = Arc::clone(&self.all).acquire_owned().await.expect("the semaphore is never closed");
        Turn { _of_all: of_all, _of_owner: of_owner }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_new_owner_passes_the_waiting_jobs_of_a_busy_one() {
        let turns = Turns::new(1, 1);
        let [busy, other]: [Owner; 2] = ["User:busy", "User:other"].map(|text| text.parse().unwrap());
        let running = turns.take(&busy).await;
        let mut waiting = [&busy, &busy, &other].map(|owner| turns.take(owner).boxed());
        assert!(waiting.iter_mut().all(|job| job.now_or_never().is_none()));
        drop(running);
        assert_eq!(waiting.each_mut().map(|job| job.now_or_never().is_some()), [false, false, true]);
    }
}
