//! Snapshots of the store, as a stream of records.

use std::{collections::BTreeSet, sync::Arc};

use common::{PrincipalName, Revision, SessionId, pool::Owner};
use serde::{Deserialize, Serialize};

use super::{Key, KeyEntry, KeyValueStore, KvOutcome, Session, requests::RememberedRequest};
use crate::{RequestId, snapshot::SnapshotError};

/// A record of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub enum KvRecord {
    /// The first record.
    Store {
        /// The revision of the last change.
        revision: Revision,
        /// The offset between revisions and Raft indexes, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        skipped_revisions: Option<u64>,
        sessions: usize,
        keys: usize,
        /// The number of remembered requests.
        requests: usize,
        digest: u64,
    },
    /// A session. It comes before its keys.
    Session {
        id: SessionId,
        /// The user who owns the session.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        principal: Option<PrincipalName>,
        /// The party that is charged for the session.
        #[serde(default, skip_serializing_if = "crate::sender::is_cluster")]
        owner: Owner,
        /// The session's time to live, in ms. Each renewal restarts it.
        ttl_ms: u64,
    },
    Key {
        key: Key,
        entry: Arc<KeyEntry>,
    },
    /// A remembered request. The oldest comes first.
    Request {
        /// The idempotency key.
        request_id: RequestId,
        /// The user who owns the idempotency key.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        principal: Option<PrincipalName>,
        /// The party that is charged for the request.
        #[serde(default, skip_serializing_if = "crate::sender::is_cluster")]
        owner: Owner,
        /// When the request was applied, in Unix milliseconds.
        time_ms: u64,
        fingerprint: u64,
        /// The revision of the request's change.
        revision: Revision,
        outcome: KvOutcome,
    },
}

impl KeyValueStore {
    /// The number of records in a snapshot of this store, or 0 if the store has never been used.
    pub fn record_count(&self) -> usize {
        let records = self.session_count() + self.len() + self.request_count();
        if self.revision() == Revision::default() && records == 0 { 0 } else { records + 1 }
    }

    /// Returns the state as records. Call this only if there is at least one record; see
    /// [`record_count`](Self::record_count).
    pub fn records(&self) -> impl Iterator<Item = KvRecord> {
        let header = KvRecord::Store {
            revision: self.revision(),
            skipped_revisions: Some(self.skipped_revisions).filter(|skipped| *skipped > 0),
            sessions: self.session_count(),
            keys: self.len(),
            requests: self.request_count(),
            digest: self.digest(),
        };
        let sessions = self.sessions().map(|(id, session)| KvRecord::Session {
            id,
            principal: session.principal.clone(),
            owner: session.owner.clone(),
            ttl_ms: session.ttl_ms,
        });
        let keys = self.with_prefix("");
        let keys = keys.map(|(key, entry)| KvRecord::Key { key: key.clone(), entry: Arc::clone(entry) });
        let requests = self.requests.iter().map(|request| KvRecord::Request {
            request_id: request.request_id,
            principal: request.principal,
            owner: request.owner,
            time_ms: request.time_ms,
            fingerprint: request.fingerprint,
            revision: request.revision,
            outcome: request.outcome,
        });
        std::iter::once(header).chain(sessions).chain(keys).chain(requests)
    }

    /// Restores the state from its records. An empty input yields an empty store.
    ///
    /// # Errors
    /// Returns errors of the source. Rejects records that are incomplete or damaged.
    pub fn from_records<E>(
        records: impl IntoIterator<Item = Result<KvRecord, E>>,
    ) -> Result<Self, SnapshotError<E>> {
        let mut records = records.into_iter();
        let mut store = Self::default();
        let Some(first) = records.next().transpose().map_err(SnapshotError::Source)? else {
            return Ok(store);
        };
        let KvRecord::Store { revision, skipped_revisions, sessions, keys, requests, digest } = first else {
            return Err(SnapshotError::Misplaced {
                position: 0,
                expected: "the header of the key-value store",
            });
        };
        store.revision = revision;
        store.skipped_revisions = skipped_revisions.unwrap_or(0);
        for (position, record) in (1..).zip(records) {
            store.restore(position, record.map_err(SnapshotError::Source)?)?;
        }
        let counts = [
            ("sessions", sessions, store.session_count()),
            ("keys", keys, store.len()),
            ("requests to the key-value store", requests, store.request_count()),
        ];
        if let Some((what, expected, found)) =
            counts.into_iter().find(|(_, expected, found)| expected != found)
        {
            return Err(SnapshotError::Count { what, expected, found });
        }
        let found = store.digest();
        if found == digest { Ok(store) } else { Err(SnapshotError::Digest { expected: digest, found }) }
    }

    fn restore<E>(&mut self, position: usize, record: KvRecord) -> Result<(), SnapshotError<E>> {
        match record {
            KvRecord::Store { .. } => {
                return Err(SnapshotError::Misplaced {
                    position,
                    expected: "a record other than a second header",
                });
            }
            KvRecord::Session { id, principal, owner, ttl_ms } => {
                self.insert_session(id, Session { principal, owner, ttl_ms, keys: BTreeSet::new() });
            }
            KvRecord::Key { key, entry } => {
                if entry.session.is_some_and(|id| self.session(id).is_none()) {
                    let text = format!("key `{key}` refers to a session that does not exist");
                    return Err(SnapshotError::Invariant(text));
                }
                self.set(&key, Some(entry));
            }
            KvRecord::Request { request_id, principal, owner, time_ms, fingerprint, revision, outcome } => {
                self.requests.remember(RememberedRequest {
                    request_id,
                    principal,
                    owner,
                    time_ms,
                    fingerprint,
                    revision,
                    outcome,
                });
            }
        }
        Ok(())
    }
}
