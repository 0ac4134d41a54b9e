//! Share consumers (KIP-932) with the cases of `ShareConsumerTest` in Apache Kafka.
//!
//! | cases in `ShareConsumerTest` | tests |
//! |---|---|
//! | explicit acknowledgements, renewals, lock timeouts, subscription changes | `replies` |
//! | several consumers and groups, closed consumers | `members` |
//! | offset reset, acquire modes, headers, new and deleted topics, deleted records | `deliveries` |
//! | isolation levels, control records | `transactions` |
//! | fetch limits, offset reset by duration, full session cache | `broker`: `share_groups` |
//! | delivery count limit | `broker`: `dead_letters` |
//! | moved coordinator, random replies | drill `share-group` |
//! | maximum size of a group | `scripts/compat/suites`: `ShareGroupHeartbeatRequestTest` |
//!
//! The other cases only test Kafka's Java client: callbacks, `wakeup`, interrupts, serializers, the
//! implicit mode, and calls that fail without a request.

mod consumer;
mod deliveries;
mod members;
mod replies;
mod topic;
mod transactions;

use futures_util::future::{LocalBoxFuture, join_all};
use kafka_client::ErrorCode;
use testkit::{Cluster, Storage};

use self::topic::{BROKER, alter_setting};
use crate::{dmq, producing::client};

/// All cases run at the same time, with their own topics and groups.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn share_consumers_receive_and_acknowledge_records() {
    let cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
    let kafka = &client(&cluster);
    kafka.refresh_all().await.unwrap();
    let shortest_lock = "group.share.min.record.lock.duration.ms";
    assert_eq!(alter_setting(kafka, BROKER, "", shortest_lock, "1000").await, ErrorCode::NONE);
    let cases: Vec<LocalBoxFuture<'_, ()>> = vec![
        Box::pin(replies::each_record_of_a_batch_has_its_own_reply(kafka)),
        Box::pin(replies::a_reply_after_the_end_of_the_lock_is_refused(kafka)),
        Box::pin(replies::a_renewal_starts_the_lock_again(kafka)),
        Box::pin(replies::replies_count_after_a_change_of_the_topics(kafka)),
        Box::pin(members::each_record_goes_to_one_member(kafka)),
        Box::pin(members::each_group_receives_all_records(kafka)),
        Box::pin(members::a_closed_member_returns_its_records(kafka)),
        Box::pin(deliveries::groups_start_with_the_first_or_the_next_record(kafka)),
        Box::pin(deliveries::the_acquire_mode_decides_whether_batches_are_split(kafka)),
        Box::pin(deliveries::headers_keep_their_order(kafka)),
        Box::pin(deliveries::a_member_can_wait_for_its_topic(kafka)),
        Box::pin(deliveries::a_deleted_topic_does_not_stop_the_others(kafka)),
        Box::pin(deliveries::deleted_records_are_skipped(kafka)),
        Box::pin(transactions::the_isolation_level_hides_aborted_records(kafka)),
    ];
    join_all(cases).await;
}
