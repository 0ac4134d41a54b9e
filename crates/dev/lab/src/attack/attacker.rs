//! [`Attacker`]: sends encoded requests, and discards the responses without parsing them.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
};

use kafka_client::Address;
use kafka_wire::{
    decode_response,
    messages::{SaslAuthenticateRequest, SaslHandshakeRequest},
};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader, copy_buf, sink},
    net::TcpSocket,
};
use transport::{PasswordLogin, Stream, Tls};

use super::{Abandonment, Admission, Port, WorstRequest, kafka::encode};

/// The address of plain connections. Limits for an address would otherwise also apply to the other
/// clients on this machine.
const SOURCE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

/// The maximum size of a response during a login.
const LOGIN_BYTES_MAX: u32 = 64 << 10;

/// A client of a cluster on this machine.
pub struct Attacker {
    /// `None` for plain connections, which need less CPU time.
    pub tls: Option<Arc<Tls>>,
    /// A user with an API token as its password.
    pub login: Option<PasswordLogin>,
}

/// A discarded response.
#[derive(Debug, Clone, Copy)]
pub struct Reply {
    /// The HTTP status; `None` for Kafka.
    pub status: Option<u16>,
    /// The size of the response.
    pub bytes: usize,
}

impl Attacker {
    /// Sends a request and waits for the response. `connection` keeps a Kafka connection for the
    /// next call.
    ///
    /// # Errors
    /// Returns an error if the server closes the connection without a response.
    pub async fn send(
        &self,
        address: &Address,
        connection: &mut Option<Stream>,
        request: &WorstRequest,
    ) -> io::Result<Reply> {
        if request.port != Port::Kafka {
            return self.send_http(address, request).await;
        }
        let mut stream = match connection.take() {
            Some(stream) => stream,
            None => self.connect(address, Port::Kafka).await?,
        };
        write(&mut stream, &request.body).await?;
        let length = u64::from(stream.read_u32().await?);
        if discard(&mut stream, length).await? < length {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        *connection = (request.admission == Admission::Admitted).then_some(stream);
        Ok(Reply { status: None, bytes: length as usize })
    }

    async fn send_http(&self, address: &Address, request: &WorstRequest) -> io::Result<Reply> {
        let mut stream = self.connect(address, request.port).await?;
        write(&mut stream, self.head(request, "close").as_bytes()).await?;
        // The server may respond and close the connection before it has read the body.
        let _ = write(&mut stream, &request.body).await;
        let mut start = [0; "HTTP/1.1 200".len()];
        stream.read_exact(&mut start).await?;
        let status = String::from_utf8_lossy(&start).rsplit(' ').next().and_then(|it| it.parse().ok());
        // An unread body resets the connection after the response.
        let bytes = if request.is_endless { 0 } else { discard(&mut stream, u64::MAX).await.unwrap_or(0) };
        Ok(Reply { status, bytes: bytes as usize })
    }

    /// Abandons a request. It occupies the server until the connection is dropped. Does not return
    /// while the server does not read.
    ///
    /// # Errors
    /// Returns an error if the server closes the connection.
    pub async fn abandon(
        &self,
        stream: &mut Stream,
        request: &WorstRequest,
        how: Abandonment,
    ) -> io::Result<()> {
        if request.port != Port::Kafka {
            write(stream, self.head(request, "keep-alive").as_bytes()).await?;
        }
        let length = request.body.len().saturating_sub(usize::from(how == Abandonment::Unfinished));
        write(stream, &request.body.slice(..length)).await
    }

    fn head(&self, request: &WorstRequest, connection: &str) -> String {
        let login = self.login.as_ref().map(|login| format!("authorization: Bearer {}\r\n", login.password));
        format!(
            "{}\r\nhost: localhost\r\nconnection: {connection}\r\n{}content-type: application/json\r\n\
             content-length: {}\r\n\r\n",
            request.line,
            login.unwrap_or_default(),
            request.body.len()
        )
    }

    /// Opens a connection. At a Kafka port, it also logs in.
    ///
    /// # Errors
    /// Returns an error if the server refuses the connection or the login.
    pub async fn connect(&self, address: &Address, port: Port) -> io::Result<Stream> {
        let mut stream = match &self.tls {
            Some(tls) => Box::pin(tls.connect(&address.host, address.port)).await?,
            None => {
                let socket = TcpSocket::new_v4()?;
                // Only Linux has this address by default.
                let _ = socket.bind(SocketAddr::from((SOURCE, 0)));
                let socket = socket.connect(SocketAddr::from((Ipv4Addr::LOCALHOST, address.port))).await?;
                socket.set_nodelay(true)?;
                Stream::Plain(socket)
            }
        };
        if let Some(PasswordLogin { user, password }) = self.login.as_ref().filter(|_| port == Port::Kafka) {
            call(&mut stream, &SaslHandshakeRequest { mechanism: "PLAIN".to_owned() }).await?;
            let auth_bytes = format!("\0{user}\0{password}").into();
            let code = call(&mut stream, &SaslAuthenticateRequest { auth_bytes }).await?.error_code;
            if !code.is_none() {
                return Err(io::Error::other(format!("the login of {user} failed: {code}")));
            }
        }
        Ok(stream)
    }
}

async fn write(stream: &mut Stream, bytes: &[u8]) -> io::Result<()> {
    stream.write_all(bytes).await?;
    stream.flush().await
}

/// Reads up to `length` bytes, and returns their number.
async fn discard(stream: &mut Stream, length: u64) -> io::Result<u64> {
    copy_buf(&mut BufReader::with_capacity(64 << 10, stream.take(length)), &mut sink()).await
}

/// Sends a request of a login.
async fn call<R: kafka_wire::Request>(stream: &mut Stream, request: &R) -> io::Result<R::Response> {
    write(stream, &encode(1, request).map_err(|error| io::Error::other(error.to_string()))?).await?;
    let mut response = vec![0; stream.read_u32().await?.min(LOGIN_BYTES_MAX) as usize];
    stream.read_exact(&mut response).await?;
    Ok(decode_response::<R>(&response.into(), 1).map_err(io::Error::other)?.1)
}
