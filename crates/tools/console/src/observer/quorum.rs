//! The Raft status of all metadata nodes.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use common::NodeId;
use futures_util::future::BoxFuture;
use http_api::{raft::RaftTerm, routes};
use metadata_client::{
    HttpError, HttpResponse,
    survey::{self, NodeView, SurveyClient, newest},
};
use runtime::{TaskKind, Tasks};
use tokio::time::Instant;

use crate::{
    login::Login,
    upstream::{READ_TIMEOUT, Upstream},
};

/// The retry interval for fetching the details of the last election.
const ELECTION_PAUSE: Duration = Duration::from_secs(2);

/// Requests the status of all members of the quorum.
#[derive(Debug)]
pub(super) struct QuorumReader {
    /// The address at which each member responded, or else its address in the quorum configuration.
    addresses: Vec<(Option<NodeId>, String)>,
    hung: HungNodes,
    tasks: Tasks,
}

/// The nodes whose last request timed out, by base URL. Clones share them.
#[derive(Debug, Clone, Default)]
struct HungNodes(Arc<Mutex<BTreeMap<String, HttpError>>>);

impl HungNodes {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, HttpError>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Waits only once for a node that hangs, which would otherwise delay every observation. Until the
/// node responds to a request in the background, requests to it fail immediately.
struct QuorumSurvey<'a> {
    reader: &'a QuorumReader,
    upstream: &'a Upstream,
    login: &'a Login,
}

impl SurveyClient for QuorumSurvey<'_> {
    fn get<'a>(&'a self, base_url: &'a str, path: &'a str) -> BoxFuture<'a, Result<HttpResponse, HttpError>> {
        Box::pin(async move {
            if let Some(error) = self.reader.hung.lock().get(base_url) {
                return Err(error.clone());
            }
            let response = self.upstream.fetch(self.login, base_url, path).await;
            if let Err(error @ HttpError::Timeout { .. }) = &response {
                self.reader.hung.lock().insert(base_url.to_owned(), error.clone());
                self.await_recovery(base_url.to_owned(), path.to_owned());
            }
            response
        })
    }
}

impl QuorumSurvey<'_> {
    fn await_recovery(&self, url: String, path: String) {
        let upstream = self.upstream.clone();
        let login = self.login.clone();
        let nodes = Arc::downgrade(&self.reader.hung.0);
        self.reader.tasks.spawn(TaskKind::Background, "console.await_node", move |_| async move {
            loop {
                let response = upstream.fetch(&login, &url, &path).await;
                // The task ends with the observer.
                let Some(hung) = nodes.upgrade().map(HungNodes) else { return };
                if !matches!(response, Err(HttpError::Timeout { .. })) {
                    hung.lock().remove(&url);
                    return;
                }
            }
        });
    }
}

impl QuorumReader {
    pub(super) fn new(tasks: Tasks) -> Self {
        Self { addresses: Vec::new(), hung: HungNodes::default(), tasks }
    }

    /// Returns all members. If no node has ever responded, returns the configured addresses.
    pub(super) async fn read(&mut self, upstream: &Upstream, login: &Login) -> Vec<NodeView> {
        let mut seeds = self.addresses.clone();
        if seeds.is_empty() {
            seeds.extend(upstream.nodes().iter().map(|url| (None, url.clone())));
        }
        let views = survey::quorum(&QuorumSurvey { reader: self, upstream, login }, seeds).await;
        if let Some((newest, _)) = newest(&views) {
            let members =
                views.iter().filter(|view| newest.members.iter().any(|it| Some(it.node_id) == view.id));
            self.addresses = members.map(|view| (view.id, view.url.clone())).collect();
        }
        let controller = views.iter().find(|view| view.is_leader()).map(|view| view.url.clone());
        if controller.is_some() {
            upstream.prefer_node(controller);
        }
        views
    }
}

/// The election of the current controller.
#[derive(Debug, Default)]
pub(super) struct LastElection {
    term: Option<RaftTerm>,
    requested_at: Option<Instant>,
}

impl LastElection {
    /// Asks a new controller how long its election took.
    pub(super) async fn update(&mut self, upstream: &Upstream, login: &Login, nodes: &[NodeView]) {
        let Some((status, url)) = newest(nodes).filter(|(status, _)| status.is_leader) else { return };
        let is_known = self.term.as_ref().is_some_and(|known| known.term == status.current_term);
        if is_known || self.requested_at.is_some_and(|time| time.elapsed() < ELECTION_PAUSE) {
            return;
        }
        self.requested_at = Some(Instant::now());
        let path = format!("{}?limit=1", routes::GET_RAFT_TERMS.path);
        let terms = upstream.get::<Vec<RaftTerm>>(login, url, &path, READ_TIMEOUT).await;
        self.term = terms.unwrap_or_default().into_iter().next();
    }

    pub(super) fn get(&self) -> Option<&RaftTerm> {
        self.term.as_ref()
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_hung_node_delays_only_one_observation() {
        let hung = runtime::listen::bind("127.0.0.1", 0).await.unwrap();
        let upstream = Upstream::new(vec![format!("http://{}", hung.local_addr().unwrap())], None);
        let mut reader = QuorumReader::new(Tasks::new());
        let login = Login::default();
        reader.read(&upstream, &login).await;
        let nodes = reader.read(&upstream, &login).now_or_never().expect("it does not wait again");
        assert!(nodes[0].response.as_ref().unwrap_err().contains("no response"), "{nodes:?}");
        drop(hung);
        while !reader.hung.lock().is_empty() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}
