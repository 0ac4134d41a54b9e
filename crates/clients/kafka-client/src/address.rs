//! The address of a broker.

use std::{fmt, net::Ipv6Addr, str::FromStr};

use common::endpoint::{Endpoint, bracketed, plain_host};

/// Kafka's default port.
const DEFAULT_PORT: u16 = 9092;

/// A host and a port. The host name is resolved again for each connection.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address {
    /// Host name or IP address, without brackets.
    pub host: String,
    pub port: u16,
}

/// The text is not a valid address.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not an address like localhost:9092 or [::1]:9092")]
pub struct InvalidAddress(String);

impl Address {
    /// Creates an address. The host may be in brackets.
    pub fn new(host: impl AsRef<str>, port: u16) -> Self {
        Self { host: plain_host(host.as_ref()).into_owned(), port }
    }

    /// The address that a broker advertises; `None` if the host is empty or the port is invalid.
    pub fn advertised(host: &str, port: i32) -> Option<Self> {
        let port = u16::try_from(port).ok().filter(|port| *port > 0)?;
        (!host.is_empty()).then(|| Self::new(host, port))
    }

    /// Parses a comma-separated list, as in `bootstrap.servers`.
    ///
    /// # Errors
    /// Returns an error if the list is empty or one of its addresses is invalid.
    pub fn list(text: &str) -> Result<Vec<Self>, InvalidAddress> {
        let addresses: Vec<Self> = text
            .split(',')
            .map(str::trim)
            .filter(|part| !part.is_empty())
            .map(str::parse)
            .collect::<Result<_, _>>()?;
        if addresses.is_empty() { Err(InvalidAddress(text.to_owned())) } else { Ok(addresses) }
    }
}

impl FromStr for Address {
    type Err = InvalidAddress;

    /// Parses `host:port`, `[::1]:port`, or a host without a port, which means port 9092.
    fn from_str(text: &str) -> Result<Self, InvalidAddress> {
        let invalid = || InvalidAddress(text.to_owned());
        let (host, port) = match text.strip_prefix('[') {
            Some(rest) => {
                let (host, rest) = rest.split_once(']').ok_or_else(invalid)?;
                let port =
                    if rest.is_empty() { None } else { Some(rest.strip_prefix(':').ok_or_else(invalid)?) };
                (host, port)
            }
            None if text.parse::<Ipv6Addr>().is_ok() => (text, None),
            None => match text.split_once(':') {
                Some((host, port)) => (host, Some(port)),
                None => (text, None),
            },
        };
        let port = match port {
            Some(port) => port.parse().map_err(|_| invalid())?,
            None => DEFAULT_PORT,
        };
        let is_valid_host = !host.is_empty() && !host.contains(['/', ' ', '@']);
        if is_valid_host && port > 0 { Ok(Self::new(host, port)) } else { Err(invalid()) }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", bracketed(&self.host), self.port)
    }
}

impl From<Endpoint> for Address {
    fn from(endpoint: Endpoint) -> Self {
        Self { host: endpoint.host().to_owned(), port: endpoint.port() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_parsed_like_kafkas_bootstrap_servers() {
        let parse = |text: &str| text.parse::<Address>().map(|address| address.to_string());
        assert_eq!(parse("localhost:19092").unwrap(), "localhost:19092");
        assert_eq!(parse("broker").unwrap(), "broker:9092");
        assert_eq!(parse("[::1]:9093").unwrap(), "[::1]:9093");
        assert_eq!(parse("[::1]").unwrap(), "[::1]:9092");
        assert_eq!(parse("2001:db8::1").unwrap(), "[2001:db8::1]:9092");
        for invalid in ["", ":9092", "a:0", "a:x", "http://a:1", "[::1", "[::1]9092"] {
            assert!(parse(invalid).is_err(), "{invalid}");
        }
        assert_eq!(Address::list("a:1, b:2,").unwrap().len(), 2);
        assert!(Address::list(" , ").is_err());
    }
}
