//! [`SchemaStore`]: reads and changes the registry if this broker owns it.

use std::{
    collections::BTreeMap,
    fmt::Display,
    sync::{Arc, Mutex},
};

use common::{PartitionId, topic_name::SCHEMA_REGISTRY_TOPIC};
use coordinator_runtime::{CoordinatorError, CoordinatorTopic, Host, Inputs, TopicOptions};
use futures_util::future::BoxFuture;
use metadata_cache::{broker_config::BrokerConfig, image::SharedImage};
use registry::{Decided, Registry, RegistryError, RegistryUsage};
use replica_manager::Partitions;
use runtime::{Tasks, connections::current_client, lock::abort_if_poisoned};

use super::machine::{Access, Operation, Reply, Request, SchemaMachine};

const PARTITION: PartitionId = PartitionId(0);

const SCHEMAS_SEGMENT_BYTES: i32 = 32 << 20;

/// Runs functions on the state of the registry, one at a time. They must not parse schemas.
///
/// Each call fails with the code `UNAVAILABLE` unless this broker is the owner. Until the topic
/// exists, each broker reads an empty registry.
#[derive(Debug)]
pub struct SchemaStore {
    host: Arc<Host<SchemaMachine>>,
    usage: Arc<Mutex<RegistryUsage>>,
}

struct NoInputs;

impl Inputs<SchemaMachine> for NoInputs {
    fn config(&self) {}
}

impl SchemaStore {
    /// Returns the options of `__schema_registry`. It has as many replicas as
    /// `__transaction_state`.
    pub fn topic_options(config: &BrokerConfig, configured_brokers: usize) -> TopicOptions {
        TopicOptions {
            name: SCHEMA_REGISTRY_TOPIC,
            partitions: 1,
            segment_bytes: SCHEMAS_SEGMENT_BYTES,
            // After an unclean election, the id of a schema could be assigned again.
            unclean_leader_election: Some(false),
            ..TopicOptions::of_transactions(config, configured_brokers)
        }
    }

    /// Starts serving the registry as soon as this broker leads `__schema_registry`.
    pub fn start(
        tasks: &Tasks,
        image: &SharedImage,
        partitions: &Partitions,
        topic: CoordinatorTopic,
    ) -> Self {
        let usage = Arc::default();
        let host =
            Host::<SchemaMachine>::new(tasks, topic, (), (), Arc::clone(&usage), Arc::new(|_, _, _| {}));
        host.follow_leadership(image, partitions, NoInputs);
        Self { host, usage }
    }

    /// Returns the topic that stores the registry.
    pub fn topic(&self) -> &CoordinatorTopic {
        self.host.topic()
    }

    /// Returns 1 if this broker owns the registry, and 0 otherwise.
    pub fn coordinated(&self) -> usize {
        self.host.partitions().len()
    }

    /// Returns the partition with its error if it cannot be loaded.
    pub fn load_errors(&self) -> BTreeMap<PartitionId, String> {
        self.host.load_errors()
    }

    /// Returns the size of the registry, or zeros if this broker does not serve it.
    pub fn usage(&self) -> RegistryUsage {
        match self.host.partition(PARTITION) {
            Ok(_) => *abort_if_poisoned(self.usage.lock()),
            Err(_) => RegistryUsage::default(),
        }
    }

    /// Reads a state that has all changes that were acknowledged before the call.
    ///
    /// # Errors
    /// Returns the error of `read`, or `UNAVAILABLE`.
    pub async fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Registry) -> Result<T, RegistryError> + Send + 'static,
    ) -> Result<T, RegistryError> {
        self.run(Access::Read, |registry, _| Ok((read(registry)?, Vec::new()))).await
    }

    /// Like [`read`](Self::read), for a function that visits all subjects. A user has only one of
    /// them in the queue.
    ///
    /// # Errors
    /// Returns `UNAVAILABLE`.
    pub async fn scan<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Registry) -> T + Send + 'static,
    ) -> Result<T, RegistryError> {
        self.run(Access::Scan, |registry, _| Ok((read(registry), Vec::new()))).await
    }

    /// Reads a state that can be stale. This saves a round trip if a later write checks the result.
    ///
    /// # Errors
    /// Returns `UNAVAILABLE`.
    pub async fn peek<T: Send + 'static>(
        &self,
        read: impl FnOnce(&Registry) -> T + Send + 'static,
    ) -> Result<T, RegistryError> {
        self.run(Access::Peek, |registry, _| Ok((read(registry), Vec::new()))).await
    }

    /// Decides a change at a time in ms since 1970, and waits for the commit of its records. The
    /// first change only creates the topic, and must be sent again to its leader.
    ///
    /// # Errors
    /// Returns the error of `decide`, or `UNAVAILABLE`. With the latter, the change may have been
    /// made.
    pub async fn write<T: Send + 'static>(
        &self,
        decide: impl FnOnce(&Registry, u64) -> Decided<T> + Send + 'static,
    ) -> Result<T, RegistryError> {
        self.run(Access::Write, decide).await
    }

    async fn run<T: Send + 'static>(
        &self,
        access: Access,
        decide: impl FnOnce(&Registry, u64) -> Decided<T> + Send + 'static,
    ) -> Result<T, RegistryError> {
        let operation: Operation = Box::new(|registry, time| {
            let (result, records) = match decide(registry, time) {
                Ok((value, records)) => (Ok(value), records),
                Err(error) => (Err(error), Vec::new()),
            };
            (Box::new(result), records)
        });
        let reply = self.submit(Request { access, operation }).await?;
        *reply.downcast::<Result<T, RegistryError>>().expect("the operation has boxed this type")
    }

    fn submit(&self, request: Request) -> BoxFuture<'_, Result<Reply, RegistryError>> {
        Box::pin(async move {
            let topic = self.topic();
            // Another broker may have created the topic.
            if topic.partitions().is_none() && request.access != Access::Peek && !topic.catch_up().await {
                return Err(unavailable("this broker has no current metadata"));
            }
            if topic.partitions().is_none() {
                let (reply, records) = (request.operation)(&Registry::default(), 0);
                if records.is_empty() {
                    return Ok(reply);
                }
                topic.ensure().await.map_err(unavailable)?;
                return Err(unavailable("its topic has just been created"));
            }
            let pending = self.host.submit_for(current_client().0, PARTITION, request, None).await;
            pending.map_err(|error| self.explain(error))?.receive().await.map_err(|error| self.explain(error))
        })
    }

    fn explain(&self, error: CoordinatorError) -> RegistryError {
        match (error, self.load_errors().remove(&PARTITION)) {
            (_, Some(reason)) => {
                unavailable(format_args!("`{SCHEMA_REGISTRY_TOPIC}` cannot be loaded: {reason}"))
            }
            (CoordinatorError::Loading, _) => unavailable("its owner is loading the schemas"),
            (CoordinatorError::NotCoordinator, _) => unavailable("this broker is not its owner"),
            (CoordinatorError::InDoubt, _) => {
                unavailable("its owner failed during the request, which may have taken effect")
            }
            (CoordinatorError::NotAvailable | CoordinatorError::Producer(_), _) => {
                unavailable(format_args!("too few replicas of `{SCHEMA_REGISTRY_TOPIC}` accept records"))
            }
        }
    }
}

fn unavailable(reason: impl Display) -> RegistryError {
    RegistryError::unavailable(format!("The schema registry is not available: {reason}"))
}
