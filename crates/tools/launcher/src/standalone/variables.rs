//! Translates the settings of Kafka's images. Each one works, or is refused by name, or is ignored
//! for one of the reasons in `kafka_only`.

use std::collections::BTreeMap;

use common::{BrokerId, ClusterId, Endpoint, endpoint::is_loopback};
use settings::{
    Configs, ValueKind,
    broker_config::{self, UpdateMode},
    services_json::ListenerEntry,
};

use super::{
    environment::Properties,
    kafka_only::{Treatment, treatment},
    listeners,
};

const ONE_NODE: &str =
    "the standalone broker cannot join other nodes; use `dmq up` for tests that need several brokers";

/// Kafka's settings in larger units, in the order of their precedence: name, name in milliseconds,
/// and milliseconds per unit.
const LARGER_UNITS: [(&str, &str, i64); 4] = [
    ("log.retention.minutes", "log.retention.ms", 60_000),
    ("log.retention.hours", "log.retention.ms", 3_600_000),
    ("log.roll.hours", "log.roll.ms", 3_600_000),
    ("log.roll.jitter.hours", "log.roll.jitter.ms", 3_600_000),
];

/// The broker that the file and the variables describe.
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
    /// The origins of the ignored settings, by the reason.
    pub(super) ignored: BTreeMap<&'static str, Vec<String>>,
}

impl StandaloneConfig {
    /// Translates the settings. The error names the first one that is invalid or is refused.
    pub(super) fn new(mut properties: Properties) -> Result<Self, String> {
        let broker_id = broker_id(&mut properties)?;
        check_single_node(&mut properties, broker_id)?;
        let listeners = listeners::translate(&mut properties)?;
        let cluster_id = properties.take("cluster.id");
        let cluster_id = properties.variable("CLUSTER_ID").map(str::to_owned).or(cluster_id);
        let [log_dirs, log_dir] = ["log.dirs", "log.dir"].map(|name| properties.take_list(name));
        let log_dirs = if log_dirs.is_empty() { log_dir } else { log_dirs };
        let rack = properties.take("broker.rack");
        // `DMQ_SET` separates settings by commas, so it cannot contain a list. A list with one item
        // is stored as well, because it must replace the stored list of an earlier start.
        let (stored_settings, start_settings) =
            settings(&mut properties)?.into_iter().partition(|(name, value)| {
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
            ignored: check_remaining(&properties)?,
        })
    }
}

fn broker_id(properties: &mut Properties) -> Result<BrokerId, String> {
    let given = ["node.id", "broker.id"].map(|name| Some((name, properties.take(name)?)));
    // In Kafka, -1 leaves `broker.id` unset.
    let mut given =
        given.into_iter().flatten().filter(|(name, text)| (*name, &**text) != ("broker.id", "-1"));
    let Some((name, text)) = given.next() else { return Ok(BrokerId(1)) };
    let id = text.parse().ok().filter(|id| *id >= 0).map(BrokerId);
    let origin = properties.origin(name);
    id.ok_or_else(|| format!("{origin} is `{text}`; it must be a whole number from 0 to {}", i32::MAX))
}

/// Refuses a node of a larger cluster. Otherwise, each container would be a cluster of its own.
fn check_single_node(properties: &mut Properties, id: BrokerId) -> Result<(), String> {
    if let Some(arguments) = properties.variable("STORAGE_FORMAT_ARGS").filter(|it| *it != "--standalone") {
        return Err(format!(
            "STORAGE_FORMAT_ARGS starts with `{}`; only --standalone is supported",
            first_word(arguments)
        ));
    }
    let mut check = |name: &str, is_alone: &dyn Fn(&[String]) -> bool, advice: &str| {
        let items = properties.take_list(name);
        if items.is_empty() || is_alone(&items) {
            return Ok(());
        }
        Err(format!("{} is `{}`, but {ONE_NODE}{advice}", properties.origin(name), items.join(",")))
    };
    let has_both =
        |roles: &[String]| ["broker", "controller"].iter().all(|role| roles.iter().any(|it| it == role));
    check("process.roles", &has_both, "")?;
    check(
        "controller.quorum.voters",
        &|voters| voters.iter().all(|it| it.starts_with(&format!("{id}@"))),
        "",
    )?;
    check("controller.quorum.bootstrap.servers", &|controllers| controllers.len() == 1, "")?;
    // Testcontainers for Python and Node.js expect a ZooKeeper of their own in the same container.
    let is_local = |address: &String| Endpoint::parse(address).is_some_and(|it| is_loopback(it.host()));
    check("zookeeper.connect", &|servers| servers.iter().all(is_local), ". For one broker, remove it")
}

/// Returns an option without its value, which can be a password.
fn first_word(arguments: &str) -> &str {
    arguments.split([' ', '=']).next().unwrap_or_default()
}

/// Refuses the settings without an equivalent that could change a result. Returns the others.
fn check_remaining(properties: &Properties) -> Result<BTreeMap<&'static str, Vec<String>>, String> {
    let mut ignored: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (name, value) in properties.values.iter().filter(|(_, value)| !value.is_empty()) {
        let origin = properties.origin(name);
        match treatment(name) {
            Treatment::Ignored { why } => ignored.entry(why).or_default().push(origin),
            Treatment::Fixed { values, why } => {
                // The order of assignors matters, but not that of protocols.
                let mut items: Vec<_> = value.split(',').map(str::trim).collect();
                if name.ends_with(".protocols") {
                    items.sort_by_key(|item| item.to_ascii_lowercase());
                }
                if !values.iter().any(|it| it.eq_ignore_ascii_case(&items.join(","))) {
                    return Err(format!("{origin} is `{value}`, but {why}; remove the setting"));
                }
            }
        }
    }
    Ok(ignored)
}

/// Takes all broker settings.
fn settings(properties: &mut Properties) -> Result<Configs, String> {
    let mut settings = Configs::new();
    let check = |name: &str, value: &str, origin: String| {
        broker_config::validate_one(name, value).map(drop).map_err(|error| format!("{origin}: {error}"))
    };
    for setting in broker_config::settings().iter().map(|it| it.setting) {
        let name = setting.name;
        // An empty `log.cleanup.policy` keeps all records.
        let is_set = |value: &String| !value.is_empty() || name == "log.cleanup.policy";
        let Some(value) = properties.values.remove(name).filter(is_set) else { continue };
        // Kafka ignores the case of some words, and Python writes `True`.
        let words: &[&str] = match setting.kind {
            ValueKind::Boolean => &["true", "false"],
            ValueKind::OneOf(words) => words,
            _ => &[],
        };
        let word = words.iter().find(|word| word.eq_ignore_ascii_case(&value));
        let value = word.map_or(value, |word| (*word).to_owned());
        check(name, &value, properties.origin(name))?;
        settings.insert(name.to_owned(), value);
    }
    for (larger, name, unit_ms) in LARGER_UNITS {
        let Some(text) = properties.take(larger) else { continue };
        let origin = properties.origin(larger);
        let number: i64 =
            text.parse().map_err(|_| format!("{origin} is `{text}`; it must be a whole number"))?;
        // -1 means no limit.
        let value = number.saturating_mul(unit_ms).max(-1).to_string();
        check(name, &value, origin)?;
        settings.entry(name.to_owned()).or_insert(value);
    }
    // A test does not wait for further members of its group.
    settings.entry("group.initial.rebalance.delay.ms".to_owned()).or_insert_with(|| "0".to_owned());
    Ok(settings)
}
