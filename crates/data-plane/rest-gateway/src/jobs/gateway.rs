//! The queues of this broker.

use coordinator_runtime::JobQueues;
use runtime::budget::LongWork;

use super::{delay_turns::DelayTurns, delivery_hold::DeliveryHold};
use crate::holds::HoldRequests;

/// Serves requests for job queues. All requests of a broker share it.
#[derive(Debug)]
pub struct JobGateway {
    pub(crate) queues: JobQueues,
    pub(crate) delivery_hold: DeliveryHold,
    pub(crate) hold_requests: HoldRequests,
    pub(super) delay_turns: DelayTurns,
    /// Builds large responses to workers.
    pub(super) responses: LongWork,
}

impl JobGateway {
    /// Creates a gateway to the queues that this broker owns, and to those of other brokers.
    pub fn new(queues: JobQueues) -> Self {
        Self {
            queues,
            delivery_hold: DeliveryHold::default(),
            hold_requests: HoldRequests::default(),
            delay_turns: DelayTurns::default(),
            responses: LongWork::default(),
        }
    }
}
