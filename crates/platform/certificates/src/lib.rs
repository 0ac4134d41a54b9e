//! Creates the certificates of a cluster.

mod authority;
mod files;
mod revocation;
mod secret;

pub use authority::{
    CA_CERTIFICATE, CA_KEY, CLIENT_NAME, CertificateAuthority, DAY, IssuedCertificate, SECRET_NAME,
    USERS_CA_CERTIFICATE,
};
pub use files::{CertificateError, write};
pub use revocation::{REVOKED_CERTIFICATES, revoke};
pub use secret::{Authorities, SecretFiles, Subject, name_in};
