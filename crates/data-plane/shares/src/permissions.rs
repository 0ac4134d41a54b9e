//! The permission that a long request about a group checks again.

use access::Operation;
use auth::Permissions;
use http_api::{ErrorCode, Problem};

/// Checks that the user may still read the group.
pub fn require_group(permissions: &Permissions, group_id: &str) -> Result<(), Problem> {
    if permissions.group(Operation::Read, group_id) {
        return Ok(());
    }
    let detail = format!("you have lost the permission for Read on group `{group_id}`");
    Err(Problem::new(ErrorCode::PermissionDenied, detail))
}
