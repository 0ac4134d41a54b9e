//! [`Routes`]: reaches the processes of a cluster through the addresses that the user has given.
//!
//! A cluster advertises the addresses at which its processes reach each other. They may be useless
//! in another container, or behind a published port or a load balancer. A request to an advertised
//! address takes the first of these routes on which a connection opens:
//!
//! 1. The advertised address. If a remote machine advertises a loopback address, the host of that
//!    machine replaces it. A metadata node of another quorum refuses the request there.
//! 2. For a metadata node: one of the given nodes, which forwards the request.
//! 3. For a broker: the given host with the advertised port, if that very process responds there.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use common::{Endpoint, IncarnationId, endpoint::is_loopback};
use http::HeaderValue;
use http_api::BrokerInfo;
use runtime::lock::abort_if_poisoned;

/// The given addresses, and the advertised ones that are known. Without given addresses, all
/// requests go directly to their URL.
#[derive(Debug, Default)]
pub struct Routes(Mutex<Addresses>);

#[derive(Debug, Default)]
struct Addresses {
    given: Vec<Endpoint>,
    advertised: BTreeMap<Endpoint, Process>,
    /// The route of the last successful request to an advertised address.
    working: BTreeMap<Endpoint, Route>,
    /// The quorum of the given nodes, as they last reported it.
    quorum_id: Option<HeaderValue>,
    /// The base URLs of the voters, as the controller last reported them.
    voters: Option<Arc<[String]>>,
}

#[derive(Debug, Clone, Copy)]
enum Process {
    MetadataNode,
    Broker(IncarnationId),
}

/// A way to reach an advertised address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Route {
    Direct(Endpoint),
    /// This metadata node forwards the request.
    Through(Endpoint),
    /// The address is a guess, which holds if this process responds there.
    Guess(Endpoint, IncarnationId),
}

impl Routes {
    /// Sets the base URLs of the metadata nodes that the user has given.
    pub fn set_given(&self, urls: &[String]) {
        let parse =
            |url: &String| Endpoint::parse_url(url).or_else(|| Endpoint::parse_url(&format!("{url}:80")));
        self.lock().given = urls.iter().filter_map(parse).collect();
    }

    /// Replaces the configured metadata nodes, unless `urls` is empty. A server outlives them.
    pub fn set_voters(&self, urls: &[String]) {
        if !urls.is_empty() {
            self.lock().voters = Some(urls.into());
        }
    }

    /// Returns the base URLs of the current metadata nodes.
    pub fn nodes(&self, configured: &[String]) -> Arc<[String]> {
        self.lock().voters.clone().unwrap_or_else(|| configured.into())
    }

    /// Adds the advertised URL of a metadata node.
    pub fn add_node(&self, url: &str) {
        self.add(url, Process::MetadataNode);
    }

    /// Adds the advertised URLs of brokers.
    pub fn add_brokers(&self, brokers: &[BrokerInfo]) {
        for broker in brokers {
            self.add(&broker.url(), Process::Broker(broker.incarnation_id));
        }
    }

    fn add(&self, url: &str, process: Process) {
        let mut addresses = self.lock();
        if !addresses.given.is_empty()
            && let Some(address) = Endpoint::parse_url(url).filter(|address| !addresses.is_given(address))
        {
            addresses.advertised.insert(address, process);
        }
    }

    /// Returns the routes to try, in order. Empty if `target` is not an advertised address.
    pub(crate) fn to(&self, target: &Endpoint) -> Vec<Route> {
        let mut addresses = self.lock();
        let Some(process) = addresses.advertised.get(target).copied() else { return Vec::new() };
        let on_given_host = addresses.given_host().map(|host| Endpoint::new(host, target.port()));
        let on_given_host = on_given_host.filter(|address| !is_same(address, target));
        // A process at this machine's loopback address would belong to another cluster.
        let remote = on_given_host.clone().filter(|it| is_loopback(target.host()) && !is_loopback(it.host()));
        let direct = remote.unwrap_or_else(|| target.clone());
        let mut routes = vec![Route::Direct(direct.clone())];
        match process {
            Process::MetadataNode => {
                // The port of a given node may be mapped to another one, so only it knows its URL.
                routes.retain(|_| !addresses.is_given(&direct));
                // A node that hangs must not be the first one in each attempt.
                addresses.given.rotate_left(1);
                routes.extend(addresses.given.iter().cloned().map(Route::Through));
            }
            Process::Broker(incarnation) => {
                let guess = on_given_host.filter(|address| *address != direct);
                routes.extend(guess.map(|address| Route::Guess(address, incarnation)));
            }
        }
        // It stays first only if this request succeeds, too.
        let working = addresses.working.remove(target);
        routes.sort_by_key(|route| Some(route) != working.as_ref());
        routes
    }

    /// Records the quorum that the node at `address` has reported, if that is a given address.
    pub(crate) fn record_quorum(&self, address: &Endpoint, quorum_id: &HeaderValue) {
        let mut addresses = self.lock();
        if addresses.is_given(address) {
            addresses.quorum_id = Some(quorum_id.clone());
        }
    }

    /// Returns the quorum to which `target` must belong, if it is a metadata node.
    pub(crate) fn quorum_of(&self, target: &Endpoint) -> Option<HeaderValue> {
        let addresses = self.lock();
        let is_node = matches!(addresses.advertised.get(target), Some(Process::MetadataNode));
        addresses.quorum_id.clone().filter(|_| is_node)
    }

    pub(crate) fn confirm(&self, target: Endpoint, route: Route) {
        self.lock().working.insert(target, route);
    }

    fn lock(&self) -> MutexGuard<'_, Addresses> {
        abort_if_poisoned(self.0.lock())
    }
}

impl Addresses {
    fn is_given(&self, address: &Endpoint) -> bool {
        self.given.iter().any(|given| is_same(given, address))
    }

    /// Returns the host of the given addresses, if all have the same.
    fn given_host(&self) -> Option<&str> {
        let host = self.given.first()?.host();
        self.given.iter().all(|given| given.host() == host).then_some(host)
    }
}

/// Compares addresses. `localhost` is equal to each loopback address.
fn is_same(one: &Endpoint, other: &Endpoint) -> bool {
    let is_alias =
        |name: &Endpoint, address: &Endpoint| name.host() == "localhost" && is_loopback(address.host());
    one == other || (one.port() == other.port() && (is_alias(one, other) || is_alias(other, one)))
}

/// Splits an absolute URL into its address and the rest.
pub(crate) fn split_url(url: &str) -> Option<(Endpoint, &str)> {
    let rest = url.strip_prefix("http://")?;
    let (authority, path) = rest.split_at_checked(rest.find('/').unwrap_or(rest.len()))?;
    Some((Endpoint::parse(authority)?, path))
}

#[cfg(test)]
mod tests {
    use uuid::Uuid;

    use super::*;

    const BROKER: Process = Process::Broker(IncarnationId(Uuid::nil()));

    fn routes(given: &[&str], target: &str, process: Process) -> (Routes, Endpoint) {
        let routes = Routes::default();
        routes.set_given(&given.iter().map(|address| format!("http://{address}")).collect::<Vec<_>>());
        routes.add(&format!("http://{target}"), process);
        (routes, Endpoint::parse(target).unwrap())
    }

    fn describe(routes: &[Route]) -> String {
        let describe = |route: &Route| match route {
            Route::Direct(address) => address.to_string(),
            Route::Through(address) => format!("through {address}"),
            Route::Guess(address, _) => format!("maybe {address}"),
        };
        routes.iter().map(describe).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn routes_depend_on_the_given_addresses() {
        let node = Process::MetadataNode;
        for (given, target, process, expected) in [
            (&[][..], "localhost:9092", node, ""),
            (&["127.0.0.1:9091", "127.0.0.1:9092"], "localhost:9092", node, ""),
            (&["dmq:9091"], "localhost:9092", node, "dmq:9092, through dmq:9091"),
            (&["localhost:1"], "metadata-2:9091", node, "metadata-2:9091, through localhost:1"),
            (&["dmq:9091"], "localhost:9091", node, "through dmq:9091"),
            (&["127.0.0.2:1"], "127.0.0.3:1", node, "127.0.0.3:1, through 127.0.0.2:1"),
            (&["proxy"], "metadata-2:9091", node, "metadata-2:9091, through proxy:80"),
            (&["dmq:9091"], "127.0.0.1:8081", BROKER, "dmq:8081"),
            (&["127.0.0.1:9091"], "localhost:8081", BROKER, "localhost:8081"),
            (&["localhost:9091"], "broker-101:8081", BROKER, "broker-101:8081, maybe localhost:8081"),
            (&["a:9091", "b:9091"], "c:8081", BROKER, "c:8081"),
        ] {
            let (routes, target) = routes(given, target, process);
            assert_eq!(describe(&routes.to(&target)), expected, "{given:?}");
        }
    }

    #[test]
    fn a_route_is_first_as_long_as_it_works() {
        let (routes, target) = routes(&["a:1", "b:1"], "c:1", Process::MetadataNode);
        assert_eq!(describe(&routes.to(&target)), "c:1, through b:1, through a:1");
        routes.confirm(target.clone(), Route::Through(Endpoint::new("b", 1)));
        assert_eq!(describe(&routes.to(&target)), "through b:1, c:1, through a:1");
        assert_eq!(describe(&routes.to(&target)), "c:1, through b:1, through a:1");
    }
}
