//! The queues of this broker, and the memory for large request bodies.

use coordinator_runtime::JobQueues;

use super::delivery_hold::DeliveryHold;
use crate::body_reader::BodyReader;

/// Maximum total size of the request bodies in memory, in bytes.
const MEMORY_MAX: usize = 256 << 20;

/// Serves requests for job queues. All requests of a broker share it.
#[derive(Debug)]
pub struct JobGateway {
    pub(crate) queues: JobQueues,
    pub(crate) delivery_hold: DeliveryHold,
    pub(super) bodies: BodyReader,
}

impl JobGateway {
    /// Creates a gateway to the queues that this broker owns, and to those of other brokers.
    pub fn new(queues: JobQueues) -> Self {
        Self { queues, delivery_hold: DeliveryHold::default(), bodies: BodyReader::new(MEMORY_MAX) }
    }
}
