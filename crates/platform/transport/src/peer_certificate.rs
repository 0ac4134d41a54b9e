//! [`PeerCertificate`]: the certificate of the other end, which can expire or be revoked while
//! the connection is open.

use std::sync::{
    Arc, PoisonError, RwLock,
    atomic::{AtomicU64, Ordering},
};

use rustls::pki_types::{CertificateDer, UnixTime};

use crate::{certificates::Credentials, x509};

/// The credentials of this process, which a reload replaces.
#[derive(Debug)]
pub(crate) struct CurrentCredentials {
    credentials: RwLock<Arc<Credentials>>,
    /// The number of replacements so far.
    generation: AtomicU64,
}

impl CurrentCredentials {
    pub(crate) fn new(credentials: Credentials) -> Self {
        Self { credentials: RwLock::new(Arc::new(credentials)), generation: AtomicU64::new(0) }
    }

    pub(crate) fn get(&self) -> Arc<Credentials> {
        Arc::clone(&self.credentials.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Reads the generation first, so that a reload in between causes another check of the peer.
    pub(crate) fn with_generation(&self) -> (Arc<Credentials>, u64) {
        let generation = self.generation.load(Ordering::Acquire);
        (self.get(), generation)
    }

    pub(crate) fn replace(&self, credentials: Credentials) {
        *self.credentials.write().unwrap_or_else(PoisonError::into_inner) = Arc::new(credentials);
        self.generation.fetch_add(1, Ordering::Release);
    }
}

/// The certificate that a client or a server has presented in the handshake.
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

    /// Whether the certificate has neither expired nor been revoked. Removing a CA does not
    /// invalidate the certificate, so that a CA can be rotated without closing connections.
    pub(crate) fn is_valid_at(&self, now: UnixTime, current: &CurrentCredentials) -> bool {
        now.as_secs() <= self.expires_at && !self.is_revoked(current)
    }

    pub(crate) fn is_revoked(&self, current: &CurrentCredentials) -> bool {
        // Checking the signatures takes much longer than comparing the generation.
        if self.checked_with.load(Ordering::Relaxed) == current.generation.load(Ordering::Acquire) {
            return false;
        }
        let (credentials, generation) = current.with_generation();
        let is_revoked = credentials.have_revoked(&self.chain, UnixTime::now());
        if !is_revoked {
            self.checked_with.store(generation, Ordering::Relaxed);
        }
        is_revoked
    }
}
