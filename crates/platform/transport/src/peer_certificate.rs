//! [`PeerCertificate`]: the certificate of a client, which can expire or be revoked while the
//! connection is open.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use rustls::pki_types::{CertificateDer, UnixTime};

use crate::{certificates::Credentials, x509};

/// The certificate with which a client has connected.
#[derive(Debug)]
pub struct PeerCertificate {
    /// The certificate and its issuers.
    chain: Vec<CertificateDer<'static>>,
    /// The time after which it is invalid, in Unix seconds.
    expires_at: u64,
    /// The generation of this process's credentials against which it was last checked.
    checked_with: AtomicU64,
}

impl PeerCertificate {
    /// Wraps a certificate chain that the handshake verified against the credentials of
    /// `generation`. Returns `None` if the chain is empty.
    pub(crate) fn new(chain: Vec<CertificateDer<'static>>, generation: u64) -> Option<Self> {
        let expires_at = x509::not_after(chain.first()?).unwrap_or(u64::MAX);
        Some(Self { chain, expires_at, checked_with: AtomicU64::new(generation) })
    }

    /// Whether the certificate has neither expired nor been revoked. `credentials` returns this
    /// process's current credentials, and `generation` is their generation. Removing a CA does not
    /// invalidate the certificate, so that a CA can be rotated without closing connections.
    pub(crate) fn is_valid_at(
        &self,
        now: UnixTime,
        generation: u64,
        credentials: impl FnOnce() -> Arc<Credentials>,
    ) -> bool {
        if now.as_secs() > self.expires_at {
            return false;
        }
        // Checking the signatures takes much longer than comparing the generation.
        if self.checked_with.load(Ordering::Relaxed) == generation {
            return true;
        }
        let is_valid = !credentials().have_revoked(&self.chain, now);
        if is_valid {
            self.checked_with.store(generation, Ordering::Relaxed);
        }
        is_valid
    }
}
