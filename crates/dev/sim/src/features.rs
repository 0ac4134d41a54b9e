//! [`Feature`]: the optional workloads that remove, copy or hold back records, and their faults.

use clap::ValueEnum;
use fastrand::Rng;
use serde::{Deserialize, Serialize};

use crate::{
    faults::{Fault, PlannedFault, StoreFault, duration},
    plan::{Plan, PlanKind, stream},
};

/// A part of the product that only some plans use. Each requires brokers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Feature {
    /// Topics whose retention, compaction and protection change.
    Cleanup,
    /// Those topics also use tiered storage.
    Tiers,
    /// Those topics are backed up and restored.
    Backups,
    /// The topics of the other features are deleted, and the deletions are undone.
    Undo,
    /// Internal topics keep their tombstones for only a second.
    ShortTombstones,
    DelayTopic,
    DeadLetters,
    Schedule,
    /// Schemas are registered and deleted, and a topic validates their ids.
    Schemas,
    /// A streams group whose members change.
    Streams,
    /// Bit rot also affects the topics of `cleanup` and compacted internal topics.
    SegmentRot,
    /// Any files of one broker are altered while it is down. All replicas are compared at the end.
    AlteredFiles,
    /// The only fault is a slow or half connected broker. It must be demoted, and no write may wait
    /// for long.
    OneSickBroker,
}

impl Plan {
    pub(crate) fn has(&self, feature: Feature) -> bool {
        self.brokers > 0 && self.features.contains(&feature)
    }

    /// Chooses the features of a plan with brokers, and adds the faults that concern them.
    pub(crate) fn add_features(&mut self) {
        let random = &mut stream(self.seed, 11);
        let has_cleanup = random.bool() || self.has(Feature::AlteredFiles) && random.bool();
        let choices = [
            (Feature::Cleanup, has_cleanup),
            (Feature::Tiers, has_cleanup && random.u8(0..3) > 0),
            (Feature::Backups, has_cleanup && random.bool()),
            (Feature::Undo, random.bool()),
            (Feature::ShortTombstones, self.segment_ms.is_some() && random.bool()),
            (Feature::DelayTopic, random.u8(0..5) == 0),
            (Feature::DeadLetters, random.u8(0..6) == 0),
            // Schedules follow a wrong clock, so there would be nothing to check.
            (Feature::Schedule, random.u8(0..5) == 0 && !self.has_wrong_clocks()),
            (Feature::Schemas, stream(self.seed, 12).u8(0..5) == 0),
            (Feature::Streams, stream(self.seed, 13).u8(0..4) == 0),
        ];
        self.features.extend(choices.into_iter().filter_map(|(feature, is_on)| is_on.then_some(feature)));
        let removes_tombstones = has_cleanup || self.has(Feature::ShortTombstones);
        if removes_tombstones && self.steady_brokers().next().is_none() && random.bool() {
            let absence = Fault::Crash { for_ms: random.u64(4_000..=10_000) };
            self.add_fault_of_broker(random, absence);
        }
        if self.has(Feature::Tiers) {
            for _ in 0..random.u8(0..=10) {
                let fault = StoreFault::choose(random);
                let for_ms = duration(random, 500..=8_000);
                self.add_fault_of_broker(random, Fault::ObjectStore { fault, for_ms });
            }
        }
        self.add_segment_rot();
        self.faults.sort_by_key(|planned| planned.at_ms);
    }

    /// In some plans with bit rot, damages further logs of the same broker.
    fn add_segment_rot(&mut self) {
        let random = &mut stream(self.seed, 58);
        let Some(server) = self.faults.iter().find(|it| it.fault.is_bit_rot()).map(|it| it.server) else {
            return;
        };
        let has_coordinators = self.kind() == PlanKind::Groups
            || [
                Feature::DelayTopic,
                Feature::DeadLetters,
                Feature::Schedule,
                Feature::Schemas,
                Feature::Streams,
            ]
            .into_iter()
            .any(|it| self.has(it));
        let has_segments = self.has(Feature::Cleanup) || has_coordinators && self.segment_ms.is_some();
        if !has_segments || random.bool() {
            return;
        }
        self.features.insert(Feature::SegmentRot);
        let loses_segment = random.u8(0..3) == 0;
        for number in 0..random.u8(3..=12) {
            let at_ms = random.u64(7_000..self.duration_ms - 1);
            let seed = random.u32(..);
            let fault = if loses_segment && number == 0 {
                Fault::LostSegment { seed, for_ms: duration(random, 100..=2_000) }
            } else {
                Fault::SegmentRot { seed }
            };
            self.faults.push(PlannedFault { at_ms, server, fault });
        }
        // A broker asks for a restart if a reopened log lacks acknowledged records.
        let restart = PlannedFault { at_ms: self.duration_ms - 1, server, fault: Fault::Restart };
        if !self.faults.contains(&restart) {
            self.faults.push(restart);
        }
    }

    fn add_fault_of_broker(&mut self, random: &mut Rng, fault: Fault) {
        let at_ms = random.u64(3_000..self.duration_ms - 4_000);
        self.faults.push(PlannedFault { at_ms, server: random.u16(self.broker_ids()), fault });
    }
}
