//! The Kafka clients that are connected to the cluster.

use std::{cmp::Reverse, collections::BTreeMap};

use auth::QuotaLimiter;
use common::{BrokerId, BrokerStatus, CollectTree};
use http_api::{
    connections::{ConnectedClient, ConnectedClients, ThrottledClients},
    records::ClientInfo,
    routes,
};

use crate::{ClientActivity, RecordService, record_trace::describe_client};

/// Maximum number of clients in a response.
const CLIENTS_MAX: usize = 10_000;

/// Maximum number of exhausted quotas in a response.
const THROTTLED_MAX: usize = 1_000;

/// Returns the clients of all brokers, or only of this one for a forwarded request.
pub async fn list_clients(
    service: &RecordService,
    activity: &ClientActivity,
    quotas: &QuotaLimiter,
    is_forwarded: bool,
) -> ConnectedClients {
    let own = activity.open_connections.clients().into_iter().map(|(client, connections)| ConnectedClient {
        client: describe_client(&client),
        brokers: vec![service.broker_id],
        connections: connections.count,
        plain_connections: connections.plain_count,
        since: connections.since_ms,
        last_request_at: connections.last_request_ms,
    });
    let mut found: Vec<ConnectedClient> = own.collect();
    let own = quotas.throttled(THROTTLED_MAX).into_iter();
    let mut throttled: BTreeMap<_, _> = own.map(|clients| (clients, vec![service.broker_id])).collect_tree();
    let mut missing_brokers = Vec::new();
    if !is_forwarded {
        let online: Vec<BrokerId> = service.image.read(|state| {
            let online = state.brokers().filter(|broker| broker.status == BrokerStatus::Online);
            online.map(|broker| broker.broker_id).collect()
        });
        let (responses, missing) = service.peers.ask_all(online, routes::LIST_CONNECTIONS.path).await;
        for (_, ConnectedClients { clients, throttled: others, .. }) in responses {
            found.extend(clients);
            for ThrottledClients { entity, quota, brokers } in others {
                throttled.entry((quota, entity)).or_default().extend(brokers);
            }
        }
        missing_brokers = missing;
    }
    let throttled = throttled.into_iter().take(THROTTLED_MAX).map(|((quota, entity), mut brokers)| {
        brokers.sort_unstable();
        ThrottledClients { entity, quota, brokers }
    });
    ConnectedClients { clients: merge(found), missing_brokers, throttled: throttled.collect() }
}

/// Merges the entries for each client and sorts them, most recently active first.
fn merge(found: Vec<ConnectedClient>) -> Vec<ConnectedClient> {
    let mut clients: BTreeMap<ClientInfo, ConnectedClient> = BTreeMap::new();
    for client in found {
        let Some(known) = clients.get_mut(&client.client) else {
            clients.insert(client.client.clone(), client);
            continue;
        };
        known.brokers.extend(client.brokers);
        known.connections += client.connections;
        known.plain_connections += client.plain_connections;
        known.since = known.since.min(client.since);
        known.last_request_at = known.last_request_at.max(client.last_request_at);
    }
    let mut clients: Vec<ConnectedClient> = clients.into_values().collect();
    clients.iter_mut().for_each(|client| client.brokers.sort_unstable());
    clients.sort_by_key(|client| Reverse(client.last_request_at));
    clients.truncate(CLIENTS_MAX);
    clients
}

#[cfg(test)]
mod tests {
    use common::PrincipalName;

    use super::*;

    #[test]
    fn clients_of_several_brokers_are_combined() {
        let client = |id: &str, broker, last_request_at| ConnectedClient {
            client: ClientInfo {
                client_id: id.to_owned(),
                host: "10.0.0.7".to_owned(),
                user: PrincipalName::anonymous(),
                software: None,
            },
            brokers: vec![BrokerId(broker)],
            connections: 2,
            plain_connections: 1,
            since: last_request_at - 1,
            last_request_at,
        };
        let found = merge(vec![client("a", 102, 5), client("b", 101, 7), client("a", 101, 9)]);
        let [a, b] = &found[..] else { panic!("{found:?}") };
        assert_eq!((a.client.client_id.as_str(), b.client.client_id.as_str()), ("a", "b"));
        assert_eq!((&a.brokers, a.connections), (&vec![BrokerId(101), BrokerId(102)], 4));
        assert_eq!(a.plain_connections, 2);
        assert_eq!((a.since, a.last_request_at), (4, 9));
    }
}
