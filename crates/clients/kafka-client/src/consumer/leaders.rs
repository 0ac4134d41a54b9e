//! Connections and fetch sessions with partition leaders, and what to fetch next.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use common::{BrokerId, CollectTree};
use futures_util::FutureExt as _;
use kafka_wire::messages::{FetchRequest, FetchResponse};
use tokio::time::{Duration, Instant};

use super::{
    Consumer,
    assigned_partition::AssignedPartition,
    fetch::{self, FetchTarget},
};
use crate::{
    cluster::{Cluster, ClusterError, RefreshResult},
    connection::{Connection, RequestError},
    fetch_session::{self, FetchSession},
};

/// A broker from which partitions are fetched.
pub(super) struct LeaderState {
    pub(super) link: LeaderLink,
    /// The session outlives the connection, since the leader may still have it cached after a
    /// reconnect.
    pub(super) session: FetchSession,
}

/// The state of the connection to a broker.
pub(super) enum LeaderLink {
    /// `failures` counts consecutive failed attempts.
    Connecting {
        failures: u32,
    },
    Connected {
        connection: Arc<Connection>,
        is_busy: bool,
    },
    Disconnected {
        retry_at: Instant,
        failures: u32,
    },
}

/// The completion of an operation that the consumer has started.
pub(super) enum ConsumerEvent {
    Connected(BrokerId, Result<Connection, ClusterError>),
    Refreshed(RefreshResult),
    Fetched(BrokerId, SentFetch, Result<FetchResponse, RequestError>),
}

/// The parameters of a fetch in flight.
pub(super) struct SentFetch {
    pub(super) targets: Vec<FetchTarget>,
    /// Whether the response omits unchanged partitions.
    pub(super) is_incremental: bool,
}

impl Consumer {
    /// Starts fetches from all idle leaders and refreshes metadata if necessary. Returns the time
    /// by which this must be called again.
    pub(super) fn start_fetches(&mut self) -> Option<Instant> {
        self.has_changed = false;
        let now = Instant::now();
        let mut next_retry: Option<Instant> = None;
        let mut by_leader: BTreeMap<BrokerId, Vec<FetchTarget>> = BTreeMap::new();
        let mut lacks_leader = false;
        if !self.is_full() {
            for (key, assigned) in &self.partitions {
                if assigned.is_fetching || assigned.is_stopped {
                    continue;
                }
                if let Some(at) = assigned.retry_at.filter(|at| *at > now) {
                    next_retry = Some(next_retry.map_or(at, |retry| retry.min(at)));
                    continue;
                }
                match fetch_target(&self.cluster, *key, assigned) {
                    Some((broker, target)) => by_leader.entry(broker).or_default().push(target),
                    None => lacks_leader = true,
                }
            }
        }
        // A partition that is due for a retry must not wait behind a long poll to the same leader.
        let until_retry =
            next_retry.map(|at| at.saturating_duration_since(now).max(Duration::from_millis(1)));
        let max_wait = self.options.fetch_max_wait;
        let wait = until_retry.map_or(max_wait, |until_retry| until_retry.min(max_wait));
        let mut wake = next_retry;
        let mut wake_at = |at: Instant| wake = Some(wake.map_or(at, |wake| wake.min(at)));
        for (broker, targets) in by_leader {
            if let Some(at) = self.fetch_from(broker, targets, wait, now) {
                wake_at(at);
            }
        }
        match self.metadata.next_refresh(lacks_leader) {
            Some(at) if at <= now => self.refresh_metadata(now),
            Some(at) => wake_at(at),
            None => {}
        }
        wake
    }

    /// Changes `fetch.max.bytes` for the following fetches.
    pub fn set_fetch_max_bytes(&mut self, bytes: usize) {
        self.has_changed |= self.options.fetch_max_bytes != bytes;
        self.options.fetch_max_bytes = bytes;
    }

    /// Whether the buffer is full, in which case no further fetches start.
    pub(super) fn is_full(&self) -> bool {
        self.ready_bytes >= self.options.fetch_max_bytes
    }

    fn fetch_from(
        &mut self,
        broker: BrokerId,
        mut targets: Vec<FetchTarget>,
        mut wait: Duration,
        now: Instant,
    ) -> Option<Instant> {
        let leader = self.leaders.entry(broker).or_insert_with(|| LeaderState {
            link: LeaderLink::Disconnected { retry_at: now, failures: 0 },
            session: FetchSession::default(),
        });
        match &mut leader.link {
            LeaderLink::Connecting { .. } | LeaderLink::Connected { is_busy: true, .. } => None,
            LeaderLink::Connected { connection, is_busy } => {
                *is_busy = true;
                let connection = connection.clone();
                self.turn = self.turn.wrapping_add(1);
                let first = self.turn % targets.len().max(1);
                targets.rotate_left(first);
                let must_be_alone = |target: &FetchTarget| {
                    self.partitions.get(&target.key).is_some_and(|one| one.fetch_alone)
                };
                if let Some(index) = targets.iter().position(must_be_alone) {
                    // Do not hold up this leader's other partitions.
                    (targets, wait) = (vec![targets.swap_remove(index)], Duration::ZERO);
                }
                for target in &targets {
                    if let Some(assigned) = self.partitions.get_mut(&target.key) {
                        assigned.is_fetching = true;
                    }
                }
                let (mut request, version_max) = fetch::request(&targets, wait, &self.options);
                let version = connection.versions().highest_common::<FetchRequest>(version_max);
                let has_session = version >= Some(fetch_session::VERSION_MIN);
                let is_incremental = has_session && leader.session.is_incremental();
                if has_session {
                    leader.session.apply_to(&mut request);
                }
                let fetch = SentFetch { targets, is_incremental };
                let fetching = async move {
                    let response =
                        async { connection.start(&request, version_max, wait).await?.response().await };
                    ConsumerEvent::Fetched(broker, fetch, response.await)
                };
                self.events.push(fetching.boxed());
                None
            }
            LeaderLink::Disconnected { retry_at, .. } if *retry_at > now => Some(*retry_at),
            LeaderLink::Disconnected { failures, .. } => {
                leader.link = LeaderLink::Connecting { failures: *failures };
                let cluster = self.cluster.clone();
                let bytes_max = self.options.response_bytes_max;
                let connecting = async move {
                    ConsumerEvent::Connected(broker, cluster.open_within(broker, bytes_max).await)
                };
                self.events.push(connecting.boxed());
                None
            }
        }
    }

    fn refresh_metadata(&mut self, now: Instant) {
        let topics: BTreeSet<Arc<str>> = self.partitions.values().map(|one| one.topic.clone()).collect_tree();
        let refresh = self.metadata.refresh(topics.into_iter().collect(), now);
        self.events.push(refresh.map(ConsumerEvent::Refreshed).boxed());
    }

    /// Records that the connection to a broker has ended. The state of the fetch session is then
    /// unknown.
    pub(super) fn mark_disconnected(&mut self, broker: BrokerId) {
        let Some(LeaderState { link, session }) = self.leaders.get_mut(&broker) else { return };
        let failures = match link {
            LeaderLink::Connecting { failures } => failures.saturating_add(1),
            _ => 1,
        };
        let retry_at = Instant::now() + self.cluster.backoff(failures);
        *link = LeaderLink::Disconnected { retry_at, failures };
        session.restart();
    }
}

/// The leader of a partition and the fetch to send to it. `None` if the leader is unknown.
fn fetch_target(
    cluster: &Cluster,
    key: usize,
    assigned: &AssignedPartition,
) -> Option<(BrokerId, FetchTarget)> {
    let topic = cluster.known_topic(&assigned.topic)?;
    let leader = topic.partition(assigned.partition)?.leader?;
    let target = FetchTarget {
        key,
        topic: assigned.topic.clone(),
        topic_id: topic.id,
        partition: assigned.partition,
        epoch: leader.epoch,
        offset: assigned.position,
    };
    Some((leader.broker, target))
}
