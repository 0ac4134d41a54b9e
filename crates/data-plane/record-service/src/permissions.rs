//! The permission that a read checks again before it responds.

use access::{Operation, ResourceType};
use auth::Permissions;
use http_api::Problem;

/// Checks Read after the records were read. While a request waits, a topic or its records can
/// arrive together with a DENY. Mode `report` does not count the request a second time.
pub fn check_again(permissions: &Permissions, topic: &str) -> Result<(), Problem> {
    if permissions.with_gate(|gate| gate.sees(Operation::Read, ResourceType::Topic, topic)) {
        return Ok(());
    }
    permissions.require_topic(Operation::Read, topic)
}
