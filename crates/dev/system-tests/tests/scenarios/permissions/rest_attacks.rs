//! Attacks that are derived from the rows of metadata nodes, brokers and the console: no login,
//! each single permission, and the largest values of each pair of parameters.

use std::{cell::RefCell, process::Stdio};

use access::{
    Operation::{self, All, Alter, Create, IdempotentWrite, Read, Write},
    ResourceType::{self, Cluster, Group, Key, Subject, Topic, TransactionalId},
    binding::{CLUSTER_NAME, WILDCARD},
};
use common::topic_name::AUDIT_TOPIC;
use futures_util::{StreamExt as _, stream};
use http_api::{
    ProcessRole,
    rights::{Items, Right},
    route::{Audit, Route, Server},
    routes,
};
use kafka_client::Address;
use lab::attack::{Attacker, MEMORY_LIMIT_BYTES, Port, RouteAttack, WorstRequest};
use local_cluster::ports::ReservedPort;
use runtime::parent::PARENT_PID_VAR;
use testkit::{DEADLINE, MemoryLimit, eventually, is_long_run};
use tokio::{net::TcpStream, process::Command, time::timeout};

use super::{
    EXISTING, Grant, Grants,
    cluster::{SecureCluster, Tokens},
    includes,
};

const RESOURCE_TYPES: [ResourceType; 6] = [Cluster, Topic, Group, TransactionalId, Key, Subject];

/// The largest body in the short form. The product of its halves exceeds the memory limit.
const SHORT_BODY_BYTES: usize = 128 << 10;

/// Requests of that size must stay well below the limit.
const SHORT_PEAK_BYTES: usize = MEMORY_LIMIT_BYTES / 4 * 3;

/// Some routes need state or a syntax that the attack cannot guess. Above this percentage, it is
/// more likely that an earlier request has damaged the cluster.
const UNREACHED_PERCENT_MAX: usize = 15;

const CONCURRENT_USERS: usize = 6;

fn everywhere(operation: Operation, resource_type: ResourceType) -> Grant {
    (operation, resource_type, if resource_type == Cluster { CLUSTER_NAME } else { WILDCARD })
}

fn single_permissions() -> impl Iterator<Item = Grant> {
    let operations = Operation::VALUES.iter().copied().filter(|it| (Read..=IdempotentWrite).contains(it));
    operations.flat_map(|operation| RESOURCE_TYPES.map(|it| everywhere(operation, it)))
}

fn all_permissions() -> Grants {
    RESOURCE_TYPES.map(|it| everywhere(All, it)).into_iter().chain([(Read, Topic, AUDIT_TOPIC)]).collect()
}

/// Whether this permission alone can be enough. The matrix checks that it is, and what lists omit.
fn can_suffice((granted, granted_type, _): Grant, right: Right) -> bool {
    let has = |operation, resource_type: ResourceType| {
        granted_type == resource_type && includes(granted, operation)
    };
    match right {
        Right::Anyone | Right::User | Right::Contents(Items::Listed(_) | Items::Keys) => true,
        Right::Node | Right::Everything => false,
        Right::Access => has(Alter, Cluster),
        Right::Cluster(operation) | Right::Contents(Items::Context(operation)) => has(operation, Cluster),
        Right::Topic(operations) => operations.iter().all(|operation| has(*operation, Topic)),
        Right::Group(operation) => has(operation, Group),
        Right::Key(operation) | Right::AnyKey(operation) => has(operation, Key),
        Right::Contents(Items::NewTopic) => has(Create, Topic) || has(Create, Cluster),
        Right::Contents(Items::WrittenTopics) => has(Write, Topic),
        // A reader can register a schema that the subject already has.
        Right::Contents(Items::Subjects(Write)) => has(Write, Subject) || has(Read, Subject),
        Right::Contents(Items::Subjects(operation)) => has(operation, Subject),
    }
}

/// Orders the routes, so that resources and permissions exist for as long as others need them.
fn stage(route: &Route) -> u8 {
    let is_administration = route.server == Server::MetadataNode || matches!(route.right, Right::Cluster(_));
    match route.method {
        _ if *route == routes::ALTER_ACLS => 5,
        "DELETE" => 4,
        _ if route.audit == Audit::Read => 2,
        _ if is_administration => 3,
        "PUT" => 0,
        _ => 1,
    }
}

/// A cluster with a console, and the wrong responses so far.
struct AttackedCluster {
    cluster: SecureCluster,
    console: Address,
    tokens: Tokens,
    deviations: RefCell<Vec<String>>,
}

impl AttackedCluster {
    /// Returns the addresses of the processes that serve a route.
    fn addresses(&self, route: &Route) -> Vec<Address> {
        let ports = [(ProcessRole::MetadataNode, Port::MetadataNode), (ProcessRole::Broker, Port::Broker)];
        let ports = ports.into_iter().filter(|(role, _)| route.server.includes(*role));
        let console = (route.server == Server::Console).then(|| self.console.clone());
        ports.map(|(_, port)| self.cluster.address(port)).chain(console).collect()
    }

    fn user(&self, grants: Option<Grants>, address: &Address) -> Attacker {
        let attacker = self.cluster.attacker(grants.map(|grants| &self.tokens[&grants]));
        if *address == self.console { Attacker { tls: None, ..attacker } } else { attacker }
    }

    /// Returns `None` if the server closes the connection, as it may for a body that it refuses.
    async fn send(&self, user: &Attacker, address: &Address, request: &WorstRequest) -> Option<u16> {
        let reply = timeout(2 * DEADLINE, Box::pin(user.send(address, &mut None, request))).await;
        let status = reply.unwrap_or_else(|_| panic!("{}: no response", request.name)).ok()?.status;
        self.expect(status != Some(500), request, "an internal error");
        status
    }

    fn expect(&self, is_correct: bool, request: &WorstRequest, result: &str) {
        if !is_correct {
            self.deviations.borrow_mut().push(format!("{}: {result}", request.name));
        }
    }

    /// Runs all attacks on a route. Returns `false` if its handler has accepted no request.
    async fn attack(&self, route: &'static Route, address: &Address) -> bool {
        let body_bytes_max = if is_long_run() { usize::MAX } else { SHORT_BODY_BYTES };
        let mut attack = RouteAttack::new(route, EXISTING.topic, body_bytes_max);
        if route.right == Right::Node {
            // No user gets as far as the parameters.
            self.check_permissions(route, address, &attack.small_request()).await;
            return true;
        }
        // Any other user would remove its own ACLs.
        let is_access = route.right == Right::Access;
        let user =
            if is_access { self.cluster.super_user() } else { self.user(Some(all_permissions()), address) };
        let send = async |request: WorstRequest| self.send(&user, address, &request).await;
        let is_reached = attack.find_valid(&send).await;
        if route.right != Right::Anyone {
            self.check_permissions(route, address, &attack.small_request()).await;
            let anonymous = self.user(None, address);
            attack.send_largest_pairs(&async |request| self.send(&anonymous, address, &request).await).await;
        }
        attack.send_pairs(&send).await;
        is_reached
    }

    async fn check_permissions(&self, route: &Route, address: &Address, request: &WorstRequest) {
        let is_forwarded = route.right != Right::Node && route.path.starts_with("/api/");
        for address in [address].into_iter().chain(is_forwarded.then_some(&self.console)) {
            let status = self.send(&self.user(None, address), address, request).await;
            let is_refused = status.map_or(!request.body.is_empty(), |it| it == 401);
            self.expect(is_refused, request, &format!("{status:?} without a login"));
        }
        // These handlers can find another error before the permission is checked.
        let is_checked_late = route.server == Server::Console || matches!(route.right, Right::Contents(_));
        let checks = stream::iter(single_permissions()).map(|grant| async move {
            let status = self.send(&self.user(Some([grant].into()), address), address, request).await;
            let is_refused =
                status.map_or(!request.body.is_empty(), |it| it == 403 || (is_checked_late && it >= 400));
            self.expect(
                is_refused || can_suffice(grant, route.right),
                request,
                &format!("{status:?} with {grant:?}"),
            );
        });
        checks.buffer_unordered(CONCURRENT_USERS).count().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_route_withstands_the_attacks_from_its_row_in_a_cgroup() {
    let limit = MemoryLimit::new(MEMORY_LIMIT_BYTES);
    let mut cluster = SecureCluster::start_with(|spec| spec.program = limit.dmq().to_owned()).await;
    let port = ReservedPort::find().unwrap();
    let console = Command::new(limit.dmq())
        .args(["console", "--host", "127.0.0.1", "--port", &port.number().to_string()])
        .env("DMQ_SERVICES", cluster.local().services_file())
        .env(PARENT_PID_VAR, std::process::id().to_string())
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let mut processes = vec![("console".to_owned(), console.id().unwrap())];
    processes.extend(cluster.local().members().into_iter().map(|it| (it.name, it.pid.unwrap())));
    let users = single_permissions().map(|grant| Grants::from([grant])).chain([all_permissions()]);
    let attacked = AttackedCluster {
        tokens: cluster.add_users(users.collect()).await,
        cluster,
        console: Address::new("127.0.0.1", port.number()),
        deviations: RefCell::default(),
    };
    eventually("the console listens", DEADLINE, async || {
        TcpStream::connect(("127.0.0.1", port.number())).await
    })
    .await;

    let mut rows: Vec<&'static Route> = routes::all().chain(console::own_routes()).collect();
    rows.sort_by_key(|route| stage(route));
    let mut unreached = Vec::new();
    for &route in &rows {
        for address in attacked.addresses(route) {
            if !Box::pin(attacked.attack(route, &address)).await {
                unreached.push(route.to_string());
            }
        }
        limit.assert_respected(&format!("after {route}"));
        for (name, pid) in &processes {
            let peak = drill::peak_memory_bytes(*pid).unwrap_or_else(|| panic!("{route} has ended {name}"));
            assert!(is_long_run() || peak < SHORT_PEAK_BYTES, "{name} has used {peak} bytes after {route}");
        }
    }
    eprintln!("no valid request for {unreached:#?}");
    let deviations = attacked.deviations.take();
    assert!(deviations.is_empty(), "{} deviations:\n{}", deviations.len(), deviations.join("\n"));
    assert!(
        unreached.len() * 100 <= rows.len() * UNREACHED_PERCENT_MAX,
        "no valid request for {unreached:#?}"
    );
}
