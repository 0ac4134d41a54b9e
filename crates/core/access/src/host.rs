//! The hosts to which an ACL applies.

use std::net::IpAddr;

use crate::binding::WILDCARD;

/// The parsed host of an ACL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HostRule {
    /// `*`.
    Any,
    /// A network, or a single address with a full-length prefix.
    Network { address: IpAddr, bits: u32 },
    /// Any other text. It matches no client.
    NotAnAddress,
}

impl HostRule {
    pub(crate) fn parse(text: &str) -> Self {
        if text == WILDCARD {
            return Self::Any;
        }
        let (address, bits) = match text.split_once('/') {
            Some((address, bits)) => (address, Some(bits)),
            None => (text, None),
        };
        let Ok(written) = address.parse::<IpAddr>() else { return Self::NotAnAddress };
        let address = written.to_canonical();
        // `::ffff:10.0.0.0/104` is the same network as `10.0.0.0/8`.
        let mapped = width(written) - width(address);
        let bits = match bits.map(str::parse::<u32>) {
            None => Some(width(address)),
            Some(Ok(bits)) => bits.checked_sub(mapped).filter(|bits| *bits <= width(address)),
            Some(Err(_)) => None,
        };
        bits.map_or(Self::NotAnAddress, |bits| Self::Network { address, bits })
    }

    pub(crate) fn matches(self, host: IpAddr) -> bool {
        match self {
            Self::Any => true,
            Self::NotAnAddress => false,
            Self::Network { address, bits } => match (address, host.to_canonical()) {
                (IpAddr::V4(network), IpAddr::V4(host)) => {
                    let difference = network.to_bits() ^ host.to_bits();
                    difference.leading_zeros() >= bits
                }
                (IpAddr::V6(network), IpAddr::V6(host)) => {
                    let difference = network.to_bits() ^ host.to_bits();
                    difference.leading_zeros() >= bits
                }
                _ => false,
            },
        }
    }
}

/// The number of bits of an address.
fn width(address: IpAddr) -> u32 {
    if address.is_ipv4() { 32 } else { 128 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_are_addresses_networks_or_all() {
        for (rule, host, matches) in [
            ("*", "10.1.2.3", true),
            ("10.1.2.3", "10.1.2.3", true),
            ("10.1.2.3", "10.1.2.4", false),
            ("10.1.2.3", "::ffff:10.1.2.3", true),
            ("::ffff:10.1.2.3", "10.1.2.3", true),
            ("0:0:0:0:0:0:0:1", "::1", true),
            ("::1", "127.0.0.1", false),
            ("10.0.0.0/8", "10.255.0.1", true),
            ("10.0.0.0/8", "11.0.0.1", false),
            ("10.7.7.7/8", "10.255.0.1", true),
            ("0.0.0.0/0", "8.8.8.8", true),
            ("0.0.0.0/0", "::1", false),
            ("::/0", "::1", true),
            ("::ffff:10.0.0.0/104", "10.9.9.9", true),
            ("fe80::/10", "fe80::7", true),
            ("fe80::/10", "fec0::7", false),
            ("10.0.0.0/33", "10.0.0.0", false),
            ("10.0.0.0/", "10.0.0.0", false),
            ("10.0.0.0/-1", "10.0.0.0", false),
            ("localhost", "127.0.0.1", false),
            ("", "127.0.0.1", false),
        ] {
            assert_eq!(HostRule::parse(rule).matches(host.parse().unwrap()), matches, "{rule} {host}");
        }
    }
}
