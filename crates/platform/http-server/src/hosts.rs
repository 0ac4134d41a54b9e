//! Rejects cross-site requests from web pages.
//!
//! A browser lets any page send requests to any address that the machine can reach, including
//! `localhost`. Two checks detect such requests, based on headers that a page cannot forge:
//!
//! - `Origin` and `Sec-Fetch-Site` identify the site of the page. Only pages of this server can
//!   call it.
//! - `Host` is the name that the browser connected to. In a DNS rebinding attack, a page resolves
//!   its own name to the address of this server, so the browser treats both as the same site. That
//!   name is not in [`KnownHosts`].
//!
//! Other clients send neither `Origin` nor `Sec-Fetch-Site`. They use the configured names or an IP
//! address.

use std::{
    collections::BTreeSet,
    fmt,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    str::FromStr,
    sync::Arc,
};

use common::CollectTree;
use http::{
    HeaderName, HeaderValue, Method, Request,
    header::{HOST, ORIGIN},
};
use http_api::{ErrorCode, Problem};
use settings::services_json::ClusterConfig;
use thiserror::Error;

/// Fetch Metadata Request Headers, W3C.
const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const SEC_FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");
const SEC_FETCH_DEST: HeaderName = HeaderName::from_static("sec-fetch-dest");

/// The maximum number of header characters echoed in responses and log lines.
const SHOWN_CHARS_MAX: usize = 200;

/// The host names by which clients can reach this server. IP addresses, `localhost` and subdomains
/// of `.localhost` are always allowed, because an attacker cannot control their resolution.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KnownHosts {
    patterns: Arc<BTreeSet<HostPattern>>,
    /// Whether links on other sites can open pages of this server.
    allows_links: bool,
}

/// A host name such as `dmq.example.com`, or `*.example.com` for all subdomains of `example.com`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostPattern(String);

/// The text is not a [`HostPattern`].
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("`{0}` is not a host name; write `dmq.example.com` or `*.example.com`, without scheme, port or path")]
pub struct InvalidHostPattern(String);

impl FromStr for HostPattern {
    type Err = InvalidHostPattern;

    fn from_str(text: &str) -> Result<Self, InvalidHostPattern> {
        let text = text.trim();
        let (prefix, name) = text.split_once("*.").unwrap_or(("", text));
        match Authority::parse(name) {
            Some(Authority { host: Host::Name(name), port: None }) if prefix.is_empty() => {
                Ok(Self(if text.starts_with('*') { format!("*.{name}") } else { name }))
            }
            _ => Err(InvalidHostPattern(text.to_owned())),
        }
    }
}

impl HostPattern {
    /// Returns the pattern for a host with an optional port. `None` for IP addresses, which are
    /// always known.
    fn of_host(host: &str) -> Option<Self> {
        match Authority::parse(host)?.host {
            Host::Name(name) => Some(Self(name)),
            Host::Address(_) => None,
        }
    }
}

impl KnownHosts {
    /// Collects the hosts of all cluster nodes and their Kafka listeners, this machine's name, and
    /// the `additional` names. `own` are the hosts of this process, which the file may lack.
    pub fn of<'a>(
        config: &'a ClusterConfig,
        own: impl IntoIterator<Item = &'a str>,
        additional: &[HostPattern],
    ) -> Self {
        let nodes = config.metadata_nodes.iter().map(|node| (&node.host, &node.url));
        let brokers = config.brokers.iter().map(|broker| (&broker.host, &broker.url));
        let hosts = nodes.chain(brokers).flat_map(|(host, url)| [host.as_str(), authority_of(url)]);
        let listeners = config.brokers.iter().flat_map(|broker| &broker.listeners);
        let listeners = listeners.flat_map(|it| [it.host.as_str(), it.advertised_host.as_str()]);
        let advertised = config.brokers.iter().filter_map(|broker| broker.kafka_host.as_deref());
        Self::new(hosts.chain(listeners).chain(advertised).chain(own), additional)
    }

    /// Collects `hosts`, the name of this machine, and `additional` names.
    pub fn new<'a>(hosts: impl IntoIterator<Item = &'a str>, additional: &[HostPattern]) -> Self {
        let names = hosts.into_iter().filter_map(HostPattern::of_host);
        let machine = machine_name().and_then(|name| HostPattern::of_host(&name));
        let patterns = names.chain(machine).chain(additional.iter().cloned()).collect_tree();
        Self { patterns: Arc::new(patterns), allows_links: false }
    }

    /// Also accepts navigation through links on other sites. This applies only to paths outside
    /// `/api/`, whose pages are the same for all users and have no side effects.
    #[must_use]
    pub fn with_links(self) -> Self {
        Self { allows_links: true, ..self }
    }

    /// Rejects requests from web pages of other sites, with the code `CROSS_SITE`.
    pub(super) fn check<B>(&self, request: &Request<B>) -> Result<(), Problem> {
        let headers = request.headers();
        let mut target = None;
        // With an absolute request target, `Host` has no meaning (RFC 9112, 3.2.2), but a proxy may
        // have used it.
        let absolute = request.uri().authority().map(|authority| authority.as_str().as_bytes());
        for host in headers.get_all(HOST).iter().map(HeaderValue::as_bytes).chain(absolute) {
            let known = Authority::from_bytes(host).filter(|authority| self.contains(&authority.host));
            target = Some(known.ok_or_else(|| unknown_host(host))?);
        }
        if headers.get_all(HOST).iter().nth(1).is_some() {
            return Err(cross_site(HOST, "the request has more than one `Host` header".to_owned(), b""));
        }
        let is_allowed_link = self.allows_links && is_link(request);
        for site in headers.get_all(SEC_FETCH_SITE) {
            if !matches!(site.as_bytes(), b"same-origin" | b"none") && !is_allowed_link {
                let detail = "a web page from another site made this request".to_owned();
                return Err(cross_site(SEC_FETCH_SITE, detail, site.as_bytes()));
            }
        }
        for origin in headers.get_all(ORIGIN).iter().map(HeaderValue::as_bytes) {
            let is_same_site = target.as_ref().is_some_and(|target| target.is_origin(origin));
            if !is_same_site {
                let detail = format!("a web page from `{}` made this request", shorten(origin));
                return Err(cross_site(ORIGIN, detail, origin));
            }
        }
        Ok(())
    }

    fn contains(&self, host: &Host) -> bool {
        let Host::Name(name) = host else { return true };
        let is_local = name == "localhost" || name.ends_with(".localhost");
        let parents = name.match_indices('.').filter_map(|(dot, _)| name.get(dot..));
        is_local
            || self.patterns.contains(&HostPattern(name.clone()))
            || parents.into_iter().any(|parent| self.patterns.contains(&HostPattern(format!("*{parent}"))))
    }
}

/// A host and an optional port, as in a URL.
#[derive(Debug, PartialEq, Eq)]
struct Authority {
    host: Host,
    port: Option<u16>,
}

#[derive(Debug, PartialEq, Eq)]
enum Host {
    Address(IpAddr),
    /// In lower case, without a trailing dot.
    Name(String),
}

impl Authority {
    /// Parses strictly, rejecting user names, paths and anything else that different parsers
    /// interpret differently.
    fn parse(text: &str) -> Option<Self> {
        let (host, port) = match text.strip_prefix('[') {
            Some(rest) => {
                let (address, port) = rest.split_once(']')?;
                let port = if port.is_empty() { None } else { Some(port.strip_prefix(':')?) };
                (Host::Address(address.parse::<Ipv6Addr>().ok()?.into()), port)
            }
            None => match text.split_once(':') {
                Some((host, port)) => (Host::parse(host)?, Some(port)),
                None => (Host::parse(text)?, None),
            },
        };
        let port = match port {
            None | Some("") => None,
            Some(port) if port.bytes().all(|byte| byte.is_ascii_digit()) => Some(port.parse().ok()?),
            Some(_) => return None,
        };
        Some(Self { host, port })
    }

    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        Self::parse(std::str::from_utf8(bytes).ok()?)
    }

    /// Whether a page with this `Origin` comes from the server at this authority. The scheme can be
    /// `https`, because a proxy in front of this server may terminate TLS.
    fn is_origin(&self, origin: &[u8]) -> bool {
        let Some((scheme, rest)) = std::str::from_utf8(origin).ok().and_then(|text| text.split_once("://"))
        else {
            return false;
        };
        let default_port = match scheme {
            "http" => 80,
            "https" => 443,
            _ => return false,
        };
        let port_of = |authority: &Self| authority.port.unwrap_or(default_port);
        Self::parse(rest).is_some_and(|page| page.host == self.host && port_of(&page) == port_of(self))
    }
}

impl Host {
    fn parse(text: &str) -> Option<Self> {
        if let Ok(address) = text.parse::<Ipv4Addr>() {
            return Some(Self::Address(address.into()));
        }
        let name = text.strip_suffix('.').unwrap_or(text);
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'-' | b'_');
        let is_valid = !name.is_empty() && !name.starts_with('.') && name.bytes().all(is_name);
        is_valid.then(|| Self::Name(name.to_ascii_lowercase()))
    }
}

/// Whether the request is a top-level browser navigation, as opposed to loading a frame.
fn is_link<B>(request: &Request<B>) -> bool {
    let is = |name: HeaderName, value: &str| {
        request.headers().get(name).is_some_and(|found| found.as_bytes() == value.as_bytes())
    };
    request.method() == Method::GET
        && is(SEC_FETCH_MODE, "navigate")
        && is(SEC_FETCH_DEST, "document")
        && !request.uri().path().starts_with("/api/")
}

/// Returns `host:port` from `http://host:port`.
fn authority_of(url: &str) -> &str {
    let rest = url.split_once("://").map_or(url, |(_, rest)| rest);
    rest.split('/').next().unwrap_or(rest)
}

fn machine_name() -> Option<String> {
    nix::unistd::gethostname().ok()?.into_string().ok()
}

fn unknown_host(host: &[u8]) -> Problem {
    let detail =
        format!("`{}` is not a known name of this server; set DMQ_ALLOWED_HOSTS to add names", shorten(host));
    cross_site(HOST, detail, host)
}

fn cross_site(header: HeaderName, detail: String, value: &[u8]) -> Problem {
    Problem::new(ErrorCode::CrossSite, detail).with("header", header.as_str()).with("value", shorten(value))
}

fn shorten(value: &[u8]) -> String {
    String::from_utf8_lossy(value).chars().take(SHOWN_CHARS_MAX).collect()
}

impl fmt::Display for HostPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use settings::services_json::ListenerEntry;

    use super::*;

    fn hosts() -> KnownHosts {
        let mut config = ClusterConfig::local(1, 1);
        config.metadata_nodes[0].url = "http://Node-1.example.com:9091".to_owned();
        config.brokers[0].host = "broker-1".to_owned();
        config.brokers[0].kafka_host = Some("public".to_owned());
        config.brokers[0].listeners = vec![ListenerEntry::plaintext("0.0.0.0", 9092, "kafka")];
        let additional = ["dmq.example.net", "*.svc.cluster.local"].map(|name| name.parse().unwrap());
        KnownHosts::of(&config, Some("Flag"), &additional)
    }

    /// Checks a request with these headers, separated by `|`.
    fn check(target: &str, headers: &str) -> Result<(), String> {
        let mut request = Request::get(target);
        for header in headers.split('|').filter(|header| !header.is_empty()) {
            let (name, value) = header.split_once(": ").unwrap();
            request = request.header(name, value);
        }
        hosts().check(&request.body(()).unwrap()).map_err(|problem| {
            assert_eq!((problem.code, problem.status), (ErrorCode::CrossSite, 403));
            problem.fields["header"].as_str().unwrap().to_owned()
        })
    }

    #[test]
    fn configured_names_and_ip_addresses_are_accepted() {
        for host in [
            "localhost:9091",
            "LocalHost",
            "localhost.",
            "localhost:",
            "x.localhost:1",
            "127.0.0.1:9091",
            "10.1.2.3",
            "[::1]:9091",
            "[fe80::1]",
            "node-1.example.com:9091",
            "NODE-1.example.com.",
            "broker-1:8081",
            "public:8081",
            "kafka:8081",
            "flag",
            "dmq.example.net",
            "broker-0.brokers.default.svc.cluster.local:8081",
        ] {
            assert_eq!(check("/", &format!("host: {host}")), Ok(()), "{host}");
        }
        assert_eq!(check("/", ""), Ok(()), "HTTP/1.0 has no `Host`");
        if let Some(name) = machine_name() {
            assert_eq!(check("/", &format!("host: {name}:9091")), Ok(()));
        }
    }

    #[test]
    fn other_names_are_rejected() {
        for host in [
            "evil.example",
            "evil.example:9091",
            "evil.example.",
            "localhost.evil.example",
            "evillocalhost",
            "127.0.0.1.evil.example",
            "example.com",
            "x.dmq.example.net",
            "svc.cluster.local",
            "evil-svc.cluster.local",
            "localhost@evil.example",
            "evil.example@localhost",
            "localhost:80@evil.example",
            "localhost:80:80",
            "localhost/x",
            "localhost, evil.example",
            "localhost:99999",
            "localhost:+80",
            "[::1",
            "[::1]x",
            "::1",
            "[evil.example]",
            ".localhost",
            ".",
        ] {
            assert_eq!(check("/", &format!("host: {host}")), Err("host".to_owned()), "{host}");
        }
        assert_eq!(check("/", "host: localhost|host: evil.example"), Err("host".to_owned()));
        assert_eq!(check("/", "host: localhost|host: localhost"), Err("host".to_owned()));
        assert_eq!(check("http://evil.example/", "host: localhost"), Err("host".to_owned()));
        assert_eq!(check("http://localhost/", "host: evil.example"), Err("host".to_owned()));
        assert_eq!(check("http://localhost/", "host: localhost"), Ok(()));
        assert_eq!(check("http://x@localhost/", "host: localhost"), Err("host".to_owned()));
    }

    #[test]
    fn only_pages_of_this_server_can_call_it() {
        for (host, origin) in [
            ("localhost:9091", "http://localhost:9091"),
            ("LOCALHOST:9091", "http://localhost:9091"),
            ("localhost", "http://localhost:80"),
            ("dmq.example.net", "https://dmq.example.net"),
            ("[::1]:9091", "http://[::1]:9091"),
        ] {
            assert_eq!(check("/", &format!("host: {host}|origin: {origin}")), Ok(()), "{origin}");
        }
        for origin in [
            "http://evil.example",
            "null",
            "",
            "http://localhost",
            "http://localhost:3000",
            "https://localhost:3000",
            "http://127.0.0.1:9091",
            "file://",
            "chrome-extension://localhost:9091",
            "http://localhost:9091/",
            "http://localhost:9091@evil.example",
            "http://localhost:9091 http://evil.example",
            "localhost:9091",
        ] {
            let result = check("/", &format!("host: localhost:9091|origin: {origin}"));
            assert_eq!(result, Err("origin".to_owned()), "{origin}");
        }
        assert_eq!(check("/", "origin: http://localhost"), Err("origin".to_owned()), "without a host");
        let two = "host: localhost|origin: http://localhost|origin: http://evil.example";
        assert_eq!(check("/", two), Err("origin".to_owned()));
    }

    #[test]
    fn requests_that_browsers_mark_as_cross_site_are_rejected() {
        for (site, expected) in [
            ("same-origin", Ok(())),
            ("none", Ok(())),
            ("cross-site", Err(())),
            ("same-site", Err(())),
            ("Cross-Site", Err(())),
            ("", Err(())),
        ] {
            let result = check("/", &format!("host: localhost|sec-fetch-site: {site}"));
            assert_eq!(result, expected.map_err(|()| "sec-fetch-site".to_owned()), "{site}");
        }
    }

    #[test]
    fn links_on_other_sites_open_only_pages() {
        let check = |hosts: KnownHosts, method: &str, path: &str, mode: &str, dest: &str| {
            let request = Request::builder().method(method).uri(path).header("host", "localhost:8080");
            let request = request.header("sec-fetch-site", "cross-site").header("sec-fetch-mode", mode);
            hosts.check(&request.header("sec-fetch-dest", dest).body(()).unwrap()).is_ok()
        };
        let console = || KnownHosts::default().with_links();
        assert!(check(console(), "GET", "/topics/orders?at=1", "navigate", "document"));
        assert!(!check(KnownHosts::default(), "GET", "/topics/orders", "navigate", "document"));
        assert!(!check(console(), "POST", "/topics/orders", "navigate", "document"));
        assert!(!check(console(), "GET", "/api/v1/groups", "navigate", "document"));
        assert!(!check(console(), "GET", "/topics/orders", "navigate", "iframe"));
        assert!(!check(console(), "GET", "/topics/orders", "no-cors", "image"));
    }

    #[test]
    fn patterns_contain_only_a_name() {
        for valid in ["dmq", "DMQ.example.com.", "*.example.com", " a "] {
            assert!(valid.parse::<HostPattern>().is_ok(), "{valid}");
        }
        for invalid in ["", "*", "*.", "a:1", "http://a", "a/b", "a.*.b", "**.a", "127.0.0.1", "a b", "*a.b"]
        {
            assert!(invalid.parse::<HostPattern>().is_err(), "{invalid}");
        }
    }
}
