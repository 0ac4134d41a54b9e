//! [`QueueService`]: the job queues of this broker, and the services that their tasks use.

use std::sync::Arc;

use auth::QuotaLimiter;
use common::BrokerId;
use metadata_cache::{image::SharedImage, inherited_denials::InheritedDenials};
use record_service::RecordService;
use replica_manager::Partitions;

use crate::{JobQueues, delay_turns::DelayTurns};

/// Serves the queues that this broker owns.
#[derive(Debug)]
pub struct QueueService {
    pub queues: JobQueues,
    pub inherited_denials: InheritedDenials,
    pub(crate) broker_id: BrokerId,
    pub(crate) image: SharedImage,
    pub(crate) partitions: Partitions,
    pub(crate) records: Arc<RecordService>,
    pub(crate) quotas: Arc<QuotaLimiter>,
    pub(crate) delay_turns: DelayTurns,
}
