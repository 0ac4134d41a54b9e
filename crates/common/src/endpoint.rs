//! Hosts with ports, as `host:port` and as URLs.
//!
//! A host is stored without brackets, as Kafka's Metadata API and system calls require: `::1`. In
//! `host:port` and URLs, an IPv6 address has brackets: `[::1]:9092`. Only this module creates such
//! strings.

use std::{
    borrow::Cow,
    fmt,
    net::{IpAddr, Ipv6Addr},
};

use thiserror::Error;

/// The maximum length of a host name in RFC 1123, in bytes.
const HOST_NAME_BYTES_MAX: usize = 253;

/// The maximum length of a label (a dot-separated part of a host name), in bytes.
const LABEL_BYTES_MAX: usize = 63;

/// A host and a port.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Endpoint {
    host: String,
    port: u16,
}

/// The text is not a host that other machines can use.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum InvalidHost {
    /// The address is link-local and contains the name of a network interface.
    #[error(
        "`{0}` contains a zone identifier, which is valid only on this machine; use a host name or an \
         address without one"
    )]
    Zone(String),
    /// The text is neither a name nor an address.
    #[error("`{0}` is not a host name or an IP address")]
    Form(String),
}

impl Endpoint {
    /// Creates an endpoint. The host may be enclosed in brackets.
    pub fn new(host: &str, port: u16) -> Self {
        Self { host: plain_host(host).into_owned(), port }
    }

    /// Parses `http://host:port`, with or without a trailing `/`.
    pub fn parse_url(url: &str) -> Option<Self> {
        let authority = url.strip_prefix("http://")?;
        Self::parse(authority.strip_suffix('/').unwrap_or(authority))
    }

    /// Parses `host:port`. An IPv6 address requires brackets.
    pub fn parse(authority: &str) -> Option<Self> {
        let (host, port) = authority.rsplit_once(':')?;
        let port = port.parse().ok().filter(|port| *port > 0)?;
        let is_unambiguous = host.starts_with('[') || !host.contains(':');
        is_unambiguous.then(|| check_host(host).ok())?.map(|host| Self { host, port })
    }

    /// Returns the host without brackets.
    pub fn host(&self) -> &str {
        &self.host
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// Returns `http://host:port`, without a trailing slash.
    pub fn url(&self) -> String {
        format!("http://{self}")
    }
}

/// Writes `host:port`, with an IPv6 address in brackets.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", bracketed(&self.host), self.port)
    }
}

/// Returns the host in the form that precedes a port, with brackets around an IPv6 address.
pub fn bracketed(host: &str) -> Cow<'_, str> {
    if host.contains(':') && !host.starts_with('[') { format!("[{host}]").into() } else { host.into() }
}

/// Returns the host without brackets, and an IP address in its shortest form. An IPv4 address that
/// is mapped to IPv6 (`::ffff:10.0.0.7`) becomes an IPv4 address.
pub fn plain_host(host: &str) -> Cow<'_, str> {
    let inner = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    // Brackets around anything but an IPv6 address are invalid and are not removed.
    let plain = inner.filter(|inner| inner.contains(':')).unwrap_or(host);
    match plain.parse::<Ipv6Addr>() {
        Ok(address) => IpAddr::from(address).to_canonical().to_string().into(),
        Err(_) => plain.into(),
    }
}

/// Whether a host is reachable only from this machine.
pub fn is_loopback(host: &str) -> bool {
    let host = plain_host(host);
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Checks a host that other machines connect to. Returns it without brackets.
///
/// A host is an IP address or a name as in RFC 1123. `_` is also allowed, because some container
/// networks use it.
///
/// # Errors
/// Returns [`InvalidHost`], including for an address with a zone (`fe80::1%eth0`).
pub fn check_host(host: &str) -> Result<String, InvalidHost> {
    let plain = plain_host(host);
    let is_name_byte = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-');
    let is_label =
        |label: &str| (1..=LABEL_BYTES_MAX).contains(&label.len()) && label.bytes().all(is_name_byte);
    let is_name = plain.len() <= HOST_NAME_BYTES_MAX && plain.split('.').all(is_label);
    if is_name || plain.parse::<IpAddr>().is_ok() {
        return Ok(plain.into_owned());
    }
    match plain.split_once('%') {
        Some((address, _)) if address.parse::<Ipv6Addr>().is_ok() => Err(InvalidHost::Zone(host.to_owned())),
        _ => Err(InvalidHost::Form(host.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ipv6_addresses_have_brackets_only_before_a_port() {
        for host in ["::1", "[::1]", "0:0:0:0:0:0:0:1"] {
            let endpoint = Endpoint::new(host, 8081);
            assert_eq!(endpoint.host(), "::1");
            assert_eq!(endpoint.to_string(), "[::1]:8081");
            assert_eq!(endpoint.url(), "http://[::1]:8081");
            assert_eq!(Endpoint::parse_url(&endpoint.url()), Some(endpoint));
        }
        assert_eq!(Endpoint::new("localhost", 1).url(), "http://localhost:1");
        assert_eq!(Endpoint::new("10.0.0.7", 1).url(), "http://10.0.0.7:1");
    }

    #[test]
    fn a_mapped_ipv4_address_is_the_ipv4_address() {
        assert_eq!(Endpoint::new("::ffff:10.0.0.7", 1).to_string(), "10.0.0.7:1");
        assert_eq!(Endpoint::parse_url("http://[::ffff:10.0.0.7]:1/").unwrap().host(), "10.0.0.7");
    }

    #[test]
    fn loopback_hosts_have_several_names() {
        for host in ["localhost", "127.0.0.2", "::1", "[::1]", "::ffff:127.0.0.1"] {
            assert!(is_loopback(host), "{host}");
        }
        for host in ["", "localhost.example.com", "10.0.0.1", "0.0.0.0", "::"] {
            assert!(!is_loopback(host), "{host}");
        }
    }

    #[test]
    fn hosts_that_other_machines_cannot_use_are_rejected() {
        for host in ["localhost", "broker_1", "a.b-c.example", "10.0.0.7", "::1", "[2001:db8::1]"] {
            assert!(check_host(host).is_ok(), "{host}");
        }
        assert_eq!(check_host("fe80::1%eth0"), Err(InvalidHost::Zone("fe80::1%eth0".into())));
        assert_eq!(check_host("[fe80::1%25eth0]"), Err(InvalidHost::Zone("[fe80::1%25eth0]".into())));
        for host in ["", "a b", "a..b", "a/b", "[localhost]", "[10.0.0.7]", "[::1", "::1]", "a:1", "a%b"] {
            assert!(matches!(check_host(host), Err(InvalidHost::Form(_))), "{host}");
        }
    }

    #[test]
    fn invalid_urls_are_rejected() {
        for url in [
            "",
            "http://",
            "http://a",
            "http://a:0",
            "http://a:x",
            "http://::1:8081",
            "http://[a]:1",
            "http://a:1/b",
            "http://u@a:1",
            "https://a:1",
            "http://[::1]8081",
        ] {
            assert_eq!(Endpoint::parse_url(url), None, "{url}");
        }
    }
}
