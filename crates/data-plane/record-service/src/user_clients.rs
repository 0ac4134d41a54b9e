//! [`UserClients`]: gives each active user its own connections to the partition leaders.
//!
//! A Kafka connection returns responses in order, so a large or slow request delays all later ones.
//! The number of clients is fixed. An idle client passes to the next user with its connections and
//! producer ids. If all are busy, further users share one more client.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use common::pool::Owner;
use http_api::records::Acks;
use kafka_client::{Cluster, Producer, ProducerOptions};

use crate::limits::DELIVERY_TIMEOUT;

/// The Kafka clients of a gateway. They share their metadata.
#[derive(Debug)]
pub(crate) struct UserClients {
    /// Each client with its last user. The least recently used one comes first.
    assigned: Mutex<Vec<(Owner, Arc<UserClient>)>>,
    assigned_max: usize,
    pub shared: Arc<UserClient>,
}

/// Has up to four connections to each broker: one of `cluster`, and one of each producer.
#[derive(Debug)]
pub(crate) struct UserClient {
    pub cluster: Cluster,
    /// One producer for each `acks` value, created when it is first needed.
    producers: [OnceLock<Producer>; 3],
}

impl UserClients {
    pub(crate) fn new(cluster: &Cluster, assigned_max: usize) -> Self {
        Self { assigned: Mutex::default(), assigned_max, shared: UserClient::new(cluster) }
    }

    /// Returns the client of a user. It counts as busy until the result is dropped. A later call
    /// can return another client, so keep it for records that must stay in order.
    pub(crate) fn of(&self, user: Owner) -> Arc<UserClient> {
        let mut assigned = self.assigned.lock().unwrap_or_else(PoisonError::into_inner);
        let client = if let Some(own) = assigned.iter().rposition(|(last, _)| *last == user) {
            assigned.remove(own).1
        } else if assigned.len() < self.assigned_max {
            UserClient::new(&self.shared.cluster)
        } else if let Some(idle) = assigned.iter().position(|(_, client)| Arc::strong_count(client) == 1) {
            assigned.remove(idle).1
        } else {
            return Arc::clone(&self.shared);
        };
        assigned.push((user, Arc::clone(&client)));
        client
    }
}

impl UserClient {
    fn new(cluster: &Cluster) -> Arc<Self> {
        Arc::new(Self { cluster: cluster.with_own_connections(), producers: Default::default() })
    }

    /// Returns the producer for this `acks` value.
    pub(crate) fn producer(&self, acks: Acks) -> &Producer {
        let [all, leader, none] = &self.producers;
        let (slot, acks) = match acks {
            Acks::All => (all, kafka_client::Acks::All),
            Acks::Leader => (leader, kafka_client::Acks::Leader),
            Acks::None => (none, kafka_client::Acks::None),
        };
        slot.get_or_init(|| {
            // The pool `rest_writes` limits the memory of all producers together.
            let options = ProducerOptions {
                acks,
                buffer_bytes: usize::MAX,
                delivery_timeout: DELIVERY_TIMEOUT,
                ..ProducerOptions::default()
            };
            Producer::new(self.cluster.clone(), options)
        })
    }
}

#[cfg(test)]
mod tests {
    use kafka_client::ClusterOptions;

    use super::*;

    #[test]
    fn busy_users_keep_their_clients_and_the_number_is_bounded() {
        let clients = UserClients::new(&Cluster::new([], ClusterOptions::default()), 2);
        let of = |user: &str| clients.of(format!("User:{user}").parse().unwrap());
        let [eve, alice, bob] = ["eve", "alice", "bob"].map(of);
        assert!(!Arc::ptr_eq(&eve, &alice) && Arc::ptr_eq(&bob, &clients.shared));
        let idle = Arc::as_ptr(&alice);
        drop(alice);
        assert_eq!(Arc::as_ptr(&of("carol")), idle);
        assert!(Arc::ptr_eq(&eve, &of("eve")));
    }
}
