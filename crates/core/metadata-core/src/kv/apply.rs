//! Applying a committed command: decide, change the store, and remember the result for retries.

use std::{collections::BTreeMap, sync::Arc};

use common::{PrincipalName, Revision, SessionId};

use super::{
    JsonText, Key, KeyEntry, KeyValueStore, KvBatch, KvCommand, KvCondition, KvOperation, KvOutcome,
    KvProposal, KvRejection, KvResult, OperationResult, Session,
    command::at_most,
    limits::{BATCH_BYTES_MAX, COUNTER_MAX, KEYS_MAX, SESSION_KEYS_MAX, SESSIONS_MAX, STORE_BYTES_MAX},
    requests::RememberedRequest,
    store::{is_restore_key, share_bytes},
};
use crate::{Sender, sender::FullShare};

/// A change to a key, as reported to watching clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyChange {
    pub revision: Revision,
    pub key: Key,
    /// The entry after the change, or `None` if the key was deleted.
    pub entry: Option<Arc<KeyEntry>>,
}

/// The result of applying one command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppliedKvCommand {
    pub result: KvResult,
    /// The changes, at most one per key.
    pub changes: Vec<KeyChange>,
}

/// The effects of an accepted command.
struct Decision {
    outcome: KvOutcome,
    /// The changed keys. `None`: the key is deleted.
    keys: BTreeMap<Key, Option<Arc<KeyEntry>>>,
    started: Option<(SessionId, Session)>,
    ended: Vec<SessionId>,
    /// The number of revisions to skip.
    skipped: u64,
}

impl Decision {
    fn new(outcome: KvOutcome) -> Self {
        Self { outcome, keys: BTreeMap::new(), started: None, ended: Vec::new(), skipped: 0 }
    }

    fn has_effect(&self) -> bool {
        !self.keys.is_empty() || self.started.is_some() || !self.ended.is_empty() || self.skipped > 0
    }

    /// Whether the request must be remembered. A failed condition and the deletion of a missing key
    /// have no effect, but a delayed duplicate of the request could have one after the response.
    fn must_be_remembered(&self, is_final: bool) -> bool {
        match &self.outcome {
            _ if self.has_effect() => true,
            KvOutcome::Otherwise { .. } if is_final => true,
            KvOutcome::Done { results } | KvOutcome::Otherwise { results, .. } => {
                results.contains(&OperationResult::Deleted(false))
            }
            KvOutcome::SessionStarted { .. } | KvOutcome::Ended | KvOutcome::Forgotten { .. } => false,
        }
    }
}

impl KeyValueStore {
    /// Applies the command at Raft index `index`.
    ///
    /// Repeating a request id that the same user has already used changes nothing, provided that
    /// the first request was remembered. The caller gets the stored result if the command is
    /// identical, and [`KvRejection::IdempotencyKeyReused`] otherwise.
    pub fn apply(&mut self, index: Revision, proposal: &KvProposal) -> AppliedKvCommand {
        let index = self.revision_at(index.0);
        let principal = proposal.principal.as_ref();
        let request = proposal.request_id.map(|id| (id, proposal.kv.fingerprint()));
        if let Some((request_id, fingerprint)) = request
            && let Some(known) = self.requests.get(request_id, principal)
        {
            let result = if known.fingerprint == fingerprint {
                KvResult { result: Ok(known.outcome), revision: known.revision }
            } else {
                let rejection = KvRejection::IdempotencyKeyReused { request_id };
                KvResult { result: Err(rejection), revision: self.revision }
            };
            return AppliedKvCommand { result, changes: Vec::new() };
        }
        let sender = Sender::or_cluster(proposal.sender.as_ref());
        let decision = match self.decide(index, principal, sender, &proposal.kv) {
            Ok(decision) => decision,
            Err(rejection) => {
                let result = KvResult { result: Err(rejection), revision: self.revision };
                return AppliedKvCommand { result, changes: Vec::new() };
            }
        };
        let outcome = decision.outcome.clone();
        let is_remembered = decision.must_be_remembered(proposal.is_final);
        let changes = self.perform(index, decision);
        if let Some((request_id, fingerprint)) = request.filter(|_| is_remembered) {
            self.requests.remember(RememberedRequest {
                request_id,
                principal: proposal.principal.clone(),
                owner: sender.owner.clone(),
                time_ms: proposal.time_ms,
                fingerprint,
                revision: self.revision,
                outcome: outcome.clone(),
            });
        }
        AppliedKvCommand { result: KvResult { result: Ok(outcome), revision: self.revision }, changes }
    }

    fn decide(
        &self,
        index: Revision,
        principal: Option<&PrincipalName>,
        sender: &Sender,
        command: &KvCommand,
    ) -> Result<Decision, KvRejection> {
        command.check()?;
        match command {
            KvCommand::Batch(batch) => self.decide_batch(index, principal, sender, batch),
            KvCommand::StartSession { session, ttl_ms } => {
                let value = self.session_count() + 1;
                if value > SESSIONS_MAX {
                    return Err(full("sessions", value, SESSIONS_MAX));
                }
                let has_room = sender.check_growth(&self.session_shares, 1, SESSIONS_MAX);
                has_room.map_err(|share| share_full(sender, "sessions", &share))?;
                let owner = sender.owner.clone();
                let started =
                    Session { principal: principal.cloned(), owner, ttl_ms: *ttl_ms, keys: [].into() };
                let mut decision = Decision::new(KvOutcome::SessionStarted { session: *session });
                decision.started = self.session(*session).is_none().then_some((*session, started));
                Ok(decision)
            }
            KvCommand::EndSession { session } => {
                self.session_of(*session, principal)?;
                Ok(self.decide_expiry(&[], &[*session]))
            }
            KvCommand::Expire { keys, sessions } => Ok(self.decide_expiry(keys, sessions)),
            KvCommand::RaiseRevision { revision } => {
                let skipped = revision.0.saturating_sub(index.0);
                Ok(Decision { skipped, ..Decision::new(KvOutcome::Done { results: [].into() }) })
            }
        }
    }

    fn decide_batch(
        &self,
        index: Revision,
        principal: Option<&PrincipalName>,
        sender: &Sender,
        batch: &KvBatch,
    ) -> Result<Decision, KvRejection> {
        let failed = batch.conditions.iter().find(|condition| !self.holds(condition));
        let operations = if failed.is_some() { &batch.otherwise } else { &batch.operations };
        let mut draft =
            Draft { store: self, index, principal, sender, keys: BTreeMap::new(), added: BTreeMap::new() };
        let results =
            operations.iter().map(|operation| draft.perform(operation)).collect::<Result<_, _>>()?;
        draft.check_share()?;
        draft.check_size()?;
        let outcome = match failed {
            None => KvOutcome::Done { results },
            Some(KvCondition { key, .. }) => {
                let revision = self.get(key.as_str()).map_or_else(Revision::default, |entry| entry.revision);
                KvOutcome::Otherwise { key: key.clone(), revision, results }
            }
        };
        // Limit the result's size, because another node may have to forward it.
        at_most("bytes of all values that a batch reads", outcome.bytes(), BATCH_BYTES_MAX)?;
        Ok(Decision { keys: draft.keys, ..Decision::new(outcome) })
    }

    fn holds(&self, condition: &KvCondition) -> bool {
        let entry = self.get(condition.key.as_str());
        let revision = entry.map_or_else(Revision::default, |entry| entry.revision);
        condition.revision.is_none_or(|expected| expected == revision)
            && condition.value.as_ref().is_none_or(|value| entry.is_some_and(|entry| entry.value == *value))
    }

    /// Deletes keys that still have the given revision, and sessions with their keys.
    fn decide_expiry(&self, keys: &[(Key, Revision)], sessions: &[SessionId]) -> Decision {
        let mut decision = Decision::new(KvOutcome::Ended);
        let is_current = |(key, revision): &&(Key, Revision)| {
            self.get(key.as_str()).is_some_and(|entry| entry.revision == *revision)
        };
        decision.keys.extend(keys.iter().filter(is_current).map(|(key, _)| (key.clone(), None)));
        for id in sessions {
            if let Some(session) = self.session(*id).filter(|_| !decision.ended.contains(id)) {
                decision.keys.extend(session.keys.iter().map(|key| (key.clone(), None)));
                decision.ended.push(*id);
            }
        }
        decision
    }

    /// Returns a session if it belongs to this user.
    fn session_of(&self, id: SessionId, user: Option<&PrincipalName>) -> Result<&Session, KvRejection> {
        let session = self.session(id).filter(|session| session.principal.as_ref() == user);
        session.ok_or(KvRejection::UnknownSession { session: id })
    }

    fn perform(&mut self, index: Revision, decision: Decision) -> Vec<KeyChange> {
        if decision.has_effect() {
            self.skipped_revisions = self.skipped_revisions.saturating_add(decision.skipped);
            self.revision = Revision(index.0.saturating_add(decision.skipped));
        }
        if let Some((id, session)) = decision.started {
            self.insert_session(id, session);
        }
        let mut changes = Vec::with_capacity(decision.keys.len());
        for (key, entry) in decision.keys {
            self.set(&key, entry.clone());
            changes.push(KeyChange { revision: index, key, entry });
        }
        for id in decision.ended {
            self.remove_session(id);
        }
        changes
    }
}

/// The accumulated effects of a batch's operations so far.
struct Draft<'a> {
    store: &'a KeyValueStore,
    index: Revision,
    principal: Option<&'a PrincipalName>,
    sender: &'a Sender,
    keys: BTreeMap<Key, Option<Arc<KeyEntry>>>,
    /// The number of keys that the batch adds to each session.
    added: BTreeMap<SessionId, usize>,
}

impl Draft<'_> {
    fn get(&self, key: &Key) -> Option<&Arc<KeyEntry>> {
        match self.keys.get(key) {
            Some(changed) => changed.as_ref(),
            None => self.store.get(key.as_str()),
        }
    }

    fn perform(&mut self, operation: &KvOperation) -> Result<OperationResult, KvRejection> {
        match operation {
            KvOperation::Put { key, value, session, ttl_ms } => {
                if let Some(session) = *session {
                    self.add_to_session(key, session)?;
                }
                self.put(key, value.clone(), *session, *ttl_ms);
                Ok(OperationResult::Put)
            }
            KvOperation::Add { key, by } => {
                let entry = self.get(key).cloned();
                let number = entry.as_ref().map_or(Some(0), |entry| entry.value.to_integer());
                let number = number.ok_or_else(|| KvRejection::NotANumber { key: key.clone() })?;
                let sum = number.saturating_add(*by);
                if !(-COUNTER_MAX..=COUNTER_MAX).contains(&sum) {
                    let what = format!("the counter `{key}`");
                    return Err(KvRejection::LimitExceeded { what, value: sum, bound: COUNTER_MAX });
                }
                let (session, ttl_ms) = entry.map_or((None, None), |entry| (entry.session, entry.ttl_ms));
                self.put(key, JsonText::integer(sum), session, ttl_ms);
                Ok(OperationResult::Number(sum))
            }
            KvOperation::Delete { key } => {
                let exists = self.get(key).is_some();
                if exists {
                    self.keys.insert(key.clone(), None);
                }
                Ok(OperationResult::Deleted(exists))
            }
            KvOperation::Get { key } => Ok(OperationResult::Entry(self.get(key).cloned())),
        }
    }

    fn put(&mut self, key: &Key, value: JsonText, session: Option<SessionId>, ttl_ms: Option<u64>) {
        let created_revision = self.get(key).map_or(self.index, |entry| entry.created_revision);
        // A key that does not grow keeps its owner, so that such a write needs no room.
        let kept = self.get(key).filter(|entry| share_bytes(key, &value) <= share_bytes(key, &entry.value));
        let owner = kept.map_or(&self.sender.owner, |entry| &entry.owner).clone();
        let entry = KeyEntry { value, revision: self.index, created_revision, session, ttl_ms, owner };
        self.keys.insert(key.clone(), Some(Arc::new(entry)));
    }

    /// Checks whether `key` can be attached to a session.
    fn add_to_session(&mut self, key: &Key, id: SessionId) -> Result<(), KvRejection> {
        let session = self.store.session_of(id, self.principal)?;
        if self.get(key).is_some_and(|entry| entry.session == Some(id)) {
            return Ok(());
        }
        let added = self.added.entry(id).or_default();
        *added += 1;
        let value = session.keys.len() + *added;
        if value <= SESSION_KEYS_MAX {
            return Ok(());
        }
        let what = format!("keys of session {id}");
        Err(KvRejection::LimitExceeded { what, value: signed(value), bound: signed(SESSION_KEYS_MAX) })
    }

    /// Rejects changes that would grow the sender's share beyond its room.
    fn check_share(&self) -> Result<(), KvRejection> {
        let charged = |key: &Key, entry: Option<&Arc<KeyEntry>>| {
            let own = entry.filter(|entry| entry.owner == self.sender.owner);
            own.map_or(0, |entry| share_bytes(key, &entry.value))
        };
        for of_restores in [false, true] {
            let keys = || self.keys.iter().filter(move |(key, _)| is_restore_key(key) == of_restores);
            let before: usize = keys().map(|(key, _)| charged(key, self.store.get(key.as_str()))).sum();
            let after: usize = keys().map(|(key, entry)| charged(key, entry.as_ref())).sum();
            let shares = self.store.shares(of_restores);
            let growth = after.saturating_sub(before);
            let has_room = self.sender.check_growth(shares, growth, STORE_BYTES_MAX);
            has_room.map_err(|share| share_full(self.sender, "bytes", &share))?;
        }
        Ok(())
    }

    /// Rejects changes that would grow a full store. Shrinking or deleting values is always
    /// allowed.
    fn check_size(&self) -> Result<(), KvRejection> {
        for of_restores in [false, true] {
            let before = self.store.usage(of_restores);
            let mut after = before;
            for (key, entry) in self.keys.iter().filter(|(key, _)| is_restore_key(key) == of_restores) {
                if let Some(entry) = entry {
                    after.add(key, entry);
                }
                if let Some(replaced) = self.store.get(key.as_str()) {
                    after.remove(key, replaced);
                }
            }
            if after.keys > KEYS_MAX.max(before.keys) {
                return Err(full("keys", after.keys, KEYS_MAX));
            }
            if after.bytes > STORE_BYTES_MAX.max(before.bytes) {
                return Err(full("bytes", after.bytes, STORE_BYTES_MAX));
            }
        }
        Ok(())
    }
}

fn full(what: &str, value: usize, bound: usize) -> KvRejection {
    KvRejection::StoreFull { what: what.to_owned(), value: value as u64, bound: bound as u64 }
}

fn share_full(sender: &Sender, what: &str, share: &FullShare) -> KvRejection {
    let owner = sender.owner.clone();
    let what = what.to_owned();
    KvRejection::ShareFull { owner, what, value: share.value as u64, bound: share.bound as u64 }
}

/// Converts a limit or a count to `i64` for an error message.
pub(super) fn signed(number: usize) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}
