//! Reports Kafka clients that connect to an HTTP port. Such a client only sees an invalid response,
//! and Kafka's usual port 9092 belongs to a metadata node by default.

use std::{fmt, net::SocketAddr};

use common::Endpoint;
use runtime::WarningLimit;

/// The maximum number of addresses in a warning.
const ADDRESSES_MAX: usize = 3;

/// The warning about Kafka clients on the port of one server.
pub(super) struct KafkaClientWarning {
    pub(super) port: u16,
    /// Returns the addresses that the client should use.
    pub(super) addresses: Box<dyn Fn() -> Vec<Endpoint> + Send + Sync>,
    limit: WarningLimit,
}

impl Default for KafkaClientWarning {
    fn default() -> Self {
        Self { port: 0, addresses: Box::new(Vec::new), limit: WarningLimit::default() }
    }
}

impl fmt::Debug for KafkaClientWarning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("KafkaClientWarning").field("port", &self.port).finish_non_exhaustive()
    }
}

impl KafkaClientWarning {
    /// Logs the warning if a connection begins with a Kafka request.
    pub(super) fn check(&self, first_bytes: &[u8], peer: SocketAddr) {
        if is_kafka(first_bytes) && self.limit.try_acquire() {
            tracing::warn!(event = "http.kafka_client", %peer, "{}", self.message());
        }
    }

    fn message(&self) -> String {
        let addresses = (self.addresses)();
        let addresses: Vec<String> = addresses.iter().take(ADDRESSES_MAX).map(Endpoint::to_string).collect();
        let advice = if addresses.is_empty() {
            "use the Kafka port of a broker, which `dmq broker list` shows".to_owned()
        } else {
            format!("set its bootstrap servers to {}", addresses.join(","))
        };
        format!("a Kafka client connected to port {}, which serves HTTP; {advice}", self.port)
    }
}

/// A Kafka request begins with its length, API key and version, whose high bytes are 0. Some
/// clients send the length in a packet of its own.
fn is_kafka(first_bytes: &[u8]) -> bool {
    matches!(first_bytes, [0, _, _, _] | [0, _, _, _, 0, _, 0, ..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_kafka_requests_are_recognized() {
        assert!(is_kafka(&[0, 0, 0, 36, 0, 18, 0, 3, 0, 0, 0, 1]) && is_kafka(&[0, 0, 0, 36]));
        let tls = [22, 3, 1, 2, 0, 1, 0, 1];
        let postgres = [0, 0, 0, 8, 4, 210, 22, 47];
        for other in [&b"GET / HTTP/1.1\r\n"[..], &tls, &postgres, &[]] {
            assert!(!is_kafka(other), "{other:?}");
        }
    }

    #[test]
    fn the_warning_names_a_few_addresses_or_the_command_that_shows_them() {
        let mut warning = KafkaClientWarning { port: 9092, ..KafkaClientWarning::default() };
        assert!(warning.message().contains("`dmq broker list`"));
        warning.addresses = Box::new(|| (1..9).map(|port| Endpoint::new("a", port)).collect());
        assert!(
            warning.message().ends_with("9092, which serves HTTP; set its bootstrap servers to a:1,a:2,a:3")
        );
    }
}
