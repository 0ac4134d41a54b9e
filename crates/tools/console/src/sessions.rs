//! Sessions of browsers that have logged in.
//!
//! The session cookie contains only a random id. The password stays in this process's memory until
//! the session ends.

use std::{
    cmp::Reverse,
    collections::BTreeMap,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use common::pool::{Owner, PoolUsage, Shares};
use http_api::{ErrorCode, Problem};
use runtime::memory::MemoryShare;
use tokio::time::Instant;
use uuid::Uuid;

use crate::login::{Login, owner_named};

/// The name of the cookie. Browsers accept the `__Host-` prefix only with `Secure` and without a
/// domain, so that no other site can set it.
const COOKIE: &str = "__Host-dmq-session";

/// The header that the console's own scripts add to state-changing requests. Pages on other sites
/// cannot send it.
const CONSOLE_HEADER: HeaderName = HeaderName::from_static("x-dmq-console");

/// The lifetime of a session.
const SESSION_TIME: Duration = Duration::from_secs(12 * 3600);

/// The memory of a session is rounded up to a multiple of this, in bytes.
const SESSION_BYTES: usize = 4 << 10;

/// All sessions, keyed by id. If their memory is full, a new session evicts the oldest one of the
/// user with the most.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    open: Mutex<BTreeMap<String, Session>>,
    evictions: AtomicU64,
}

/// A browser that has logged in.
#[derive(Debug, Clone)]
pub(crate) struct Session {
    pub(crate) user: String,
    /// The login for forwarded requests.
    pub(crate) login: Login,
    pub(crate) ends_at: Instant,
    pub(crate) owner: Owner,
}

impl Session {
    fn bytes(&self) -> usize {
        (1 + self.user.len() + self.login.bytes()).next_multiple_of(SESSION_BYTES)
    }
}

impl Sessions {
    /// Starts a session. Returns the cookie for the browser.
    pub(crate) fn start(&self, user: String, login: Login) -> HeaderValue {
        // Each UUID has 122 random bits.
        let id = format!("{}{}", Uuid::new_v4().simple(), Uuid::new_v4().simple());
        let mut open = self.open();
        let session =
            Session { owner: owner_named(&user), user, login, ends_at: Instant::now() + SESSION_TIME };
        let mut shares = Shares::default();
        for session in open.values().chain([&session]) {
            shares.charge(&session.owner, session.bytes());
        }
        while shares.used() > MemoryShare::ConsoleSessions.bytes() {
            let first = open.iter().max_by_key(|(_, it)| (shares.held(&it.owner), Reverse(it.ends_at)));
            let Some(id) = first.map(|(id, _)| id.clone()) else { break };
            if let Some(evicted) = open.remove(&id) {
                shares.refund(&evicted.owner, evicted.bytes());
                self.evictions.fetch_add(1, Ordering::Relaxed);
            }
        }
        open.insert(id.clone(), session);
        cookie(&id, SESSION_TIME)
    }

    /// Returns the memory of the sessions. An eviction counts as a refusal.
    pub(crate) fn usage(&self) -> PoolUsage {
        let mut shares = Shares::default();
        for session in self.open().values() {
            shares.charge(&session.owner, session.bytes());
        }
        PoolUsage {
            refusals: self.evictions.load(Ordering::Relaxed),
            ..shares.usage(MemoryShare::ConsoleSessions.bytes())
        }
    }

    /// Returns the session of the browser that sent these headers.
    pub(crate) fn find(&self, headers: &HeaderMap) -> Option<Session> {
        let id = session_id(headers)?;
        self.open().get(id).cloned()
    }

    /// Returns the open sessions, after removing expired ones and their passwords.
    fn open(&self) -> MutexGuard<'_, BTreeMap<String, Session>> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        open.retain(|_, session| session.ends_at > now);
        open
    }

    /// Ends a browser's session. Returns the cookie that replaces the session cookie.
    pub(crate) fn end(&self, headers: &HeaderMap) -> HeaderValue {
        if let Some(id) = session_id(headers) {
            self.open().remove(id);
        }
        cookie("", Duration::ZERO)
    }

    /// Returns the login for a request: the `authorization` header, or the session's login.
    ///
    /// # Errors
    /// Returns `CROSS_SITE` if the request changes something and does not come from the console's
    /// own scripts.
    pub(crate) fn login(&self, method: &Method, headers: &HeaderMap) -> Result<Login, Problem> {
        if let Some(login) = Login::of(headers) {
            return Ok(login);
        }
        let Some(session) = self.find(headers) else { return Ok(Login::default()) };
        if !method.is_safe() && !headers.contains_key(CONSOLE_HEADER) {
            let detail =
                format!("changes that are authenticated by a cookie require the header `{CONSOLE_HEADER}`");
            return Err(Problem::new(ErrorCode::CrossSite, detail).with("header", CONSOLE_HEADER.as_str()));
        }
        Ok(session.login)
    }
}

fn cookie(id: &str, time: Duration) -> HeaderValue {
    let text =
        format!("{COOKIE}={id}; Path=/; Max-Age={}; Secure; HttpOnly; SameSite=Strict", time.as_secs());
    let mut value = HeaderValue::try_from(text).expect("the id has only hexadecimal digits");
    value.set_sensitive(true);
    value
}

fn session_id(headers: &HeaderMap) -> Option<&str> {
    let cookies = headers.get_all(header::COOKIE).iter().filter_map(|cookies| cookies.to_str().ok());
    let mut cookies = cookies.flat_map(|cookies| cookies.split(';'));
    cookies.find_map(|cookie| cookie.trim().strip_prefix(COOKIE)?.strip_prefix('='))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(HeaderName, &HeaderValue)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (name.clone(), (*value).clone())).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_session_has_the_login_of_its_user_until_it_ends() {
        let sessions = Sessions::default();
        let login = Login::basic("alice", "pencil").unwrap();
        let cookie = sessions.start("alice".to_owned(), login.clone());
        let text = cookie.to_str().unwrap().to_owned();
        assert!(text.ends_with("; Path=/; Max-Age=43200; Secure; HttpOnly; SameSite=Strict"), "{text}");
        let sent = HeaderValue::try_from(format!("a=b; {}", text.split(';').next().unwrap())).unwrap();
        let headers = headers(&[(header::COOKIE, &sent)]);
        assert_eq!(sessions.find(&headers).unwrap().user, "alice");
        assert_eq!(sessions.login(&Method::GET, &headers).unwrap(), login);
        assert_eq!(sessions.login(&Method::GET, &HeaderMap::new()).unwrap(), Login::default());

        tokio::time::advance(SESSION_TIME).await;
        assert!(sessions.find(&headers).is_none());
        assert!(sessions.open.lock().unwrap().is_empty(), "the password is removed, too");
    }

    #[tokio::test]
    async fn changes_with_a_cookie_need_the_header_of_the_console() {
        let sessions = Sessions::default();
        let login = Login::basic("alice", "pencil").unwrap();
        let cookie = sessions.start("alice".to_owned(), login.clone());
        let mut sent = headers(&[(header::COOKIE, &cookie)]);
        let refused = sessions.login(&Method::POST, &sent).unwrap_err();
        assert_eq!(refused.code, ErrorCode::CrossSite);
        sent.insert(CONSOLE_HEADER, HeaderValue::from_static("1"));
        assert_eq!(sessions.login(&Method::POST, &sent).unwrap(), login);
        sessions.end(&sent);
        assert!(sessions.find(&sent).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_user_cannot_end_the_sessions_of_others() {
        let sessions = Sessions::default();
        let of_alice = sessions.start("alice".to_owned(), Login::default());
        tokio::time::advance(Duration::from_secs(1)).await;
        let large = Login::basic("mallory", &"x".repeat(40_000)).unwrap();
        for _ in 0..MemoryShare::ConsoleSessions.count(SESSION_BYTES) {
            sessions.start("mallory".to_owned(), large.clone());
        }
        assert!(sessions.find(&headers(&[(header::COOKIE, &of_alice)])).is_some());
        assert!(sessions.open().len() < 100);
    }

    #[tokio::test(start_paused = true)]
    async fn the_oldest_session_makes_room_for_a_new_one() {
        let sessions = Sessions::default();
        let start = |number: usize| sessions.start(number.to_string(), Login::default());
        let first = start(0);
        tokio::time::advance(Duration::from_secs(1)).await;
        let rest: Vec<HeaderValue> =
            (1..=MemoryShare::ConsoleSessions.count(SESSION_BYTES)).map(start).collect();
        assert!(sessions.find(&headers(&[(header::COOKIE, &first)])).is_none());
        assert!(sessions.find(&headers(&[(header::COOKIE, rest.last().unwrap())])).is_some());
    }
}
