//! Proof that a request comes from the member that it names.
//!
//! Each node generates a secret when it starts. Its requests carry a proof that is derived from the
//! secret and the recipient's id. The node publishes the digest of that proof at its own address,
//! in its *card* ([`NodeCard`], `POST /api/v1/raft/card`). The recipient requests the card from the
//! address in `services.json` or in the membership, and refuses requests whose proof does not
//! match. So only the process at a member's address can send terms, votes and entries.
//!
//! - Digests are known before they are needed, so elections do not wait for them: each node
//!   requests the digests of the others at its start and every few seconds.
//! - An unknown proof causes a new request for the digest, for example after the sender has
//!   restarted. There is at most one such request per sender at a time, with a pause in between, so
//!   forged requests cannot delay valid ones for long.
//! - An unknown sender may have been added while this node was away (Raft thesis 4.1). Its address
//!   then comes from the members that this node knows.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use common::{CollectTree, NodeId, ProcessSecret, SecretDigest};
use futures_util::future::join_all;
use runtime::StopSignal;
use tokio::{
    sync::Notify,
    time::{Instant, sleep, sleep_until, timeout, timeout_at},
};

use super::{
    RpcRefusal,
    consensus::{Consensus, ConsensusInner},
    types::{Member, RaftId, find_member},
    wire::{Header, NodeCard},
};

/// How often the digests of all members are refreshed.
const REFRESH: Duration = Duration::from_secs(5);
/// The timeout for a card request that an RPC waits for.
const CARD_TIMEOUT: Duration = Duration::from_millis(500);
/// The timeout for a card request in the background. A slow peer can only be verified in this way.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(4);
/// The minimum interval between two card requests that unknown proofs from one sender trigger.
const CARD_PAUSE: Duration = Duration::from_millis(50);
/// The minimum interval between rounds of address lookups for unknown senders.
const REFERRAL_PAUSE: Duration = Duration::from_millis(200);
/// How long a request with an unknown proof waits for the card of its sender.
const PROOF_TIMEOUT: Duration = Duration::from_secs(2);

/// Everything this node knows about one other node.
#[derive(Debug, Default)]
struct KnownSender {
    published: Mutex<Option<SecretDigest>>,
    /// The node's newest generation, and the highest term in which that generation requested this
    /// node's vote or was the leader.
    term: Mutex<(RaftId, u64)>,
    /// When the node's card was last requested. The lock is held for the duration of the request.
    last_request: tokio::sync::Mutex<Option<Instant>>,
}

impl KnownSender {
    fn published(&self) -> Option<SecretDigest> {
        *self.published.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn accepts(&self, proof: Option<&ProcessSecret>) -> bool {
        self.published().zip(proof).is_some_and(|(digest, proof)| digest.matches(proof))
    }

    fn publish(&self, digest: SecretDigest) {
        *self.published.lock().unwrap_or_else(PoisonError::into_inner) = Some(digest);
    }
}

/// The addresses of unknown nodes, as reported by known members.
#[derive(Debug, Default)]
struct ReferredAddresses {
    last_request: Option<Instant>,
    addresses: BTreeMap<NodeId, String>,
}

/// The senders of requests. Only nodes with a known address are included.
#[derive(Debug, Default)]
pub(super) struct Senders {
    known: Mutex<BTreeMap<NodeId, Arc<KnownSender>>>,
    /// Nodes that have reported a new digest, which indicates a restart.
    restarted: Mutex<BTreeSet<NodeId>>,
    has_restarted: Notify,
    referred: tokio::sync::Mutex<ReferredAddresses>,
}

impl Senders {
    fn get(&self, id: NodeId) -> Option<Arc<KnownSender>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner).get(&id).cloned()
    }

    fn get_or_add(&self, id: NodeId) -> Arc<KnownSender> {
        Arc::clone(self.known.lock().unwrap_or_else(PoisonError::into_inner).entry(id).or_default())
    }

    /// Records that `id` claims to publish this digest. If the digest is new, [`run`] verifies it.
    pub(super) fn record_digest(&self, id: NodeId, digest: Option<SecretDigest>) {
        let (Some(sender), Some(digest)) = (self.get(id), digest) else { return };
        if sender.published() != Some(digest) {
            self.restarted.lock().unwrap_or_else(PoisonError::into_inner).insert(id);
            self.has_restarted.notify_one();
        }
    }

    /// Whether the proof matches the digest of another node.
    fn has_digest_of(&self, proof: &ProcessSecret) -> bool {
        let known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        known.values().any(|sender| sender.accepts(Some(proof)))
    }

    /// Returns the highest term in which `id` requested this node's vote or was the leader.
    pub(super) fn term_of(&self, id: RaftId) -> u64 {
        let Some(sender) = self.get(id.node()) else { return 0 };
        let (newest, term) = *sender.term.lock().unwrap_or_else(PoisonError::into_inner);
        if newest == id { term } else { 0 }
    }

    /// Records that `id` requested a vote or led in `term`. This implies that `id` has stored that
    /// term.
    pub(super) fn record_term(&self, id: RaftId, term: u64) {
        // Record terms only from verified senders, because a forged term would keep the named node
        // from starting again.
        if let Some(sender) = self.get(id.node())
            && sender.published().is_some()
        {
            let mut highest = sender.term.lock().unwrap_or_else(PoisonError::into_inner);
            *highest = (id, term).max(*highest);
        }
    }
}

/// Keeps the digests of all members up to date until the node stops.
pub(super) async fn run(consensus: Consensus, stop: StopSignal) {
    let inner = &*consensus.inner;
    let refresh = async {
        loop {
            let cards = inner.fetch_cards(REFRESH_TIMEOUT).await;
            if *inner.admitted.borrow() && inner.store.is_working() {
                inner.refuse_older_copy(&cards).await;
            }
            let next = Instant::now() + REFRESH;
            while timeout_at(next, inner.senders.has_restarted.notified()).await.is_ok() {
                let restarted = std::mem::take(
                    &mut *inner.senders.restarted.lock().unwrap_or_else(PoisonError::into_inner),
                );
                join_all(restarted.into_iter().map(|id| inner.fetch_card(id, REFRESH_TIMEOUT))).await;
                sleep(CARD_PAUSE).await;
            }
        }
    };
    stop.or(refresh).await;
}

impl Consensus {
    /// Whether the proof matches the digest of another member. Only digests that this node already
    /// knows are checked.
    pub(crate) fn is_proof_of_member(&self, proof: &ProcessSecret) -> bool {
        self.inner.senders.has_digest_of(proof)
    }
}

impl ConsensusInner {
    /// Checks that a request comes from the process at its sender's address.
    pub(super) async fn verify_sender(&self, header: &Header) -> Result<(), RpcRefusal> {
        let id = header.from.node();
        let proof = header.proof.as_ref();
        if self.senders.get(id).is_some_and(|sender| sender.accepts(proof)) {
            return Ok(());
        }
        let verified = timeout(PROOF_TIMEOUT, self.verify_at_address(header.from, proof)).await;
        if verified.unwrap_or(false) { Ok(()) } else { Err(RpcRefusal::UnverifiedSender(id)) }
    }

    /// Fetches the card from the address of `from`, and checks `proof` against it.
    async fn verify_at_address(&self, from: RaftId, proof: Option<&ProcessSecret>) -> bool {
        let id = from.node();
        let arrived = Instant::now();
        let mut addresses = self.addresses_of(id);
        if addresses.is_empty() {
            addresses.extend(self.referred_address(id, arrived).await);
        }
        if addresses.is_empty() || id == self.identity.node_id() {
            return false;
        }
        let sender = self.senders.get_or_add(id);
        let mut last_request = sender.last_request.lock().await;
        if sender.accepts(proof) {
            return true;
        }
        // A card that was requested after this proof arrived is conclusive.
        match *last_request {
            Some(at) if at > arrived => return false,
            Some(at) => sleep_until(at + CARD_PAUSE).await,
            None => {}
        }
        *last_request = Some(Instant::now());
        self.fetch_card_at(from, &sender, &addresses, CARD_TIMEOUT).await;
        sender.accepts(proof)
    }

    /// Fetches a node's card from the first address that responds. Returns `None` if no address
    /// responds.
    async fn fetch_card_at(
        &self,
        id: RaftId,
        sender: &KnownSender,
        addresses: &[String],
        time_limit: Duration,
    ) -> Option<NodeCard> {
        for address in addresses {
            match self.peers.client_at(id, Member::at(address)).card(time_limit).await {
                Ok(card) => {
                    sender.publish(card.proof_digest);
                    return Some(card);
                }
                Err(error) => tracing::debug!(event = "raft.card_failed", node = %id, %address, %error),
            }
        }
        None
    }

    /// Returns the cards of all other members and founders that respond within `time_limit`.
    pub(super) async fn fetch_cards(&self, time_limit: Duration) -> Vec<NodeCard> {
        let mut ids: BTreeSet<NodeId> = self.founders.keys().copied().collect_tree();
        ids.extend(self.membership().nodes().map(|(id, _)| id.node()));
        ids.remove(&self.identity.node_id());
        join_all(ids.into_iter().map(|id| self.fetch_card(id, time_limit)))
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    /// Returns the card of a member or founder, if it responds within `time_limit`.
    async fn fetch_card(&self, id: NodeId, time_limit: Duration) -> Option<NodeCard> {
        let sender = self.senders.get_or_add(id);
        self.fetch_card_at(self.raft_id_of(id), &sender, &self.addresses_of(id), time_limit).await
    }

    /// Returns the possible addresses of a node: the one in `services.json`, and the one in the
    /// membership if it differs.
    fn addresses_of(&self, id: NodeId) -> Vec<String> {
        let recorded = find_member(self.membership().membership(), id).map(|(_, member)| member.url.clone());
        let configured = self.founders.get(&id).cloned();
        let recorded = recorded.filter(|url| configured.as_ref() != Some(url));
        configured.into_iter().chain(recorded).collect()
    }

    /// Returns the address of a node that is known only to other members.
    async fn referred_address(&self, id: NodeId, arrived: Instant) -> Option<String> {
        let mut referred = self.senders.referred.lock().await;
        if referred.last_request.is_none_or(|at| at <= arrived) {
            if let Some(at) = referred.last_request {
                sleep_until(at + REFERRAL_PAUSE).await;
            }
            referred.last_request = Some(Instant::now());
            let cards = self.fetch_cards(CARD_TIMEOUT).await;
            referred.addresses = cards.into_iter().flat_map(|card| card.members).collect_tree();
        }
        referred.addresses.get(&id).cloned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_proofs_that_match_the_published_digest_are_accepted() {
        let secret = ProcessSecret::new([1; 32]);
        let sender = KnownSender::default();
        assert!(!sender.accepts(Some(&secret)), "nothing is known yet");
        sender.publish(secret.digest());
        assert!(sender.accepts(Some(&secret)));
        assert!(!sender.accepts(Some(&ProcessSecret::new([2; 32]))));
        assert!(!sender.accepts(None));
    }
}
