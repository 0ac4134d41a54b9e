//! Attacks that follow from the table of Kafka APIs and from their schemas, so that a new API needs
//! no test code. The kernel enforces the memory limit of the servers.

use std::{collections::BTreeSet, io, time::Duration};

use access::{Operation, ResourceType, binding::CLUSTER_NAME};
use bytes::Bytes;
use kafka_server::{Need, api_rules};
use kafka_wire::{
    ApiKey, ErrorCode,
    registry::{self, SupportedApi},
};
use lab::attack::{
    Attacker, COST_MAX, Extreme, MEMORY_LIMIT_BYTES, OwnResources, Port, RequestForm, RequestGenerator,
    error_codes,
};
use testkit::{DEADLINE, MemoryLimit, is_long_run};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    time::timeout,
};
use transport::Stream;

use super::{
    EXISTING, Grant, Grants,
    cluster::{SecureCluster, Token},
    includes,
};

const RESOURCE_TYPES: [ResourceType; 4] =
    [ResourceType::Topic, ResourceType::Group, ResourceType::TransactionalId, ResourceType::Cluster];

const REFUSALS: [ErrorCode; 4] = [
    ErrorCode::TOPIC_AUTHORIZATION_FAILED,
    ErrorCode::GROUP_AUTHORIZATION_FAILED,
    ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
    ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
];

/// The short form sends at most this many requests of the maximum cost to each API.
const EXPENSIVE_PAIRS_MAX: usize = 32;

/// The attacker leaves a long poll after this time.
const LONG_POLL_TIME: Duration = Duration::from_millis(100);

/// A request can cause one call to the controller for each of 25,000 items.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(180);

/// The longest string that is valid as the name of a topic.
const VALID_NAME_BYTES: usize = 249;

/// The cluster under attack.
struct Target {
    cluster: SecureCluster,
    limit: MemoryLimit,
    existing: OwnResources,
    joined_groups: usize,
}

/// A client that connects again after the broker has closed its connection.
struct Client {
    attacker: Attacker,
    connection: Option<Stream>,
}

impl Target {
    async fn start() -> Self {
        let limit = MemoryLimit::new(MEMORY_LIMIT_BYTES);
        let cluster = SecureCluster::start_with(|spec| {
            spec.program = limit.dmq().to_owned();
            spec.settings.push("group.initial.rebalance.delay.ms=0".to_owned());
        })
        .await;
        let existing = OwnResources {
            topic: EXISTING.topic.to_owned(),
            topic_id: cluster.topic_id().await,
            group: EXISTING.group.to_owned(),
            transactional_id: EXISTING.transactional_id.to_owned(),
            key: EXISTING.key.to_owned(),
        };
        Self { cluster, limit, existing, joined_groups: 0 }
    }

    fn client(&self, token: Option<&Token>) -> Client {
        Client { attacker: self.cluster.attacker(token), connection: None }
    }

    /// Returns the names for a request. Each member gets a new group, so it waits for no other.
    fn resources(&mut self, generator: &RequestGenerator) -> OwnResources {
        let mut own = self.existing.clone();
        if generator.is_of_member() {
            self.joined_groups += 1;
            own.group = format!("joined-{}", self.joined_groups);
        }
        own
    }

    async fn connect(&self, client: &Client, case: &str) -> Stream {
        let stream = client.attacker.connect(&self.cluster.address(Port::Kafka), Port::Kafka).await;
        self.limit.assert_respected(&format!("at {case}"));
        stream.unwrap_or_else(|error| panic!("the broker does not serve at {case}: {error}"))
    }

    /// Returns the response. Fails with `TimedOut` if it takes longer than `patience`.
    async fn send(
        &self,
        client: &mut Client,
        frame: &Bytes,
        patience: Duration,
        case: &str,
    ) -> io::Result<Bytes> {
        let mut stream = match client.connection.take() {
            Some(stream) => stream,
            None => Box::pin(self.connect(client, case)).await,
        };
        timeout(DEADLINE, stream.write_all(frame)).await??;
        stream.flush().await?;
        let mut response = vec![0; timeout(patience, stream.read_u32()).await?? as usize];
        stream.read_exact(&mut response).await?;
        client.connection = Some(stream);
        Ok(response.into())
    }

    /// Sends the usual request. Returns the deviation if it is not allowed or refused as expected.
    async fn check_permission(
        &mut self,
        client: &mut Client,
        key: ApiKey,
        version: i16,
        is_allowed: bool,
    ) -> Option<String> {
        let generator = RequestGenerator::new(key, version);
        let own = self.resources(&generator);
        if key == ApiKey::ShareAcknowledge {
            // Only a fetch opens the session, without which no topic is checked.
            let fetch = RequestGenerator::new(ApiKey::ShareFetch, version).frame(&own, RequestForm::USUAL);
            let _ = self.send(client, &fetch, DEADLINE, key.name()).await;
        }
        let request = generator.frame(&own, RequestForm::USUAL);
        let response = match self.send(client, &request, DEADLINE, key.name()).await {
            Ok(response) => response,
            Err(error) => return Some(error.to_string()),
        };
        let contains = |bytes: &Bytes, name: &[u8]| bytes.windows(name.len()).any(|part| part == name);
        let reveals = |name: &[u8]| contains(&response, name) && !contains(&request, name);
        let has_names =
            reveals(own.topic_id.as_bytes()) || EXISTING.all().iter().any(|it| reveals(it.as_bytes()));
        let codes = error_codes(key, version, response).expect("the response matches its schema");
        let need = api_rules(key).permission.need;
        let is_refused = match need {
            Need::Listing(_) => !has_names,
            // These versions have an error code only for each directory, and a refusal lists none.
            _ if key == ApiKey::DescribeLogDirs && version < 3 => codes.is_empty(),
            _ => codes.iter().any(|code| REFUSALS.contains(code)),
        };
        let may_see_names = is_allowed && !matches!(need, Need::Nothing);
        (is_refused == is_allowed || (has_names && !may_see_names))
            .then(|| format!("{codes:?}, reveals names: {has_names}, must be allowed: {is_allowed}"))
    }

    /// Sends the largest request of a form that the broker accepts. Returns the deviation.
    async fn check_largest(
        &mut self,
        client: &mut Client,
        key: ApiKey,
        generator: &RequestGenerator,
        mut form: RequestForm<'_>,
    ) -> Option<String> {
        let is_long_poll =
            form.extremes.iter().any(|it| matches!(it, Extreme::Value(path) if path.ends_with(".MaxWaitMs")));
        let patience = if is_long_poll { LONG_POLL_TIME } else { RESPONSE_TIME_MAX };
        let mut cost_max = COST_MAX / 16 * 15;
        loop {
            form.scale = generator.largest_scale(form, api_rules(key).item_bytes, cost_max);
            let case = format!("{key:?} with {form:?}");
            let frame = generator.frame(&self.resources(generator), form);
            let error = self.send(client, &frame, patience, &case).await.err()?;
            if error.kind() == io::ErrorKind::TimedOut {
                return (!is_long_poll).then(|| format!("{case}: no response"));
            }
            if form.scale == 1 {
                return Some(format!("{case}: {error}"));
            }
            // The estimate omits some costs, for which the broker closes the connection.
            cost_max /= 2;
        }
    }
}

/// Returns all APIs except those of a login. Deletions come last, so that the others find data.
fn apis() -> Vec<&'static SupportedApi> {
    let is_login = |key| matches!(key, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate);
    let mut apis: Vec<_> = registry::all().iter().filter(|api| !is_login(api.key)).collect();
    apis.sort_by_key(|api| (api.key.name().contains("Delete"), api.key == ApiKey::DeleteTopics));
    apis
}

/// Returns each version of each API.
fn versions() -> impl Iterator<Item = (ApiKey, i16)> {
    apis().into_iter().flat_map(|api| api.accepted.clone().map(move |version| (api.key, version)))
}

fn on_all(operation: Operation, resource_type: ResourceType) -> Grant {
    (operation, resource_type, if resource_type == ResourceType::Cluster { CLUSTER_NAME } else { "*" })
}

/// Returns the sets of permissions that each meet a need.
fn sufficient_grants(need: Need, version: i16) -> Vec<Grants> {
    let single = |operation, resource_type| vec![Grants::from([on_all(operation, resource_type)])];
    match need {
        Need::Nothing => vec![Grants::new()],
        Need::Topic(operation) => single(operation, ResourceType::Topic),
        Need::Group(operation) => single(operation, ResourceType::Group),
        Need::TransactionalId(operation) => single(operation, ResourceType::TransactionalId),
        Need::Cluster(operation) => single(operation, ResourceType::Cluster),
        Need::AnyOf(needs) => needs.iter().flat_map(|need| sufficient_grants(*need, version)).collect(),
        Need::AllOf(needs) => needs.iter().fold(vec![Grants::new()], |sets, need| {
            let choices = sufficient_grants(*need, version);
            sets.iter().flat_map(|set| choices.iter().map(move |choice| set | choice)).collect()
        }),
        Need::Listing(need) => sufficient_grants(*need, version),
        Need::ByVersion { older, since, newer } => {
            sufficient_grants(if version < since { *older } else { *newer }, version)
        }
    }
}

fn allows(grants: &Grants, key: ApiKey, version: i16) -> bool {
    let has = |needed: &Grant| grants.iter().any(|it| it.1 == needed.1 && includes(it.0, needed.0));
    sufficient_grants(api_rules(key).permission.need, version).iter().any(|set| set.iter().all(has))
}

/// Returns each single permission, each sufficient set, and those sets without one permission.
fn users() -> BTreeSet<Grants> {
    let mut users = BTreeSet::new();
    // The other operations are for delegation tokens and external transactions.
    for operation in Operation::VALUES.iter().copied() {
        if (Operation::Read..=Operation::IdempotentWrite).contains(&operation) {
            users.extend(RESOURCE_TYPES.map(|it| Grants::from([on_all(operation, it)])));
        }
    }
    for (key, version) in versions() {
        for set in sufficient_grants(api_rules(key).permission.need, version) {
            users.extend(set.iter().map(|missing| &set - &Grants::from([*missing])));
            users.insert(set);
        }
    }
    users
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_version_of_each_api_needs_the_permission_of_its_row_in_a_cgroup() {
    let mut target = Box::pin(Target::start()).await;
    let mut clients = vec![(None, target.client(None))];
    for (grants, token) in target.cluster.add_users(users()).await {
        clients.push((Some(grants), target.client(Some(&token))));
    }
    let mut deviations = Vec::new();
    // All refusals come first, while the resources exist.
    for is_allowed in [false, true] {
        for (key, version) in versions() {
            for (login, client) in &mut clients {
                if allows(&login.clone().unwrap_or_default(), key, version) == is_allowed {
                    let deviation = target.check_permission(client, key, version, is_allowed).await;
                    deviations.extend(deviation.map(|it| format!("{key:?} v{version} as {login:?}: {it}")));
                }
            }
        }
    }
    target.limit.assert_respected("during the usual requests");
    assert!(deviations.is_empty(), "{} deviations:\n{}", deviations.len(), deviations.join("\n"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_api_responds_to_the_largest_values_of_each_pair_of_fields_in_a_cgroup() {
    let newest = |api: &SupportedApi| *api.accepted.end();
    Box::pin(attack_pairs(RequestForm::USUAL, newest)).await;
    if is_long_run() {
        Box::pin(attack_pairs(RequestForm::USUAL, |api| *api.accepted.start())).await;
        let distinct = RequestForm { repeats: false, string_bytes: VALID_NAME_BYTES, ..RequestForm::USUAL };
        Box::pin(attack_pairs(distinct, newest)).await;
    }
}

/// Sends the pairs of all APIs to a new cluster, as a user with all permissions.
async fn attack_pairs(form: RequestForm<'static>, version_of: fn(&SupportedApi) -> i16) {
    let mut target = Box::pin(Target::start()).await;
    let all = Grants::from(RESOURCE_TYPES.map(|it| on_all(Operation::All, it)));
    let tokens = target.cluster.add_users([all.clone()].into()).await;
    let mut client = target.client(Some(&tokens[&all]));
    let mut deviations = Vec::new();
    for api in apis() {
        let version = version_of(api);
        let generator = RequestGenerator::new(api.key, version);
        let (expensive, cheap): (Vec<_>, Vec<_>) =
            generator.pairs().into_iter().partition(|pair| generator.grows(pair));
        let step = if is_long_run() { 1 } else { expensive.len().div_ceil(EXPENSIVE_PAIRS_MAX).max(1) };
        for pair in expensive.iter().step_by(step).chain(&cheap) {
            let form = RequestForm { extremes: pair, ..form };
            let deviation = target.check_largest(&mut client, api.key, &generator, form).await;
            deviations.extend(deviation.map(|it| format!("v{version} of {it}")));
        }
        target.limit.assert_respected(&format!("during {:?} v{version}", api.key));
    }
    assert!(deviations.is_empty(), "{} deviations:\n{}", deviations.len(), deviations.join("\n"));
}
