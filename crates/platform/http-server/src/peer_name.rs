//! Identifies the node that sent a request by its certificate.

use std::{convert::Infallible, sync::Arc};

use axum::{extract::FromRequestParts, http::request::Parts};
use common::{CertificateName, ClusterMember};

/// The node named in the client certificate, if any. Most clients are not nodes.
#[derive(Debug, Clone, Default)]
pub struct PeerName(pub(super) Option<Arc<CertificateName>>);

impl PeerName {
    /// Whether the request could have come from the cluster member `member`.
    pub fn may_be(&self, member: ClusterMember) -> bool {
        transport::may_be(self.0.as_deref(), member)
    }
}

impl<S: Sync> FromRequestParts<S> for PeerName {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(parts.extensions.get::<Self>().cloned().unwrap_or_default())
    }
}
