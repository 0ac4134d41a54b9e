//! Tests of the translation from variables to a cluster.

use std::path::Path;

use settings::{Configs, services_json::ClusterConfig};

use super::{
    environment::Properties,
    kafka_only::Treatment,
    kafka_only::UNKNOWN,
    run::{OwnPorts, cluster_config},
    variables::StandaloneConfig,
};

/// Translates `NAME=VALUE` pairs that are separated by white space.
fn translate(text: &str) -> Result<StandaloneConfig, String> {
    StandaloneConfig::new(Properties::new(None, parse(text)))
}

fn with_file(file: &str, variables: &str) -> Result<StandaloneConfig, String> {
    StandaloneConfig::new(Properties::new(Some(("FILE".into(), parse(file))), parse(variables)))
}

fn parse(text: &str) -> Configs {
    let pairs = text.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn ignored(config: &StandaloneConfig) -> Vec<&str> {
    config.ignored.values().flatten().map(String::as_str).collect()
}

fn cluster(text: &str) -> Result<ClusterConfig, String> {
    let ports = OwnPorts { rest_port: 8081, metadata_port: 9091, loopback_port: 19091 };
    cluster_config(&translate(text)?, ports, Path::new("/data")).map_err(|failure| failure.message)
}

fn listeners(text: &str) -> Vec<String> {
    let all = translate(text).unwrap().listeners;
    all.iter().map(|it| format!("{}:{} as {}", it.host, it.port, it.advertised())).collect()
}

fn pairs(settings: &Configs) -> Vec<String> {
    settings.iter().map(|(name, value)| format!("{name}={value}")).collect()
}

#[test]
fn without_variables_kafka_clients_connect_to_port_9092() {
    assert_eq!(listeners("HOSTNAME=box KAFKA_LISTENERS="), ["0.0.0.0:9092 as PLAINTEXT://127.0.0.1:9092"]);
    let config = cluster("").unwrap();
    assert_eq!(config.metadata_urls(), ["http://127.0.0.1:9091"]);
    assert_eq!((config.brokers[0].id.0, config.brokers[0].data_dir.as_str()), (1, "/data/broker"));
    assert!(config.security.is_mode_set);
}

#[test]
fn a_combined_kafka_node_is_translated_completely() {
    let text = "CLUSTER_ID=4L6g3nShT-eMCtK--X86sw KAFKA_NODE_ID=7 KAFKA_BROKER_ID=1 KAFKA_BROKER_RACK=a
        KAFKA_PROCESS_ROLES=controller,broker KAFKA_CONTROLLER_QUORUM_VOTERS=7@localhost:9094
        KAFKA_LISTENERS=host://:9092,BROKER://kafka:9093,CONTROLLER://:9094
        KAFKA_ADVERTISED_LISTENERS=HOST://localhost:32768,CONTROLLER://kafka:9094
        KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=HOST:PLAINTEXT,BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL
        KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_INTER_BROKER_LISTENER_NAME=BROKER";
    let expected = ["0.0.0.0:9092 as HOST://localhost:32768", "kafka:9093 as BROKER://kafka:9093"];
    assert_eq!(listeners(text), expected);
    assert_eq!(ignored(&translate(text).unwrap()), [""; 0]);
    let config = cluster(text).unwrap();
    assert_eq!(config.cluster_id.0, "4L6g3nShT-eMCtK--X86sw");
    assert_eq!((config.brokers[0].id.0, config.brokers[0].rack.as_deref()), (7, Some("a")));
    assert_eq!(config.brokers[0].listeners[0].advertised().to_string(), "DMQ_LOOPBACK://127.0.0.1:19091");
}

#[test]
fn each_list_of_listeners_has_a_default_from_the_other() {
    assert_eq!(listeners("KAFKA_ADVERTISED_LISTENERS=A://kafka:29092"), ["0.0.0.0:29092 as A://kafka:29092"]);
    assert_eq!(listeners("HOSTNAME=box KAFKA_LISTENERS=A://:29092"), ["0.0.0.0:29092 as A://box:29092"]);
}

#[test]
fn own_ports_give_way_to_kafka_listeners() {
    let config = cluster("KAFKA_LISTENERS=A://:9091,B://:9092,C://:19091,D://:8081").unwrap();
    let broker = &config.brokers[0];
    assert_eq!((broker.port, config.metadata_nodes[0].port, broker.listeners[0].port), (8082, 9093, 19092));
}

#[test]
fn a_broker_for_this_machine_opens_no_port_for_others() {
    let config = cluster("KAFKA_LISTENERS=A://localhost:9092").unwrap();
    assert_eq!([&config.brokers[0].host, &config.metadata_nodes[0].host], ["127.0.0.1"; 2]);
}

#[test]
fn the_log_directories_also_contain_the_metadata() {
    let config = cluster("KAFKA_LOG_DIRS=/a,/b KAFKA_LOG_DIR=/c").unwrap();
    assert_eq!(config.brokers[0].data_dirs(), ["/a/broker", "/b/broker"]);
    assert_eq!(config.metadata_nodes[0].database.expose(), "sqlite:/a/metadata/raft.db");
    assert_eq!(cluster("KAFKA_LOG_DIR=/c").unwrap().brokers[0].data_dirs(), ["/c/broker"]);
}

#[test]
fn variables_become_settings_or_are_reported() {
    let text =
        "KAFKA_AUTO_CREATE_TOPICS_ENABLE=False KAFKA_MIN_INSYNC_REPLICAS=1 KAFKA_HEAP_OPTS=-Xmx1g PATH=/bin
        KAFKA_LOG_CLEANUP_POLICY=compact,delete KAFKA_LOG_RETENTION_HOURS=-1 KAFKA_LOG_ROLL_HOURS=2";
    let config = translate(text).unwrap();
    let at_start = [
        "auto.create.topics.enable=false",
        "group.initial.rebalance.delay.ms=0",
        "log.retention.ms=-1",
        "log.roll.ms=7200000",
    ];
    assert_eq!(pairs(&config.start_settings), at_start);
    assert_eq!(
        pairs(&config.stored_settings),
        ["log.cleanup.policy=compact,delete", "min.insync.replicas=1"]
    );
    assert_eq!(ignored(&config), ["KAFKA_HEAP_OPTS"]);
    let one_item = translate("KAFKA_LOG_CLEANUP_POLICY=compact").unwrap();
    assert_eq!(pairs(&one_item.stored_settings), ["log.cleanup.policy=compact"]);
    let both = translate("KAFKA_LOG_RETENTION_HOURS=1 KAFKA_LOG_RETENTION_MS=5000").unwrap();
    assert_eq!(both.start_settings["log.retention.ms"], "5000");
}

#[test]
fn requests_for_security_are_refused() {
    for text in [
        "KAFKA_LISTENERS=SSL://:9093",
        "KAFKA_ADVERTISED_LISTENERS=SASL_PLAINTEXT://kafka:9093",
        "KAFKA_LISTENERS=A://:9092 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=a:sasl_ssl",
        "KAFKA_LISTENERS=A://:9092,SSL://:9093 KAFKA_CONTROLLER_LISTENER_NAMES=SSL",
        "KAFKA_SECURITY_INTER_BROKER_PROTOCOL=SSL",
        "KAFKA_AUTHORIZER_CLASS_NAME=StandardAuthorizer",
        "KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:SSL",
    ] {
        let error = translate(text).unwrap_err();
        assert!(error.contains("dmq up --secure"), "{text}: {error}");
    }
    translate("KAFKA_SECURITY_INTER_BROKER_PROTOCOL=PLAINTEXT SSL_CERT_FILE=/ca.crt").unwrap();
    // Kafka does not use these without a listener for them.
    let unused =
        translate("KAFKA_SSL_KEYSTORE_PASSWORD=secret KAFKA_LISTENER_NAME_A_PLAIN_SASL_JAAS_CONFIG=secret");
    assert!(!format!("{:?}", unused.unwrap()).contains("secret"));
}

#[test]
fn variables_take_precedence_over_the_file() {
    let file =
        "num.partitions=2 log.retention.hours=1 listeners=A://:1 authorizer.class.name=x num.io.threads=8";
    assert!(with_file(file, "").unwrap_err().starts_with("authorizer.class.name in FILE is `x`, but"));
    let config = with_file(file, "KAFKA_NUM_PARTITIONS=3 KAFKA_AUTHORIZER_CLASS_NAME=").unwrap();
    assert_eq!(pairs(&config.start_settings)[1..], ["log.retention.ms=3600000", "num.partitions=3"]);
    assert_eq!((config.listeners[0].port, ignored(&config)), (1, vec!["num.io.threads in FILE"]));
    let moved = with_file("listeners=A://:1", "KAFKA_ADVERTISED_LISTENERS=A://kafka:2").unwrap();
    assert_eq!(moved.listeners[0].port, 2);
}

#[test]
fn the_variables_of_kubernetes_services_are_harmless() {
    for service in ["KAFKA", "KAFKA_SSL", "KAFKA_SECURITY_MANAGER", "KAFKA_CONTROLLER", "KAFKA_AUTHORIZER"] {
        let endings = ["SERVICE_HOST", "SERVICE_PORT", "SERVICE_PORT_SASL_SSL", "PORT", "PORT_9092_TCP_ADDR"];
        let config = translate(&endings.map(|it| format!("{service}_{it}=tcp://10.0.0.1:9092")).join(" "));
        assert_eq!(StandaloneConfig { ignored: [].into(), ..config.unwrap() }, translate("").unwrap());
    }
}

#[test]
fn each_setting_of_kafka_is_known_and_accepts_its_default() {
    let Treatment::Ignored { why: unknown } = UNKNOWN else { unreachable!() };
    let all = include_str!("../../testdata/kafka-defaults.txt").lines().filter(|it| !it.starts_with('#'));
    assert!(all.clone().count() > 350);
    for line in all {
        let (name, default) = line.split_once('=').unwrap();
        with_file(line, "").unwrap_or_else(|error| panic!("{error}"));
        // An empty value is not reported, so use another one.
        let other = with_file(&format!("{name}={default}1"), "");
        assert!(!other.is_ok_and(|config| config.ignored.contains_key(unknown)), "{name}");
    }
}

#[test]
fn values_that_kafka_accepts_work_or_are_refused_by_name() {
    for text in [
        "KAFKA_QUEUED_MAX_REQUEST_BYTES=-1",
        "KAFKA_CONNECTIONS_MAX_IDLE_MS=-1",
        "KAFKA_GROUP_MIN_SESSION_TIMEOUT_MS=0",
        "KAFKA_GROUP_CONSUMER_MIGRATION_POLICY=DISABLED",
        "KAFKA_LOG_ROLL_JITTER_HOURS=1",
        "KAFKA_LOG_CLEANUP_POLICY=",
        "KAFKA_CFG_NUM_PARTITIONS=2",
    ] {
        let config = translate(text).unwrap();
        assert_eq!(config.start_settings.len() + config.stored_settings.len(), 2, "{text}");
    }
    translate("KAFKA_GROUP_COORDINATOR_REBALANCE_PROTOCOLS=classic,consumer,streams,share").unwrap();
    translate("KAFKA_UNSTABLE_API_VERSIONS_ENABLE=true").unwrap();
    for text in [
        "KAFKA_DELETE_TOPIC_ENABLE=false",
        "KAFKA_LOG_CLEANER_ENABLE=false",
        "KAFKA_CREATE_TOPIC_POLICY_CLASS_NAME=a.Policy",
        "KAFKA_GROUP_COORDINATOR_REBALANCE_PROTOCOLS=classic",
        "KAFKA_LISTENER_NAME_A__B_MAX_CONNECTIONS=1",
        "KAFKA_REMOTE_LOG_STORAGE_SYSTEM_ENABLE=true",
        "KAFKA_MAX_CONNECTIONS=0",
        "STORAGE_FORMAT_ARGS=--add-scram=secret",
    ] {
        let (error, (name, _)) = (translate(text).unwrap_err(), text.split_once('=').unwrap());
        assert!(error.starts_with(name) && !error.contains("secret"), "{error}");
    }
}

#[test]
fn nodes_of_larger_clusters_are_refused() {
    for text in [
        "KAFKA_PROCESS_ROLES=broker",
        "KAFKA_PROCESS_ROLES=controller",
        "KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:9093,2@b:9093",
        "KAFKA_CONTROLLER_QUORUM_VOTERS=11@a:9093",
        "KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=a:9093,b:9093",
        "KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181",
    ] {
        assert!(translate(text).unwrap_err().contains("cannot join other nodes"), "{text}");
    }
    translate("KAFKA_ZOOKEEPER_CONNECT=localhost:2181").unwrap();
}

#[test]
fn errors_name_the_invalid_variable() {
    for text in [
        "KAFKA_NODE_ID=-1",
        "KAFKA_LISTENERS=9092",
        "KAFKA_LISTENERS=C://:9093 KAFKA_CONTROLLER_LISTENER_NAMES=C",
        "KAFKA_ADVERTISED_LISTENERS=B://kafka:1 KAFKA_LISTENERS=A://:1",
        "KAFKA_INTER_BROKER_LISTENER_NAME=B",
        "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:TLS",
        "KAFKA_NUM_PARTITIONS=0",
        "KAFKA_LOG_ROLL_HOURS=soon",
    ] {
        let (name, _) = text.split_once('=').unwrap();
        assert!(translate(text).unwrap_err().starts_with(name), "{text}");
    }
    assert!(cluster("CLUSTER_ID=a/b").unwrap_err().contains("clusterId"));
}
