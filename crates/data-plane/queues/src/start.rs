//! Creates the service and starts its background tasks.

use std::sync::Arc;

use auth::QuotaLimiter;
use metadata_cache::inherited_denials::InheritedDenials;
use record_service::RecordService;
use runtime::Tasks;

use crate::{JobQueues, QueueService, delay_topics::start_delay_topics, delay_turns::DelayTurns};

impl QueueService {
    /// Starts to serve delay topics.
    pub fn start(
        tasks: &Tasks,
        queues: JobQueues,
        records: Arc<RecordService>,
        quotas: Arc<QuotaLimiter>,
        inherited_denials: InheritedDenials,
    ) -> Arc<Self> {
        let service = Arc::new(Self {
            queues,
            inherited_denials,
            broker_id: records.broker_id,
            image: Arc::clone(&records.image),
            partitions: records.partitions.clone(),
            records,
            quotas,
            delay_turns: DelayTurns::default(),
        });
        start_delay_topics(tasks, &service);
        service
    }
}
