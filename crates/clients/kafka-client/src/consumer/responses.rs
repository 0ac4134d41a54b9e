//! Applies connection results and fetch responses to the consumer and its partitions.

use std::sync::Arc;

use common::{BrokerId, Offset};
use kafka_wire::{
    ErrorCode,
    messages::{FetchResponse, fetch::PartitionData},
};
use tokio::time::Instant;

use super::{
    ConsumeError, Consumer, FetchedRecords,
    assigned_partition::FailureState,
    fetch::{self, FetchResults, FetchTarget},
    fetched_records::complete_batches,
    leaders::{ConsumerEvent, LeaderLink, LeaderState, SentFetch},
};
use crate::{connection::RequestError, fetch_session::FetchSession};

impl Consumer {
    pub(super) fn handle(&mut self, event: ConsumerEvent) {
        self.has_changed = true;
        match event {
            ConsumerEvent::Connected(broker, Ok(connection)) => {
                let connection = Arc::new(connection);
                if let Some(leader) = self.leaders.get_mut(&broker) {
                    leader.link = LeaderLink::Connected { connection, is_busy: false };
                }
            }
            ConsumerEvent::Connected(broker, Err(_)) => {
                self.mark_disconnected(broker);
                self.metadata.mark_stale();
            }
            ConsumerEvent::Refreshed(result) => self.metadata.finish(&result, Instant::now()),
            ConsumerEvent::Fetched(broker, fetch, Ok(response)) => {
                self.apply_response(broker, fetch, &response);
            }
            ConsumerEvent::Fetched(broker, SentFetch { targets, .. }, Err(error)) => {
                self.mark_disconnected(broker);
                for target in &targets {
                    self.handle_request_error(target, &error, targets.len() == 1);
                }
            }
        }
    }

    fn apply_response(&mut self, broker: BrokerId, fetch: SentFetch, response: &FetchResponse) {
        let SentFetch { targets, is_incremental } = fetch;
        let code = response.error_code;
        let results = FetchResults::new(response);
        // The response to a full fetch must contain every partition. If any are missing, the
        // leader's session may or may not include them.
        let is_complete = is_incremental || targets.iter().all(|target| results.get(target).is_some());
        if let Some(LeaderState { link, session }) = self.leaders.get_mut(&broker) {
            if let LeaderLink::Connected { is_busy, .. } = link {
                *is_busy = false;
            }
            match code {
                ErrorCode::NONE => session.on_response(response.session_id),
                code => session.on_error(code),
            }
            if !is_complete {
                session.restart();
            }
        }
        // Retry immediately with a full fetch request. If that one fails too, it is treated like
        // any other error.
        let repeat_at_once = is_incremental && FetchSession::is_session_error(code);
        for target in &targets {
            match results.get(target) {
                _ if repeat_at_once => self.end_fetch(target),
                _ if !code.is_none() => self.retry_later(target, code),
                Some(data) => self.apply_partition(target, data),
                None if is_incremental => self.mark_healthy(target),
                None => self.retry_later(target, ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
            }
        }
    }

    /// Handles a fetch that got no valid response.
    fn handle_request_error(&mut self, target: &FetchTarget, error: &RequestError, was_alone: bool) {
        let RequestError::ResponseTooLarge { size_bytes, response_bytes_max, .. } = *error else {
            return self.retry_later(target, ErrorCode::NETWORK_EXCEPTION);
        };
        if was_alone {
            let topic = target.topic.clone();
            let partition = target.partition;
            let offset = target.offset;
            let error =
                ConsumeError::BatchTooLarge { topic, partition, offset, size_bytes, response_bytes_max };
            return self.stop(target, error);
        }
        // One of the partitions has an oversized batch. Fetch them separately to find out which.
        self.end_fetch(target);
        if let Some(assigned) = self.partitions.get_mut(&target.key) {
            assigned.fetch_alone = true;
        }
    }

    /// Buffers the records of a partition or handles its error.
    fn apply_partition(&mut self, target: &FetchTarget, data: &PartitionData) {
        let topic = target.topic.clone();
        let partition = target.partition;
        let offset = target.offset;
        match data.error_code {
            ErrorCode::NONE => {}
            ErrorCode::OFFSET_OUT_OF_RANGE => {
                return self.stop(target, ConsumeError::OffsetOutOfRange { topic, partition, offset });
            }
            // The leader hint (KIP-951) is ignored, because it follows the topic id. A topic that
            // is restored under another name has a new leader epoch, and only a refresh reveals
            // that.
            code => return self.retry_later(target, code),
        }
        self.mark_healthy(target);
        let Some(assigned) = self.partitions.get_mut(&target.key) else { return };
        if assigned.position != target.offset {
            // The caller has called `seek` in the meantime.
            return;
        }
        let batches = match data.records.bytes().map(complete_batches) {
            Some(Ok(Some(batches))) => batches,
            Some(Ok(None)) | None => return,
            Some(Err(source)) => {
                return self.stop(target, ConsumeError::InvalidBatch { topic, partition, offset, source });
            }
        };
        let (batches, next) = batches;
        if next <= offset {
            // All batches end before the fetched offset, so retrying would never make progress.
            let source = record_batch::BatchError::OffsetOutOfRange { base: next, delta: 0 };
            return self.stop(target, ConsumeError::InvalidBatch { topic, partition, offset, source });
        }
        assigned.position = next;
        self.ready_bytes += batches.len();
        self.ready.push_back(FetchedRecords {
            topic,
            partition,
            from: offset,
            next,
            high_watermark: Offset(data.high_watermark),
            batches,
            aborted: fetch::aborted_transactions(data),
            check_crcs: self.options.check_crcs,
            batch_bytes_max: self.options.batch_bytes_max,
            record_bytes_max: self.options.record_bytes_max,
        });
    }

    /// Allows another fetch of a partition.
    fn end_fetch(&mut self, target: &FetchTarget) {
        if let Some(assigned) = self.partitions.get_mut(&target.key) {
            assigned.is_fetching = false;
        }
    }

    /// Allows the partition to be fetched again and clears its failure state.
    fn mark_healthy(&mut self, target: &FetchTarget) {
        if let Some(assigned) = self.partitions.get_mut(&target.key) {
            (assigned.is_fetching, assigned.fetch_alone, assigned.failure) = (false, false, None);
        }
    }

    /// Retries a partition after the back-off. Stops it if the error is permanent or persists for
    /// longer than `max.block.ms`.
    fn retry_later(&mut self, target: &FetchTarget, code: ErrorCode) {
        let now = Instant::now();
        self.end_fetch(target);
        self.metadata.mark_stale();
        let Some(assigned) = self.partitions.get_mut(&target.key) else { return };
        let failure = assigned.failure.get_or_insert(FailureState { since: now, count: 0 });
        failure.count = failure.count.saturating_add(1);
        assigned.retry_at = Some(now + self.cluster.backoff(failure.count));
        let is_persistent = now.duration_since(failure.since) > self.cluster.options().max_block;
        if !fetch::is_temporary(code) || is_persistent {
            let topic = target.topic.clone();
            let partition = target.partition;
            let offset = target.offset;
            self.stop(target, ConsumeError::Refused { topic, partition, offset, code });
        }
    }

    /// Stops a partition and reports the error.
    fn stop(&mut self, target: &FetchTarget, error: ConsumeError) {
        let Some(assigned) = self.partitions.get_mut(&target.key) else { return };
        (assigned.is_fetching, assigned.fetch_alone) = (false, false);
        // After a seek, an error at the old position is irrelevant.
        if assigned.position == target.offset {
            assigned.is_stopped = true;
            self.errors.push_back(error);
        }
    }
}
