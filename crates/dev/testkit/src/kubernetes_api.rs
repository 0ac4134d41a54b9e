//! The part of the Kubernetes API that stores Secrets. The long tier uses a real API server.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "an error in a test helper fails the test")]

use std::{
    collections::BTreeMap,
    fs,
    path::Path,
    sync::{Arc, Mutex, MutexGuard},
};

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::web_server::{WebRequest, WebServer};

const SECRETS_PATH: &str = "/api/v1/namespaces/test/secrets";
const TOKEN: &str = "token-of-the-service-account";

/// The objects of the API, by name.
pub type Secrets = BTreeMap<String, Value>;

/// See the [module](self).
#[derive(Debug)]
pub struct KubernetesApi {
    server: WebServer,
    service_account: TempDir,
    secrets: Arc<Mutex<Secrets>>,
}

impl KubernetesApi {
    /// Starts a server without Secrets.
    pub fn start() -> Self {
        let secrets = Arc::new(Mutex::new(Secrets::new()));
        let stored = Arc::clone(&secrets);
        let server = WebServer::start(move |request| {
            let (status, body) = respond(&mut stored.lock().unwrap(), request);
            (status, body.to_string())
        });
        let service_account = TempDir::new().unwrap();
        fs::copy(server.ca_file(), service_account.path().join("ca.crt")).unwrap();
        fs::write(service_account.path().join("namespace"), "test").unwrap();
        fs::write(service_account.path().join("token"), TOKEN).unwrap();
        Self { server, service_account, secrets }
    }

    /// The variables that the kubelet sets in each container.
    pub fn variables(&self) -> [(&'static str, String); 2] {
        let port = self.server.url().rsplit(':').next().unwrap().to_owned();
        [("KUBERNETES_SERVICE_HOST", "localhost".to_owned()), ("KUBERNETES_SERVICE_PORT", port)]
    }

    /// The directory that the kubelet mounts for a service account.
    pub fn service_account(&self) -> &Path {
        self.service_account.path()
    }

    /// Gives a test direct access to the Secrets.
    pub fn secrets(&self) -> MutexGuard<'_, Secrets> {
        self.secrets.lock().unwrap()
    }
}

fn respond(secrets: &mut Secrets, request: &WebRequest) -> (u16, Value) {
    let refuse = |status, message: &str| (status, json!({"kind": "Status", "message": message}));
    if request.header("authorization") != Some(&format!("Bearer {TOKEN}")) {
        return refuse(401, "Unauthorized");
    }
    let Some(name) = request.path().strip_prefix(SECRETS_PATH) else { return refuse(403, "forbidden") };
    if request.head[0].starts_with("GET ") {
        let secret = secrets.get(name.trim_start_matches('/'));
        return secret.map_or_else(|| refuse(404, "not found"), |secret| (200, secret.clone()));
    }
    let mut secret: Value = serde_json::from_slice(&request.body).unwrap();
    let name = secret["metadata"]["name"].as_str().unwrap().to_owned();
    let version = |secret: &Value| secret["metadata"]["resourceVersion"].as_str()?.parse::<u64>().ok();
    let current = secrets.get(&name).and_then(version);
    if version(&secret) != current || request.head[0].starts_with("POST ") != current.is_none() {
        return refuse(409, "the object has been modified");
    }
    secret["metadata"]["resourceVersion"] = (current.unwrap_or(0) + 1).to_string().into();
    secrets.insert(name, secret.clone());
    (200, secret)
}
