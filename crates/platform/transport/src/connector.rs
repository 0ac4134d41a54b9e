//! Opens the TCP connections of this process.
//!
//! A name server can be slower than any timeout for connecting. A lookup therefore outlives the
//! attempt that has started it, and the last addresses of a name stay in use while lookups are slow
//! or fail.

use std::{
    collections::BTreeMap,
    io,
    net::{IpAddr, SocketAddr, ToSocketAddrs as _},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use socket2::{SockRef, TcpKeepalive};
use tokio::{net::TcpStream, sync::watch, time::timeout};

use crate::simulation;

/// How long a client keeps an unused connection. This is shorter than the limit of the servers, so
/// that no request meets a connection that is being closed, and than that of stateful firewalls.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(20);

/// Keeps the state of a firewall alive, and ends a connection to a lost host after 30 s.
const KEEPALIVE: TcpKeepalive = TcpKeepalive::new()
    .with_time(Duration::from_secs(15))
    .with_interval(Duration::from_secs(5))
    .with_retries(3);

/// How long a lookup may delay a connection to a name whose last addresses are known.
const LOOKUP_PATIENCE: Duration = Duration::from_millis(100);

/// A lookup that takes longer is logged.
const SLOW_LOOKUP: Duration = Duration::from_secs(1);

/// More names than this make the process forget all of them.
const NAMES_MAX: usize = 4_096;

static NAMES: Mutex<BTreeMap<String, Arc<HostName>>> = Mutex::new(BTreeMap::new());

type Lookup = watch::Receiver<Option<Result<Vec<IpAddr>, String>>>;

/// The lookups of one name. At most one is in progress.
#[derive(Debug, Default)]
struct HostName(Mutex<LookupState>);

#[derive(Debug, Default)]
struct LookupState {
    /// The result of the last successful lookup.
    addresses: Vec<IpAddr>,
    latest: Option<(Instant, Lookup)>,
    is_troubled: bool,
}

/// Opens a TCP connection with `TCP_NODELAY` and keepalives.
pub(crate) async fn open(host: &str, port: u16) -> io::Result<TcpStream> {
    let addresses = match host.parse::<IpAddr>() {
        Ok(address) => vec![address],
        Err(_) => HostName::of(host).resolve(host, look_up).await?,
    };
    let addresses: Vec<_> = addresses.into_iter().map(|address| SocketAddr::new(address, port)).collect();
    // The zone of a link-local address is not part of an `IpAddr`.
    let socket = if host.contains('%') {
        TcpStream::connect((host, port)).await
    } else {
        TcpStream::connect(&*addresses).await
    }?;
    socket.set_nodelay(true)?;
    SockRef::from(&socket).set_tcp_keepalive(&KEEPALIVE)?;
    Ok(socket)
}

/// Runs `connecting`, which connects to `host`, for at most `limit`. The first lookup of the name
/// does not count towards the limit.
///
/// # Errors
/// Returns the error of the lookup or of `connecting`, or [`io::ErrorKind::TimedOut`].
pub async fn connect_within<T>(
    host: &str,
    limit: Duration,
    connecting: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    if !simulation::is_active() && host.parse::<IpAddr>().is_err() {
        let name = HostName::of(host);
        if name.lock().addresses.is_empty() {
            name.resolve(host, look_up).await?;
        }
    }
    timeout(limit, connecting).await.unwrap_or_else(|_| {
        Err(io::Error::new(io::ErrorKind::TimedOut, format!("timed out after {} ms", limit.as_millis())))
    })
}

fn look_up(host: &str) -> io::Result<Vec<IpAddr>> {
    Ok((host, 0).to_socket_addrs()?.map(|address| address.ip()).collect())
}

impl HostName {
    fn of(host: &str) -> Arc<Self> {
        let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
        if names.len() > NAMES_MAX {
            names.clear();
        }
        Arc::clone(names.entry(host.to_owned()).or_default())
    }

    async fn resolve(
        self: &Arc<Self>,
        host: &str,
        look_up: impl FnOnce(&str) -> io::Result<Vec<IpAddr>> + Send + 'static,
    ) -> io::Result<Vec<IpAddr>> {
        let (started, mut lookup) = self.join_lookup(host, look_up);
        let result = async { lookup.wait_for(Option::is_some).await.ok()?.clone() };
        let known = self.lock().addresses.clone();
        if known.is_empty() {
            let result = result.await.unwrap_or_else(|| Err("the process is ending".to_owned()));
            return result.map_err(|error| io::Error::other(format!("cannot resolve {host}: {error}")));
        }
        let result = timeout(LOOKUP_PATIENCE.saturating_sub(started.elapsed()), result).await;
        Ok(result.ok().flatten().and_then(Result::ok).unwrap_or(known))
    }

    /// Returns the lookup that is in progress, or starts one.
    fn join_lookup(
        self: &Arc<Self>,
        host: &str,
        look_up: impl FnOnce(&str) -> io::Result<Vec<IpAddr>> + Send + 'static,
    ) -> (Instant, Lookup) {
        let mut state = self.lock();
        let is_running = |(_, it): &&(_, Lookup)| it.has_changed().is_ok() && it.borrow().is_none();
        if let Some(running) = state.latest.as_ref().filter(is_running) {
            return running.clone();
        }
        let (sender, lookup) = watch::channel(None);
        let started = Instant::now();
        state.latest = Some((started, lookup.clone()));
        let (this, host) = (Arc::clone(self), host.to_owned());
        tokio::task::spawn_blocking(move || {
            let result = look_up(&host).map_err(|error| error.to_string());
            this.complete(&host, &result, started.elapsed());
            sender.send_replace(Some(result));
        });
        (started, lookup)
    }

    fn complete(&self, host: &str, result: &Result<Vec<IpAddr>, String>, elapsed: Duration) {
        let mut state = self.lock();
        let trouble = match result {
            Ok(addresses) => {
                state.addresses.clone_from(addresses);
                (elapsed >= SLOW_LOOKUP).then(|| format!("took {} ms", elapsed.as_millis()))
            }
            // Without earlier addresses, the callers report the error.
            Err(error) => (!state.addresses.is_empty()).then(|| format!("failed: {error}")),
        };
        if !std::mem::replace(&mut state.is_troubled, trouble.is_some())
            && let Some(trouble) = trouble
        {
            tracing::warn!(
                event = "name.lookup_troubled",
                "the lookup of {host} {trouble}; connections use its last addresses"
            );
        }
    }

    fn lock(&self) -> MutexGuard<'_, LookupState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    fn addresses(last: u8) -> Vec<IpAddr> {
        vec![IpAddr::from([10, 0, 0, last])]
    }

    #[tokio::test]
    async fn the_last_addresses_stay_in_use_while_lookups_fail_or_hang() {
        let name = Arc::<HostName>::default();
        let fail = |_: &str| Err(io::Error::other("no server"));
        assert_eq!(name.resolve("a", fail).await.unwrap_err().to_string(), "cannot resolve a: no server");
        let (respond, response) = mpsc::channel();
        let abandoned = name.resolve("a", move |_| Ok(response.recv().unwrap()));
        assert!(timeout(Duration::ZERO, abandoned).await.is_err());
        let (_, mut lookup) = name.join_lookup("a", |_| panic!("a lookup is in progress"));
        respond.send(addresses(1)).unwrap();
        lookup.wait_for(Option::is_some).await.unwrap();
        assert_eq!(name.resolve("a", fail).await.unwrap(), addresses(1));
        let (respond, response) = mpsc::channel();
        assert_eq!(name.resolve("a", move |_| Ok(response.recv().unwrap())).await.unwrap(), addresses(1));
        drop(respond.send(addresses(2)));
        while name.resolve("a", |_| Ok(addresses(2))).await.unwrap() != addresses(2) {}
    }

    #[tokio::test]
    async fn connections_have_keepalives() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let socket = open("localhost", listener.local_addr().unwrap().port()).await.unwrap();
        assert!(SockRef::from(&socket).keepalive().unwrap());
    }
}
