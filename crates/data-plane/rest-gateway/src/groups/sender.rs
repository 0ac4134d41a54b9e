//! [`GroupSender`]: the client on whose behalf a broker reads for a group.

use std::sync::Arc;

use access::Operation;
use auth::{ClientSession, Permissions};
use axum::http::{HeaderMap, HeaderValue, request::Parts};
use common::pool::Charge;
use http_api::{ErrorCode, Problem, headers};
use shares::ShareReader;

use crate::{context::Context, forward};

/// The memory of a waiting request without its names and partitions.
const WAIT_BYTES: usize = 2 << 10;

/// A waiting request has its names in its body, its queue, and its requests to leaders.
const NAME_COPIES: usize = 4;

/// The memory of a waiting request for each partition.
const WAIT_PARTITION_BYTES: usize = 256;

/// Sends group requests to partition leaders on behalf of a client.
#[derive(Debug, Clone)]
pub(super) struct GroupSender {
    pub(super) context: Arc<Context>,
    pub(super) group_id: String,
    /// The headers of the client's request.
    pub(super) headers: HeaderMap,
    pub(super) permissions: Permissions,
    /// The client, as the owner of memory and dead letters.
    pub(super) reader: ShareReader,
}

impl GroupSender {
    pub(super) fn new(
        context: Arc<Context>,
        group_id: String,
        permissions: Permissions,
        received: &Parts,
    ) -> Self {
        let reader = ShareReader::new(forward::work_owner(&context, received), permissions.budget_class());
        let mut headers = received.headers.clone();
        // Without authorization, the header is not set yet, but quotas and shares need the user.
        if !headers.contains_key(headers::FORWARDED_BY)
            && let Some(session) =
                received.extensions.get::<Arc<ClientSession>>().filter(|it| it.node().is_none())
            && let Ok(user) = HeaderValue::from_bytes(session.to_forwarded_user().to_string().as_bytes())
        {
            headers.insert(headers::ON_BEHALF_OF, user);
        }
        Self { context, group_id, headers, permissions, reader }
    }

    /// Checks that the user may read the group and all of these topics.
    pub(super) fn require_topics(&self, topics: &[String]) -> Result<(), Problem> {
        self.require_group()?;
        topics.iter().try_for_each(|topic| self.permissions.require_topic(Operation::Read, topic))
    }

    /// Checks that the user may still read the group.
    pub(super) fn require_group(&self) -> Result<(), Problem> {
        if self.permissions.group(Operation::Read, &self.group_id) {
            return Ok(());
        }
        let detail = format!("you have lost the permission for Read on group `{}`", self.group_id);
        Err(Problem::new(ErrorCode::PermissionDenied, detail))
    }

    /// Charges the memory of a request that waits for records of these topics and partitions.
    pub(super) fn charge_wait(&self, topics: &[String], partitions: usize) -> Result<Charge, Problem> {
        let names =
            self.group_id.len() + topics.iter().map(|name| size_of::<String>() + name.len()).sum::<usize>();
        let bytes = WAIT_BYTES + NAME_COPIES * names + partitions * WAIT_PARTITION_BYTES;
        self.context.shares.charge_waiting_poll(&self.reader, bytes).ok_or_else(|| {
            let detail = "the user's share of the pool `share_sessions` is full; use fewer waiting polls, or \
                          another broker";
            Problem::new(ErrorCode::Overloaded, detail)
        })
    }
}
