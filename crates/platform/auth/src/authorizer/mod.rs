//! [`Authorizer`]: identifies clients and checks their permissions, for all servers.
//!
//! Users and ACLs are replicated state. They are reloaded after each change, so changes take effect
//! immediately. OIDC tokens are verified with their issuer's keys.

mod attempts;
mod audit_events;
mod denials;
mod issuer;
mod key_request;
mod login;
mod permissions;
mod reported;
mod schemas;
mod work_owners;

use std::{fmt, path::PathBuf, sync::Arc};

use access::{Acls, CertificateNames, Policy, Users};
use common::{PrincipalName, principal::InvalidPrincipalName};
use settings::services_json::{AuthorizationMode, SecurityConfig};

pub use self::{attempts::LoginAttempt, login::Login, permissions::Permissions};
use runtime::{StartError, clock};

use self::{
    attempts::LoginAttempts, denials::DenialLog, issuer::TokenIssuer, key_request::KeyRequest,
    login::PasswordChecks, reported::ReportedDenials,
};
use crate::audit::AuditRecorder;

/// The default for `security.certificateNames`, which selects the common name. Java escapes special
/// characters in names with `\`, so `CN=` occurs only at the start of an attribute. The first `CN`
/// is the user; in Active Directory, further ones name its containers.
pub const COMMON_NAME: &str = r"RULE:^(?:.*?,)??CN=((?:\\.|[^,\\])+)(?:,.*)?$/$1/";

/// The replicated users and ACLs. Clones share their data.
#[derive(Debug, Clone, Default)]
pub struct AccessRules {
    /// The users with their passwords and tokens.
    pub users: Users,
    pub acls: Acls,
}

/// Identifies clients and checks their permissions.
pub struct Authorizer {
    mode: AuthorizationMode,
    policy: Policy,
    certificate_names: CertificateNames,
    rules: Box<dyn Fn() -> AccessRules + Send + Sync>,
    /// Returns a number that changes whenever the rules change, or `None` if it is unknown.
    rules_version: Box<dyn Fn() -> Option<u64> + Send + Sync>,
    /// An empty rule set for `off` mode, which ignores all rules.
    no_rules: AccessRules,
    passwords: PasswordChecks,
    /// The issuer of OIDC tokens, and the request for its keys.
    issuer: Option<(Arc<TokenIssuer>, KeyRequest)>,
    /// Returns the wall clock time in Unix milliseconds, for checking token expiry.
    clock: Box<dyn Fn() -> u64 + Send + Sync>,
    login_attempts: LoginAttempts,
    denials: DenialLog,
    reported: ReportedDenials,
    audit: AuditRecorder,
}

impl Authorizer {
    /// Creates an authorizer. `rules` returns the current users and ACLs.
    ///
    /// # Errors
    /// Returns [`StartError::Configuration`] if a setting is invalid.
    pub fn new(
        security: &SecurityConfig,
        rules: impl Fn() -> AccessRules + Send + Sync + 'static,
    ) -> Result<Self, StartError> {
        let invalid =
            |field: &str, error: String| StartError::Configuration(format!("security.{field}: {error}"));
        let names = security.super_users.as_deref().unwrap_or_default().split(';').map(str::trim);
        let super_users = names
            .filter(|name| !name.is_empty())
            .map(|name| {
                name.parse::<PrincipalName>().map_err(|error: InvalidPrincipalName| {
                    invalid("superUsers", format!("`{name}`: {error}"))
                })
            })
            .collect::<Result<_, _>>()?;
        let certificate_names = security.certificate_names.as_deref().unwrap_or(COMMON_NAME);
        Ok(Self {
            mode: security.authorization,
            policy: Policy { super_users, allow_everyone_if_no_acl_found: false },
            certificate_names: certificate_names.parse().map_err(
                |error: access::certificate_names::InvalidRules| {
                    invalid("certificateNames", error.to_string())
                },
            )?,
            rules: Box::new(rules),
            rules_version: Box::new(|| None),
            no_rules: AccessRules::default(),
            passwords: PasswordChecks::default(),
            issuer: security.oidc.as_ref().map(|oidc| {
                let security_directory = PathBuf::from(&security.directory);
                let request = KeyRequest { issuer: oidc.issuer.clone(), security_directory };
                (Arc::new(TokenIssuer::new(oidc)), request)
            }),
            clock: Box::new(clock::unix_ms),
            login_attempts: LoginAttempts::default(),
            denials: DenialLog::default(),
            reported: ReportedDenials::default(),
            audit: AuditRecorder::default(),
        })
    }

    /// Replaces the clock that determines when tokens expire. It returns Unix milliseconds.
    #[must_use]
    pub fn with_clock(mut self, clock: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        self.clock = Box::new(clock);
        self
    }

    /// Lets connections cache the users and ACLs until `version` returns a different number.
    /// Without this, they reload the rules for every check.
    #[must_use]
    pub fn with_rules_version(mut self, version: impl Fn() -> u64 + Send + Sync + 'static) -> Self {
        self.rules_version = Box::new(move || Some(version()));
        self
    }

    /// Returns the wall clock time in Unix milliseconds.
    pub fn now_ms(&self) -> u64 {
        (self.clock)()
    }

    /// Returns the authorization mode, which determines whether ACLs are enforced.
    pub fn mode(&self) -> AuthorizationMode {
        self.mode
    }

    /// Returns the current users and ACLs.
    pub fn rules(&self) -> AccessRules {
        (self.rules)()
    }
}

impl fmt::Debug for Authorizer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authorizer").field("mode", &self.mode).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use access::{AclBinding, Operation, PatternType, Permission, ResourceType};
    use common::ListenerName;

    use super::*;
    use crate::ClientSession;

    /// Allows anonymous users to read the topic `orders`.
    fn read_orders() -> AclBinding {
        AclBinding {
            resource_type: ResourceType::Topic,
            resource_name: "orders".to_owned(),
            pattern_type: PatternType::Literal,
            principal: "User:ANONYMOUS".parse().unwrap(),
            host: "*".to_owned(),
            operation: Operation::Read,
            permission: Permission::Allow,
        }
    }

    fn authorizer(mode: AuthorizationMode) -> Arc<Authorizer> {
        let security = SecurityConfig {
            authorization: mode,
            super_users: Some("User:admin; User:backup;".to_owned()),
            ..SecurityConfig::default()
        };
        let mut acls = Acls::default();
        acls.insert(&read_orders());
        let rules = AccessRules { acls, ..AccessRules::default() };
        Arc::new(Authorizer::new(&security, move || rules.clone()).unwrap())
    }

    #[test]
    fn the_mode_decides_whether_acls_matter() {
        let session = ClientSession::anonymous(ListenerName::REST, "10.0.0.1:5000".parse().unwrap());
        for (mode, may_write) in [
            (AuthorizationMode::Off, true),
            (AuthorizationMode::Report, true),
            (AuthorizationMode::Enforce, false),
        ] {
            let permissions = authorizer(mode).permissions(&session);
            assert!(
                permissions.topic(Operation::Read, "orders")
                    && permissions.topic(Operation::Describe, "orders")
            );
            assert_eq!(permissions.topic(Operation::Write, "orders"), may_write, "{mode:?}");
            assert_eq!(permissions.sees(ResourceType::Topic, "billing"), may_write, "{mode:?}");
            assert_eq!(permissions.cluster(Operation::Alter), may_write, "{mode:?}");
            let is_off = mode == AuthorizationMode::Off;
            assert_eq!(permissions.may_change_access(), is_off, "{mode:?}");
        }
    }

    #[test]
    fn a_request_with_many_refused_names_is_recorded_once() {
        let session = ClientSession::anonymous(ListenerName::REST, "10.0.0.1:5000".parse().unwrap());
        let authorizer = authorizer(AuthorizationMode::Enforce);
        let connection = authorizer.permissions(&session);
        for request in [connection.for_request(), connection.for_request()] {
            assert!((0..100).all(|number| !request.group(Operation::Describe, &number.to_string())));
        }
        let counts: Vec<u64> = authorizer.audit().take("test").iter().map(|entry| entry.count).collect();
        assert_eq!(counts, [2]);
    }

    #[test]
    fn a_connection_reads_the_rules_once_per_version() {
        let security =
            SecurityConfig { authorization: AuthorizationMode::Enforce, ..SecurityConfig::default() };
        let version = Arc::new(AtomicU64::new(0));
        let reads = Arc::new(AtomicU64::new(0));
        let current = Arc::clone(&version);
        let counted = Arc::clone(&reads);
        let rules = move || {
            counted.fetch_add(1, Ordering::Relaxed);
            let mut acls = Acls::default();
            if current.load(Ordering::Relaxed) == 1 {
                acls.insert(&read_orders());
            }
            AccessRules { acls, ..AccessRules::default() }
        };
        let current = Arc::clone(&version);
        let authorizer = Authorizer::new(&security, rules).unwrap();
        let authorizer = Arc::new(authorizer.with_rules_version(move || current.load(Ordering::Relaxed)));
        let session = ClientSession::anonymous(ListenerName::REST, "10.0.0.1:5000".parse().unwrap());
        let permissions = authorizer.permissions(&session);
        for (number, may_read) in [(0, false), (1, true), (2, false)] {
            version.store(number, Ordering::Relaxed);
            for _ in 0..3 {
                assert_eq!(permissions.topic(Operation::Read, "orders"), may_read);
            }
            assert_eq!(reads.load(Ordering::Relaxed), number + 1);
        }
    }

    #[test]
    fn the_default_user_of_a_certificate_is_its_common_name() {
        let names: CertificateNames = COMMON_NAME.parse().unwrap();
        let user = |name: &str| names.principal(name).map(|user| user.name().user().to_owned());
        for (name, expected) in [
            ("CN=alice", Some("alice")),
            ("CN=alice,O=Example,C=DE", Some("alice")),
            ("CN=alice,CN=Users,DC=example", Some("alice")),
            ("UID=7,CN=alice,CN=Users", Some("alice")),
            ("O=Example,CN=alice", Some("alice")),
            (r"CN=admin\,x,O=Example", Some(r"admin\,x")),
            (r"OU=a\,CN\=admin,O=Example", None),
            ("O=Example", None),
            ("", None),
        ] {
            assert_eq!(user(name).as_deref(), expected, "{name}");
        }
    }

    #[test]
    fn invalid_settings_are_rejected() {
        for security in [
            SecurityConfig { super_users: Some("admin".to_owned()), ..SecurityConfig::default() },
            SecurityConfig { certificate_names: Some("RULE:(".to_owned()), ..SecurityConfig::default() },
        ] {
            let error = Authorizer::new(&security, AccessRules::default).unwrap_err();
            assert!(matches!(error, StartError::Configuration(_)), "{error}");
        }
    }
}
