//! ACLs, users and quotas.

use access::{
    Acls, Users,
    limits::{ACLS_MAX, QUOTA_ENTITIES_MAX, ROLES_PER_USER_MAX, TOKENS_PER_USER_MAX, USERS_MAX},
    quota::Quotas,
};

use crate::digest::Digest;

/// The cluster's ACLs, users and quotas. Clones share their data until one of them changes.
#[derive(Debug, Clone, Default)]
pub struct AccessControl {
    pub(crate) acls: Acls,
    pub(crate) users: Users,
    pub(crate) quotas: Quotas,
}

impl AccessControl {
    pub fn acls(&self) -> &Acls {
        &self.acls
    }

    /// The users with their passwords and tokens.
    pub fn users(&self) -> &Users {
        &self.users
    }

    pub fn quotas(&self) -> &Quotas {
        &self.quotas
    }

    /// Whether the access data is empty.
    pub(crate) fn is_unused(&self) -> bool {
        self.acls.is_empty()
            && self.users.is_empty()
            && self.quotas.is_empty()
            && self.users.decoy_key().is_empty()
    }

    /// Returns the digest of all data in constant time.
    pub(crate) fn digest(&self) -> u64 {
        Digest::new(20).word(self.acls.digest()).word(self.users.digest()).word(self.quotas.digest()).finish()
    }

    /// Checks that all values are valid and within the limits.
    pub(crate) fn check(&self) -> Result<(), String> {
        let counts = [
            ("ACLs", self.acls.len(), ACLS_MAX),
            ("users", self.users.len(), USERS_MAX),
            ("quotas", self.quotas.len(), QUOTA_ENTITIES_MAX),
        ];
        if let Some((what, count, max)) = counts.into_iter().find(|(_, count, max)| count > max) {
            return Err(format!("{count} {what} exceed the maximum of {max}"));
        }
        for acl in self.acls.iter() {
            acl.to_binding().validate().map_err(|error| error.to_string())?;
        }
        for (name, user) in self.users.iter() {
            let invalid = |error: String| format!("user `{name}`: {error}");
            for credential in &user.credentials {
                credential.validate().map_err(|error| invalid(error.to_string()))?;
            }
            if !user.credentials.is_sorted_by(|a, b| a.mechanism < b.mechanism) {
                return Err(invalid("two passwords have the same mechanism".to_owned()));
            }
            if user.tokens.len() > TOKENS_PER_USER_MAX {
                return Err(invalid(format!("{} tokens exceed the maximum", user.tokens.len())));
            }
            if user.roles.len() > ROLES_PER_USER_MAX {
                return Err(invalid(format!("{} roles exceed the maximum", user.roles.len())));
            }
            if let Some((token, _)) = user.tokens.iter().find(|(_, token)| !token.is_complete()) {
                return Err(invalid(format!("token `{token}` has no digest")));
            }
        }
        for (entity, limits) in self.quotas.iter() {
            entity.validate().map_err(|error| error.to_string())?;
            entity.check_keys(limits.keys().copied()).map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    /// Whether the indexes and digests match the data.
    pub(crate) fn indexes_hold(&self) -> bool {
        self.acls.indexes_hold() && self.users.indexes_hold() && self.quotas.indexes_hold()
    }
}
