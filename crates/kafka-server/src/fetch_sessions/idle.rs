//! The idle partitions of a follower's session. Two brokers can share thousands of partitions, and
//! producers wait for each fetch, so a fetch must not read those that have nothing new.
//!
//! A partition becomes idle if the follower is in the ISR, has all records and knows the high
//! watermark. Fetches then skip it until one of these events:
//!
//! - The follower sends another position for it.
//! - The partition may have changed, see [`Revision`]. Its watch wakes a long poll.
//! - The last read is too old. Each read records that the follower is alive and caught up, so the
//!   follower would otherwise leave the ISR at the next append.

use std::{sync::Arc, time::Duration};

use replica_manager::partition::{Partition, PartitionEvent, Revision, Watch};
use tokio::{sync::Notify, time::Instant};

/// The maximum time for which fetches skip a partition.
const SKIP_MAX: Duration = Duration::from_millis(100);

/// A partition in which a read found nothing that the follower lacks.
#[derive(Debug)]
pub(crate) struct CaughtUpPartition {
    pub(super) partition: Arc<Partition>,
    revision: Revision,
    read_at: Instant,
}

impl CaughtUpPartition {
    /// `revision` comes from a read that was planned just now.
    pub(crate) fn new(partition: &Arc<Partition>, revision: Revision) -> Self {
        Self { partition: Arc::clone(partition), revision, read_at: Instant::now() }
    }
}

/// The state of a partition that fetches skip.
#[derive(Debug)]
pub(super) struct IdlePartition {
    revision: Revision,
    read_at: Instant,
    _watch: Watch,
}

impl IdlePartition {
    /// A change between the read and this call notifies no task. The next fetch finds it, because
    /// it checks the revision before it waits.
    pub(super) fn new(read: CaughtUpPartition, news: &Arc<Notify>) -> Self {
        let watch = read.partition.watch(PartitionEvent::Appended, news);
        Self { revision: read.revision, read_at: read.read_at, _watch: watch }
    }

    /// Whether the partition may have changed, or was last read at or before `expiry`.
    pub(super) fn must_be_read(&self, expiry: Option<Instant>) -> bool {
        !self.revision.is_current() || expiry.is_some_and(|expiry| self.read_at <= expiry)
    }
}

/// Returns the time up to which reads are too old. A long poll can follow the time in which a
/// partition is skipped, so that time is only a fraction of the follower's wait time.
pub(super) fn expiry(max_wait_ms: i32, now: Instant) -> Option<Instant> {
    let wait = Duration::from_millis(u64::try_from(max_wait_ms).unwrap_or(0));
    now.checked_sub(SKIP_MAX.min(wait / 5))
}

#[cfg(test)]
mod tests {
    use commit_log::disk::sim::SimDisk;
    use common::{BrokerId, LeaderEpoch, Offset};
    use futures_util::FutureExt as _;
    use kafka_wire::messages::{
        FetchRequest, FetchResponse,
        fetch::{FetchPartition, FetchTopic},
    };
    use record_batch::BatchBuilder;
    use replica::{Acks, FollowerFetch};
    use replica_manager::partition::{
        Reader,
        testing::{self, EPOCH, ME},
    };
    use settings::Configs;

    use super::*;
    use crate::fetch_sessions::{FetchContext, FetchSessions};

    const FOLLOWERS: [BrokerId; 2] = [BrokerId(2), BrokerId(3)];

    /// Creates an empty partition that this broker leads.
    fn leader(isr: &[BrokerId]) -> Arc<Partition> {
        testing::partition(&SimDisk::new(), &Configs::default(), &[], &[ME, FOLLOWERS[0], FOLLOWERS[1]], isr)
    }

    fn leader_of_both() -> Arc<Partition> {
        leader(&[ME, FOLLOWERS[0], FOLLOWERS[1]])
    }

    fn append(partition: &Arc<Partition>) {
        let batch = BatchBuilder::default().record(0, None, None).build(Offset(0)).unwrap().into();
        partition.produce(batch, Acks::All).unwrap();
    }

    /// The session of a follower that has no records of one partition.
    struct FollowerSession {
        broker_id: BrokerId,
        partition: Arc<Partition>,
        sessions: FetchSessions,
        id: i32,
        epoch: i32,
    }

    impl FollowerSession {
        /// Creates the session and completes its first incremental fetch.
        fn new(broker_id: BrokerId, partition: &Arc<Partition>) -> Self {
            let sessions = FetchSessions::new(1, Duration::from_secs(120));
            let mut session = Self { broker_id, partition: Arc::clone(partition), sessions, id: 0, epoch: 0 };
            let (context, request) = session.begin(true);
            let mut response = FetchResponse::default();
            context.finish(&session.sessions, &request, &mut response, Instant::now());
            session.id = response.session_id;
            assert!(session.fetch());
            session
        }

        /// Starts the next request, which may list the partition.
        fn begin(&mut self, is_listed: bool) -> (FetchContext, FetchRequest) {
            let topic = FetchTopic { partitions: vec![FetchPartition::default()], ..FetchTopic::default() };
            let mut request = FetchRequest {
                session_id: self.id,
                session_epoch: self.epoch,
                max_wait_ms: 500,
                topics: if is_listed { vec![topic] } else { Vec::new() },
                ..FetchRequest::default()
            };
            self.epoch += 1;
            let owner = common::pool::Owner::Follower(self.broker_id);
            (self.sessions.resolve(&mut request, 18, owner, Instant::now()).unwrap(), request)
        }

        fn read(&self) -> Vec<CaughtUpPartition> {
            let fetch = FollowerFetch {
                broker_id: self.broker_id,
                broker_epoch: EPOCH,
                leader_epoch: LeaderEpoch(0),
                fetch_offset: Offset(0),
                last_fetched_epoch: None,
                log_start: Offset(0),
                high_watermark: Offset(0),
            };
            assert_eq!(self.partition.leader_epoch(), Some((LeaderEpoch(0), true)));
            let planned = self.partition.plan_read(Reader::Follower(fetch), Offset(0), 1024).unwrap();
            Vec::from_iter(
                planned.caught_up.map(|revision| CaughtUpPartition::new(&self.partition, revision)),
            )
        }

        /// Handles a request without changes. Returns whether the partition was read.
        fn fetch(&mut self) -> bool {
            let (context, request) = self.begin(false);
            assert!(context.is_incremental());
            let is_read = !request.topics.is_empty();
            if is_read {
                context.set_idle(self.read());
            }
            is_read
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_partition_is_skipped_until_the_follower_lists_it() {
        let partition = leader_of_both();
        let [mut first, mut second] = FOLLOWERS.map(|id| FollowerSession::new(id, &partition));
        assert!(!first.fetch() && !second.fetch(), "the read of one follower does not affect the other");
        assert_eq!(first.begin(true).1.topics.len(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn an_append_to_an_idle_partition_wakes_the_long_poll() {
        let partition = leader_of_both();
        let mut follower = FollowerSession::new(FOLLOWERS[0], &partition);
        let (context, mut request) = follower.begin(false);
        let news = context.news();
        assert!(!context.add_changed_partitions(&mut request, Instant::now()));
        assert!(request.topics.is_empty() && news.notified().now_or_never().is_none());
        append(&partition);
        assert!(news.notified().now_or_never().is_some());
        assert!(context.add_changed_partitions(&mut request, Instant::now()));
        assert_eq!(request.topics.len(), 1);
        assert!(follower.fetch() && follower.fetch(), "the follower still lacks the record");
    }

    #[tokio::test(start_paused = true)]
    async fn an_append_between_the_read_and_the_response_is_not_missed() {
        let partition = leader_of_both();
        let mut follower = FollowerSession::new(FOLLOWERS[0], &partition);
        let (context, _) = follower.begin(true);
        let caught_up = follower.read();
        assert_eq!(caught_up.len(), 1);
        append(&partition);
        context.set_idle(caught_up);
        assert!(follower.fetch());
    }

    #[tokio::test(start_paused = true)]
    async fn a_follower_outside_of_the_isr_is_never_skipped() {
        let mut follower = FollowerSession::new(FOLLOWERS[0], &leader(&[ME, FOLLOWERS[1]]));
        assert!(follower.fetch());
    }

    /// An append shows for how long the leader has not seen a follower caught up.
    #[tokio::test(start_paused = true)]
    async fn an_idle_follower_stays_in_the_isr() {
        let partition = leader_of_both();
        let [mut fetching, _silent] = FOLLOWERS.map(|id| FollowerSession::new(id, &partition));
        let mut reads = 0;
        // One minute is twice `replica.lag.time.max.ms`.
        for _ in 0..1_200 {
            tokio::time::advance(SKIP_MAX / 2).await;
            reads += usize::from(fetching.fetch());
        }
        assert_eq!(reads, 600);
        append(&partition);
        let isr = partition.isr_proposal().unwrap().new_isr;
        assert_eq!(Vec::from_iter(isr.iter().map(|member| member.broker_id)), [ME, FOLLOWERS[0]]);
    }
}
