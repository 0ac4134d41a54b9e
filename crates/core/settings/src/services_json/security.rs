//! `security`: connection encryption and user permissions.

use std::{fmt, str::FromStr};

use serde_json::{Map, Value, json};

use super::{
    fields::{FieldKind, Presence, Section, field},
    read::{Errors, ObjectReader},
};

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

/// The maximum length of a claim's name or value, in bytes.
const CLAIM_BYTES_MAX: usize = 255;

/// `security`.
pub(super) static SECURITY: Section = Section {
    title: "security",
    description: "Encryption of all connections with TLS, and the permissions of users.",
    fields: &[
        field(
            "mode",
            FieldKind::Choice(SecurityMode::NAMES),
            Presence::Default("\"off\""),
            "`required` refuses connections without TLS. `optional` accepts both on the same port, and \
             encrypts connections between nodes that support it. `off` must be in the file if other machines \
             can connect.",
        ),
        field(
            "directory",
            FieldKind::Directory,
            Presence::Default("\"data/security\""),
            "Directory with the certificates: `ca.crt`, `node.crt` and `node.key`, optionally `users-ca.crt` \
             and `revoked.crl`. The files of a process can have its name instead, such as `broker-101.crt`. \
             Changed files are used without a restart.",
        ),
        field(
            "authorization",
            FieldKind::Choice(AuthorizationMode::NAMES),
            Presence::Default("\"off\""),
            "`enforce` refuses requests without permission. `report` only logs them, except for changes \
             of users and ACLs. `off` gives all permissions to all clients.",
        ),
        field(
            "superUsers",
            FieldKind::Text(4096),
            Presence::Derived("none"),
            "Users with all permissions, separated by `;`, for example `User:admin;User:backup`.",
        ),
        field(
            "certificateNames",
            FieldKind::Text(4096),
            Presence::Derived("the common name"),
            "Rules that map the subject of a client certificate to a user, as in Kafka's \
             `ssl.principal.mapping.rules`.",
        ),
        field(
            "oidc",
            FieldKind::Section(&OIDC),
            Presence::Derived("none"),
            "The identity provider whose access tokens users can log in with.",
        ),
    ],
};

/// `security.oidc`.
pub(super) static OIDC: Section = Section {
    title: "security.oidc",
    description: "An identity provider with OpenID Connect. If `oidc-ca.crt` exists in `security.directory`, \
                  the certificate of the provider must be signed by this CA instead of one that the \
                  operating system trusts.",
    fields: &[
        field(
            "issuer",
            FieldKind::HttpsUrl,
            Presence::Required,
            "URL of the provider, exactly as in the claim `iss` of its tokens. \
             `<issuer>/.well-known/openid-configuration` must exist.",
        ),
        field(
            "audience",
            FieldKind::Text(CLAIM_BYTES_MAX),
            Presence::Required,
            "Value that the claim `aud` of a token must contain.",
        ),
        field(
            "userClaim",
            FieldKind::Text(CLAIM_BYTES_MAX),
            Presence::Default("\"sub\""),
            "Claim with the name of the user. Users must not be able to change it.",
        ),
        field(
            "groupsClaim",
            FieldKind::Text(CLAIM_BYTES_MAX),
            Presence::Default("\"groups\""),
            "Claim with the groups of the user, which become roles. A dot selects a field of an object: \
             `realm_access.roles`.",
        ),
    ],
};

pub(super) fn read_security(object: &ObjectReader<'_>, errors: &mut Errors) -> SecurityConfig {
    let default = SecurityConfig::default();
    let is_mode_set = object.entry("mode", errors).1.is_some();
    let mode = object.text("mode", errors).and_then(|mode| mode.parse().ok());
    let authorization = object.text("authorization", errors).and_then(|mode| mode.parse().ok());
    SecurityConfig {
        mode: mode.unwrap_or(default.mode),
        is_mode_set,
        directory: object.text("directory", errors).unwrap_or(default.directory),
        authorization: authorization.unwrap_or(default.authorization),
        super_users: object.text("superUsers", errors),
        certificate_names: object.text("certificateNames", errors),
        oidc: read_oidc(&object.section("oidc", errors), errors),
    }
}

fn read_oidc(object: &ObjectReader<'_>, errors: &mut Errors) -> Option<OidcConfig> {
    let mut text = |name| object.text(name, errors);
    let issuer = text("issuer");
    let audience = text("audience");
    let user_claim = text("userClaim")?;
    let groups_claim = text("groupsClaim")?;
    Some(OidcConfig { issuer: issuer?, audience: audience?, user_claim, groups_claim })
}

pub(super) fn write_security(config: &SecurityConfig) -> Value {
    let SecurityConfig { mode, is_mode_set, directory, authorization, super_users, certificate_names, oidc } =
        config;
    let mut fields = Map::new();
    if *is_mode_set || *mode != SecurityMode::Off {
        fields.insert("mode".to_owned(), json!(mode.as_str()));
    }
    fields.insert("directory".to_owned(), json!(directory));
    if *authorization != AuthorizationMode::Off {
        fields.insert("authorization".to_owned(), json!(authorization.as_str()));
    }
    for (name, text) in [("superUsers", super_users), ("certificateNames", certificate_names)] {
        if let Some(text) = text {
            fields.insert(name.to_owned(), json!(text));
        }
    }
    if let Some(OidcConfig { issuer, audience, user_claim, groups_claim }) = oidc {
        let oidc = json!({
            "issuer": issuer, "audience": audience, "userClaim": user_claim, "groupsClaim": groups_claim,
        });
        fields.insert("oidc".to_owned(), oidc);
    }
    Value::Object(fields)
}
