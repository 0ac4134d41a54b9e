//! Allocates ids for producers. The controllers assign each block of ids to one broker (KIP-730).
//! The unused ids of a block are lost when the process ends.
//!
//! A broker gets its blocks in advance, so that new producers can start without a controller.

use std::{
    collections::VecDeque,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use common::{BackOff, BrokerId, IncarnationId, limits::PRODUCER_ID_BLOCK_SIZE};
use http_api::producer_ids::AllocateProducerIdsRequest;
use metadata_client::{CallError, MetadataClient, api};
use runtime::{TaskKind, Tasks, lock::abort_if_poisoned};
use thiserror::Error;
use tokio::sync::Notify;

use crate::{controller_handle::ControllerHandle, image::SharedImage};

/// The broker requests the next block when it has fewer unused ids.
const RESERVE_IDS: i32 = PRODUCER_ID_BLOCK_SIZE / 2;

/// The pauses between failed attempts to get a block in advance.
const PREFETCH_BACK_OFF: BackOff = BackOff::new(Duration::from_secs(1), Duration::from_secs(10));

/// The reason why no id is available. Retry later.
#[derive(Debug, Clone, PartialEq, Error)]
pub enum ProducerIdError {
    /// This broker is not registered, so it cannot get ids.
    #[error("this broker is not registered with a controller yet")]
    NotRegistered,
    /// The controllers did not assign a block.
    #[error("cannot get producer ids from the controller: {0}")]
    Refused(#[from] CallError),
}

/// Allocates a unique id for each producer. Clones share the same block of ids.
#[derive(Debug, Clone)]
pub struct ProducerIds {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    broker_id: BrokerId,
    link: ControllerHandle,
    metadata: MetadataClient,
    unused: Mutex<UnusedIds>,
    /// Held during the request for a block, so that concurrent callers share one request.
    requesting: tokio::sync::Mutex<()>,
    /// Notified when fewer than [`RESERVE_IDS`] are left.
    running_low: Notify,
}

impl ProducerIds {
    /// Creates an allocator for the producers of `broker_id`.
    pub fn new(broker_id: BrokerId, link: ControllerHandle, metadata: MetadataClient) -> Self {
        let shared = Shared {
            broker_id,
            link,
            metadata,
            unused: Mutex::default(),
            requesting: tokio::sync::Mutex::new(()),
            running_low: Notify::new(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Starts the task that gets blocks in advance. It does nothing while enough ids are left.
    pub fn start_prefetch(&self, tasks: &Tasks, image: &SharedImage, incarnation: IncarnationId) {
        let ids = self.clone();
        let image = Arc::clone(image);
        let broker_id = self.shared.broker_id;
        tasks.spawn(TaskKind::Background, "producer-ids.prefetch", move |_stop| async move {
            // The image proves that the broker is registered and accepts this quorum's metadata.
            let registered = image
                .wait_for(|state| (state.broker(broker_id)?.incarnation_id == incarnation).then_some(()));
            registered.await;
            ids.prefetch().await;
        });
    }

    /// Returns an id that has never been assigned to another producer.
    pub async fn next(&self) -> Result<i64, ProducerIdError> {
        if let Some(id) = self.take() {
            return Ok(id);
        }
        let _requesting = self.shared.requesting.lock().await;
        if let Some(id) = self.take() {
            return Ok(id);
        }
        self.request_block().await?;
        self.take().ok_or(ProducerIdError::NotRegistered)
    }

    async fn prefetch(&self) {
        let mut failures: u32 = 0;
        loop {
            if let Err(error) = self.refill().await {
                tracing::debug!(event = "link.no_producer_ids", "{error}");
                failures = failures.saturating_add(1);
                tokio::time::sleep(PREFETCH_BACK_OFF.pause(failures)).await;
            } else {
                failures = 0;
                self.shared.running_low.notified().await;
            }
        }
    }

    /// Requests a block, unless enough ids are left.
    async fn refill(&self) -> Result<(), ProducerIdError> {
        let _requesting = self.shared.requesting.lock().await;
        let is_low = self.unused().is_low();
        if is_low { self.request_block().await } else { Ok(()) }
    }

    /// The caller must hold `requesting`.
    async fn request_block(&self) -> Result<(), ProducerIdError> {
        let shared = &self.shared;
        let broker_epoch = shared.link.status().broker_epoch.ok_or(ProducerIdError::NotRegistered)?;
        let request = AllocateProducerIdsRequest { broker_id: shared.broker_id, broker_epoch };
        let call = api::allocate_producer_ids(&request).sent_by(shared.link.controller_proof());
        let block = shared.metadata.call(&call).await?;
        let end = block.first_producer_id.saturating_add(block.count.into());
        self.unused().blocks.push_back(block.first_producer_id..end);
        Ok(())
    }

    fn take(&self) -> Option<i64> {
        let mut unused = self.unused();
        let id = unused.take()?;
        if unused.is_low() {
            self.shared.running_low.notify_one();
        }
        Some(id)
    }

    fn unused(&self) -> MutexGuard<'_, UnusedIds> {
        abort_if_poisoned(self.shared.unused.lock())
    }
}

/// The rest of the current block, and the next block if it has arrived.
#[derive(Debug, Default)]
struct UnusedIds {
    blocks: VecDeque<Range<i64>>,
}

impl UnusedIds {
    fn take(&mut self) -> Option<i64> {
        self.blocks.retain(|block| !block.is_empty());
        self.blocks.front_mut()?.next()
    }

    fn is_low(&self) -> bool {
        self.blocks.iter().map(|block| block.end - block.start).sum::<i64>() < i64::from(RESERVE_IDS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_block_is_needed_after_half_of_the_current_one() {
        let mut unused = UnusedIds::default();
        assert!(unused.is_low());
        unused.blocks.push_back(0..1_000);
        assert!((0..500).all(|id| unused.take() == Some(id) && !unused.is_low()));
        assert_eq!((unused.take(), unused.is_low()), (Some(500), true));
        unused.blocks.push_back(7_000..8_000);
        assert!(!unused.is_low());
        assert!((501..1_000).chain(7_000..8_000).all(|id| unused.take() == Some(id)));
        assert_eq!(unused.take(), None);
    }
}
