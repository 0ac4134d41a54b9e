//! The members that have recently left their groups, as evidence for the diagnosis.
//!
//! The history is not stored and affects no decision. Its size is fixed, so it is not charged.

use std::{
    collections::{BTreeMap, VecDeque},
    hash::{DefaultHasher, Hash as _, Hasher as _},
};

use common::{DepartureReason, Now};

use crate::{GroupId, MemberId};

/// Beyond this, the group with the oldest departure is forgotten.
const GROUPS_MAX: usize = 32;

/// The number of departures and of joins that are kept for a group.
const EVENTS_MAX: usize = 32;

const CLIENT_ID_BYTES_MAX: usize = 64;

/// A member that has left. Times are in ms.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Departure {
    pub client_id: String,
    pub reason: DepartureReason,
    pub ago_ms: u64,
    /// `None` if the member joined before the first departure.
    pub stayed_ms: Option<u64>,
    pub rebalance_timeout_ms: i32,
}

#[derive(Debug, Default)]
pub(crate) struct Departures(BTreeMap<GroupId, History>);

/// The times are on the monotonic clock.
#[derive(Debug, Default)]
struct History {
    departures: VecDeque<(i64, Departure)>,
    /// By the digest of the member id, which can be long.
    joins: VecDeque<(i64, u64)>,
}

impl Departures {
    pub(crate) fn note_join(&mut self, group_id: &GroupId, member_id: &MemberId, now: Now) {
        if let Some(history) = self.0.get_mut(group_id) {
            push(&mut history.joins, (now.monotonic_ms, digest(member_id)));
        }
    }

    pub(crate) fn note(
        &mut self,
        (group_id, member_id): (&GroupId, &MemberId),
        (client_id, rebalance_timeout_ms): (&str, i32),
        reason: DepartureReason,
        now: Now,
    ) {
        if self.0.len() >= GROUPS_MAX && !self.0.contains_key(group_id) {
            let oldest = self.0.iter().min_by_key(|(_, it)| it.departures.back().map(|(at_ms, _)| *at_ms));
            if let Some(id) = oldest.map(|(id, _)| id.clone()) {
                self.0.remove(&id);
            }
        }
        let history = self.0.entry(group_id.clone()).or_default();
        let member = digest(member_id);
        let joined = history.joins.iter().rfind(|(_, id)| *id == member);
        let stayed_ms = joined.map(|(at_ms, _)| now.monotonic_ms.abs_diff(*at_ms));
        let client_id = client_id.get(..client_id.floor_char_boundary(CLIENT_ID_BYTES_MAX));
        let client_id = client_id.unwrap_or_default().to_owned();
        let departure = Departure { client_id, reason, ago_ms: 0, stayed_ms, rebalance_timeout_ms };
        push(&mut history.departures, (now.monotonic_ms, departure));
    }

    /// Returns the oldest first.
    pub(crate) fn of_group(&self, group_id: &GroupId, now: Now) -> Vec<Departure> {
        let all = self.0.get(group_id).into_iter().flat_map(|history| &history.departures);
        all.map(|(at_ms, it)| Departure { ago_ms: now.monotonic_ms.abs_diff(*at_ms), ..it.clone() }).collect()
    }

    pub(crate) fn forget(&mut self, group_id: &GroupId) {
        self.0.remove(group_id);
    }
}

fn push<T>(events: &mut VecDeque<T>, event: T) {
    if events.len() >= EVENTS_MAX {
        events.pop_front();
    }
    events.push_back(event);
}

fn digest(member_id: &MemberId) -> u64 {
    let mut hasher = DefaultHasher::new();
    member_id.as_str().hash(&mut hasher);
    hasher.finish()
}
