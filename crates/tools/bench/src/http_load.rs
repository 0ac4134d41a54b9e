//! A closed-loop HTTP/1.1 load generator that is kept lightweight because it shares two cores with
//! the measured cluster. It builds each request once, keeps its connections open, and reads only
//! the status and the length of responses.

use std::{
    io,
    net::SocketAddr,
    time::{Duration, Instant},
};

use futures_util::FutureExt as _;
use hdrhistogram::Histogram;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    task::JoinSet,
};
use transport::Stream;

use super::measurement::latency_histogram;

const RESPONSE_BYTES_MAX: usize = 64 << 20;

/// The result of a run.
#[derive(Debug)]
pub struct LoadResult {
    /// Latencies of the expected responses, in microseconds.
    pub latencies_us: Histogram<u64>,
    /// Number of responses with an unexpected status.
    pub refused: u64,
    /// One of the unexpected responses.
    pub example: Option<String>,
    /// Time from the first request to the last response.
    pub elapsed: Duration,
}

impl LoadResult {
    fn new() -> Self {
        Self { latencies_us: latency_histogram(), refused: 0, example: None, elapsed: Duration::ZERO }
    }

    /// Expected responses per second.
    pub fn rate(&self) -> f64 {
        self.latencies_us.len() as f64 / self.elapsed.as_secs_f64().max(1e-9)
    }

    fn merge(&mut self, other: Self) {
        self.latencies_us.add(&other.latencies_us).expect("all histograms have the same bounds");
        self.refused += other.refused;
        self.example = self.example.take().or(other.example);
    }
}

/// When a run ends.
#[derive(Debug, Clone, Copy)]
pub enum LoadLimit {
    /// After this time.
    Duration(Duration),
    /// After this number of requests from each client.
    Requests(u64),
}

/// Sends requests over `clients` connections to `address`.
///
/// `request(client, n, bytes)` writes the n-th request of a client. `expected` is the status of a
/// successful response.
pub async fn run<F>(
    address: SocketAddr,
    clients: usize,
    limit: LoadLimit,
    expected: u16,
    request: F,
) -> io::Result<LoadResult>
where
    F: Fn(usize, u64, &mut Vec<u8>) + Clone + Send + 'static,
{
    let started = Instant::now();
    let mut tasks = JoinSet::new();
    for client in 0..clients {
        let mut connection = Connection::open(address).await?;
        let request = request.clone();
        tasks.spawn(async move { connection.run_client(client, limit, expected, request).await }.boxed());
    }
    let mut total = LoadResult::new();
    while let Some(joined) = tasks.join_next().await {
        total.merge(joined.map_err(io::Error::other)??);
    }
    total.elapsed = started.elapsed();
    Ok(total)
}

/// A persistent connection.
pub struct Connection {
    stream: Stream,
    buffer: Vec<u8>,
}

/// The status and body of a response.
pub struct Response<'a> {
    pub status: u16,
    pub body: &'a [u8],
}

impl Connection {
    pub async fn open(address: SocketAddr) -> io::Result<Self> {
        let stream = transport::connect(&address.ip().to_string(), address.port()).await?;
        Ok(Self { stream, buffer: Vec::with_capacity(16 << 10) })
    }

    async fn run_client<F>(
        &mut self,
        client: usize,
        limit: LoadLimit,
        expected: u16,
        request: F,
    ) -> io::Result<LoadResult>
    where
        F: Fn(usize, u64, &mut Vec<u8>),
    {
        let mut result = LoadResult::new();
        let mut bytes = Vec::with_capacity(1 << 10);
        let begun = Instant::now();
        let mut sent = 0;
        loop {
            match limit {
                LoadLimit::Duration(duration) if begun.elapsed() >= duration => break,
                LoadLimit::Requests(count) if sent >= count => break,
                _ => {}
            }
            bytes.clear();
            request(client, sent, &mut bytes);
            sent += 1;
            let request_begun = Instant::now();
            let response = self.send(&bytes).await?;
            let latency_us = request_begun.elapsed().as_micros() as u64;
            if response.status == expected {
                result.latencies_us.saturating_record(latency_us.max(1));
            } else {
                result.refused += 1;
                result.example.get_or_insert_with(|| {
                    let body = response.body.get(..300).unwrap_or(response.body);
                    format!("HTTP status {}: {}", response.status, String::from_utf8_lossy(body))
                });
            }
        }
        Ok(result)
    }

    /// Sends a request and waits for the response.
    pub async fn send(&mut self, request: &[u8]) -> io::Result<Response<'_>> {
        self.stream.write_all(request).await?;
        self.stream.flush().await?;
        self.buffer.clear();
        loop {
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return Err(io::Error::new(
                    io::ErrorKind::UnexpectedEof,
                    "the connection was closed before the end of a response",
                ));
            }
            if let Some(head) = Head::parse(&self.buffer)? {
                let end = head.length + head.body_length;
                while self.buffer.len() < end {
                    if self.stream.read_buf(&mut self.buffer).await? == 0 {
                        return Err(io::ErrorKind::UnexpectedEof.into());
                    }
                }
                let body = self.buffer.get(head.length..end).unwrap_or_default();
                return Ok(Response { status: head.status, body });
            }
        }
    }
}

/// The parsed head of a response.
#[derive(Debug, PartialEq, Eq)]
struct Head {
    status: u16,
    /// Number of bytes before the body.
    length: usize,
    body_length: usize,
}

impl Head {
    /// Returns `None` until the head is complete.
    fn parse(bytes: &[u8]) -> io::Result<Option<Self>> {
        let Some(end) = bytes.windows(4).position(|window| window == b"\r\n\r\n") else { return Ok(None) };
        let malformed = |what: &str| io::Error::new(io::ErrorKind::InvalidData, what.to_owned());
        let head = std::str::from_utf8(bytes.get(..end).unwrap_or_default())
            .map_err(|_| malformed("the head of a response is not UTF-8"))?;
        let mut lines = head.split("\r\n");
        let status = lines
            .next()
            .and_then(|line| line.split(' ').nth(1))
            .and_then(|status| status.parse().ok())
            .ok_or_else(|| malformed("a response has no status"))?;
        let mut body_length = 0;
        for line in lines {
            let Some((name, value)) = line.split_once(':') else { continue };
            if name.eq_ignore_ascii_case("content-length") {
                body_length = value
                    .trim()
                    .parse()
                    .map_err(|_| malformed("a response has an invalid content-length"))?;
            } else if name.eq_ignore_ascii_case("transfer-encoding") {
                return Err(malformed("a response is chunked, which this generator does not support"));
            }
        }
        if body_length > RESPONSE_BYTES_MAX {
            return Err(malformed("a response is larger than 64 MiB"));
        }
        Ok(Some(Self { status, length: end + 4, body_length }))
    }
}

/// Returns the address of a base URL.
pub async fn resolve(url: &str) -> io::Result<SocketAddr> {
    let authority = url.trim_start_matches("http://");
    let found = tokio::net::lookup_host(authority).await;
    let mut addresses = found
        .map_err(|error| io::Error::new(error.kind(), format!("cannot resolve {authority}: {error}")))?;
    addresses.next().ok_or_else(|| io::Error::other(format!("{authority} has no address")))
}

/// Appends a request with a JSON body to `bytes`.
pub fn write_request(bytes: &mut Vec<u8>, method: &str, path: &str, body: &str) {
    use std::io::Write;
    write!(
        bytes,
        "{method} {path} HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
    .expect("writing to a vector cannot fail");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_head_is_parsed_once_it_is_complete() {
        assert_eq!(Head::parse(b"HTTP/1.1 201 Created\r\nContent-Len").unwrap(), None);
        let bytes = b"HTTP/1.1 201 Created\r\nContent-Length: 3\r\nx: y\r\n\r\nabc";
        assert_eq!(
            Head::parse(bytes).unwrap(),
            Some(Head { status: 201, length: bytes.len() - 3, body_length: 3 })
        );
    }

    #[test]
    fn unsupported_responses_are_errors() {
        assert!(Head::parse(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").is_err());
        assert!(Head::parse(b"HTTP/1.1 200 OK\r\ncontent-length: 99999999999\r\n\r\n").is_err());
        assert!(Head::parse(b"nonsense\r\n\r\n").is_err());
    }
}
