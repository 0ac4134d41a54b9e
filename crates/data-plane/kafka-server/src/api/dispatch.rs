//! Dispatches requests to their handlers and encodes the responses.

use std::{
    future::Future,
    sync::{Arc, Mutex, atomic::AtomicBool},
};

use auth::quotas::{BROKER_CLIENT_IDS, measure};
use bytes::Bytes;
use futures_util::FutureExt;
use kafka_wire::{ApiKey, encode_response, header::IncomingRequest};
use runtime::{
    budget::{Owner, Reservation},
    cpu,
    spans::{self, Span},
};
use tokio::{sync::OwnedSemaphorePermit, time::Instant};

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
    shared::{Client, RequestContext, join_pieces},
    streams_group_describe, streams_group_heartbeat, streams_group_topology_description_update, sync_group,
    txn_offset_commit, unregister_broker, update_features, write_share_group_state, write_txn_markers,
};
use crate::{
    Server,
    cost::{self, Bounded, DecodedRequest, RequestBody, StartedRequest},
    memory::ConnectionMemory,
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
    if !matches!(header.key, ApiKey::Produce | ApiKey::Fetch | ApiKey::ShareFetch | ApiKey::ApiVersions) {
        cpu::forfeit_credit();
    }
    let context = RequestContext {
        server: Arc::clone(server),
        client: Arc::clone(client),
        header,
        memory: request.memory,
        processing_memory: Mutex::default(),
        accounts: request.accounts,
        permissions: (!client.permissions.is_unlimited()).then(|| client.permissions.for_request()),
        body_bytes: body.len(),
        request_bytes: request.bytes.len(),
        is_pipelined: request.is_pipelined,
        is_long_work: false,
        has_stale_metadata: AtomicBool::new(false),
        arrived,
        quota,
    };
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
    let key = context.header.key;
    let client_id = context.client_id();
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

/// Like [`cost::admit`], but also charges the processing time to the client if a request quota
/// applies.
async fn start_charged(context: RequestContext, body: Bytes) -> Result<PendingOutcome, String> {
    match context.time_charge() {
        Some(charge) => Box::pin(start_timed(context, body, charge)).await,
        None => cost::admit(context, &body).await,
    }
}

/// Like [`cost::admit`], but also charges the processing time to the client.
async fn start_timed(
    context: RequestContext,
    body: Bytes,
    charge: TimeCharge,
) -> Result<PendingOutcome, String> {
    let (pending, started) = measure(cost::admit(context, &body)).await;
    let pending = pending?;
    let outcome = async move {
        let (outcome, finished) = measure(pending).await;
        charge.charge(started + finished);
        outcome
    };
    Ok(outcome.boxed())
}

/// Compiles a handler in this crate, with optimization.
macro_rules! hot {
    ($run:ident($body:ident, $handler:path)) => {{
        fn decode_hot(body: RequestBody<'_>) -> DecodedRequest {
            $run(body, $handler)
        }
        decode_hot($body)
    }};
}

/// Decodes a request for the handler of its API.
///
/// Inline, so that the cold crate `broker` compiles the handlers that are not marked as hot.
#[inline]
pub(crate) fn decode(body: RequestBody<'_>) -> DecodedRequest {
    match body.context.header.key {
        ApiKey::Produce => hot!(run_pipelined(body, produce::start)),
        ApiKey::Fetch => hot!(run_fetch(body, fetch::handle)),
        ApiKey::ListOffsets => hot!(run_in_turn(body, list_offsets::handle)),
        ApiKey::Metadata => hot!(run_in_turn(body, metadata::handle)),
        ApiKey::OffsetCommit => hot!(run_pipelined(body, offset_commit::start)),
        ApiKey::OffsetFetch => hot!(run_in_turn(body, offset_fetch::handle)),
        ApiKey::FindCoordinator => run_in_turn(body, find_coordinator::handle),
        ApiKey::JoinGroup => hot!(run_in_turn(body, join_group::handle)),
        ApiKey::Heartbeat => hot!(run_in_turn(body, heartbeat::handle)),
        ApiKey::LeaveGroup => run_in_turn(body, leave_group::handle),
        ApiKey::SyncGroup => hot!(run_in_turn(body, sync_group::handle)),
        ApiKey::DescribeGroups => run_in_turn(body, describe_groups::handle),
        ApiKey::ListGroups => run_in_turn(body, list_groups::handle),
        ApiKey::ApiVersions => run_in_turn(body, api_versions::handle),
        ApiKey::SaslHandshake | ApiKey::SaslAuthenticate => {
            DecodedRequest::Invalid("SASL requests must be handled before dispatch".to_owned())
        }
        ApiKey::CreateTopics => run_in_turn(body, create_topics::handle),
        ApiKey::DeleteTopics => run_in_turn(body, delete_topics::handle),
        ApiKey::DeleteRecords => run_in_turn(body, delete_records::handle),
        ApiKey::InitProducerId => run_in_turn(body, init_producer_id::handle),
        ApiKey::OffsetForLeaderEpoch => run_in_turn(body, offset_for_leader_epoch::handle),
        ApiKey::AddPartitionsToTxn => hot!(run_in_turn(body, add_partitions_to_txn::handle)),
        ApiKey::AddOffsetsToTxn => hot!(run_in_turn(body, add_offsets_to_txn::handle)),
        ApiKey::EndTxn => hot!(run_in_turn(body, end_txn::handle)),
        ApiKey::WriteTxnMarkers => hot!(run_in_turn(body, write_txn_markers::handle)),
        ApiKey::TxnOffsetCommit => hot!(run_in_turn(body, txn_offset_commit::handle)),
        ApiKey::DescribeAcls => run_in_turn(body, describe_acls::handle),
        ApiKey::CreateAcls => run_in_turn(body, create_acls::handle),
        ApiKey::DeleteAcls => run_in_turn(body, delete_acls::handle),
        ApiKey::DescribeConfigs => run_in_turn(body, describe_configs::handle),
        ApiKey::AlterConfigs => run_in_turn(body, alter_configs::handle),
        ApiKey::DescribeLogDirs => run_in_turn(body, describe_log_dirs::handle),
        ApiKey::AlterReplicaLogDirs => run_in_turn(body, alter_replica_log_dirs::handle),
        ApiKey::CreatePartitions => run_in_turn(body, create_partitions::handle),
        ApiKey::DeleteGroups => run_in_turn(body, delete_groups::handle),
        ApiKey::ElectLeaders => run_in_turn(body, elect_leaders::handle),
        ApiKey::IncrementalAlterConfigs => run_in_turn(body, incremental_alter_configs::handle),
        ApiKey::AlterPartitionReassignments => run_in_turn(body, alter_partition_reassignments::handle),
        ApiKey::ListPartitionReassignments => run_in_turn(body, list_partition_reassignments::handle),
        ApiKey::OffsetDelete => run_in_turn(body, offset_delete::handle),
        ApiKey::DescribeClientQuotas => run_in_turn(body, describe_client_quotas::handle),
        ApiKey::AlterClientQuotas => run_in_turn(body, alter_client_quotas::handle),
        ApiKey::DescribeUserScramCredentials => run_in_turn(body, describe_user_scram_credentials::handle),
        ApiKey::AlterUserScramCredentials => run_in_turn(body, alter_user_scram_credentials::handle),
        ApiKey::DescribeQuorum => run_in_turn(body, describe_quorum::handle),
        ApiKey::UpdateFeatures => run_in_turn(body, update_features::handle),
        ApiKey::DescribeProducers => run_in_turn(body, describe_producers::handle),
        ApiKey::UnregisterBroker => run_in_turn(body, unregister_broker::handle),
        ApiKey::DescribeTransactions => run_in_turn(body, describe_transactions::handle),
        ApiKey::ListTransactions => run_in_turn(body, list_transactions::handle),
        ApiKey::DescribeCluster => run_in_turn(body, describe_cluster::handle),
        ApiKey::ListConfigResources => run_in_turn(body, list_config_resources::handle),
        ApiKey::DescribeTopicPartitions => run_in_turn(body, describe_topic_partitions::handle),
        ApiKey::ConsumerGroupHeartbeat => hot!(run_in_turn(body, consumer_group_heartbeat::handle)),
        ApiKey::ConsumerGroupDescribe => run_in_turn(body, consumer_group_describe::handle),
        ApiKey::ShareGroupHeartbeat => run_in_turn(body, share_group_heartbeat::handle),
        ApiKey::ShareGroupDescribe => run_in_turn(body, share_group_describe::handle),
        ApiKey::ShareFetch => hot!(run_fetch(body, share_fetch::handle)),
        ApiKey::ShareAcknowledge => hot!(run_in_turn(body, share_acknowledge::handle)),
        ApiKey::DescribeShareGroupOffsets => run_in_turn(body, describe_share_group_offsets::handle),
        ApiKey::AlterShareGroupOffsets => run_in_turn(body, alter_share_group_offsets::handle),
        ApiKey::DeleteShareGroupOffsets => run_in_turn(body, delete_share_group_offsets::handle),
        ApiKey::InitializeShareGroupState => run_in_turn(body, initialize_share_group_state::handle),
        ApiKey::ReadShareGroupState => run_in_turn(body, read_share_group_state::handle),
        ApiKey::WriteShareGroupState => hot!(run_pipelined(body, write_share_group_state::start)),
        ApiKey::DeleteShareGroupState => run_in_turn(body, delete_share_group_state::handle),
        ApiKey::ReadShareGroupStateSummary => run_in_turn(body, read_share_group_state_summary::handle),
        ApiKey::StreamsGroupHeartbeat => run_in_turn(body, streams_group_heartbeat::handle),
        ApiKey::StreamsGroupDescribe => run_in_turn(body, streams_group_describe::handle),
        ApiKey::StreamsGroupTopologyDescriptionUpdate => {
            run_in_turn(body, streams_group_topology_description_update::handle)
        }
    }
}

/// Starts a request as soon as it is read. The handler checks the permissions.
fn run_pipelined<R: Bounded, F>(body: RequestBody<'_>, start: fn(RequestContext, R) -> F) -> DecodedRequest
where
    F: Future<Output = PendingOutcome> + Send + 'static,
{
    body.decode(move |context, request| StartedRequest::Pipelined(start(context, request).boxed()))
}

/// Runs a fetch in its turn. The handler checks the permissions and reserves memory for records.
fn run_fetch<R: Bounded, F>(body: RequestBody<'_>, handle: fn(RequestContext, R) -> F) -> DecodedRequest
where
    F: Future<Output = RequestOutcome> + Send + 'static,
{
    body.decode(move |context, request| StartedRequest::InTurn(handle(context, request).boxed()))
}

/// Checks the permissions for a request, and runs it after the earlier requests on the connection.
fn run_in_turn<R, F>(body: RequestBody<'_>, handle: fn(Arc<RequestContext>, R) -> F) -> DecodedRequest
where
    R: Guarded + Bounded,
    R::Response: Send,
    F: Future<Output = R::Response> + Send + 'static,
{
    body.decode(move |mut context, request: R| {
        let early_memory = context
            .waits_for_group()
            .then(|| [std::mem::take(&mut context.memory), context.take_processing_memory()]);
        let connection = early_memory.is_some().then(|| Arc::clone(&context.client.memory));
        let context = Arc::new(context);
        let outcome = async move {
            cpu::take_turn().await;
            drop(early_memory);
            if !R::IS_REPEATABLE {
                return context.respond(run_checked(&context, request, handle).await);
            }
            let mut memory = Reservation::default();
            loop {
                let turn = if request.has_unknown_size() { description_turn(&context).await } else { None };
                let attempt = run_checked(&context, request.clone(), handle);
                let bytes = match context.try_respond(attempt.await, memory) {
                    Ok(outcome) => return outcome,
                    Err(bytes) => bytes,
                };
                drop(turn);
                // The state can grow during the wait.
                memory = context.accounts.responses.reserve(bytes + bytes / 8).await;
            }
        };
        StartedRequest::InTurn(match connection {
            Some(connection) => end_at_shortage(outcome.boxed(), connection).boxed(),
            None => outcome.boxed(),
        })
    })
}

/// Waits until the client's owner can build another response of unknown size. Nodes do not wait.
async fn description_turn(context: &RequestContext) -> Option<OwnedSemaphorePermit> {
    let owner = Some(context.client.session.owner()).filter(|owner| *owner != Owner::Cluster)?;
    // The writer polls a request once before it sends earlier responses, which can take long.
    tokio::task::yield_now().await;
    Some(context.server.memory.descriptions.acquire(owner, 1).await)
}

/// Runs a handler for the parts of a request that the client's permissions allow.
async fn run_checked<R: Guarded, F: Future<Output = R::Response>>(
    context: &Arc<RequestContext>,
    request: R,
    handle: fn(Arc<RequestContext>, R) -> F,
) -> R::Response {
    if needs_current_metadata(context.header.key) {
        context.catch_up().await;
    }
    let (request, finish) = match rights::check(context, request) {
        Verdict::Allowed(request, finish) => (request, finish),
        Verdict::Refused(response) => return response,
    };
    context.audit_request();
    let mut response = handle(Arc::clone(context), request).await;
    rights::finish(context, finish, &mut response);
    response
}

/// Whether the handler reads metadata that Kafka's controller would read. A client can send such a
/// request to any broker, right after another broker has acknowledged a change. DeleteRecords
/// needs the same, because it cannot be undone.
fn needs_current_metadata(key: ApiKey) -> bool {
    matches!(
        key,
        ApiKey::AlterConfigs
            | ApiKey::IncrementalAlterConfigs
            | ApiKey::DeleteTopics
            | ApiKey::DeleteRecords
            | ApiKey::CreatePartitions
            | ApiKey::ElectLeaders
            | ApiKey::AlterPartitionReassignments
            | ApiKey::ListPartitionReassignments
            | ApiKey::UpdateFeatures
            | ApiKey::UnregisterBroker
    )
}

/// Closes the connection if the requests behind a long wait hold memory that others need.
async fn end_at_shortage(outcome: PendingOutcome, memory: Arc<ConnectionMemory>) -> RequestOutcome {
    tokio::select! {
        biased;
        outcome = outcome => outcome,
        () = memory.release_requested(Instant::now()) => {
            RequestOutcome::Close("requests that wait for a rebalance hold memory that others need".to_owned())
        }
    }
}
