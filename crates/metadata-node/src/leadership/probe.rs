//! Probes a broker's address to find out which process is running there.

use std::time::Duration;

use common::Broker;
use http_api::{Livez, routes};
use metadata_client::{HttpClient, HttpError, HttpRequest};

/// The result of a probe of one process.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ProbeResult {
    /// The process responds.
    Alive,
    /// The process no longer exists: the address refuses connections, or another process responds
    /// there.
    Gone(String),
    /// The address does not respond, or the response does not identify the process.
    Unknown(String),
}

/// Checks whether the process that registered as `broker` runs at its address.
pub(super) async fn probe(http: &HttpClient, broker: &Broker, timeout: Duration) -> ProbeResult {
    let send =
        || http.send(HttpRequest::get(format!("{}{}", broker.url(), routes::LIVEZ.path)).timeout(timeout));
    let mut response = send().await;
    // An existing connection may simply break when the process ends. Retry, because only a new
    // connection is refused.
    if let Err(error) = &response
        && !error.is_connection_refused()
        && !matches!(error, HttpError::Timeout { .. })
    {
        response = send().await;
    }
    match response {
        Ok(response) => match response.json::<Livez>() {
            Ok(livez) if livez.incarnation_id == broker.incarnation_id => ProbeResult::Alive,
            Ok(livez) => {
                ProbeResult::Gone(format!("process {} responds at its address", livez.incarnation_id))
            }
            Err(error) => ProbeResult::Unknown(format!(
                "the response with status {} does not identify the process: {error}",
                response.status
            )),
        },
        Err(error) if error.is_connection_refused() => ProbeResult::Gone(error.to_string()),
        Err(error) => ProbeResult::Unknown(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use common::{BrokerEpoch, BrokerId, BrokerStatus, IncarnationId};
    use tokio::{io::AsyncReadExt as _, net::TcpListener};
    use uuid::Uuid;

    use super::*;

    fn broker(port: u16) -> Broker {
        Broker {
            broker_id: BrokerId(101),
            broker_epoch: BrokerEpoch(1),
            incarnation_id: IncarnationId(Uuid::from_u128(1)),
            directory_id: None,
            directory_stamp: None,
            disk_lost_at: None,
            demotion: None,
            public_key: None,
            host: "127.0.0.1".to_owned(),
            port,
            kafka_port: None,
            listeners: Vec::new(),
            rack: None,
            remote_storage: false,
            capacity: None,
            status: BrokerStatus::Online,
        }
    }

    #[tokio::test]
    async fn a_process_that_ends_during_a_probe_is_gone() {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let broker = broker(listener.local_addr().unwrap().port());
        let end_process = async {
            let (mut connection, _) = listener.accept().await.unwrap();
            let received = connection.read(&mut [0; 1024]).await.unwrap();
            // The first probe ends with its connection. The second one must find a closed port.
            drop(listener);
            received
        };
        let http = HttpClient::default();
        let (result, received) = tokio::join!(probe(&http, &broker, Duration::from_secs(60)), end_process);
        assert!(received > 0, "the first probe was sent");
        assert!(matches!(result, ProbeResult::Gone(_)), "{result:?}");
    }
}
