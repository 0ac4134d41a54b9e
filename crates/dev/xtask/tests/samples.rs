//! The sample configurations describe clusters that can start: the parser of the project accepts
//! each `services.json`, and the related files use the same names and ports.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    reason = "tests fail by panicking, and clippy only exempts functions with a test attribute"
)]

use std::{collections::BTreeSet, path::Path};

use common::Endpoint;
use serde_json::Value;
use settings::services_json::{AuthorizationMode, BrokerEntry, ClusterConfig, ListenerEntry, SecurityMode};

const COMPOSE: &str = include_str!("../../../../docker-compose.yml");
const PRODUCTION: &str = include_str!("../../../../deploy/compose/production.yml");
const PRODUCTION_SERVICES: &str = include_str!("../../../../deploy/compose/services.json");
const PRODUCTION_PAGE: &str = include_str!("../../../../docs/operate/production.md");

/// The containers of production.yml that run a command and exit.
const TASKS: [&str; 3] = ["admin", "certificates", "prometheus-permissions"];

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
    ports.push(strings(&container["command"]).last().unwrap().parse().unwrap());
    for (broker, expected) in config.brokers.iter().zip(&local.brokers) {
        assert_eq!((broker.id, &broker.url), (expected.id, &expected.url));
        let addresses = advertised(broker);
        // `localhost` can resolve to ::1, where the ports are not published.
        assert_eq!(addresses[0], advertised(expected)[0].replace("localhost", "127.0.0.1"));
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

/// The volumes and files of a container, each with its mount point.
fn mounts(container: &Value) -> Vec<(&str, &str)> {
    let all = container.get("volumes").map(strings).unwrap_or_default();
    all.into_iter().map(|it| it.trim_end_matches(":ro").split_once(':').unwrap()).collect()
}

/// The names of the containers that mount a volume.
fn users<'a>(compose: &'a Value, volume: &str) -> BTreeSet<&'a str> {
    let containers = compose["services"].as_object().unwrap().iter();
    let users = containers.filter(|(_, it)| mounts(it).iter().any(|(source, _)| *source == volume));
    users.map(|(name, _)| name.as_str()).collect()
}

#[test]
fn every_process_in_production_has_a_container() {
    let compose = yaml(PRODUCTION);
    let config = services(PRODUCTION_SERVICES);
    let nodes = config
        .metadata_nodes
        .iter()
        .map(|node| ("metadata-node", node.id.to_string(), &node.url, vec![node.port]));
    let brokers = config.brokers.iter().map(|broker| {
        // The second listener is for clients on the host.
        let external = &broker.kafka_listeners()[1];
        assert_eq!(
            compose["services"]["certificates"]["environment"]["PUBLIC_HOST"],
            external.advertised_host
        );
        ("broker", broker.id.to_string(), &broker.url, vec![broker.port, external.port])
    });
    let processes: Vec<_> = nodes.chain(brokers).collect();
    assert_eq!(processes.len(), 6);
    for (command, id, url, ports) in processes {
        let address = endpoint(url);
        let host = address.host();
        let container = &compose["services"][address.host()];
        assert_eq!(strings(&container["command"]), [command, "--id", &id], "{host}");
        assert_eq!(address.port(), ports[0]);
        let published: Vec<String> = ports.iter().map(|port| format!("127.0.0.1:{port}:{port}")).collect();
        assert_eq!(strings(&container["ports"]), published, "{host}");
        let environment = &container["environment"];
        let tls = format!("{host}-tls");
        let files = [
            ("./services.json", environment["DMQ_SERVICES"].as_str().unwrap()),
            (tls.as_str(), config.security.directory.as_str()),
        ];
        assert_eq!(mounts(container)[..2], files);
        assert_eq!(users(&compose, &tls), ["certificates", host].into());
        let own_address = format!("localhost:{}", ports[0]);
        assert_eq!(strings(&container["healthcheck"]["test"]), ["CMD", "dmq", "health", &own_address]);
        assert!(environment.get("OTEL_EXPORTER_OTLP_ENDPOINT").is_some(), "{host}");
    }
}

#[test]
fn production_is_secure_and_no_server_has_the_keys_of_the_administrator() {
    let compose = yaml(PRODUCTION);
    let security = services(PRODUCTION_SERVICES).security;
    assert_eq!((security.mode, security.authorization), (SecurityMode::Required, AuthorizationMode::Enforce));
    assert_eq!(users(&compose, "ca"), ["certificates"].into());
    assert_eq!(users(&compose, "admin-tls"), TASKS.into());
    assert_eq!(strings(&compose["services"]["console"]["ports"]), ["127.0.0.1:8080:8080"]);
}

#[test]
fn every_container_in_production_has_limits_and_servers_are_restarted() {
    let compose = yaml(PRODUCTION);
    for (name, container) in compose["services"].as_object().unwrap() {
        assert_eq!(container["read_only"], true, "{name}");
        assert!(container["mem_limit"].is_string(), "{name}");
        assert!(container["logging"]["options"]["max-size"].is_string(), "{name}");
        assert_eq!(container["restart"] == "unless-stopped", !TASKS.contains(&name.as_str()), "{name}");
        // Concurrent builds of one tag can fail.
        assert_eq!(container.get("build").is_some(), name == "certificates", "{name}");
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../deploy/compose");
        for (source, _) in mounts(container) {
            let is_file = source.starts_with('.') && directory.join(source).exists();
            assert!(is_file || compose["volumes"].get(source).is_some(), "{name}: {source}");
        }
    }
}

#[test]
fn every_metadata_node_in_production_has_its_own_database_server() {
    let compose = yaml(PRODUCTION);
    for node in &services(PRODUCTION_SERVICES).metadata_nodes {
        let name = format!("metadata-{}", node.id);
        let server = format!("postgres-{}", node.id);
        let (socket, directory) = mounts(&compose["services"][&name])[2];
        assert!(node.database.expose().ends_with(&format!("?host={directory}")), "{name}");
        // The server asks for no password, so no other container must reach it.
        assert_eq!(users(&compose, socket), [name.as_str(), server.as_str()].into());
        assert_eq!(compose["services"][&server]["network_mode"], "none");
        assert_eq!(compose["services"][&name]["depends_on"][&server]["condition"], "service_healthy");
        assert!(compose["services"][&server]["image"].as_str().unwrap().starts_with("postgres:"));
        assert_eq!(mounts(&compose["services"][&server])[0], (server.as_str(), "/var/lib/postgresql/data"));
    }
}

#[test]
fn prometheus_scrapes_every_process_in_production() {
    let config = services(PRODUCTION_SERVICES);
    let prometheus = yaml(include_str!("../../../../deploy/compose/prometheus.yml"));
    let jobs = prometheus["scrape_configs"].as_array().unwrap();
    assert!(jobs.iter().all(|job| job["scheme"] == "https" && job["tls_config"]["key_file"].is_string()));
    let scraped: BTreeSet<&str> =
        jobs.iter().flat_map(|job| strings(&job["static_configs"][0]["targets"])).collect();
    let urls = config.metadata_nodes.iter().map(|node| &node.url);
    let expected = urls.chain(config.brokers.iter().map(|broker| &broker.url));
    assert_eq!(scraped, expected.map(|url| url.trim_start_matches("http://")).collect());
}

#[test]
fn the_production_page_lists_the_ports_of_the_sample_for_three_hosts() {
    let sample = include_str!("../../../../deploy/package/three-machines.json");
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
    let firewall = PRODUCTION_PAGE.lines().skip_while(|line| !line.starts_with("| port |"));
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
    for line in
        [format!("FROM rust:{channel}-bookworm AS compiled"), format!("ENV RUSTUP_TOOLCHAIN={channel}")]
    {
        assert!(dockerfile.lines().any(|it| it == line), "{line}");
    }
}

/// This needs no Docker engine.
#[test]
fn both_files_are_valid_with_compose() {
    for file in ["docker-compose.yml", "deploy/compose/production.yml"] {
        let mut compose = std::process::Command::new("docker-compose");
        compose.current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../.."));
        let output = compose.args(["--file", file, "--profile", "*", "config", "--quiet"]).output().unwrap();
        assert!(output.status.success(), "{file}: {}", String::from_utf8_lossy(&output.stderr));
    }
}
