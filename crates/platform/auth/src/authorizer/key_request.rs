//! Requests the keys of an OIDC issuer over HTTPS.

use std::path::PathBuf;

use runtime::{blocking, web};
use serde::{Deserialize, de::DeserializeOwned};
use transport::WebConnector;

use crate::oidc::KeySet;

/// The file in `security.directory` that contains the issuer's CA certificate.
const CA_FILE: &str = "oidc-ca.crt";

/// The path of the issuer's discovery document, relative to its URL.
const DESCRIPTION: &str = "/.well-known/openid-configuration";

/// A request for an issuer's keys: the issuer and the directory that holds its CA certificate.
#[derive(Debug, Clone)]
pub(super) struct KeyRequest {
    pub(super) issuer: String,
    pub(super) security_directory: PathBuf,
}

/// An issuer's discovery document (OpenID Connect Discovery 1.0).
#[derive(Deserialize)]
struct Description {
    issuer: String,
    jwks_uri: String,
}

impl KeyRequest {
    /// Returns the current keys.
    ///
    /// # Errors
    /// Returns a description of the failure.
    pub(super) async fn send(self) -> Result<KeySet, String> {
        let ca_file = self.security_directory.join(CA_FILE);
        // Read the file each time, since it can change.
        let connector = blocking::run(move || WebConnector::new(&ca_file)).await;
        let connector = connector.map_err(|error| error.to_string())?;
        let url = format!("{}{DESCRIPTION}", self.issuer.trim_end_matches('/'));
        let description: Description = parse(&url, &web::fetch(&connector, |http| http.get(&url)).await?)?;
        if description.issuer != self.issuer {
            return Err(format!("{url} reports a different issuer, `{}`", description.issuer.escape_debug()));
        }
        let url = description.jwks_uri;
        let keys = web::fetch(&connector, |http| http.get(&url)).await?;
        KeySet::parse(&keys).map_err(|error| format!("invalid key set at {}: {error}", url.escape_debug()))
    }
}

fn parse<T: DeserializeOwned>(url: &str, json: &[u8]) -> Result<T, String> {
    serde_json::from_slice(json).map_err(|error| format!("invalid response from {url}: {error}"))
}
