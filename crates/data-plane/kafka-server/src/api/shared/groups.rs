//! Access to the group coordinator for the consumer group APIs.
//!
//! The handlers only convert between Kafka's message versions and the request types of the
//! `coordinator` crate, which implements the rules for groups. `coordinator_runtime` finds the
//! coordinator of a group and delays each response until its records are committed.

use bytes::Bytes;
use common::pool::{BACKUP_CLIENT_ID, Class, MIRROR_CLIENT_IDS, Requester};
use coordinator::api::Call;
use coordinator_runtime::CoordinatorError;

use super::RequestContext;

/// Maximum length of names that clients choose, and of member ids, in bytes. Records have a size
/// limit, and longer names might not fit.
pub(crate) const NAME_BYTES_MAX: usize = 1024;

/// Copies part of a request so that a group can keep it. A slice would keep the whole request in
/// memory.
pub(crate) fn copy_from_request(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

impl RequestContext {
    /// Sends a request to the coordinator of a group. Returns early if the process is shutting
    /// down.
    pub(crate) async fn call_coordinator<C: Call>(
        &self,
        group_id: &str,
        request: C,
    ) -> Result<C::Reply, CoordinatorError> {
        let reply = self.client.stop.or(self.server.groups.call(self.requester(), group_id, request)).await;
        reply.unwrap_or(Err(CoordinatorError::NotCoordinator))
    }

    /// Returns the client as the party that is charged for the state that its request creates.
    ///
    /// Restores and mirrors copy the groups of all users, which do not fit into one share. The
    /// cluster is charged for them if the client is an administrator.
    pub(crate) fn requester(&self) -> Requester {
        let client_id = self.client_id();
        let class = self.client.permissions.budget_class();
        let is_copy = client_id == BACKUP_CLIENT_ID || client_id.starts_with(MIRROR_CLIENT_IDS);
        if is_copy && (class == Class::Administrator || self.client.permissions.is_unlimited()) {
            return Requester::CLUSTER;
        }
        Requester { owner: self.client.session.owner(), class }
    }

    /// Returns the request's client id, truncated to the maximum length.
    pub(crate) fn client_id(&self) -> &str {
        let name = self.header.client_id.as_deref().unwrap_or_default();
        name.get(..name.floor_char_boundary(NAME_BYTES_MAX)).unwrap_or_default()
    }

    /// Returns the address of the client in Kafka's format.
    pub(crate) fn client_host(&self) -> String {
        format!("/{}", self.client.session.address())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_do_not_keep_the_request_in_memory() {
        let request = Bytes::from(vec![7; 1 << 20]);
        let metadata = copy_from_request(&request.slice(..8));
        assert_eq!(metadata, [7; 8][..]);
        assert!(metadata.is_unique() && request.is_unique());
    }
}
