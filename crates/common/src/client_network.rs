//! Maps a client address to its network, so that a client cannot evade limits by using several
//! addresses.

use std::net::IpAddr;

/// Masks the part of the address that a client can choose freely: the lower 64 bits of an IPv6
/// address.
pub fn client_network(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V4(address) => address.into(),
        IpAddr::V6(address) => IpAddr::V6(((address.to_bits() >> 64) << 64).into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_addresses_of_a_client_belong_to_one_network() {
        let network = |address: &str| client_network(address.parse().unwrap()).to_string();
        assert_eq!(network("10.0.0.1"), "10.0.0.1");
        assert_eq!(network("::ffff:10.0.0.1"), "10.0.0.1");
        assert_eq!(network("2001:db8:0:1:2:3:4:5"), "2001:db8:0:1::");
    }
}
