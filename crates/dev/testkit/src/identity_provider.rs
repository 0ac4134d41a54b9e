//! A local OpenID Connect identity provider. It serves its keys over HTTPS and signs any token. It
//! stops with the test process.

#![expect(clippy::unwrap_used, reason = "an error in a test helper fails the test")]

use std::{
    io::{self, BufRead as _, BufReader, Write as _},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use certificates::{CertificateAuthority, DAY};
use common::{BrokerId, ClusterId, ClusterMember, NodeName};
use oidc::testing::SigningKey;
use rustls::{
    ServerConfig, ServerConnection, StreamOwned,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use serde_json::{Value, json};

/// The audience of all tokens.
pub const AUDIENCE: &str = "dmq";

/// The validity period of a token.
const TOKEN_SECONDS: u64 = 300;

/// The time limit for a request.
const TIMEOUT: Duration = Duration::from_secs(5);

/// See the [module](self).
#[derive(Debug)]
pub struct IdentityProvider {
    url: String,
    ca: String,
    key: Arc<Mutex<SigningKey>>,
}

impl IdentityProvider {
    /// Starts the provider on a free port.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("https://localhost:{}", listener.local_addr().unwrap().port());
        let authority = CertificateAuthority::create(DAY).unwrap();
        let config = server_config(&authority);
        let key = Arc::new(Mutex::new(SigningKey::p256("key-1")));
        let (issuer, published) = (url.clone(), Arc::clone(&key));
        let serve = move || {
            for socket in listener.incoming() {
                // Ignore errors: clients that do not trust the CA disconnect.
                let _ = socket.and_then(|socket| respond(socket, &config, &issuer, &published));
            }
        };
        std::thread::Builder::new().name("identity-provider".to_owned()).spawn(serve).unwrap();
        Self { url, ca: authority.certificate().to_owned(), key }
    }

    /// The URL, which is the issuer of all tokens.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// The certificate of the CA that signed the provider's certificate, in PEM format.
    pub fn ca_certificate(&self) -> &str {
        &self.ca
    }

    /// Returns a valid token for a user. `changes` adds or replaces claims.
    pub fn token(&self, user: &str, changes: &Value) -> String {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
        let mut claims =
            json!({"iss": self.url, "aud": AUDIENCE, "sub": user, "iat": now, "exp": now + TOKEN_SECONDS});
        claims.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        self.key.lock().unwrap_or_else(PoisonError::into_inner).sign(&claims)
    }

    /// Replaces the key. Servers refuse tokens signed with the previous key once they have
    /// refreshed their keys.
    pub fn replace_key(&self, id: &str) {
        *self.key.lock().unwrap_or_else(PoisonError::into_inner) = SigningKey::rsa(id);
    }
}

fn server_config(authority: &CertificateAuthority) -> Arc<ServerConfig> {
    let member = ClusterMember::Broker(BrokerId(0));
    let name = NodeName { cluster_id: ClusterId("identity-provider".to_owned()), member };
    let issued = authority.issue(&name, &["localhost".to_owned()], DAY).unwrap();
    let certificate = CertificateDer::from_pem_slice(issued.certificate.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    Arc::new(config.with_no_client_auth().with_single_cert(vec![certificate], key).unwrap())
}

/// Reads the headers of a request and returns its first line.
fn read_request(stream: &mut impl io::Read) -> io::Result<String> {
    let mut lines = BufReader::new(stream).lines();
    let request = lines.next().unwrap_or_else(|| Err(io::ErrorKind::UnexpectedEof.into()))?;
    while lines.next().transpose()?.is_some_and(|line| !line.is_empty()) {}
    Ok(request)
}

/// Responds to one request and closes the connection.
fn respond(
    socket: TcpStream,
    config: &Arc<ServerConfig>,
    issuer: &str,
    key: &Mutex<SigningKey>,
) -> io::Result<()> {
    socket.set_read_timeout(Some(TIMEOUT))?;
    let connection = ServerConnection::new(Arc::clone(config)).map_err(io::Error::other)?;
    let mut stream = StreamOwned::new(connection, socket);
    let request = read_request(&mut stream)?;
    let (status, body) = match request.split(' ').nth(1) {
        Some("/.well-known/openid-configuration") => {
            ("200 OK", json!({"issuer": issuer, "jwks_uri": format!("{issuer}/keys")}))
        }
        Some("/keys") => {
            let key = key.lock().unwrap_or_else(PoisonError::into_inner).public_key();
            ("200 OK", json!({"keys": [key]}))
        }
        _ => ("404 Not Found", Value::Null),
    };
    let body = body.to_string();
    let length = body.len();
    write!(stream, "HTTP/1.1 {status}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}")?;
    stream.conn.send_close_notify();
    stream.flush()
}
