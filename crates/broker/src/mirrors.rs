//! Runs the mirrors that no other process is running.
//!
//! Each mirror has its own thread, so that it does not delay client requests.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use feature_state::MIRROR_FEATURES;
use metadata_client::{HttpClient, MetadataClient, MetadataClientOptions};
use mirror::{
    Controllers,
    runner::{run, waiting_mirrors},
    store::MirrorStore,
};
use runtime::{StopSignal, TaskHandle, TaskKind, Tasks, executor};
use tokio::time::sleep;

use crate::settings::Settings;

/// The interval between checks for mirrors to run.
const SEARCH_INTERVAL: Duration = Duration::from_secs(5);

/// Starts mirrors on this broker.
struct MirrorHost {
    /// The name of this broker, for `dmq mirror status`.
    owner: String,
    nodes: Vec<String>,
    http: HttpClient,
    store: MirrorStore,
    tasks: Tasks,
    running: BTreeMap<String, TaskHandle>,
}

/// Starts the task that looks for mirrors to run.
pub(crate) fn start(settings: &Settings, tasks: &Tasks, http: HttpClient) {
    let nodes = settings.metadata_nodes.clone();
    let metadata = MetadataClient::new(http.clone(), nodes.clone(), MetadataClientOptions::default());
    let host = MirrorHost {
        owner: format!("broker {}", settings.broker_id),
        nodes,
        http,
        store: MirrorStore::new(metadata),
        tasks: tasks.clone(),
        running: BTreeMap::new(),
    };
    tasks.spawn(TaskKind::Background, "mirrors", move |_| host.run());
}

impl MirrorHost {
    async fn run(mut self) {
        loop {
            sleep(SEARCH_INTERVAL).await;
            self.running.retain(|_, task| !task.is_ended());
            match waiting_mirrors(&self.store).await {
                Ok(waiting) => {
                    for name in waiting {
                        if !self.running.contains_key(&name) {
                            self.start(name);
                        }
                    }
                }
                // The next search may succeed.
                Err(error) => tracing::debug!(event = "mirrors.unknown", "cannot find mirrors: {error}"),
            }
        }
    }

    fn start(&mut self, name: String) {
        let owner = self.owner.clone();
        let nodes = self.nodes.clone();
        let (options, routes) = (self.http.options().clone(), Arc::clone(self.http.routes()));
        let mirror = name.clone();
        let copy = move |stop: StopSignal| {
            // The connections belong to the thread, so the broker's client cannot be used.
            let work = async {
                let http = HttpClient::new(options).with_routes(routes);
                let metadata = MetadataClient::new(http.clone(), nodes, MetadataClientOptions::default());
                run(MIRROR_FEATURES, &mirror, &owner, &Controllers { metadata, http }, None).await
            };
            match executor::block_on(1, stop.or(work)) {
                Ok(Some(Ok(true))) => tracing::info!(event = "mirror.ended", %mirror, "mirroring has ended"),
                Ok(Some(Ok(false)) | None) => {}
                Ok(Some(Err(error))) => {
                    tracing::warn!(event = "mirror.failed", %mirror, "mirroring failed: {error}");
                }
                Err(error) => {
                    tracing::warn!(event = "mirror.failed", %mirror, "cannot start a thread: {error}")
                }
            }
        };
        let task = self.tasks.spawn_blocking(TaskKind::Background, "mirror", copy);
        self.running.insert(name, task);
    }
}
