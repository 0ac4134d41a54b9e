//! Broker sessions, based on heartbeats.
//!
//! Only the current controller tracks them. They are not replicated and restart after a failover.
//! The caller passes the time as a [`Duration`] since any fixed point, on a clock that never
//! decreases.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::{Broker, BrokerEpoch, BrokerId, BrokerStatus};

use crate::State;

/// How many times per session timeout an expired broker is reported, until it is fenced or sends a
/// heartbeat.
const REPEATS_PER_SESSION: u32 = 4;

/// The last heartbeats of brokers and the deadlines of their sessions.
#[derive(Debug)]
pub struct BrokerSessions {
    session_timeout: Duration,
    sessions: BTreeMap<BrokerId, Session>,
    /// The deadline of each broker, the earliest first.
    deadlines: BTreeSet<(Duration, BrokerId)>,
}

#[derive(Debug, Clone, Copy)]
struct Session {
    epoch: BrokerEpoch,
    /// The time of the last heartbeat, or the session's start time if there has been none.
    at: Duration,
    /// The next time at which the broker is reported as expired.
    deadline: Duration,
}

impl BrokerSessions {
    /// Creates an empty instance.
    pub fn new(session_timeout: Duration) -> Self {
        Self { session_timeout, sessions: BTreeMap::new(), deadlines: BTreeSet::new() }
    }

    /// The session timeout. A session ends if no heartbeat arrives within this time.
    pub fn session_timeout(&self) -> Duration {
        self.session_timeout
    }

    /// Starts a full session for each broker that is not OFFLINE. Call this when the node becomes
    /// the controller. Brokers that stopped during the failover are then fenced, and live ones are
    /// not (KAFKA-18138).
    pub fn activate<'a>(&mut self, now: Duration, brokers: impl IntoIterator<Item = &'a Broker>) {
        self.sessions.clear();
        self.deadlines.clear();
        for broker in brokers.into_iter().filter(|broker| is_live(broker)) {
            self.heartbeat(now, broker.broker_id, broker.broker_epoch);
        }
    }

    /// Restarts the session of a broker after a heartbeat or registration. The caller must have
    /// checked the epoch.
    pub fn heartbeat(&mut self, now: Duration, broker: BrokerId, epoch: BrokerEpoch) {
        let deadline = now + self.session_timeout;
        self.set(broker, Session { epoch, at: now, deadline });
    }

    /// The time of the last heartbeat of a broker, under any epoch.
    pub fn last_heartbeat(&self, broker: BrokerId) -> Option<Duration> {
        self.sessions.get(&broker).map(|session| session.at)
    }

    /// Whether the session of a broker has ended or is unknown.
    pub fn has_expired(&self, now: Duration, broker: BrokerId) -> bool {
        self.last_heartbeat(broker).is_none_or(|at| at + self.session_timeout <= now)
    }

    /// Returns the brokers to fence, with the epoch of their sessions.
    ///
    /// First updates the sessions from `state`: new live brokers get a full session, and others are
    /// removed. A broker is returned again a quarter of the session timeout later unless it was
    /// fenced or sent a heartbeat, so that a lost proposal does no harm.
    pub fn expired(&mut self, now: Duration, state: &State) -> Vec<(BrokerId, BrokerEpoch)> {
        self.sync_with_state(now, state);
        let due: Vec<_> = self.deadlines.range(..=(now, BrokerId(i32::MAX))).map(|(_, id)| *id).collect();
        let mut expired = Vec::with_capacity(due.len());
        for broker in due {
            if let Some(session) = self.sessions.get(&broker).copied() {
                expired.push((broker, session.epoch));
                let deadline = now + self.session_timeout / REPEATS_PER_SESSION;
                self.set(broker, Session { deadline, ..session });
            }
        }
        expired.sort_unstable();
        expired
    }

    /// The next time at which a broker expires, unless a heartbeat arrives first.
    pub fn next_deadline(&self) -> Option<Duration> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Updates the sessions to match the live brokers and their current epochs.
    fn sync_with_state(&mut self, now: Duration, state: &State) {
        let is_known = |id: BrokerId, epoch| {
            state.broker(id).is_some_and(|broker| is_live(broker) && broker.broker_epoch <= epoch)
        };
        let gone: Vec<_> = self.sessions.iter().filter(|(id, c)| !is_known(**id, c.epoch)).collect();
        let gone: Vec<_> = gone.into_iter().map(|(id, session)| (*id, session.deadline)).collect();
        for (id, deadline) in gone {
            self.sessions.remove(&id);
            self.deadlines.remove(&(deadline, id));
        }
        for broker in state.brokers().filter(|broker| is_live(broker)) {
            if !self.sessions.contains_key(&broker.broker_id) {
                self.heartbeat(now, broker.broker_id, broker.broker_epoch);
            }
        }
    }

    fn set(&mut self, broker: BrokerId, session: Session) {
        if let Some(before) = self.sessions.insert(broker, session) {
            self.deadlines.remove(&(before.deadline, broker));
        }
        self.deadlines.insert((session.deadline, broker));
    }
}

/// Whether a broker has a session.
fn is_live(broker: &Broker) -> bool {
    broker.status != BrokerStatus::Offline
}

#[cfg(test)]
mod tests;
