//! Share sessions: the partitions that a member of a share group fetches from this broker.
//!
//! A session belongs to one connection. Requests contain only changes to the session's partitions,
//! and both ShareFetch and ShareAcknowledge increment its epoch.
//!
//! If the sessions reach their number or their memory, idle ones end. A user also gets the place of
//! a session of the user with the most.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard},
    time::Duration,
};

use common::{
    PrincipalName,
    pool::{Charge, Owner},
};
use kafka_wire::ErrorCode;
use runtime::lock::abort_if_poisoned;
use sha2::{Digest as _, Sha256};
use tokio::time::Instant;
use uuid::Uuid;

use crate::{ShareReader, memory::SharePool};

/// The epochs that a request sends to open a session and to close one.
pub const OPEN: i32 = 0;
pub const CLOSE: i32 = -1;

/// The maximum number of partitions in a session. Each of its fetches visits all of them.
const PARTITIONS_MAX: usize = 100_000;

/// The memory of a session without its group id and its partitions.
const SESSION_BYTES: usize = 512;

/// The memory of a partition in a session.
const PARTITION_BYTES: usize = 48;

/// After this time without a request, a session can end to make room for others.
const IDLE_TIME: Duration = Duration::from_secs(60);

/// A member of a share group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SessionKey {
    pub group_id: String,
    /// The name under which the member holds records.
    pub holder: share::Owner,
}

impl SessionKey {
    /// Member ids are public, so each user has its own. The hash also bounds their size, and
    /// differs in length from the id of a lease.
    pub fn new(group_id: &str, user: &PrincipalName, member_id: &str) -> Self {
        let user = user.as_str();
        let hash =
            Sha256::new_with_prefix(user.len().to_be_bytes()).chain_update(user).chain_update(member_id);
        Self { group_id: group_id.to_owned(), holder: hex::encode(hash.finalize()).as_str().into() }
    }

    fn session_bytes(&self, partitions: usize) -> usize {
        SESSION_BYTES + self.group_id.len() + partitions * PARTITION_BYTES
    }
}

/// A topic id and a partition number.
pub type PartitionKey = (Uuid, i32);

/// A partition of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SessionPartition {
    pub key: PartitionKey,
    pub reported: Reported,
}

/// The result last reported for a partition. After `Nothing` or `Error`, the next response
/// always includes the partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reported {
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
    /// The time of the latest request.
    used_at: Instant,
    memory: Charge,
}

type Sessions = BTreeMap<SessionKey, ShareSession>;

/// The sessions of all members.
#[derive(Debug)]
pub struct ShareSessions {
    sessions: Mutex<Sessions>,
    pub(crate) memory: SharePool,
}

impl ShareSessions {
    pub(crate) fn new(memory: SharePool) -> Self {
        Self { sessions: Mutex::default(), memory }
    }

    /// Opens a session. It replaces the member's previous session. `release` receives the sessions
    /// that end to make room.
    ///
    /// # Errors
    /// SHARE_SESSION_LIMIT_REACHED: there are already `sessions_max` other sessions, or the reader
    /// has no memory left.
    pub fn open(
        &self,
        reader: &ShareReader,
        key: &SessionKey,
        connection: u64,
        sessions_max: usize,
        release: impl Fn(&SessionKey),
    ) -> Result<(), ErrorCode> {
        let mut sessions = self.lock();
        let is_full = |sessions: &Sessions| !sessions.contains_key(key) && sessions.len() >= sessions_max;
        let bytes = key.session_bytes(0);
        if is_full(&sessions) || self.memory.room(reader) < bytes {
            evict_idle(&mut sessions, &release);
        }
        let memory = self.memory.try_charge(reader, bytes).ok_or(ErrorCode::SHARE_SESSION_LIMIT_REACHED)?;
        if is_full(&sessions) {
            let excess =
                find_excess(&sessions, &reader.owner).ok_or(ErrorCode::SHARE_SESSION_LIMIT_REACHED)?;
            release(&excess);
            sessions.remove(&excess);
        }
        let session = ShareSession {
            epoch: next_epoch(OPEN),
            connection,
            partitions: BTreeMap::new(),
            fetches: 0,
            used_at: Instant::now(),
            memory,
        };
        sessions.insert(key.clone(), session);
        Ok(())
    }

    /// Begins a request in an open session. A session that [`CLOSE`] ends stays open until
    /// [`close`](Self::close).
    ///
    /// # Errors
    /// - SHARE_SESSION_NOT_FOUND: the session does not exist, or belongs to another connection.
    /// - INVALID_SHARE_SESSION_EPOCH: the request does not carry the session's next epoch.
    pub fn begin(&self, key: &SessionKey, epoch: i32, connection: u64) -> Result<(), ErrorCode> {
        let mut sessions = self.lock();
        let session = sessions.get_mut(key).filter(|session| session.connection == connection);
        let session = session.ok_or(ErrorCode::SHARE_SESSION_NOT_FOUND)?;
        if epoch == CLOSE {
            return Ok(());
        }
        if epoch != session.epoch {
            return Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH);
        }
        (session.epoch, session.used_at) = (next_epoch(epoch), Instant::now());
        Ok(())
    }

    /// Adds and removes partitions. Returns all partitions of the session, in the order in which a
    /// response is filled. `release` receives the sessions that end to make room.
    ///
    /// # Errors
    /// - SHARE_SESSION_NOT_FOUND: the session does not exist.
    /// - SHARE_SESSION_LIMIT_REACHED: the partitions do not fit into the session or the share.
    pub fn update(
        &self,
        reader: &ShareReader,
        key: &SessionKey,
        added: &[PartitionKey],
        removed: &[PartitionKey],
        release: impl Fn(&SessionKey),
    ) -> Result<Vec<SessionPartition>, ErrorCode> {
        let mut sessions = self.lock();
        let known = &sessions.get(key).ok_or(ErrorCode::SHARE_SESSION_NOT_FOUND)?.partitions;
        let new = added.iter().filter(|partition| !known.contains_key(partition)).count();
        let count = known.len() + new;
        if new > 0 && self.memory.room(reader) < new * PARTITION_BYTES {
            evict_idle(&mut sessions, &release);
        }
        let session = sessions.get_mut(key).ok_or(ErrorCode::SHARE_SESSION_NOT_FOUND)?;
        let bytes = key.session_bytes(count);
        let max_bytes = self.memory.max_bytes;
        if count > PARTITIONS_MAX || !session.memory.try_resize(reader.class, bytes, max_bytes) {
            return Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED);
        }
        for partition in added {
            session.partitions.entry(*partition).or_insert(Reported::Nothing);
        }
        for partition in removed {
            session.partitions.remove(partition);
        }
        session.memory.resize(key.session_bytes(session.partitions.len()));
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
    pub fn set_reported(&self, key: &SessionKey, partition: PartitionKey, reported: Reported) {
        if let Some(known) =
            self.lock().get_mut(key).and_then(|session| session.partitions.get_mut(&partition))
        {
            *known = reported;
        }
    }

    /// Ends the session of a connection. The member can open a new one only after `release` has
    /// released its records.
    pub fn close(&self, key: &SessionKey, connection: u64, release: impl FnOnce()) {
        let mut sessions = self.lock();
        if sessions.get(key).is_some_and(|session| session.connection == connection) {
            release();
            sessions.remove(key);
        }
    }

    pub(crate) fn of_connection(&self, connection: u64) -> Vec<SessionKey> {
        let sessions = self.lock();
        let own = sessions.iter().filter(|(_, session)| session.connection == connection);
        own.map(|(key, _)| key.clone()).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Sessions> {
        abort_if_poisoned(self.sessions.lock())
    }
}

fn evict_idle(sessions: &mut Sessions, release: &impl Fn(&SessionKey)) {
    let now = Instant::now();
    sessions.retain(|key, session| {
        let is_idle = session.used_at + IDLE_TIME <= now;
        if is_idle {
            release(key);
        }
        !is_idle
    });
}

/// Returns the least recently used session of the owner with the most, unless that owner would then
/// have fewer than `newcomer`.
fn find_excess(sessions: &Sessions, newcomer: &Owner) -> Option<SessionKey> {
    let mut counts: BTreeMap<&Owner, usize> = BTreeMap::new();
    for session in sessions.values() {
        *counts.entry(session.memory.owner()).or_default() += 1;
    }
    let own = counts.get(newcomer).copied().unwrap_or(0);
    let (largest, _) =
        counts.into_iter().max_by_key(|(_, count)| *count).filter(|(_, count)| *count > own + 1)?;
    let of_largest = sessions.iter().filter(|(_, session)| session.memory.owner() == largest);
    of_largest.min_by_key(|(_, session)| session.used_at).map(|(key, _)| key.clone())
}

/// The highest epoch is followed by 1, because 0 opens a session.
fn next_epoch(epoch: i32) -> i32 {
    epoch.checked_add(1).unwrap_or(1)
}

#[cfg(test)]
mod tests {
    use access::WorkOwner;
    use common::pool::Class;

    use super::*;

    const FULL: ErrorCode = ErrorCode::SHARE_SESSION_LIMIT_REACHED;

    fn reader(user: &str) -> ShareReader {
        let principal = PrincipalName::of_user(user).unwrap();
        let address = [10, 0, 0, 1].into();
        let user = WorkOwner { principal, address, roles: Vec::new(), has_stored_login: true };
        ShareReader::new(Some(user), Class::Ordinary)
    }

    fn key_of(user: &str, member_id: &str) -> SessionKey {
        SessionKey::new("g", &PrincipalName::of_user(user).unwrap(), member_id)
    }

    fn key(member_id: &str) -> SessionKey {
        key_of("alice", member_id)
    }

    fn sessions() -> ShareSessions {
        ShareSessions::new(SharePool::new(64_000))
    }

    #[test]
    fn another_user_cannot_take_over_a_session() {
        let sessions = sessions();
        sessions.open(&reader("alice"), &key("a"), 1, 9, |_| ()).unwrap();
        sessions.open(&reader("eve"), &key_of("eve", "a"), 2, 9, |_| ()).unwrap();
        assert_ne!(key("a").holder, key_of("eve", "a").holder);
        assert_eq!(sessions.begin(&key("a"), 1, 1), Ok(()));
    }

    #[test]
    fn a_user_with_all_sessions_makes_room_for_others() {
        let sessions = sessions();
        let open =
            |user, id: usize| sessions.open(&reader(user), &key_of(user, &id.to_string()), 1, 4, |_| ());
        assert_eq!((0..9).filter(|id| open("eve", *id).is_ok()).count(), 4);
        assert_eq!((0..9).filter(|id| open("alice", *id).is_ok()).count(), 2);
        assert_eq!(open("eve", 9), Err(FULL));
    }

    #[tokio::test(start_paused = true)]
    async fn partitions_count_against_the_share_of_their_user_until_the_session_is_idle() {
        let sessions = sessions();
        let fetch = |user, member_id, count| {
            let reader = reader(user);
            let key = key_of(user, member_id);
            let added: Vec<PartitionKey> = (0..count).map(|partition| (Uuid::nil(), partition)).collect();
            sessions.open(&reader, &key, 1, 9, |_| ())?;
            sessions.update(&reader, &key, &added, &[], |_| ()).map(|partitions| partitions.len())
        };
        assert_eq!(fetch("eve", "a", 800), Ok(800));
        assert_eq!(fetch("eve", "b", 800), Err(FULL));
        assert_eq!(fetch("alice", "a", 100), Ok(100));
        tokio::time::advance(IDLE_TIME).await;
        assert_eq!(fetch("eve", "b", 800), Ok(800));
    }

    #[test]
    fn requests_must_have_the_next_epoch() {
        let sessions = sessions();
        assert_eq!(sessions.begin(&key("a"), 1, 7), Err(ErrorCode::SHARE_SESSION_NOT_FOUND));
        assert_eq!(sessions.open(&reader("alice"), &key("a"), 7, 1, |_| ()), Ok(()));
        assert_eq!(sessions.begin(&key("a"), 1, 7), Ok(()));
        assert_eq!(sessions.begin(&key("a"), 1, 7), Err(ErrorCode::INVALID_SHARE_SESSION_EPOCH));
        assert_eq!(sessions.begin(&key("a"), 2, 7), Ok(()));
        assert_eq!(next_epoch(i32::MAX), 1);
    }

    #[test]
    fn only_members_without_a_session_count_towards_the_limit() {
        let sessions = sessions();
        assert_eq!(sessions.open(&reader("alice"), &key("a"), 1, 1, |_| ()), Ok(()));
        assert_eq!(
            sessions.open(&reader("alice"), &key("b"), 2, 1, |_| ()),
            Err(ErrorCode::SHARE_SESSION_LIMIT_REACHED)
        );
        assert_eq!(sessions.open(&reader("alice"), &key("a"), 3, 1, |_| ()), Ok(()));
        sessions.close(&key("a"), 3, || ());
        assert_eq!(sessions.open(&reader("alice"), &key("b"), 2, 1, |_| ()), Ok(()));
    }

    /// KAFKA-19950: the end of an old connection closed the new session of the member.
    #[test]
    fn only_its_own_connection_closes_a_session() {
        let sessions = sessions();
        sessions.open(&reader("alice"), &key("a"), 1, 1, |_| ()).unwrap();
        sessions.open(&reader("alice"), &key("a"), 2, 1, |_| ()).unwrap();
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
        let sessions = sessions();
        sessions.open(&reader("alice"), &key("a"), 1, 1, |_| ()).unwrap();
        let all: Vec<PartitionKey> = (0..3).map(|partition| (Uuid::nil(), partition)).collect();
        let first = |added: &[PartitionKey], removed: &[PartitionKey]| {
            let partitions = sessions.update(&reader("alice"), &key("a"), added, removed, |_| ()).unwrap();
            partitions.iter().map(|partition| partition.key.1).collect::<Vec<_>>()
        };
        assert_eq!(first(&all, &[]), [0, 1, 2]);
        assert_eq!(first(&[], &[]), [1, 2, 0]);
        assert_eq!(first(&[], &all[..1]), [1, 2]);
    }
}
