//! Logins, permissions, quotas and the audit of refusals, for all servers.
//!
//! | module | purpose |
//! |---|---|
//! | [`audit`] | collect logins and refused requests for the audit log |
//! | [`authorizer`] | identify users and check their permissions |
//! | [`quotas`] | enforce client quotas |
//! | [`client_session`] | the listener, the address, the software and the user of a client |
//! | [`refusals`] | name the missing permission and the command that grants it |
//! | [`oidc`] | verify the tokens of an identity provider |

pub mod audit;
pub mod authorizer;
pub mod client_session;
pub mod oidc;
pub mod quotas;
pub mod refusals;

pub use authorizer::{AccessRules, Authorizer, Login, LoginAttempt, Permissions};
pub use client_session::{ClientSession, ConnectionIdentity};
pub use quotas::{LimitedKeys, QuotaLimiter};
