//! The commands that change ACLs, users and quotas.
//!
//! They validate the values, but never check the author's permissions. Authorization rules can
//! change between builds, and all nodes must make the same decision.

use std::collections::{BTreeMap, BTreeSet};

use access::{
    AclBinding, TokenCredential, Users,
    limits::{
        ACLS_MAX, ACLS_PER_COMMAND_MAX, QUOTA_ENTITIES_MAX, ROLES_PER_USER_MAX, TOKEN_NAME_BYTES_MAX,
        TOKENS_PER_USER_MAX, USERS_MAX,
    },
    quota::{QuotaEntity, QuotaKey, QuotaValue},
    scram::ScramMechanism,
    users::DecoyKey,
};
use common::{CollectTree, PrincipalName};

use super::{Decision, check_limit, done};
use crate::{Event, Rejection, State, command::UserChange};

/// Adds and removes ACLs. An ACL that is in both lists is added.
pub(super) fn alter_acls(state: &State, added: &[AclBinding], removed: &[AclBinding]) -> Decision {
    let acls = state.access().acls();
    check_limit("ACLs of one command", added.len().saturating_add(removed.len()), ACLS_PER_COMMAND_MAX)?;
    for binding in added {
        binding.validate().map_err(|error| Rejection::InvalidAcl { detail: error.to_string() })?;
    }
    let kept: BTreeSet<_> = added.iter().collect_tree();
    let is_removed = |binding: &&AclBinding| acls.contains(binding) && !kept.contains(binding);
    let removed: BTreeSet<_> = removed.iter().filter(is_removed).cloned().collect_tree();
    let added: Vec<_> = kept.into_iter().filter(|binding| !acls.contains(binding)).cloned().collect();
    let removed: Vec<_> = removed.into_iter().collect();
    check_limit("ACLs of the cluster", acls.len() + added.len() - removed.len(), ACLS_MAX)?;
    let is_changed = !(added.is_empty() && removed.is_empty());
    done(is_changed.then_some(Event::AclsChanged { added, removed }).into_iter().collect())
}

/// Changes a user's password, tokens or roles. The user is created implicitly when the first of
/// these is added.
pub(super) fn alter_user(state: &State, name: &PrincipalName, change: &UserChange) -> Decision {
    let users = state.access().users();
    let before = users.get(name).cloned().unwrap_or_default();
    let mut user = before.clone();
    let mut events = Vec::new();
    match change {
        UserChange::SetPassword { credentials, secret } => {
            check_limit("passwords of one command", credentials.len(), ScramMechanism::VALUES.len())?;
            for credential in credentials {
                credential.validate().map_err(|error| invalid_credential(name, &error.to_string()))?;
                user.set_credential(credential.mechanism, Some(credential.clone()));
            }
            if users.decoy_key().is_empty() {
                check_decoy_key(secret)?;
                events.push(Event::DecoyKeyCreated { secret: secret.clone() });
            }
        }
        UserChange::DeletePassword { mechanism } => {
            if user.credential(*mechanism).is_none() {
                let detail = format!("user `{name}` has no password for {mechanism}");
                return Err(Rejection::UnknownCredential { detail });
            }
            user.set_credential(*mechanism, None);
        }
        UserChange::CreateToken { token_name, token } => {
            check_new_token(users, name, token_name, token)?;
            user.tokens.insert(token_name.clone(), token.clone());
        }
        UserChange::DeleteToken { token_name } => {
            if user.tokens.remove(token_name).is_none() {
                let detail = format!("user `{name}` has no token `{token_name}`");
                return Err(Rejection::UnknownCredential { detail });
            }
        }
        UserChange::AddRole { role } => {
            user.roles.insert(role.clone());
            check_limit("roles of a user", user.roles.len(), ROLES_PER_USER_MAX)?;
        }
        UserChange::RemoveRole { role } => {
            if !user.roles.remove(role) {
                let detail = format!("user `{name}` does not have `{role}`");
                return Err(Rejection::UnknownCredential { detail });
            }
        }
        UserChange::Delete => {
            if user.is_empty() {
                let detail = format!("user `{name}` has neither a password nor a token");
                return Err(Rejection::UnknownCredential { detail });
            }
            user = access::User::default();
        }
    }
    if user == before {
        return done(events);
    }
    check_limit("users of the cluster", users.len() + usize::from(before.is_empty()), USERS_MAX)?;
    events.push(Event::UserChanged { name: name.clone(), user });
    done(events)
}

/// Changes the quotas of an entity.
pub(super) fn alter_quotas(
    state: &State,
    entity: &QuotaEntity,
    changes: &BTreeMap<QuotaKey, Option<QuotaValue>>,
) -> Decision {
    let invalid = |detail: String| Rejection::InvalidQuota { detail };
    entity.validate().map_err(|error| invalid(error.to_string()))?;
    entity.check_keys(changes.keys().copied()).map_err(|error| invalid(error.to_string()))?;
    let quotas = state.access().quotas();
    let before = quotas.get(entity).cloned().unwrap_or_default();
    let mut limits = before.clone();
    for (key, value) in changes {
        match value {
            Some(value) => limits.insert(*key, *value),
            None => limits.remove(key),
        };
    }
    if limits == before {
        return done(Vec::new());
    }
    check_limit("entities with quotas", quotas.len() + usize::from(before.is_empty()), QUOTA_ENTITIES_MAX)?;
    done(vec![Event::QuotasChanged { entity: entity.clone(), limits }])
}

fn check_new_token(
    users: &Users,
    name: &PrincipalName,
    token_name: &str,
    token: &TokenCredential,
) -> Result<(), Rejection> {
    let tokens = users.get(name).map(|user| &user.tokens);
    if tokens.is_some_and(|tokens| tokens.contains_key(token_name)) {
        let detail = format!("user `{name}` already has a token `{token_name}`");
        return Err(Rejection::TokenAlreadyExists { detail });
    }
    if users.token_owner(&token.secret.digest).is_some() {
        return Err(invalid_credential(name, "the same token already exists"));
    }
    if !token.is_complete() {
        return Err(invalid_credential(name, "the token digest has the wrong length"));
    }
    check_token_name(token_name).map_err(|error| invalid_credential(name, &error))?;
    check_limit("tokens of a user", tokens.map_or(0, BTreeMap::len) + 1, TOKENS_PER_USER_MAX)
}

fn check_token_name(token_name: &str) -> Result<(), String> {
    let bytes = token_name.len();
    let max = TOKEN_NAME_BYTES_MAX;
    if !(1..=max).contains(&bytes) {
        return Err(format!("the token name is {bytes} bytes long; it must be 1 to {max} bytes"));
    }
    if token_name.contains(char::is_control) {
        return Err("the token name contains a control character".to_owned());
    }
    Ok(())
}

/// The length of the secret for unknown users, in bytes.
const DECOY_KEY_BYTES: usize = 32;

fn check_decoy_key(secret: &DecoyKey) -> Result<(), Rejection> {
    let bytes = secret.key.expose().len();
    if bytes == DECOY_KEY_BYTES {
        return Ok(());
    }
    let detail =
        format!("the secret for unknown users is {bytes} bytes long; it must be {DECOY_KEY_BYTES} bytes");
    Err(Rejection::InvalidCredential { detail })
}

fn invalid_credential(name: &PrincipalName, error: &str) -> Rejection {
    Rejection::InvalidCredential { detail: format!("user `{name}`: {error}") }
}
