//! Creates the certificates of a cluster.

mod authority;
mod files;
mod revocation;

pub use authority::{
    CA_CERTIFICATE, CA_KEY, CLIENT_NAME, CertificateAuthority, DAY, IssuedCertificate, USERS_CA_CERTIFICATE,
};
pub use files::{CertificateError, write};
pub use revocation::{REVOKED_CERTIFICATES, revoke};
