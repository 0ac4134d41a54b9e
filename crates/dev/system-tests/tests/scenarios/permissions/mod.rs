//! The permission matrix: each Kafka API and each REST request needs exactly the documented
//! permissions.
//!
//! Each request is sent as a user without permissions, as users who lack one of the necessary
//! permissions, as a user with all other operations on the same resources, and as a user with
//! exactly the necessary permissions.
//!
//! Responses must not show which resources exist to users without permissions on them. The matrix
//! compares requests for existing and missing resources. `twins` compares two clusters.
//! `indirect` checks what brokers do for a user, and `schemas` the schema registry.

mod cluster;
mod indirect;
mod kafka;
mod kafka_attacks;
mod memory_shares;
mod rest;
mod rest_attacks;
mod schema_memory;
mod schemas;
mod share_groups;
mod streams_groups;
mod twins;
mod worst_requests;

use std::collections::{BTreeMap, BTreeSet};

use access::{Operation, ResourceType};
use uuid::Uuid;

use self::cluster::SecureCluster;

/// An operation on the resource with this name.
type Grant = (Operation, ResourceType, &'static str);

/// The permissions of a user.
type Grants = BTreeSet<Grant>;

/// The resources in the requests.
#[derive(Debug, Clone, Copy)]
struct Names {
    topic: &'static str,
    /// Some requests name the topic by its id.
    topic_id: Uuid,
    group: &'static str,
    transactional_id: &'static str,
    key: &'static str,
}

/// The cluster chooses the topic id.
const EXISTING: Names = Names {
    topic: "orders",
    topic_id: Uuid::nil(),
    group: "readers",
    transactional_id: "copier",
    key: "feature-flag",
};

const MISSING: Names = Names {
    topic: "absent",
    topic_id: Uuid::from_u128(9),
    group: "phantom",
    transactional_id: "unseen",
    key: "missing-flag",
};

impl Names {
    fn all(self) -> [&'static str; 4] {
        [self.topic, self.group, self.transactional_id, self.key]
    }

    /// Replaces the names in a response by those of the existing resources.
    fn hide(self, response: &str) -> String {
        replace(response, self, EXISTING)
    }

    /// Replaces the names of the existing resources in a request by these ones.
    fn insert(self, request: &str) -> String {
        replace(request, EXISTING, self)
    }
}

fn replace(text: &str, old: Names, new: Names) -> String {
    let names = old.all().into_iter().zip(new.all());
    names.fold(text.to_owned(), |text, (old, new)| text.replace(old, new))
}

/// Whether an ALLOW of `granted` includes `needed`, according to Kafka's documentation.
fn includes(granted: Operation, needed: Operation) -> bool {
    use Operation::{Alter, AlterConfigs, Delete, Describe, DescribeConfigs, Read, Write};
    granted == needed
        || (needed == Describe && matches!(granted, Read | Write | Delete | Alter))
        || (needed == DescribeConfigs && granted == AlterConfigs)
}

/// Returns the users as whom a request is sent, and whether it is allowed. `alternatives` are other
/// operations that are sufficient.
fn users(needed: &[Grant], alternatives: &[Operation]) -> BTreeMap<Grants, bool> {
    let mut users = BTreeMap::from([(Grants::new(), needed.is_empty())]);
    for missing in needed {
        users.insert(needed.iter().filter(|grant| *grant != missing).copied().collect(), false);
    }
    let mut others = Grants::new();
    for (_, resource_type, name) in needed {
        let operations = Operation::VALUES.iter().copied().filter(|granted| {
            let is_sufficient = needed.iter().any(|(operation, its_type, its_name)| {
                (its_type, its_name) == (resource_type, name) && includes(*granted, *operation)
            });
            // The other operations are for delegation tokens and external transactions.
            (Operation::Read..=Operation::IdempotentWrite).contains(granted)
                && !is_sufficient
                && !alternatives.contains(granted)
        });
        others.extend(operations.map(|operation| (operation, *resource_type, *name)));
    }
    if !others.is_empty() {
        users.insert(others, false);
    }
    users.insert(needed.iter().copied().collect(), true);
    users
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_request_needs_exactly_its_permissions() {
    let cluster = SecureCluster::start().await;
    let existing = Names { topic_id: cluster.topic_id().await, ..EXISTING };
    let apis = kafka::cases(existing);
    let requests = rest::cases(&cluster).await;
    let of_apis = apis.iter().flat_map(|case| case.users().into_keys());
    let tokens =
        cluster.add_users(of_apis.chain(requests.iter().flat_map(rest::Case::grants)).collect()).await;
    // The Kafka requests delete the resources at the end.
    let mut deviations = rest::check(&cluster, &requests, &tokens).await;
    deviations.extend(kafka::check(&cluster, &apis, &tokens).await);
    assert!(deviations.is_empty(), "{} deviations:\n{}", deviations.len(), deviations.join("\n"));
}
