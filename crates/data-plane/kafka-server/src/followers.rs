//! Identifies the brokers that send Fetch and WriteTxnMarkers requests.
//!
//! A fetch with a replica id turns its connection into a replication stream (ADR 0009), which
//! moves high watermarks and affects the ISR. The fetch must therefore come
//! from that broker's current registration. The sender proves this with the registration's key
//! (`ReplicaState.Proof`). Scripts register without a key. Their
//! fetches need no proof, but the epoch must match the registration.
//!
//! If TLS is required, the connection's certificate must also name the broker.
//!
//! A transaction coordinator proves that it is a broker with its certificate or with the same key
//! (`Proof`).

use std::{collections::BTreeMap, sync::Mutex, time::Duration};

use common::{
    Audience, BrokerEpoch, BrokerId, BrokerProof, BrokerPublicKey, CertificateHolder, CertificateName,
    ClusterMember, VerifiedProofs,
};
use kafka_wire::{ErrorCode, messages::FetchRequest};
use metadata_cache::{controller_handle::ControllerHandle, image::SharedImage};
use metadata_core::State;
use runtime::lock::abort_if_poisoned;
use tokio::{sync::oneshot, time::timeout};

/// How long a fetch waits for the sender's registration to appear in this broker's metadata. A
/// broker may fetch immediately after its registration.
const REGISTRATION_WAIT: Duration = Duration::from_millis(200);

/// The sender of transaction markers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MarkerOrigin {
    /// A transaction coordinator.
    Broker,
    /// A client, for example `kafka-transactions.sh abort`.
    Client,
}

/// Checks Fetch requests that contain a replica id, and the senders of transaction markers.
#[derive(Debug)]
pub(super) struct FollowerCheck {
    image: SharedImage,
    link: ControllerHandle,
    verified: VerifiedProofs,
    /// Each follower has one stream, which ends when its entry is replaced.
    streams: Mutex<BTreeMap<BrokerId, oneshot::Sender<()>>>,
}

impl FollowerCheck {
    /// Creates the check for requests sent to this broker, whose id is `broker_id`.
    pub(super) fn new(broker_id: BrokerId, image: SharedImage, link: ControllerHandle) -> Self {
        Self {
            image,
            link,
            verified: VerifiedProofs::new(Audience::Broker(broker_id)),
            streams: Mutex::default(),
        }
    }

    /// Returns the follower that sent this request and its epoch, or `None` for a consumer.
    /// `sender` is the node that the connection's certificate names.
    ///
    /// # Errors
    /// - NOT_LEADER_OR_FOLLOWER: this broker does not know the registration yet. The follower
    ///   retries.
    /// - STALE_BROKER_EPOCH: the broker has a newer registration.
    /// - TOPIC_AUTHORIZATION_FAILED, as in Kafka: the sender is not the broker that it claims to
    ///   be.
    pub(super) async fn identify(
        &self,
        request: &FetchRequest,
        sender: Option<&CertificateName>,
    ) -> Result<Option<(BrokerId, BrokerEpoch)>, ErrorCode> {
        let state = &request.replica_state;
        let (id, epoch) = match state.replica_id {
            // Versions before 15 have no epoch.
            -1 => (BrokerId(request.replica_id), BrokerEpoch(-1)),
            id => (BrokerId(id), BrokerEpoch(state.replica_epoch)),
        };
        if id.0 < 0 {
            return Ok(None);
        }
        let (current, key) = self.registration(id, epoch).await.ok_or(ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
        if epoch < current {
            return Err(ErrorCode::STALE_BROKER_EPOCH);
        }
        let is_proven = transport::may_be(sender, ClusterMember::Broker(id))
            && key.is_none_or(|key| {
                let proof = BrokerProof::from_bytes(&state.proof);
                proof.is_ok_and(|proof| self.verified.accepts(id, &key, &proof))
            });
        if !is_proven {
            tracing::debug!(
                event = "kafka.unproven_follower",
                broker = %id,
                "a fetch failed to prove that it came from the broker it names"
            );
            return Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED);
        }
        Ok(Some((id, epoch)))
    }

    /// Returns the sender of transaction markers. `proof` is empty for clients. `certificate` is
    /// the node that the connection's certificate names.
    ///
    /// # Errors
    /// CLUSTER_AUTHORIZATION_FAILED: the proof does not match any registered broker. A real
    /// coordinator then resends its markers.
    pub(super) async fn identify_marker_origin(
        &self,
        proof: &[u8],
        certificate: Option<&CertificateName>,
    ) -> Result<MarkerOrigin, ErrorCode> {
        if transport::holder(certificate).is_some_and(CertificateHolder::is_broker) {
            return Ok(MarkerOrigin::Broker);
        }
        let may_be_sender = |id| transport::may_be(certificate, ClusterMember::Broker(id));
        // The sender may have registered without a key.
        let has_no_key = |state: &State| {
            state.brokers().any(|broker| broker.public_key.is_none() && may_be_sender(broker.broker_id))
        };
        if self.image.read(has_no_key) {
            return Ok(MarkerOrigin::Broker);
        }
        if proof.is_empty() {
            return Ok(MarkerOrigin::Client);
        }
        let refused = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
        let proof = BrokerProof::from_bytes(proof).map_err(|_| refused)?;
        let key = proof.public_key();
        let find = |state: &State| {
            state.brokers().find(|broker| broker.public_key == Some(key)).map(|broker| broker.broker_id)
        };
        let known = self.image.read(find);
        let sender = match known {
            Some(sender) => sender,
            None => {
                self.link.refresh_metadata();
                timeout(REGISTRATION_WAIT, self.image.wait_for(find)).await.map_err(|_| refused)?
            }
        };
        let is_proven = may_be_sender(sender) && self.verified.accepts(sender, &key, &proof);
        if is_proven { Ok(MarkerOrigin::Broker) } else { Err(refused) }
    }

    /// Ends the previous stream of a follower. The receiver completes when the new one is replaced.
    pub(super) fn replace_stream(&self, follower: BrokerId) -> oneshot::Receiver<()> {
        let (entry, replaced) = oneshot::channel();
        let mut streams = abort_if_poisoned(self.streams.lock());
        streams.retain(|_, entry| !entry.is_closed());
        streams.insert(follower, entry);
        replaced
    }

    /// Returns the registration of `id` if it is not older than `epoch`. Waits for it if necessary.
    async fn registration(
        &self,
        id: BrokerId,
        epoch: BrokerEpoch,
    ) -> Option<(BrokerEpoch, Option<BrokerPublicKey>)> {
        let find = |state: &State| {
            let broker = state.broker(id).filter(|broker| broker.broker_epoch >= epoch)?;
            Some((broker.broker_epoch, broker.public_key))
        };
        if let Some(known) = self.image.read(find) {
            return Some(known);
        }
        self.link.refresh_metadata();
        timeout(REGISTRATION_WAIT, self.image.wait_for(find)).await.ok()
    }
}
