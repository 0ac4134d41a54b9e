//! Verifies certificates, and determines the process that a certificate names.

use std::sync::Arc;

use common::{ClusterId, NodeName};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    pki_types::{CertificateDer, ServerName, UnixTime},
    server::danger::{ClientCertVerified, ClientCertVerifier},
};

/// Returns the process that a certificate names. Verify the certificate first.
pub(crate) fn node_name(certificate: &CertificateDer<'_>) -> Option<NodeName> {
    let certificate = webpki::EndEntityCert::try_from(certificate).ok()?;
    certificate.valid_uri_names().find_map(|uri| uri.parse().ok())
}

/// Accepts node certificates, user certificates, and clients that present no certificate.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    /// Accepts certificates that the node CA has signed.
    nodes: Arc<dyn ClientCertVerifier>,
    /// Accepts certificates that the user CA has signed.
    users: Option<Arc<dyn ClientCertVerifier>>,
    /// The names of both CAs.
    issuers: Vec<DistinguishedName>,
}

impl ClientVerifier {
    pub(crate) fn new(
        nodes: Arc<dyn ClientCertVerifier>,
        users: Option<Arc<dyn ClientCertVerifier>>,
    ) -> Self {
        let verifiers = std::iter::once(&nodes).chain(&users);
        let issuers = verifiers.flat_map(|verifier| verifier.root_hint_subjects().to_vec()).collect();
        Self { nodes, users, issuers }
    }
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
        let result = self.nodes.verify_client_cert(certificate, intermediates, now);
        match (&self.users, result) {
            (Some(users), Err(_)) => users.verify_client_cert(certificate, intermediates, now),
            (_, result) => result,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.nodes.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.nodes.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.nodes.supported_verify_schemes()
    }
}

/// Accepts servers whose certificate matches the host name. Nodes also accept a certificate that
/// names a member of their own cluster, at any address, and reject members of other clusters.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    pub(crate) servers: Arc<WebPkiServerVerifier>,
    /// The cluster of this process. `None` in client programs, which do not know it.
    pub(crate) cluster_id: Option<ClusterId>,
}

/// The peer belongs to another cluster. This is possible because one CA can serve several clusters.
#[derive(Debug, thiserror::Error)]
#[error("the certificate belongs to {0}, which is in another cluster")]
struct ForeignNode(NodeName);

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let verified =
            self.servers.verify_server_cert(certificate, intermediates, server_name, ocsp_response, now);
        let (Some(own), Some(name)) = (&self.cluster_id, node_name(certificate)) else { return verified };
        match verified {
            // A name mismatch means that the issuer, validity period and revocation status are
            // fine, since the host name is checked last.
            Ok(_)
            | Err(Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) => {
                if name.cluster_id == *own {
                    Ok(ServerCertVerified::assertion())
                } else {
                    Err(Error::Other(OtherError(Arc::new(ForeignNode(name)))))
                }
            }
            Err(error) => Err(error),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.servers.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.servers.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.servers.supported_verify_schemes()
    }
}
