//! [`DiagnosisReader`]: requests the problems of the cluster from a metadata node. That can take
//! seconds, so it happens in the background.

use std::{sync::Arc, time::Duration};

use common::{MetadataVersion, NodeId, Term};
use explain::Diagnosis;
use http_api::routes;
use metadata_client::survey::{NodeView, newest};
use runtime::{TaskKind, Tasks};
use tokio::{
    sync::oneshot,
    time::{Instant, timeout},
};

use crate::{login::Login, upstream::Upstream};

/// The interval between two requests while neither the quorum nor the metadata changes.
const INTERVAL: Duration = Duration::from_secs(2);

/// An older diagnosis says nothing about the present.
const AGE_MAX: Duration = Duration::from_secs(15);

/// How long an observation waits for a new diagnosis, and how long without an earlier one.
const PATIENCE: Duration = Duration::from_millis(200);
const FIRST_PATIENCE: Duration = Duration::from_secs(1);

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The values whose change makes a diagnosis outdated. A node that does not respond has none.
type Basis = Vec<Option<(Term, Option<NodeId>, MetadataVersion, bool)>>;

#[derive(Debug)]
pub(super) struct DiagnosisReader {
    latest: Option<(Instant, Arc<Diagnosis>)>,
    /// The last request, and the node that received it.
    asked: Option<(Instant, Basis, String)>,
    response: Option<oneshot::Receiver<Diagnosis>>,
    tasks: Tasks,
}

impl DiagnosisReader {
    pub(super) fn new(tasks: Tasks) -> Self {
        Self { latest: None, asked: None, response: None, tasks }
    }

    /// Without a recent response, the result has only the problems of `nodes`.
    pub(super) async fn read(
        &mut self,
        upstream: &Upstream,
        login: &Login,
        nodes: &[NodeView],
    ) -> Arc<Diagnosis> {
        match newest(nodes) {
            Some((_, url)) => self.ask_if_due(upstream, login, url, nodes),
            None => (self.latest, self.response) = (None, None),
        }
        self.latest.take_if(|(at, _)| at.elapsed() > AGE_MAX);
        let observed: Vec<_> = nodes.iter().map(NodeView::observed).collect();
        let patience = if self.latest.is_some() { PATIENCE } else { FIRST_PATIENCE };
        if let (Some(response), Some((asked_at, ..))) = (&mut self.response, &self.asked)
            && let Ok(result) = timeout(patience, response).await
        {
            self.latest = result.ok().map(|mut diagnosis| {
                explain::add_outsiders(&mut diagnosis, &observed);
                (*asked_at, Arc::new(diagnosis))
            });
            self.response = None;
        }
        let unknown = || Arc::new(explain::diagnose_quorum(&observed));
        self.latest.as_ref().map_or_else(unknown, |(_, diagnosis)| Arc::clone(diagnosis))
    }

    fn ask_if_due(&mut self, upstream: &Upstream, login: &Login, url: &str, nodes: &[NodeView]) {
        let statuses = nodes.iter().map(|node| node.response.as_ref().ok());
        let basis: Basis = statuses
            .map(|status| {
                status.map(|it| (it.current_term, it.leader_id, it.metadata_version, it.problem.is_some()))
            })
            .collect();
        if let Some((at, known, node)) = &self.asked
            && node == url
            && (self.response.is_some() || (at.elapsed() < INTERVAL && *known == basis))
        {
            return;
        }
        let (sender, receiver) = oneshot::channel();
        self.asked = Some((Instant::now(), basis, url.to_owned()));
        self.response = Some(receiver);
        let (upstream, login, url) = (upstream.clone(), login.clone(), url.to_owned());
        self.tasks.spawn(TaskKind::Background, "console.diagnosis", move |stop| async move {
            let request = upstream.get(&login, &url, routes::LIST_PROBLEMS.path, REQUEST_TIMEOUT);
            if let Some(Ok(diagnosis)) = stop.or(request).await {
                // The observer may have ended.
                let _ = sender.send(diagnosis);
            }
        });
    }
}
