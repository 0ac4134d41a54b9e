//! Charges requests against their clients' quotas. See [`crate::quotas`].

use std::{sync::Arc, time::Duration};

use access::quota::QuotaKey;
use auth::quotas::exhausted;
use kafka_wire::{ApiKey, ErrorCode};

use super::{Refusal, RequestContext};
use crate::quotas::TimeCharge;

const MUTATIONS: QuotaKey = QuotaKey::ControllerMutationRate;

impl RequestContext {
    /// Charges the client for units that it has used. If its quota is exhausted, the client must
    /// pause for the returned duration after this request.
    pub(crate) fn charge(&self, key: QuotaKey, units: f64) -> Duration {
        let wait = self.charge_silently(key, units);
        self.quota.throttle(wait);
        wait
    }

    /// Like [`RequestContext::charge`], but an exhausted quota affects only later requests.
    pub(crate) fn charge_silently(&self, key: QuotaKey, units: f64) -> Duration {
        if !self.quota.is_limited(key) {
            return Duration::ZERO;
        }
        self.server.quotas().charge(key, &self.client.session, self.client_id(), units)
    }

    /// Returns the maximum number of bytes that a fetch by this client may return.
    pub(crate) fn fetch_quota_bytes(&self) -> usize {
        if !self.quota.is_limited(QuotaKey::ConsumerByteRate) {
            return usize::MAX;
        }
        let max = self.server.quotas().fetch_bytes_max(&self.client.session, self.client_id());
        max.unwrap_or(usize::MAX)
    }

    /// Charges the quota for partitions that the client is about to create or delete.
    ///
    /// # Errors
    /// Returns THROTTLING_QUOTA_EXCEEDED if the quota is exhausted. Old request versions do not
    /// support this error, so such requests are executed, and the client must pause afterwards.
    pub(crate) fn charge_partitions(&self, partitions: usize) -> Result<(), Refusal> {
        if !self.quota.is_limited(MUTATIONS) {
            return Ok(());
        }
        let units = partitions as f64;
        if !self.has_quota_error() {
            self.charge(MUTATIONS, units);
            return Ok(());
        }
        let quotas = self.server.quotas();
        quotas.try_charge(MUTATIONS, &self.client.session, self.client_id(), units).map_err(|wait| {
            // A member whose connection is paused could lose its session.
            if self.header.key != ApiKey::StreamsGroupHeartbeat {
                self.quota.throttle(wait);
            }
            Refusal::new(ErrorCode::THROTTLING_QUOTA_EXCEEDED, exhausted(MUTATIONS, wait).detail)
        })
    }

    /// Refunds the quota charged for partitions that were not created or deleted after all.
    pub(crate) fn refund_partitions(&self, partitions: usize) {
        self.charge_silently(MUTATIONS, -(partitions as f64));
    }

    /// Whether the response can contain THROTTLING_QUOTA_EXCEEDED (KIP-599).
    fn has_quota_error(&self) -> bool {
        match self.header.key {
            ApiKey::CreateTopics => self.version() >= 6,
            ApiKey::DeleteTopics => self.version() >= 5,
            ApiKey::CreatePartitions => self.version() >= 3,
            ApiKey::StreamsGroupHeartbeat => true,
            _ => false,
        }
    }

    /// Returns the object that charges the processing time of this request, if a request quota
    /// applies.
    pub(crate) fn time_charge(&self) -> Option<TimeCharge> {
        let pause = self.quota.timed_pause()?;
        let server = Arc::clone(&self.server);
        let session = Arc::clone(&self.client.session);
        Some(TimeCharge { server, session, client_id: self.client_id().to_owned(), pause })
    }
}
