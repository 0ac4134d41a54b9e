//! Adds our CAs and checksums to the HTTP client of `object_store`.

use std::{fs, path::Path, sync::Arc};

use async_trait::async_trait;
use http::HeaderValue;
use object_store::{
    Certificate, ClientConfigKey, ClientOptions,
    client::{
        HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
    },
};

use crate::checksum::UploadChecksums;

const USER_AGENT: &str = concat!("dmq/", env!("CARGO_PKG_VERSION"));

/// Creates the HTTP clients for an object store and for the services that issue its credentials.
#[derive(Debug, Clone)]
pub(crate) struct StorageConnector {
    authorities: Vec<Certificate>,
    checksums: Option<Arc<UploadChecksums>>,
}

impl StorageConnector {
    /// Trusts the CAs in `ca_file`, or the operating system's CAs if no file is given.
    pub(crate) fn new(ca_file: Option<&Path>) -> Result<Self, String> {
        let authorities = match ca_file {
            Some(file) if !file.exists() => return Err(format!("{} does not exist", file.display())),
            Some(file) => {
                let content = fs::read(file).map_err(|error| format!("{}: {error}", file.display()))?;
                transport::parse_certificates(&content)?
            }
            None => transport::system_authorities(),
        };
        let authorities = authorities.iter().map(|der| Certificate::from_der(der)).collect::<Result<_, _>>();
        Ok(Self { authorities: authorities.map_err(|error| error.to_string())?, checksums: None })
    }

    pub(crate) fn with_checksums(self, checksums: UploadChecksums) -> Self {
        Self { checksums: Some(Arc::new(checksums)), ..self }
    }
}

impl HttpConnector for StorageConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        // On its own, reqwest fails on a system without CAs, even for `http://`.
        let mut options = options.clone().with_no_system_certificates(true);
        options = self.authorities.iter().cloned().fold(options, ClientOptions::with_root_certificate);
        if options.get_config_value(&ClientConfigKey::UserAgent).is_none() {
            options = options.with_user_agent(HeaderValue::from_static(USER_AGENT));
        }
        let client = ReqwestConnector::default().connect(&options)?;
        Ok(match self.checksums.clone() {
            Some(checksums) => HttpClient::new(ChecksumClient { client, checksums }),
            None => client,
        })
    }
}

#[derive(Debug)]
struct ChecksumClient {
    client: HttpClient,
    checksums: Arc<UploadChecksums>,
}

#[async_trait]
impl HttpService for ChecksumClient {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        self.checksums.add(&mut request).await?;
        self.client.execute(request).await
    }
}
