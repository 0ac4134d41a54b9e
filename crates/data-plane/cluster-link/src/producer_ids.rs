//! Allocates ids for producers. The controllers assign each block of ids to one broker (KIP-730).
//! The unused ids of a block are lost when the process ends.

use std::{ops::Range, sync::Arc};

use common::BrokerId;
use http_api::producer_ids::AllocateProducerIdsRequest;
use metadata_client::{CallError, MetadataClient, api};
use thiserror::Error;
use tokio::sync::Mutex;

use crate::controller_link::ControllerLink;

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
    link: ControllerLink,
    metadata: MetadataClient,
    /// The unused ids of the current block. The lock is held during the request for the next block,
    /// so that concurrent callers share one request.
    unused: Mutex<Range<i64>>,
}

impl ProducerIds {
    /// Creates an allocator for the producers of `broker_id`.
    pub fn new(broker_id: BrokerId, link: ControllerLink, metadata: MetadataClient) -> Self {
        Self { shared: Arc::new(Shared { broker_id, link, metadata, unused: Mutex::new(0..0) }) }
    }

    /// Returns an id that has never been assigned to another producer.
    ///
    /// # Errors
    /// Returns [`ProducerIdError`].
    pub async fn next(&self) -> Result<i64, ProducerIdError> {
        let shared = &self.shared;
        let mut unused = shared.unused.lock().await;
        if unused.is_empty() {
            let broker_epoch = shared.link.status().broker_epoch.ok_or(ProducerIdError::NotRegistered)?;
            let request = AllocateProducerIdsRequest { broker_id: shared.broker_id, broker_epoch };
            let call = api::allocate_producer_ids(&request).sent_by(shared.link.controller_proof());
            let block = shared.metadata.call(&call).await?;
            *unused = block.first_producer_id..block.first_producer_id.saturating_add(block.count.into());
        }
        unused.next().ok_or(ProducerIdError::NotRegistered)
    }
}
