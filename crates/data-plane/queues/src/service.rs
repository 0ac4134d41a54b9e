//! [`QueueService`]: the job queues of this broker, and the services that their tasks use.

use std::sync::Arc;

use auth::QuotaLimiter;
use common::BrokerId;
use coordinator_runtime::JobQueues;
use metadata_cache::{image::SharedImage, inherited_denials::InheritedDenials};
use record_service::RecordService;
use replica_manager::Partitions;
use runtime::Tasks;
use shares::ShareManager;

use crate::{
    delay_topics::start_delay_topics,
    delay_turns::DelayTurns,
    delivery_hold::DeliveryHold,
    holds::{HoldRequests, start_hold_collection},
};

/// Serves the queues that this broker owns.
#[derive(Debug)]
pub struct QueueService {
    pub queues: JobQueues,
    pub delivery_hold: DeliveryHold,
    pub hold_requests: HoldRequests,
    pub inherited_denials: InheritedDenials,
    pub(crate) broker_id: BrokerId,
    pub(crate) image: SharedImage,
    pub(crate) partitions: Partitions,
    pub(crate) records: Arc<RecordService>,
    pub(crate) shares: Arc<ShareManager>,
    pub(crate) quotas: Arc<QuotaLimiter>,
    pub(crate) delay_turns: DelayTurns,
}

impl QueueService {
    /// Starts to serve delay topics and to collect holds. Call this before the broker has metadata,
    /// so that no cleanup runs before the first collection.
    pub fn start(
        tasks: &Tasks,
        queues: JobQueues,
        records: Arc<RecordService>,
        shares: Arc<ShareManager>,
        quotas: Arc<QuotaLimiter>,
        inherited_denials: InheritedDenials,
    ) -> Arc<Self> {
        let service = Arc::new(Self {
            queues,
            delivery_hold: DeliveryHold::default(),
            hold_requests: HoldRequests::default(),
            inherited_denials,
            broker_id: records.broker_id,
            image: Arc::clone(&records.image),
            partitions: records.partitions.clone(),
            records,
            shares,
            quotas,
            delay_turns: DelayTurns::default(),
        });
        start_delay_topics(tasks, &service);
        start_hold_collection(tasks, &service);
        service
    }
}
