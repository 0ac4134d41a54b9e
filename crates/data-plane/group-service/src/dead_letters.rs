//! Connects the dead letters of `shares` to the schemas and to the other brokers.

use std::time::Duration;

use auth::Permissions;
use common::BrokerId;
use futures_util::future::BoxFuture;
use http_api::{
    Problem,
    dead_letters::{DeadLetters, DeadLettersQuery, RedriveRequest},
    group_reading::{FinishedRecords, GroupPartitionsRequest},
    records::RequestedFormat,
};
use record_service::decoding::PageDecoder;
use schemas::schema_decoder;
use shares::{DeadLetterOrigin, DeadLetterReader, MarkStore, Redrive, RedriveOutcome};

use crate::{consume::sender::GroupSender, service::GroupService};

/// The timeout for requests to the leader of the dead letter partition.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns a page of the dead letters that have not been redriven.
pub async fn list_dead_letters(
    service: &GroupService,
    permissions: &Permissions,
    group_id: &str,
    query: &DeadLettersQuery,
) -> Result<DeadLetters, Problem> {
    let decoder = |topic: &str| -> PageDecoder {
        if query.format != Some(RequestedFormat::Decoded) {
            return None;
        }
        let decoder = schema_decoder(&service.schema_cache, permissions, topic);
        Some(Box::new(decoder.with_topic_header(DeadLetterOrigin::TOPIC_HEADER)))
    };
    let GroupService { shares, records, .. } = service;
    DeadLetterReader { shares, records, group_id, permissions, decoder: &decoder }.list(query).await
}

impl GroupSender {
    /// Sends dead letters back to their original topics.
    pub async fn redrive(&self, request: &RedriveRequest) -> Result<RedriveOutcome, Problem> {
        let Self { service, group_id, permissions, .. } = self;
        let GroupService { shares, records, quotas, .. } = &**service;
        let reader = DeadLetterReader { shares, records, group_id, permissions, decoder: &|_| None };
        Redrive { reader, quotas, user: self.reader.user(), marks: self }.run(request).await
    }
}

impl MarkStore for GroupSender {
    fn finish(&self, leader: BrokerId, records: FinishedRecords) -> BoxFuture<'_, Result<(), Problem>> {
        Box::pin(async move {
            self.send(leader, &GroupPartitionsRequest::Finish(records), LEADER_TIMEOUT).await.map(drop)
        })
    }
}
