//! The sample configurations describe clusters that can start: the parser of the project accepts
//! each `services.json`, and the related files use the same names and ports.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "tests fail by panicking, and clippy only exempts functions with a test attribute"
)]

use std::collections::BTreeSet;

use common::Endpoint;
use serde_json::Value;
use settings::services_json::{BrokerEntry, ClusterConfig, ListenerEntry};

const COMPOSE: &str = include_str!("../../../../docker-compose.yml");
const PRODUCTION: &str = include_str!("../../../../deploy/compose/production.yml");
const OPERATIONS: &str = include_str!("../../../../docs/operate/operations.md");

fn yaml(text: &str) -> Value {
    serde_saphyr::from_str(text).expect("the file is YAML")
}

fn services(text: &str) -> ClusterConfig {
    let config = ClusterConfig::parse(text).unwrap_or_else(|errors| panic!("{errors}"));
    assert_eq!(config.warnings, [""; 0]);
    let nodes = config.metadata_nodes.iter().map(|node| &node.host);
    let is_local =
        nodes.chain(config.brokers.iter().map(|broker| &broker.host)).all(|host| host == "localhost");
    assert!(is_local || config.security.is_mode_set, "the processes refuse to start");
    config
}

/// Compose writes a literal `$` as `$$`.
fn inline_config(compose: &Value, name: &str) -> String {
    let content = compose.pointer(&format!("/configs/{name}/content")).and_then(Value::as_str);
    content.expect("an inline config").replace("$$", "$")
}

fn endpoint(url: &str) -> Endpoint {
    Endpoint::parse_url(url).expect("a URL")
}

/// The addresses that clients of the broker's listeners receive.
fn advertised(broker: &BrokerEntry) -> Vec<String> {
    broker.kafka_listeners().iter().map(|it| it.advertised().endpoint().to_string()).collect()
}

fn strings(list: &Value) -> Vec<&str> {
    list.as_array().expect("a list").iter().map(|item| item.as_str().expect("a string")).collect()
}

#[test]
fn compose_starts_the_cluster_of_dmq_up_for_clients_on_this_machine() {
    let compose = yaml(COMPOSE);
    let config = services(&inline_config(&compose, "services"));
    let local = ClusterConfig::local(3, 3);
    assert_eq!(config.metadata_urls(), local.metadata_urls());
    assert_eq!(config.raft, local.raft);
    let containers = compose["services"].as_object().unwrap();
    assert_eq!(containers.len(), 1);
    let container = &containers["dmq"];
    let mut ports: Vec<u16> = config.metadata_nodes.iter().map(|node| node.port).collect();
    for (broker, expected) in config.brokers.iter().zip(&local.brokers) {
        assert_eq!((broker.id, &broker.url), (expected.id, &expected.url));
        let addresses = advertised(broker);
        assert_eq!(addresses[..1], advertised(expected));
        assert!(addresses[1].starts_with("dmq:"), "{addresses:?}");
        ports.extend([broker.port, broker.kafka_listeners()[0].port]);
    }
    let published: BTreeSet<String> = ports.iter().map(|port| format!("127.0.0.1:{port}:{port}")).collect();
    assert_eq!(
        strings(&container["ports"]).into_iter().map(str::to_owned).collect::<BTreeSet<_>>(),
        published
    );
    assert_eq!(container["hostname"], "dmq");
    assert_eq!(container["configs"][0]["target"], container["environment"]["DMQ_SERVICES"]);
    assert!(!COMPOSE.contains("${"), "no variable must be set");
}

#[test]
fn every_process_in_production_has_a_container() {
    let compose = yaml(PRODUCTION);
    let config = services(&inline_config(&compose, "services"));
    let nodes = config
        .metadata_nodes
        .iter()
        .map(|node| ("metadata-node", node.id.to_string(), &node.host, &node.url, vec![node.port]));
    let brokers = config.brokers.iter().map(|broker| {
        // The second listener is for clients on the host.
        let external = &broker.kafka_listeners()[1];
        assert_eq!(external.advertised().host, "localhost");
        ("broker", broker.id.to_string(), &broker.host, &broker.url, vec![broker.port, external.port])
    });
    let processes: Vec<_> = nodes.chain(brokers).collect();
    assert_eq!(processes.len(), 6);
    for (command, id, host, url, ports) in processes {
        let container = &compose["services"][host];
        assert_eq!(strings(&container["command"]), [command, "--id", &id], "{host}");
        assert_eq!(endpoint(url), Endpoint::new(host, ports[0]));
        let published: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}:{port}")).collect();
        assert_eq!(strings(&container["ports"]), published, "{host}");
        assert_eq!(container["configs"][0]["target"], container["environment"]["DMQ_SERVICES"]);
        let ready = format!("{url}/readyz");
        assert_eq!(strings(&container["healthcheck"]["test"]).last(), Some(&ready.as_str()));
        assert_eq!(container["build"], "../..");
    }
}

#[test]
fn production_has_a_console_for_this_machine() {
    let compose = yaml(PRODUCTION);
    let console = &compose["services"]["console"];
    assert_eq!(strings(&console["command"]), ["console", "--host", "0.0.0.0"]);
    assert_eq!(strings(&console["ports"]), ["127.0.0.1:8080:8080"]);
    assert_eq!(console["configs"][0]["target"], console["environment"]["DMQ_SERVICES"]);
}

#[test]
fn every_metadata_node_in_production_has_its_own_database_server() {
    let compose = yaml(PRODUCTION);
    let config = services(&inline_config(&compose, "services"));
    let mut servers = BTreeSet::new();
    for node in &config.metadata_nodes {
        let database = node.database.expose();
        assert!(database.contains("${DMQ_DB_PASSWORD}"), "the password comes from the environment");
        let server = database.rsplit('@').next().and_then(|tail| tail.split('/').next()).unwrap().to_owned();
        let container = &compose["services"][&node.host];
        assert!(container["environment"]["DMQ_DB_PASSWORD"].is_string());
        assert_eq!(container["depends_on"][&server]["condition"], "service_healthy");
        assert!(compose["services"][&server]["image"].as_str().unwrap().starts_with("postgres:"));
        let volume = compose["services"][&server]["volumes"][0].as_str().unwrap();
        assert!(compose["volumes"].as_object().unwrap().contains_key(volume.split(':').next().unwrap()));
        servers.insert(server);
    }
    assert_eq!(servers.len(), 3, "voters with a shared database server would fail together");
}

#[test]
fn prometheus_scrapes_every_process_in_production() {
    let compose = yaml(PRODUCTION);
    let config = services(&inline_config(&compose, "services"));
    let prometheus = yaml(&inline_config(&compose, "prometheus"));
    let jobs = prometheus["scrape_configs"].as_array().unwrap();
    let scraped: BTreeSet<&str> =
        jobs.iter().flat_map(|job| strings(&job["static_configs"][0]["targets"])).collect();
    let urls = config.metadata_nodes.iter().map(|node| &node.url);
    let expected = urls.chain(config.brokers.iter().map(|broker| &broker.url));
    assert_eq!(scraped, expected.map(|url| url.trim_start_matches("http://")).collect());
}

#[test]
fn every_process_in_production_sends_traces_to_jaeger() {
    let compose = yaml(PRODUCTION);
    let config = services(&inline_config(&compose, "services"));
    let nodes = config.metadata_nodes.iter().map(|node| &node.host);
    for host in nodes.chain(config.brokers.iter().map(|broker| &broker.host)) {
        let url = &compose["services"][host]["environment"]["OTEL_EXPORTER_OTLP_ENDPOINT"];
        assert_eq!(url, "http://jaeger:4318", "{host}");
    }
    let image = compose["services"]["jaeger"]["image"].as_str().unwrap();
    assert!(image.starts_with("jaegertracing/jaeger:"), "{image}");
}

#[test]
fn the_operations_page_describes_the_sample_for_three_machines() {
    let sample = include_str!("../../../../deploy/package/three-machines.json");
    assert!(OPERATIONS.contains(&format!("```json\n{sample}```\n")), "the page contains the sample");
    let config = services(sample);
    let machines = |urls: Vec<&String>| -> Vec<String> {
        urls.into_iter().map(|url| endpoint(url).host().to_owned()).collect()
    };
    let nodes = machines(config.metadata_nodes.iter().map(|node| &node.url).collect());
    assert_eq!(nodes.len(), 3);
    assert_eq!(nodes, machines(config.brokers.iter().map(|broker| &broker.url).collect()));
    let listeners: Vec<ListenerEntry> =
        config.brokers.iter().flat_map(BrokerEntry::kafka_listeners).collect();
    let ports = config.metadata_nodes.iter().map(|node| node.port);
    let ports = ports.chain(config.brokers.iter().map(|broker| broker.port));
    let ports: BTreeSet<u16> = ports.chain(listeners.iter().map(|listener| listener.port)).collect();
    let firewall = OPERATIONS.lines().skip_while(|line| !line.starts_with("| port |"));
    let rows = firewall.take_while(|line| line.starts_with('|'));
    let documented: BTreeSet<u16> =
        rows.filter_map(|row| row.split('|').nth(1)?.trim().parse().ok()).collect();
    assert_eq!(documented, ports);
}

#[test]
fn commands_find_the_cluster_of_the_debian_package_without_options() {
    let config = services(include_str!("../../../../deploy/package/services.json"));
    let local = ClusterConfig::local(1, 1);
    assert_eq!(config.metadata_urls(), local.metadata_urls());
    assert_eq!(config.brokers.len(), 1);
    assert_eq!(advertised(&config.brokers[0]), advertised(&local.brokers[0]));
}

#[test]
fn the_image_uses_the_pinned_toolchain() {
    let channel = include_str!("../../../../rust-toolchain.toml")
        .lines()
        .find_map(|line| line.strip_prefix("channel = "))
        .expect("the toolchain has a channel")
        .trim_matches('"');
    let dockerfile = include_str!("../../../../Dockerfile");
    for line in [format!("FROM rust:{channel}-bookworm AS build"), format!("ENV RUSTUP_TOOLCHAIN={channel}")]
    {
        assert!(dockerfile.lines().any(|it| it == line), "{line}");
    }
}
