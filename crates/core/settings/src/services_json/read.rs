//! Parses `services.json`, as declared in `fields`. Rules that involve several fields are in
//! `checks`.

use std::time::Duration;

use common::{
    BrokerId, ClusterId, Endpoint, ListenerName, NodeId, SecurityProtocol,
    endpoint::{self, is_loopback, plain_host},
};

use super::{
    broker_defaults::{self, BrokerDefaults},
    cluster::{BrokerEntry, ClusterConfig, MetadataNodeEntry, default_data_dir, default_database},
    database::DatabaseUrl,
    error::{ConfigError, ConfigErrors},
    fields::{self, Field, FieldKind, Presence, Section},
    json::JsonNode,
    listeners::ListenerEntry,
    security::{OidcConfig, SecurityConfig},
    timings::{BrokerTimings, RaftTimings, TimingProfile},
};

/// The maximum size of the file. Even large clusters need only a few hundred kB.
const FILE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// The maximum length of host names, paths and URLs.
const TEXT_BYTES_MAX: usize = 4096;

/// Parses the text.
///
/// An invalid field is replaced by its default, so that the rest of the file can be checked as
/// well. The configuration is valid only if the list of errors is empty.
pub(super) fn cluster(text: &str) -> Result<(ClusterConfig, Vec<ConfigError>), ConfigErrors> {
    let file_error = |problem: String| ConfigErrors(vec![ConfigError { path: "(file)".to_owned(), problem }]);
    if text.len() > FILE_BYTES_MAX {
        return Err(file_error(format!(
            "the file is {} bytes long; the maximum is {FILE_BYTES_MAX}",
            text.len()
        )));
    }
    let node: JsonNode =
        serde_json::from_str(text).map_err(|error| file_error(format!("invalid JSON: {error}")))?;
    let mut errors = Vec::new();
    let file = ObjectReader::new(String::new(), &node, &fields::FILE, &mut errors);
    let services = file.section("services", &mut errors);
    let metadata_nodes: Vec<MetadataNodeEntry> = services
        .list("metadata-services", &mut errors)
        .iter()
        .map(|node| metadata_node(node, &mut errors))
        .collect();
    let brokers =
        services.list("storage-services", &mut errors).iter().map(|node| broker(node, &mut errors)).collect();
    let broker_defaults = services.entry("storage-defaults", &mut errors).1.cloned().map(BrokerDefaults);
    let all_loopback = metadata_nodes.iter().all(|node| is_loopback(&node.host));
    let (profile, raft) = raft(&file.section("raft", &mut errors), all_loopback, &mut errors);
    let broker = broker_timings(&file.section("broker", &mut errors), &mut errors);
    let cluster_id = ClusterId(file.text("clusterId", &mut errors).unwrap_or_default());
    let security = security(&file.section("security", &mut errors), &mut errors);
    let warnings = Vec::new();
    let config = ClusterConfig {
        cluster_id,
        metadata_nodes,
        brokers,
        broker_defaults,
        profile,
        raft,
        broker,
        security,
        warnings,
    };
    Ok((config, errors))
}

type Errors = Vec<ConfigError>;

fn metadata_node(object: &ObjectReader<'_>, errors: &mut Errors) -> MetadataNodeEntry {
    let id = object.integer("id", errors).unwrap_or_default();
    let host = object.host(errors);
    let port = object.port("port", errors);
    MetadataNodeEntry {
        id: NodeId(id),
        url: object.url(&host, port.unwrap_or_default(), errors),
        host,
        port: port.unwrap_or_default(),
        database: object.database("database", errors).unwrap_or_else(|| default_database(id)),
    }
}

fn broker(object: &ObjectReader<'_>, errors: &mut Errors) -> BrokerEntry {
    let id = i32::try_from(object.integer("id", errors).unwrap_or_default()).unwrap_or_default();
    broker_with_id(object, id, errors)
}

/// Parses `storage-defaults`, in which `{id}` has been replaced.
pub(super) fn default_broker(node: &JsonNode, id: BrokerId, errors: &mut Errors) -> BrokerEntry {
    let object = ObjectReader::new(broker_defaults::PATH.to_owned(), node, &fields::BROKER_DEFAULTS, errors);
    broker_with_id(&object, id.0, errors)
}

fn broker_with_id(object: &ObjectReader<'_>, id: i32, errors: &mut Errors) -> BrokerEntry {
    let host = object.host(errors);
    let port = object.port("port", errors);
    let advertised = object.optional_host("advertisedHost", errors);
    let url = object.url(advertised.as_ref().unwrap_or(&host), port.unwrap_or_default(), errors);
    let mut broker = BrokerEntry {
        id: BrokerId(id),
        host,
        port: port.unwrap_or_default(),
        kafka_port: object.port("kafkaPort", errors),
        kafka_host: advertised.filter(|host| Endpoint::parse_url(&url).is_none_or(|url| url.host() != host)),
        url,
        listeners: Vec::new(),
        data_dir: object.text("dataDir", errors).unwrap_or_else(|| default_data_dir(id)),
        rack: object.text("rack", errors),
    };
    let listeners = object.list("listeners", errors);
    broker.listeners = listeners.iter().map(|object| listener(object, &broker, errors)).collect();
    broker
}

fn listener(object: &ObjectReader<'_>, broker: &BrokerEntry, errors: &mut Errors) -> ListenerEntry {
    let name = object.text("name", errors).and_then(|name| ListenerName::new(&name).ok());
    let name = name.unwrap_or(ListenerName::PLAINTEXT);
    let protocol = object.text("protocol", errors);
    let protocol = SecurityProtocol::ALL.into_iter().find(|it| protocol.as_deref() == Some(it.as_str()));
    let port = object.port("port", errors).unwrap_or_default();
    ListenerEntry {
        protocol: protocol.unwrap_or_else(|| SecurityProtocol::of_listener(&name)),
        name,
        host: object.optional_host("host", errors).unwrap_or_else(|| broker.host.clone()),
        port,
        advertised_host: object
            .optional_host("advertisedHost", errors)
            .unwrap_or_else(|| broker.kafka_advertised_host()),
        advertised_port: object.port("advertisedPort", errors).unwrap_or(port),
        certificate: object.text("certificate", errors),
        tls_ends_at_proxy: object.text("tlsEndsAt", errors).as_deref() == Some("proxy"),
    }
}

fn raft(object: &ObjectReader<'_>, all_loopback: bool, errors: &mut Errors) -> (TimingProfile, RaftTimings) {
    let profile = match object.text("profile", errors).as_deref() {
        Some("local") => TimingProfile::Local,
        Some("remote") => TimingProfile::Remote,
        _ if all_loopback => TimingProfile::Local,
        _ => TimingProfile::Remote,
    };
    let mut timings = profile.raft();
    if let Some(heartbeat) = object.integer("heartbeatMs", errors).filter(|ms| *ms > 0) {
        timings.heartbeat = Duration::from_millis(heartbeat);
    }
    if let Some((min, max)) = object.pair("electionTimeoutMs", errors).filter(|pair| *pair != (0, 0)) {
        timings.election_timeout_min = Duration::from_millis(min);
        timings.election_timeout_max = Duration::from_millis(max);
    }
    (profile, timings)
}

fn broker_timings(object: &ObjectReader<'_>, errors: &mut Errors) -> BrokerTimings {
    let default = BrokerTimings::default();
    let mut ms = |name, default| object.integer(name, errors).map_or(default, Duration::from_millis);
    let session_timeout = ms("sessionTimeoutMs", default.session_timeout);
    let request_timeout = ms("requestTimeoutMs", Duration::ZERO);
    BrokerTimings {
        heartbeat: ms("heartbeatMs", default.heartbeat),
        session_timeout,
        request_timeout: if request_timeout.is_zero() {
            (session_timeout / 3).min(default.request_timeout)
        } else {
            request_timeout
        },
        metadata_refresh: ms("metadataRefreshMs", default.metadata_refresh),
        leader_rebalance: ms("leaderRebalanceMs", default.leader_rebalance),
        leader_return_delay: object.integer("leaderReturnDelayMs", errors).map(Duration::from_millis),
    }
}

fn security(object: &ObjectReader<'_>, errors: &mut Errors) -> SecurityConfig {
    let default = SecurityConfig::default();
    let is_mode_set = object.entry("mode", errors).1.is_some();
    let mode = object.text("mode", errors).and_then(|mode| mode.parse().ok());
    let authorization = object.text("authorization", errors).and_then(|mode| mode.parse().ok());
    SecurityConfig {
        mode: mode.unwrap_or(default.mode),
        is_mode_set,
        directory: object.text("directory", errors).unwrap_or(default.directory),
        authorization: authorization.unwrap_or(default.authorization),
        super_users: object.text("superUsers", errors),
        certificate_names: object.text("certificateNames", errors),
        oidc: oidc(&object.section("oidc", errors), errors),
    }
}

fn oidc(object: &ObjectReader<'_>, errors: &mut Errors) -> Option<OidcConfig> {
    let mut text = |name| object.text(name, errors);
    let issuer = text("issuer");
    let audience = text("audience");
    let user_claim = text("userClaim")?;
    let groups_claim = text("groupsClaim")?;
    Some(OidcConfig { issuer: issuer?, audience: audience?, user_claim, groups_claim })
}

/// Reads the fields of an object in the file.
struct ObjectReader<'a> {
    path: String,
    /// `None` if the object is missing or not an object. Its fields then cause no further errors.
    entries: Option<&'a [(String, JsonNode)]>,
    section: &'static Section,
}

impl<'a> ObjectReader<'a> {
    /// Checks that `node` is an object without unknown fields.
    fn new(path: String, node: &'a JsonNode, section: &'static Section, errors: &mut Errors) -> Self {
        let entries = match node {
            JsonNode::Object(entries) => Some(entries.as_slice()),
            other => {
                let path = if path.is_empty() { "(file)".to_owned() } else { path.clone() };
                let problem = format!("{} is invalid; it must be an object in braces", other.quote());
                errors.push(ConfigError { path, problem });
                None
            }
        };
        let object = Self { path, entries, section };
        let entries = entries.unwrap_or_default();
        for (name, _) in entries.iter().filter(|(name, _)| section.field(name).is_none()) {
            let known: Vec<&str> = section.fields.iter().map(|field| field.name).collect();
            let name = JsonNode::Text(name.clone()).quote();
            let problem = format!("unknown field {name}; the fields are {}", known.join(", "));
            let path = if object.path.is_empty() { "(file)".to_owned() } else { object.path.clone() };
            errors.push(ConfigError { path, problem });
        }
        object
    }

    fn path_of(&self, name: &str) -> String {
        if self.path.is_empty() { name.to_owned() } else { format!("{}.{name}", self.path) }
    }

    /// Returns a field's declaration, and its value if present.
    fn entry(&self, name: &'static str, errors: &mut Errors) -> (&'static Field, Option<&'a JsonNode>) {
        let field = self.section.field(name).expect("the parser reads only declared fields");
        let entries = self.entries.unwrap_or_default();
        let node = entries.iter().find(|(known, _)| known == name).map(|(_, node)| node);
        if node.is_none() && field.presence == Presence::Required && self.entries.is_some() {
            let problem = format!("the field is missing; it must be {}", expected(&field.kind));
            errors.push(ConfigError { path: self.path_of(name), problem });
        }
        (field, node)
    }

    fn report_invalid(&self, field: &Field, node: &JsonNode, errors: &mut Errors) {
        let value = if field.kind == FieldKind::Database { "this value".to_owned() } else { node.quote() };
        let problem = format!("{value} is invalid; it must be {}", expected(&field.kind));
        errors.push(ConfigError { path: self.path_of(field.name), problem });
    }

    fn section(&self, name: &'static str, errors: &mut Errors) -> ObjectReader<'a> {
        let (field, node) = self.entry(name, errors);
        let FieldKind::Section(section) = field.kind else { wrong_declaration(field) };
        let path = self.path_of(name);
        match node {
            Some(node) => ObjectReader::new(path, node, section, errors),
            None => ObjectReader { path, entries: None, section },
        }
    }

    fn list(&self, name: &'static str, errors: &mut Errors) -> Vec<ObjectReader<'a>> {
        let (field, node) = self.entry(name, errors);
        let FieldKind::List(section, min, max) = field.kind else { wrong_declaration(field) };
        let Some(node) = node else { return Vec::new() };
        match node {
            JsonNode::Array(items) if (min..=max).contains(&items.len()) => items
                .iter()
                .enumerate()
                .map(|(position, item)| {
                    ObjectReader::new(format!("{}[{position}]", self.path_of(name)), item, section, errors)
                })
                .collect(),
            other => {
                self.report_invalid(field, other, errors);
                Vec::new()
            }
        }
    }

    fn integer(&self, name: &'static str, errors: &mut Errors) -> Option<u64> {
        let (field, node) = self.entry(name, errors);
        let FieldKind::Integer(bounds, unit) = &field.kind else { wrong_declaration(field) };
        let node = node?;
        let value = as_integer(node, unit).filter(|value| bounds.contains(value));
        if value.is_none() {
            self.report_invalid(field, node, errors);
        }
        value
    }

    fn port(&self, name: &'static str, errors: &mut Errors) -> Option<u16> {
        self.integer(name, errors).and_then(|port| u16::try_from(port).ok())
    }

    fn pair(&self, name: &'static str, errors: &mut Errors) -> Option<(u64, u64)> {
        let (field, node) = self.entry(name, errors);
        let FieldKind::IntegerPair(bounds, unit) = &field.kind else { wrong_declaration(field) };
        let node = node?;
        let pair = match node {
            JsonNode::Array(items) => match items.as_slice() {
                [first, second] => as_integer(first, unit).zip(as_integer(second, unit)),
                _ => None,
            },
            _ => None,
        };
        let pair = pair.filter(|(first, second)| bounds.contains(first) && bounds.contains(second));
        if pair.is_none() {
            self.report_invalid(field, node, errors);
        }
        pair
    }

    /// Returns the text of a field, or its default.
    fn text(&self, name: &'static str, errors: &mut Errors) -> Option<String> {
        let (field, node) = self.entry(name, errors);
        match node {
            Some(JsonNode::Text(text)) if is_valid_text(&field.kind, text) => Some(text.clone()),
            Some(node) => {
                self.report_invalid(field, node, errors);
                None
            }
            None => match field.presence {
                Presence::Default(json) => serde_json::from_str(json).ok(),
                Presence::Required | Presence::Derived(_) => None,
            },
        }
    }

    /// Returns the field `host`, or its default.
    fn host(&self, errors: &mut Errors) -> String {
        self.optional_host("host", errors).unwrap_or_default()
    }

    /// Returns a host, with any brackets around an IPv6 address removed.
    fn optional_host(&self, name: &'static str, errors: &mut Errors) -> Option<String> {
        self.text(name, errors).map(|host| plain_host(&host).into_owned())
    }

    fn url(&self, host: &str, port: u16, errors: &mut Errors) -> String {
        let url = self.text("url", errors).unwrap_or_else(|| Endpoint::new(host, port).url());
        url.trim_end_matches('/').to_owned()
    }

    fn database(&self, name: &'static str, errors: &mut Errors) -> Option<DatabaseUrl> {
        let (field, node) = self.entry(name, errors);
        let Some(JsonNode::Text(text)) = node else {
            if let Some(node) = node {
                self.report_invalid(field, node, errors);
            }
            return None;
        };
        match DatabaseUrl::parse(text) {
            Ok(url) => Some(url),
            Err(error) => {
                errors.push(ConfigError { path: self.path_of(name), problem: error.to_string() });
                None
            }
        }
    }
}

/// Panics, because the parser and the declarations disagree. The tests of this module would detect
/// it.
#[allow(clippy::panic, reason = "cannot depend on input: both sides are constants of this module")]
fn wrong_declaration(field: &Field) -> ! {
    panic!("the field {} is declared as {:?}", field.name, field.kind)
}

/// Reads a number. A time can also be text with a unit, such as `"3s"`.
fn as_integer(node: &JsonNode, unit: &str) -> Option<u64> {
    match node {
        JsonNode::Number(number) => number.as_u64(),
        JsonNode::Text(text) if unit == "ms" && text.ends_with(char::is_alphabetic) => {
            crate::Quantity::Milliseconds.parse(text)
        }
        _ => None,
    }
}

fn is_valid_text(kind: &FieldKind, text: &str) -> bool {
    if text.is_empty() || text.len() > TEXT_BYTES_MAX || text.chars().any(char::is_control) {
        return false;
    }
    match kind {
        FieldKind::Name(length_max) => text.len() <= *length_max && text.bytes().all(is_name_byte),
        FieldKind::Text(bytes_max) => text.len() <= *bytes_max,
        FieldKind::Choice(words) => words.contains(&text),
        FieldKind::Host => endpoint::check_host(text).is_ok(),
        FieldKind::Url => Endpoint::parse_url(text).is_some(),
        FieldKind::HttpsUrl => is_https_url(text),
        FieldKind::Directory | FieldKind::Database => true,
        FieldKind::Integer(..) | FieldKind::IntegerPair(..) | FieldKind::Section(_) | FieldKind::List(..) => {
            false
        }
    }
}

/// Whether a string is an HTTPS URL with only a host, a port and a path.
fn is_https_url(text: &str) -> bool {
    let Some(rest) = text.strip_prefix("https://") else { return false };
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let is_authority = endpoint::check_host(authority).is_ok() || Endpoint::parse(authority).is_some();
    is_authority && path.bytes().all(|byte| byte.is_ascii_graphic() && !b"?#\"<>\\^`{|}".contains(&byte))
}

fn is_name_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'-')
}

/// Completes the sentence "it must be ...".
fn expected(kind: &FieldKind) -> String {
    match kind {
        FieldKind::Integer(bounds, unit) => {
            format!("a whole number from {} to {} {unit}", bounds.start(), bounds.end()).trim_end().to_owned()
        }
        FieldKind::IntegerPair(bounds, unit) => {
            let text = format!("two whole numbers from {} to {} {unit}", bounds.start(), bounds.end());
            format!("{}, the minimum and the maximum, for example [200, 300]", text.trim_end())
        }
        FieldKind::Name(length_max) => {
            format!("a string of 1 to {length_max} characters from a-z A-Z 0-9 . _ -")
        }
        FieldKind::Text(bytes_max) => {
            format!("a string of 1 to {bytes_max} bytes without control characters")
        }
        FieldKind::Choice(words) => format!("one of {}", words.join(", ")),
        FieldKind::Host => "a host name or an IP address without a zone identifier".to_owned(),
        FieldKind::Url => "a URL like http://host:port".to_owned(),
        FieldKind::HttpsUrl => "a URL like https://host/path".to_owned(),
        FieldKind::Database => {
            "a string, `sqlite:<path>` or `postgres://<user>@<host>/<database>`".to_owned()
        }
        FieldKind::Directory => "the path of a directory".to_owned(),
        FieldKind::Section(_) => "an object in braces".to_owned(),
        FieldKind::List(_, min, max) => format!("a list of {min} to {max} objects"),
    }
}
