//! Limits login attempts, to slow down password guessing.
//!
//! A failed attempt counts from the start of its check until its response is sent, even if the
//! client disconnects. A successful login does not count. Further attempts wait, so one network can
//! try at most ten passwords per second for a user.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use common::{PrincipalName, client_network};
use tokio::time::{Instant, sleep, sleep_until};

use super::Authorizer;
use crate::ClientSession;

/// A rate limit for login attempts.
struct Limit {
    /// The time charged for each attempt.
    cost: Duration,
    /// The maximum total time that can be charged for unfinished attempts.
    total_max: Duration,
}

/// The limit for attempts from one network to log in as one user.
const USER: Limit = Limit { cost: Duration::from_millis(100), total_max: Duration::from_secs(10) };

/// The limit for all attempts from one network. It is more generous, so that a client with an
/// outdated password does not delay other users at the same address.
const NETWORK: Limit = Limit { cost: Duration::from_millis(10), total_max: Duration::from_secs(2) };

/// How long an attempt that has hit a limit waits before checking again.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The maximum number of remembered networks and users.
const KEYS_MAX: usize = 10_000;

/// A network, and the user that it tries to log in as. `None` means all users.
type Key = (IpAddr, Option<PrincipalName>);

/// For each key, the time at which all attempts charged to it will have ended.
#[derive(Debug, Default)]
pub(super) struct LoginAttempts(Mutex<BTreeMap<Key, Instant>>);

/// An attempt to log in.
#[derive(Debug)]
pub struct LoginAttempt {
    charges: Vec<Charge>,
    /// When to respond if the login fails. It does not depend on the duration of the check, which
    /// could reveal whether the user exists.
    response_at: Instant,
}

/// The time that is charged for an attempt.
#[derive(Debug)]
struct Charge {
    key: Key,
    cost: Duration,
    end: Instant,
}

impl LoginAttempts {
    /// Begins an attempt. Returns `None` if there are too many.
    fn begin(&self, address: IpAddr, user: Option<&PrincipalName>) -> Option<LoginAttempt> {
        let now = Instant::now();
        let mut ends = self.lock();
        if ends.len() >= KEYS_MAX {
            ends.retain(|_, end| *end > now);
        }
        if ends.len() >= KEYS_MAX {
            return Some(LoginAttempt { charges: Vec::new(), response_at: now + USER.total_max });
        }
        let network = client_network(address);
        let for_user = user.map(|user| ((network, Some(user.clone())), USER));
        let mut charges = Vec::new();
        for (key, Limit { cost, total_max }) in for_user.into_iter().chain([((network, None), NETWORK)]) {
            let end = ends.get(&key).map_or(now, |end| now.max(*end)) + cost;
            if end > now + total_max {
                return None;
            }
            charges.push(Charge { key, cost, end });
        }
        ends.extend(charges.iter().map(|charge| (charge.key.clone(), charge.end)));
        let response_at = charges.iter().map(|charge| charge.end).fold(now + USER.cost, Instant::max);
        Some(LoginAttempt { charges, response_at })
    }

    /// Ends a successful attempt, which no longer counts.
    fn end(&self, attempt: &LoginAttempt) {
        let now = Instant::now();
        let mut ends = self.lock();
        for charge in attempt.charges.iter().filter(|charge| charge.end > now) {
            let end = ends.get(&charge.key).and_then(|end| end.checked_sub(charge.cost));
            match end.filter(|end| *end > now) {
                Some(end) => ends.insert(charge.key.clone(), end),
                None => ends.remove(&charge.key),
            };
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<Key, Instant>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Authorizer {
    /// Waits until the client may try to log in as `user`. Call this before each credential check,
    /// and call [`Authorizer::end_login`] or [`Authorizer::delay_failed_login`] afterwards.
    pub async fn begin_login(&self, session: &ClientSession, user: Option<&str>) -> LoginAttempt {
        let user = user.and_then(|user| PrincipalName::of_user(user).ok());
        loop {
            match self.login_attempts.begin(session.address(), user.as_ref()) {
                Some(attempt) => return attempt,
                None => sleep(RETRY_INTERVAL).await,
            }
        }
    }

    /// Ends an attempt that was successful.
    pub fn end_login(&self, attempt: &LoginAttempt) {
        self.login_attempts.end(attempt);
    }

    /// Records a failed login as `user` and waits until the failure may be reported to the client.
    pub async fn delay_failed_login(
        &self,
        session: &ClientSession,
        user: Option<&str>,
        attempt: &LoginAttempt,
    ) {
        let listener = session.listener();
        self.record_failed_login(session, user);
        tracing::info!(event = "access.login_failed", peer = %session.peer(), %listener, "a login was refused");
        sleep_until(attempt.response_at).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn begin(attempts: &LoginAttempts, address: &str, user: &str) -> Option<LoginAttempt> {
        attempts.begin(address.parse().unwrap(), Some(&PrincipalName::of_user(user).unwrap()))
    }

    #[tokio::test(start_paused = true)]
    async fn each_failure_delays_the_next_response() {
        let attempts = LoginAttempts::default();
        let start = Instant::now();
        let delay = |address, user| begin(&attempts, address, user).unwrap().response_at - start;
        let cost = USER.cost;
        assert_eq!([delay("10.0.0.1", "alice"), delay("10.0.0.1", "alice")], [cost, 2 * cost]);
        assert_eq!([delay("10.0.0.1", "bob"), delay("10.0.0.2", "alice")], [cost, cost]);
        // Both addresses belong to one network.
        assert_eq!([delay("2001:db8::1", "alice"), delay("2001:db8::2", "alice")], [cost, 2 * cost]);
    }

    #[tokio::test(start_paused = true)]
    async fn attempts_count_until_the_response_or_a_valid_login() {
        let attempts = LoginAttempts::default();
        // The clients disconnect, which does not end their attempts.
        for _ in 0..99 {
            assert!(begin(&attempts, "10.0.0.1", "alice").is_some());
        }
        let last = begin(&attempts, "10.0.0.1", "alice").unwrap();
        assert!(begin(&attempts, "10.0.0.1", "alice").is_none());
        assert!(begin(&attempts, "10.0.0.1", "bob").is_some());
        assert!(begin(&attempts, "10.0.0.2", "alice").is_some());
        attempts.end(&last);
        assert!(begin(&attempts, "10.0.0.1", "alice").is_some());
        assert!(begin(&attempts, "10.0.0.1", "alice").is_none());
        tokio::time::advance(USER.cost).await;
        assert!(begin(&attempts, "10.0.0.1", "alice").is_some());
        assert!(begin(&attempts, "10.0.0.1", "alice").is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_network_cannot_try_many_users_at_once() {
        let attempts = LoginAttempts::default();
        let begun = (0..1_000).filter(|user| begin(&attempts, "10.0.0.1", &user.to_string()).is_some());
        assert_eq!(begun.count(), 200);
        assert!(begin(&attempts, "10.0.0.2", "alice").is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn valid_logins_leave_nothing() {
        let attempts = LoginAttempts::default();
        for _ in 0..1_000 {
            attempts.end(&begin(&attempts, "10.0.0.1", "alice").unwrap());
        }
        assert!(attempts.lock().is_empty());
    }
}
