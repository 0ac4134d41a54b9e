//! The permission for Produce: Write on the topics, and on the transactional id if there is one.

use access::{Allowed, Operation, ResourceType, operations::Write};
use kafka_wire::ErrorCode;
use replica_manager::TopicRef;

use super::NamedTopic;
use crate::api::RequestContext;

/// Checks that the client may write to the topics, and in this transaction.
pub(crate) fn check_write_permission<'a>(
    context: &RequestContext,
    transactional_id: Option<&str>,
    topics: impl Iterator<Item = TopicRef<'a>>,
) -> Vec<Result<Allowed<Write, NamedTopic<'a>>, ErrorCode>> {
    let may_write =
        |id: &str| context.permissions().allow(Operation::Write, ResourceType::TransactionalId, id);
    if transactional_id.is_none_or(may_write) {
        return context.check_topics(topics);
    }
    topics.map(|_| Err(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)).collect()
}
