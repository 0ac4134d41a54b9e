//! [`Validator`]: checks a token and returns its user.

use std::time::Duration;

use access::RoleName;
use common::{Principal, PrincipalName};
use serde_json::{Map, Value};

use crate::oidc::{
    keys::KeySet,
    token::{SignedToken, TokenError, decode},
};

/// The tolerated clock skew between the issuer and this cluster.
const CLOCK_TOLERANCE_MS: u64 = 30_000;

/// The user of a valid token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OidcUser {
    pub principal: Principal,
    /// The user's groups, as roles.
    pub roles: Vec<RoleName>,
    /// When the login expires, in Unix milliseconds.
    pub expires_at_ms: u64,
}

/// Checks tokens. Only tokens from the configured issuer and for the configured audience are valid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Validator {
    /// The required value of the `iss` claim.
    pub issuer: String,
    /// A value that the `aud` claim must contain.
    pub audience: String,
    /// The claim that holds the user name.
    pub user_claim: String,
    /// The claim that holds the user's groups. Use dots for nested claims, as in
    /// `realm_access.roles`.
    pub groups_claim: String,
}

impl Validator {
    /// Verifies the signature and the claims of a token.
    ///
    /// # Errors
    /// Returns the reason for a refusal. After [`TokenError::UnknownKey`], refreshing the issuer's
    /// keys may allow the token to be verified.
    pub fn verify(
        &self,
        keys: &KeySet,
        token: &SignedToken<'_>,
        now_ms: u64,
    ) -> Result<OidcUser, TokenError> {
        keys.verify(token)?;
        let claims: Map<String, Value> =
            serde_json::from_slice(&decode(token.claims)?).map_err(|_| TokenError::Malformed)?;
        if claims.get("iss").and_then(Value::as_str) != Some(self.issuer.as_str()) {
            return Err(TokenError::Claim("iss"));
        }
        if !claims.get("aud").is_some_and(|audiences| texts(audiences).any(|text| text == self.audience)) {
            return Err(TokenError::Claim("aud"));
        }
        let expires_at_ms = time_ms(&claims, "exp")?.ok_or(TokenError::Claim("exp"))?;
        let expires_at_ms = expires_at_ms.saturating_add(CLOCK_TOLERANCE_MS);
        if now_ms >= expires_at_ms {
            return Err(TokenError::Expired);
        }
        if time_ms(&claims, "nbf")?.is_some_and(|start| start > now_ms.saturating_add(CLOCK_TOLERANCE_MS)) {
            return Err(TokenError::NotYetValid);
        }
        let user = find(&claims, &self.user_claim).and_then(Value::as_str);
        let name = user.and_then(|user| PrincipalName::of_user(user).ok());
        let principal = Principal::authenticated(name.ok_or(TokenError::User)?);
        // Skip groups that are not valid role names, because no ACL can refer to them.
        let groups = groups(&claims, &self.groups_claim).ok_or(TokenError::Groups)?;
        let roles = groups.into_iter().filter_map(|group| RoleName::new(group).ok()).collect();
        Ok(OidcUser { principal, roles, expires_at_ms })
    }
}

/// Returns the user's groups, or `None` if they are unknown. Such a user must not log in, because
/// a DENY could apply to one of the groups.
fn groups<'a>(claims: &'a Map<String, Value>, name: &str) -> Option<Vec<&'a str>> {
    let nested = name.split_once('.');
    // OpenID Connect Core 1.0, section 5.6.2: these claims must be fetched from elsewhere.
    if let Some(references) = claims.get("_claim_names") {
        let references = references.as_object()?;
        if references.contains_key(name) || nested.is_some_and(|(object, _)| references.contains_key(object))
        {
            return None;
        }
    }
    match (claims.get(name), nested) {
        (Some(Value::String(group)), _) => Some(vec![group.as_str()]),
        (Some(Value::Array(groups)), _) => groups.iter().map(Value::as_str).collect(),
        (None, Some((object, field))) if claims.contains_key(object) => {
            groups(claims.get(object)?.as_object()?, field)
        }
        // Issuers omit the claim for a user without groups. If Microsoft Entra ID omits it for lack
        // of space, it sends `hasgroups`.
        (None | Some(Value::Null), _) => {
            (name != "groups" || !claims.contains_key("hasgroups")).then(Vec::new)
        }
        (Some(_), _) => None,
    }
}

/// Returns a claim, which may be nested in an object. The full name is tried first, because claim
/// names can be URLs that contain dots.
fn find<'a>(claims: &'a Map<String, Value>, name: &str) -> Option<&'a Value> {
    claims.get(name).or_else(|| {
        let (object, field) = name.split_once('.')?;
        find(claims.get(object)?.as_object()?, field)
    })
}

/// Returns the members of a claim that is a string or a list of strings.
fn texts(claim: &Value) -> impl Iterator<Item = &str> {
    let list = claim.as_array().map(Vec::as_slice).unwrap_or_default();
    claim.as_str().into_iter().chain(list.iter().filter_map(Value::as_str))
}

/// Returns a time in Unix milliseconds. The claim is a number of seconds, which can be fractional.
fn time_ms(claims: &Map<String, Value>, name: &'static str) -> Result<Option<u64>, TokenError> {
    let Some(claim) = claims.get(name) else { return Ok(None) };
    let time = claim.as_f64().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let ms = time.and_then(|time| u64::try_from(time.as_millis()).ok());
    ms.map(Some).ok_or(TokenError::Claim(name))
}

#[cfg(test)]
mod tests {
    use jsonwebtoken::Algorithm;
    use serde_json::json;

    use super::*;
    use crate::oidc::testing::{SigningKey, key_set};

    const NOW_MS: u64 = 1_800_000_000_000;

    fn validator() -> Validator {
        Validator {
            issuer: "https://issuer.example".to_owned(),
            audience: "dmq".to_owned(),
            user_claim: "sub".to_owned(),
            groups_claim: "realm_access.roles".to_owned(),
        }
    }

    fn claims() -> Value {
        json!({
            "iss": "https://issuer.example", "aud": ["other", "dmq"], "sub": "alice", "exp": 1_800_000_060,
            "realm_access": {"roles": ["/staff", "", "Zoë"]},
        })
    }

    fn verify(keys: &KeySet, token: &str, now_ms: u64) -> Result<OidcUser, TokenError> {
        validator().verify(keys, &SignedToken::parse(token)?, now_ms)
    }

    #[test]
    fn tokens_of_each_algorithm_name_a_user_with_roles() {
        let rsa = SigningKey::rsa("a");
        for key in [
            rsa.with_algorithm(Algorithm::PS256),
            rsa.with_algorithm(Algorithm::RS512),
            rsa,
            SigningKey::p256("a"),
            SigningKey::ed25519("a"),
        ] {
            let keys = key_set(&[&SigningKey::ed25519("b"), &key]);
            let user = verify(&keys, &key.sign(&claims()), NOW_MS).unwrap();
            assert_eq!(user.principal.name().as_str(), "User:alice");
            let roles: Vec<_> = user.roles.iter().map(RoleName::as_str).collect();
            assert_eq!(roles, ["Role:/staff", "Role:Zoë"]);
            assert_eq!(user.expires_at_ms, NOW_MS + 90_000);

            let token = key.sign(&claims());
            let (signed, signature) = token.rsplit_once('.').unwrap();
            let (header, _) = signed.split_once('.').unwrap();
            let other = key.sign(&json!({"sub": "admin"}));
            let other_claims = other.split('.').nth(1).unwrap();
            let forged = format!("{header}.{other_claims}.{signature}");
            assert_eq!(verify(&keys, &forged, NOW_MS), Err(TokenError::Signature));
        }
    }

    #[test]
    fn keys_are_found_by_their_id_and_verify_only_their_own_algorithm() {
        let first = SigningKey::p256("a");
        let second = SigningKey::p256("b");
        let token = second.sign(&claims());
        assert_eq!(verify(&key_set(&[&first]), &token, NOW_MS), Err(TokenError::UnknownKey));
        assert_eq!(verify(&KeySet::default(), &token, NOW_MS), Err(TokenError::UnknownKey));
        assert!(verify(&key_set(&[&first, &second]), &token, NOW_MS).is_ok());
        let rsa = SigningKey::rsa("a");
        let other_algorithm = rsa.with_algorithm(Algorithm::PS256).sign(&claims());
        assert_eq!(verify(&key_set(&[&rsa]), &other_algorithm, NOW_MS), Err(TokenError::UnknownKey));
        assert!(KeySet::parse(br#"{"keys": [{"kty": "oct", "k": "c2VjcmV0"}]}"#).unwrap().is_empty());
        for (field, value) in [("use", json!("enc")), ("key_ops", json!(["encrypt"]))] {
            let mut key = rsa.public_key();
            key[field] = value;
            assert!(
                KeySet::parse(json!({"keys": [key]}).to_string().as_bytes()).unwrap().is_empty(),
                "{field}"
            );
        }
        // Another key with the same id.
        assert_eq!(verify(&key_set(&[&SigningKey::p256("b")]), &token, NOW_MS), Err(TokenError::Signature));
        assert_eq!(
            verify(&key_set(&[&SigningKey::ed25519("b")]), &token, NOW_MS),
            Err(TokenError::UnknownKey)
        );
    }

    #[test]
    fn a_token_with_unknown_groups_is_refused() {
        let key = SigningKey::ed25519("a");
        let keys = key_set(&[&key]);
        for (groups_claim, added, roles) in [
            ("groups", json!({}), Some(0)),
            ("groups", json!({"groups": null}), Some(0)),
            ("groups", json!({"groups": "temps", "_claim_names": {"address": "a"}}), Some(1)),
            ("groups", json!({"_claim_names": {"groups": "a"}}), None),
            ("groups", json!({"groups": [], "_claim_names": {"groups": "a"}}), None),
            ("groups", json!({"hasgroups": true}), None),
            ("groups", json!({"groups": {"temps": true}}), None),
            ("groups", json!({"groups": ["staff", 7]}), None),
            ("roles", json!({"hasgroups": true, "_claim_names": {"groups": "a"}}), Some(0)),
            ("app.roles", json!({"app": {}}), Some(0)),
            ("app.roles", json!({"app": "temps"}), None),
            ("app.roles", json!({"_claim_names": {"app": "a"}}), None),
        ] {
            let mut claims = claims();
            claims.as_object_mut().unwrap().extend(added.as_object().unwrap().clone());
            let validator = Validator { groups_claim: groups_claim.to_owned(), ..validator() };
            let user = validator.verify(&keys, &SignedToken::parse(&key.sign(&claims)).unwrap(), NOW_MS);
            assert_eq!(user.map(|user| user.roles.len()), roles.ok_or(TokenError::Groups), "{added}");
        }
    }

    #[test]
    fn all_required_claims_are_checked() {
        let key = SigningKey::ed25519("a");
        let keys = key_set(&[&key]);
        for (name, value, expected) in [
            ("iss", json!("https://issuer.example/"), TokenError::Claim("iss")),
            ("iss", Value::Null, TokenError::Claim("iss")),
            ("aud", json!("dmq2"), TokenError::Claim("aud")),
            ("aud", json!([]), TokenError::Claim("aud")),
            ("aud", Value::Null, TokenError::Claim("aud")),
            ("exp", json!("1800000060"), TokenError::Claim("exp")),
            ("exp", json!(-1), TokenError::Claim("exp")),
            ("exp", Value::Null, TokenError::Claim("exp")),
            ("exp", json!(1_799_999_970), TokenError::Expired),
            ("nbf", json!(1_800_000_031), TokenError::NotYetValid),
            ("sub", json!(""), TokenError::User),
            ("sub", json!("*"), TokenError::User),
            ("sub", json!(["alice"]), TokenError::User),
        ] {
            let mut changed = claims();
            changed[name] = value.clone();
            if value.is_null() {
                changed.as_object_mut().unwrap().remove(name);
            }
            assert_eq!(verify(&keys, &key.sign(&changed), NOW_MS), Err(expected), "{name}: {value}");
        }
        let mut early = claims();
        early["exp"] = json!(1_799_999_970.5);
        early["nbf"] = json!(1_800_000_030);
        early["aud"] = json!("dmq");
        assert!(verify(&keys, &key.sign(&early), NOW_MS).is_ok(), "the clocks may differ by 30 s");
    }
}
