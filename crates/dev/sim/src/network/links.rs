//! Latencies and partitions.

use std::{collections::BTreeMap, net::Ipv4Addr, ops::RangeInclusive};

use fastrand::Rng;

/// The direction from one host to another.
type Link = (Ipv4Addr, Ipv4Addr);

/// Linux waits at least this long until it sends a lost packet again.
const RETRANSMISSION_MS: u64 = 200;

/// The largest packet that passes a link with a wrong MTU.
pub(super) const SMALL_PACKET_BYTES: usize = 1_400;

/// The state of all links. Faults end automatically at a given time.
#[derive(Debug)]
pub(super) struct Links {
    latency_ms: RangeInclusive<u64>,
    /// Links that hold back all data, with the time at which the fault ends.
    blocked: BTreeMap<Link, u64>,
    /// Additional latencies, with the time at which the fault ends.
    slow: BTreeMap<Link, (u64, u64)>,
    /// Links that lose packets, with the time at which the fault ends.
    pub(super) lossy: BTreeMap<Link, u64>,
    /// Links that lose all large packets, with the same time.
    pub(super) narrow: BTreeMap<Link, u64>,
    /// The clients and servers whose connections hold back all data, with the same time.
    pub(super) filtered: BTreeMap<Link, u64>,
    random: Rng,
}

impl Links {
    /// Creates links with a random latency in this range, at least 1 ms.
    pub(super) fn new(latency_ms: RangeInclusive<u64>, random: Rng) -> Self {
        let (blocked, slow, lossy, narrow, filtered) = Default::default();
        Self { latency_ms, blocked, slow, lossy, narrow, filtered, random }
    }

    pub(super) fn block(&mut self, link: Link, until_ms: u64) {
        let end = self.blocked.entry(link).or_default();
        *end = until_ms.max(*end);
    }

    pub(super) fn slow_down(&mut self, link: Link, latency_ms: u64, until_ms: u64) {
        self.slow.insert(link, (latency_ms, until_ms));
    }

    /// Removes the faults that have ended.
    pub(super) fn end_faults(&mut self, now_ms: u64) {
        for faults in [&mut self.blocked, &mut self.lossy, &mut self.narrow, &mut self.filtered] {
            faults.retain(|_, until_ms| now_ms < *until_ms);
        }
        self.slow.retain(|_, (_, until_ms)| now_ms < *until_ms);
    }

    /// Ends all faults.
    pub(super) fn repair(&mut self) {
        self.end_faults(u64::MAX);
    }

    pub(super) fn has_blocked(&self) -> bool {
        !self.blocked.is_empty() || !self.filtered.is_empty()
    }

    pub(super) fn is_blocked(&self, link: Link, now_ms: u64) -> bool {
        self.blocked.get(&link).is_some_and(|until_ms| now_ms < *until_ms)
    }

    /// Returns the additional delay of the next segment, if it is lost at first.
    pub(super) fn lose(&mut self, link: Link) -> Option<u64> {
        (self.lossy.contains_key(&link) && self.random.u8(0..10) == 0).then_some(RETRANSMISSION_MS)
    }

    pub(super) fn mean_round_trip_ms(&self, (one, other): Link) -> u64 {
        let delay_ms = |link| self.slow.get(&link).map_or(0, |(additional_ms, _)| *additional_ms);
        self.latency_ms.start() + self.latency_ms.end() + delay_ms((one, other)) + delay_ms((other, one))
    }

    /// Returns the latency of the next segment.
    pub(super) fn latency(&mut self, link: Link, now_ms: u64) -> u64 {
        let latency_ms = self.random.u64(self.latency_ms.clone()).max(1);
        match self.slow.get(&link) {
            Some((additional_ms, until_ms)) if now_ms < *until_ms => latency_ms + additional_ms,
            _ => latency_ms,
        }
    }
}
