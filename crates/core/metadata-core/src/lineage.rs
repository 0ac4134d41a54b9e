//! [`Lineage`]: decides whether a quorum has lost a change that a broker has applied.
//!
//! A *timeline* is the sequence of changes that one controller made in one term. A quorum whose
//! databases went back elects a controller, so it assigns the lost versions on another timeline.
//! Version and timeline therefore identify a change, as offset and leader epoch identify a record.

use std::collections::VecDeque;

use common::MetadataVersion;
use serde::{Deserialize, Serialize};

use crate::{ChangeLog, MetadataPosition, PositionClaim, recovery::is_recovered_between};

/// Older timelines are merged into one without an id.
const TIMELINES_MAX: usize = 1_000;

/// The timelines of the applied changes. Snapshots contain them.
///
/// They are not part of the digest: nodes that started from snapshots without timelines know
/// different parts of the past. The ids that two nodes both know are equal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Lineage {
    /// The oldest comes first. Each one begins after the previous one.
    timelines: VecDeque<Timeline>,
    /// Whether the next change begins a timeline.
    is_new_term: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Timeline {
    /// The time of the first change, in Unix milliseconds. The term cannot serve as the id, because
    /// lost terms are used again. Ids are compared only for equality, so a wrong clock is harmless.
    id: Option<u64>,
    last_version: MetadataVersion,
}

impl Lineage {
    /// Creates the lineage of a state at `version` whose past is unknown.
    pub fn unknown_until(version: MetadataVersion) -> Self {
        Self { timelines: [Timeline { id: None, last_version: version }].into(), is_new_term: false }
    }

    /// Records that a controller was elected.
    pub fn begin_term(&mut self) {
        self.is_new_term = true;
    }

    /// Records a change of the metadata.
    pub fn push(&mut self, version: MetadataVersion, time_ms: u64) {
        match self.timelines.back_mut() {
            Some(current) if !self.is_new_term => current.last_version = version,
            _ => self.timelines.push_back(Timeline { id: Some(time_ms), last_version: version }),
        }
        self.is_new_term = false;
        if self.timelines.len() > TIMELINES_MAX {
            self.timelines.pop_front();
            if let Some(oldest) = self.timelines.front_mut() {
                oldest.id = None;
            }
        }
    }

    /// Returns all that is known about the change with this version.
    pub fn position_of(&self, version: MetadataVersion, recent: &ChangeLog) -> MetadataPosition {
        let timeline = self.timeline_of(version).and_then(|timeline| timeline.id);
        MetadataPosition { version, time_ms: recent.time_of(version), timeline }
    }

    /// Whether the applied changes lack the claimed one. The caller must rule out that they only
    /// lag. A change that cannot be compared counts as lost only if a quorum has lacked it before.
    pub fn lacks(&self, claim: PositionClaim, recent: &ChangeLog) -> bool {
        let MetadataPosition { version, time_ms, timeline } = claim.position;
        let Some(own) = self.timeline_of(version) else { return true };
        // A new broker requires no change, and with a recovery, the operator has accepted the loss.
        if version == MetadataVersion(0) || is_recovered_between(version, own.last_version) {
            return false;
        }
        let own_time_ms = recent.time_of(version);
        if own_time_ms.is_none() && version > recent.floor() {
            return true;
        }
        let comparisons = [timeline.zip(own.id), time_ms.zip(own_time_ms)];
        if comparisons.iter().all(Option::is_none) {
            return claim.was_refused;
        }
        comparisons.into_iter().flatten().any(|(claimed, own)| claimed != own)
    }

    fn timeline_of(&self, version: MetadataVersion) -> Option<&Timeline> {
        self.timelines.get(self.timelines.partition_point(|timeline| timeline.last_version < version))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{Change, Event, PreviousValue};

    /// The history in the memory of a node.
    struct NodeHistory {
        lineage: Lineage,
        recent: ChangeLog,
    }

    impl NodeHistory {
        fn unknown_until(version: u64) -> Self {
            let version = MetadataVersion(version);
            Self {
                lineage: Lineage::unknown_until(version),
                recent: ChangeLog::new(version, 100, usize::MAX),
            }
        }

        fn change(&mut self, version: u64, time_ms: u64) {
            let version = MetadataVersion(version);
            self.lineage.push(version, time_ms);
            self.recent.push(&[Change {
                version,
                seq: 0,
                time_ms,
                author: "test".into(),
                request_id: None,
                before: PreviousValue::Nothing,
                event: Arc::new(Event::FeatureLevelChanged { level: 1 }),
            }]);
        }

        fn term(&mut self, changes: &[(u64, u64)]) {
            self.lineage.begin_term();
            changes.iter().for_each(|(version, time_ms)| self.change(*version, *time_ms));
        }

        #[track_caller]
        fn assert_claims(&self, accepted: &[&str], lacking: &[&str]) {
            for text in accepted.iter().chain(lacking) {
                let claim: PositionClaim = text.parse().unwrap();
                assert_eq!(claim.to_string(), *text);
                assert_eq!(self.lineage.lacks(claim, &self.recent), lacking.contains(text), "{text}");
            }
        }
    }

    #[test]
    fn a_version_that_was_assigned_again_is_another_change() {
        let mut node = NodeHistory::unknown_until(10);
        node.term(&[(12, 500), (15, 0)]);
        node.assert_claims(&["9@1", "10", "12", "12@500"], &["12@499", "12@499/500", "13", "16"]);
    }

    #[test]
    fn a_lost_change_is_detected_after_a_snapshot() {
        let mut node = NodeHistory::unknown_until(0);
        node.term(&[(2, 100), (3, 200)]);
        // The first term had more changes. The clock of the next controller is behind.
        node.term(&[(5, 150), (9, 900)]);
        node.recent.reset(MetadataVersion(9));
        node.assert_claims(
            &["0", "2@100/100", "3@200/100", "3@200/100;refused", "5/150", "9@900/150"],
            &["4@300/100", "5@400/100", "9@800/700", "10/150"],
        );
    }

    #[test]
    fn a_forgotten_timeline_refuses_only_brokers_that_were_refused_before() {
        let mut node = NodeHistory::unknown_until(0);
        (1..=1_500).for_each(|version| node.term(&[(version, version)]));
        assert_eq!(node.lineage.timelines.len(), TIMELINES_MAX);
        node.assert_claims(
            &["0;refused", "7@7/7", "501/501", "502/502;refused"],
            &["7@6/6;refused", "502/6"],
        );
    }

    #[test]
    fn a_timeline_whose_beginning_is_unknown_gets_no_id() {
        let mut node = NodeHistory::unknown_until(10);
        node.change(11, 500);
        assert_eq!(node.lineage.position_of(MetadataVersion(11), &node.recent).to_string(), "11@500");
        node.assert_claims(&["11@500/100"], &[]);
    }

    #[test]
    fn a_recovery_ends_the_refusal() {
        NodeHistory::unknown_until(20).assert_claims(&[], &["9@800/700;refused"]);
        NodeHistory::unknown_until(20 + (1 << 40)).assert_claims(&["9@800/700;refused"], &[]);
    }
}
