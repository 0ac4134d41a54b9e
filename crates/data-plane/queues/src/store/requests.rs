//! Sends requests to the queue owners on this broker.

use std::{collections::BTreeMap, future::Future, sync::Arc};

use access::WorkOwner;
use bytes::Bytes;
use common::{PartitionId, pool::Pool, topic_name::JOBS_TOPIC};
use coordinator_runtime::{CoordinatorError, CoordinatorTopic, Host, Inputs, TopicOptions, memory};
use http_api::{ErrorCode, Problem};
use jobs::{BeginUpload, Call, JobBody, OwnerRules, StoredBody};
use metadata_cache::{
    broker_config::{BrokerConfig, LiveConfig},
    image::SharedImage,
};
use replica_manager::{Partitions, disk_space};
use runtime::{Tasks, budget::PoolCollector, connections::current_client, memory::MemoryShare};
use uuid::Uuid;

use super::{
    bodies::{self, CHUNK_BYTES, INLINE_BYTES_MAX},
    machine::JobMachine,
};
use crate::problems;

/// The number of partitions of `__jobs`. All jobs of a queue are in one partition.
const JOBS_PARTITIONS: i32 = 12;

const JOBS_SEGMENT_BYTES: i32 = 100 << 20;

/// The job queues that this broker owns. Cheap to clone.
#[derive(Debug, Clone)]
pub struct JobQueues {
    host: Arc<Host<JobMachine>>,
    pool: Pool,
    inputs: JobInputs,
}

impl JobQueues {
    /// Returns the options of `__jobs`. It has as many replicas as `__transaction_state`.
    pub fn topic_options(config: &BrokerConfig, configured_brokers: usize) -> TopicOptions {
        TopicOptions {
            name: JOBS_TOPIC,
            partitions: JOBS_PARTITIONS,
            segment_bytes: JOBS_SEGMENT_BYTES,
            // After an unclean election, a finished job could reappear.
            unclean_leader_election: Some(false),
            ..TopicOptions::of_transactions(config, configured_brokers)
        }
    }

    /// Starts serving queues as soon as this broker leads partitions of `__jobs`.
    pub fn start(
        tasks: &Tasks,
        config: LiveConfig,
        image: &SharedImage,
        partitions: &Partitions,
        topic: CoordinatorTopic,
        rules: Arc<dyn OwnerRules>,
    ) -> Self {
        let inputs = JobInputs { config };
        let pool = Pool::default();
        let budget = (pool.clone(), Some(rules));
        let host = Host::<JobMachine>::new(tasks, topic, inputs.config(), (), budget, Arc::new(|_, _, _| {}));
        host.follow_leadership(image, partitions, inputs.clone());
        Self { host, pool, inputs }
    }

    /// Adds the pool of jobs to the metrics `dmq_pool_*`.
    pub fn report_pools(&self, pools: &mut PoolCollector) {
        let pool = self.pool.clone();
        let inputs = self.inputs.clone();
        pools.add("jobs", move || pool.usage(inputs.config()));
    }

    /// Returns the topic that stores the queues.
    pub fn topic(&self) -> &CoordinatorTopic {
        self.host.topic()
    }

    /// Sends a request to the owner of a queue and waits for the reply. If the caller stops
    /// waiting, the request still takes effect.
    pub async fn call<C: Call>(&self, queue: &str, request: C) -> Result<C::Reply, CoordinatorError> {
        self.submit(None, queue, request).await?.await
    }

    /// Queues a request once the current client has places for it, and returns the pending reply.
    /// The owner receives later requests after this one. `sender` owns what the request creates,
    /// and is charged for it.
    pub async fn submit<C: Call>(
        &self,
        sender: Option<WorkOwner>,
        queue: &str,
        request: C,
    ) -> Result<impl Future<Output = Result<C::Reply, CoordinatorError>> + use<C>, CoordinatorError> {
        let partition = self.host.partition_of(queue)?;
        let request = (sender.map(Arc::new), request.into());
        let pending = self.host.submit_for(current_client().0, partition, request, None).await?;
        Ok(async move { C::reply(pending.receive().await?).ok_or(CoordinatorError::NotCoordinator) })
    }

    /// Sends a request to all owners on this broker and waits for their replies.
    ///
    /// # Errors
    /// Returns [`CoordinatorError`] if an owner cannot respond. An owner that has just stopped is
    /// skipped.
    pub async fn call_all<C: Call + Clone>(&self, request: &C) -> Result<Vec<C::Reply>, CoordinatorError> {
        let replies = self.host.call_all(&current_client().0, (None, request.clone().into())).await?;
        Ok(replies.into_iter().filter_map(C::reply).collect())
    }

    /// Like [`call_all`](Self::call_all), but skips all owners that cannot respond. The replies
    /// can be stale.
    pub async fn call_available<C: Call + Clone>(&self, request: &C) -> Vec<C::Reply> {
        let replies = self.host.call_available((None, request.clone().into())).await;
        replies.into_iter().filter_map(C::reply).collect()
    }

    /// Sends a request to the owner of a queue, if it is on this broker, and ignores the reply.
    pub fn send(&self, queue: &str, request: impl Call) {
        if let Ok(partition) = self.host.partition_of(queue) {
            self.host.send(partition, (None, request.into()));
        }
    }

    /// Prepares the body of a new job. Large bodies are stored before this returns. A stored body
    /// that no job refers to is removed later.
    ///
    /// # Errors
    /// Returns `STORAGE_UNAVAILABLE` if the disk is full, or the problem of an unavailable owner.
    pub async fn store_body(&self, queue: &str, body: Bytes) -> Result<JobBody, Problem> {
        let unavailable = |error| problems::unavailable(queue, error);
        let partition = self.host.partition_of(queue).and_then(|id| self.host.partition(id));
        let partition = partition.map_err(unavailable)?;
        disk_space::admit_client_data(&partition, body.len()).map_err(|error| {
            Problem::new(ErrorCode::StorageUnavailable, format!("queue `{queue}`: {error}"))
        })?;
        if body.len() <= INLINE_BYTES_MAX {
            // The request buffer can be much larger than the body, and would otherwise stay in
            // memory.
            return Ok(JobBody::Inline(Bytes::copy_from_slice(&body)));
        }
        let upload = Uuid::new_v4();
        let chunks = u32::try_from(body.len().div_ceil(CHUNK_BYTES)).unwrap_or(u32::MAX);
        self.call(queue, BeginUpload { upload, chunks }).await.map_err(unavailable)?;
        bodies::write(&partition, upload, &body).await.map(JobBody::Stored).map_err(unavailable)
    }

    /// Reads one chunk of a large body. Returns `None` if the job has ended.
    pub async fn read_body(
        &self,
        queue: &str,
        body: &StoredBody,
        index: usize,
    ) -> Result<Option<Bytes>, CoordinatorError> {
        let partition = self.host.partition_of(queue)?;
        let partition = self.host.partition(partition)?;
        let Some(offset) = body.offsets.get(index).copied() else { return Ok(None) };
        let replica = Arc::clone(&partition);
        let read = partition.run_on_disk(move || Ok(bodies::read_chunk(&replica, offset))).await;
        read.unwrap_or(Err(CoordinatorError::NotAvailable))
    }

    /// Returns the number of partitions of `__jobs` that this broker owns.
    pub fn coordinated(&self) -> usize {
        self.host.partitions().len()
    }

    /// Returns the partitions of `__jobs` that cannot be loaded, with the errors.
    pub fn load_errors(&self) -> BTreeMap<PartitionId, String> {
        self.host.load_errors()
    }
}

/// Provides the memory limit for jobs. The limit has the same value as the limit for groups, but
/// usage is counted separately.
#[derive(Debug, Clone)]
struct JobInputs {
    config: LiveConfig,
}

impl Inputs<JobMachine> for JobInputs {
    fn config(&self) -> usize {
        memory::bytes_max(&self.config, MemoryShare::Jobs)
    }
}
