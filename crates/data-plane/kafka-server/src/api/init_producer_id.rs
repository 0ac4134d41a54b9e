//! InitProducerId (22), versions 0 to 5: assigns a producer id and epoch.
//!
//! Each request without a transactional id gets a new id with epoch 0. For a request with a
//! transactional id, the transaction coordinator fences earlier producers and aborts their
//! transaction.

use std::sync::Arc;

use coordinator::{
    ProducerId,
    transactions::{DescribeTransaction, InitProducerId, ProducerIdentity, TransactionStatus},
};
use kafka_wire::messages::{InitProducerIdRequest, InitProducerIdResponse};

use super::prelude::*;
use crate::errors;

impl Api for InitProducerIdRequest {
    const PERMISSION: Permission = Permission::new(
        Need::TransactionalId(Operation::Write),
        "Write on the transactional id; without one, Write on any topic or IdempotentWrite on the cluster",
    );
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Handler;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    #[inline]
    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: InitProducerIdRequest) -> InitProducerIdResponse {
    let failed = |error_code| InitProducerIdResponse {
        error_code,
        producer_id: -1,
        producer_epoch: -1,
        ..InitProducerIdResponse::default()
    };
    if let Some(transactional_id) = &request.transactional_id {
        return match init_transactional(&context, transactional_id, &request).await {
            Ok(ProducerIdentity { id, epoch }) => InitProducerIdResponse {
                producer_id: id.0,
                producer_epoch: epoch,
                ..InitProducerIdResponse::default()
            },
            Err(error_code) => failed(error_code),
        };
    }
    match context.server.producer_ids.next().await {
        Ok(producer_id) => {
            InitProducerIdResponse { producer_id, producer_epoch: 0, ..InitProducerIdResponse::default() }
        }
        Err(error) => {
            tracing::warn!(event = "kafka.no_producer_id", "{error}");
            failed(errors::from_producer_id_error(&error))
        }
    }
}

async fn init_transactional(
    context: &RequestContext,
    transactional_id: &str,
    request: &InitProducerIdRequest,
) -> Result<ProducerIdentity, ErrorCode> {
    let producer = ProducerIdentity::parse(request.producer_id, request.producer_epoch)
        .map_err(|error| errors::from_transaction_error(&error))?;
    // Needed for a new transactional id, and when the epochs of the current producer id are
    // exhausted.
    let spare_id = context.server.producer_ids.next().await;
    let spare_id = spare_id.map_err(|error| errors::from_producer_id_error(&error))?;
    let init = InitProducerId {
        transactional_id: transactional_id.into(),
        transaction_timeout_ms: request.transaction_timeout_ms,
        producer,
        spare_id: ProducerId(spare_id),
        requester: context.requester(),
    };
    let audited = is_audited_abort(context, transactional_id)
        .await?
        .then(|| context.audit(format!("aborts the transaction of {transactional_id}")));
    let reply = context.call_transaction_coordinator(transactional_id, init).await;
    if let Some(audited) = audited {
        // With this code, the abort has begun, but its markers are not written yet.
        let code = reply.as_ref().err().filter(|code| **code != ErrorCode::CONCURRENT_TRANSACTIONS);
        audited.finish(code.copied().unwrap_or_default());
    }
    reply
}

/// Whether the request discards the records of an open transaction, and needs an audit entry.
async fn is_audited_abort(context: &RequestContext, transactional_id: &str) -> Result<bool, ErrorCode> {
    if !context.server.authorizer().audits(&context.client.session) {
        return Ok(false);
    }
    let describe = DescribeTransaction { transactional_id: transactional_id.into() };
    match context.call_transaction_coordinator(transactional_id, describe).await {
        Ok(transaction) => Ok(transaction.status == TransactionStatus::Ongoing),
        Err(ErrorCode::TRANSACTIONAL_ID_NOT_FOUND) => Ok(false),
        Err(code) => Err(code),
    }
}

fn authorize(request: InitProducerIdRequest, guard: &Guard<'_>) -> Verdict<InitProducerIdRequest> {
    let error_code = match &request.transactional_id {
        Some(id) => {
            let is_allowed = guard.transactional_id(Operation::Write, id);
            (!is_allowed).then_some(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
        }
        None => {
            (!guard.permissions().may_write_anywhere()).then_some(ErrorCode::CLUSTER_AUTHORIZATION_FAILED)
        }
    };
    match error_code {
        None => allowed(request),
        Some(error_code) => Verdict::Refused(InitProducerIdResponse {
            error_code,
            producer_id: -1,
            producer_epoch: -1,
            ..Default::default()
        }),
    }
}
