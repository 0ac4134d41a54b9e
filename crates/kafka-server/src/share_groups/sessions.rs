//! Share sessions: the partitions that a member of a share group fetches from this broker.
//!
//! A session belongs to one connection. Requests contain only changes to the session's partitions,
//! and both ShareFetch and ShareAcknowledge increment its epoch.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
};

use kafka_wire::ErrorCode;
use runtime::lock::abort_if_poisoned;
use uuid::Uuid;

/// The epochs that a request sends to open a session and to close one.
pub(crate) const OPEN: i32 = 0;
pub(crate) const CLOSE: i32 = -1;

/// The maximum number of partitions in all sessions.
const PARTITIONS_MAX: usize = 500_000;

/// A member of a share group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SessionKey {
    pub(crate) group_id: String,
    pub(crate) member_id: String,
}

/// A topic id and a partition number.
pub(crate) type PartitionKey = (Uuid, i32);

/// A partition of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SessionPartition {
    pub(crate) key: PartitionKey,
    pub(crate) reported: Reported,
}

/// The result last reported for a partition. After `Nothing` or `Error`, the next response
/// always includes the partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reported {
    /// There has been no response yet.
    Nothing,
    /// An error. A repeat of the same error does not end a long poll, so that clients do not repeat
    /// requests in a busy loop.
    Error,
    /// No error.
    Success,
}

#[derive(Debug)]
struct ShareSession {
    /// The epoch that the next request must have.
    epoch: i32,
    /// The connection that opened the session. Closing other connections does not affect the
    /// session.
    connection: u64,
    partitions: BTreeMap<PartitionKey, Reported>,
    /// The number of fetches. It determines which partition comes first in a response, so that they
    /// take turns.
    fetches: usize,
}

/// The sessions of all members.
#[derive(Debug, Default)]
pub(crate) struct ShareSessions {
    sessions: Mutex<BTreeMap<SessionKey, ShareSession>>,
}

impl ShareSessions {
    /// Opens a session. It replaces the member's previous session.
    ///
    /// # Errors
    /// SHARE_SESSION_LIMIT_REACHED: there are already `sessions_max` other sessions.
    pub(crate) fn open(
        &self,
        key: &SessionKey,
        connection: u64,
        sessions_max: usize,
    ) -> Result<(), ErrorCode> {
        let mut sessions = self.lock();
        if !sessions.contains_key(key) && sessions.len() >= sessions_max {
            return Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED);
        }
        let session =
            ShareSession { epoch: next_epoch(OPEN), connection, partitions: BTreeMap::new(), fetches: 0 };
        sessions.insert(key.clone(), session);
        Ok(())
    }

    /// Begins a request in an open session. A session that [`CLOSE`] ends stays open until
    /// [`close`](Self::close).
    ///
    /// # Errors
    /// - SHARE_SESSION_NOT_FOUND: the session does not exist, or belongs to another connection.
    /// - INVALID_SHARE_SESSION_EPOCH: the request does not carry the session's next epoch.
    pub(crate) fn begin(&self, key: &SessionKey, epoch: i32, connection: u64) -> Result<(), ErrorCode> {
        let mut sessions = self.lock();
        let session = sessions.get_mut(key).filter(|session| session.connection == connection);
        let session = session.ok_or(ErrorCode::SHARE_SESSION_NOT_FOUND)?;
        if epoch == CLOSE {
            return Ok(());
        }
        if epoch != session.epoch {
            return Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH);
        }
        session.epoch = next_epoch(epoch);
        Ok(())
    }

    /// Adds and removes partitions. Returns all partitions of the session, in the order in which a
    /// response is filled.
    ///
    /// # Errors
    /// - SHARE_SESSION_NOT_FOUND: the session does not exist.
    /// - SHARE_SESSION_LIMIT_REACHED: the sessions have too many partitions.
    pub(crate) fn update(
        &self,
        key: &SessionKey,
        added: &[PartitionKey],
        removed: &[PartitionKey],
    ) -> Result<Vec<SessionPartition>, ErrorCode> {
        let mut sessions = self.lock();
        if !added.is_empty() {
            let known: usize = sessions.values().map(|session| session.partitions.len()).sum();
            if known.saturating_add(added.len()) > PARTITIONS_MAX {
                return Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED);
            }
        }
        let session = sessions.get_mut(key).ok_or(ErrorCode::SHARE_SESSION_NOT_FOUND)?;
        for partition in added {
            session.partitions.entry(*partition).or_insert(Reported::Nothing);
        }
        for partition in removed {
            session.partitions.remove(partition);
        }
        let mut partitions: Vec<SessionPartition> = session
            .partitions
            .iter()
            .map(|(key, reported)| SessionPartition { key: *key, reported: *reported })
            .collect();
        if !partitions.is_empty() {
            let first = session.fetches % partitions.len();
            partitions.rotate_left(first);
        }
        session.fetches = session.fetches.wrapping_add(1);
        Ok(partitions)
    }

    /// Records what a response reported for a partition.
    pub(crate) fn set_reported(&self, key: &SessionKey, partition: PartitionKey, reported: Reported) {
        if let Some(known) =
            self.lock().get_mut(key).and_then(|session| session.partitions.get_mut(&partition))
        {
            *known = reported;
        }
    }

    /// Ends the session of a connection. The member can open a new one only after `release` has
    /// released its records.
    pub(crate) fn close(&self, key: &SessionKey, connection: u64, release: impl FnOnce()) {
        let mut sessions = self.lock();
        if sessions.get(key).is_some_and(|session| session.connection == connection) {
            release();
            sessions.remove(key);
        }
    }

    /// Returns the sessions of a connection.
    pub(crate) fn of_connection(&self, connection: u64) -> Vec<SessionKey> {
        let sessions = self.lock();
        let own = sessions.iter().filter(|(_, session)| session.connection == connection);
        own.map(|(key, _)| key.clone()).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<SessionKey, ShareSession>> {
        abort_if_poisoned(self.sessions.lock())
    }
}

/// The highest epoch is followed by 1, because 0 opens a session.
fn next_epoch(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(member_id: &str) -> SessionKey {
        SessionKey { group_id: "g".to_owned(), member_id: member_id.to_owned() }
    }

    #[test]
    fn requests_must_have_the_next_epoch() {
        let sessions = ShareSessions::default();
        assert_eq!(sessions.begin(&key("a"), 1, 7), Err(ErrorCode::SHARE_SESSION_NOT_FOUND));
        assert_eq!(sessions.open(&key("a"), 7, 1), Ok(()));
        assert_eq!(sessions.begin(&key("a"), 1, 7), Ok(()));
        assert_eq!(sessions.begin(&key("a"), 1, 7), Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH));
        assert_eq!(sessions.begin(&key("a"), 2, 7), Ok(()));
        assert_eq!(next_epoch(i32::MAX), 1);
    }

    #[test]
    fn only_members_without_a_session_count_towards_the_limit() {
        let sessions = ShareSessions::default();
        assert_eq!(sessions.open(&key("a"), 1, 1), Ok(()));
        assert_eq!(sessions.open(&key("b"), 2, 1), Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED));
        assert_eq!(sessions.open(&key("a"), 3, 1), Ok(()));
        sessions.close(&key("a"), 3, || ());
        assert_eq!(sessions.open(&key("b"), 2, 1), Ok(()));
    }

    /// KAFKA-19950: the end of an old connection closed the new session of the member.
    #[test]
    fn only_its_own_connection_closes_a_session() {
        let sessions = ShareSessions::default();
        sessions.open(&key("a"), 1, 1).unwrap();
        sessions.open(&key("a"), 2, 1).unwrap();
        assert_eq!(sessions.of_connection(1), []);
        sessions.close(&key("a"), 1, || panic!("the records belong to the new session"));
        assert_eq!(sessions.begin(&key("a"), 1, 2), Ok(()));
        let mut is_released = false;
        sessions.close(&key("a"), 2, || is_released = true);
        assert!(is_released);
        assert_eq!(sessions.begin(&key("a"), 2, 2), Err(ErrorCode::SHARE_SESSION_NOT_FOUND));
    }

    #[test]
    fn partitions_take_turns() {
        let sessions = ShareSessions::default();
        sessions.open(&key("a"), 1, 1).unwrap();
        let all: Vec<PartitionKey> = (0..3).map(|partition| (Uuid::nil(), partition)).collect();
        let first = |added: &[PartitionKey], removed: &[PartitionKey]| {
            let partitions = sessions.update(&key("a"), added, removed).unwrap();
            partitions.iter().map(|partition| partition.key.1).collect::<Vec<_>>()
        };
        assert_eq!(first(&all, &[]), [0, 1, 2]);
        assert_eq!(first(&[], &[]), [1, 2, 0]);
        assert_eq!(first(&[], &all[..1]), [1, 2]);
    }
}
