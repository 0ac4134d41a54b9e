//! A group of copiers that all use the same version of the transaction protocol.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use common::{Offset, PartitionId};
use drill::{DrillError, connect};
use futures_util::FutureExt as _;
use kafka_client::{
    Address, Cluster, Consumer, ConsumerOptions, GroupMember, GroupOptions, GroupProtocol, GroupView,
    IsolationLevel, OffsetSpec, TopicPartition, TransactionOptions,
    group::{Assignor, Partitions},
};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, timeout},
};

use super::{
    comparison::find_violations,
    content::{copy_of, read_topic},
    copier::Copier,
};
use crate::{
    groups::group::{REBALANCE_TIMEOUT, SESSION_TIMEOUT},
    retry::retry,
};

/// Number of members in each group.
const COPIERS: usize = 2;

/// How long a broker may delay a fetch response.
const FETCH_MAX_WAIT: Duration = Duration::from_millis(50);

/// The coordinator aborts transactions that stay open longer than this, for example because the
/// copier cannot reach the coordinator. Other members then continue.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(15);

/// A version of the transaction protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CopyProtocol {
    /// The client adds partitions to transactions, and its epoch stays the same.
    Kip98,
    /// Each transaction has its own epoch.
    Kip890,
}

impl CopyProtocol {
    pub(crate) const ALL: [Self; 2] = [Self::Kip98, Self::Kip890];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Kip98 => "kip-98",
            Self::Kip890 => "kip-890",
        }
    }

    /// The `transaction.version` level that corresponds to this protocol.
    fn version(self) -> i16 {
        match self {
            Self::Kip98 => 1,
            Self::Kip890 => 2,
        }
    }

    /// The group protocol that clients with this transaction protocol typically use.
    fn group_protocol(self) -> GroupProtocol {
        match self {
            Self::Kip98 => GroupProtocol::Classic(Assignor::CooperativeSticky),
            Self::Kip890 => GroupProtocol::Consumer,
        }
    }
}

/// The source topic and the topic for its copies. Both have the same partitions.
#[derive(Debug, Clone)]
pub(crate) struct CopiedTopics {
    pub(crate) input: String,
    pub(crate) output: String,
    pub(crate) partitions: Vec<PartitionId>,
}

/// A running group. Dropping it stops the copiers, possibly in the middle of a transaction.
pub(crate) struct CopyGroup {
    pub(crate) protocol: CopyProtocol,
    pub(crate) topics: CopiedTopics,
    id: String,
    bootstrap: Vec<Address>,
    /// When the last committed transaction began.
    last_commit: watch::Receiver<Option<Instant>>,
    stop: Arc<AtomicBool>,
    copiers: JoinSet<()>,
}

impl CopyGroup {
    pub(crate) fn start(protocol: CopyProtocol, bootstrap: Vec<Address>, topics: CopiedTopics) -> Self {
        let id = topics.output.clone();
        let (sender, last_commit) = watch::channel(None);
        let stop = Arc::new(AtomicBool::new(false));
        let mut copiers = JoinSet::new();
        for number in 1..=COPIERS {
            let cluster = connect(&bootstrap);
            let group = GroupOptions {
                session_timeout: SESSION_TIMEOUT,
                rebalance_timeout: REBALANCE_TIMEOUT,
                ..GroupOptions::new(&id, [topics.input.clone()], protocol.group_protocol())
            };
            let consumer = ConsumerOptions { fetch_max_wait: FETCH_MAX_WAIT, ..ConsumerOptions::default() };
            let copier = Copier {
                name: format!("{} copier {number}", protocol.name()),
                member: GroupMember::join(cluster.clone(), group),
                consumer: Consumer::new(cluster.clone(), consumer),
                cluster,
                output: topics.output.clone(),
                transaction: TransactionOptions {
                    timeout: TRANSACTION_TIMEOUT,
                    transaction_version_max: protocol.version(),
                    ..TransactionOptions::new(format!("{id}-{number}"))
                },
                producer: None,
                reading: Partitions::new(),
                without_position: Partitions::new(),
                last_commit: sender.clone(),
                stop: Arc::clone(&stop),
            };
            copiers.spawn(copier.run().boxed());
        }
        Self { protocol, topics, id, bootstrap, last_commit, stop, copiers }
    }

    pub(crate) fn id(&self) -> &str {
        &self.id
    }

    /// Creates a client with its own connections.
    pub(crate) fn connect(&self) -> Cluster {
        connect(&self.bootstrap)
    }

    /// Waits until a transaction that began at `since` or later has committed.
    pub(crate) async fn wait_for_commit(&self, since: Instant, deadline: Duration) -> Result<(), DrillError> {
        let mut last_commit = self.last_commit.clone();
        let committed = last_commit.wait_for(|last| last.is_some_and(|begun| begun >= since));
        match timeout(deadline, committed).await {
            Ok(Ok(_)) => Ok(()),
            _ => Err(DrillError::failed(format!(
                "no transaction of the {} copiers committed within {} s",
                self.protocol.name(),
                deadline.as_secs()
            ))),
        }
    }

    /// Waits until the records before `ends` are copied, stops the copiers, and returns the
    /// violations in each partition.
    pub(crate) async fn finish(
        mut self,
        ends: &BTreeMap<PartitionId, Offset>,
        deadline: Duration,
    ) -> Result<BTreeMap<PartitionId, Vec<String>>, DrillError> {
        let cluster = self.connect();
        let view = GroupView::new(cluster.clone(), self.id.clone());
        let copied = retry(deadline, async || {
            // While the copiers run, one of them can have pending offsets at all times.
            let committed = cluster.committed_offsets(&self.id).await.map_err(|error| error.to_string())?;
            let is_behind = |partition: &PartitionId, end: Offset| {
                let committed = committed.get(&TopicPartition::new(&self.topics.input, *partition));
                committed.map(|it| it.offset).unwrap_or_default() < end
            };
            let behind: Vec<_> = ends.iter().filter(|&(partition, end)| is_behind(partition, *end)).collect();
            if behind.is_empty() {
                Ok(())
            } else {
                Err(format!("the committed offsets are {committed:?}; expected {behind:?}"))
            }
        });
        copied.await.map_err(|error| DrillError::failed(format!("not all records were copied: {error}")))?;
        self.stop.store(true, Ordering::Relaxed);
        let ended = async { while self.copiers.join_next().await.is_some() {} };
        timeout(deadline, ended).await.map_err(|_| DrillError::failed("a copier did not stop in time"))?;
        let undecided =
            |error: String| DrillError::failed(format!("transactions did not complete in time: {error}"));
        let committed = retry(deadline, || self.committed(&view)).await.map_err(undecided)?;
        let end = retry(deadline, || self.output_ends()).await.map_err(undecided)?;
        let reading = self.compare(&committed, &end);
        timeout(deadline, reading)
            .await
            .map_err(|_| DrillError::failed("the copies could not be read in time"))?
    }

    /// Returns the offset after the last copied record of each partition. Fails while an open
    /// transaction could still change an offset.
    async fn committed(&self, view: &GroupView) -> Result<BTreeMap<PartitionId, Offset>, String> {
        let partitions = self.topics.partitions.iter().map(|id| TopicPartition::new(&self.topics.input, *id));
        let committed = view.committed(&partitions.collect()).await.map_err(|error| error.to_string())?;
        Ok(committed.into_iter().map(|(partition, offset)| (partition.partition, offset)).collect())
    }

    /// Returns the end offsets of the output partitions. Fails while a transaction is open.
    async fn output_ends(&self) -> Result<BTreeMap<PartitionId, Offset>, String> {
        let cluster = self.connect();
        let ends = async |isolation| {
            let partitions = self.topics.partitions.iter();
            let specs =
                partitions.map(|id| (TopicPartition::new(&self.topics.output, *id), OffsetSpec::Latest));
            let ends = cluster.offsets_as(isolation, specs.collect::<Vec<_>>()).await;
            ends.map_err(|error| error.to_string())
        };
        let all = ends(IsolationLevel::ReadUncommitted).await?;
        let decided = ends(IsolationLevel::ReadCommitted).await?;
        if all != decided {
            return Err(format!("the last stable offsets are {decided:?}; expected {all:?}"));
        }
        let ends = all.into_iter();
        Ok(ends.map(|(partition, end)| (partition.partition, end.unwrap_or_default())).collect())
    }

    async fn compare(
        &self,
        committed: &BTreeMap<PartitionId, Offset>,
        output_ends: &BTreeMap<PartitionId, Offset>,
    ) -> Result<BTreeMap<PartitionId, Vec<String>>, DrillError> {
        let CopiedTopics { input, output, .. } = &self.topics;
        let records = read_topic(self.connect(), input, committed, IsolationLevel::ReadUncommitted).await?;
        let copies = read_topic(self.connect(), output, output_ends, IsolationLevel::ReadCommitted).await?;
        let violations = copies.into_iter().map(|(partition, copies)| {
            let records = records.get(&partition).into_iter().flatten();
            let expected: Vec<Vec<u8>> = records.map(|(offset, value)| copy_of(*offset, value)).collect();
            let copies: Vec<Vec<u8>> = copies.into_iter().map(|(_, value)| value).collect();
            (partition, find_violations(&expected, &copies))
        });
        Ok(violations.collect())
    }
}
