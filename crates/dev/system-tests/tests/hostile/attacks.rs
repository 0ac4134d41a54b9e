//! Connections and requests of hostile clients.

use std::{net::SocketAddr, pin::pin, time::Duration};

use futures_util::{FutureExt as _, StreamExt as _, future::FusedFuture as _, stream};
use kafka_wire::registry;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpSocket, TcpStream},
    time::timeout,
};

/// How long to wait for a response to a malformed request.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(200);

/// Number of concurrent connections with malformed requests.
const CONCURRENT_CONNECTIONS: usize = 32;

/// Size of the request that a slow client announces but never completes.
const ANNOUNCED_BYTES: i32 = 1 << 20;

/// Minimum number of writes of a slow client, and the pause between them.
const TRICKLES: usize = 20;
const TRICKLE_PAUSE: Duration = Duration::from_millis(50);

pub(crate) struct Attacks {
    target: SocketAddr,
}

/// Connections that stay open.
pub(crate) struct OpenConnections(Vec<TcpStream>);

impl Attacks {
    pub(crate) fn new(target: SocketAddr) -> Self {
        Self { target }
    }

    /// Sends malformed requests, each on its own connection, and reads any response.
    pub(crate) async fn send_malformed(&self, seed: u64) {
        let mut random = fastrand::Rng::with_seed(seed);
        let requests = malformed_requests(&mut random);
        stream::iter(requests)
            .for_each_concurrent(CONCURRENT_CONNECTIONS, async |request| {
                let mut stream = self.connect(1).await;
                // The broker may close the connection early.
                let _ = stream.write_all(&request).await;
                let mut response = [0; 4096];
                let _ = timeout(RESPONSE_TIMEOUT, stream.read(&mut response)).await;
            })
            .await;
    }

    /// Opens idle connections. They use several addresses, because the number per address is
    /// limited.
    pub(crate) async fn open_idle(&self, count: usize) -> OpenConnections {
        let streams = stream::iter(0..count).map(|index| self.connect(index));
        OpenConnections(streams.buffer_unordered(CONCURRENT_CONNECTIONS).collect().await)
    }

    /// Opens connections that send the start of a request and then wait.
    pub(crate) async fn open_slow(&self, count: usize) -> OpenConnections {
        let OpenConnections(mut streams) = self.open_idle(count).await;
        for stream in &mut streams {
            stream.write_all(&ANNOUNCED_BYTES.to_be_bytes()).await.unwrap();
            stream.write_all(&header(0, 9)).await.unwrap();
        }
        OpenConnections(streams)
    }

    async fn connect(&self, index: usize) -> TcpStream {
        let socket = TcpSocket::new_v4().unwrap();
        let last = u8::try_from(2 + index % 8).unwrap();
        socket.bind(SocketAddr::from(([127, 0, 0, last], 0))).unwrap();
        socket.connect(self.target).await.expect("the broker accepts connections")
    }
}

impl OpenConnections {
    /// Number of connections that the broker has not closed.
    pub(crate) fn count_open(&self) -> usize {
        let is_open = |stream: &TcpStream| {
            stream.try_read(&mut [0]).is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
        };
        self.0.iter().filter(|stream| is_open(stream)).count()
    }

    /// Sends a few bytes on each connection repeatedly, at least until `work` has ended. The broker
    /// would close a connection that stalls, however long `work` takes.
    pub(crate) async fn trickle_during(&self, work: impl Future<Output = ()>) {
        let mut work = pin!(work.fuse());
        let mut pause = tokio::time::interval(TRICKLE_PAUSE);
        let mut trickles = 0;
        while trickles < TRICKLES || !work.is_terminated() {
            tokio::select! {
                () = &mut work => continue,
                _ = pause.tick() => trickles += 1,
            }
            for stream in &self.0 {
                // `count_open` finds the connections that the broker has closed.
                let _ = stream.try_write(&[0; 8]);
            }
        }
    }
}

/// A request header: API key, version, correlation id and a null client id.
fn header(key: i16, version: i16) -> Vec<u8> {
    [&key.to_be_bytes()[..], &version.to_be_bytes(), &1_i32.to_be_bytes(), &[0xff, 0xff]].concat()
}

fn framed(body: &[u8]) -> Vec<u8> {
    [&i32::try_from(body.len()).unwrap().to_be_bytes()[..], body].concat()
}

fn malformed_requests(random: &mut fastrand::Rng) -> Vec<Vec<u8>> {
    let mut requests = Vec::new();
    let mut bytes = |length: usize| -> Vec<u8> { (0..length).map(|_| random.u8(..)).collect() };
    // Random bytes, other protocols, and invalid sizes without the announced data.
    requests.extend([1, 3, 4, 7, 100, 4096, 100_000].map(&mut bytes));
    requests.push(b"GET / HTTP/1.1\r\nhost: broker\r\n\r\n".to_vec());
    requests.push([&[0x16, 3, 1, 2, 0, 1, 0, 1, 0xfc, 3, 3][..], &bytes(500)].concat());
    for size in [i32::MAX, i32::MIN, -1, 0, 1, 7, 100 << 20] {
        requests.push([&size.to_be_bytes()[..], &bytes(64)].concat());
    }
    // Every API with its first, last and unsupported versions, with random and empty bodies and
    // with extreme counts.
    for served in registry::all() {
        let key = served.key as i16;
        for version in [*served.accepted.start(), *served.accepted.end(), served.accepted.end() + 1, -1] {
            let head = header(key, version);
            let many = [0xff, 0xff, 0xff, 0xff, 0x07];
            let bodies = [
                Vec::new(),
                bytes(200),
                vec![0xff; 64],
                vec![0x7f; 64],
                // No tags, then the largest count of a compact array and of an old one.
                [&[0][..], &many, &many, &many].concat(),
                [&[0, 0, 0][..], &i32::MAX.to_be_bytes(), &i32::MAX.to_be_bytes()].concat(),
            ];
            requests.extend(bodies.iter().map(|body| framed(&[&head[..], body].concat())));
            // An incomplete request.
            let mut incomplete = framed(&[&head[..], &bytes(100)].concat());
            incomplete.truncate(40);
            requests.push(incomplete);
        }
    }
    requests
}
