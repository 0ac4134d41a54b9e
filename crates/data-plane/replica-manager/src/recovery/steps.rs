//! Executes the decisions of [`replica::Completeness`] that need the disk or the clock.

use std::sync::Arc;

use commit_log::LogError;
use replica::RecoveryStep;
use runtime::clock;
use settings::broker_config::UNSURE_REPLICA_WAIT_MS;

use crate::partition::{
    Partition,
    state::{LogView, PartitionState, Running, Stage, StateGuard},
};

/// A comparison usually ends within this time, so a shorter wait is not reported.
const USUAL_WAIT_MS: i64 = 1_000;

/// Runs the step that is due. Returns a description if the replica waits for a witness. Blocks.
pub(crate) fn run_next(partition: &Arc<Partition>, mut state: StateGuard<'_>) -> Option<String> {
    let services = partition.services();
    let name = partition.name();
    let PartitionState { stage: Stage::Running(running), desired, fetched_in, .. } = &mut *state else {
        return None;
    };
    let Running { log, completeness, .. } = &mut **running;
    let settings = services.replica_settings(&desired.config, &desired.metadata);
    let step = completeness.next_step(&settings, &desired.metadata, *fetched_in, &LogView(log))?;
    match step {
        RecoveryStep::AwaitWitness { since_ms, alone_since_ms } => {
            let witnesses: Vec<_> =
                completeness.witnesses(&desired.metadata).map(|id| id.to_string()).collect();
            let witnesses = witnesses.join(" or ");
            let elapsed_ms = |since_ms| services.monotonic_ms().saturating_sub(since_ms);
            let wait_ms = clock::as_signed_ms(services.config.get(UNSURE_REPLICA_WAIT_MS));
            // Without a session, the metadata would not show that a witness has returned.
            let session_ms = i64::try_from(services.session.age_ms()).unwrap_or(i64::MAX);
            let left_ms = wait_ms - alone_since_ms.map_or(0, elapsed_ms).min(session_ms);
            if left_ms > 0 {
                return (elapsed_ms(since_ms) >= USUAL_WAIT_MS).then(|| match alone_since_ms {
                    Some(_) => {
                        format!("{name} waits for broker {witnesses} for another {} s", left_ms / 1_000)
                    }
                    None => {
                        format!("{name} waits for broker {witnesses}, which is ONLINE but does not fetch")
                    }
                });
            }
            tracing::error!(
                event = "partition.not_compared", partition = %name, log_end = %log.log_end(),
                "broker {witnesses} did not return within `unsure.replica.wait.ms`, so this replica leads; \
                 any records that its disk has lost are gone",
            );
        }
        RecoveryStep::DeleteBefore(_) => {}
        RecoveryStep::CopyAgain => {
            tracing::info!(
                event = "partition.renewed", partition = %name, log_end = %log.log_end(),
                reason = log.inconsistency().unwrap_or("records that it lacks have been compacted"),
                "copying the log again; the old copy stays until this replica is in sync",
            );
        }
        RecoveryStep::UseAnyway => {
            tracing::warn!(
                event = "partition.loss_accepted", partition = %name,
                "this replica leads with damaged files; records may be missing or outdated",
            );
            services.repairs.add(partition);
        }
    }
    let result = partition.check_out(state, |Running { log, completeness, .. }| {
        match step {
            RecoveryStep::AwaitWitness { .. } => {}
            RecoveryStep::DeleteBefore(start) => return log.advance_start(start, 0),
            RecoveryStep::CopyAgain => log.start_over()?,
            RecoveryStep::UseAnyway => log.accept_files()?,
        }
        completeness.accept(&LogView(log));
        Ok(())
    });
    if let Ok(Err(error)) = result
        && !matches!(error, LogError::Fenced(_))
    {
        partition.storage_failed(&mut partition.lock(), &error);
    }
    None
}

/// Deletes the records that a new copy has replaced, once that is safe. Blocks.
pub(super) fn delete_old_copy(partition: &Arc<Partition>, mut state: StateGuard<'_>) {
    let PartitionState { stage: Stage::Running(running), desired, .. } = &mut *state else { return };
    let Running { log, completeness, .. } = &mut **running;
    let settings = partition.services.replica_settings(&desired.config, &desired.metadata);
    if log.has_old_copy()
        && completeness.may_delete_old_copy(
            &settings,
            &desired.metadata,
            partition.services.is_short_of_space(log.dir()),
        )
        && let Ok(Err(error)) = partition.check_out(state, |running| running.log.remove_old_copy())
    {
        tracing::warn!(event = "partition.not_removed", partition = %partition.name(), "{error}");
    }
}
