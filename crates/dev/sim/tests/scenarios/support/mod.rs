//! Clients for the scenarios.

mod fixture;
pub(crate) mod groups;
pub(crate) mod kafka;
pub(crate) mod metadata;

pub(crate) use fixture::{BrokerFixture, WAIT_TIMEOUT, without_heartbeats};
