//! Runs the link: sends the requests of the state machine, returns their results to it, and sleeps
//! until its next deadline.

use std::{
    path::PathBuf,
    sync::{Arc, atomic::AtomicBool},
};

use data_dirs::{DirectoryStamps, refusal_file};
use futures_util::{FutureExt, StreamExt, stream::FuturesUnordered};
use http_api::RegisterBrokerRequest;
use metadata_cache::image::SharedImage;
use metadata_client::{ControllerDiscovery, HttpClient};
use runtime::blocking;
use tokio::time::Instant;

use super::{
    link::ControllerLink,
    state_machine::LinkStateMachine,
    types::{Action, Job, JobId, JobResult, LinkConfig, LinkEnd},
};
use crate::health::HealthSource;

/// The task that runs a link, with its dependencies.
#[derive(Debug)]
pub(crate) struct ControllerLinkTask {
    pub(crate) link: ControllerLink,
    pub(crate) http: HttpClient,
    pub(crate) discovery: ControllerDiscovery,
    pub(crate) config: LinkConfig,
    pub(crate) registration: RegisterBrokerRequest,
    /// The directory stamps in the registration.
    pub(crate) stamps: DirectoryStamps,
    /// The available data directories, which store the id of the quorum.
    pub(crate) data_dirs: Arc<[PathBuf]>,
    pub(crate) is_quorum_id_stored: AtomicBool,
    /// The image to which pulled metadata is applied.
    pub(crate) image: SharedImage,
    pub(crate) health: HealthSource,
}

impl ControllerLinkTask {
    /// Runs the link until it ends, and returns the reason.
    pub(crate) async fn run(&self) -> LinkEnd {
        let handle = self.link.handle();
        let mut running = FuturesUnordered::new();
        let mut completed = None;
        loop {
            let (end, deadline) = self.link.step(|machine, now| {
                if let Some((id, result)) = completed.take() {
                    machine.complete(now, id, result);
                }
                while let Some(job) = machine.poll(now) {
                    running.push(self.run_job(job).boxed());
                }
                (machine.ended().cloned(), machine.deadline())
            });
            if let Some(end) = end {
                return end;
            }
            tokio::select! {
                next = running.next(), if !running.is_empty() => completed = next,
                () = handle.refresh_requested() => self.link.step(|machine, _| machine.refresh_metadata()),
                () = handle.renewal_requested() => self.link.step(LinkStateMachine::renew_registration),
                () = self.link.updated() => {}
                () = sleep_until(deadline.map(|time| handle.instant_of(time))) => {}
            }
        }
    }

    async fn run_job(&self, job: Job) -> (JobId, JobResult) {
        let result = match job.action {
            Action::Discover => JobResult::Discovered(self.discover().await),
            Action::Register { url } => JobResult::Registered(self.register(&url).await),
            Action::Heartbeat { url, mut request } => {
                request.health = Some(self.health.for_heartbeat());
                JobResult::Heartbeat(self.send_heartbeat(&url, &request).await)
            }
            Action::Pull { url, since } => JobResult::Pulled(self.pull(&url, since).await),
        };
        if let Some(refused) = self.http.take_refused_position() {
            let data_dirs = Arc::clone(&self.data_dirs);
            blocking::run(move || refusal_file::store(&data_dirs, refused.version)).await;
        }
        (job.id, result)
    }
}

async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}
