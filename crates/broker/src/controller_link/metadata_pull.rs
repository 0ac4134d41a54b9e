//! Pulls metadata: the events since the broker's version, or a full image if they do not fit.
//!
//! This crate is not optimized. `metadata-client` parses the response and `metadata-cache` applies
//! it, each behind a plain function.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use common::MetadataVersion;
use data_dirs::quorum_file;
use http_api::ClusterMetadata;
use metadata_cache::image::ImageError;
use metadata_client::{CallError, api};
use metadata_core::{Event, PositionClaim, State};
use runtime::blocking;
use tokio::time::Instant;

use super::{
    metrics::PullKind,
    state_machine::LinkStateMachine,
    task::ControllerLinkTask,
    types::{Action, Job, LinkEnd, Phase, PullFailure, PulledMetadata, Time},
};

/// The timeout of a pull. Transferring the full image of a large cluster can be slow.
const PULL_TIMEOUT: Duration = Duration::from_secs(30);

/// Larger metadata is parsed and applied on another thread, so that it does not delay heartbeats.
const INLINE_BYTES_MAX: usize = 64 << 10;

impl ControllerLinkTask {
    /// Pulls newer metadata and applies it.
    pub(super) async fn pull(
        &self,
        url: &str,
        since: Option<MetadataVersion>,
    ) -> Result<PulledMetadata, PullFailure> {
        let begun = Instant::now();
        let result = self.fetch_and_apply(url, since).await;
        let kind = result.as_ref().map_or(PullKind::Failed, |(kind, _)| *kind);
        self.link.metrics().pull(kind, begun.elapsed());
        result.map(|(_, pulled)| pulled)
    }

    async fn fetch_and_apply(
        &self,
        url: &str,
        since: Option<MetadataVersion>,
    ) -> Result<(PullKind, PulledMetadata), PullFailure> {
        // The controllers send user secrets only to registered brokers. An image from before the
        // registration lacks them, and later deltas would not add them.
        let since = since.filter(|_| !self.image.read(|state| state.access().users().lack_secrets()));
        let proof = self.link.handle().controller_proof();
        let call = api::cluster_update(since).sent_by(proof);
        let failed = |error: CallError| PullFailure::Failed { detail: error.to_string() };
        let (bytes, parse) = call.send_unparsed(&self.http, url, PULL_TIMEOUT).await.map_err(failed)?;
        let image = Arc::clone(&self.image);
        let apply = move || {
            let metadata = parse().map_err(failed)?;
            let kind = match &metadata {
                ClusterMetadata::Full(_) => PullKind::Full,
                ClusterMetadata::Deltas(_) => PullKind::Delta,
            };
            let is_awaited = image.read(|state| deletes_or_restores(&metadata, state));
            image.apply(metadata).map(|()| (kind, is_awaited)).map_err(pull_failure)
        };
        let (kind, is_awaited) =
            if bytes <= INLINE_BYTES_MAX { apply() } else { blocking::run(apply).await }?;
        self.http.require_position(PositionClaim { position: self.image.position(), was_refused: false });
        self.store_quorum_id().await;
        let version = self.image.version();
        let led_partitions = self.image.read(|state| state.leader_partitions(self.config.broker_id));
        tracing::debug!(event = "metadata.pulled", ?kind, %version, "applied metadata");
        Ok((kind, PulledMetadata { version, led_partitions, is_awaited }))
    }

    /// Binds the data directories to the quorum of the metadata. After a failure, the next pull
    /// tries again.
    async fn store_quorum_id(&self) {
        let is_stored = &self.is_quorum_id_stored;
        if !is_stored.load(Ordering::Relaxed)
            && let Some(quorum_id) =
                self.link.handle().quorum_id().or_else(|| self.image.read(State::quorum_id))
        {
            self.link.handle().bind_to_quorum(quorum_id, &self.http);
            let data_dirs = Arc::clone(&self.data_dirs);
            let stored = blocking::run(move || quorum_file::store(&data_dirs, quorum_id)).await;
            is_stored.store(stored, Ordering::Relaxed);
        }
    }
}

/// Whether deltas delete or restore a topic. The next regular heartbeat reports a full image.
fn deletes_or_restores(metadata: &ClusterMetadata, before: &State) -> bool {
    let ClusterMetadata::Deltas(pulled) = metadata else { return false };
    pulled.deltas.iter().any(|delta| match &*delta.event {
        Event::TopicDeleted { .. } => true,
        Event::TopicCreated { topic } => before.deleted_topics().get(topic.topic_id).is_some(),
        _ => false,
    })
}

fn pull_failure(error: ImageError) -> PullFailure {
    let detail = error.to_string();
    match error {
        ImageError::WrongCluster { .. } => PullFailure::WrongCluster { detail },
        ImageError::Gap { .. } => PullFailure::Gap { detail },
        ImageError::Older { .. } => PullFailure::Failed { detail },
    }
}

impl LinkStateMachine {
    pub(super) fn poll_pull(&mut self, now: Time) -> Option<Job> {
        let Phase::Following { controller, .. } = &self.phase else { return None };
        if self.catchup.due().is_none_or(|due| now < due) {
            return None;
        }
        let url = controller.url.clone();
        let id = self.next_job_id();
        let since = self.catchup.begin(now, id);
        Some(Job { id, action: Action::Pull { url, since } })
    }

    pub(super) fn pulled(&mut self, now: Time, result: Result<PulledMetadata, PullFailure>) {
        if let Err(PullFailure::WrongCluster { detail }) = result {
            return self.end(LinkEnd::WrongCluster { detail });
        }
        if let Err(PullFailure::Failed { detail } | PullFailure::Gap { detail }) = &result {
            tracing::warn!(event = "link.pull_failed", "cannot pull metadata: {detail}");
        }
        if let Ok(PulledMetadata { is_awaited: true, .. }) = result
            && let Phase::Following { next_heartbeat, .. } = &mut self.phase
        {
            *next_heartbeat = now;
        }
        let refresh = self.config.timings.metadata_refresh;
        self.catchup.end(now, refresh, &mut self.random, result.as_ref().copied());
        self.leave_if_handed_over();
    }

    /// Pulls metadata soon, because another broker seems to have a newer version.
    pub(super) fn refresh_metadata(&mut self) {
        self.catchup.hint();
    }
}
