//! Users with their passwords, API tokens and roles: `/api/v1/metadata/users`.

use std::fmt;

use access::{
    RoleName,
    scram::{ScramCredential, ScramMechanism},
};
use common::{MetadataVersion, PrincipalName};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// A user, without secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct UserInfo {
    /// Name of the user.
    pub name: PrincipalName,
    /// The passwords, one for each mechanism.
    pub credentials: Vec<CredentialInfo>,
    /// The API tokens.
    pub tokens: Vec<TokenInfo>,
    /// The roles that are stored with the user.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<RoleName>,
}

/// A password, without its secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CredentialInfo {
    /// The mechanism.
    pub mechanism: ScramMechanism,
    /// The number of hash iterations.
    pub iterations: u32,
}

/// An API token, without its secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TokenInfo {
    /// Name of the token.
    #[schema(example = "ci")]
    pub name: String,
    /// When the token expires, in Unix milliseconds.
    pub expires_at: u64,
}

impl UserInfo {
    /// Describes a user without secrets.
    pub fn new(name: &PrincipalName, user: &access::User) -> Self {
        let credential =
            |it: &ScramCredential| CredentialInfo { mechanism: it.mechanism, iterations: it.iterations };
        let tokens = user.tokens.iter();
        Self {
            name: name.clone(),
            credentials: user.credentials.iter().map(credential).collect(),
            tokens: tokens
                .map(|(name, it)| TokenInfo { name: name.clone(), expires_at: it.expires_at_ms })
                .collect(),
            roles: user.roles.iter().cloned().collect(),
        }
    }
}

/// A password or a token in a request or a response. `Debug` does not show it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(transparent)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// Sets the password of a user, for all mechanisms.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SetPasswordRequest {
    /// New password. If it is missing, the controller generates one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Password>,
}

/// The new password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SetPasswordResponse {
    /// The generated password. It is shown only once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Password>,
    /// Metadata version after the change. A broker that has reached this version accepts the
    /// password.
    pub metadata_version: MetadataVersion,
}

/// Sets a user's password for one mechanism, given as the keys that a broker derived from it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SetCredentialRequest {
    /// The mechanism, the iterations and the keys.
    #[schema(value_type = Object)]
    pub credential: ScramCredential,
}

/// Creates an API token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct CreateTokenRequest {
    /// Name of the token, which is unique for the user.
    #[schema(example = "ci")]
    pub name: String,
    /// Number of days after which the token expires.
    #[serde(default = "default_days")]
    pub expires_in_days: u32,
}

fn default_days() -> u32 {
    90
}

/// The new API token.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CreateTokenResponse {
    /// The token. It is shown only once.
    pub token: Password,
    /// When the token expires, in Unix milliseconds.
    pub expires_at: u64,
    /// Metadata version after the change. A broker that has reached this version accepts the token.
    pub metadata_version: MetadataVersion,
}

/// The response to a change to a user's roles.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct RolesChanged {
    /// Metadata version after the change. A broker that has reached this version applies it.
    pub metadata_version: MetadataVersion,
}

/// The response to a deletion.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct CredentialDeleted {
    /// Metadata version after the change.
    pub metadata_version: MetadataVersion,
}
