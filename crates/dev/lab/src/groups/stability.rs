//! Waits until a group is stable again, or has consumed all records.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use common::{Offset, PartitionId};
use kafka_client::{GroupView, TopicPartition, group::GroupDescription};
use tokio::time::{Instant, sleep};

use super::{
    group::{Group, REBALANCE_TIMEOUT},
    member::SharedHistory,
};
use crate::retry::retry;

/// How long to wait for a group to become stable. A rebalance takes at most [`REBALANCE_TIMEOUT`],
/// even if members have crashed. The rest is a margin for slow machines, where processes take a
/// long time to start. The report contains the actual durations.
const STABLE_DEADLINE: Duration = REBALANCE_TIMEOUT.saturating_mul(10);

/// Pause between two checks of the consumed records.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);

impl Group {
    /// Waits until the group is stable. Returns the time since its last disruption.
    pub(crate) async fn wait_until_stable(&self) -> Result<Duration, String> {
        let view = GroupView::new(self.connect(), self.id.clone());
        retry(STABLE_DEADLINE, async || {
            let described = view.describe().await.map_err(|error| error.to_string())?;
            self.check_stable(&described)
        })
        .await?;
        Ok(Instant::now().duration_since(self.last_disruption))
    }

    /// Checks that the coordinator reports a stable group with exactly the running members, that
    /// each member owns the partitions that the coordinator reports, and that each partition has
    /// one owner.
    fn check_stable(&self, described: &GroupDescription) -> Result<(), String> {
        let fail = |what: &str| Err(format!("{what}: {described:?}; running: {}", self.describe_members()));
        if described.state != "Stable" {
            return fail("the group is not stable");
        }
        let running: BTreeSet<String> = self.members.iter().map(|member| member.id()).collect();
        if running != described.members.keys().cloned().collect() || running.len() != self.members.len() {
            return fail("the group's members are not the running ones");
        }
        let mut assigned = BTreeSet::new();
        for member in &self.members {
            let reported = described.members.get(&member.id()).into_iter().flatten();
            let reported: BTreeSet<PartitionId> = reported.map(|one| one.partition).collect();
            if reported != self.history.lock().owned_by(&member.name) {
                return fail("a member does not own the partitions that the coordinator reports");
            }
            if reported.iter().any(|partition| !assigned.insert(*partition)) {
                return fail("a partition has two owners");
            }
        }
        if assigned.len() != self.partitions.len() {
            return fail("a partition has no owner");
        }
        Ok(())
    }

    fn describe_members(&self) -> String {
        let history = self.history.lock();
        let describe = |member: &super::member::RunningMember| {
            format!("{} `{}` owns {:?}", member.name, member.id(), history.owned_by(&member.name))
        };
        self.members.iter().map(describe).collect::<Vec<_>>().join(", ")
    }
}

impl SharedHistory {
    /// Waits until all records before `ends` are consumed. If none of them is consumed for
    /// `patience`, returns an error that names the missing records.
    pub(crate) async fn wait_until_consumed(
        &self,
        ends: &BTreeMap<TopicPartition, Offset>,
        patience: Duration,
    ) -> Result<(), String> {
        let mut fewest = i64::MAX;
        let mut last_progress = Instant::now();
        loop {
            let gaps = self.find_gaps(ends);
            let missing = gaps.iter().fold(0_i64, |sum, (_, from, next)| sum.saturating_add(next.0 - from.0));
            if missing == 0 {
                return Ok(());
            }
            if missing < fewest {
                (fewest, last_progress) = (missing, Instant::now());
            } else if last_progress.elapsed() >= patience {
                let gaps = gaps.iter().map(|(id, from, next)| format!("{id} from {from} to {next}"));
                return Err(format!(
                    "some records were not consumed: {}",
                    gaps.collect::<Vec<_>>().join("; ")
                ));
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Returns the ranges of records before `ends` that have not been consumed.
    fn find_gaps(&self, ends: &BTreeMap<TopicPartition, Offset>) -> Vec<(PartitionId, Offset, Offset)> {
        let history = self.lock();
        let gaps = ends.iter().flat_map(|(partition, end)| {
            let gaps = history.unconsumed(partition.partition, Offset(0), *end).into_iter();
            gaps.map(|(from, next)| (partition.partition, from, next))
        });
        gaps.collect()
    }
}
