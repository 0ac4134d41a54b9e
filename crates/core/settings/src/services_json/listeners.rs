//! The Kafka listeners of a broker in the configuration.

use common::{Endpoint, Listener, ListenerName, SecurityProtocol};

use super::cluster::BrokerEntry;

/// A Kafka listener of a broker: the address to listen on, and the address advertised to clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListenerEntry {
    /// The name, unique among the listeners of the broker.
    pub name: ListenerName,
    pub protocol: SecurityProtocol,
    /// The address to listen on.
    pub host: String,
    /// The port to listen on.
    pub port: u16,
    /// The host at which clients reach the listener.
    pub advertised_host: String,
    /// The port at which clients reach the listener.
    pub advertised_port: u16,
    /// The base name of the certificate and key that replace those of the broker.
    pub certificate: Option<String>,
    /// Whether a proxy decrypts the connections, so that they count as encrypted.
    pub tls_ends_at_proxy: bool,
}

impl ListenerEntry {
    /// Returns the only listener of a broker without named listeners.
    pub fn plaintext(host: &str, port: u16, advertised_host: &str) -> Self {
        Self {
            name: ListenerName::PLAINTEXT,
            protocol: SecurityProtocol::Plaintext,
            host: host.to_owned(),
            port,
            advertised_host: advertised_host.to_owned(),
            advertised_port: port,
            certificate: None,
            tls_ends_at_proxy: false,
        }
    }

    /// Whether the broker needs certificates for this listener.
    pub fn needs_certificates(&self) -> bool {
        self.protocol.requires_tls() && !self.tls_ends_at_proxy
    }

    /// Returns a TLS field that the listener cannot have at this position, and the reason.
    pub fn tls_conflict(&self, position: usize) -> Option<(&'static str, &'static str)> {
        const FIRST: &str = "other brokers use the first listener; add a second listener for clients";
        Some(match (self.certificate.is_some(), self.tls_ends_at_proxy) {
            (true, true) => ("certificate", "the proxy presents the certificate; remove this field"),
            (true, _) if position == 0 => ("certificate", FIRST),
            (_, true) if position == 0 => ("tlsEndsAt", FIRST),
            (true, _) if !self.protocol.requires_tls() => {
                ("certificate", "the protocol does not use TLS; set it to SSL or SASL_SSL")
            }
            (_, true) if !self.protocol.requires_login() => {
                ("tlsEndsAt", "clients of a proxy must log in; set the protocol to SASL_SSL")
            }
            _ => return None,
        })
    }

    /// Returns the listener as clients see it.
    pub fn advertised(&self) -> Listener {
        Listener {
            name: self.name.clone(),
            protocol: self.protocol,
            host: self.advertised_host.clone(),
            port: self.advertised_port,
        }
    }
}

impl BrokerEntry {
    /// Returns the Kafka listeners. The first one is used for inter-broker traffic. `kafkaPort` is
    /// shorthand for a single listener named PLAINTEXT.
    pub fn kafka_listeners(&self) -> Vec<ListenerEntry> {
        match self.kafka_port {
            Some(port) => vec![ListenerEntry::plaintext(&self.host, port, &self.kafka_advertised_host())],
            None => self.listeners.clone(),
        }
    }

    /// Advertises `host` for the REST API, and for the listeners without their own advertised host.
    pub fn advertise_host(&mut self, host: &str) {
        let previous = self.kafka_advertised_host();
        for listener in self.listeners.iter_mut().filter(|listener| listener.advertised_host == previous) {
            host.clone_into(&mut listener.advertised_host);
        }
        let port = Endpoint::parse_url(&self.url).map_or(self.port, |url| url.port());
        self.url = Endpoint::new(host, port).url();
        self.kafka_host = None;
    }

    /// Returns the default advertised host for listeners that do not specify their own.
    pub(super) fn kafka_advertised_host(&self) -> String {
        self.kafka_host.clone().unwrap_or_else(|| self.advertised_host())
    }

    /// Returns the host at which others reach the REST API of the broker.
    pub fn advertised_host(&self) -> String {
        Endpoint::parse_url(&self.url).map_or_else(|| self.host.clone(), |url| url.host().to_owned())
    }
}
