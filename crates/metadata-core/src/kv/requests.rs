//! The results of applied requests, by idempotency key. See [`crate::request_table`].
//!
//! Only requests that changed the store or deleted a missing key are recorded. All others are
//! decided again: a request that waits for a lock uses the same id for each attempt. The store has
//! its own table, because it receives more requests in a second than the metadata in an hour.

use common::{PrincipalName, Revision};

use super::{
    KvOutcome,
    limits::{REQUESTS_AGE_MS_MAX, REQUESTS_BYTES_MAX, REQUESTS_MAX},
};
use crate::{
    RequestId,
    digest::Digest,
    request_table::{AppliedRequest, RequestKey, RequestTable, TableLimits},
};

/// A request and its result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RememberedRequest {
    pub(super) request_id: RequestId,
    /// The user who sent the request.
    pub(super) principal: Option<PrincipalName>,
    /// The time at which it was applied, on the wall clock of the nodes.
    pub(super) time_ms: u64,
    /// The fingerprint of its command. It shows whether a later request with this key is a retry.
    pub(super) fingerprint: u64,
    pub(super) revision: Revision,
    pub(super) outcome: KvOutcome,
}

/// All remembered requests.
pub(super) type Requests = RequestTable<RememberedRequest>;

impl AppliedRequest for RememberedRequest {
    const LIMITS: TableLimits =
        TableLimits { requests: REQUESTS_MAX, size: REQUESTS_BYTES_MAX, age_ms: REQUESTS_AGE_MS_MAX };

    fn key(&self) -> RequestKey {
        (self.request_id, self.principal.clone())
    }

    fn time_ms(&self) -> u64 {
        self.time_ms
    }

    fn set_time_ms(&mut self, time_ms: u64) {
        self.time_ms = time_ms;
    }

    /// The length of the values in the result.
    fn size(&self) -> usize {
        self.outcome.bytes()
    }

    fn digest(&self) -> u64 {
        let (upper, lower) = self.request_id.as_u64_pair();
        let principal = self.principal.as_ref().map_or("", PrincipalName::as_str);
        let digest = Digest::new(23).word(upper).word(lower).bytes(principal.as_bytes());
        digest.word(self.time_ms).word(self.fingerprint).word(self.revision.0).finish()
    }
}

impl Requests {
    pub(super) fn get(&self, id: RequestId, principal: Option<&PrincipalName>) -> Option<&RememberedRequest> {
        self.find(&(id, principal.cloned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(id: usize, time_ms: u64) -> RememberedRequest {
        RememberedRequest {
            request_id: RequestId::from_u128(id as u128),
            principal: None,
            time_ms,
            fingerprint: id as u64,
            revision: Revision(1),
            outcome: KvOutcome::Ended,
        }
    }

    #[test]
    fn oldest_requests_are_removed_if_there_are_too_many() {
        let mut requests = Requests::default();
        (0..REQUESTS_MAX + 10).for_each(|id| requests.remember(entry(id, 0)));
        assert_eq!(requests.len(), REQUESTS_MAX);
        assert!(requests.get(RequestId::from_u128(9), None).is_none());
        assert!(requests.get(RequestId::from_u128(10), None).is_some());
    }

    #[test]
    fn requests_expire_by_a_clock_that_never_goes_back() {
        let mut requests = Requests::default();
        requests.remember(entry(1, 1_000));
        requests.remember(entry(2, 1_000 + REQUESTS_AGE_MS_MAX));
        requests.remember(entry(3, 5));
        requests.remember(entry(4, 1_001 + REQUESTS_AGE_MS_MAX));
        let ids: Vec<u64> = requests.iter().map(|entry| entry.fingerprint).collect();
        assert_eq!(ids, [2, 3, 4]);
        assert!(requests.indexes_hold());
    }
}
