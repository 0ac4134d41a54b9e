//! An incremental fetch session with a leader (KIP-227), used by consumers. A request
//! lists only the partitions whose parameters changed and those to remove; the leader remembers the
//! rest. The response contains only partitions that have changed.

use std::collections::BTreeMap;

use common::{PartitionId, TopicId};
use kafka_wire::{
    ErrorCode,
    messages::{
        FetchRequest,
        fetch::{FetchPartition, ForgottenTopic},
    },
};

/// The first version of Fetch with topic ids, which this session requires.
pub const VERSION_MIN: i16 = 13;

type Key = (TopicId, PartitionId);

/// The client's side of a fetch session; see the [module](self). The first request names all
/// partitions.
#[derive(Debug, Default)]
pub struct FetchSession {
    id: i32,
    epoch: i32,
    /// The fetch parameters that the leader has cached for each partition.
    sent: BTreeMap<Key, FetchPartition>,
}

impl FetchSession {
    /// Turns `request`, which names all partitions, into the next request of this session.
    pub fn apply_to(&mut self, request: &mut FetchRequest) {
        (request.session_id, request.session_epoch) = (self.id, self.epoch);
        let mut sent = BTreeMap::new();
        for topic in &mut request.topics {
            let id = TopicId(topic.topic_id);
            topic.partitions.retain(|partition| {
                let key = (id, PartitionId(partition.partition));
                let is_unchanged = self.sent.remove(&key).is_some_and(|sent| sent == *partition);
                sent.insert(key, partition.clone());
                !is_unchanged
            });
        }
        request.topics.retain(|topic| !topic.partitions.is_empty());
        let mut forgotten: Vec<ForgottenTopic> = Vec::new();
        for (topic_id, partition) in std::mem::replace(&mut self.sent, sent).into_keys() {
            match forgotten.last_mut().filter(|topic| topic.topic_id == topic_id.0) {
                Some(topic) => topic.partitions.push(partition.0),
                None => forgotten.push(ForgottenTopic {
                    topic_id: topic_id.0,
                    partitions: vec![partition.0],
                    ..ForgottenTopic::default()
                }),
            }
        }
        request.forgotten_topics_data = forgotten;
    }

    /// Records the session id of a successful response. 0 means that the leader has no room for
    /// another session.
    pub fn on_response(&mut self, id: i32) {
        if id == 0 {
            *self = Self::default();
            return;
        }
        self.epoch = if id == self.id && self.epoch < i32::MAX { self.epoch + 1 } else { 1 };
        self.id = id;
    }

    /// Whether the next request and its response omit unchanged partitions.
    pub fn is_incremental(&self) -> bool {
        self.epoch > 0
    }

    /// Whether this error means that the leader does not know the session or its state. After
    /// [`on_error`](Self::on_error), the fetch can be retried immediately.
    pub fn is_session_error(code: ErrorCode) -> bool {
        matches!(
            code,
            ErrorCode::FETCH_SESSION_ID_NOT_FOUND
                | ErrorCode::INVALID_FETCH_SESSION_EPOCH
                | ErrorCode::FETCH_SESSION_TOPIC_ID_ERROR
        )
    }

    /// Closes the session after a failure that leaves the leader's state unknown. The next request
    /// names all partitions.
    pub fn restart(&mut self) {
        *self = Self { id: self.id, ..Self::default() };
    }

    /// Closes the session after a request-level error. The next request names all partitions.
    pub fn on_error(&mut self, code: ErrorCode) {
        match code {
            // The leader has already closed the session.
            ErrorCode::FETCH_SESSION_ID_NOT_FOUND => *self = Self::default(),
            _ => self.restart(),
        }
    }
}

#[cfg(test)]
mod tests {
    use kafka_wire::messages::fetch::FetchTopic;
    use uuid::Uuid;

    use super::*;

    /// Session id, session epoch, named partitions and forgotten partitions of a request.
    type RequestParts = (i32, i32, Vec<(u128, i32, i64)>, Vec<(u128, i32)>);

    /// The next request for partitions of topics 1 and 2: `(topic, partition, offset)`.
    fn next_request(session: &mut FetchSession, partitions: &[(u128, i32, i64)]) -> RequestParts {
        let topic = |id: u128| FetchTopic {
            topic_id: Uuid::from_u128(id),
            partitions: partitions
                .iter()
                .filter(|(topic, ..)| *topic == id)
                .map(|&(_, partition, fetch_offset)| FetchPartition {
                    partition,
                    fetch_offset,
                    ..FetchPartition::default()
                })
                .collect(),
            ..FetchTopic::default()
        };
        let mut request = FetchRequest { topics: vec![topic(1), topic(2)], ..FetchRequest::default() };
        session.apply_to(&mut request);
        let named = request.topics.iter().flat_map(|topic| {
            let id = topic.topic_id.as_u128();
            topic.partitions.iter().map(move |named| (id, named.partition, named.fetch_offset))
        });
        let forgotten = request.forgotten_topics_data.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| (topic.topic_id.as_u128(), *partition))
        });
        (request.session_id, request.session_epoch, named.collect(), forgotten.collect())
    }

    #[test]
    fn requests_name_only_changed_partitions() {
        let mut session = FetchSession::default();
        let all = [(1, 0, 10), (1, 1, 20), (2, 0, 30)];
        assert!(!session.is_incremental());
        assert_eq!(next_request(&mut session, &all), (0, 0, all.into(), vec![]));
        session.on_response(77);
        assert!(session.is_incremental());
        assert_eq!(next_request(&mut session, &all), (77, 1, vec![], vec![]));
        session.on_response(77);
        // One partition has a new offset, one is gone, one is new.
        let next = [(1, 0, 11), (2, 0, 30), (2, 5, 0)];
        assert_eq!(next_request(&mut session, &next), (77, 2, vec![(1, 0, 11), (2, 5, 0)], vec![(1, 1)]));
        session.on_response(77);
        assert_eq!(next_request(&mut session, &all), (77, 3, vec![(1, 0, 10), (1, 1, 20)], vec![(2, 5)]));
    }

    #[test]
    fn the_highest_epoch_is_followed_by_1() {
        let mut session = FetchSession { id: 77, epoch: i32::MAX - 1, ..FetchSession::default() };
        for epoch in [i32::MAX, 1, 2] {
            session.on_response(77);
            assert_eq!(next_request(&mut session, &[]), (77, epoch, vec![], vec![]));
        }
    }

    #[test]
    fn after_an_error_all_partitions_are_named_again() {
        let mut session = FetchSession::default();
        let all = [(1, 0, 10)];
        next_request(&mut session, &all);
        session.on_response(77);
        next_request(&mut session, &all);
        session.restart();
        assert!(!session.is_incremental());
        assert_eq!(next_request(&mut session, &all), (77, 0, all.into(), vec![]));
        session.on_response(78);
        assert_eq!(next_request(&mut session, &all), (78, 1, vec![], vec![]));
        session.on_error(ErrorCode::INVALID_FETCH_SESSION_EPOCH);
        assert_eq!(next_request(&mut session, &all), (78, 0, all.into(), vec![]));
        session.on_error(ErrorCode::FETCH_SESSION_ID_NOT_FOUND);
        assert_eq!(next_request(&mut session, &all), (0, 0, all.into(), vec![]));
        // A leader without room for a session.
        session.on_response(0);
        assert_eq!(next_request(&mut session, &all), (0, 0, all.into(), vec![]));
    }
}
