//! The id of a producer does not let another user write as that producer.

use access::{Operation, ResourceType};
use bytes::Bytes;
use common::Offset;
use kafka_wire::{
    ErrorCode,
    messages::{SaslAuthenticateRequest, SaslHandshakeRequest},
};
use record_batch::{BatchBuilder, ProducerId, ProducerStamp};
use sim::{SimCluster, eventually, scenario, sleep_ms};

use super::{add_alice, alter_acls, rule, start};
use crate::support::{
    BrokerFixture,
    kafka::{Client, fetch_partition, fetch_request, produce_batch},
};

async fn start_with_writers(cluster: &SimCluster) -> BrokerFixture {
    add_alice(cluster).await;
    alter_acls(cluster, vec![rule("*", Operation::Write, ResourceType::Topic, "orders")], None).await;
    start(cluster).await
}

async fn log_in(broker: &BrokerFixture) -> Client {
    let mut alice = Client::new(broker).await;
    alice.call(1, &SaslHandshakeRequest { mechanism: "PLAIN".into() }).await;
    alice.call(2, &SaslAuthenticateRequest { auth_bytes: Bytes::from_static(b"\0alice\0pencil") }).await;
    alice
}

fn stamp(epoch: i16, base_sequence: i32) -> ProducerStamp {
    ProducerStamp { id: ProducerId(7), epoch, base_sequence }
}

async fn write(client: &mut Client, stamp: ProducerStamp, value: &str, time_ms: i64) -> (ErrorCode, i64) {
    let mut builder = BatchBuilder::default().producer(stamp);
    let batch = builder.record(time_ms, None, Some(value.as_bytes())).build(Offset(0)).unwrap();
    let response = produce_batch(client, batch.into()).await;
    (response.error_code, response.base_offset)
}

/// Alice's next batch would count as a retry of the forged one, and a higher epoch would fence her.
#[test]
fn another_user_cannot_continue_or_fence_an_active_producer() {
    scenario(async |cluster| {
        let broker = start_with_writers(cluster).await;
        let mut alice = log_in(&broker).await;
        let mut other = Client::new(&broker).await;

        assert_eq!(write(&mut alice, stamp(0, 0), "a", 1_000).await, (ErrorCode::NONE, 0));
        for forged in [stamp(0, 1), stamp(1, 0)] {
            assert_eq!(write(&mut other, forged, "a", 1_000).await.0, ErrorCode::KAFKA_STORAGE_ERROR);
        }
        assert_eq!(write(&mut alice, stamp(0, 1), "a", 1_000).await, (ErrorCode::NONE, 1));
    });
}

#[test]
fn a_batch_is_not_the_retry_of_one_that_was_forged_while_its_producer_was_idle() {
    scenario(async |cluster| check_forgery_after(cluster, sleep_ms(180_000)).await);
}

#[test]
fn a_batch_is_not_the_retry_of_one_that_was_forged_after_an_election() {
    scenario(async |cluster| check_forgery_after(cluster, cluster.restart(101)).await);
}

/// `event` makes the leader forget the user of the producer.
async fn check_forgery_after(cluster: &SimCluster, event: impl Future<Output = ()>) {
    let broker = start_with_writers(cluster).await;
    assert_eq!(write(&mut log_in(&broker).await, stamp(0, 0), "a", 1_000).await, (ErrorCode::NONE, 0));
    event.await;
    eventually("the broker leads the topic", async || {
        fetch_partition(&mut Client::new(&broker).await, &fetch_request(0, 0, 0)).await.error_code.is_none()
    })
    .await;
    let mut other = Client::new(&broker).await;
    assert_eq!(write(&mut other, stamp(0, 1), "forged", 1_000).await, (ErrorCode::NONE, 1));

    let mut alice = log_in(&broker).await;
    let retry = write(&mut alice, stamp(0, 0), "a", 2_000).await;
    assert_eq!(retry, (ErrorCode::NONE, 0), "a retry can have a new timestamp");
    assert_eq!(write(&mut alice, stamp(0, 1), "b", 1_000).await.0, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER);
    let guess = write(&mut alice, stamp(0, 1), "forged", 1_000).await;
    assert_eq!(guess.0, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER, "a second guess reveals nothing");
    // This is how clients recover (KIP-360).
    assert_eq!(write(&mut alice, stamp(1, 0), "b", 1_000).await, (ErrorCode::NONE, 2));
}
