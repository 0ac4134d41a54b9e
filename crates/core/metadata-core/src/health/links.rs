//! Attributes failing links to brokers.
//!
//! A link needs both of its ends, so the demotion of either one avoids it. The broker with the most
//! failing links is chosen first, which approximates a minimum vertex cover.

use std::collections::{BTreeMap, BTreeSet};

use common::{BrokerId, DemotionCause};

use super::{
    LinkReport,
    report::{LOSS_PERCENT_MIN, ROUND_TRIP_FLOOR_US, SILENCE_FLOOR_MS},
    symptoms::{LIGHT_BYTES_PER_SECOND, Observation, Symptom, load_factor, time},
};

/// The floor for a round trip between two racks. No distance explains a longer one.
const DISTANT_ROUND_TRIP_FLOOR_US: u64 = 500_000;

/// The maximum number of complaints in the evidence.
const COMPLAINTS_MAX: usize = 3;

struct Complaint {
    /// The end that is demoted if nothing else points to one. A leader that cannot be reached may
    /// still be able to follow, and a sender is the only one that has lost packets for certain.
    suspect: BrokerId,
    other: BrokerId,
    symptom: Symptom,
    /// Whether this is a silence that is still too short. The complaints about one broker arrive at
    /// different times, and the first one alone would not show which end has failed.
    is_early: bool,
    /// Whether this is a silence for which the suspect is demoted, and that others have seen too.
    is_explained: bool,
}

impl Complaint {
    fn other_end(&self, id: BrokerId) -> Option<BrokerId> {
        if self.suspect == id { Some(self.other) } else { (self.other == id).then_some(self.suspect) }
    }
}

/// Returns the brokers without which all other links work. If that takes more than half, returns
/// only those that are demoted already.
pub(super) fn find(all: &[Observation<'_>], session_ms: u64) -> BTreeMap<BrokerId, Symptom> {
    let reports = all.iter().flat_map(|own| own.report.links.iter().map(move |link| (own, link)));
    let mut complaints: Vec<_> =
        reports.filter_map(|(own, link)| complain(all, own, link, session_ms)).collect();
    let mut found = BTreeMap::new();
    while !complaints.is_empty() {
        let rank = |it: &&Observation<'_>| {
            let id = it.broker.broker_id;
            let peers: BTreeSet<_> = complaints.iter().filter_map(|it| it.other_end(id)).collect();
            // The last complaint about a demoted leader must not count against its follower.
            let is_confirmed = complaints.iter().any(|it| it.suspect == id && it.is_explained);
            // Otherwise, a follower that can fetch from no broker gets each new leader demoted.
            let fails_again = complaints.iter().any(|complaint| is_repeated(all, it, complaint));
            // Nothing can complain about a broker without leaders, and its demotion moves none.
            let is_suspect = complaints.iter().any(|it| it.suspect == id);
            (is_confirmed, peers.len(), fails_again, it.broker.demotion.is_some(), !it.leads, is_suspect)
        };
        let Some(id) = all.iter().max_by_key(rank).map(|it| it.broker.broker_id) else { break };
        let own: Vec<_> = complaints.extract_if(.., |it| it.other_end(id).is_some()).collect();
        let causes = own.iter().filter(|it| !it.is_early).map(|it| it.symptom.cause);
        let Some(cause) = causes.max_by_key(|it| it.impairment()) else { continue };
        let evidence =
            own.iter().filter(|it| it.symptom.cause == cause).map(|it| it.symptom.evidence.as_str());
        let evidence = evidence.take(COMPLAINTS_MAX).collect::<Vec<_>>().join("; ");
        let only_fetches_fail = cause == DemotionCause::BrokenLink
            && !own.iter().any(|it| it.symptom.cause == cause && it.suspect == id);
        let cause = if only_fetches_fail { DemotionCause::CannotFetch } else { cause };
        found.insert(id, Symptom { cause, evidence });
        if 2 * found.len() > all.len() {
            // Links that cannot be attributed do not show a repair.
            found.retain(|id, _| is_demoted(all, *id));
            break;
        }
    }
    found
}

/// Whether `own` cannot fetch, after it alone has already got another leader demoted for that.
fn is_repeated(all: &[Observation<'_>], own: &Observation<'_>, complaint: &Complaint) -> bool {
    complaint.other == own.broker.broker_id
        && complaint.symptom.cause == DemotionCause::BrokenLink
        && own.silent_leaders.iter().any(|id| *id != complaint.suspect && witnesses(all, *id) == 1)
}

/// Returns the number of followers that could not fetch from `leader`, or 0 if it is not demoted.
fn witnesses(all: &[Observation<'_>], leader: BrokerId) -> usize {
    if is_demoted(all, leader) {
        all.iter().filter(|it| it.silent_leaders.contains(&leader)).count()
    } else {
        0
    }
}

fn is_demoted(all: &[Observation<'_>], id: BrokerId) -> bool {
    all.iter().any(|it| it.broker.broker_id == id && it.broker.demotion.is_some())
}

/// Returns the shortest silence that counts as a complaint.
pub(super) fn silence_min_ms(session_ms: u64) -> u64 {
    SILENCE_FLOOR_MS.max(session_ms / 2)
}

fn complain(
    all: &[Observation<'_>],
    own: &Observation<'_>,
    link: &LinkReport,
    session_ms: u64,
) -> Option<Complaint> {
    let (me, peer_id) = (own.broker.broker_id, link.peer);
    let peer = all.iter().find(|it| it.broker.broker_id == peer_id && peer_id != me)?;
    // A process that was down or paused explains the silence before its return.
    let silent_ms = link.silent_ms.unwrap_or(0).min(own.steady_ms).min(peer.steady_ms);
    if silent_ms >= silence_min_ms(session_ms) {
        let silence = time(silent_ms.saturating_mul(1_000));
        let error = link.error.as_deref().unwrap_or("no response");
        let evidence = format!("broker {me} cannot fetch from broker {peer_id} for {silence} ({error})");
        let symptom = Symptom { cause: DemotionCause::BrokenLink, evidence };
        let began_ago_ms = silent_ms.saturating_add(own.age_ms);
        let is_explained = began_ago_ms > peer.demoted_ms && witnesses(all, peer_id) > 1;
        let is_early = silent_ms < session_ms;
        return Some(Complaint { suspect: peer_id, other: me, symptom, is_early, is_explained });
    }
    // A replica that catches up fills the queues of its network.
    let excess = excess_load(all, own).max(excess_load(all, peer));
    let floor_us =
        if own.broker.rack == peer.broker.rack { ROUND_TRIP_FLOOR_US } else { DISTANT_ROUND_TRIP_FLOOR_US };
    let loss_percent = link.loss_percent().filter(|percent| percent / excess >= LOSS_PERCENT_MIN);
    let evidence = match (loss_percent, link.round_trip_us.filter(|us| us / excess >= floor_us)) {
        (Some(percent), _) => {
            format!("the network loses {percent} % of the packets from broker {me} to broker {peer_id}")
        }
        (None, Some(us)) => {
            format!("a network round trip between brokers {me} and {peer_id} takes {}", time(us))
        }
        (None, None) => return None,
    };
    Some(Complaint {
        suspect: me,
        other: peer_id,
        symptom: Symptom { cause: DemotionCause::SlowLink, evidence },
        is_early: false,
        is_explained: false,
    })
}

/// Returns the [`load_factor`] of a broker, compared with the busiest other one.
fn excess_load(all: &[Observation<'_>], own: &Observation<'_>) -> u64 {
    let load = |it: &Observation<'_>| {
        it.report.disks.iter().map(|it| it.bytes_per_second).fold(0, u64::saturating_add)
    };
    let others = all.iter().filter(|it| it.broker.broker_id != own.broker.broker_id);
    load_factor(load(own), others.map(load).max().unwrap_or(0), LIGHT_BYTES_PER_SECOND)
}
