//! Reads and writes Secrets through the Kubernetes API, with the service account of this pod.

use std::{collections::BTreeMap, path::Path, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use certificates::SecretFiles;
use cli_support::exit::Failure;
use common::Endpoint;
use runtime::web::{self, WebResponse};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use transport::WebConnector;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// The Secrets of this pod's namespace.
pub struct SecretsApi {
    url: String,
    token: String,
    tls: WebConnector,
}

/// A Secret in the form of the API.
#[derive(Serialize, Deserialize)]
pub(super) struct Secret {
    /// The files, in base64.
    #[serde(default)]
    data: BTreeMap<String, String>,
    /// An update must repeat all other fields. They include the version, so the server refuses to
    /// overwrite a concurrent change.
    #[serde(flatten)]
    other: Map<String, Value>,
}

impl Secret {
    /// Returns an empty Secret of this type that does not exist on the server yet.
    pub(super) fn new(name: &str, kind: &str) -> Self {
        let metadata = json!({"name": name, "labels": {"app.kubernetes.io/managed-by": "dmq"}});
        let fields = [
            ("apiVersion", json!("v1")),
            ("kind", json!("Secret")),
            ("type", json!(kind)),
            ("metadata", metadata),
        ];
        let other = fields.into_iter().map(|(field, value)| (field.to_owned(), value)).collect();
        Self { data: BTreeMap::new(), other }
    }

    pub(super) fn files(&self) -> Result<SecretFiles, Failure> {
        let decode = |(name, text): (&String, &String)| {
            let invalid = |error| Failure::failed(format!("{name} in a Secret is not in base64: {error}"));
            Ok((name.clone(), STANDARD.decode(text).map_err(invalid)?))
        };
        self.data.iter().map(decode).collect()
    }

    pub(super) fn with_files(mut self, files: SecretFiles) -> Self {
        self.data = files.into_iter().map(|(name, content)| (name, STANDARD.encode(content))).collect();
        self
    }
}

impl SecretsApi {
    /// `account` is the directory in which the kubelet mounts the service account.
    pub fn of_pod(account: &Path) -> Result<Self, Failure> {
        let outside = |problem: String| {
            Failure::usage(format!("{problem}; run this command in a pod that has a service account token"))
        };
        let variable = |name: &str| std::env::var(name).map_err(|_| outside(format!("{name} is not set")));
        let read = |name: &str| {
            let path = account.join(name);
            let text = std::fs::read_to_string(&path);
            text.map_err(|error| outside(format!("cannot read {}: {error}", path.display())))
        };
        let host = variable("KUBERNETES_SERVICE_HOST")?;
        let port = variable("KUBERNETES_SERVICE_PORT")?;
        let port = port.parse().map_err(|_| outside(format!("KUBERNETES_SERVICE_PORT is `{port}`")))?;
        let server = Endpoint::new(&host, port);
        let namespace = read("namespace")?;
        Ok(Self {
            url: format!("https://{server}/api/v1/namespaces/{}/secrets", namespace.trim()),
            token: read("token")?.trim().to_owned(),
            tls: WebConnector::with_authorities(read("ca.crt")?.as_bytes()).map_err(outside)?,
        })
    }

    /// Returns `None` if the Secret does not exist.
    pub(super) async fn get(&self, name: &str) -> Result<Option<Secret>, Failure> {
        let url = format!("{}/{name}", self.url);
        let request = web::send(&self.tls, |client| client.get(url).bearer_auth(&self.token));
        let response = complete(request).await?;
        if response.status == 404 {
            return Ok(None);
        }
        check_status(&response, "read", name)?;
        // The message of serde could quote a key.
        let invalid = |_| Failure::failed(format!("the response from {} is not a Secret", response.url));
        serde_json::from_slice(&response.body).map(Some).map_err(invalid)
    }

    /// Fails if the Secret exists.
    pub(super) async fn create(&self, name: &str, secret: &Secret) -> Result<(), Failure> {
        let request =
            web::send(&self.tls, |client| client.post(&self.url).bearer_auth(&self.token).json(secret));
        check_status(&complete(request).await?, "create", name)
    }

    /// Fails if the Secret has changed since it was read.
    pub(super) async fn update(&self, name: &str, secret: &Secret) -> Result<(), Failure> {
        let url = format!("{}/{name}", self.url);
        let request = web::send(&self.tls, |client| client.put(url).bearer_auth(&self.token).json(secret));
        check_status(&complete(request).await?, "update", name)
    }
}

async fn complete(
    request: impl Future<Output = Result<WebResponse, String>>,
) -> Result<WebResponse, Failure> {
    let timed_out =
        |_| Err(format!("the Kubernetes API did not respond within {} s", REQUEST_TIMEOUT.as_secs()));
    tokio::time::timeout(REQUEST_TIMEOUT, request).await.unwrap_or_else(timed_out).map_err(Failure::failed)
}

fn check_status(response: &WebResponse, action: &str, name: &str) -> Result<(), Failure> {
    if response.status.is_success() {
        return Ok(());
    }
    let body: Value = serde_json::from_slice(&response.body).unwrap_or_default();
    let message = body.get("message").and_then(Value::as_str);
    let reason = message.map_or_else(|| format!("status {}", response.status), str::to_owned);
    Err(Failure::failed(format!("cannot {action} the Secret {name}: {reason}")))
}
