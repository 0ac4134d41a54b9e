//! [`KeyValueStore`]: the replicated state of the store.

use std::{collections::BTreeSet, sync::Arc};

use common::{
    CowMap, PrincipalName, Revision, SessionId,
    pool::{Owner, PoolUsage, Shares},
};
use serde::{Deserialize, Serialize};

use super::{
    JsonText, Key,
    limits::{KEY_SHARE_BYTES_MIN, RESTORE_KEYS, SESSION_BYTES, SESSIONS_MAX, STORE_BYTES_MAX},
    requests::Requests,
};
use crate::{RequestId, digest::Digest};

/// A key with its value, as the store keeps it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct KeyEntry {
    pub value: JsonText,
    /// The revision of the last write.
    pub revision: Revision,
    pub created_revision: Revision,
    /// The session that owns the key. The key is deleted when the session ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub session: Option<SessionId>,
    /// The key's time to live, in ms, counted from its last write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ttl_ms: Option<u64>,
    /// The party that is charged for the key: the last one that created or enlarged it.
    #[serde(default, skip_serializing_if = "crate::sender::is_cluster")]
    pub owner: Owner,
}

/// A session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Session {
    /// The user to whom the session belongs.
    pub principal: Option<PrincipalName>,
    /// The party that is charged for the session.
    pub owner: Owner,
    /// The session's time to live, in ms. Each renewal restarts it.
    pub ttl_ms: u64,
    /// The keys that are deleted with the session.
    pub(super) keys: BTreeSet<Key>,
}

/// The replicated state. Cloning it is cheap: clones share their data until one of them changes.
#[derive(Debug, Clone, Default)]
pub struct KeyValueStore {
    pub(super) revision: Revision,
    /// The offset between revisions and Raft indexes.
    pub(super) skipped_revisions: u64,
    entries: CowMap<Key, Arc<KeyEntry>>,
    /// The total length of all keys and values, in bytes.
    bytes: usize,
    /// The part of the store that has the prefix [`RESTORE_KEYS`].
    restores: StoreUsage,
    /// The owners of all keys without that prefix, in bytes.
    shares: Shares,
    /// The owners of the keys with that prefix, in bytes.
    restore_shares: Shares,
    sessions: CowMap<SessionId, Session>,
    /// The number of sessions of each owner.
    pub(super) session_shares: Shares,
    /// A counter of session starts and ends. It can differ between nodes after a restart; only the
    /// fact that it changed matters.
    session_changes: u64,
    pub(super) requests: Requests,
    /// The sum of the digests of all entries and sessions.
    digest: u64,
}

impl KeyValueStore {
    /// The revision of the last change, or 0 if the store has never changed.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// Returns the revision of a change at a Raft index. The two are equal unless the store was
    /// restored from a backup.
    pub fn revision_at(&self, index: u64) -> Revision {
        Revision(index.saturating_add(self.skipped_revisions))
    }

    /// Rebases the store onto a new Raft log whose first index is `revision`. Clients that know
    /// only lower revisions must read all keys again.
    pub fn raise_revision(&mut self, revision: Revision) {
        self.revision = self.revision.max(revision);
        self.skipped_revisions = self.revision.0 - revision.0;
    }

    /// Changes the value of an existing key without a command. Use it only on a store that is then
    /// [rebased](Self::raise_revision), because clients are not notified.
    pub fn replace_value(&mut self, key: &Key, value: JsonText) {
        if let Some(entry) = self.get(key.as_str()) {
            let entry = KeyEntry { value, ..KeyEntry::clone(entry) };
            self.set(key, Some(Arc::new(entry)));
        }
    }

    pub fn get(&self, key: &str) -> Option<&Arc<KeyEntry>> {
        self.entries.get(key)
    }

    /// All entries whose keys begin with `prefix`, in key order.
    pub fn with_prefix<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a Key, &'a Arc<KeyEntry>)> {
        self.after("", prefix)
    }

    /// Like [`with_prefix`](Self::with_prefix), but returns only keys that sort after `after`.
    pub fn after<'a>(
        &'a self,
        after: &'a str,
        prefix: &'a str,
    ) -> impl Iterator<Item = (&'a Key, &'a Arc<KeyEntry>)> {
        let entries = self.entries.range_from(after.max(prefix));
        entries
            .skip_while(move |(key, _)| key.as_str() <= after)
            .take_while(move |(key, _)| key.as_str().starts_with(prefix))
    }

    /// The number of keys.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether the store has no keys.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// The total length of all keys and values, in bytes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the space that the keys of restores use, or that all other keys use.
    pub(super) fn usage(&self, of_restores: bool) -> StoreUsage {
        if of_restores {
            return self.restores;
        }
        StoreUsage { keys: self.len() - self.restores.keys, bytes: self.bytes - self.restores.bytes }
    }

    /// Returns the owners' shares of the keys of restores, or of all other keys.
    pub(super) fn shares(&self, of_restores: bool) -> &Shares {
        if of_restores { &self.restore_shares } else { &self.shares }
    }

    fn shares_mut(&mut self, key: &Key) -> &mut Shares {
        if is_restore_key(key) { &mut self.restore_shares } else { &mut self.shares }
    }

    /// Returns the memory of the keys, except for those of restores.
    pub fn key_usage(&self) -> PoolUsage {
        self.shares.usage(STORE_BYTES_MAX)
    }

    pub fn session_usage(&self) -> PoolUsage {
        let usage = self.session_shares.usage(SESSIONS_MAX);
        PoolUsage {
            bytes: usage.bytes * SESSION_BYTES,
            max_bytes: usage.max_bytes * SESSION_BYTES,
            largest_share_bytes: usage.largest_share_bytes * SESSION_BYTES,
            ..usage
        }
    }

    /// Returns the memory of the remembered idempotency keys.
    pub fn request_usage(&self) -> PoolUsage {
        self.requests.usage()
    }

    /// Returns the memory of the large results of remembered requests.
    pub fn result_usage(&self) -> PoolUsage {
        self.requests.result_usage()
    }

    pub fn session(&self, id: SessionId) -> Option<&Session> {
        self.sessions.get(&id)
    }

    pub fn sessions(&self) -> impl Iterator<Item = (SessionId, &Session)> {
        self.sessions.iter().map(|(id, session)| (*id, session))
    }

    pub fn session_count(&self) -> usize {
        self.sessions.len()
    }

    /// A number that changes whenever a session starts or ends.
    pub fn session_changes(&self) -> u64 {
        self.session_changes
    }

    /// Whether this user's request has already changed the store. If so, a retry returns the stored
    /// result.
    pub fn has_applied(&self, id: RequestId, principal: Option<&PrincipalName>) -> bool {
        self.requests.get(id, principal).is_some()
    }

    /// The number of remembered requests.
    pub fn request_count(&self) -> usize {
        self.requests.len()
    }

    /// A hash of the state. It is 0 for a store that was never used, and nodes with equal states
    /// have the same digest.
    pub fn digest(&self) -> u64 {
        self.digest.wrapping_add(self.requests.digest()).wrapping_add(self.skipped_revisions)
    }

    /// Replaces or removes an entry, and updates the keys of its session. Returns the old entry.
    pub(super) fn set(&mut self, key: &Key, entry: Option<Arc<KeyEntry>>) -> Option<Arc<KeyEntry>> {
        if let Some(entry) = &entry {
            self.shares_mut(key).charge(&entry.owner, share_bytes(key, &entry.value));
            self.bytes += size(key, entry);
            if is_restore_key(key) {
                self.restores.add(key, entry);
            }
            self.digest = self.digest.wrapping_add(entry_digest(key, entry));
        }
        let session = entry.as_ref().and_then(|entry| entry.session);
        let before = match entry {
            Some(entry) => self.entries.insert(key.clone(), entry),
            None => self.entries.remove(key.as_str()),
        };
        if let Some(before) = &before {
            self.shares_mut(key).refund(&before.owner, share_bytes(key, &before.value));
            self.bytes -= size(key, before);
            if is_restore_key(key) {
                self.restores.remove(key, before);
            }
            self.digest = self.digest.wrapping_sub(entry_digest(key, before));
        }
        let session_before = before.as_ref().and_then(|before| before.session);
        if session != session_before {
            if let Some(session) = session_before.and_then(|id| self.sessions.get_mut(&id)) {
                session.keys.remove(key);
            }
            if let Some(session) = session.and_then(|id| self.sessions.get_mut(&id)) {
                session.keys.insert(key.clone());
            }
        }
        before
    }

    pub(super) fn insert_session(&mut self, id: SessionId, session: Session) {
        self.session_changes += 1;
        self.digest = self.digest.wrapping_add(session_digest(id, &session));
        self.session_shares.charge(&session.owner, 1);
        if let Some(before) = self.sessions.insert(id, session) {
            self.session_shares.refund(&before.owner, 1);
            self.digest = self.digest.wrapping_sub(session_digest(id, &before));
        }
    }

    pub(super) fn remove_session(&mut self, id: SessionId) -> Option<Session> {
        let session = self.sessions.remove(&id)?;
        self.session_shares.refund(&session.owner, 1);
        self.session_changes += 1;
        self.digest = self.digest.wrapping_sub(session_digest(id, &session));
        Some(session)
    }

    /// Checks that the derived values match the entries.
    ///
    /// # Errors
    /// Returns the first violated invariant.
    pub fn check_invariants(&self) -> Result<(), String> {
        let mut rebuilt = Self::default();
        for (id, session) in self.sessions() {
            rebuilt.insert_session(id, Session { keys: BTreeSet::new(), ..session.clone() });
        }
        for (key, entry) in self.entries.iter() {
            if let Some(id) = entry.session.filter(|id| self.session(*id).is_none()) {
                return Err(format!("key `{key}` refers to session {id}, which does not exist"));
            }
            if entry.revision > self.revision || entry.created_revision > entry.revision {
                return Err(format!("key `{key}` has an invalid revision: {entry:?}"));
            }
            rebuilt.set(key, Some(Arc::clone(entry)));
        }
        if (rebuilt.bytes, rebuilt.digest) != (self.bytes, self.digest) {
            return Err("the size or the digest of the store does not match its entries".to_owned());
        }
        if [&rebuilt.shares, &rebuilt.restore_shares, &rebuilt.session_shares]
            != [&self.shares, &self.restore_shares, &self.session_shares]
        {
            return Err("the shares do not match the owners of the keys and sessions".to_owned());
        }
        if rebuilt.sessions != self.sessions {
            return Err("the keys of a session do not match the entries".to_owned());
        }
        if self.requests.indexes_hold() { Ok(()) } else { Err("the requests are inconsistent".to_owned()) }
    }
}

/// The number and the total size of some entries.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct StoreUsage {
    pub(super) keys: usize,
    pub(super) bytes: usize,
}

impl StoreUsage {
    pub(super) fn add(&mut self, key: &Key, entry: &KeyEntry) {
        self.keys += 1;
        self.bytes += size(key, entry);
    }

    pub(super) fn remove(&mut self, key: &Key, entry: &KeyEntry) {
        self.keys -= 1;
        self.bytes -= size(key, entry);
    }
}

pub(super) fn is_restore_key(key: &Key) -> bool {
    key.as_str().starts_with(RESTORE_KEYS)
}

/// The number of bytes that an entry counts towards the store's size limit.
pub(super) fn size(key: &Key, entry: &KeyEntry) -> usize {
    key.as_str().len() + entry.value.get().len()
}

/// The number of bytes that a key counts in its owner's share.
pub(super) fn share_bytes(key: &Key, value: &JsonText) -> usize {
    (key.as_str().len() + value.get().len()).max(KEY_SHARE_BYTES_MIN)
}

fn entry_digest(key: &Key, entry: &KeyEntry) -> u64 {
    let (upper, lower) = entry.session.map_or((0, 0), |session| session.0.as_u64_pair());
    Digest::new(21)
        .bytes(key.as_str().as_bytes())
        .bytes(entry.value.get().as_bytes())
        .word(entry.revision.0)
        .word(entry.created_revision.0)
        .word(upper)
        .word(lower)
        .word(entry.ttl_ms.unwrap_or(0))
        .owner(&entry.owner)
        .finish()
}

/// The hash of a session, excluding its keys, which are derived from the entries.
fn session_digest(id: SessionId, session: &Session) -> u64 {
    let (upper, lower) = id.0.as_u64_pair();
    let principal = session.principal.as_ref().map_or("", PrincipalName::as_str);
    Digest::new(22)
        .word(upper)
        .word(lower)
        .word(session.ttl_ms)
        .bytes(principal.as_bytes())
        .owner(&session.owner)
        .finish()
}
