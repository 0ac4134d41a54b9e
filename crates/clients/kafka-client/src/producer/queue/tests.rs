//! Tests of the queue rules, without a broker.

use std::sync::Arc;

use common::PartitionId;

use super::*;
use crate::producer::delivery::BufferUsage;

const IDENTITY: ProducerIdentity = ProducerIdentity { id: ProducerId(7), epoch: 0 };

/// A queue with a manual clock.
struct QueueTest {
    queue: PartitionQueue,
    buffer: Arc<BufferUsage>,
    now: Instant,
}

impl QueueTest {
    fn new() -> Self {
        Self {
            queue: PartitionQueue::default(),
            buffer: Arc::new(BufferUsage::new(1 << 20)),
            now: Instant::now(),
        }
    }

    /// Queues a record in its own batch.
    fn add_batch(&mut self) -> Delivery {
        self.add_record(0)
    }

    fn add_record(&mut self, batch_bytes: usize) -> Delivery {
        let record = NewRecord { value: Some(b"v"), ..NewRecord::default() };
        let completion = || BatchCompletion::new("t".into(), PartitionId(0), self.buffer.clone());
        self.queue.append(&record, 10, batch_bytes, BatchBuilder::default, self.now, completion).0
    }

    fn is_ready(&self) -> bool {
        self.queue.readiness(self.now, Duration::ZERO) == Readiness::Ready
    }

    fn take(&mut self) -> Batch {
        assert!(self.is_ready());
        self.queue.take_batch(Some(IDENTITY)).unwrap()
    }

    /// Writes a first batch, so that several batches can be in flight.
    fn with_written_batch(mut self) -> Self {
        self.add_batch();
        drop(self.take());
        self.queue.batch_written();
        self
    }

    fn requeue(&mut self, batch: Batch) {
        self.queue.requeue(batch, self.now);
    }
}

/// The epoch and the first sequence number of a batch.
fn sequence(batch: &Batch) -> (i16, i32) {
    let stamp = batch.stamp.unwrap();
    (stamp.epoch, stamp.base_sequence)
}

#[test]
fn a_batch_is_ready_when_it_is_full_or_has_lingered() {
    let mut test = QueueTest::new();
    let linger = Duration::from_millis(5);
    assert_eq!(test.queue.readiness(test.now, linger), Readiness::NotReady);
    test.add_record(20);
    assert_eq!(test.queue.readiness(test.now, linger), Readiness::ReadyAt(test.now + linger));
    test.add_record(20);
    assert_eq!(test.queue.readiness(test.now, linger), Readiness::Ready, "the batch is full");
    assert_eq!(test.queue.take_batch(None).unwrap().records, 2);
}

#[test]
fn batches_get_sequence_numbers_in_the_order_of_sending() {
    let mut test = QueueTest::new().with_written_batch();
    (0..3).for_each(|_| drop(test.add_batch()));
    let numbers: Vec<_> = (0..3).map(|_| sequence(&test.take())).collect();
    assert_eq!(numbers, [(0, 1), (0, 2), (0, 3)]);
}

#[test]
fn retries_are_sent_first_and_wait_for_all_batches_in_flight() {
    let mut test = QueueTest::new().with_written_batch();
    (0..4).for_each(|_| drop(test.add_batch()));
    let first = test.take();
    let second = test.take();
    let third = test.take();
    test.requeue(second);
    assert!(!test.is_ready(), "two batches are in flight");
    test.requeue(first);
    assert!(!test.is_ready(), "one batch is in flight");
    drop(third);
    test.queue.batch_finished();
    for expected in [(0, 1), (0, 2)] {
        assert_eq!(sequence(&test.take()), expected, "retries keep their sequence numbers");
        assert!(!test.is_ready(), "retries are sent one at a time");
        test.queue.batch_written();
    }
    assert_eq!(sequence(&test.take()), (0, 4));
}

#[test]
fn a_retry_waits_for_the_back_off() {
    let mut test = QueueTest::new();
    test.add_batch();
    let batch = test.take();
    let later = test.now + Duration::from_millis(20);
    test.queue.requeue(batch, later);
    assert_eq!(test.queue.readiness(test.now, Duration::ZERO), Readiness::ReadyAt(later));
    assert_eq!(test.queue.readiness(later, Duration::ZERO), Readiness::Ready);
}

#[test]
fn failures_are_counted_once_per_round_until_a_batch_is_written() {
    let mut test = QueueTest::new().with_written_batch();
    (0..2).for_each(|_| drop(test.add_batch()));
    let first = test.take();
    let second = test.take();
    assert_eq!(test.queue.failures(), 1);
    test.requeue(first);
    assert_eq!(test.queue.failures(), 1, "both batches failed in the same round");
    test.requeue(second);
    let first = test.take();
    assert_eq!(test.queue.failures(), 2);
    test.requeue(first);
    drop(test.take());
    test.queue.batch_written();
    assert_eq!(test.queue.failures(), 1);
}

#[test]
fn sequence_numbers_restart_at_0_with_a_new_epoch() {
    let mut test = QueueTest::new().with_written_batch();
    (0..3).for_each(|_| drop(test.add_batch()));
    let mut first = test.take();
    let second = test.take();
    let before = first.bytes().unwrap();
    drop(first.completion);
    test.queue.batch_finished();
    assert!(test.queue.requeue_out_of_order(second, test.now));
    test.queue.restart_sequence(ProducerIdentity { epoch: 1, ..IDENTITY });
    let mut second = test.take();
    assert!(!test.is_ready(), "no batch is written with the new epoch yet");
    test.queue.batch_written();
    let third = test.take();
    assert_eq!((sequence(&second), sequence(&third)), ((1, 0), (1, 1)));
    let header = |bytes: &Bytes| *BatchView::split_first(bytes).unwrap().0.header();
    assert_eq!(header(&before).producer().map(|stamp| stamp.epoch), Some(0));
    let bytes = second.bytes().unwrap();
    assert_eq!(header(&bytes).producer(), second.stamp);
    BatchView::split_first(&bytes).unwrap().0.check_crc().unwrap();
}

#[test]
fn only_the_oldest_batch_may_raise_the_epoch() {
    let mut test = QueueTest::new().with_written_batch();
    (0..2).for_each(|_| drop(test.add_batch()));
    let first = test.take();
    let second = test.take();
    assert!(!test.queue.is_oldest(&second), "the first batch is in flight");
    test.requeue(first);
    assert!(!test.queue.is_oldest(&second), "the first batch is waiting");
}

#[test]
fn batches_out_of_order_are_sent_one_at_a_time_to_find_the_oldest() {
    let mut test = QueueTest::new().with_written_batch();
    (0..2).for_each(|_| drop(test.add_batch()));
    let first = test.take();
    let second = test.take();
    assert!(!test.queue.requeue_out_of_order(first, test.now), "the second batch is in flight");
    assert!(!test.queue.requeue_out_of_order(second, test.now), "the first batch is waiting");
    let first = test.take();
    assert!(!test.is_ready(), "the first batch is sent alone");
    assert!(test.queue.requeue_out_of_order(first, test.now));
}

#[test]
fn the_first_batch_of_a_producer_is_sent_alone() {
    let mut test = QueueTest::new();
    (0..2).for_each(|_| drop(test.add_batch()));
    drop(test.take());
    assert!(!test.is_ready());
    test.queue.batch_written();
    assert!(test.is_ready());
}

#[test]
fn batches_in_flight_are_limited_to_those_that_a_broker_deduplicates() {
    let mut test = QueueTest::new().with_written_batch();
    (0..7).for_each(|_| drop(test.add_batch()));
    let mut in_flight: Vec<_> = (0..DEDUPLICATED_BATCHES).map(|_| test.take()).collect();
    assert!(!test.is_ready(), "the limit applies to all brokers together");
    // The first batch is at a former leader that does not respond. The new leader must recognize a
    // retry of it.
    while in_flight.len() > 1 {
        drop(in_flight.pop());
        test.queue.batch_written();
        assert!(!test.is_ready());
    }
    drop(in_flight.pop());
    test.queue.batch_written();
    assert_eq!(sequence(&test.take()), (0, 6));
}

#[test]
fn expired_batches_fail_in_order() {
    let mut test = QueueTest::new();
    let deliveries = [test.add_batch(), test.add_batch()];
    assert!(test.queue.take_expired(test.now - Duration::from_millis(1)).is_empty());
    for batch in test.queue.take_expired(test.now) {
        batch.completion.fail("expired");
    }
    for delivery in &deliveries {
        assert!(!delivery.try_acked().unwrap().unwrap_err().is_unknown());
    }
    assert_eq!(test.queue.oldest_batch_time(), None);
}

#[test]
fn sequence_numbers_wrap_to_0() {
    assert_eq!(sequence_after(i32::MAX - 1, 2), 0);
    assert_eq!(sequence_after(i32::MAX, 3), 2);
    assert_eq!(sequence_after(5, 3), 8);
}

#[test]
fn the_estimated_size_of_a_record_is_never_too_low() {
    let header = record_batch::RecordHeader { key: b"h", value: Some(&[0; 300]) };
    let record = NewRecord {
        timestamp_ms: i64::MAX,
        key: Some(&[0; 200]),
        value: Some(&[0; 20_000]),
        headers: &[header, header],
    };
    let mut builder = BatchBuilder::default();
    builder.record(0, None, None);
    let empty = builder.build(Offset(0)).unwrap().len();
    let full = builder.push(&record).build(Offset(0)).unwrap().len();
    assert!(estimate_size(&record) >= full - empty);
}

#[test]
fn batches_of_a_new_epoch_are_pipelined_only_if_brokers_check_the_first_sequence() {
    let next = ProducerIdentity { epoch: 1, ..IDENTITY };
    for checked in [Some(next), None] {
        let mut test = QueueTest::new().with_written_batch();
        test.queue.forget_sequence(checked);
        test.add_batch();
        test.add_batch();
        let first = test.queue.take_batch(Some(next)).unwrap();
        assert_eq!(sequence(&first), (1, 0));
        assert_eq!(test.is_ready(), checked.is_some());
    }
}
