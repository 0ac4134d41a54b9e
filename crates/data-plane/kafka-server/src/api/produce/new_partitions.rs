//! Waits for partitions that a client has found in the metadata of another broker.
//!
//! If a leader refused the first batch and accepted the next one, the retry would reorder the
//! records of a producer without idempotence, which is librdkafka's default.

use std::time::Duration;

use kafka_wire::messages::produce::TopicProduceData;
use metadata_core::State;
use replica_manager::{ROLE_WAIT, TopicRef};
use runtime::lock::abort_if_poisoned;
use tokio::time::{Instant, timeout_at};

use crate::api::shared::RequestContext;

/// A wait delays the other topics of its connection, so one in vain is not repeated for this long.
const BACKOFF: Duration = Duration::from_secs(60);

/// Waits until this broker knows all partitions of `data`, for up to [`ROLE_WAIT`] per request.
pub(super) async fn wait_until_known(context: &RequestContext, topic: TopicRef<'_>, data: &TopicProduceData) {
    let indexes = data.partition_data.iter().filter_map(|it| usize::try_from(it.index).ok());
    let Some(last) = indexes.max() else { return };
    let find = |state: &State| topic.find(state).filter(|topic| last < topic.partitions.len());
    let image = &context.server.image;
    let timed_out = &context.client.partition_wait_timed_out;
    if image.read(find).is_some()
        || abort_if_poisoned(timed_out.lock()).is_some_and(|at| at.elapsed() < BACKOFF)
    {
        return;
    }
    // Boxed, so that this rare case does not enlarge the future of each request.
    if Box::pin(timeout_at(context.arrived + ROLE_WAIT, image.wait_for(find))).await.is_err() {
        *abort_if_poisoned(timed_out.lock()) = Some(Instant::now());
    }
}
