//! Tests of a sender and a receiver, connected without a socket.

use std::{io::Write as _, sync::Arc, time::Duration};

use bytes::{Buf as _, Bytes};
use commit_log::disk::sim::SimDisk;
use common::{BrokerId, Offset, PartitionId, TopicId};
use record_batch::BatchBuilder;
use replica::{Acks, IsrResult};
use runtime::budget::{Budget, Class, Owner};
use settings::Configs;
use tokio::time::{advance, sleep};
use uuid::Uuid;

use super::{
    FollowerHandshake, FollowerMessage, LeaderHost, LeaderMessage, assignment::Assignment,
    fetcher::send_heartbeat, frames::Outbox, isr::next_batch, messages::PartitionKey, receiver::Receiver,
    sender::Sender,
};
use crate::{
    partition::{Partition, Services, throttle::Quota},
    testing::{self, EPOCH, ME, flush},
};

/// Test partitions belong to [`ME`], so each side knows the other one under this id.
const PEER: BrokerId = BrokerId(2);

const WINDOW_BYTES: usize = 2 << 20;
const LARGE_BYTES: usize = 600_000;

impl LeaderHost for (Vec<Arc<Partition>>, Quota) {
    fn quota(&self) -> &Quota {
        &self.1
    }

    fn services(&self) -> &Services {
        self.0[0].services()
    }

    fn replica(&self, _: TopicId, partition: PartitionId) -> Option<Arc<Partition>> {
        self.0.get(partition.0 as usize).cloned()
    }

    fn count_sent(&self, _: usize) {}

    fn count_refused(&self) {}
}

struct BrokerPair {
    leaders: Vec<Arc<Partition>>,
    followers: Vec<Arc<Partition>>,
    assignment: Arc<Assignment>,
    sender: Sender,
    receiver: Receiver,
    quota: Quota,
    visits: usize,
    /// The sizes of the messages with records.
    transfers: Vec<usize>,
}

fn key(index: usize) -> PartitionKey {
    (TopicId(Uuid::nil()), PartitionId(index as i32))
}

fn take_frames(outbox: &mut Outbox) -> Vec<Bytes> {
    let mut wire = Vec::new();
    outbox.write_with(|slices| wire.write_vectored(slices)).unwrap();
    let mut wire = Bytes::from(wire);
    std::iter::from_fn(|| wire.try_get_u32().ok().map(|length| wire.split_to(length as usize))).collect()
}

impl BrokerPair {
    /// Creates one partition for each element of `in_sync`.
    fn new(in_sync: &[bool]) -> Self {
        Self::with_settings(in_sync, &Configs::default(), &[])
    }

    fn with_settings(in_sync: &[bool], topic: &Configs, broker: &[&str]) -> Self {
        let mut topic = topic.clone();
        topic.insert("min.insync.replicas".into(), "1".into());
        let [leaders, followers] = [[ME, PEER], [PEER, ME]].map(|replicas| {
            let isrs = in_sync.iter().map(|in_sync| &replicas[..=usize::from(*in_sync)]);
            Vec::from_iter(
                isrs.map(|isr| testing::partition(&SimDisk::new(), &topic, broker, &replicas, isr)),
            )
        });
        let assignment = Arc::<Assignment>::default();
        followers.iter().enumerate().for_each(|(index, it)| assignment.add(key(index), Arc::clone(it)));
        let follower =
            FollowerHandshake { broker_id: PEER, broker_epoch: EPOCH, buffer_bytes: 3 * WINDOW_BYTES };
        let memory = Budget::new("test", 100 << 20).account(Owner::Follower(PEER), Class::Replication);
        let config = leaders[0].services().config();
        let quota = Quota::for_follower(config);
        let sender = Sender::new(Arc::new((leaders.clone(), Quota::for_leader(config))), follower, memory);
        let receiver = Receiver::new(PEER, Arc::clone(&assignment), Arc::default(), Default::default());
        Self { leaders, followers, assignment, sender, receiver, quota, visits: 0, transfers: Vec::new() }
    }

    fn append(&self, index: usize, count: usize, bytes: usize) {
        let batch = BatchBuilder::default().record(0, None, Some(&vec![7; bytes])).build(Offset(0)).unwrap();
        for _ in 0..count {
            self.leaders[index].produce(batch.clone().into(), Acks::None).unwrap();
        }
    }

    /// Exchanges a heartbeat, and then messages until both sides are idle. Syncs nothing.
    async fn run(&mut self) {
        send_heartbeat(&mut self.receiver, &self.quota, Duration::ZERO);
        loop {
            self.visits += self.receiver.run_round();
            for mut frame in take_frames(&mut self.receiver.outbox) {
                self.sender.handle(FollowerMessage::decode(&mut frame).unwrap());
            }
            self.visits += self.sender.run_round();
            let frames = take_frames(&mut self.sender.outbox);
            self.sender.adjust_memory();
            if frames.is_empty() {
                tokio::select! {
                    biased;
                    () = self.sender.wait_for_work() => {}
                    () = self.receiver.wait_for_work() => {}
                    () = sleep(Duration::from_millis(50)) => return,
                }
            }
            for mut frame in frames {
                let message = LeaderMessage::decode(&mut frame).unwrap();
                self.transfers.extend(Some(frame.len()).filter(|bytes| *bytes > 0));
                self.receiver.handle(message, frame);
            }
        }
    }

    /// Syncs both replicas. Returns the high watermark that the follower then receives.
    async fn sync(&mut self, index: usize) -> i64 {
        flush(&self.leaders[index]);
        flush(&self.followers[index]);
        self.run().await;
        self.followers[index].high_watermark().unwrap().0
    }

    fn proposed_isr_len(&self, index: usize) -> Option<usize> {
        Some(self.leaders[index].isr_proposal()?.new_isr.len())
    }
}

/// Returns the number of messages that a replica outside the ISR receives with these settings.
pub(crate) fn transfers_while_catching_up(topic: &Configs, broker: &[&str]) -> usize {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build();
    runtime.unwrap().block_on(async {
        let mut pair = BrokerPair::with_settings(&[false], topic, broker);
        pair.append(0, 2, LARGE_BYTES);
        pair.run().await;
        pair.transfers.len()
    })
}

#[tokio::test(start_paused = true)]
async fn the_work_for_a_record_does_not_depend_on_idle_partitions() {
    let mut visits = Vec::new();
    for partitions in [1, 1_200] {
        let mut pair = BrokerPair::new(&vec![true; partitions]);
        pair.run().await;
        pair.visits = 0;
        advance(Duration::from_secs(60)).await;
        pair.run().await;
        assert_eq!(pair.visits, 0, "a heartbeat visits no partition");
        pair.append(partitions - 1, 1, 10);
        pair.run().await;
        assert_eq!(pair.sync(partitions - 1).await, 1);
        visits.push(pair.visits);
    }
    assert_eq!(visits[0], visits[1]);
}

#[tokio::test(start_paused = true)]
async fn records_are_sent_before_any_sync_and_confirmed_only_after_it() {
    let mut pair = BrokerPair::new(&[true]);
    for sent in 1..=2 {
        pair.append(0, 1, 10);
        pair.run().await;
        assert_eq!(pair.transfers.len(), sent);
    }
    flush(&pair.leaders[0]);
    pair.run().await;
    assert_eq!(pair.leaders[0].high_watermark(), Some(Offset(0)));
    assert_eq!(pair.sync(0).await, 2);
}

#[tokio::test(start_paused = true)]
async fn a_partition_that_does_not_sync_stops_only_itself() {
    let mut pair = BrokerPair::new(&[true, true]);
    pair.append(0, 6, LARGE_BYTES);
    pair.append(1, 1, 10);
    pair.run().await;
    assert!(pair.transfers[0] < LARGE_BYTES, "the small record does not wait for the backlog");
    assert_eq!(pair.sync(1).await, 1);
    assert_eq!(pair.transfers.len(), 1 + WINDOW_BYTES.div_ceil(LARGE_BYTES));
    assert_eq!([pair.sync(0).await, pair.sync(0).await], [4, 6]);
    assert_eq!(pair.receiver.queued_bytes, 0);
}

#[tokio::test(start_paused = true)]
async fn replicas_that_catch_up_share_one_window() {
    let mut pair = BrokerPair::new(&[true, false, false, false, false, false]);
    for index in 1..6 {
        pair.append(index, 2, LARGE_BYTES);
        flush(&pair.leaders[index]);
    }
    pair.run().await;
    assert_eq!(pair.transfers.len(), WINDOW_BYTES.div_ceil(LARGE_BYTES));
    pair.append(0, 1, 10);
    pair.run().await;
    assert_eq!(pair.sync(0).await, 1, "an in-sync replica does not need that window");
    (1..5).for_each(|index| pair.assignment.remove(key(index)));
    pair.run().await;
    pair.sync(5).await;
    assert_eq!(pair.proposed_isr_len(5), Some(2), "subscriptions that end release their part");
}

/// An append shows for how long the leader has not seen a follower caught up.
#[tokio::test(start_paused = true)]
async fn an_idle_follower_is_caught_up_while_it_is_subscribed_and_sends_heartbeats() {
    let mut pair = BrokerPair::new(&[true; 4]);
    pair.run().await;
    pair.assignment.remove(key(1));
    pair.run().await;
    // One minute is twice `replica.lag.time.max.ms`.
    advance(Duration::from_secs(60)).await;
    pair.assignment.remove(key(2));
    pair.run().await;
    (0..3).for_each(|index| pair.append(index, 1, 10));
    advance(Duration::from_secs(60)).await;
    pair.append(3, 1, 10);
    assert_eq!([0, 1, 2, 3].map(|index| pair.proposed_isr_len(index)), [None, Some(1), None, Some(1)]);
}

#[tokio::test(start_paused = true)]
async fn an_idle_follower_that_was_removed_from_the_isr_rejoins() {
    let mut pair = BrokerPair::new(&[true]);
    pair.run().await;
    advance(Duration::from_secs(60)).await;
    pair.append(0, 1, 10);
    pair.run().await;
    flush(&pair.followers[0]);
    pair.run().await;
    let proposal = pair.leaders[0].isr_proposal().unwrap();
    let partition_epoch = common::PartitionEpoch(1);
    let shrunk =
        common::Partition { replicas: vec![ME, PEER], isr: vec![ME], partition_epoch, ..Default::default() };
    pair.leaders[0].complete_isr_proposal(&proposal, IsrResult::Committed(shrunk));
    assert_eq!(pair.proposed_isr_len(0), None);
    pair.sync(0).await;
    assert_eq!(pair.proposed_isr_len(0), Some(2));
}

#[tokio::test(start_paused = true)]
async fn records_after_a_missing_message_are_not_appended() {
    let mut pair = BrokerPair::new(&[true]);
    pair.run().await;
    pair.append(0, 1, 10);
    pair.sender.run_round();
    assert_eq!(take_frames(&mut pair.sender.outbox).len(), 1);
    pair.append(0, 1, 10);
    pair.run().await;
    assert_eq!(pair.transfers, [pair.transfers[0], 2 * pair.transfers[0]], "both records are sent again");
    assert_eq!(pair.sync(0).await, 2);
}

#[tokio::test(start_paused = true)]
async fn isr_changes_fill_requests_that_the_controllers_accept() {
    let mut pair = BrokerPair::new(&[false]);
    pair.run().await;
    let mut queued = std::iter::repeat_n(Arc::clone(&pair.leaders[0]), 10_000);
    let sizes: Vec<_> = std::iter::from_fn(|| next_batch(&mut queued)).map(|batch| batch.len()).collect();
    assert_eq!((sizes.len(), sizes.iter().sum()), (3, 10_000));
}
