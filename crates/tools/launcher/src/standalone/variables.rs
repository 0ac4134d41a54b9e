//! Translates the environment variables of Kafka's images.

use common::{BrokerId, ClusterId, Endpoint, endpoint::is_loopback};
use settings::{
    Configs, ValueKind,
    broker_config::{self, UpdateMode},
    services_json::ListenerEntry,
};

use super::{
    environment::{NO_SECURITY, Variables},
    listeners,
};

const PREFIX: &str = "KAFKA_";

const ONE_NODE: &str =
    "the standalone broker cannot join other nodes; use `dmq up` for tests that need several brokers";

/// A variable asks for security if its name contains one of these words.
const SECURITY_WORDS: [&str; 5] = ["SSL", "SASL", "JAAS", "AUTHORIZER", "SECURITY"];

/// Kafka's settings in larger units, in the order of their precedence: variable, setting, and
/// milliseconds per unit.
const LARGER_UNITS: [(&str, &str, i64); 3] = [
    ("KAFKA_LOG_RETENTION_MINUTES", "log.retention.ms", 60_000),
    ("KAFKA_LOG_RETENTION_HOURS", "log.retention.ms", 3_600_000),
    ("KAFKA_LOG_ROLL_HOURS", "log.roll.ms", 3_600_000),
];

/// The broker that the variables describe.
#[derive(Debug, PartialEq, Eq)]
pub struct StandaloneConfig {
    pub(super) cluster_id: ClusterId,
    pub broker_id: BrokerId,
    pub(super) rack: Option<String>,
    /// The listeners for clients.
    pub listeners: Vec<ListenerEntry>,
    /// Empty for the default directory.
    pub(super) log_dirs: Vec<String>,
    /// Settings that the broker gets at its start.
    pub(super) start_settings: Configs,
    /// Settings that the metadata node stores.
    pub(super) stored_settings: Configs,
    /// The names of the `KAFKA_*` variables without an equivalent.
    pub(super) ignored: Vec<String>,
}

impl StandaloneConfig {
    /// Translates the variables. The error names the first one that is invalid or is refused.
    pub(super) fn new(mut variables: Variables) -> Result<Self, String> {
        let broker_id = broker_id(&mut variables)?;
        check_single_node(&mut variables, broker_id)?;
        let listeners = listeners::translate(&mut variables)?;
        check_no_security(&mut variables)?;
        let cluster_id = variables.take("KAFKA_CLUSTER_ID").or_else(|| variables.take("CLUSTER_ID"));
        let mut log_dirs = variables.take_list("KAFKA_LOG_DIRS");
        if let (true, Some(directory)) = (log_dirs.is_empty(), variables.take("KAFKA_LOG_DIR")) {
            log_dirs.push(directory);
        }
        let rack = variables.take("KAFKA_BROKER_RACK");
        // `DMQ_SET` separates settings by commas, so it cannot contain a list. A list with one item
        // is stored as well, because it must replace the stored list of an earlier start.
        let (stored_settings, start_settings) =
            settings(&mut variables)?.into_iter().partition(|(name, value)| {
                let is_stored = broker_config::setting(name).is_some_and(|it| match it.update_mode {
                    UpdateMode::ClusterWide => true,
                    UpdateMode::PerBroker => {
                        matches!(it.setting.kind, ValueKind::ListOf(_) | ValueKind::Names)
                    }
                    UpdateMode::ReadOnly | UpdateMode::SingleBroker => false,
                });
                is_stored || value.contains(',')
            });
        Ok(Self {
            cluster_id: ClusterId(cluster_id.unwrap_or_else(|| "dmq-standalone".to_owned())),
            broker_id,
            rack,
            listeners,
            log_dirs,
            start_settings,
            stored_settings,
            ignored: variables.0.into_keys().filter(|name| name.starts_with(PREFIX)).collect(),
        })
    }
}

fn broker_id(variables: &mut Variables) -> Result<BrokerId, String> {
    let given = ["KAFKA_NODE_ID", "KAFKA_BROKER_ID"].map(|name| Some((name, variables.take(name)?)));
    let Some((name, text)) = given.into_iter().flatten().next() else { return Ok(BrokerId(1)) };
    let id = text.parse().ok().filter(|id| *id >= 0).map(BrokerId);
    id.ok_or_else(|| format!("{name} is `{text}`; it must be a whole number from 0 to {}", i32::MAX))
}

/// Refuses a node of a larger cluster. Otherwise, each container would be a cluster of its own.
fn check_single_node(variables: &mut Variables, id: BrokerId) -> Result<(), String> {
    let refuse =
        |name: &str, items: &[String]| Err(format!("{name} is `{}`, but {ONE_NODE}", items.join(",")));
    let roles = variables.take_list("KAFKA_PROCESS_ROLES");
    if !roles.is_empty() && !["broker", "controller"].iter().all(|role| roles.iter().any(|it| it == role)) {
        return refuse("KAFKA_PROCESS_ROLES", &roles);
    }
    let voters = variables.take_list("KAFKA_CONTROLLER_QUORUM_VOTERS");
    if voters.iter().any(|voter| !voter.starts_with(&format!("{id}@"))) {
        return refuse("KAFKA_CONTROLLER_QUORUM_VOTERS", &voters);
    }
    let controllers = variables.take_list("KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS");
    if controllers.len() > 1 {
        return refuse("KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS", &controllers);
    }
    // Testcontainers for Python expects a ZooKeeper of its own in the same container.
    let zookeepers = variables.take_list("KAFKA_ZOOKEEPER_CONNECT");
    if !zookeepers.iter().all(|it| Endpoint::parse(it).is_some_and(|it| is_loopback(it.host()))) {
        let names = zookeepers.join(",");
        return Err(format!(
            "KAFKA_ZOOKEEPER_CONNECT is `{names}`, but {ONE_NODE}. For one broker, remove it"
        ));
    }
    Ok(())
}

/// Refuses the remaining variables that ask for security. Their values can be secret.
fn check_no_security(variables: &mut Variables) -> Result<(), String> {
    const PROTOCOL: &str = "KAFKA_SECURITY_INTER_BROKER_PROTOCOL";
    if let Some(protocol) = variables.take(PROTOCOL).filter(|it| !it.eq_ignore_ascii_case("PLAINTEXT")) {
        return Err(format!("{PROTOCOL} is {protocol}, but {NO_SECURITY}"));
    }
    let asks =
        |name: &&String| name.starts_with(PREFIX) && name.split('_').any(|it| SECURITY_WORDS.contains(&it));
    match variables.0.keys().find(asks) {
        Some(name) => Err(format!("{name} is set, but {NO_SECURITY}")),
        None => Ok(()),
    }
}

/// Takes the variables of all broker settings: `KAFKA_NUM_PARTITIONS` for `num.partitions`.
fn settings(variables: &mut Variables) -> Result<Configs, String> {
    let mut settings = Configs::new();
    for name in broker_config::settings().iter().map(|it| it.setting.name) {
        let variable = format!("{PREFIX}{}", name.to_ascii_uppercase().replace('.', "_"));
        let Some(value) = variables.take(&variable) else { continue };
        // Kafka ignores the case of these words, and Python writes `True`.
        let is_boolean = ["true", "false"].iter().any(|word| value.eq_ignore_ascii_case(word));
        let value = if is_boolean { value.to_ascii_lowercase() } else { value };
        broker_config::validate_one(name, &value).map_err(|error| format!("{variable}: {error}"))?;
        settings.insert(name.to_owned(), value);
    }
    for (variable, name, unit_ms) in LARGER_UNITS {
        let Some(text) = variables.take(variable) else { continue };
        let number: i64 =
            text.parse().map_err(|_| format!("{variable} is `{text}`; it must be a whole number"))?;
        // -1 means no limit.
        let value = number.saturating_mul(unit_ms).max(-1).to_string();
        broker_config::validate_one(name, &value).map_err(|error| format!("{variable}: {error}"))?;
        settings.entry(name.to_owned()).or_insert(value);
    }
    // As in Kafka's image: a test does not wait for further members of its group.
    settings.entry("group.initial.rebalance.delay.ms".to_owned()).or_insert_with(|| "0".to_owned());
    Ok(settings)
}
