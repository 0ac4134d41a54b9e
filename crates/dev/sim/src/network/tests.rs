//! The behavior that processes rely on.

use std::{
    io,
    net::{Ipv4Addr, SocketAddrV4},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};

use fastrand::Rng;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use transport::{
    Stream,
    simulation::{Connecting, SimulatedListener},
};

use super::Network;

const CLIENT: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);
const SERVER: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 2);
const PORT: u16 = 80;

fn context() -> Context<'static> {
    Context::from_waker(Waker::noop())
}

fn network() -> (Arc<Network>, Box<dyn SimulatedListener>) {
    let network = Arc::new(Network::new(1..=5, Rng::with_seed(1)));
    let listener = network.listen(SocketAddrV4::new(SERVER, PORT)).unwrap();
    (network, listener)
}

fn connect(network: &Arc<Network>) -> Connecting {
    network.connect(CLIENT, &SERVER.to_string(), PORT)
}

fn run(network: &Network, milliseconds: std::ops::Range<u64>) {
    milliseconds.for_each(|now_ms| network.step(now_ms));
}

/// Opens a connection within 20 ms. Returns the ends of the client and of the server.
fn connected(network: &Arc<Network>, listener: &dyn SimulatedListener) -> (Stream, Stream) {
    let mut connecting = connect(network);
    assert!(connecting.as_mut().poll(&mut context()).is_pending());
    run(network, 0..20);
    let Poll::Ready(Ok(client)) = connecting.as_mut().poll(&mut context()) else {
        panic!("the connection is not open");
    };
    let Poll::Ready((server, _)) = listener.poll_accept(&mut context()) else {
        panic!("the listener has no connection");
    };
    (Stream::Simulated(client), Stream::Simulated(server))
}

fn write(stream: &mut Stream, bytes: &[u8]) {
    let written = Pin::new(stream).poll_write(&mut context(), bytes);
    assert!(matches!(written, Poll::Ready(Ok(length)) if length == bytes.len()), "{written:?}");
}

/// Reads the available bytes. `None` if the stream has neither bytes nor an end.
fn read(stream: &mut Stream) -> Option<io::Result<Vec<u8>>> {
    let mut bytes = [0; 64];
    let mut buffer = ReadBuf::new(&mut bytes);
    match Pin::new(stream).poll_read(&mut context(), &mut buffer) {
        Poll::Ready(Ok(())) => Some(Ok(buffer.filled().to_vec())),
        Poll::Ready(Err(error)) => Some(Err(error)),
        Poll::Pending => None,
    }
}

#[test]
fn data_arrives_in_order_and_then_the_end() {
    let (network, listener) = network();
    let (mut client, mut server) = connected(&network, listener.as_ref());
    for byte in 0..50 {
        write(&mut client, &[byte]);
    }
    drop(client);
    assert!(read(&mut server).is_none(), "data needs at least one step");
    run(&network, 20..40);
    assert_eq!(read(&mut server).unwrap().unwrap(), (0..50).collect::<Vec<u8>>());
    assert_eq!(read(&mut server).unwrap().unwrap(), b"");
}

#[test]
fn a_partition_holds_data_in_one_direction() {
    let (network, listener) = network();
    let (mut client, mut server) = connected(&network, listener.as_ref());
    network.block(CLIENT, SERVER, 100);
    write(&mut client, b"held");
    write(&mut server, b"sent");
    run(&network, 20..100);
    assert!(read(&mut server).is_none());
    assert_eq!(read(&mut client).unwrap().unwrap(), b"sent");
    run(&network, 100..101);
    assert_eq!(read(&mut server).unwrap().unwrap(), b"held");
}

#[test]
fn a_closed_port_refuses_connections() {
    let (network, listener) = network();
    drop(listener);
    let mut connecting = connect(&network);
    run(&network, 0..20);
    let refused = connecting.as_mut().poll(&mut context());
    assert!(
        matches!(&refused, Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused),
        "{refused:?}"
    );
}

#[test]
fn a_power_failure_is_silent_until_the_host_returns() {
    let (network, listener) = network();
    let (mut client, server) = connected(&network, listener.as_ref());
    network.power_off(SERVER);
    drop((server, listener));
    write(&mut client, b"lost");
    run(&network, 20..1000);
    assert!(read(&mut client).is_none());
    network.power_on(SERVER);
    run(&network, 1000..1020);
    assert_eq!(read(&mut client).unwrap().unwrap_err().kind(), io::ErrorKind::ConnectionReset);
}

#[test]
fn keepalive_detects_a_silent_host() {
    let (network, listener) = network();
    let (mut client, _server) = connected(&network, listener.as_ref());
    client.set_keepalive(Duration::from_millis(70), Duration::from_millis(10), 3).unwrap();
    network.power_off(SERVER);
    run(&network, 20..100);
    assert!(read(&mut client).is_none());
    run(&network, 100..130);
    assert_eq!(read(&mut client).unwrap().unwrap_err().kind(), io::ErrorKind::TimedOut);
}

#[test]
fn a_sender_waits_for_a_slow_reader() {
    let (network, listener) = network();
    let (mut client, mut server) = connected(&network, listener.as_ref());
    let block = vec![7; 64 * 1024];
    let mut sent = 0;
    while let Poll::Ready(written) = Pin::new(&mut client).poll_write(&mut context(), &block) {
        sent += written.unwrap();
    }
    run(&network, 20..40);
    assert!(Pin::new(&mut client).poll_write(&mut context(), &block).is_pending());
    let mut received = 0;
    while let Some(bytes) = read(&mut server) {
        received += bytes.unwrap().len();
    }
    assert_eq!(received, sent);
    write(&mut client, b"more");
}
