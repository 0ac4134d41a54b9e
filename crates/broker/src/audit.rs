//! Connects this broker to the audit log.

use std::sync::Arc;

use auth::audit::deliver;
use common::{BrokerId, ClusterMember, topic_name::AUDIT_TOPIC};
use coordinator_runtime::{AuditLog, AuditWriter};
use http_api::audit::{AppendAuditRequest, AuditEntry};
use metadata_cache::{controller_handle::ControllerHandle, image::SharedImage};
use metadata_client::{HttpClient, MetadataClient, MetadataClientOptions, api};
use runtime::{TaskKind, Tasks};

use crate::{data_plane::DataPlane, settings::Settings};

/// Sends this broker's audit entries to the leader of the audit log.
#[derive(Debug, Clone)]
struct AuditSender {
    broker_id: BrokerId,
    log: AuditLog,
    image: SharedImage,
    http: HttpClient,
}

impl AuditSender {
    /// Returns whether the entries were appended to the log.
    async fn send(self, entries: Vec<AuditEntry>) -> bool {
        let leader = self.image.read(|state| state.topic(AUDIT_TOPIC)?.partitions.first()?.leader);
        let Some(leader) = leader else { return false };
        if leader == self.broker_id {
            return self.log.append(entries).await;
        }
        let Some(url) = self.image.url_of(leader) else { return false };
        let sent = api::append_audit(&AppendAuditRequest { entries }).send(&self.http, &url).await;
        sent.inspect_err(|error| {
            tracing::debug!(event = "audit.not_sent", %leader, %error, "the leader did not accept entries");
        })
        .is_ok()
    }
}

/// Starts the audit writer and event delivery if the audit log is enabled.
pub(crate) fn start(
    settings: &Settings,
    tasks: &Tasks,
    http: &HttpClient,
    image: &SharedImage,
    link: &ControllerHandle,
    data_plane: &DataPlane,
) -> AuditLog {
    let broker_id = settings.broker_id;
    let nodes = settings.metadata_nodes.clone();
    let metadata = MetadataClient::new(http.clone(), nodes.clone(), MetadataClientOptions::default());
    let (log, writer) = AuditWriter::new(
        broker_id,
        settings.brokers,
        nodes,
        Arc::clone(image),
        link.clone(),
        metadata,
        data_plane.services.partitions.clone(),
    );
    if settings.security.has_audit_log() {
        tasks.spawn(TaskKind::Coordinator, "audit.writer", move |stop| writer.run(stop));
        let sender =
            AuditSender { broker_id, log: log.clone(), image: Arc::clone(image), http: http.clone() };
        let authorizer = Arc::clone(&data_plane.services.authorizer);
        let process = ClusterMember::Broker(broker_id);
        let send = move |entries| sender.clone().send(entries);
        tasks.spawn(TaskKind::Request, "audit.delivery", |stop| deliver(authorizer, process, stop, send));
    }
    log
}
