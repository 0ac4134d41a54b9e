//! Past states. They are computed backwards from the current state, because the history contains
//! the value that each event replaced.

use common::MetadataVersion;
use http_api::{ErrorCode, Problem, query::ClusterQuery};
use metadata_core::{Event, PreviousValue, State};
use serde_json::value::RawValue;
use tokio::sync::MutexGuard;

use super::{
    api::Api,
    problem_response::{ApiResult, ProblemResponse},
};
use crate::store::{HistoryEntry, HistoryQuery};

/// The number of events read per page.
const PAGE_EVENTS: usize = 1_000;

/// States that lie more than this many events in the past are not reconstructed, because that would
/// take too long.
const EVENTS_MAX: usize = 50_000;

/// A point in the metadata history.
#[derive(Debug, Clone, Copy)]
pub(super) enum Moment {
    /// After all events up to this version.
    Version(MetadataVersion),
    /// In Unix milliseconds.
    Time(u64),
}

impl Moment {
    /// Returns the moment that a request names, if any.
    pub(super) fn of(query: &ClusterQuery) -> ApiResult<Option<Self>> {
        let moment = match (query.version, query.at) {
            (None, None) => return Ok(None),
            (Some(version), None) => Some(Self::Version(version)),
            (None, Some(time)) => Some(Self::Time(time)),
            (Some(_), Some(_)) => None,
        };
        if moment.is_none() || query.since.is_some() {
            let detail = "query: use only one of `since`, `version` and `at`";
            return Err(Problem::new(ErrorCode::InvalidParameter, detail).with("parameter", "at").into());
        }
        Ok(moment)
    }

    fn is_after(self, event: &HistoryEntry) -> bool {
        match self {
            Self::Version(version) => event.version <= version,
            Self::Time(time) => event.time_ms <= time,
        }
    }
}

/// Returns the state at a moment. A moment in the future yields the current state. `_turn` is the
/// guard of `api.images.past`. Hold it while you use the state, which can be large.
pub(super) async fn state_at(api: &Api, _turn: &MutexGuard<'_, ()>, moment: Moment) -> ApiResult<State> {
    let mut state = api.consensus.read(Clone::clone);
    let mut limit = PAGE_EVENTS;
    let mut undone = 0;
    let mut before = MetadataVersion(state.version().0.saturating_add(1));
    loop {
        let query = HistoryQuery { before: Some(before), limit, ..HistoryQuery::default() };
        let mut events = api.consensus.history(query).await?;
        // The version before the events of this page.
        let mut rest = MetadataVersion(0);
        if events.len() >= limit {
            // The oldest command may have more events than fit on this page.
            rest = events.last().map_or(rest, |event| event.version);
            events.truncate(events.partition_point(|event| event.version > rest));
            if events.is_empty() {
                limit *= 2;
                continue;
            }
        }
        undone += events.len();
        let (restored, is_reached) =
            runtime::blocking::run(move || undo(state, &events, rest, moment)).await?;
        if is_reached || rest == MetadataVersion(0) {
            return Ok(restored);
        }
        if undone > EVENTS_MAX {
            return Err(gone(format!("the metadata has changed more than {EVENTS_MAX} times since then")));
        }
        (state, before) = (restored, MetadataVersion(rest.0.saturating_add(1)));
    }
}

/// Undoes `events`, sorted newest first, until `moment` is reached. `rest` is the version that
/// precedes the oldest of them.
fn undo(
    mut state: State,
    events: &[HistoryEntry],
    rest: MetadataVersion,
    moment: Moment,
) -> ApiResult<(State, bool)> {
    for (position, entry) in events.iter().enumerate() {
        if moment.is_after(entry) {
            return Ok((state, true));
        }
        let Some(after) = &entry.after else {
            return Err(gone(format!(
                "this node has only a snapshot of the changes up to version {}",
                entry.version
            )));
        };
        let version = events.get(position + 1).map_or(rest, |older| older.version);
        let (event, before) = parse(after, entry.before.as_deref()).map_err(|error| {
            let detail = format!("event {} of the history is invalid: {error}", entry.version);
            ProblemResponse::from_code(ErrorCode::StorageUnavailable, detail)
        })?;
        state.revert(version, &event, before);
    }
    Ok((state, false))
}

fn parse(after: &RawValue, before: Option<&RawValue>) -> serde_json::Result<(Event, PreviousValue)> {
    let event: Event = serde_json::from_str(after.get())?;
    let before =
        before.map_or(Ok(PreviousValue::Nothing), |json| PreviousValue::of_event(&event, json.get()))?;
    Ok((event, before))
}

fn gone(detail: String) -> ProblemResponse {
    Problem::new(ErrorCode::HistoryGone, detail).into()
}
