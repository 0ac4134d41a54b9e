//! Brokers that run, but on which clients should not depend (ADR 0013).

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::BrokerId;

/// A slow replica leaves only an ISR that keeps this many members, so that records stay on two
/// disks even if `min.insync.replicas` is 1.
const COPIES_MIN: usize = 2;

/// The controller's decision to go around a broker. It ends with the broker's process.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Demotion {
    /// The kind of the fault.
    pub cause: DemotionCause,
    /// The measurements that led to the decision, as a sentence.
    pub evidence: String,
    /// The broker is restored after it has had no symptom for this long.
    pub probation_ms: u64,
    /// The broker keeps its roles, because `broker.demotion` is `report`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub report_only: bool,
}

/// The fault of a demoted broker.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum DemotionCause {
    /// A disk does not complete an operation.
    StalledDisk,
    /// Syncs take far longer than on other brokers.
    SlowDisk,
    /// The process gets too little CPU time.
    Starved,
    /// Other brokers cannot fetch from the broker.
    BrokenLink,
    /// The broker cannot fetch from others, but none of them fails to fetch from it.
    CannotFetch,
    /// The network to another broker loses or delays packets.
    SlowLink,
    /// An advertised address accepts no connections.
    UnreachableListener,
}

/// The effect of a fault on the partitions of a broker, from the mildest to the worst. `None`, for
/// a healthy broker, sorts before all of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Impairment {
    /// Clients cannot reach the broker, but it replicates normally.
    Unreachable,
    /// Writes that wait for the broker are slow.
    Slow,
    /// Writes that wait for the broker do not complete.
    Blocked,
}

impl DemotionCause {
    pub fn impairment(self) -> Impairment {
        match self {
            Self::UnreachableListener => Impairment::Unreachable,
            Self::SlowDisk | Self::Starved | Self::SlowLink => Impairment::Slow,
            Self::StalledDisk | Self::BrokenLink | Self::CannotFetch => Impairment::Blocked,
        }
    }
}

/// Whether `replica` delays writes, and `isr` has at least `needed` members in a better state.
pub fn is_dispensable<'a>(
    replica: BrokerId,
    isr: impl IntoIterator<Item = &'a BrokerId>,
    needed: usize,
    impairment_of: impl Fn(BrokerId) -> Option<Impairment>,
) -> bool {
    let own = impairment_of(replica);
    let better = isr.into_iter().filter(|id| impairment_of(**id) < own);
    own >= Some(Impairment::Slow) && better.count() >= needed
}

/// The number of members that an ISR needs before it does without a replica that still works.
pub fn members_needed(min_isr: usize) -> usize {
    min_isr.max(COPIES_MIN)
}
