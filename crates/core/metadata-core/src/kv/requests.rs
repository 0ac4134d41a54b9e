//! The results of applied requests, by idempotency key. See [`crate::request_table`].
//!
//! Requests are recorded if they changed the store, deleted a missing key, or ended with a failed
//! condition. A request that waits for a lock uses the same id for each attempt, and is evaluated
//! again. The store has its own table, because it receives more requests in a second than the
//! metadata in an hour.
//!
//! Large results have a table and a size limit of their own. When one is removed, its request stays
//! remembered as [`KvOutcome::Forgotten`], so that a retry is not applied again.

use common::{
    PrincipalName, Revision,
    pool::{Owner, PoolUsage},
};

use super::{
    KvOutcome,
    limits::{LARGE_RESULTS_BYTES_MAX, REQUESTS_AGE_MS_MAX, REQUESTS_MAX, SMALL_RESULT_BYTES_MAX},
};
use crate::{
    RequestId,
    digest::Digest,
    request_table::{AppliedRequest, RequestKey, RequestTable, TableLimits},
};

/// The memory overhead of a [`LargeResult`] and its index entries, in bytes.
const LARGE_RESULT_BYTES: usize = 256;

/// The estimated memory of a [`RememberedRequest`] and its index entries, in bytes.
const REQUEST_BYTES: usize = 384;

/// A request and its result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RememberedRequest {
    pub(super) request_id: RequestId,
    /// The user who sent the request.
    pub(super) principal: Option<PrincipalName>,
    pub(super) owner: Owner,
    /// When the request was applied, in wall-clock Unix milliseconds.
    pub(super) time_ms: u64,
    /// The command's fingerprint, used to tell whether a later request with this key is a retry.
    pub(super) fingerprint: u64,
    pub(super) revision: Revision,
    pub(super) outcome: KvOutcome,
}

/// All remembered requests.
#[derive(Debug, Clone, Default)]
pub(super) struct Requests {
    table: RequestTable<RememberedRequest>,
    /// The newest large results of the requests in `table`, in the same order.
    large_results: RequestTable<LargeResult>,
}

/// A result that can be removed before its request.
#[derive(Debug, Clone, PartialEq, Eq)]
struct LargeResult {
    key: RequestKey,
    owner: Owner,
    outcome: KvOutcome,
}

impl AppliedRequest for RememberedRequest {
    const LIMITS: TableLimits = TableLimits {
        requests: REQUESTS_MAX,
        size: usize::MAX,
        age_ms: REQUESTS_AGE_MS_MAX,
        share_bytes: REQUESTS_MAX * REQUEST_BYTES,
    };

    fn key(&self) -> RequestKey {
        (self.request_id, self.principal.clone())
    }

    fn time_ms(&self) -> u64 {
        self.time_ms
    }

    fn set_time_ms(&mut self, time_ms: u64) {
        self.time_ms = time_ms;
    }

    fn size(&self) -> usize {
        self.outcome.memory_bytes()
    }

    fn owner(&self) -> &Owner {
        &self.owner
    }

    fn share_bytes(&self) -> usize {
        REQUEST_BYTES
    }

    fn digest(&self) -> u64 {
        let (upper, lower) = self.request_id.as_u64_pair();
        let principal = self.principal.as_ref().map_or("", PrincipalName::as_str);
        let digest = Digest::new(23).word(upper).word(lower).bytes(principal.as_bytes());
        digest.word(self.time_ms).word(self.fingerprint).word(self.revision.0).owner(&self.owner).finish()
    }
}

/// It needs no time and no digest, because the requests determine which results are kept.
impl AppliedRequest for LargeResult {
    const LIMITS: TableLimits = TableLimits {
        requests: usize::MAX,
        size: LARGE_RESULTS_BYTES_MAX,
        age_ms: u64::MAX,
        share_bytes: LARGE_RESULTS_BYTES_MAX,
    };

    fn key(&self) -> RequestKey {
        self.key.clone()
    }

    fn time_ms(&self) -> u64 {
        0
    }

    fn set_time_ms(&mut self, _: u64) {}

    fn size(&self) -> usize {
        LARGE_RESULT_BYTES + self.outcome.memory_bytes()
    }

    fn owner(&self) -> &Owner {
        &self.owner
    }

    fn share_bytes(&self) -> usize {
        self.size()
    }

    fn digest(&self) -> u64 {
        0
    }
}

impl Requests {
    pub(super) fn len(&self) -> usize {
        self.table.len()
    }

    pub(super) fn digest(&self) -> u64 {
        self.table.digest()
    }

    pub(super) fn usage(&self) -> PoolUsage {
        self.table.usage()
    }

    pub(super) fn result_usage(&self) -> PoolUsage {
        self.large_results.usage()
    }

    pub(super) fn get(&self, id: RequestId, principal: Option<&PrincipalName>) -> Option<RememberedRequest> {
        self.table.find(&(id, principal.cloned())).map(|request| self.with_result(request))
    }

    /// All requests, from the oldest to the newest.
    pub(super) fn iter(&self) -> impl Iterator<Item = RememberedRequest> {
        self.table.iter().map(|request| self.with_result(request))
    }

    /// Stores a new request, and removes old requests and results if necessary.
    pub(super) fn remember(&mut self, mut request: RememberedRequest) {
        if request.size() > SMALL_RESULT_BYTES_MAX {
            let succeeded = !matches!(request.outcome, KvOutcome::Otherwise { .. });
            let outcome = std::mem::replace(&mut request.outcome, KvOutcome::Forgotten { succeeded });
            self.large_results.remember(LargeResult {
                key: request.key(),
                owner: request.owner.clone(),
                outcome,
            });
        }
        for removed in self.table.remember(request) {
            self.large_results.remove(&removed);
        }
    }

    /// Whether the indexes match the entries, and each result belongs to a request.
    pub(super) fn indexes_hold(&self) -> bool {
        self.table.indexes_hold()
            && self.large_results.indexes_hold()
            && self.large_results.iter().all(|result| self.table.find(&result.key).is_some())
    }

    /// Returns a request with its large result, if that is still stored.
    fn with_result(&self, request: &RememberedRequest) -> RememberedRequest {
        let mut request = request.clone();
        if let Some(result) = self.large_results.find(&request.key()) {
            request.outcome = result.outcome.clone();
        }
        request
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::{OperationResult, limits::BATCH_OPERATIONS_MAX};

    fn entry(id: usize, time_ms: u64) -> RememberedRequest {
        RememberedRequest {
            request_id: RequestId::from_u128(id as u128),
            principal: None,
            owner: Owner::Cluster,
            time_ms,
            fingerprint: id as u64,
            revision: Revision(1),
            outcome: KvOutcome::Ended,
        }
    }

    /// The outcome of the longest batch of additions.
    fn numbers(number: i64) -> KvOutcome {
        KvOutcome::Done { results: vec![OperationResult::Number(number); BATCH_OPERATIONS_MAX].into() }
    }

    #[test]
    fn results_without_values_count_towards_the_size_limit() {
        let mut requests = Requests::default();
        let outcome = numbers(1);
        let fitting = LARGE_RESULTS_BYTES_MAX / (BATCH_OPERATIONS_MAX * size_of::<OperationResult>());
        for id in 0..=fitting {
            requests.remember(RememberedRequest { outcome: outcome.clone(), ..entry(id, 0) });
        }
        let kept = requests.iter().filter(|request| request.outcome == outcome).count();
        assert!((fitting / 2..=fitting).contains(&kept), "{kept} of {fitting}");
        assert_eq!(requests.len(), fitting + 1);
    }

    #[test]
    fn a_large_result_ends_with_its_request() {
        let mut requests = Requests::default();
        let later = REQUESTS_AGE_MS_MAX + 1;
        requests.remember(RememberedRequest { outcome: numbers(1), ..entry(1, 0) });
        (1..=15).for_each(|minute| requests.remember(entry(100 + minute, minute as u64 * 60_000)));
        requests.remember(entry(2, later));
        assert!(requests.indexes_hold());
        requests.remember(RememberedRequest { outcome: numbers(2), ..entry(1, later) });
        assert_eq!(requests.get(RequestId::from_u128(1), None).unwrap().outcome, numbers(2));
    }

    #[test]
    fn a_busy_user_displaces_neither_the_requests_nor_the_results_of_others() {
        let mut requests = Requests::default();
        let [alice, eve] = ["User:alice", "User:eve"].map(|name| name.parse::<Owner>().unwrap());
        requests.remember(RememberedRequest { owner: alice, outcome: numbers(1), ..entry(0, 0) });
        let outcome = numbers(2);
        for id in 1..REQUESTS_MAX + 10 {
            requests.remember(RememberedRequest {
                owner: eve.clone(),
                outcome: outcome.clone(),
                ..entry(id, 0)
            });
        }
        assert_eq!(requests.get(RequestId::from_u128(0), None).unwrap().outcome, numbers(1));
        assert!(requests.get(RequestId::from_u128(1), None).is_none());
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
        (0..=15).for_each(|minute| requests.remember(entry(minute, minute as u64 * 60_000)));
        requests.remember(entry(16, 5));
        requests.remember(entry(17, REQUESTS_AGE_MS_MAX + 1));
        let ids: Vec<u64> = requests.iter().map(|entry| entry.fingerprint).collect();
        assert_eq!(ids, Vec::from_iter(1..=17));
        assert!(requests.indexes_hold());
    }
}
