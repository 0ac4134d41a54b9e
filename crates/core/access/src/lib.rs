//! Authentication, permissions and quotas as pure functions.
//!
//! | module | purpose |
//! |---|---|
//! | [`binding`], [`filter`] | ACLs, and their selection as in Kafka's `DescribeAcls` |
//! | [`acls`], [`mod@authorize`] | all ACLs with an index, and the decision about a request |
//! | [`grant`] | activities such as `produce`, and their ACLs |
//! | [`gate`], [`subject`] | the only access to data: [`Gate`] creates [`Allowed`] values |
//! | [`users`], [`role`] | users with their passwords, tokens and roles |
//! | [`scram`], [`plain`], [`token`], [`certificate_names`] | verify credentials |
//! | [`distinguished_name`] | names in certificates as Kafka writes them |
//! | [`quota`] | quotas, and the time that clients must wait |
//! | [`secret`] | secrets in the replicated state |
//!
//! This crate does not perform I/O and uses no clocks or random number generators. Callers pass in
//! salts, nonces and times.

pub mod acls;
pub mod authorize;
pub mod binding;
pub mod certificate_names;
mod digest;
pub mod distinguished_name;
pub mod filter;
pub mod gate;
pub mod grant;
mod grant_command;
mod host;
mod kafka_enum;
pub mod limits;
pub mod operation;
pub mod plain;
pub mod quota;
pub mod role;
pub mod scram;
pub mod secret;
pub mod subject;
pub mod token;
pub mod users;
mod wording;
mod work_owner;

pub use acls::{AclRef, Acls};
pub use authorize::{Decision, Policy, Reason, authorize, authorize_all, authorize_any, explain};
pub use binding::{AclBinding, AclPrincipal, PatternType, Permission, ResourceType};
pub use certificate_names::CertificateNames;
pub use filter::{AclFilter, PatternFilter};
pub use gate::{Allowed, AllowedTopics, Gate, operations};
pub use grant_command::grant_command;
pub use operation::Operation;
pub use plain::PlainLogin;
pub use role::RoleName;
pub use secret::{SecretBytes, remove_secrets};
pub use subject::{Identity, Subject};
pub use token::{ApiToken, TokenCredential};
pub use users::{User, Users};
pub use work_owner::WorkOwner;
