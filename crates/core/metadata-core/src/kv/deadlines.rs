//! [`Deadlines`]: the expiry times of sessions and of keys with a time to live.
//!
//! Only the current controller tracks them. They are not replicated: a new controller restarts the
//! time to live of each session and key, so that a failover never ends a live session. The caller
//! passes the time as a [`Duration`] since any fixed point, on a clock that never decreases.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::{Revision, SessionId};

use super::{Key, KeyChange, KeyEntry, KeyValueStore, KvCommand};

/// The maximum number of keys that one command deletes. The keys of the last session included can
/// push the total above this limit.
const KEYS_PER_COMMAND_MAX: usize = 1_000;

/// How long to wait before proposing an expiry again, in case the first proposal failed.
const REPEAT_AFTER: Duration = Duration::from_secs(1);

/// A session or a key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Session(SessionId),
    Key(Key),
}

/// The deadlines of all sessions and keys with a limited lifetime.
#[derive(Debug, Default)]
pub struct Deadlines {
    /// The deadline of each subject. For a key, it also records the revision that expires.
    by_subject: BTreeMap<Subject, (Duration, Revision)>,
    by_time: BTreeSet<(Duration, Subject)>,
    /// The sessions whose expiry has been proposed. Such a proposal can take effect at any time.
    ending: BTreeSet<SessionId>,
}

impl Deadlines {
    /// Returns deadlines for all keys, but not for sessions. Each key gets its full time to live.
    pub fn of_keys(now: Duration, store: &KeyValueStore) -> Self {
        let mut deadlines = Self::default();
        deadlines.add_keys(now, store);
        deadlines
    }

    /// Gives each session its full time to live, and replaces the deadlines of keys with `keys`.
    /// Call this when the node becomes the controller.
    pub fn restart(&mut self, now: Duration, store: &KeyValueStore, keys: Self) {
        let ending = std::mem::take(&mut self.ending);
        *self = Self { ending, ..keys };
        self.ending.retain(|id| store.session(*id).is_some());
        self.add_sessions(now, store);
    }

    /// Renews a session. Returns its time to live in ms, or `None` if the session does not exist or
    /// is about to end. After a renewal, the client assumes that its locks hold for that long.
    pub fn renew(&mut self, now: Duration, id: SessionId, store: &KeyValueStore) -> Option<u64> {
        let ttl_ms = store.session(id).filter(|_| !self.ending.contains(&id))?.ttl_ms;
        self.set_session(now, id, ttl_ms);
        Some(ttl_ms)
    }

    /// Updates the deadlines from key changes.
    pub fn record(&mut self, now: Duration, changes: &[KeyChange]) {
        for KeyChange { key, entry, .. } in changes {
            match entry {
                Some(entry) if entry.ttl_ms.is_some() => self.write(now, key, entry),
                _ => self.remove(&Subject::Key(key.clone())),
            }
        }
    }

    /// Adds the sessions that are not tracked yet, and removes those that have ended.
    pub fn add_sessions(&mut self, now: Duration, store: &KeyValueStore) {
        // Sessions are sorted before keys.
        let tracked = self.by_subject.keys().map_while(|subject| match subject {
            Subject::Session(id) => Some(*id),
            Subject::Key(_) => None,
        });
        let ended: Vec<SessionId> = tracked.filter(|id| store.session(*id).is_none()).collect();
        for id in ended {
            self.remove(&Subject::Session(id));
            self.ending.remove(&id);
        }
        for (id, session) in store.sessions() {
            if !self.by_subject.contains_key(&Subject::Session(id)) {
                self.set_session(now, id, session.ttl_ms);
            }
        }
    }

    /// Adds all written keys that are not tracked yet, and removes deleted ones. Use this if the
    /// individual changes are not known.
    pub fn add_keys(&mut self, now: Duration, store: &KeyValueStore) {
        let is_deleted = |subject: &&Subject| match subject {
            Subject::Session(_) => false,
            Subject::Key(key) => store.get(key.as_str()).is_none(),
        };
        let deleted: Vec<Subject> = self.by_subject.keys().filter(is_deleted).cloned().collect();
        for subject in &deleted {
            self.remove(subject);
        }
        for (key, entry) in store.with_prefix("").filter(|(_, entry)| entry.ttl_ms.is_some()) {
            let known = self.by_subject.get(&Subject::Key(key.clone()));
            if known.is_none_or(|(_, revision)| *revision != entry.revision) {
                self.write(now, key, entry);
            }
        }
    }

    pub fn next(&self) -> Option<Duration> {
        self.by_time.first().map(|(deadline, _)| *deadline)
    }

    /// Returns a command that removes expired keys and sessions, or `None` if none have expired.
    /// One command may not cover all of them; see [`next`](Self::next).
    pub fn expire(&mut self, now: Duration, store: &KeyValueStore) -> Option<KvCommand> {
        let mut keys = Vec::new();
        let mut sessions = Vec::new();
        let mut deleted = 0;
        while deleted < KEYS_PER_COMMAND_MAX {
            let due = self.by_time.first().filter(|(deadline, _)| *deadline <= now).cloned();
            let Some((_, subject)) = due else { break };
            let revision = self.by_subject.get(&subject).map_or_else(Revision::default, |(_, it)| *it);
            let is_current = match &subject {
                Subject::Session(id) => store.session(*id).is_some(),
                Subject::Key(key) => store.get(key.as_str()).is_some_and(|entry| entry.revision == revision),
            };
            if !is_current {
                self.remove(&subject);
                if let Subject::Session(id) = &subject {
                    self.ending.remove(id);
                }
                continue;
            }
            match &subject {
                Subject::Session(id) => {
                    deleted += 1 + store.session(*id).map_or(0, |session| session.keys.len());
                    sessions.push(*id);
                    self.ending.insert(*id);
                }
                Subject::Key(key) => {
                    deleted += 1;
                    keys.push((key.clone(), revision));
                }
            }
            self.set(subject, now + REPEAT_AFTER, revision);
        }
        (deleted > 0).then_some(KvCommand::Expire { keys, sessions })
    }

    fn set_session(&mut self, now: Duration, id: SessionId, ttl_ms: u64) {
        self.set(Subject::Session(id), now + Duration::from_millis(ttl_ms), Revision::default());
    }

    fn write(&mut self, now: Duration, key: &Key, entry: &KeyEntry) {
        let ttl = Duration::from_millis(entry.ttl_ms.unwrap_or_default());
        self.set(Subject::Key(key.clone()), now + ttl, entry.revision);
    }

    fn set(&mut self, subject: Subject, deadline: Duration, revision: Revision) {
        self.remove(&subject);
        self.by_time.insert((deadline, subject.clone()));
        self.by_subject.insert(subject, (deadline, revision));
    }

    fn remove(&mut self, subject: &Subject) {
        if let Some((deadline, _)) = self.by_subject.remove(subject) {
            self.by_time.remove(&(deadline, subject.clone()));
        }
    }
}
