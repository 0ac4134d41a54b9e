//! Users with their passwords and API tokens.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::{CowMap, Principal, PrincipalName};
use serde::{Deserialize, Serialize};

use crate::{
    digest::digest,
    role::RoleName,
    scram::{Decoy, ScramCredential, ScramKeys, ScramMechanism},
    secret::{self, SecretBytes},
    token::{ApiToken, TokenCredential, TokenKey},
};

/// The credentials and the roles of a user. Users that have neither are not stored, but ACLs can
/// name them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct User {
    /// The passwords: at most one for each mechanism, sorted by mechanism.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub credentials: Vec<ScramCredential>,
    /// The API tokens by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tokens: BTreeMap<String, TokenCredential>,
    /// The roles. Users who log in with a certificate or an OIDC token can have them, too.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub roles: BTreeSet<RoleName>,
}

impl User {
    /// The password for a mechanism.
    pub fn credential(&self, mechanism: ScramMechanism) -> Option<&ScramCredential> {
        self.credentials.iter().find(|credential| credential.mechanism == mechanism)
    }

    /// Replaces the password for one mechanism, or removes it.
    pub fn set_credential(&mut self, mechanism: ScramMechanism, credential: Option<ScramCredential>) {
        self.credentials.retain(|other| other.mechanism != mechanism);
        self.credentials.extend(credential);
        self.credentials.sort_by_key(|credential| credential.mechanism);
    }

    /// Returns a copy without secrets, for output. The copy cannot verify logins.
    #[must_use]
    pub fn without_secrets(&self) -> Self {
        let mut copy = self.clone();
        copy.credentials.iter_mut().for_each(|credential| credential.secret = ScramKeys::default());
        copy.tokens.values_mut().for_each(|token| token.secret = TokenKey::default());
        copy
    }

    fn lacks_secrets(&self) -> bool {
        let is_complete = self.credentials.iter().all(ScramCredential::is_complete)
            && self.tokens.values().all(TokenCredential::is_complete);
        !is_complete
    }

    /// Whether the user has neither credentials nor roles, and therefore does not exist.
    pub fn is_empty(&self) -> bool {
        self.credentials.is_empty() && self.tokens.is_empty() && self.roles.is_empty()
    }
}

/// The secret from which salts for unknown users are derived. See [`Decoy`].
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct DecoyKey {
    /// 256 random bits.
    #[serde(with = "secret::stored")]
    pub key: SecretBytes,
}

impl DecoyKey {
    /// Whether the secret is missing.
    pub fn is_empty(&self) -> bool {
        self.key.expose().is_empty()
    }
}

/// The users of a cluster. Clones share their data until one of them changes.
#[derive(Debug, Clone, Default)]
pub struct Users {
    by_name: CowMap<PrincipalName, Arc<User>>,
    /// The owner of each token, keyed by the token's digest.
    token_owners: CowMap<Vec<u8>, PrincipalName>,
    decoy_key: DecoyKey,
    with_password: usize,
    /// The number of users whose secrets were removed.
    redacted: usize,
    /// The sum of the users' digests.
    digest: u64,
}

/// The salt length used for unknown users if no real user exists to copy it from.
const SALT_LENGTH: usize = 16;
/// The maximum number of users to examine when looking for one with a credential for the same
/// mechanism.
const NEIGHBORS_MAX: usize = 16;

impl Users {
    pub fn len(&self) -> usize {
        self.by_name.len()
    }

    /// Whether the cluster has no users.
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    pub fn get(&self, name: &PrincipalName) -> Option<&User> {
        self.by_name.get(name).map(Arc::as_ref)
    }

    /// All users, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&PrincipalName, &User)> {
        self.by_name.iter().map(|(name, user)| (name, user.as_ref()))
    }

    /// The secret from which decoy credentials are derived. Empty until the first password is set.
    pub fn decoy_key(&self) -> &DecoyKey {
        &self.decoy_key
    }

    /// Returns the decoy parameters for a user who may not exist. They are copied from a user with
    /// a similar name, so that clients cannot distinguish existing users from unknown ones.
    pub fn decoy(&self, mechanism: ScramMechanism, name: &str) -> Decoy<'_> {
        let name = PrincipalName::of_user(name).unwrap_or_else(|_| PrincipalName::anonymous());
        let following = self.by_name.range_from(&name).chain(self.by_name.iter()).take(NEIGHBORS_MAX);
        let mut credentials = following.filter_map(|(_, user)| user.credential(mechanism));
        let neighbor = credentials.next();
        Decoy {
            key: &self.decoy_key.key,
            iterations: neighbor.map_or(crate::limits::SCRAM_ITERATIONS_MIN, |it| it.iterations),
            salt_length: neighbor.map_or(SALT_LENGTH, |it| it.secret.salt.expose().len()),
        }
    }

    /// Returns the owner of a token that is valid at `now_ms`.
    pub fn verify_token(&self, token: &ApiToken, now_ms: u64) -> Option<Principal> {
        let owner = self.token_owners.get(token.digest().expose())?;
        let user = self.get(owner)?;
        let is_valid = user.tokens.values().any(|credential| credential.accepts(token, now_ms));
        is_valid.then(|| Principal::authenticated(owner.clone()))
    }

    pub fn token_owner(&self, digest: &SecretBytes) -> Option<&PrincipalName> {
        self.token_owners.get(digest.expose())
    }

    /// Replaces a user and returns the previous one. An empty user is removed.
    pub fn set(&mut self, name: &PrincipalName, user: User) -> Option<Arc<User>> {
        let before = self.by_name.remove(name);
        if let Some(before) = &before {
            self.digest = self.digest.wrapping_sub(digest(&(name, before.as_ref())));
            self.redacted -= usize::from(before.lacks_secrets());
            self.with_password -= usize::from(!before.credentials.is_empty());
            for token in before.tokens.values() {
                self.token_owners.remove(token.secret.digest.expose());
            }
        }
        if !user.is_empty() {
            self.digest = self.digest.wrapping_add(digest(&(name, &user)));
            self.redacted += usize::from(user.lacks_secrets());
            self.with_password += usize::from(!user.credentials.is_empty());
            for token in user.tokens.values().filter(|token| token.is_complete()) {
                self.token_owners.insert(token.secret.digest.expose().to_vec(), name.clone());
            }
            self.by_name.insert(name.clone(), Arc::new(user));
        }
        before
    }

    /// Whether there are secrets, which only brokers and controllers may receive.
    pub fn have_secrets(&self) -> bool {
        !self.is_empty() || !self.decoy_key.is_empty()
    }

    /// Whether secrets were removed. Logins then fail, or reveal which users exist.
    pub fn lack_secrets(&self) -> bool {
        self.redacted > 0 || (self.with_password > 0 && self.decoy_key.is_empty())
    }

    pub fn set_decoy_key(&mut self, key: DecoyKey) {
        self.decoy_key = key;
    }

    /// A digest of all users and the decoy key.
    pub fn digest(&self) -> u64 {
        self.digest.wrapping_add(digest(&self.decoy_key))
    }

    /// Whether the indexes and the digest match the users.
    pub fn indexes_hold(&self) -> bool {
        let mut rebuilt = Self { decoy_key: self.decoy_key.clone(), ..Self::default() };
        self.iter().for_each(|(name, user)| drop(rebuilt.set(name, user.clone())));
        rebuilt.digest() == self.digest()
            && rebuilt.by_name == self.by_name
            && rebuilt.token_owners == self.token_owners
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(user: &str) -> PrincipalName {
        PrincipalName::of_user(user).unwrap()
    }

    fn token(number: u8) -> (ApiToken, TokenCredential) {
        let token = ApiToken::new([number; 20]);
        let secret = TokenKey { digest: token.digest() };
        (token, TokenCredential { expires_at_ms: 1_000, secret })
    }

    #[test]
    fn tokens_end_with_their_user_or_their_time() {
        let mut users = Users::default();
        let first = token(1);
        let second = token(2);
        let tokens = [("ci".to_owned(), first.1), ("backup".to_owned(), second.1)];
        users.set(&name("alice"), User { tokens: tokens.into(), ..User::default() });
        assert_eq!(users.verify_token(&first.0, 999).unwrap().name(), &name("alice"));
        assert_eq!(users.verify_token(&first.0, 1_000), None);
        assert_eq!(users.verify_token(&token(3).0, 0), None);
        let mut alice = users.get(&name("alice")).unwrap().clone();
        alice.tokens.remove("ci");
        users.set(&name("alice"), alice);
        assert!(users.indexes_hold());
        assert_eq!(users.verify_token(&first.0, 0), None);
        assert!(users.verify_token(&second.0, 0).is_some());
        users.set(&name("alice"), User::default());
        assert_eq!((users.len(), users.verify_token(&second.0, 0)), (0, None));
        assert!(users.indexes_hold());
        assert_eq!(users.digest(), Users::default().digest());
    }

    #[test]
    fn copies_without_secrets_are_recognized() {
        let (secret, credential) = token(1);
        let user = User { tokens: [("ci".to_owned(), credential)].into(), ..User::default() };
        let mut users = Users::default();
        users.set(&name("alice"), user.without_secrets());
        assert!(users.lack_secrets());
        assert_eq!(users.verify_token(&secret, 0), None);
        assert_eq!(
            serde_json::to_string(&user.without_secrets()).unwrap(),
            r#"{"tokens":{"ci":{"expiresAtMs":1000}}}"#
        );
        users.set(&name("alice"), user);
        assert!(!users.lack_secrets() && users.verify_token(&secret, 0).is_some());
    }

    #[test]
    fn invented_users_resemble_real_ones() {
        let mechanism = ScramMechanism::Sha256;
        let mut users = Users::default();
        assert_eq!(users.decoy(mechanism, "eve").iterations, 4_096);
        let credential = ScramCredential::from_password(mechanism, b"pencil", &[7; 26], 4_200);
        users.set(&name("alice"), User { credentials: vec![credential], ..User::default() });
        for user in ["a", "eve", "", " "] {
            let decoy = users.decoy(mechanism, user);
            assert_eq!((decoy.iterations, decoy.salt_length), (4_200, 26), "{user}");
        }
        assert_eq!(users.decoy(ScramMechanism::Sha512, "eve").iterations, 4_096);
        assert!(users.lack_secrets(), "the key for unknown users is missing");
        users.set_decoy_key(DecoyKey { key: SecretBytes::new(&[1; 32]) });
        assert!(!users.lack_secrets());
    }
}
