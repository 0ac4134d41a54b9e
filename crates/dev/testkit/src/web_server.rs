//! An HTTPS server with its own CA, for services outside the cluster. It stops with the test
//! process.

#![expect(clippy::unwrap_used, reason = "an error in a test helper fails the test")]

use std::{
    io::{self, BufRead, BufReader, Read as _, Write as _},
    net::{TcpListener, TcpStream},
    path::Path,
    sync::Arc,
    time::Duration,
};

use certificates::{CertificateAuthority, DAY};
use common::{BrokerId, ClusterId, ClusterMember, NodeName};
use rustls::{
    ServerConfig, ServerConnection, StreamOwned,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};
use tempfile::NamedTempFile;

/// A host on which the server does not listen. Only [`WebServer::proxy_url`] leads there.
pub const PROXIED_HOST: &str = "127.0.0.2";

const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// See the [module](self).
#[derive(Debug)]
pub struct WebServer {
    port: u16,
    ca_file: NamedTempFile,
}

pub(crate) struct WebRequest {
    /// The request line and the headers.
    pub(crate) head: Vec<String>,
    pub(crate) body: Vec<u8>,
}

impl WebRequest {
    pub(crate) fn path(&self) -> &str {
        self.head.first().and_then(|line| line.split(' ').nth(1)).unwrap_or_default()
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.iter().filter_map(|line| line.split_once(": "));
        headers.find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }

    fn read(mut reader: impl BufRead) -> io::Result<Self> {
        let lines = reader.by_ref().lines().take_while(|line| !line.as_ref().is_ok_and(String::is_empty));
        let mut request = Self { head: lines.collect::<io::Result<_>>()?, body: Vec::new() };
        let length = request.header("content-length").unwrap_or("0").parse().map_err(io::Error::other)?;
        reader.take(length).read_to_end(&mut request.body)?;
        Ok(request)
    }
}

impl WebServer {
    /// Starts the server on a free port. `respond` returns a status and a body.
    pub(crate) fn start(respond: impl Fn(&WebRequest) -> (u16, String) + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let authority = CertificateAuthority::create(DAY).unwrap();
        let config = server_config(&authority);
        let serve = move || {
            for socket in listener.incoming() {
                // Clients can exit at any time, and disconnect if they do not trust the CA.
                let _ = socket.and_then(|socket| serve(socket, &config, &respond));
            }
        };
        std::thread::Builder::new().name("web-server".to_owned()).spawn(serve).unwrap();
        let ca_file = NamedTempFile::new().unwrap();
        std::fs::write(&ca_file, authority.certificate()).unwrap();
        Self { port, ca_file }
    }

    /// Returns `https://localhost:PORT`.
    pub fn url(&self) -> String {
        format!("https://localhost:{}", self.port)
    }

    /// Returns a value for `HTTPS_PROXY`. All its tunnels end at this server.
    pub fn proxy_url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// The certificate of the server's CA, in PEM format.
    pub fn ca_file(&self) -> &Path {
        self.ca_file.path()
    }
}

fn server_config(authority: &CertificateAuthority) -> Arc<ServerConfig> {
    let member = ClusterMember::Broker(BrokerId(0));
    let name = NodeName { cluster_id: ClusterId("web-server".to_owned()), member };
    let issued = authority.issue(&name, &["localhost".to_owned(), PROXIED_HOST.to_owned()], DAY).unwrap();
    let certificate = CertificateDer::from_pem_slice(issued.certificate.as_bytes()).unwrap();
    let key = PrivateKeyDer::from_pem_slice(issued.key.as_bytes()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ServerConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    Arc::new(config.with_no_client_auth().with_single_cert(vec![certificate], key).unwrap())
}

/// Responds to one request and closes the connection.
fn serve(
    mut socket: TcpStream,
    config: &Arc<ServerConfig>,
    respond: impl Fn(&WebRequest) -> (u16, String),
) -> io::Result<()> {
    socket.set_read_timeout(Some(READ_TIMEOUT))?;
    let mut first_byte = [0];
    socket.peek(&mut first_byte)?;
    if b"CONNECT".starts_with(&first_byte) {
        WebRequest::read(BufReader::new(&socket))?;
        socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
    }
    let connection = ServerConnection::new(Arc::clone(config)).map_err(io::Error::other)?;
    let mut stream = StreamOwned::new(connection, socket);
    let (status, body) = respond(&WebRequest::read(BufReader::new(&mut stream))?);
    let length = body.len();
    write!(stream, "HTTP/1.1 {status} \r\ncontent-length: {length}\r\nconnection: close\r\n\r\n{body}")?;
    stream.conn.send_close_notify();
    stream.flush()
}
