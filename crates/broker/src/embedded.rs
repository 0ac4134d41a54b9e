//! The broker of `dmq dev`, which shares a process with its metadata node.

use std::time::Duration;

use common::BrokerId;
use futures_util::future::{BoxFuture, join3};
use kafka_server::Services;
use runtime::{StartError, Tasks};
use settings::services_json::ClusterConfig;

use crate::{Broker, Options, Settings, broker::http_client, mirrors};

/// A temporary broker has little data, so only a disk that is really full deserves a report.
const MIN_FREE_BYTES: u64 = 100_000_000;

/// The pause between two checks whether the coordinators have started.
const CHECK_PAUSE: Duration = Duration::from_millis(1);

/// The pause after an internal topic could not be created.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The only broker of a temporary cluster. It has no signal handlers, no TLS, and no options from
/// the environment.
#[derive(Debug)]
pub struct EmbeddedBroker {
    broker: Broker,
    services: Services,
    tasks: Tasks,
}

impl EmbeddedBroker {
    /// Starts broker `id` of `config`, in which port 0 selects a free port. `set` contains settings
    /// as `name=value`.
    pub fn start<'a>(
        config: &'a ClusterConfig,
        id: BrokerId,
        set: Vec<String>,
        tasks: &'a Tasks,
    ) -> BoxFuture<'a, Result<Self, StartError>> {
        Box::pin(async move {
            let settings = Settings { is_dev_cluster: true, ..Settings::new(config, &options(id, set))? };
            mirrors::start(&settings, tasks, http_client(&settings));
            let (broker, services) = Broker::start_with_services(settings, tasks).await?;
            Ok(Self { broker, services, tasks: tasks.clone() })
        })
    }

    /// The base URL of the REST API.
    pub fn url(&self) -> &str {
        self.broker.url()
    }

    pub fn kafka_ports(&self) -> &[u16] {
        self.broker.kafka_ports()
    }

    /// Creates the topics of groups, transactions and share groups, and waits for their
    /// coordinators. Retries until it succeeds.
    ///
    /// Otherwise, the first client would find a coordinator that is still loading. librdkafka waits
    /// 500 ms after that error.
    pub fn start_coordinators(&self) -> BoxFuture<'_, ()> {
        let Services { groups, transactions, shares, .. } = &self.services;
        let shares = &shares.share_states;
        Box::pin(async move {
            loop {
                let created =
                    join3(groups.topic().ensure(), transactions.topic().ensure(), shares.topic().ensure());
                let (first, second, third) = created.await;
                let Err(error) = first.and(second).and(third) else { break };
                tracing::warn!(event = "coordinator.unavailable", "{error}");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            let is_complete =
                |coordinated: usize, partitions: Option<i32>| i32::try_from(coordinated).ok() == partitions;
            while !(is_complete(groups.coordinated(), groups.topic().partitions())
                && is_complete(transactions.coordinated(), transactions.topic().partitions())
                && is_complete(shares.coordinated(), shares.topic().partitions()))
            {
                tokio::time::sleep(CHECK_PAUSE).await;
            }
        })
    }

    /// Waits until the broker has all changes of the metadata that were made before the call.
    pub fn catch_up(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            while !self.services.groups.topic().catch_up().await {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        })
    }

    /// Waits until the shutdown of the broker's tasks is requested, and ends them.
    pub fn serve(self) -> BoxFuture<'static, Result<(), StartError>> {
        let Self { broker, tasks, .. } = self;
        Box::pin(async move { broker.serve(&tasks).await })
    }
}

fn options(id: BrokerId, set: Vec<String>) -> Options {
    Options {
        id,
        services: None,
        host: None,
        advertised_host: None,
        rack: None,
        port: None,
        kafka_port: None,
        advertised_kafka_port: None,
        listeners: Vec::new(),
        advertised_listeners: Vec::new(),
        data_dir: Vec::new(),
        file_delete_delay_ms: 0,
        min_free_bytes: MIN_FREE_BYTES,
        // No other broker can take over its partitions.
        shutdown_wait_ms: 0,
        controlled_shutdown_timeout_ms: 1_000,
        allowed_hosts: Vec::new(),
        set,
    }
}
