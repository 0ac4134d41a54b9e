//! The Kafka clients that are connected to the cluster.

use std::{cmp::Reverse, collections::BTreeMap};

use auth::QuotaLimiter;
use common::{BrokerId, BrokerStatus, CollectTree};
use http_api::{
    connections::{ClientUsage, ConnectedClient, ConnectedClients, ThrottledClients},
    evidence::ClientReport,
    records::ClientInfo,
    routes,
};

use crate::{ClientActivity, RecordService, record_trace::describe_client, usage::is_troubled};

/// Maximum number of clients in a response.
const CLIENTS_MAX: usize = 10_000;

/// Maximum number of exhausted quotas in a response.
const THROTTLED_MAX: usize = 1_000;

/// Maximum number of entries in the `usage` of a response.
const USAGE_MAX: usize = 1_000;

/// Maximum number of troubled clients in the evidence of a broker.
const TROUBLED_MAX: usize = 100;

/// Returns the evidence of this broker.
pub fn local_report(broker: BrokerId, activity: &ClientActivity) -> ClientReport {
    ClientReport { clients: activity.usage.troubled(broker, TROUBLED_MAX), missed: activity.usage.missed() }
}

/// Returns the evidence of all brokers that respond.
pub async fn cluster_report(service: &RecordService, activity: &ClientActivity) -> ClientReport {
    let path = routes::GET_CLIENT_EVIDENCE.path;
    let (others, _) = service.peers.ask_all::<ClientReport>(online_brokers(service), path).await;
    let mut report = local_report(service.broker_id, activity);
    for (_, ClientReport { clients, missed }) in others {
        report.clients.extend(clients);
        report.missed.extend(missed);
    }
    ClientReport { clients: ClientUsage::merge(report.clients), ..report }
}

fn online_brokers(service: &RecordService) -> Vec<BrokerId> {
    service.image.read(|state| {
        let online = state.brokers().filter(|broker| broker.status == BrokerStatus::Online);
        online.map(|broker| broker.broker_id).collect()
    })
}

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
    let mut usage = activity.usage.list(service.broker_id);
    let mut missing_brokers: Vec<BrokerId> = Vec::new();
    if !is_forwarded {
        let path = routes::LIST_CONNECTIONS.path;
        let online = online_brokers(service);
        // The other brokers are not asked, but they can still have clients.
        missing_brokers = service.image.read(|state| {
            let ids = state.brokers().map(|broker| broker.broker_id);
            ids.filter(|id| *id != service.broker_id && !online.contains(id)).collect()
        });
        let (responses, missing) = service.peers.ask_all(online, path).await;
        for (_, ConnectedClients { clients, throttled: others, usage: used, .. }) in responses {
            found.extend(clients);
            usage.extend(used);
            for ThrottledClients { entity, quota, brokers } in others {
                throttled.entry((quota, entity)).or_default().extend(brokers);
            }
        }
        missing_brokers.extend(missing);
        missing_brokers.sort_unstable();
    }
    let throttled = throttled.into_iter().take(THROTTLED_MAX).map(|((quota, entity), mut brokers)| {
        brokers.sort_unstable();
        ThrottledClients { entity, quota, brokers }
    });
    let mut usage = ClientUsage::merge(usage);
    // A refused client transfers little, but is the one that operators look for.
    let light = usage.split_off(usage.len().min(USAGE_MAX - TROUBLED_MAX));
    usage.extend(light.into_iter().filter(is_troubled).take(TROUBLED_MAX));
    ConnectedClients { clients: merge(found), missing_brokers, throttled: throttled.collect(), usage }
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
