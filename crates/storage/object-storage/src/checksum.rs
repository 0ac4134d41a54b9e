//! Adds `Content-MD5` to uploads to Google Cloud Storage and Azure, which `object_store` does not.
//! Both verify it for whole objects and for parts.

use std::{future::poll_fn, pin::Pin};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use http::{HeaderValue, Method, header::AUTHORIZATION};
use hyper::body::Body as _;
use md5::{Digest as _, Md5};
use object_store::{
    azure::{AzureAccessKey, AzureAuthorizer, AzureConfigKey, AzureCredential},
    client::{HttpError, HttpErrorKind, HttpRequest},
};

/// Adds checksums to the requests of one store.
#[derive(Debug, Default)]
pub(crate) struct UploadChecksums {
    /// Azure's signature with an account key includes the checksum, so it must be computed again.
    /// Tokens do not depend on the request.
    account_key: Option<AzureCredential>,
}

impl UploadChecksums {
    pub(crate) fn for_azure(options: &[(String, String)]) -> Self {
        let key = options.iter().rfind(|(name, _)| {
            name.starts_with("AZURE_")
                && matches!(name.to_ascii_lowercase().parse(), Ok(AzureConfigKey::AccessKey))
        });
        let key = key.and_then(|(_, key)| AzureAccessKey::try_new(key).ok());
        Self { account_key: key.map(AzureCredential::AccessKey) }
    }

    /// Adds the checksum of the body, if the request is an upload.
    pub(crate) async fn add(&self, request: &mut HttpRequest) -> Result<(), HttpError> {
        if request.method() != Method::PUT || request.body().content_length() == 0 {
            return Ok(());
        }
        let signer = match (signing_account(request), &self.account_key) {
            (Some(account), Some(key)) => Some((account, key)),
            // `AZURE_STORAGE_USE_EMULATOR` has a built-in key.
            (Some(_), None) => return Ok(()),
            (None, _) => None,
        };
        let mut body = request.body().clone();
        let mut hash = Md5::new();
        while let Some(frame) = poll_fn(|cx| Pin::new(&mut body).poll_frame(cx)).await {
            hash.update(frame?.into_data().unwrap_or_default());
        }
        let checksum = HeaderValue::try_from(STANDARD.encode(hash.finalize()));
        let checksum = checksum.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))?;
        request.headers_mut().insert("content-md5", checksum);
        let Some((account, key)) = signer else { return Ok(()) };
        request.headers_mut().remove(AUTHORIZATION);
        let signed = AzureAuthorizer::new(key, &account).try_authorize(request);
        signed.map_err(|error| HttpError::new(HttpErrorKind::Unknown, error))
    }
}

/// Returns the Azure account whose key has signed a request.
fn signing_account(request: &HttpRequest) -> Option<String> {
    let signature = request.headers().get(AUTHORIZATION)?.to_str().ok()?;
    Some(signature.strip_prefix("SharedKey ")?.split_once(':')?.0.to_owned())
}
