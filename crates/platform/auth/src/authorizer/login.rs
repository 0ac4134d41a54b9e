//! Logins with a certificate, a password, an API token or an OIDC token.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use access::{
    ApiToken, PlainLogin, RoleName, SecretBytes, Users,
    scram::{ClientFirst, Exchange, ScramCredential, ScramError, ScramLogin, ScramMechanism},
};
use common::{Principal, PrincipalName};
use http_api::audit::AuditActivity;
use runtime::{TaskKind, Tasks, blocking, budget::Turns, connections::current_client};
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

use super::Authorizer;
use crate::{ClientSession, oidc::OidcUser};

/// The maximum number of concurrent password checks. Each check takes milliseconds of CPU time.
const CHECKS_MAX: usize = 2;

/// The maximum number of remembered passwords.
const REMEMBERED_MAX: usize = 1_000;

/// A successful login.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    principal: Principal,
    /// The roles from an OIDC token.
    roles: Arc<[RoleName]>,
    pub(super) credential: Credential,
}

/// The credential with which a user has logged in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Credential {
    /// A password. The stored key changes whenever the password does.
    Password {
        mechanism: ScramMechanism,
        stored_key: SecretBytes,
    },
    Token(SecretBytes),
    Oidc {
        expires_at_ms: u64,
    },
}

impl Login {
    fn new(principal: Principal, credential: Credential) -> Self {
        Self { principal, roles: Arc::default(), credential }
    }

    pub fn principal(&self) -> &Principal {
        &self.principal
    }

    /// The roles named in the OIDC token. All other roles come from the metadata.
    pub fn roles(&self) -> &Arc<[RoleName]> {
        &self.roles
    }

    /// Whether the cluster stores the credential: a password or an API token.
    pub(crate) fn is_stored(&self) -> bool {
        !matches!(self.credential, Credential::Oidc { .. })
    }

    /// Creates a login from a completed SCRAM exchange.
    pub fn with_scram(mechanism: ScramMechanism, login: ScramLogin) -> Self {
        Self::new(login.principal, Credential::Password { mechanism, stored_key: login.stored_key })
    }
}

/// Checks passwords and caches the valid ones, since HTTP clients send theirs with every request.
#[derive(Debug)]
pub(super) struct PasswordChecks {
    turns: Turns,
    /// A random key, so that the hashes in `valid` are useless outside of this process.
    salt: [Uuid; 2],
    /// Maps a hash of user name and password to the matching credential and its user.
    valid: Mutex<BTreeMap<Vec<u8>, (ScramCredential, Principal)>>,
}

impl Default for PasswordChecks {
    fn default() -> Self {
        let salt = [Uuid::new_v4(), Uuid::new_v4()];
        Self { turns: Turns::new(CHECKS_MAX, CHECKS_MAX), salt, valid: Mutex::default() }
    }
}

impl PasswordChecks {
    fn key(&self, login: &PlainLogin) -> Vec<u8> {
        let user_length = (login.user().len() as u64).to_be_bytes();
        let parts: [&[u8]; 5] = [
            self.salt[0].as_bytes(),
            self.salt[1].as_bytes(),
            &user_length,
            login.user().as_bytes(),
            login.password().as_bytes(),
        ];
        parts.iter().fold(Sha256::new(), |hash, part| hash.chain_update(part)).finalize().to_vec()
    }

    /// Returns the user if the same password was valid before and the credential has not changed.
    fn remembered(&self, key: &[u8], credential: &ScramCredential) -> Option<Principal> {
        let valid = self.valid.lock().unwrap_or_else(PoisonError::into_inner);
        valid.get(key).filter(|(known, _)| known == credential).map(|(_, principal)| principal.clone())
    }

    fn remember(&self, key: Vec<u8>, credential: ScramCredential, principal: Principal) {
        let mut valid = self.valid.lock().unwrap_or_else(PoisonError::into_inner);
        if valid.len() >= REMEMBERED_MAX {
            valid.clear();
        }
        valid.insert(key, (credential, principal));
    }
}

impl Authorizer {
    /// Returns the session, identified as the user named by the client's certificate, if any.
    /// Returns `None` if no rule maps the certificate to a user, in which case the client must be
    /// refused.
    pub fn identify(&self, session: &Arc<ClientSession>) -> Option<Arc<ClientSession>> {
        let Some(identified) = session.with_certificate_name(&self.certificate_names).ok()? else {
            return Some(Arc::clone(session));
        };
        self.record(AuditActivity::Login, &identified, "with a certificate");
        Some(Arc::new(identified))
    }

    /// Verifies a user name with a password or an API token. Returns `None` if the credentials are
    /// invalid. Call [`Authorizer::begin_login`] first.
    pub async fn log_in(&self, login: PlainLogin) -> Option<Login> {
        if let Some(token) = ApiToken::parse(login.password()) {
            let valid = self.log_in_with_token(&token);
            return valid.filter(|valid| valid.principal.name().user() == login.user());
        }
        let users = self.rules().users;
        let key = self.passwords.key(&login);
        let name = PrincipalName::of_user(login.user()).ok();
        let credential = name.as_ref().and_then(|name| password(&users, name)).cloned();
        let remembered = credential.as_ref().and_then(|known| self.passwords.remembered(&key, known));
        let principal = match remembered {
            Some(principal) => principal,
            None => {
                // The blocking task keeps running if the client disconnects, so it must own the
                // turn.
                let turn = self.passwords.turns.take(&current_client().0).await;
                let checked = credential.clone();
                let verified = blocking::run(move || {
                    let _turn = turn;
                    let decoy = users.decoy(ScramMechanism::Sha256, login.user());
                    login.verify(checked.as_ref(), decoy).ok()
                });
                let principal = verified.await?;
                self.passwords.remember(key, credential.clone()?, principal.clone());
                principal
            }
        };
        let ScramCredential { mechanism, secret, .. } = credential?;
        Some(Login::new(principal, Credential::Password { mechanism, stored_key: secret.stored_key }))
    }

    /// Logs in as the owner of an API token, if the token is valid.
    pub fn log_in_with_token(&self, token: &ApiToken) -> Option<Login> {
        let principal = self.rules().users.verify_token(token, self.now_ms())?;
        Some(Login::new(principal, Credential::Token(token.digest())))
    }

    /// Starts the task that fetches the issuer's keys, if OIDC is configured.
    pub fn start(&self, tasks: &Tasks) {
        if let Some((issuer, request)) = self.issuer.clone() {
            tasks.spawn(TaskKind::Background, "oidc.keys", move |_| async move {
                issuer.refresh_keys(|| Box::pin(request.clone().send())).await;
            });
        }
    }

    /// Whether users can log in with OIDC tokens.
    pub fn accepts_oidc(&self) -> bool {
        self.issuer.is_some()
    }

    /// Whether any user can log in with a password or a token.
    pub fn has_logins(&self) -> bool {
        self.accepts_oidc() || !self.rules().users.is_empty()
    }

    /// Logs in as the user named in an OIDC token, if the token is valid.
    pub async fn log_in_with_oidc(&self, token: &str) -> Option<Login> {
        let (issuer, _) = self.issuer.as_ref()?;
        match issuer.verify(token, self.now_ms()).await {
            Ok(OidcUser { principal, roles, expires_at_ms }) => {
                Some(Login { principal, roles: roles.into(), credential: Credential::Oidc { expires_at_ms } })
            }
            Err(error) => {
                tracing::info!(event = "oidc.refused", "an OIDC token was refused: {error}");
                None
            }
        }
    }

    /// Starts a SCRAM exchange. `nonce` must be random.
    ///
    /// # Errors
    /// Returns the error of an invalid message. For an unknown user, the exchange fails only at the
    /// end.
    pub fn start_scram(
        &self,
        mechanism: ScramMechanism,
        message: &[u8],
        nonce: &str,
    ) -> Result<Exchange, ScramError> {
        let first = ClientFirst::parse(message)?;
        let users = self.rules().users;
        let name = PrincipalName::of_user(first.user()).ok();
        let user = name.as_ref().and_then(|name| users.get(name));
        let credential = user.and_then(|user| user.credential(mechanism));
        let decoy = users.decoy(mechanism, first.user());
        Ok(Exchange::start(mechanism, first, credential, decoy, nonce))
    }

    /// Returns the time at which a login's credential expires, if it does.
    pub fn expires_at_ms(&self, login: &Login) -> Option<u64> {
        let digest = match &login.credential {
            Credential::Password { .. } => return None,
            Credential::Oidc { expires_at_ms } => return Some(*expires_at_ms),
            Credential::Token(digest) => digest,
        };
        let users = self.rules().users;
        let mut tokens = users.get(login.principal.name())?.tokens.values();
        tokens.find(|token| token.secret.digest == *digest).map(|token| token.expires_at_ms)
    }

    /// Checks whether a client's credentials still exist. If not, its connection must be closed.
    ///
    /// # Errors
    /// Returns the reason.
    pub fn check_credentials(&self, session: &ClientSession) -> Result<(), &'static str> {
        if !session.has_valid_certificate() {
            return Err("the client's certificate has expired or was revoked");
        }
        match session.login() {
            Some(login) if !self.is_valid(login) => {
                Err("the client's password or token was changed or deleted, or has expired")
            }
            _ => Ok(()),
        }
    }

    /// Whether the credential of a login still exists and has not changed.
    pub fn is_valid(&self, login: &Login) -> bool {
        let users = self.rules().users;
        let name = login.principal.name();
        match &login.credential {
            Credential::Password { mechanism, stored_key } => {
                let known = users.get(name).and_then(|user| user.credential(*mechanism));
                known.is_some_and(|known| known.secret.stored_key == *stored_key)
            }
            Credential::Token(digest) => users.get(name).is_some_and(|user| {
                let now_ms = self.now_ms();
                user.tokens.values().any(|it| it.secret.digest == *digest && now_ms < it.expires_at_ms)
            }),
            Credential::Oidc { expires_at_ms } => self.now_ms() < *expires_at_ms,
        }
    }
}

/// Returns a credential against which a user's password can be checked.
fn password<'a>(users: &'a Users, name: &PrincipalName) -> Option<&'a ScramCredential> {
    let user = users.get(name)?;
    ScramMechanism::VALUES.into_iter().find_map(|mechanism| user.credential(mechanism))
}

#[cfg(test)]
mod tests {
    use std::sync::RwLock;

    use access::{TokenCredential, User, token::TokenKey};
    use settings::services_json::SecurityConfig;

    use super::*;
    use crate::authorizer::AccessRules;

    fn plain(user: &str, password: &str) -> PlainLogin {
        PlainLogin::new(user.to_owned(), password.to_owned())
    }

    #[tokio::test]
    async fn logins_end_with_their_credential() {
        let state = Arc::new(RwLock::new(AccessRules::default()));
        let current = Arc::clone(&state);
        let rules = move || current.read().unwrap().clone();
        let authorizer = Authorizer::new(&SecurityConfig::default(), rules).unwrap();
        let name = PrincipalName::of_user("alice").unwrap();
        let token = ApiToken::new([7; 20]);
        let secret = TokenKey { digest: token.digest() };
        let credential = TokenCredential { expires_at_ms: u64::MAX, secret };
        let password =
            ScramCredential::from_password(ScramMechanism::Sha512, b"pencil", b"0123456789abcdef", 4_096);
        let tokens = [("ci".to_owned(), credential)].into();
        let user = User { credentials: vec![password], tokens, ..User::default() };
        state.write().unwrap().users.set(&name, user.clone());

        for (user, password) in
            [("alice", "pen"), ("bob", "pencil"), ("*", "pencil"), ("bob", token.expose())]
        {
            assert_eq!(authorizer.log_in(plain(user, password)).await, None, "{user}");
        }
        // The second login uses the remembered password.
        let first = authorizer.log_in(plain("alice", "pencil")).await.unwrap();
        assert_eq!(authorizer.log_in(plain("alice", "pencil")).await.as_ref(), Some(&first));
        let with_token = authorizer.log_in(plain("alice", token.expose())).await.unwrap();
        assert_eq!(authorizer.log_in_with_token(&token).as_ref(), Some(&with_token));
        assert!(authorizer.is_valid(&first) && authorizer.is_valid(&with_token));

        // The same password with another salt also counts as new.
        let renewed =
            ScramCredential::from_password(ScramMechanism::Sha512, b"pencil", b"fedcba9876543210", 4_096);
        state.write().unwrap().users.set(&name, User { credentials: vec![renewed], ..user });
        assert!(!authorizer.is_valid(&first) && authorizer.is_valid(&with_token));
        let second = authorizer.log_in(plain("alice", "pencil")).await.unwrap();
        assert!(authorizer.is_valid(&second));

        state.write().unwrap().users.set(&name, User::default());
        assert!(!authorizer.is_valid(&second) && !authorizer.is_valid(&with_token));
        assert_eq!(authorizer.log_in(plain("alice", "pencil")).await, None);
    }
}
