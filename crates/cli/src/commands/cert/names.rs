//! Validates the hosts and the cluster id that a certificate contains.

use common::endpoint::check_host;

/// Accepts a host name, an address, or a wildcard for the first label of a name.
pub(super) fn check_certificate_host(host: &str) -> Result<String, String> {
    match host.strip_prefix("*.") {
        // Clients ignore a wildcard that covers a whole top-level domain.
        Some(domain) if !domain.contains('.') || domain.parse::<std::net::IpAddr>().is_ok() => {
            Err("a wildcard needs a domain with at least two labels, as in `*.example.com`".to_owned())
        }
        Some(domain) => {
            check_host(domain).map(|domain| format!("*.{domain}")).map_err(|error| error.to_string())
        }
        None => check_host(host).map_err(|error| error.to_string()),
    }
}

/// The id becomes part of the URI in the certificates.
pub(super) fn check_cluster_id(id: &str) -> Result<String, &'static str> {
    let is_valid =
        !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
    if is_valid { Ok(id.to_owned()) } else { Err("use letters, digits, `.`, `_` and `-`") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wildcard_covers_one_label_of_a_domain() {
        for host in ["*.dmq.svc", "dmq", "10.0.0.1"] {
            assert_eq!(check_certificate_host(host).as_deref(), Ok(host));
        }
        for host in ["*", "*.svc", "*.*.svc", "broker-*.dmq.svc", "*.10.0.0.1"] {
            assert!(check_certificate_host(host).is_err(), "{host}");
        }
    }
}
