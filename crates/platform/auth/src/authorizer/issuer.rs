//! [`TokenIssuer`]: verifies OIDC tokens with the current keys of their issuer.
//!
//! A task fetches the keys regularly, and also when a token has an unknown key. While the issuer
//! does not respond, the previous keys stay in use.

use std::{sync::Arc, time::Duration};

use common::BackOff;
use futures_util::FutureExt as _;
use settings::services_json::OidcConfig;
use tokio::{
    sync::{Notify, watch},
    time::{Instant, sleep, sleep_until, timeout},
};

use crate::oidc::{KeySet, OidcUser, SignedToken, TokenError, Validator};

/// The time after which the keys are fetched again. Keys that the issuer removes stay valid for up
/// to this time.
const REFRESH_INTERVAL: Duration = Duration::from_secs(600);

/// The minimum time between key requests triggered by unknown keys, since anyone can send a token
/// with an unknown key.
const UNKNOWN_KEY_INTERVAL: Duration = Duration::from_secs(60);

/// The back-off after failed requests.
const BACK_OFF: BackOff = BackOff::new(Duration::from_secs(1), Duration::from_secs(60));

/// The timeout for a key request. It is shorter than the clients' login timeout.
const FETCH_TIMEOUT: Duration = Duration::from_secs(5);

/// Verifies the tokens of one issuer.
#[derive(Debug)]
pub(super) struct TokenIssuer {
    validator: Validator,
    keys: watch::Sender<IssuerKeys>,
    /// Notified when a token has an unknown key.
    unknown_key: Notify,
}

/// The keys, as of the last request.
#[derive(Debug, Clone)]
struct IssuerKeys {
    keys: Arc<KeySet>,
    /// Until this time, unknown keys do not trigger a request.
    next_request: Instant,
}

impl TokenIssuer {
    /// Creates an issuer without keys.
    pub(super) fn new(config: &OidcConfig) -> Self {
        let validator = Validator {
            issuer: config.issuer.clone(),
            audience: config.audience.clone(),
            user_claim: config.user_claim.clone(),
            groups_claim: config.groups_claim.clone(),
        };
        let keys = IssuerKeys { keys: Arc::default(), next_request: Instant::now() };
        Self { validator, keys: watch::Sender::new(keys), unknown_key: Notify::new() }
    }

    /// Verifies a token. If its key is unknown, waits for newer keys.
    ///
    /// # Errors
    /// Returns the reason for a refusal.
    pub(super) async fn verify(&self, token: &str, now_ms: u64) -> Result<OidcUser, TokenError> {
        let token = SignedToken::parse(token)?;
        let mut changes = self.keys.subscribe();
        let known = changes.borrow_and_update().clone();
        let result = self.validator.verify(&known.keys, &token, now_ms);
        if result != Err(TokenError::UnknownKey) || Instant::now() < known.next_request {
            return result;
        }
        self.unknown_key.notify_one();
        // A failed request also ends the wait.
        let _ = timeout(FETCH_TIMEOUT, changes.changed()).await;
        let keys = Arc::clone(&changes.borrow().keys);
        self.validator.verify(&keys, &token, now_ms)
    }

    /// Keeps the keys current. `fetch` requests them from the issuer.
    pub(super) async fn refresh_keys<F>(&self, fetch: impl Fn() -> F)
    where
        F: Future<Output = Result<KeySet, String>>,
    {
        let mut next_request = Instant::now();
        let mut failures = 0;
        loop {
            let fetched = timeout(FETCH_TIMEOUT, fetch()).await;
            let fetched = fetched.unwrap_or_else(|_| Err("the request timed out".to_owned()));
            // These keys are current for all tokens received so far.
            let _ = self.unknown_key.notified().now_or_never();
            failures = if fetched.is_ok() { 0 } else { failures + 1 };
            self.store(fetched, next_request);
            let pause = if failures == 0 { REFRESH_INTERVAL } else { BACK_OFF.pause(failures) };
            tokio::select! {
                () = sleep(pause) => {}
                () = self.unknown_key_after(next_request) => {
                    next_request = Instant::now() + UNKNOWN_KEY_INTERVAL;
                }
            }
        }
    }

    /// Waits until a token with an unknown key has been seen and `time` has passed.
    async fn unknown_key_after(&self, time: Instant) {
        self.unknown_key.notified().await;
        sleep_until(time).await;
    }

    fn store(&self, fetched: Result<KeySet, String>, next_request: Instant) {
        let issuer = &self.validator.issuer;
        if let Err(error) = &fetched {
            tracing::warn!(
                event = "oidc.keys_failed",
                issuer,
                "cannot fetch the keys for OIDC tokens: {error}"
            );
        }
        self.keys.send_modify(|known| {
            known.next_request = next_request;
            if let Ok(keys) = fetched
                && keys != *known.keys
            {
                tracing::info!(
                    event = "oidc.keys",
                    issuer,
                    keys = keys.len(),
                    "fetched new OIDC signing keys"
                );
                known.keys = Arc::new(keys);
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use std::cell::{Cell, RefCell};

    use serde_json::json;

    use super::*;
    use crate::oidc::testing::{SigningKey, key_set};

    const NOW_MS: u64 = 1_000_000;

    fn issuer() -> TokenIssuer {
        TokenIssuer::new(&OidcConfig {
            issuer: "https://issuer".to_owned(),
            audience: "dmq".to_owned(),
            user_claim: "sub".to_owned(),
            groups_claim: "groups".to_owned(),
        })
    }

    fn token(key: &SigningKey) -> String {
        key.sign(&json!({"iss": "https://issuer", "aud": "dmq", "sub": "alice", "exp": 2_000}))
    }

    /// Runs `test` while the keys are refreshed.
    async fn with_refreshes<F: Future<Output = Result<KeySet, String>>>(
        issuer: &TokenIssuer,
        fetch: impl Fn() -> F,
        test: impl Future<Output = ()>,
    ) {
        tokio::select! {
            () = issuer.refresh_keys(fetch) => unreachable!("refreshes never end"),
            () = test => {}
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_unknown_key_causes_one_request_per_minute() {
        let issuer = issuer();
        let requests = Cell::new(0);
        let old = SigningKey::ed25519("old");
        let new = SigningKey::ed25519("new");
        let published = RefCell::new(key_set(&[&old]));
        let fetch = || {
            requests.set(requests.get() + 1);
            let keys = published.borrow().clone();
            async move { Ok(keys) }
        };
        with_refreshes(&issuer, fetch, async {
            assert!(issuer.verify(&token(&old), NOW_MS).await.is_ok());
            assert_eq!(requests.get(), 1);
            *published.borrow_mut() = key_set(&[&new]);
            assert!(issuer.verify(&token(&new), NOW_MS).await.is_ok());
            for _ in 0..10 {
                let removed = issuer.verify(&token(&old), NOW_MS).await;
                assert_eq!((removed, requests.get()), (Err(TokenError::UnknownKey), 2));
            }
            sleep(UNKNOWN_KEY_INTERVAL).await;
            *published.borrow_mut() = key_set(&[&old, &new]);
            assert!(issuer.verify(&token(&old), NOW_MS).await.is_ok());
            assert_eq!(requests.get(), 3);
            sleep(REFRESH_INTERVAL + Duration::from_secs(1)).await;
            assert!(requests.get() >= 4, "the keys are fetched regularly");
        })
        .await;
    }

    #[tokio::test(start_paused = true)]
    async fn the_former_keys_stay_while_the_issuer_is_down() {
        let issuer = issuer();
        let requests = Cell::new(0);
        let key = SigningKey::ed25519("a");
        let fetch = || {
            requests.set(requests.get() + 1);
            let keys = if requests.get() == 1 { Ok(key_set(&[&key])) } else { Err("down".to_owned()) };
            async move { keys }
        };
        with_refreshes(&issuer, fetch, async {
            sleep(REFRESH_INTERVAL + Duration::from_secs(100)).await;
            assert!((7..=9).contains(&requests.get()), "{} requests", requests.get());
            assert!(issuer.verify(&token(&key), NOW_MS).await.is_ok());
            let start = Instant::now();
            let other = issuer.verify(&token(&SigningKey::ed25519("b")), NOW_MS).await;
            assert_eq!(other, Err(TokenError::UnknownKey));
            assert!(start.elapsed() < FETCH_TIMEOUT, "a failed request ends the wait");
        })
        .await;
    }
}
