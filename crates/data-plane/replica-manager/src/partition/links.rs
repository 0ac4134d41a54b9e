//! The measurements of the replication links to other brokers, and the failures that they show.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use common::{Broker, BrokerId};
use futures_util::future::BoxFuture;
use kafka_client::{Address, FailureDetector};
use metadata_cache::image::SharedImage;
use metadata_core::{State, health::LinkReport};
use runtime::{RecentSamples, clock::as_ms, lock::abort_if_poisoned};
use tokio::{sync::Notify, time::Instant};
use transport::{TcpStatistics, WriteHalf};

/// The time that a report covers, which is the window of [`RecentSamples`].
const REPORTED_MS: u64 = 3_000;

/// The links of a broker, with one entry for each peer.
#[derive(Debug, Default)]
pub(crate) struct Links(Mutex<BTreeMap<BrokerId, Arc<Link>>>);

/// The connections in both directions between this broker and one peer.
#[derive(Debug)]
pub(crate) struct Link {
    created: Instant,
    state: Mutex<LinkState>,
    /// Notified if the peer does not respond while no controller can decide which side has failed.
    pub(crate) timed_out: Notify,
}

/// Ends the connections to brokers that have failed, or from which this one is cut off.
#[derive(Debug)]
pub(super) struct PeerFailures {
    pub(super) image: SharedImage,
    pub(super) links: Arc<Links>,
}

#[derive(Debug, Default)]
struct LinkState {
    /// Set while this broker fetches from the peer.
    silent_since: Option<Instant>,
    error: Option<String>,
    round_trips: RecentSamples,
    sent: RecentSamples,
    lost: RecentSamples,
}

/// Adds the statistics of one connection to its link.
#[derive(Debug)]
pub(crate) struct LinkSampler {
    link: Arc<Link>,
    counted: TcpStatistics,
    counted_at: Instant,
}

impl Links {
    pub(crate) fn to(&self, peer: BrokerId) -> Arc<Link> {
        let new =
            || Arc::new(Link { created: Instant::now(), state: Mutex::default(), timed_out: Notify::new() });
        Arc::clone(abort_if_poisoned(self.0.lock()).entry(peer).or_insert_with(new))
    }

    /// Returns the time since the last message of `peer`, or zero if this broker expects none.
    pub(super) fn silence_of(&self, peer: BrokerId) -> Duration {
        let link = abort_if_poisoned(self.0.lock()).get(&peer).cloned();
        link.and_then(|link| link.with(|state, _| state.silent_since)).map_or_default(|since| since.elapsed())
    }

    pub(crate) fn reports(&self) -> Vec<LinkReport> {
        abort_if_poisoned(self.0.lock()).iter().map(|(peer, link)| link.report(*peer)).collect()
    }
}

impl Link {
    /// Records that this broker waits for the peer, unless it already does.
    pub(crate) fn expect_messages(&self) {
        self.with(|state, _| _ = state.silent_since.get_or_insert_with(Instant::now));
    }

    /// Records the time of the peer's last message, or `None` if this broker needs no more.
    pub(crate) fn set_last_message(&self, time: Option<Instant>) {
        self.with(|state, _| (state.silent_since, state.error) = (time, None));
    }

    pub(crate) fn set_error(&self, error: String) {
        self.with(|state, _| state.error = Some(error));
    }

    /// Starts to measure a new connection.
    pub(crate) fn sampler(self: &Arc<Self>) -> LinkSampler {
        LinkSampler { link: Arc::clone(self), counted: TcpStatistics::default(), counted_at: Instant::now() }
    }

    fn report(&self, peer: BrokerId) -> LinkReport {
        self.with(|state, now| LinkReport {
            peer,
            silent_ms: state.silent_since.map(|since| as_ms(since.elapsed())),
            error: state.error.clone(),
            round_trip_us: state.round_trips.summary(now).trimmed_mean(),
            sent_packets: state.sent.summary(now).sum,
            lost_packets: state.lost.summary(now).sum,
        })
    }

    fn with<R>(&self, change: impl FnOnce(&mut LinkState, Duration) -> R) -> R {
        let mut state = abort_if_poisoned(self.state.lock());
        change(&mut state, self.created.elapsed())
    }
}

impl FailureDetector for PeerFailures {
    fn is_suspected(&self, address: &Address) -> bool {
        self.image.read(|state| broker_at(state, address)).is_some_and(|id| self.image.has_failed(id))
    }

    fn next_failure<'a>(&'a self, address: &'a Address) -> BoxFuture<'a, ()> {
        Box::pin(async {
            let broker = self.image.wait_for(|state| broker_at(state, address)).await;
            let link = self.links.to(broker);
            tokio::select! {
                () = self.image.wait_for_failure(broker) => {}
                () = link.timed_out.notified() => {}
            }
        })
    }
}

fn broker_at(state: &State, address: &Address) -> Option<BrokerId> {
    let is_at = |it: &&Broker| it.inter_broker_address().is_some_and(|own| Address::from(own) == *address);
    state.brokers().find(is_at).map(|it| it.broker_id)
}

impl LinkSampler {
    pub(crate) fn sample(&mut self, connection: &WriteHalf<'_>) {
        if let Some(current) = connection.statistics() {
            self.add(current);
        }
    }

    fn add(&mut self, mut current: TcpStatistics) {
        // The count decreases when a packet turns out to have been only late.
        let lost = current.lost.wrapping_sub(self.counted.lost).cast_signed().max(0).cast_unsigned();
        current.lost = self.counted.lost.wrapping_add(lost);
        let sent = current.sent.wrapping_sub(std::mem::replace(&mut self.counted, current).sent);
        // The first sample after an outage has all retransmissions of that time. Most of them are
        // not recent, and would demote a broker whose link has just been repaired.
        let span_ms = as_ms(std::mem::replace(&mut self.counted_at, Instant::now()).elapsed());
        let recent = |packets: u32| u64::from(packets) * REPORTED_MS / span_ms.max(REPORTED_MS);
        self.link.with(|state, now| {
            state.round_trips.add_duration(now, current.round_trip);
            state.sent.add(now, recent(sent));
            state.lost.add(now, recent(lost));
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_retransmissions_of_an_outage_do_not_make_a_link_lossy() {
        for (span_ms, is_lossy) in [(500, true), (15_000, false)] {
            let link = Links::default().to(BrokerId(2));
            let mut sampler = link.sampler();
            tokio::time::advance(Duration::from_millis(span_ms)).await;
            sampler.add(TcpStatistics { sent: 50, lost: 7, ..TcpStatistics::default() });
            assert_eq!(link.report(BrokerId(2)).is_suspicious(), is_lossy, "{span_ms} ms");
        }
    }
}
