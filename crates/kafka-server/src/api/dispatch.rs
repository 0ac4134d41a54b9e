//! Dispatches requests to their handlers and encodes the responses.

use std::{future::Future, sync::Arc};

use bytes::Bytes;
use futures_util::FutureExt;
use kafka_wire::{ApiKey, encode_response, header::IncomingRequest};
use runtime::{
    quotas::{BROKER_CLIENT_IDS, measure},
    spans::{self, Span},
};
use tokio::time::Instant;

use super::{
    add_offsets_to_txn, add_partitions_to_txn, alter_client_quotas, alter_configs,
    alter_partition_reassignments, alter_replica_log_dirs, alter_share_group_offsets,
    alter_user_scram_credentials, api_versions, consumer_group_describe, consumer_group_heartbeat,
    create_acls, create_partitions, create_topics, delete_acls, delete_groups, delete_records,
    delete_share_group_offsets, delete_share_group_state, delete_topics, describe_acls,
    describe_client_quotas, describe_cluster, describe_configs, describe_groups, describe_log_dirs,
    describe_producers, describe_quorum, describe_share_group_offsets, describe_topic_partitions,
    describe_transactions, describe_user_scram_credentials, elect_leaders, end_txn, fetch, find_coordinator,
    heartbeat, incremental_alter_configs, init_producer_id, initialize_share_group_state, join_group,
    leave_group, list_config_resources, list_groups, list_offsets, list_partition_reassignments,
    list_transactions, metadata, offset_commit, offset_delete, offset_fetch, offset_for_leader_epoch,
    produce, read_share_group_state, read_share_group_state_summary, share_acknowledge, share_fetch,
    share_group_describe, share_group_heartbeat,
    shared::{Client, RequestContext, features, join_pieces},
    sync_group, txn_offset_commit, unregister_broker, update_features, write_share_group_state,
    write_txn_markers,
};
use crate::{
    Server,
    limits::MemoryPermit,
    quotas::{RequestQuota, TimeCharge},
    reader::Request,
    rights::{self, Guarded, Verdict},
    writer::{PendingOutcome, RequestOutcome},
};

/// Starts processing a request. The connection awaits outcomes in request order. An error closes
/// the connection.
pub(crate) async fn start(
    server: &Arc<Server>,
    client: &Arc<Client>,
    request: Request,
    quota: RequestQuota,
) -> Result<PendingOutcome, String> {
    let arrived = Instant::now();
    let incoming = IncomingRequest::read(&request.bytes).map_err(|error| error.to_string())?;
    let (header, body) = match incoming {
        IncomingRequest::Request { header, body } => (header, body),
        IncomingRequest::UnsupportedApiVersions { correlation_id } => {
            let response = api_versions::unsupported();
            let frame = encode_response(correlation_id, 0, &response).map_err(|error| error.to_string())?;
            server.metrics.request(ApiKey::ApiVersions.name(), arrived.elapsed());
            return Ok(std::future::ready(RequestOutcome::Response(join_pieces(&frame, Vec::new()))).boxed());
        }
    };
    let (server, client) = (Arc::clone(server), Arc::clone(client));
    let context = RequestContext { server, client, header, memory: request.memory, arrived, quota };
    context.client.connection.note_request(context.client_id(), arrived);
    match request_span(&context) {
        Some(span) => Box::pin(start_traced(context, body, span)).await,
        None => start_charged(context, body).await,
    }
}

/// Starts a tracing span for a request. Requests from other brokers get none, unless they write
/// records on behalf of REST API clients.
fn request_span(context: &RequestContext) -> Option<Span> {
    if !spans::is_enabled() {
        return None;
    }
    let (key, client_id) = (context.header.key, context.client_id());
    if key != ApiKey::Produce && client_id.starts_with(BROKER_CLIENT_IDS) {
        return None;
    }
    let mut span = spans::start_request(key.name(), None)?;
    span.set("messaging.system", "kafka").set("messaging.client.id", client_id);
    span.set("client.address", context.client.session.address().to_string());
    Some(span)
}

/// Like [`start_charged`], but also keeps the request's span open until the response is ready.
async fn start_traced(
    context: RequestContext,
    body: Bytes,
    mut span: Span,
) -> Result<PendingOutcome, String> {
    let parent = Some(span.context());
    let pending = match spans::within(parent, start_charged(context, body)).await {
        Ok(pending) => pending,
        Err(reason) => {
            span.fail(&reason);
            return Err(reason);
        }
    };
    let outcome = async move {
        let outcome = spans::within(parent, pending).await;
        if let RequestOutcome::Close(reason) = &outcome {
            span.fail(reason);
        }
        drop(span);
        outcome
    };
    Ok(outcome.boxed())
}

/// Like [`start_handler`], but also charges the processing time to the client if a request quota
/// applies.
async fn start_charged(context: RequestContext, body: Bytes) -> Result<PendingOutcome, String> {
    match context.time_charge() {
        Some(charge) => Box::pin(start_timed(context, body, charge)).await,
        None => start_handler(context, &body).await,
    }
}

/// Like [`start_handler`], but also charges the processing time to the client.
async fn start_timed(
    context: RequestContext,
    body: Bytes,
    charge: TimeCharge,
) -> Result<PendingOutcome, String> {
    let (pending, started) = measure(start_handler(context, &body)).await;
    let pending = pending?;
    let outcome = async move {
        let (outcome, finished) = measure(pending).await;
        charge.charge(started + finished);
        outcome
    };
    Ok(outcome.boxed())
}

/// Calls the handler for the request's API.
async fn start_handler(context: RequestContext, body: &Bytes) -> Result<PendingOutcome, String> {
    match context.header.key {
        // Boxed, so that idle connections do not reserve memory for this future.
        ApiKey::Produce => Box::pin(produce::start(context, body)).await,
        ApiKey::Fetch => fetch::start(context, body),
        ApiKey::ListOffsets => run_in_turn(context, body, list_offsets::handle),
        ApiKey::Metadata => run_in_turn(context, body, metadata::handle),
        ApiKey::OffsetCommit => Box::pin(offset_commit::start(context, body)).await,
        ApiKey::OffsetFetch => run_in_turn(context, body, offset_fetch::handle),
        ApiKey::FindCoordinator => run_in_turn(context, body, find_coordinator::handle),
        ApiKey::JoinGroup => run_in_turn(context, body, join_group::handle),
        ApiKey::Heartbeat => run_in_turn(context, body, heartbeat::handle),
        ApiKey::LeaveGroup => run_in_turn(context, body, leave_group::handle),
        ApiKey::SyncGroup => run_in_turn(context, body, sync_group::handle),
        ApiKey::DescribeGroups => run_in_turn(context, body, describe_groups::handle),
        ApiKey::ListGroups => run_in_turn(context, body, list_groups::handle),
        ApiKey::ApiVersions => run_in_turn(context, body, api_versions::handle),
        ApiKey::SaslHandshake | ApiKey::SaslAuthenticate => {
            Err("SASL requests must be handled before dispatch".to_owned())
        }
        ApiKey::CreateTopics => run_in_turn(context, body, create_topics::handle),
        ApiKey::DeleteTopics => run_in_turn(context, body, delete_topics::handle),
        ApiKey::DeleteRecords => run_in_turn(context, body, delete_records::handle),
        ApiKey::InitProducerId => run_in_turn(context, body, init_producer_id::handle),
        ApiKey::OffsetForLeaderEpoch => run_in_turn(context, body, offset_for_leader_epoch::handle),
        ApiKey::AddPartitionsToTxn => run_in_turn(context, body, add_partitions_to_txn::handle),
        ApiKey::AddOffsetsToTxn => run_in_turn(context, body, add_offsets_to_txn::handle),
        ApiKey::EndTxn => run_in_turn(context, body, end_txn::handle),
        ApiKey::WriteTxnMarkers => run_in_turn(context, body, write_txn_markers::handle),
        ApiKey::TxnOffsetCommit => run_in_turn(context, body, txn_offset_commit::handle),
        ApiKey::DescribeAcls => run_in_turn(context, body, describe_acls::handle),
        ApiKey::CreateAcls => run_in_turn(context, body, create_acls::handle),
        ApiKey::DeleteAcls => run_in_turn(context, body, delete_acls::handle),
        ApiKey::DescribeConfigs => run_in_turn(context, body, describe_configs::handle),
        ApiKey::AlterConfigs => run_in_turn(context, body, alter_configs::handle),
        ApiKey::DescribeLogDirs => run_in_turn(context, body, describe_log_dirs::handle),
        ApiKey::AlterReplicaLogDirs => run_in_turn(context, body, alter_replica_log_dirs::handle),
        ApiKey::CreatePartitions => run_in_turn(context, body, create_partitions::handle),
        ApiKey::DeleteGroups => run_in_turn(context, body, delete_groups::handle),
        ApiKey::ElectLeaders => run_in_turn(context, body, elect_leaders::handle),
        ApiKey::IncrementalAlterConfigs => run_in_turn(context, body, incremental_alter_configs::handle),
        ApiKey::AlterPartitionReassignments => {
            run_in_turn(context, body, alter_partition_reassignments::handle)
        }
        ApiKey::ListPartitionReassignments => {
            run_in_turn(context, body, list_partition_reassignments::handle)
        }
        ApiKey::OffsetDelete => run_in_turn(context, body, offset_delete::handle),
        ApiKey::DescribeClientQuotas => run_in_turn(context, body, describe_client_quotas::handle),
        ApiKey::AlterClientQuotas => run_in_turn(context, body, alter_client_quotas::handle),
        ApiKey::DescribeUserScramCredentials => {
            run_in_turn(context, body, describe_user_scram_credentials::handle)
        }
        ApiKey::AlterUserScramCredentials => run_in_turn(context, body, alter_user_scram_credentials::handle),
        ApiKey::DescribeQuorum => run_in_turn(context, body, describe_quorum::handle),
        ApiKey::UpdateFeatures => run_in_turn(context, body, update_features::handle),
        ApiKey::DescribeProducers => run_in_turn(context, body, describe_producers::handle),
        ApiKey::UnregisterBroker => run_in_turn(context, body, unregister_broker::handle),
        ApiKey::DescribeTransactions => run_in_turn(context, body, describe_transactions::handle),
        ApiKey::ListTransactions => run_in_turn(context, body, list_transactions::handle),
        ApiKey::DescribeCluster => run_in_turn(context, body, describe_cluster::handle),
        ApiKey::ListConfigResources => run_in_turn(context, body, list_config_resources::handle),
        ApiKey::DescribeTopicPartitions => run_in_turn(context, body, describe_topic_partitions::handle),
        ApiKey::ConsumerGroupHeartbeat => run_in_turn(context, body, consumer_group_heartbeat::handle),
        ApiKey::ConsumerGroupDescribe => run_in_turn(context, body, consumer_group_describe::handle),
        _ => Box::pin(start_share_handler(context, body)).await,
    }
}

/// Calls the handler for a share group API.
async fn start_share_handler(context: RequestContext, body: &Bytes) -> Result<PendingOutcome, String> {
    let (key, level) = (context.header.key, context.server.config.feature_level());
    if !features::is_supported(key, level) {
        return Err(format!("{} requires a feature level higher than {level}", key.name()));
    }
    match key {
        ApiKey::ShareGroupHeartbeat => run_in_turn(context, body, share_group_heartbeat::handle),
        ApiKey::ShareGroupDescribe => run_in_turn(context, body, share_group_describe::handle),
        ApiKey::ShareFetch => share_fetch::start(context, body),
        ApiKey::ShareAcknowledge => run_in_turn(context, body, share_acknowledge::handle),
        ApiKey::DescribeShareGroupOffsets => run_in_turn(context, body, describe_share_group_offsets::handle),
        ApiKey::AlterShareGroupOffsets => run_in_turn(context, body, alter_share_group_offsets::handle),
        ApiKey::DeleteShareGroupOffsets => run_in_turn(context, body, delete_share_group_offsets::handle),
        ApiKey::InitializeShareGroupState => run_in_turn(context, body, initialize_share_group_state::handle),
        ApiKey::ReadShareGroupState => run_in_turn(context, body, read_share_group_state::handle),
        ApiKey::WriteShareGroupState => write_share_group_state::start(context, body).await,
        ApiKey::DeleteShareGroupState => run_in_turn(context, body, delete_share_group_state::handle),
        ApiKey::ReadShareGroupStateSummary => {
            run_in_turn(context, body, read_share_group_state_summary::handle)
        }
        key => Err(format!("{} has no handler", key.name())),
    }
}

/// Checks the permissions for a request, and runs it after the earlier requests on the connection.
fn run_in_turn<R, F>(
    mut context: RequestContext,
    body: &Bytes,
    handle: impl FnOnce(Arc<RequestContext>, R) -> F + Send + 'static,
) -> Result<PendingOutcome, String>
where
    R: Guarded + Send + 'static,
    R::Response: Send,
    F: Future<Output = R::Response> + Send,
{
    let request = R::from_body(body, context.header.version).map_err(|error| error.to_string())?;
    // Release the memory early: these requests can wait minutes for other group members, and their
    // handlers copy any data that they keep.
    let releases_memory_early = matches!(context.header.key, ApiKey::JoinGroup | ApiKey::SyncGroup);
    let mut memory = std::mem::take(&mut context.memory);
    let context = Arc::new(context);
    let outcome = async move {
        let (request, finish) = match rights::check(&context, request) {
            Verdict::Allowed(request, finish) => (request, finish),
            Verdict::Refused(response) => {
                return context.respond(response, Vec::new(), MemoryPermit::default());
            }
        };
        context.audit_request();
        let response = handle(Arc::clone(&context), request);
        if releases_memory_early {
            memory = MemoryPermit::default();
        }
        let mut response = response.await;
        rights::finish(&context, finish, &mut response);
        drop(memory);
        context.respond(response, Vec::new(), MemoryPermit::default())
    };
    Ok(outcome.boxed())
}
