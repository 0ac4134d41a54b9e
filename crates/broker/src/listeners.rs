//! The Kafka listeners of a broker, from `services.json` and the options.

use common::{Listener, ListenerName, SecurityProtocol, limits::LISTENERS_MAX};
use settings::services_json::{BrokerEntry, ListenerEntry, SecurityMode};
use thiserror::Error;

use crate::options::{Options, is_any_address};

/// The reason why the listener options are invalid.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidListeners {
    /// `--advertised-listeners` contains a listener that the broker does not have.
    #[error("`--advertised-listeners` contains {0}, but the broker has no listener with this name")]
    Unknown(ListenerName),
    /// `--advertised-listeners` contains an address such as `0.0.0.0`.
    #[error("`--advertised-listeners` contains {0}, but clients cannot connect to it; use a host name")]
    AnyAddress(Listener),
    /// Two listeners have the same name.
    #[error("`--listeners` contains {0} more than once; give each listener a unique name")]
    Duplicate(ListenerName),
    /// There are more listeners than a registration can contain.
    #[error("`--listeners` contains {0} listeners; the maximum is {LISTENERS_MAX}")]
    TooMany(usize),
    /// Two listeners have the same port, and their hosts overlap.
    #[error("listeners {0} and {1} both listen on port {2}; give each listener its own port")]
    SamePort(ListenerName, ListenerName, u16),
    /// A TLS field of the listener does not fit its position or protocol.
    #[error("listener {0} has `{1}`, but {2}")]
    Tls(ListenerName, &'static str, &'static str),
    /// The protocol needs certificates, but the cluster has none.
    #[error("listener {name} has the protocol {protocol}, but `security.mode` in services.json is `off`")]
    Protocol { name: ListenerName, protocol: SecurityProtocol },
}

/// Returns the Kafka listeners of `broker`. They use the REST API's host as it stands after all
/// options are applied.
pub(crate) fn kafka_listeners(
    broker: &BrokerEntry,
    options: &Options,
    listen_host: &str,
    advertised_host: &str,
    mode: SecurityMode,
) -> Result<Vec<ListenerEntry>, InvalidListeners> {
    let configured = configured(broker, listen_host, advertised_host);
    let mut listeners = match options.listeners.is_empty() {
        true => configured,
        false => replaced(options, &configured, advertised_host),
    };
    if let Some(port) = options.kafka_port {
        match listeners.first_mut() {
            Some(first) => (first.port, first.advertised_port) = (port, advertised_port(first, port)),
            None => listeners.push(ListenerEntry::plaintext(listen_host, port, advertised_host)),
        }
    }
    if let (Some(port), Some(first)) = (options.advertised_kafka_port, listeners.first_mut()) {
        first.advertised_port = port;
    }
    for advertised in &options.advertised_listeners {
        let listener = listeners.iter_mut().find(|listener| listener.name == advertised.name);
        let listener = listener.ok_or_else(|| InvalidListeners::Unknown(advertised.name.clone()))?;
        if is_any_address(&advertised.host) {
            return Err(InvalidListeners::AnyAddress(advertised.clone()));
        }
        listener.advertised_host.clone_from(&advertised.host);
        listener.advertised_port = advertised.port;
    }
    check(&listeners, mode)?;
    Ok(listeners)
}

/// Returns the listeners in `services.json`. If an option changes the host of the REST API, the
/// listeners with the same host change, too.
fn configured(broker: &BrokerEntry, listen_host: &str, advertised_host: &str) -> Vec<ListenerEntry> {
    let mut listeners = broker.kafka_listeners();
    for listener in &mut listeners {
        if listener.host == broker.host {
            listen_host.clone_into(&mut listener.host);
        }
        if listener.advertised_host == broker.advertised_host() {
            advertised_host.clone_into(&mut listener.advertised_host);
        }
    }
    listeners
}

/// Returns the port to advertise when a configured listener is overridden to listen on `port`. If
/// the configured advertised port differs from the configured listening port, it belongs to a proxy
/// and remains valid.
fn advertised_port(configured: &ListenerEntry, port: u16) -> u16 {
    if configured.advertised_port == configured.port { port } else { configured.advertised_port }
}

/// Returns the listeners in `--listeners`. Each inherits its advertised address and protocol from
/// the configured listener of the same name.
fn replaced(options: &Options, configured: &[ListenerEntry], advertised_host: &str) -> Vec<ListenerEntry> {
    let replace = |listener: &Listener| {
        let known = configured.iter().find(|known| known.name == listener.name);
        ListenerEntry {
            name: listener.name.clone(),
            protocol: known.map_or(listener.protocol, |known| known.protocol),
            host: listener.host.clone(),
            port: listener.port,
            advertised_host: known.map_or(advertised_host, |known| &known.advertised_host).to_owned(),
            advertised_port: known.map_or(listener.port, |known| advertised_port(known, listener.port)),
            certificate: known.and_then(|known| known.certificate.clone()),
            tls_ends_at_proxy: known.is_some_and(|known| known.tls_ends_at_proxy),
        }
    };
    options.listeners.iter().map(replace).collect()
}

fn check(listeners: &[ListenerEntry], mode: SecurityMode) -> Result<(), InvalidListeners> {
    if listeners.len() > LISTENERS_MAX {
        return Err(InvalidListeners::TooMany(listeners.len()));
    }
    for (position, listener) in listeners.iter().enumerate() {
        let name = listener.name.clone();
        let protocol = listener.protocol;
        let mut earlier = listeners.iter().take(position);
        if earlier.clone().any(|other| other.name == name) {
            return Err(InvalidListeners::Duplicate(name));
        }
        if let Some(other) = earlier.find(|other| overlap(other, listener)) {
            return Err(InvalidListeners::SamePort(other.name.clone(), name, listener.port));
        }
        if let Some((field, problem)) = listener.tls_conflict(position) {
            return Err(InvalidListeners::Tls(name, field, problem));
        }
        if listener.needs_certificates() && mode == SecurityMode::Off {
            return Err(InvalidListeners::Protocol { name, protocol });
        }
    }
    Ok(())
}

/// Whether two listeners would bind the same address. Port 0 resolves to a different port for each.
fn overlap(one: &ListenerEntry, other: &ListenerEntry) -> bool {
    let is_same_host = one.host == other.host || is_any_address(&one.host) || is_any_address(&other.host);
    one.port != 0 && one.port == other.port && is_same_host
}

#[cfg(test)]
mod tests {
    use settings::services_json::ClusterConfig;

    use super::*;

    /// Returns what broker 101 listens on and advertises with these options.
    fn listeners(args: &[&str]) -> Result<Vec<String>, InvalidListeners> {
        listeners_of(&ClusterConfig::local(1, 1).brokers[0], args)
    }

    fn listeners_of(broker: &BrokerEntry, args: &[&str]) -> Result<Vec<String>, InvalidListeners> {
        #[derive(clap::Parser)]
        struct Args {
            #[command(flatten)]
            options: Options,
        }
        let args = ["broker", "--id", "101"].iter().chain(args);
        let options = <Args as clap::Parser>::try_parse_from(args).unwrap().options;
        let host = options.host.clone().unwrap_or_else(|| broker.host.clone());
        let found = kafka_listeners(broker, &options, &host, "broker-101", SecurityMode::Off)?;
        Ok(found.iter().map(|it| format!("{}:{} {}", it.host, it.port, it.advertised())).collect())
    }

    #[test]
    fn options_change_the_configured_listeners() {
        assert_eq!(listeners(&[]).unwrap(), ["localhost:19092 PLAINTEXT://broker-101:19092"]);
        let moved = listeners(&["--host", "0.0.0.0", "--kafka-port", "9092"]);
        assert_eq!(moved.unwrap(), ["0.0.0.0:9092 PLAINTEXT://broker-101:9092"]);
        let proxied = listeners(&["--kafka-port", "9092", "--advertised-kafka-port", "7000"]);
        assert_eq!(proxied.unwrap(), ["localhost:9092 PLAINTEXT://broker-101:7000"]);
    }

    #[test]
    fn options_can_name_several_listeners() {
        let both = ["--listeners", "INTERNAL://:9092,EXTERNAL://0.0.0.0:19092"];
        let advertised = ["--advertised-listeners", "external://example.com:443"];
        assert_eq!(
            listeners(&[both, advertised].concat()).unwrap(),
            ["0.0.0.0:9092 INTERNAL://broker-101:9092", "0.0.0.0:19092 EXTERNAL://example.com:443"]
        );
        let external = ListenerName::new("EXTERNAL").unwrap();
        assert_eq!(listeners(&advertised), Err(InvalidListeners::Unknown(external)));
        let any = ["--advertised-listeners", "PLAINTEXT://0.0.0.0:9092"];
        assert!(matches!(listeners(&any), Err(InvalidListeners::AnyAddress(_))));
        let twice = listeners(&["--listeners", "PLAINTEXT://a:1,plaintext://b:2"]);
        assert_eq!(twice, Err(InvalidListeners::Duplicate(ListenerName::PLAINTEXT)));
        let encrypted = listeners(&["--listeners", "SSL://a:1"]);
        assert!(matches!(encrypted, Err(InvalidListeners::Protocol { .. })), "{encrypted:?}");
    }

    #[test]
    fn the_advertised_port_of_a_proxy_remains_valid() {
        let external = ListenerEntry {
            name: ListenerName::new("EXTERNAL").unwrap(),
            advertised_port: 443,
            ..ListenerEntry::plaintext("localhost", 9092, "example.com")
        };
        let broker = BrokerEntry { listeners: vec![external], ..BrokerEntry::local(101, 8081, None) };
        for args in [["--kafka-port", "9500"], ["--listeners", "EXTERNAL://localhost:9500"]] {
            let moved = listeners_of(&broker, &args);
            assert_eq!(moved.unwrap(), ["localhost:9500 EXTERNAL://example.com:443"], "{args:?}");
        }
    }

    #[test]
    fn listeners_that_cannot_be_registered_or_opened_are_refused_at_the_start() {
        let many =
            |count: u16| (0..count).map(|n| format!("L{n}://a:{}", n + 1)).collect::<Vec<_>>().join(",");
        let max = u16::try_from(LISTENERS_MAX).unwrap();
        assert_eq!(listeners(&["--listeners", &many(max)]).unwrap().len(), LISTENERS_MAX);
        let too_many = listeners(&["--listeners", &many(max + 1)]);
        assert_eq!(too_many, Err(InvalidListeners::TooMany(LISTENERS_MAX + 1)));
        for hosts in [["a", "a"], ["0.0.0.0", "a"], ["a", "[::]"]] {
            let same_port = format!("A://{}:1,B://{}:1", hosts[0], hosts[1]);
            let refused = listeners(&["--listeners", &same_port]);
            assert!(matches!(refused, Err(InvalidListeners::SamePort(_, _, 1))), "{same_port}");
        }
        assert!(listeners(&["--listeners", "A://a:1,B://b:1"]).is_ok());
    }
}
