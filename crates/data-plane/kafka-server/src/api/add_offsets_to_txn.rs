//! AddOffsetsToTxn (25), versions 0 to 4: adds a group's offsets to a transaction.
//!
//! The transaction then contains the partition of `__consumer_offsets` that stores the group's
//! offsets, so that this partition gets a marker.

use std::sync::Arc;

use common::topic_name::CONSUMER_OFFSETS_TOPIC;
use coordinator::{
    ProducerId,
    transactions::{AddPartitionsToTxn, ProducerIdentity, TransactionPartition},
};
use kafka_wire::messages::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};

use super::prelude::*;

impl Api for AddOffsetsToTxnRequest {
    const PERMISSION: Permission = Permission::new(
        Need::AllOf(&[Need::TransactionalId(Operation::Write), Need::Group(Operation::Read)]),
        "Write on the transactional id, Read on the group",
    );
    const COST: Cost<Self> = Cost::SMALL_ITEMS;
    const AUDIT: Audit = Audit::Unneeded;
    const SCHEDULE: Schedule = Schedule::Ordinary;

    fn decode(body: RequestBody<'_>) -> DecodedRequest {
        body.run_in_turn(authorize, handle)
    }
}

async fn handle(context: Arc<RequestContext>, request: AddOffsetsToTxnRequest) -> AddOffsetsToTxnResponse {
    let error_code = add(&context, &request).await.err().unwrap_or_default();
    AddOffsetsToTxnResponse { error_code, ..AddOffsetsToTxnResponse::default() }
}

async fn add(context: &RequestContext, request: &AddOffsetsToTxnRequest) -> Result<(), ErrorCode> {
    let topic = context.server.groups.topic();
    topic.ensure().await.map_err(|_| ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    let partition = topic.partition_of(&request.group_id).ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    let offsets = context.server.image.read(|state| state.topic(CONSUMER_OFFSETS_TOPIC).cloned());
    let offsets = offsets.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?;
    let partition = TransactionPartition {
        topic: offsets.topic_name.clone(),
        topic_id: offsets.topic_id,
        partition: partition.0,
    };
    let add = AddPartitionsToTxn {
        transactional_id: request.transactional_id.as_str().into(),
        producer: ProducerIdentity { id: ProducerId(request.producer_id), epoch: request.producer_epoch },
        partitions: vec![partition],
    };
    context.call_transaction_coordinator(&request.transactional_id, add).await
}

fn authorize(request: AddOffsetsToTxnRequest, guard: &Guard<'_>) -> Verdict<AddOffsetsToTxnRequest> {
    match guard.refuse_offsets(&request.transactional_id, &request.group_id) {
        None => allowed(request),
        Some(error_code) => Verdict::Refused(AddOffsetsToTxnResponse { error_code, ..Default::default() }),
    }
}
