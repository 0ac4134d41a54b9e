//! The results of applied commands, by idempotency key. See [`crate::request_table`].

use common::{
    PrincipalName,
    limits::{REQUESTS_AGE_MS_MAX, REQUESTS_MAX, REQUESTS_PARTITIONS_MAX},
    pool::Owner,
};

use super::owners::PARTITION_BYTES;
use crate::{
    CommandOutcome, Rejection, RequestId,
    digest::Digest,
    request_table::{AppliedRequest, RequestKey, RequestTable, TableLimits},
};

/// A request and its result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RememberedRequest {
    pub(crate) request_id: RequestId,
    /// The user who sent the request. `None` for a broker or the controller.
    pub(crate) principal: Option<PrincipalName>,
    pub(crate) owner: Owner,
    /// When the request was applied, according to the controller's wall clock.
    pub(crate) time_ms: u64,
    /// The command's fingerprint, used to tell whether a later request with this key is a retry.
    pub(crate) fingerprint: u64,
    pub(crate) result: Result<CommandOutcome, Rejection>,
}

pub(crate) type Requests = RequestTable<RememberedRequest>;

impl AppliedRequest for RememberedRequest {
    const LIMITS: TableLimits = TableLimits {
        requests: REQUESTS_MAX,
        size: REQUESTS_PARTITIONS_MAX,
        age_ms: REQUESTS_AGE_MS_MAX,
        share_bytes: REQUESTS_PARTITIONS_MAX * PARTITION_BYTES,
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

    /// The number of partitions in the result.
    fn size(&self) -> usize {
        match &self.result {
            Ok(CommandOutcome::Topic { topic }) => topic.partitions.len(),
            Ok(CommandOutcome::IsrChanges { results } | CommandOutcome::Reassignments { results }) => {
                results.len()
            }
            Ok(CommandOutcome::Elections { results, .. }) => results.len(),
            _ => 0,
        }
    }

    fn owner(&self) -> &Owner {
        &self.owner
    }

    /// A request counts by the limit to which it contributes more.
    fn share_bytes(&self) -> usize {
        self.size().max(REQUESTS_PARTITIONS_MAX / REQUESTS_MAX) * PARTITION_BYTES
    }

    fn digest(&self) -> u64 {
        let (upper, lower) = self.request_id.as_u64_pair();
        let digest = Digest::new(4).word(upper).word(lower).word(self.time_ms).word(self.fingerprint);
        let principal = self.principal.as_ref().map(|name| name.as_str().as_bytes());
        principal.into_iter().fold(digest, Digest::bytes).owner(&self.owner).finish()
    }
}

impl Requests {
    /// Returns the request of `principal` with this id.
    pub(crate) fn get(&self, id: RequestId, principal: Option<&PrincipalName>) -> Option<&RememberedRequest> {
        self.find(&(id, principal.cloned()))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use common::{Partition, Topic, TopicId, TopicName};

    use super::*;

    fn entry(id: usize, time_ms: u64, partitions: usize) -> RememberedRequest {
        let topic = Topic {
            topic_name: TopicName::new("a").unwrap(),
            topic_id: TopicId(RequestId::nil()),
            replication_factor: 1,
            configs: [].into(),
            partitions: vec![Partition::default(); partitions],
        };
        RememberedRequest {
            request_id: RequestId::from_u128(id as u128),
            principal: None,
            owner: Owner::Cluster,
            time_ms,
            fingerprint: id as u64,
            result: Ok(CommandOutcome::Topic { topic: Arc::new(topic) }),
        }
    }

    fn ids(requests: &Requests) -> Vec<u64> {
        requests.iter().map(|entry| entry.fingerprint).collect()
    }

    #[test]
    fn oldest_requests_are_removed_if_there_are_too_many() {
        let mut requests = Requests::default();
        (0..REQUESTS_MAX + 10).for_each(|id| drop(requests.remember(entry(id, 0, 1))));
        assert_eq!(requests.len(), REQUESTS_MAX);
        assert!(requests.get(RequestId::from_u128(9), None).is_none());
        assert!(requests.get(RequestId::from_u128(10), None).is_some());
        assert!(requests.indexes_hold());
    }

    #[test]
    fn a_busy_user_displaces_only_its_own_requests() {
        let of = |user: &str, entry| RememberedRequest { owner: user.parse().unwrap(), ..entry };
        for partitions in [0, 1_000] {
            let mut requests = Requests::default();
            requests.remember(of("User:alice", entry(0, 0, 100)));
            // The pauses exceed the longest step when the entries between them are removed.
            for id in 1..=REQUESTS_MAX + 10 {
                requests.remember(of("User:eve", entry(id, id.min(4) as u64 * 50_000, partitions)));
            }
            assert!(requests.get(RequestId::from_u128(0), None).is_some());
            assert!(requests.get(RequestId::from_u128(10), None).is_none());
            assert!(requests.indexes_hold());
        }
    }

    #[test]
    fn users_have_their_own_request_ids() {
        let mut requests = Requests::default();
        let [alice, bob] = ["User:alice", "User:bob"].map(|name| name.parse::<PrincipalName>().unwrap());
        requests.remember(RememberedRequest { principal: Some(alice.clone()), ..entry(1, 0, 0) });
        let id = RequestId::from_u128(1);
        assert!(requests.get(id, Some(&alice)).is_some());
        assert!(requests.get(id, Some(&bob)).is_none());
        assert!(requests.get(id, None).is_none(), "brokers and controllers have other keys");
        requests.remember(entry(2, 0, 0));
        assert!(requests.get(RequestId::from_u128(2), Some(&bob)).is_none());
        assert_eq!(requests.len(), 2);
        assert!(requests.indexes_hold());
    }

    #[test]
    fn oldest_requests_are_removed_if_results_are_too_large() {
        let mut requests = Requests::default();
        (0..6).for_each(|id| drop(requests.remember(entry(id, 0, REQUESTS_PARTITIONS_MAX / 4))));
        assert_eq!(ids(&requests), [2, 3, 4, 5]);
        assert!(requests.indexes_hold());
    }

    #[test]
    fn requests_expire_by_a_clock_that_never_goes_back() {
        let mut requests = Requests::default();
        (0..=15).for_each(|minute| drop(requests.remember(entry(minute, minute as u64 * 60_000, 0))));
        // The clock of the next controller is behind, so the last known time is used.
        requests.remember(entry(16, 5, 0));
        assert_eq!(ids(&requests), Vec::from_iter(0..=16));
        requests.remember(entry(17, REQUESTS_AGE_MS_MAX + 1, 0));
        assert_eq!(ids(&requests), Vec::from_iter(1..=17));
        requests.remember(entry(18, u64::MAX, 0));
        assert_eq!(ids(&requests), Vec::from_iter(2..=18), "a jump counts as one minute");
        requests.remember(entry(19, 0, 0));
        assert_eq!(ids(&requests), Vec::from_iter(2..=19));
        assert!(requests.indexes_hold());
    }
}
