//! The command that allocates producer ids (KIP-730).

use common::{BrokerEpoch, BrokerId, limits::PRODUCER_ID_BLOCK_SIZE};

use super::Decision;
use crate::{CommandOutcome, Event, Rejection, State};

/// Allocates the next block. The first block of a cluster starts at `first_of_cluster`.
pub(super) fn allocate(
    state: &State,
    broker_id: BrokerId,
    broker_epoch: BrokerEpoch,
    first_of_cluster: Option<i64>,
) -> Decision {
    state.current_broker(broker_id, broker_epoch)?;
    let first = match (state.next_producer_id(), first_of_cluster) {
        (0, Some(first)) => first.max(0),
        (next, _) => next,
    };
    let count = PRODUCER_ID_BLOCK_SIZE;
    let next_producer_id = first.checked_add(count.into()).ok_or_else(|| Rejection::LimitExceeded {
        what: "producer ids".to_owned(),
        value: first.unsigned_abs() + u64::from(count.unsigned_abs()),
        bound: i64::MAX.unsigned_abs(),
    })?;
    let allocated = Event::ProducerIdsAllocated { broker_id, next_producer_id };
    Ok((CommandOutcome::ProducerIds { first, count }, vec![allocated]))
}
