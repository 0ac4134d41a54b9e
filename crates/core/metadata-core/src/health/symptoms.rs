//! Compares the brokers at one moment.
//!
//! A value counts only if it is above its floor, and if most peers with a similar load do far
//! better. An overloaded cluster therefore has no symptoms. If no peer has a similar load, the
//! floors for disks and links rise in proportion.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use common::{Broker, BrokerId, DemotionCause};

use super::{
    DiskReport, HealthReport, ListenerProbe, links,
    report::{SYNC_FLOOR_US, WAIT_FLOOR_MS},
};

/// A peer does far better if it needs at most this fraction of the time.
const SLOWER_BY: u64 = 4;

/// The same for timers. Processes that share saturated cores get similar CPU times whatever their
/// loads are, and the timers of the busiest one are several times as late as the others'.
const TIMERS_SLOWER_BY: u64 = 10;

/// Loads below these are all similar.
pub(super) const LIGHT_BYTES_PER_SECOND: u64 = 4 << 20;
const LIGHT_CPU_PERCENT: u64 = 10;

/// A peer's sync proves that its disk still worked only if it ended this long after a stall began.
const SYNC_MARGIN_MS: u64 = 250;

/// An ONLINE broker with a recent report.
#[derive(Debug, Clone, Copy)]
pub(super) struct Observation<'a> {
    pub(super) broker: &'a Broker,
    pub(super) report: &'a HealthReport,
    pub(super) listeners: &'a [ListenerProbe],
    /// The leaders from which it could not fetch. Their demotions end its complaints about them.
    pub(super) silent_leaders: &'a BTreeSet<BrokerId>,
    /// Whether it leads any partition.
    pub(super) leads: bool,
    pub(super) age_ms: u64,
    /// The time for which it has been ONLINE and has reported without a gap.
    pub(super) steady_ms: u64,
    /// The time for which it has been demoted, or 0.
    pub(super) demoted_ms: u64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Symptom {
    pub(super) cause: DemotionCause,
    pub(super) evidence: String,
}

/// Returns the worst symptom of each broker that has one. A link is broken after `session_ms` of
/// silence.
pub(super) fn find(all: &[Observation<'_>], session_ms: u64) -> BTreeMap<BrokerId, Symptom> {
    let mut of_links = links::find(all, session_ms);
    let worst = |own: &Observation<'_>| {
        let id = own.broker.broker_id;
        let others = all.iter().filter(|it| it.broker.broker_id != id);
        let peers = Peers(others.clone().filter(|it| it.broker.demotion.is_none() || !it.report.is_slow()));
        let trusted = Peers(others.filter(|it| it.broker.demotion.is_none()));
        // A starved process also has slow syncs, so it precedes a slow disk.
        let found = [
            own.report.disk_error().map(|error| Symptom {
                cause: DemotionCause::StalledDisk,
                evidence: format!("its disk has failed: {error}"),
            }),
            own.report.disks.iter().find_map(|disk| peers.stalled_disk(own, disk, session_ms)),
            peers.starved(own),
            own.report.disks.iter().find_map(|disk| peers.slow_disk(disk)),
            of_links.remove(&id),
            own.listeners.iter().find_map(|probe| trusted.unreachable_listener(probe)),
        ];
        Some((id, found.into_iter().flatten().min_by_key(|it| Reverse(it.cause.impairment()))?))
    };
    all.iter().filter_map(worst).collect()
}

/// Returns by how many times the load `own` exceeds the highest one that is similar to `other`. If
/// that is 1, a peer with the load `other` is a fair comparison.
pub(super) fn load_factor(own: u64, other: u64, light: u64) -> u64 {
    own.div_ceil(other.saturating_add(other / 2).saturating_add(light)).max(1)
}

/// Formats microseconds with two or three digits.
pub(super) fn time(us: u64) -> String {
    match us {
        ..100 => "under 0.1 ms".to_owned(),
        100..10_000 => format!("{}.{} ms", us / 1_000, us / 100 % 10),
        10_000..1_000_000 => format!("{} ms", us / 1_000),
        _ => format!("{}.{} s", us / 1_000_000, us / 100_000 % 10),
    }
}

/// The brokers with which one broker is compared.
struct Peers<I>(I);

impl<'a, I: Iterator<Item = &'a Observation<'a>> + Clone> Peers<I> {
    /// Returns the [`load_factor`] of a disk, compared with the busiest disk of the peers.
    fn excess_load(&self, own: &DiskReport) -> u64 {
        let loads = self.0.clone().flat_map(|peer| &peer.report.disks).map(|it| it.bytes_per_second);
        load_factor(own.bytes_per_second, loads.max().unwrap_or(0), LIGHT_BYTES_PER_SECOND)
    }

    /// Returns the peers with a disk whose load is similar to `load`.
    fn with_disk_like(&self, load: u64) -> Peers<impl Iterator<Item = &'a Observation<'a>> + Clone> {
        Peers(self.0.clone().filter(move |peer| similar_disks(load, peer).next().is_some()))
    }

    /// Returns the highest value of those peers that do better, if they are the majority.
    fn majority(&self, value_if_better: impl Fn(&Observation<'_>) -> Option<u64>) -> Option<u64> {
        let better: Vec<u64> = self.0.clone().filter_map(value_if_better).collect();
        better.iter().copied().max().filter(|_| 2 * better.len() > self.0.clone().count())
    }

    fn stalled_disk(&self, own: &Observation<'_>, disk: &DiskReport, session_ms: u64) -> Option<Symptom> {
        let floor_ms = WAIT_FLOOR_MS.max(session_ms / 3);
        let excess = (disk.waiting_ms >= floor_ms).then(|| self.excess_load(disk))?;
        let load = (disk.waiting_ms / excess >= floor_ms).then_some(disk.bytes_per_second / excess)?;
        let began_ago_ms = disk.waiting_ms.saturating_add(own.age_ms);
        self.with_disk_like(load).majority(|peer| {
            let works = |other: &DiskReport| {
                let synced_ago_ms = other.synced_ago_ms.unwrap_or(u64::MAX).saturating_add(peer.age_ms);
                other.waiting_ms.max(other.longest_ms) <= disk.waiting_ms / SLOWER_BY
                    && synced_ago_ms.saturating_add(SYNC_MARGIN_MS) <= began_ago_ms
            };
            similar_disks(load, peer).all(works).then_some(0)
        })?;
        let waited = time(disk.waiting_ms.saturating_mul(1_000));
        let evidence = format!(
            "the disk of {} has blocked requests for {waited}, while those of other brokers work",
            disk.path
        );
        Some(Symptom { cause: DemotionCause::StalledDisk, evidence })
    }

    fn slow_disk(&self, disk: &DiskReport) -> Option<Symptom> {
        let own_us = disk.slow_sync_us()?;
        let excess = self.excess_load(disk);
        let load = (own_us / excess >= SYNC_FLOOR_US).then_some(disk.bytes_per_second / excess)?;
        let other_us = self.with_disk_like(load).majority(|peer| {
            // A disk is not sick if each peer has one of the same slow kind.
            let slowest_us = similar_disks(load, peer).filter_map(|other| other.sync_us).max();
            slowest_us.filter(|us| *us <= own_us / excess / SLOWER_BY)
        })?;
        let evidence = format!(
            "the disk of {} is slow: a sync takes {}, and {} on other brokers",
            disk.path,
            time(own_us),
            time(other_us)
        );
        Some(Symptom { cause: DemotionCause::SlowDisk, evidence })
    }

    fn starved(&self, own: &Observation<'_>) -> Option<Symptom> {
        let process = own.report.process;
        let own_us = process.slow_timers_us()?;
        let is_similar = |peer: &&Observation<'_>| {
            load_factor(process.cpu_percent, peer.report.process.cpu_percent, LIGHT_CPU_PERCENT) == 1
        };
        let other_us = Peers(self.0.clone().filter(is_similar)).majority(|peer| {
            peer.report.process.timer_delay_us.filter(|us| *us <= own_us / TIMERS_SLOWER_BY)
        })?;
        let evidence = format!(
            "its process is paused or gets too little CPU time: timers fire {} late, and {} on other brokers",
            time(own_us),
            time(other_us)
        );
        Some(Symptom { cause: DemotionCause::Starved, evidence })
    }

    fn unreachable_listener(
        &self,
        ListenerProbe { name, address, error }: &ListenerProbe,
    ) -> Option<Symptom> {
        let error = error.as_ref()?;
        self.majority(|peer| {
            peer.listeners.iter().any(|it| it.name == *name && it.error.is_none()).then_some(0)
        })?;
        let evidence = format!(
            "its listener {name} at {address} is unreachable, while those of other brokers work: {error}"
        );
        Some(Symptom { cause: DemotionCause::UnreachableListener, evidence })
    }
}

fn similar_disks<'a>(load: u64, peer: &Observation<'a>) -> impl Iterator<Item = &'a DiskReport> + use<'a> {
    peer.report
        .disks
        .iter()
        .filter(move |it| load_factor(load, it.bytes_per_second, LIGHT_BYTES_PER_SECOND) == 1)
}
