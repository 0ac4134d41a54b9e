//! Quota entities, as Kafka names them.

use std::net::IpAddr;

use access::quota::QuotaTarget;

pub(crate) const USER: &str = "user";
pub(crate) const CLIENT_ID: &str = "client-id";
pub(crate) const IP: &str = "ip";

/// Returns the target with this name. IP addresses are normalized, so that each has only one name.
pub(crate) fn named_target(entity_type: &str, name: &str) -> QuotaTarget {
    let address = name.parse::<IpAddr>().ok().filter(|_| entity_type == IP);
    let address = address.map(|address| address.to_canonical().to_string());
    QuotaTarget::Named(address.unwrap_or_else(|| name.to_owned()))
}
