//! Verifies certificates, and determines the process that a certificate names.

use std::sync::Arc;

use common::{CertificateName, ClusterId};
use rustls::{
    DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::{verify_tls12_signature, verify_tls13_signature},
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::{
        ParsedCertificate,
        danger::{ClientCertVerified, ClientCertVerifier},
    },
};
use webpki::KeyUsage;

use crate::{
    trust::{Authorities, ChainError},
    x509::UpgradedCertificate,
};

/// Returns the process or role that a certificate names. Verify the certificate first.
pub(crate) fn node_name(certificate: &CertificateDer<'_>) -> Option<CertificateName> {
    let certificate = webpki::EndEntityCert::try_from(certificate).ok()?;
    certificate.valid_uri_names().find_map(|uri| uri.parse().ok())
}

/// Accepts node certificates, user certificates, and clients that present no certificate. The
/// certificate of an unrelated CA counts as none: clients send it even if they use a password.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    pub(crate) nodes: Arc<Authorities>,
    pub(crate) users: Option<Authorities>,
    /// The names of both CAs.
    issuers: Vec<DistinguishedName>,
}

impl ClientVerifier {
    pub(crate) fn new(nodes: Arc<Authorities>, users: Option<Authorities>) -> Self {
        let mut verifier = Self { nodes, users, issuers: Vec::new() };
        verifier.issuers = verifier.authorities().flat_map(|it| it.roots.subjects()).collect();
        verifier
    }

    pub(crate) fn authorities(&self) -> impl Iterator<Item = &Authorities> {
        std::iter::once(&*self.nodes).chain(&self.users)
    }

    /// Whether a chain names neither a node nor one of the cluster's CAs.
    pub(crate) fn is_unrelated(
        &self,
        own: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
    ) -> bool {
        let is_known = |it: &CertificateDer<'_>| self.authorities().any(|known| known.is_issuer_of(it));
        node_name(own).is_none() && !is_known(own) && !intermediates.iter().any(is_known)
    }
}

/// Calls `verify` with the certificate in the form that webpki reads.
fn verify_client_signature(
    certificate: &CertificateDer<'_>,
    verify: impl FnOnce(&CertificateDer<'_>) -> Result<HandshakeSignatureValid, Error>,
) -> Result<HandshakeSignatureValid, Error> {
    verify(UpgradedCertificate::new(certificate).as_ref().map_or(certificate, |it| &it.der))
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.issuers
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        if self.is_unrelated(certificate, intermediates) {
            return Ok(ClientCertVerified::assertion());
        }
        let mut reason = ChainError(webpki::Error::UnknownIssuer);
        for authorities in self.authorities() {
            match authorities.verify(certificate, intermediates, KeyUsage::client_auth(), now) {
                Ok(()) => return Ok(ClientCertVerified::assertion()),
                Err(ChainError(webpki::Error::UnknownIssuer)) => {}
                Err(error) => reason = error,
            }
        }
        Err(reason.into())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_client_signature(certificate, |it| {
            verify_tls12_signature(message, it, signature, &self.nodes.algorithms)
        })
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_client_signature(certificate, |it| {
            verify_tls13_signature(message, it, signature, &self.nodes.algorithms)
        })
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.nodes.algorithms.supported_schemes()
    }
}

/// Accepts servers whose certificate matches the host name. Nodes also accept a certificate that
/// names a member of their own cluster, at any address, and reject members of other clusters.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    pub(crate) nodes: Arc<Authorities>,
    /// The cluster of this process. `None` in client programs, which do not know it.
    pub(crate) cluster_id: Option<ClusterId>,
}

/// The peer belongs to another cluster. This is possible because one CA can serve several clusters.
#[derive(Debug, thiserror::Error)]
#[error("the certificate belongs to {0}, which is in another cluster")]
struct ForeignNode(CertificateName);

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.nodes.verify(certificate, intermediates, KeyUsage::server_auth(), now)?;
        match (&self.cluster_id, node_name(certificate)) {
            (Some(own), Some(name)) if name.cluster_id == *own => {}
            (Some(_), Some(name)) => return Err(Error::Other(OtherError(Arc::new(ForeignNode(name))))),
            _ => verify_server_name(&ParsedCertificate::try_from(certificate)?, server_name)?,
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.nodes.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.nodes.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.nodes.algorithms.supported_schemes()
    }
}
