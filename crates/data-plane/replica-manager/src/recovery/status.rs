//! Explains why replicas are not usable yet, for `/readyz` and the status of the broker.

use std::{collections::BTreeMap, sync::Mutex};

use runtime::lock::abort_if_poisoned;

use crate::partition::{Partition, name::ReplicaId};

/// The latest results of the tasks that repair replicas.
#[derive(Debug, Default)]
pub struct RecoveryStatus {
    repair_errors: Mutex<BTreeMap<ReplicaId, String>>,
    unsure_leaders: Mutex<Option<String>>,
}

impl RecoveryStatus {
    /// Describes the partitions that are unavailable because their leader on this broker is unsure.
    pub fn unsure_leaders(&self) -> Option<String> {
        abort_if_poisoned(self.unsure_leaders.lock()).clone()
    }

    pub(super) fn set_unsure_leaders(&self, waiting: &[String]) {
        let problem = waiting.first().map(|example| {
            format!(
                "this broker serves no clients of {} until it has compared the records with another \
                 replica, because no clean shutdown proves that it has them all; for example, {example}",
                common::text::count(waiting.len(), "partition")
            )
        });
        let mut reported = abort_if_poisoned(self.unsure_leaders.lock());
        if let (None, Some(problem)) = (&*reported, &problem) {
            tracing::warn!(event = "partition.unsure", "{problem}");
        }
        *reported = problem;
    }

    /// Describes the damage to a log, or returns `None` if it is intact.
    pub fn describe_damage(&self, partition: &Partition) -> Option<String> {
        let mut state = partition.peek();
        let log = &state.running().ok()?.log;
        if let Some(reason) = log.inconsistency() {
            return Some(format!(
                "{reason}: the log will be copied from another replica; if none is left, restore the files \
                 if you can, then run `dmq topic elect --unclean {}:{}`",
                partition.name().topic,
                partition.name().partition,
            ));
        }
        let first = log.missing().first()?;
        let start = first.start;
        let end = first.end.0 - 1;
        let error = abort_if_poisoned(self.repair_errors.lock()).get(&partition.name().id()).cloned();
        let failure = error.map(|error| format!(" has failed so far ({error})")).unwrap_or_default();
        let advice = if start <= log.log_start() {
            "; if no replica has them, skip them with `dmq topic trim`"
        } else {
            ""
        };
        Some(format!(
            "records at offsets {start} to {end} are damaged on disk: \
             fetching them from another replica{failure}{advice}"
        ))
    }

    /// A repair is repeated until it has no error, so no entry outlives its replica.
    pub(crate) fn set_repair_error(&self, id: ReplicaId, error: Option<String>) {
        let mut errors = abort_if_poisoned(self.repair_errors.lock());
        match error {
            Some(error) => errors.insert(id, error),
            None => errors.remove(&id),
        };
    }
}
