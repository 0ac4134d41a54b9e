//! [`ShareWorkload`]: a share group on the workload topic. Each request of its workers goes to a
//! random broker.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use common::{Offset, PartitionId};
use drill::DEADLINE;
use http_api::dead_letters::{DEAD_LETTERS_MAX, DeadLettersQuery};
use local_cluster::{WaitError, wait_for};
use metadata_client::api;
use tokio::{task::JoinSet, time::Instant};

use super::{history::ShareHistory, worker::Worker};
use crate::{
    client_state::{ClientState, Phase, wait_until_drained},
    rest_client::{RestClient, RestFailure},
};

const WORKERS: usize = 4;

/// Timeout for one attempt. A rejection waits up to 2 s for its dead letters.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(4);

/// The group of a workload, and the topic that it reads.
pub(super) struct SharedTopic {
    pub(super) topic: String,
    pub(super) group: String,
}

/// The state that all workers share.
pub(super) type WorkloadState = ClientState<SharedTopic, ShareHistory>;

/// A running group. Dropping it stops all workers.
pub(crate) struct ShareWorkload {
    state: Arc<WorkloadState>,
    workers: JoinSet<()>,
}

/// The result of a workload.
pub(crate) struct FinishedShares {
    pub(crate) history: ShareHistory,
    /// Non-retriable errors.
    pub(crate) errors: Vec<String>,
}

impl ShareWorkload {
    /// Starts the workers of a new group. `brokers` contains the base URLs of the brokers.
    pub(crate) fn start(brokers: Vec<String>, topic: String) -> Self {
        let target = SharedTopic { group: format!("{topic}-shared"), topic };
        let state = Arc::new(WorkloadState::new(RestClient::new(brokers, ATTEMPT_TIMEOUT), target));
        let mut workers = JoinSet::new();
        for number in 1..=WORKERS {
            workers.spawn(Worker::new(Arc::clone(&state), number).run());
        }
        Self { state, workers }
    }

    pub(crate) fn group(&self) -> &str {
        &self.state.target.group
    }

    /// Waits until requests that were sent after `since` have accepted records from each partition.
    pub(crate) async fn wait_until_resumed(
        &self,
        partitions: &[PartitionId],
        since: Instant,
    ) -> Result<(), WaitError> {
        wait_for("records of each partition are accepted", DEADLINE, async || {
            match self.state.history().find_idle(partitions, since) {
                Some(partition) => Err(format!("no record of partition {partition} was accepted")),
                None => Ok(()),
            }
        })
        .await
    }

    /// Makes the workers accept all further records.
    pub(crate) fn drain(&self) {
        self.state.enter(Phase::Draining);
    }

    /// Waits until the group has finished all records before `ends`, which must have been read
    /// after [`drain`](Self::drain). Then stops the workers and reads the dead letters.
    ///
    /// # Errors
    /// If no broker describes the group or its dead letters.
    pub(crate) async fn finish(
        mut self,
        ends: &BTreeMap<PartitionId, Offset>,
    ) -> Result<FinishedShares, RestFailure> {
        wait_until_drained(|| self.count_unfinished(ends)).await?;
        self.state.enter(Phase::Ended);
        while self.workers.join_next().await.is_some() {}
        let (mut history, errors) = self.state.take_results();
        for (partition, end) in ends {
            history.set_end(*partition, *end);
        }
        self.read_letters(&mut history).await?;
        Ok(FinishedShares { history, errors })
    }

    /// Counts the records before `ends` that the group has not finished.
    async fn count_unfinished(&self, ends: &BTreeMap<PartitionId, Offset>) -> Result<usize, RestFailure> {
        let group = self.state.rest.call(api::group(&self.state.target.group)).await?;
        let starts: BTreeMap<i32, i64> =
            group.offsets.iter().filter_map(|one| Some((one.partition, one.offset?))).collect();
        let left = ends.iter().map(|(partition, end)| {
            end.0.saturating_sub(starts.get(&partition.0).copied().unwrap_or(0)).max(0)
        });
        Ok(usize::try_from(left.fold(0, i64::saturating_add)).unwrap_or(usize::MAX))
    }

    async fn read_letters(&self, history: &mut ShareHistory) -> Result<(), RestFailure> {
        let mut after = None;
        loop {
            let query = DeadLettersQuery { limit: Some(DEAD_LETTERS_MAX), after, format: None };
            let page = self.state.rest.call(api::dead_letters(&self.state.target.group, &query)).await?;
            for letter in page.dead_letters {
                history.add_letter((letter.partition, letter.offset), letter.error);
            }
            after = page.next;
            if after.is_none() {
                return Ok(());
            }
        }
    }
}
