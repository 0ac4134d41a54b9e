//! Combines a stored state with an update.

use common::Offset;

use crate::StateBatch;

/// Whether the batches are non-empty, disjoint and in ascending order.
pub(super) fn are_ascending(batches: &[StateBatch]) -> bool {
    let mut next = Offset(0);
    batches.iter().all(|batch| {
        let is_valid = batch.first >= next && !batch.is_empty() && batch.last.0 < i64::MAX;
        next = batch.last + 1;
        is_valid
    })
}

/// Returns the state after an update. `update` replaces the stored state of the offsets that it
/// contains, but finished records stay finished: a delayed update from the same leader can arrive
/// after a later one. Offsets before `start` are finished and omitted. Both lists must be
/// ascending.
pub(super) fn merge(stored: &[StateBatch], update: &[StateBatch], start: Offset) -> Vec<StateBatch> {
    let by_progress = |batches: &[StateBatch]| -> (Vec<StateBatch>, Vec<StateBatch>) {
        batches.iter().copied().partition(|batch| batch.state.is_finished())
    };
    let (stored_finished, stored_open) = by_progress(stored);
    let (finished, open) = by_progress(update);
    let merged = replace(&replace(&replace(&stored_open, &open), &stored_finished), &finished);
    let mut result: Vec<StateBatch> = Vec::with_capacity(merged.len());
    for batch in merged.into_iter().filter(|batch| batch.last >= start) {
        let batch = StateBatch { first: batch.first.max(start), ..batch };
        match result.last_mut() {
            Some(before) if before.continues_in(&batch) => before.last = batch.last,
            _ => result.push(batch),
        }
    }
    result
}

/// Replaces the state of all offsets that `newer` contains. All lists are ascending.
fn replace(batches: &[StateBatch], newer: &[StateBatch]) -> Vec<StateBatch> {
    let mut replaced: Vec<StateBatch> = newer.to_vec();
    for batch in batches {
        let mut rest = *batch;
        let overlapping = newer.partition_point(|other| other.last < rest.first);
        for other in newer.iter().skip(overlapping).take_while(|other| other.first <= batch.last) {
            if other.first > rest.first {
                replaced.push(StateBatch { last: Offset(other.first.0 - 1), ..rest });
            }
            rest.first = other.last + 1;
        }
        if !rest.is_empty() {
            replaced.push(rest);
        }
    }
    replaced.sort_unstable_by_key(|batch| batch.first);
    replaced
}
