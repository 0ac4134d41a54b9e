//! [`LoginAttempts`]: rate-limits password attempts made through the console.
//!
//! The cluster throttles networks with many failed logins. It sees all console users at one
//! address, so without this limit, one attacker could get all of them throttled.

use std::{
    collections::BTreeMap,
    hash::{BuildHasher as _, RandomState},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::{Instant, sleep};

use crate::login::Login;

/// The time charged for each attempt. The cluster itself charges 100 ms.
const COST: Duration = Duration::from_millis(150);

/// The maximum outstanding time charged for attempts. The cluster's own limit is at least 2 s.
const TOTAL_MAX: Duration = Duration::from_secs(2);

/// How long a client that has reached the limit waits before it tries again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// How long an accepted login is exempt from the limit.
const ACCEPTED_TIME: Duration = Duration::from_secs(3600);

/// The maximum number of accepted logins. At the limit, a new one evicts the oldest.
const ACCEPTED_MAX: usize = 1_000;

/// The login attempts of all clients combined.
#[derive(Debug, Default)]
pub(crate) struct LoginAttempts {
    hasher: RandomState,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// When the time charged for all attempts will have elapsed.
    end: Option<Instant>,
    /// Hashes of accepted logins, which do not reveal the passwords, with their expiry times.
    accepted: BTreeMap<u64, Instant>,
}

impl LoginAttempts {
    /// Waits until the cluster may check a login. Previously accepted logins do not wait.
    pub(crate) async fn begin(&self, login: &Login) {
        while !self.try_begin(login) {
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Whether the cluster has recently accepted this login.
    pub(crate) fn is_accepted(&self, login: &Login) -> bool {
        self.lock().accepted.get(&self.hasher.hash_one(login)).is_some_and(|until| *until > Instant::now())
    }

    fn try_begin(&self, login: &Login) -> bool {
        let mut state = self.lock();
        let now = Instant::now();
        let accepted_until = state.accepted.get(&self.hasher.hash_one(login));
        if login.is_anonymous() || accepted_until.is_some_and(|until| *until > now) {
            return true;
        }
        let end = state.end.map_or(now, |end| end.max(now)) + COST;
        let is_admitted = end <= now + TOTAL_MAX;
        if is_admitted {
            state.end = Some(end);
        }
        is_admitted
    }

    /// Records the response from the cluster. A successful attempt does not count.
    pub(crate) fn end(&self, login: &Login, is_accepted: bool) {
        let mut state = self.lock();
        let now = Instant::now();
        let hash = self.hasher.hash_one(login);
        if !is_accepted {
            state.accepted.remove(&hash);
            return;
        }
        if state.accepted.insert(hash, now + ACCEPTED_TIME).is_none() && !login.is_anonymous() {
            state.end = state.end.and_then(|end| end.checked_sub(COST));
        }
        if state.accepted.len() > ACCEPTED_MAX {
            let oldest = state.accepted.iter().min_by_key(|(_, until)| **until).map(|(hash, _)| *hash);
            if let Some(hash) = oldest {
                state.accepted.remove(&hash);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn wrong_passwords_do_not_delay_accepted_logins() {
        let attempts = LoginAttempts::default();
        let login = |password: &str| Login::basic("alice", password).unwrap();
        attempts.begin(&login("pencil")).await;
        attempts.end(&login("pencil"), true);
        let guesses = (0_u32..).take_while(|guess| attempts.try_begin(&login(&guess.to_string())));
        assert_eq!(guesses.count(), 13);
        assert!(attempts.try_begin(&login("pencil")) && attempts.try_begin(&Login::default()));

        tokio::time::advance(COST).await;
        assert!(attempts.try_begin(&login("pen")));
        assert!(!attempts.try_begin(&login("pen")));
        attempts.end(&login("pencil"), false);
        assert!(!attempts.try_begin(&login("pencil")), "the password was changed");
    }

    #[tokio::test(start_paused = true)]
    async fn the_oldest_accepted_login_makes_room_for_a_new_one() {
        let attempts = LoginAttempts::default();
        for number in 0..=ACCEPTED_MAX {
            attempts.end(&Login::basic(&number.to_string(), "pencil").unwrap(), true);
            tokio::time::advance(Duration::from_millis(1)).await;
        }
        let first = attempts.hasher.hash_one(Login::basic("0", "pencil").unwrap());
        let state = attempts.lock();
        assert!(state.accepted.len() == ACCEPTED_MAX && !state.accepted.contains_key(&first));
    }
}
