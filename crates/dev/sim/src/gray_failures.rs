//! Faults after which a broker keeps running, and the checks of the demotions that they cause.

use std::{collections::BTreeMap, time::Duration};

use common::{BrokerEpoch, BrokerId};
use fastrand::Rng;
use metadata_node::simulation::NodeState;

use crate::{
    faults::{Fault, PlannedFault},
    features::Feature,
    plan::{Plan, SESSION_MS, stream},
};

/// The longest time that a write may take while one broker is sick.
pub(crate) const WRITE_WAIT_MAX: Duration = Duration::from_secs(5);

/// The start of the fault in a plan with [`Feature::OneSickBroker`].
pub(crate) const SICK_FROM_MS: u64 = 6_000;

/// No demotion is shorter, unless the broker restarts.
const PROBATION_MS: u64 = 30_000;

/// A fault that makes one broker slow or half connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GrayFailure {
    /// Each sync takes this many milliseconds.
    SlowSyncs(u64),
    StalledSyncs,
    /// The process runs only during a tenth of each period of this many milliseconds.
    Starved(u64),
    LostPackets,
    /// It receives responses to its heartbeats, but no larger change of the metadata.
    LostLargePackets,
    /// The data that the broker sends is delayed by this many milliseconds.
    SlowLinks(u64),
    /// This server, or all other brokers, cannot connect to it.
    UnreachableFrom(Option<u16>),
    /// No data passes between it and this broker.
    SeparatedFrom(u16),
}

impl GrayFailure {
    /// A fault that `is_alone` must be one for which writes wait at most [`WRITE_WAIT_MAX`].
    fn choose(random: &mut Rng, other: u16, is_alone: bool) -> Self {
        match random.u8(0..if is_alone { 8 } else { 9 }) {
            0 => Self::SlowSyncs(random.choice([50, 200, 800, 3_000]).unwrap_or(200)),
            1 => Self::StalledSyncs,
            2 => Self::Starved(random.choice([100, 300, 1_000]).unwrap_or(100)),
            3 => Self::LostPackets,
            4 => Self::SlowLinks(random.u64(120..=300)),
            5 => Self::UnreachableFrom(None),
            6 => Self::UnreachableFrom(Some(other)),
            7 => Self::SeparatedFrom(other),
            _ => Self::LostLargePackets,
        }
    }

    pub(crate) fn lasting(self, for_ms: u64) -> Fault {
        match self {
            Self::SlowSyncs(sync_ms) => Fault::SlowSyncs { sync_ms, for_ms },
            Self::StalledSyncs => Fault::SlowSyncs { sync_ms: for_ms, for_ms },
            Self::Starved(period_ms) => Fault::Starve { period_ms, for_ms },
            Self::LostPackets => Fault::LosePackets { for_ms },
            Self::LostLargePackets => Fault::LoseLargePackets { for_ms },
            Self::SlowLinks(latency_ms) => Fault::Delay { latency_ms, for_ms },
            Self::UnreachableFrom(from) => Fault::Firewall { from, for_ms },
            Self::SeparatedFrom(other) => Fault::Separate { other, for_ms },
        }
    }
}

impl Plan {
    /// In some plans with brokers, adds long gray failures. In a few, one of them is the only
    /// fault.
    pub(crate) fn add_gray_failures(&mut self) {
        let random = &mut stream(self.seed, 72);
        let (is_alone, count) = match random.u8(0..10) {
            0 if !self.operator => (true, 1),
            1..=3 if self.steady_brokers().next().is_none() => (false, random.u8(1..=3)),
            _ => return,
        };
        if is_alone {
            self.faults.clear();
            self.triggered_faults.clear();
            self.features.retain(|it| !matches!(it, Feature::AlteredFiles | Feature::SegmentRot));
            self.features.insert(Feature::OneSickBroker);
            (self.session_ms, self.replaced_node) = (SESSION_MS, None);
            // Lost packets show only in traffic.
            self.record_pause_ms = self.record_pause_ms.min(50);
        }
        for _ in 0..count {
            let mut brokers: Vec<u16> = self.broker_ids().collect();
            random.shuffle(&mut brokers);
            let [server, other, ..] = brokers[..] else { return };
            let at_ms = if is_alone { SICK_FROM_MS } else { random.u64(3_000..self.duration_ms - 2_000) };
            let rest_ms = self.duration_ms - at_ms;
            let for_ms = if is_alone { rest_ms } else { random.u64(1_000..=rest_ms) };
            self.faults.push(PlannedFault {
                at_ms,
                server,
                fault: GrayFailure::choose(random, other, is_alone).lasting(for_ms),
            });
        }
        self.faults.sort_by_key(|planned| planned.at_ms);
    }

    /// Returns the brokers that the faults can justify to demote.
    fn suspects(&self) -> Vec<u16> {
        match self.faults.first().filter(|_| self.has(Feature::OneSickBroker)) {
            Some(PlannedFault { server, fault: Fault::Separate { other, .. }, .. }) => vec![*server, *other],
            Some(planned) => vec![planned.server],
            None if self.steady_brokers().count() == usize::from(self.brokers) => Vec::new(),
            None => self.broker_ids().collect(),
        }
    }
}

/// The demotions in the newest metadata.
#[derive(Debug, Default)]
pub(crate) struct Demotions {
    applied: u64,
    /// Each with its start.
    current: BTreeMap<(BrokerId, BrokerEpoch), u64>,
    pub(crate) count: usize,
}

impl Demotions {
    pub(crate) fn is_empty(&self) -> bool {
        self.current.is_empty()
    }

    /// Adds the state of a node.
    ///
    /// # Errors
    /// A broker without a fault is demoted, or a decision is reversed before its probation ends,
    /// although no other broker has been demoted since.
    pub(crate) fn observe(&mut self, plan: &Plan, now_ms: u64, state: &NodeState) -> Result<(), String> {
        if state.applied <= self.applied {
            return Ok(());
        }
        self.applied = state.applied;
        let latest_ms = |it: &(BrokerId, BrokerEpoch)| self.current.get(it).copied().unwrap_or(now_ms);
        let latest_ms = state.demoted.iter().map(latest_ms).max();
        for (registration @ (id, _), since_ms) in
            self.current.extract_if(.., |it, _| !state.demoted.contains(it))
        {
            let is_early = now_ms < since_ms + PROBATION_MS && latest_ms < Some(since_ms);
            if state.registrations.contains(&registration) && is_early {
                return Err(format!("broker {id} is restored after only {} ms", now_ms - since_ms));
            }
        }
        for registration @ (id, _) in &state.demoted {
            if !self.current.contains_key(registration) {
                if !plan.suspects().iter().any(|suspect| i32::from(*suspect) == id.0) {
                    return Err(format!("broker {id} has no fault, but it is demoted"));
                }
                self.current.insert(*registration, now_ms);
                self.count += 1;
            }
        }
        Ok(())
    }
}
