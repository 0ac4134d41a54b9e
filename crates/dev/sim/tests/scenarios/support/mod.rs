//! Clients for the scenarios.

mod fixture;
pub(crate) mod groups;
pub(crate) mod kafka;
pub(crate) mod metadata;

pub(crate) use fixture::{BrokerFixture, WAIT_TIMEOUT, without_heartbeats};

/// Returns the number in an environment variable, with which the long tier enlarges a test.
pub(crate) fn variable(name: &str) -> Option<u16> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("`{name}` is `{text}`; expected a number up to 65535")))
}
