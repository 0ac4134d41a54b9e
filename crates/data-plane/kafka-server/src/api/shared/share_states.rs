//! Helpers for the APIs that brokers use to store share group state.

use common::{LeaderEpoch, Offset};
use coordinator_runtime::CoordinatorError;
use kafka_wire::ErrorCode;
use share::StateError;

use crate::errors;

/// The sentinel for an unknown epoch or count.
pub(crate) const UNKNOWN: i32 = -1;

/// The sentinel for an unknown offset or lag.
pub(crate) const UNKNOWN_OFFSET: i64 = -1;

pub(crate) fn epoch_number(epoch: Option<LeaderEpoch>) -> i32 {
    epoch.map_or(UNKNOWN, |epoch| epoch.0)
}

pub(crate) fn offset_number(offset: Option<Offset>) -> i64 {
    offset.map_or(UNKNOWN_OFFSET, |offset| offset.0)
}

pub(crate) fn known_offset(offset: i64) -> Option<Offset> {
    (offset >= 0).then_some(Offset(offset))
}

/// Converts the result of a request. An error becomes a code and a message.
pub(crate) fn flatten<T>(
    result: Result<Result<T, StateError>, CoordinatorError>,
) -> Result<T, (ErrorCode, Option<String>)> {
    match result {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err((errors::from_state_error(&error), Some(error.to_string()))),
        Err(error) => Err((errors::from_coordinator_error(error), Some(error.to_string()))),
    }
}
