//! The id of a producer does not let another user write as that producer.

use access::{Operation, ResourceType};
use bytes::Bytes;
use kafka_wire::{
    ErrorCode,
    messages::{SaslAuthenticateRequest, SaslHandshakeRequest},
};
use record_batch::{Batch, ProducerId, ProducerStamp};
use sim::scenario;

use super::{add_alice, alter_acls, rule, start};
use crate::support::kafka::{Client, batch, produce_batch};

async fn write(client: &mut Client, epoch: i16, base_sequence: i32) -> (ErrorCode, i64) {
    let stamp = ProducerStamp { id: ProducerId(7), epoch, base_sequence };
    let stamped = Batch::split_first(&batch(&["a"])).unwrap().0.with_producer(stamp);
    let response = produce_batch(client, stamped.into()).await;
    (response.error_code, response.base_offset)
}

/// Alice's next batch would count as a retry of the forged one, and a higher epoch would fence her.
#[test]
fn another_user_cannot_continue_or_fence_an_active_producer() {
    scenario(async |cluster| {
        add_alice(cluster).await;
        alter_acls(cluster, vec![rule("*", Operation::Write, ResourceType::Topic, "orders")], None).await;
        let broker = start(cluster).await;
        let mut alice = Client::new(&broker).await;
        alice.call(1, &SaslHandshakeRequest { mechanism: "PLAIN".into() }).await;
        alice.call(2, &SaslAuthenticateRequest { auth_bytes: Bytes::from_static(b"\0alice\0pencil") }).await;
        let mut other = Client::new(&broker).await;

        assert_eq!(write(&mut alice, 0, 0).await, (ErrorCode::NONE, 0));
        for (epoch, sequence) in [(0, 1), (1, 0)] {
            assert_eq!(write(&mut other, epoch, sequence).await.0, ErrorCode::KAFKA_STORAGE_ERROR);
        }
        assert_eq!(write(&mut alice, 0, 1).await, (ErrorCode::NONE, 1));
    });
}
