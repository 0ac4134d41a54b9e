//! [`SenderProof`]: the proof that a request comes from the broker that it names.
//!
//! A broker signs its requests with the key of its registration (`X-Broker-Proof`). Scripts
//! register without a key. Any client can send requests in such a
//! broker's name.
//!
//! If TLS is required, the certificate of the connection must also name the broker.

use std::sync::Arc;

use axum::{extract::FromRequestParts, http::request::Parts};
use common::{Audience, Broker, BrokerId, BrokerProof, BrokerPublicKey, ClusterMember, ProvenBroker};
use http_api::{ErrorCode, Problem, RegisterBrokerRequest, headers};
use http_server::PeerName;

use super::{
    api::Api,
    problem_response::{ApiResult, ProblemResponse},
};

/// The identity of the sender of a request.
#[derive(Debug, Clone)]
pub(crate) struct SenderProof {
    /// The proof in the request. It has not been verified yet.
    proof: Option<BrokerProof>,
    /// The node named by the connection's certificate.
    name: PeerName,
}

impl FromRequestParts<Arc<Api>> for SenderProof {
    type Rejection = ProblemResponse;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<Api>) -> Result<Self, ProblemResponse> {
        let Ok(name) = PeerName::from_request_parts(parts, api).await;
        let Some(value) = parts.headers.get(headers::BROKER_PROOF) else {
            return Ok(Self { proof: None, name });
        };
        let proof = value.to_str().ok().and_then(|text| text.parse().ok());
        let invalid = || {
            Problem::new(ErrorCode::InvalidParameter, "header X-Broker-Proof is malformed")
                .with("header", "X-Broker-Proof")
        };
        Ok(Self { proof: Some(proof.ok_or_else(invalid)?), name })
    }
}

impl SenderProof {
    /// Whether the request comes from the broker `id`, which registered with `key`.
    pub(crate) fn is_broker(&self, api: &Api, id: BrokerId, key: Option<BrokerPublicKey>) -> bool {
        if !self.name.may_be(ClusterMember::Broker(id)) {
            return false;
        }
        let Some(key) = key else { return true };
        self.proof.as_ref().is_some_and(|proof| api.verified.accepts(id, &key, proof))
    }

    /// Returns the registered broker that sent the request, if the request proves it.
    pub(crate) fn identify_broker(&self, api: &Api) -> Option<ProvenBroker> {
        let proof = self.proof?;
        let key = proof.public_key();
        let owns_key = |broker: &&Broker| broker.public_key == Some(key);
        let id = api.consensus.read(|state| state.brokers().find(owns_key).map(|broker| broker.broker_id))?;
        self.name.may_be(ClusterMember::Broker(id)).then(|| api.verified.identify(id, &key, &proof))?
    }

    /// Requires that the request comes from the broker `id`. An unknown broker is accepted here,
    /// because the request fails later with a more specific error.
    pub(crate) fn require_broker(&self, api: &Api, id: BrokerId) -> ApiResult<()> {
        let key = api.consensus.read(|state| state.broker(id).and_then(|broker| broker.public_key));
        if self.is_broker(api, id, key) {
            Ok(())
        } else {
            Err(not_authenticated(id, "the request does not prove that it comes from this broker"))
        }
    }

    /// Returns the key of a new registration after checking its signature.
    fn key(&self, id: BrokerId) -> ApiResult<Option<BrokerPublicKey>> {
        if !self.name.may_be(ClusterMember::Broker(id)) {
            let detail = "the connection's certificate does not belong to this broker";
            return Err(not_authenticated(id, detail));
        }
        let Some(proof) = &self.proof else { return Ok(None) };
        if !proof.verify(Audience::Controllers) {
            return Err(not_authenticated(id, "the signature in X-Broker-Proof is invalid"));
        }
        Ok(Some(proof.public_key()))
    }

    /// Checks that the sender may register as the broker `request.broker_id`, whose current
    /// registration is `holder`. Returns the key of the new registration.
    ///
    /// - The owner of the current key may register.
    /// - A process with a different data directory has a different key. It may register if it
    ///   responds at a known address of the broker: the one in the current registration, or the one
    ///   in `services.json`.
    /// - If the current registration has no key, any process may register. The registered process
    ///   itself can add its key later.
    pub(crate) async fn authorize_registration(
        &self,
        api: &Api,
        request: &RegisterBrokerRequest,
        holder: Option<&Broker>,
    ) -> ApiResult<Option<BrokerPublicKey>> {
        let id = request.broker_id;
        let key = self.key(id)?;
        let Some(holder) = holder else { return Ok(key) };
        let is_same_process = holder.incarnation_id == request.incarnation_id;
        match holder.public_key {
            Some(_) if holder.public_key == key => return Ok(key),
            Some(_) if is_same_process => {
                let detail = "only the process that registered may change its registration";
                return Err(not_authenticated(id, detail));
            }
            None if !is_same_process || key.is_none() => return Ok(key),
            Some(_) | None => {}
        }
        if api.controller.publishes_key(holder, request, key).await {
            return Ok(key);
        }
        if holder.public_key.is_none() {
            // The process may be unreachable from this node. The registration stays without a key.
            return Ok(None);
        }
        let detail = format!(
            "its data directory is new, and no process with this key responds at any of the broker's \
             known addresses. Start the broker at {}:{}, or set its address in the services.json of the \
             metadata nodes",
            holder.host, holder.port
        );
        Err(not_authenticated(id, &detail))
    }
}

fn not_authenticated(id: BrokerId, detail: &str) -> ProblemResponse {
    Problem::new(ErrorCode::BrokerNotAuthenticated, format!("broker {id}: {detail}"))
        .with("brokerId", id.0)
        .into()
}
