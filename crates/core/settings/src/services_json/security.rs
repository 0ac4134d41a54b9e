//! `security`: connection encryption and user permissions.

use std::{fmt, str::FromStr};

/// Whether connections are encrypted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SecurityMode {
    /// Connections are unencrypted.
    #[default]
    Off,
    /// Each port accepts both plaintext and encrypted connections. Nodes encrypt connections to
    /// nodes that support it.
    Optional,
    /// All connections are encrypted.
    Required,
}

/// Whether ACLs are checked and enforced.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum AuthorizationMode {
    /// All clients have all permissions.
    #[default]
    Off,
    /// Requests without permission are logged, but allowed.
    Report,
    /// Requests without permission are refused.
    Enforce,
}

/// The settings in `security`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecurityConfig {
    /// Whether connections are encrypted.
    pub mode: SecurityMode,
    /// Whether the file contains `mode`. If it does not, processes accept connections only from
    /// their own machine.
    pub is_mode_set: bool,
    /// The directory with the certificates.
    pub directory: String,
    /// Whether ACLs are checked and enforced.
    pub authorization: AuthorizationMode,
    /// The users with all permissions, as in Kafka's `super.users`: `User:admin;User:backup`.
    pub super_users: Option<String>,
    /// Maps the subject of a client certificate to a user, as in Kafka's
    /// `ssl.principal.mapping.rules`. `None`: the common name.
    pub certificate_names: Option<String>,
    /// The identity provider whose tokens users can log in with.
    pub oidc: Option<OidcConfig>,
}

/// The settings in `security.oidc`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OidcConfig {
    /// The URL of the identity provider, which must match the `iss` claim in its tokens.
    pub issuer: String,
    /// The value that the `aud` claim must contain.
    pub audience: String,
    /// The claim that holds the user name.
    pub user_claim: String,
    /// The claim that holds the user's groups, which become roles.
    pub groups_claim: String,
}

impl SecurityConfig {
    /// Whether logins, refused requests and changes are written to the audit log. The audit log
    /// requires certificates, which are the only proof that entries come from nodes.
    pub fn has_audit_log(&self) -> bool {
        self.mode != SecurityMode::Off && self.authorization != AuthorizationMode::Off
    }
}

impl AuthorizationMode {
    pub(super) const NAMES: &'static [&'static str] = &["off", "report", "enforce"];

    /// The name in the file.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Report => "report",
            Self::Enforce => "enforce",
        }
    }
}

impl FromStr for AuthorizationMode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let modes = [Self::Off, Self::Report, Self::Enforce];
        let mode = modes.into_iter().find(|mode| mode.as_str() == text);
        mode.ok_or_else(|| format!("`{text}` is not one of {}", Self::NAMES.join(", ")))
    }
}

impl SecurityMode {
    pub(super) const NAMES: &'static [&'static str] = &["off", "optional", "required"];

    /// The name in the file.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Off => "off",
            Self::Optional => "optional",
            Self::Required => "required",
        }
    }
}

impl FromStr for SecurityMode {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let modes = [Self::Off, Self::Optional, Self::Required];
        let mode = modes.into_iter().find(|mode| mode.as_str() == text);
        mode.ok_or_else(|| format!("`{text}` is not one of {}", Self::NAMES.join(", ")))
    }
}

impl fmt::Display for SecurityMode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

impl Default for SecurityConfig {
    fn default() -> Self {
        Self {
            mode: SecurityMode::Off,
            is_mode_set: false,
            directory: "data/security".to_owned(),
            authorization: AuthorizationMode::Off,
            super_users: None,
            certificate_names: None,
            oidc: None,
        }
    }
}
