//! [`Slowdown`]: the decision by which factor Raft's timeouts are longer than configured.

use std::{collections::BTreeMap, time::Duration};

use common::NodeId;
use tokio::time::Instant;

/// The lease covers this many delays: a leader needs two round trips from one acknowledged
/// heartbeat to the next, and the third is a margin.
const DELAYS_PER_LEASE: u32 = 3;

/// The election timeout does not grow beyond this, which bounds the failover of a slow quorum.
const ELECTION_TIMEOUT_MAX: Duration = Duration::from_secs(5);

/// A leader with longer stalls cannot keep even the longest lease: it sends a heartbeat before one
/// stall, reads the response after it, and needs the lease until the end of the next one. It
/// returns to the configured timeouts, so that healthy followers replace it.
pub(super) const LEADER_STALL_MAX: Duration = Duration::from_millis(2_400);

/// How long a delay counts. This covers the lease and an election timeout at their longest.
const MEMORY: Duration = ELECTION_TIMEOUT_MAX.saturating_mul(2);

/// Chooses the smallest power of two that fits the longest recent delay. Times are arguments.
///
/// Only a response that arrived late counts as a delay. A missing response does not, so crashes and
/// network partitions leave the timeouts short. While there is a leader, it alone decides, because
/// only it knows how fast a majority is. One slow follower therefore has no effect.
#[derive(Debug)]
pub(super) struct Slowdown {
    /// The longest delay that the configured timeouts tolerate.
    tolerated: Duration,
    factor_max: u32,
    /// The last time at which this node needed each factor.
    needed: BTreeMap<u32, Instant>,
    /// The last time at which this node led, or received a message from the leader.
    last_led: Option<Instant>,
    /// The factor in that message.
    leaders_factor: u32,
    /// The peers that did not respond to a request for a vote, and when they first responded again.
    outages: BTreeMap<NodeId, Option<Instant>>,
}

impl Slowdown {
    /// `election_max` is the longest configured election timeout.
    pub(super) fn new(election_max: Duration) -> Self {
        let fits = |factor: &u32| election_max.saturating_mul(*factor) <= ELECTION_TIMEOUT_MAX;
        Self {
            tolerated: election_max / DELAYS_PER_LEASE,
            factor_max: powers_of_two().take_while(fits).last().unwrap_or(1),
            needed: BTreeMap::new(),
            last_led: None,
            leaders_factor: 1,
            outages: BTreeMap::new(),
        }
    }

    pub(super) fn factor(&self, now: Instant) -> u32 {
        let followed = self.last_led.map(|at| (self.leaders_factor, at));
        let factors = self.needed.iter().map(|(factor, at)| (*factor, *at)).chain(followed);
        let recent = factors.filter(|(_, at)| now.duration_since(*at) < MEMORY);
        recent.map(|(factor, _)| factor).max().unwrap_or(1)
    }

    /// Records that this node leads. It drops the factor of its predecessor, which could otherwise
    /// pass from one leader to the next without any delay that justifies it.
    pub(super) fn lead(&mut self, now: Instant) {
        self.last_led = Some(now);
        self.leaders_factor = 1;
    }

    /// Drops this node's own measurements.
    pub(super) fn forget(&mut self) {
        self.needed.clear();
        self.outages.clear();
    }

    /// Replaces this node's own measurements with the leader's factor.
    pub(super) fn follow(&mut self, now: Instant, factor: u32) {
        self.forget();
        self.last_led = Some(now);
        self.leaders_factor = factor.clamp(1, self.factor_max);
    }

    /// Records a delay of the leader or of a majority.
    pub(super) fn record_delay(&mut self, now: Instant, delay: Duration) {
        let factor = powers_of_two().find(|factor| self.tolerated.saturating_mul(*factor) >= delay);
        self.record_factor(now, factor.unwrap_or(self.factor_max));
    }

    /// Records a response to a vote or pre-vote request. Its delay does not count if there has been
    /// a leader since the request, or if it includes the end of an outage.
    pub(super) fn record_vote_response(&mut self, now: Instant, peer: NodeId, sent: Instant) {
        let outage_ended = self.outages.get_mut(&peer).map(|ended| *ended.get_or_insert(now));
        if self.last_led.max(outage_ended).is_none_or(|at| at <= sent) {
            self.record_delay(now, now.duration_since(sent));
        }
    }

    pub(super) fn record_vote_failure(&mut self, peer: NodeId) {
        self.outages.insert(peer, None);
    }

    /// Records that the quorum needs at least `factor`.
    pub(super) fn record_factor(&mut self, now: Instant, factor: u32) {
        self.needed.insert(factor.clamp(1, self.factor_max), now);
    }
}

fn powers_of_two() -> impl Iterator<Item = u32> {
    (0..u32::BITS).map(|exponent| 1 << exponent)
}

/// Whether a leader sends no heartbeats after a majority has not responded for `unanswered`.
///
/// The followers that it still reaches refuse to vote while they receive heartbeats, and the other
/// nodes may need their votes (openraft #2080). So after its lease, the leader alternates between
/// silence and heartbeats. Each phase covers a follower's lease and election timeout.
pub(super) fn is_leader_silent(unanswered: Duration, lease: Duration) -> bool {
    let phase = |expired: Duration| expired.as_nanos().checked_div(2 * lease.as_nanos());
    unanswered.checked_sub(lease).and_then(phase).is_some_and(|phase| phase % 2 == 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    fn local() -> (Slowdown, Instant) {
        (Slowdown::new(ms(300)), Instant::now())
    }

    #[test]
    fn lease_covers_three_delays_and_lasts_at_most_five_seconds() {
        let factor = |election_max_ms, delay_ms| {
            let now = Instant::now();
            let mut slowdown = Slowdown::new(ms(election_max_ms));
            slowdown.record_delay(now, ms(delay_ms));
            slowdown.factor(now)
        };
        let delays = [0, 100, 101, 400, 401, 1_600, u64::MAX];
        assert_eq!(delays.map(|delay| factor(300, delay)), [1, 1, 2, 4, 8, 16, 16]);
        assert_eq!(delays.map(|delay| factor(1_000, delay)), [1, 1, 1, 2, 2, 4, 4]);
        assert_eq!(delays.map(|delay| factor(60_000, delay)), [1; 7]);
    }

    #[test]
    fn each_delay_counts_for_ten_seconds() {
        let (mut slowdown, start) = local();
        slowdown.record_delay(start, ms(800));
        slowdown.record_delay(start + ms(4_000), ms(200));
        slowdown.record_delay(start + ms(9_000), ms(1));
        let factors = [9_999, 10_000, 13_999, 14_000].map(|at| slowdown.factor(start + ms(at)));
        assert_eq!(factors, [8, 2, 2, 1]);
    }

    #[test]
    fn follower_uses_the_leaders_factor_within_its_own_bounds() {
        let (mut slowdown, now) = local();
        slowdown.record_delay(now, ms(800));
        for (sent, used) in [(1, 1), (4, 4), (u32::MAX, 16), (0, 1), (2, 2)] {
            slowdown.follow(now, sent);
            assert_eq!(slowdown.factor(now), used);
        }
        assert_eq!(slowdown.factor(now + MEMORY), 1, "the leader is gone");
    }

    #[test]
    fn new_leader_keeps_only_the_delays_of_its_election() {
        let (mut slowdown, start) = local();
        slowdown.follow(start, 16);
        let elected = start + ms(1_200);
        slowdown.record_vote_response(elected, NodeId(2), start + ms(1_000));
        assert_eq!(slowdown.factor(elected), 16);
        slowdown.lead(elected);
        assert_eq!(slowdown.factor(elected), 2);
    }

    #[test]
    fn vote_that_arrives_after_the_election_does_not_count() {
        let (mut slowdown, sent) = local();
        slowdown.lead(sent + ms(5));
        slowdown.record_vote_response(sent + ms(900), NodeId(2), sent);
        assert_eq!(slowdown.factor(sent + ms(900)), 1);
    }

    #[test]
    fn leader_without_a_majority_alternates_between_silence_and_heartbeats() {
        let silent = [0, 299, 300, 899, 900, 1_499, 1_500].map(|at| is_leader_silent(ms(at), ms(300)));
        assert_eq!(silent, [false, false, true, true, false, false, true]);
    }
}
