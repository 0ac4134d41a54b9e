//! EndTxn (26), versions 0 to 5: commits or aborts a transaction.
//!
//! Since version 5, the response contains the producer's identity for its next transaction
//! (KIP-890).

use std::sync::Arc;

use coordinator::{
    ProducerId,
    transactions::{EndTxn, ProducerIdentity, Verdict as TransactionVerdict},
};
use kafka_wire::messages::{EndTxnRequest, EndTxnResponse};

use super::prelude::*;

/// First version that bumps the producer epoch.
const RAISES_EPOCH_SINCE: i16 = 5;

impl Api for EndTxnRequest {
    const PERMISSION: Permission =
        Permission::new(Need::TransactionalId(Operation::Write), "Write on the transactional id");
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: EndTxnRequest) -> EndTxnResponse {
    let end = EndTxn {
        transactional_id: request.transactional_id.as_str().into(),
        producer: ProducerIdentity { id: ProducerId(request.producer_id), epoch: request.producer_epoch },
        verdict: if request.committed { TransactionVerdict::Commit } else { TransactionVerdict::Abort },
        raises_epoch: context.version() >= RAISES_EPOCH_SINCE,
    };
    match context.call_transaction_coordinator(&request.transactional_id, end).await {
        Ok(next) => {
            EndTxnResponse { producer_id: next.id.0, producer_epoch: next.epoch, ..EndTxnResponse::default() }
        }
        Err(error_code) => EndTxnResponse { error_code, ..EndTxnResponse::default() },
    }
}

fn authorize(request: EndTxnRequest, guard: &Guard<'_>) -> Verdict<EndTxnRequest> {
    if guard.transactional_id(Operation::Write, &request.transactional_id) {
        return allowed(request);
    }
    Verdict::Refused(EndTxnResponse {
        error_code: ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
        ..EndTxnResponse::default()
    })
}
