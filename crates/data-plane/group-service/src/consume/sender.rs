//! [`GroupSender`]: the client on whose behalf a broker reads for a group.

use std::sync::Arc;

use access::{Operation, WorkOwner};
use auth::Permissions;
use bytes::Bytes;
use common::pool::Charge;
use http::HeaderMap;
use http_api::{ErrorCode, Problem};
use serde::Serialize;
use shares::{ShareReader, require_group};

use crate::{consume::worker_table::LeaseChange, service::GroupService};

/// The memory of a waiting request without its names and partitions.
const WAIT_BYTES: usize = 2 << 10;

/// A waiting request has its names in its body, its queue, and its requests to leaders.
const NAME_COPIES: usize = 4;

/// The memory of a waiting request for each partition.
const WAIT_PARTITION_BYTES: usize = 256;

/// Sends group requests to partition leaders on behalf of a client.
#[derive(Debug, Clone)]
pub struct GroupSender {
    pub(crate) service: Arc<GroupService>,
    pub(crate) group_id: String,
    /// The headers of the client's request.
    pub(crate) headers: HeaderMap,
    pub(crate) permissions: Permissions,
    /// The client, as the owner of memory and dead letters.
    pub(crate) reader: ShareReader,
}

impl GroupSender {
    /// `headers` name the user to other brokers. `owner` is `None` for a node.
    pub fn new(
        service: Arc<GroupService>,
        group_id: String,
        permissions: Permissions,
        owner: Option<WorkOwner>,
        headers: HeaderMap,
    ) -> Self {
        let reader = ShareReader::new(owner, permissions.budget_class());
        Self { service, group_id, headers, permissions, reader }
    }

    /// Records a poll or an acknowledgement that this broker has served as a leader.
    pub(crate) fn note_request(&self, lease: Option<LeaseChange>, finished: usize) {
        let client = self.reader.user().map(|user| user.address);
        self.service.group_workers.note(&self.group_id, client, lease, finished as u64);
    }

    /// Checks that the user may read the group and all of these topics.
    pub(crate) fn require_topics(&self, topics: &[String]) -> Result<(), Problem> {
        require_group(&self.permissions, &self.group_id)?;
        topics.iter().try_for_each(|topic| self.permissions.require_topic(Operation::Read, topic))
    }

    /// Charges the memory of a request that waits for records of these topics and partitions.
    pub(crate) fn charge_wait(&self, topics: &[String], partitions: usize) -> Result<Charge, Problem> {
        let names =
            self.group_id.len() + topics.iter().map(|name| size_of::<String>() + name.len()).sum::<usize>();
        let bytes = WAIT_BYTES + NAME_COPIES * names + partitions * WAIT_PARTITION_BYTES;
        self.service.shares.charge_waiting_poll(&self.reader, bytes).ok_or_else(|| {
            let detail = "the user's share of the pool `share_sessions` is full; use fewer waiting polls, or \
                          another broker";
            Problem::new(ErrorCode::Overloaded, detail)
        })
    }
}

/// Serializes a value as JSON. This cannot fail for the API's own types.
pub(crate) fn to_json(value: &impl Serialize) -> Bytes {
    serde_json::to_vec(value).unwrap_or_default().into()
}
