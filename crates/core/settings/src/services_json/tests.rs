//! Errors for invalid files, and tests that no file causes a panic.

use std::time::Duration;

use proptest::prelude::*;

use super::{fields::TIMING_MS_MAX, *};

const SHIPPED: &str = include_str!("../../../../../services.json");

/// The shipped file with one text replaced by another.
fn changed(from: &str, to: &str) -> String {
    assert!(SHIPPED.contains(from), "{from}");
    SHIPPED.replacen(from, to, 1)
}

fn errors(text: &str) -> Vec<String> {
    ClusterConfig::parse(text).unwrap_err().0.iter().map(ToString::to_string).collect()
}

#[test]
fn the_shipped_file_is_the_built_in_cluster() {
    assert_eq!(ClusterConfig::parse(SHIPPED).unwrap(), ClusterConfig::local(3, 3));
}

#[test]
fn all_other_fields_are_optional() {
    let text = r#"{"clusterId": "c", "services": {"metadata-services": [{"id": 7, "port": 9000}],
        "storage-services": [{"id": 1, "port": 8000}]}}"#;
    let config = ClusterConfig::parse(text).unwrap();
    assert_eq!(config.metadata_nodes, [MetadataNodeEntry::local(7, 9000)]);
    assert_eq!(config.brokers, [BrokerEntry::local(1, 8000, None)]);
    assert_eq!(config.raft, TimingProfile::Local.raft());
    assert_eq!(config.broker, BrokerTimings::default());
}

#[test]
fn a_rendered_configuration_is_parsed_to_itself() {
    let mut encrypted = ClusterConfig::local(3, 3);
    encrypted.security = SecurityConfig {
        mode: SecurityMode::Optional,
        is_mode_set: true,
        directory: "/etc/dmq".to_owned(),
        authorization: AuthorizationMode::Report,
        super_users: Some("User:admin".to_owned()),
        certificate_names: Some("DEFAULT".to_owned()),
        oidc: Some(OidcConfig {
            issuer: "https://login.example.com:8443/realms/dmq".to_owned(),
            audience: "dmq".to_owned(),
            user_claim: "email".to_owned(),
            groups_claim: "groups".to_owned(),
        }),
    };
    let mut plain = ClusterConfig::local(1, 1);
    plain.security.is_mode_set = true;
    plain.broker.leader_return_delay = Some(Duration::ZERO);
    for config in
        [ClusterConfig::local(1, 0), ClusterConfig::local(3, 3), ClusterConfig::local(7, 9), encrypted, plain]
    {
        assert_eq!(ClusterConfig::parse(&config.to_json()).unwrap(), config);
    }
}

/// Broker 101 with two listeners, as in a container whose ports are published on the host.
const LISTENERS: &str = r#""listeners": [{"name": "INTERNAL", "host": "0.0.0.0", "port": 9192,
    "advertisedHost": "broker-101"}, {"name": "external", "port": 19092, "advertisedPort": 7000}]"#;

#[test]
fn a_broker_can_have_several_listeners() {
    let config = ClusterConfig::parse(&changed(r#""kafkaPort": 19092"#, LISTENERS)).unwrap();
    let listeners = config.brokers[0].kafka_listeners();
    let advertised: Vec<String> = listeners.iter().map(|it| it.advertised().to_string()).collect();
    assert_eq!(advertised, ["INTERNAL://broker-101:9192", "EXTERNAL://localhost:7000"]);
    assert_eq!((listeners[0].host.as_str(), listeners[1].host.as_str()), ("0.0.0.0", "localhost"));
    assert_eq!(ClusterConfig::parse(&config.to_json()).unwrap(), config);
    let single = config.brokers[1].kafka_listeners();
    assert_eq!(single, [ListenerEntry::plaintext("localhost", 19093, "localhost")]);
}

#[test]
fn only_listeners_for_clients_have_their_own_tls_settings() {
    let with = |name: &str, fields: &str| {
        changed(r#""kafkaPort": 19092"#, &LISTENERS.replace(name, &format!("{name}, {fields}")))
    };
    let proxy = r#""protocol": "SASL_SSL", "tlsEndsAt": "proxy""#;
    let mut config = ClusterConfig::parse(&with(r#""external""#, proxy)).unwrap();
    assert!(config.brokers[0].listeners[1].tls_ends_at_proxy);
    assert_eq!(ClusterConfig::parse(&config.to_json()).unwrap(), config);
    config.brokers[0].listeners[1].certificate = Some("public".to_owned());
    for (text, expected) in [
        (config.to_json(), "[1].certificate: the proxy presents"),
        (with(r#""INTERNAL""#, proxy), "[0].tlsEndsAt: other brokers"),
        (with(r#""INTERNAL""#, r#""certificate": "public""#), "[0].certificate: other brokers"),
        (with(r#""external""#, r#""tlsEndsAt": "proxy""#), "must log in"),
        (with(r#""external""#, r#""certificate": "public""#), "does not use TLS"),
    ] {
        assert!(errors(&text)[0].contains(expected), "{expected}");
    }
}

#[test]
fn the_advertised_host_is_the_short_form_for_a_single_listener() {
    let listen = r#""host": "localhost", "port": 8081, "url": "http://localhost:8081""#;
    let anywhere = r#""host": "0.0.0.0", "port": 8081"#;
    let cases = [
        (format!(r#"{anywhere}, "advertisedHost": "dmq-1""#), "http://dmq-1:8081", "dmq-1"),
        (format!(r#"{listen}, "advertisedHost": "dmq-1""#), "http://localhost:8081", "dmq-1"),
        (format!(r#"{anywhere}, "url": "http://dmq-1:80""#), "http://dmq-1:80", "dmq-1"),
    ];
    for (fields, url, kafka) in cases {
        let config = ClusterConfig::parse(&changed(listen, &fields)).unwrap();
        let broker = &config.brokers[0];
        assert_eq!(broker.url, url);
        let listener = broker.kafka_listeners()[0].advertised();
        assert_eq!((listener.host.as_str(), listener.port), (kafka, 19092));
        assert_eq!(config.warnings, [""; 0]);
        assert_eq!(ClusterConfig::parse(&config.to_json()).unwrap(), config);
    }
    let unreachable = ClusterConfig::parse(&changed(listen, anywhere)).unwrap();
    assert!(unreachable.warnings[0].ends_with("set its `advertisedHost`"), "{:?}", unreachable.warnings);
}

#[test]
fn listeners_that_clients_cannot_use_are_rejected() {
    let with = |from: &str, to: &str| {
        assert!(LISTENERS.contains(from), "{from}");
        errors(&changed(r#""kafkaPort": 19092"#, &LISTENERS.replace(from, to)))
    };
    let path = "services.storage-services[0].listeners";
    assert_eq!(
        with(r#""external""#, r#""internal""#),
        [format!("{path}[1].name: listener INTERNAL is already used by {path}[0].name; it must be unique")]
    );
    assert_eq!(
        with(r#""external""#, r#""SSL""#),
        [format!("{path}[1].protocol: SSL requires certificates; set security.mode to optional")]
    );
    let problem = "clients cannot connect to 0.0.0.0; set a host name or another address";
    assert_eq!(with("broker-101", "0.0.0.0"), [format!("{path}[0].advertisedHost: {problem}")]);
    assert_eq!(
        with(r#""listeners""#, r#""kafkaPort": 9500, "listeners""#),
        [format!("{path}: the broker also has kafkaPort 9500; use only one of the two fields"),]
    );
    let taken = with(r#""port": 19092"#, r#""port": 8081"#);
    assert!(taken[0].starts_with(&format!("{path}[1].port: address localhost:8081")), "{taken:?}");
}

#[test]
fn the_profile_follows_the_hosts_unless_it_is_set() {
    let remote = changed(r#""host": "localhost", "port": 9091"#, r#""host": "node-1", "port": 9091"#);
    assert_eq!(ClusterConfig::parse(&remote).unwrap().profile, TimingProfile::Remote);
    let named = remote.replace(r#""profile": "auto""#, r#""profile": "local""#);
    assert_eq!(ClusterConfig::parse(&named).unwrap().raft, TimingProfile::Local.raft());
    let own = changed(
        r#""heartbeatMs": 0, "electionTimeoutMs": [0, 0]"#,
        r#""heartbeatMs": 50, "electionTimeoutMs": [150, 260]"#,
    );
    let raft = ClusterConfig::parse(&own).unwrap().raft;
    assert_eq!(raft.heartbeat, Duration::from_millis(50));
    assert_eq!(raft.election_timeout_max, Duration::from_millis(260));
}

#[test]
fn invalid_fields_are_reported_with_their_value_and_the_allowed_values() {
    let cases = [
        (
            changed(r#""port": 9092"#, r#""port": 70000"#),
            "services.metadata-services[1].port: 70000 is invalid; it must be a whole number from 1 to 65535",
        ),
        (
            changed(r#""id": 102"#, r#""id": "102""#),
            r#"services.storage-services[1].id: "102" is invalid; it must be a whole number from 0 to 2147483647"#,
        ),
        (
            changed(r#""id": 1,"#, r#""id": 0,"#),
            "services.metadata-services[0].id: 0 is invalid; it must be a whole number from 1 to 2147483647",
        ),
        (
            changed(r#""rack": "c""#, r#""rak": "c""#),
            r#"services.storage-services[2]: unknown field "rak"; the fields are id, host, port, url, kafkaPort, advertisedHost, listeners, dataDir, rack"#,
        ),
        (
            changed(r#""clusterId": "dmq-local","#, ""),
            "clusterId: the field is missing; it must be a string of 1 to 64 characters from a-z A-Z 0-9 . _ -",
        ),
        (
            changed("dmq-local", "my cluster"),
            r#"clusterId: "my cluster" is invalid; it must be a string of 1 to 64 characters from a-z A-Z 0-9 . _ -"#,
        ),
        (
            changed(r#""rack": "c""#, r#""rack": """#),
            r#"services.storage-services[2].rack: "" is invalid; it must be a string of 1 to 255 bytes without control characters"#,
        ),
        (
            changed("http://localhost:8083", "https://localhost:8083"),
            r#"services.storage-services[2].url: "https://localhost:8083" is invalid; it must be a URL like http://host:port"#,
        ),
        (
            changed(
                r#""clusterId": "dmq-local","#,
                r#""clusterId": "c", "security": {"oidc": {"issuer": "http://a", "audience": "b"}},"#,
            ),
            r#"security.oidc.issuer: "http://a" is invalid; it must be a URL like https://host/path"#,
        ),
        (
            changed(
                r#""clusterId": "dmq-local","#,
                r#""clusterId": "c", "security": {"oidc": {"issuer": "https://a"}},"#,
            ),
            "security.oidc.audience: the field is missing; it must be a string of 1 to 255 bytes without control characters",
        ),
        (
            changed(r#"[0, 0]"#, "[200]"),
            "raft.electionTimeoutMs: an array of length 1 is invalid; it must be two whole numbers from 0 to 3600000 ms, the minimum and the maximum, for example [200, 300]",
        ),
        (
            changed(r#""profile": "auto""#, r#""profile": "fast""#),
            r#"raft.profile: "fast" is invalid; it must be one of auto, local, remote"#,
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(errors(&text), [expected]);
    }
}

#[test]
fn a_rack_can_be_any_text() {
    let cluster = ClusterConfig::parse(&changed(r#""rack": "c""#, r#""rack": "eu/Köln 3""#)).unwrap();
    assert!(cluster.brokers.iter().any(|broker| broker.rack.as_deref() == Some("eu/Köln 3")));
}

#[test]
fn errors_do_not_contain_the_secrets_of_a_database_url() {
    let text = changed("sqlite:data/metadata-1/raft.db", "mysql://dmq:secret@db/raft");
    let found = errors(&text);
    assert_eq!(
        found,
        [
            "services.metadata-services[0].database: the database URL must be `sqlite:<path>` or `postgres://<user>@<host>/<database>`"
        ]
    );
    let shared = changed("sqlite:data/metadata-1/raft.db", "postgres://dmq:secret@db/raft").replacen(
        "sqlite:data/metadata-2/raft.db",
        "postgres://dmq:other@db/raft",
        1,
    );
    let found = errors(&shared);
    assert_eq!(
        found,
        [
            "services.metadata-services[1].database: database postgres://dmq:***@db/raft is already used by services.metadata-services[0].database; it must be unique"
        ]
    );
}

#[test]
fn duplicate_values_are_rejected() {
    let cases = [
        (r#""id": 2,"#, r#""id": 1,"#, "services.metadata-services[1].id: id 1 is already"),
        (r#""id": 103"#, r#""id": 101"#, "services.storage-services[2].id: id 101 is already"),
        (
            r#""port": 8081, "url""#,
            r#""port": 9091, "url""#,
            "services.storage-services[0].port: address localhost:9091 is",
        ),
        (
            r#""kafkaPort": 19093"#,
            r#""kafkaPort": 8082"#,
            "services.storage-services[1].kafkaPort: address localhost:8082",
        ),
        (
            "http://localhost:9093",
            "http://localhost:9092/",
            "services.metadata-services[2].url: URL http://localhost:9092 is",
        ),
        (
            "data/broker-103",
            "./data//broker-101/",
            "services.storage-services[2].dataDir: directory data/broker-101 is",
        ),
        (
            "data/metadata-3/",
            "data/metadata-2/",
            "services.metadata-services[2].database: database data/metadata-2/raft.db",
        ),
    ];
    for (from, to, expected) in cases {
        let found = errors(&changed(from, to));
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].starts_with(expected), "{found:?}");
    }
    let two_names = changed(r#""host": "localhost", "port": 9092"#, r#""host": "127.0.0.1", "port": 9091"#);
    assert!(errors(&two_names)[0].contains("address localhost:9091 is already"));
}

#[test]
fn processes_on_different_machines_can_use_the_same_port() {
    let file = |second: &str| {
        format!(
            r#"{{"clusterId": "c", "services": {{"metadata-services": [
                {{"id": 1, "host": "0.0.0.0", "port": 9091, "url": "http://a:9091"}},
                {{"id": 2, "host": "0.0.0.0", "port": 9091, "url": "http://{second}"}}]}}}}"#
        )
    };
    assert!(ClusterConfig::parse(&file("b:9091")).is_ok());
    let same_machine = errors(&file("a:9000"));
    assert!(same_machine[0].contains("address a:9091 is already used"), "{same_machine:?}");
}

#[test]
fn processes_on_different_machines_can_use_the_same_paths() {
    let file = |second: &str, database: &str| {
        format!(
            r#"{{"clusterId": "c", "services": {{"metadata-services": [
                {{"id": 1, "host": "node1", "port": 9091, "database": "{database}"}},
                {{"id": 2, "host": "{second}", "port": 9092, "database": "{database}"}}],
                "storage-services": [
                {{"id": 101, "host": "node1", "port": 8081, "dataDir": "data/broker"}},
                {{"id": 102, "host": "0.0.0.0", "port": 8082, "advertisedHost": "{second}",
                  "dataDir": "data/broker"}}]}}}}"#
        )
    };
    for local in ["sqlite:data/raft.db", "postgres://dmq@localhost:5432/dmq", "${DMQ_DATABASE}"] {
        assert!(ClusterConfig::parse(&file("node2", local)).is_ok(), "{local}");
        let same_machine = errors(&file("node1", local));
        assert_eq!(same_machine.len(), 2, "{same_machine:?}");
        assert!(same_machine[0].contains("directory data/broker is already used"), "{same_machine:?}");
        assert!(same_machine[1].contains(".database: "), "{same_machine:?}");
    }
    let shared_server = errors(&file("node2", "postgres://dmq@db:5432/dmq"));
    assert_eq!(shared_server.len(), 1, "{shared_server:?}");
}

#[test]
fn local_ports_are_below_the_ephemeral_range_and_follow_the_ids() {
    let config = ClusterConfig::local(9, 50);
    for (n, broker) in (1..).zip(&config.brokers) {
        assert_eq!((broker.port, broker.kafka_port), (8080 + n, Some(19_091 + n)));
    }
    assert_eq!(config.check(), Ok(()));
    let ports = config.brokers.iter().filter_map(|broker| broker.kafka_port);
    assert!(ports.max() < Some(32_768));
}

#[test]
fn inconsistent_timings_are_rejected() {
    let cases = [
        (
            r#"[0, 0]"#,
            "[150, 300]",
            "raft.electionTimeoutMs: the minimum election timeout 150 is below 200, which is 2 times raft.heartbeatMs 100",
        ),
        (
            r#"[0, 0]"#,
            "[300, 300]",
            "raft.electionTimeoutMs: the maximum election timeout 300 is not above the minimum 300",
        ),
        (
            "3000",
            "1400",
            "broker.sessionTimeoutMs: 1400 is below 1500, which is 3 times broker.heartbeatMs 500",
        ),
        (
            r#""requestTimeoutMs": 0"#,
            r#""requestTimeoutMs": 1501"#,
            "broker.requestTimeoutMs: 1501 is not between 1 and 1500, half of broker.sessionTimeoutMs 3000",
        ),
    ];
    for (from, to, expected) in cases {
        let found = errors(&changed(from, to));
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].starts_with(expected), "{found:?}");
    }
}

/// Reads the minimum and the maximum of each timing, with another value that is consistent with it.
#[test]
fn every_timing_is_parsed_at_its_bounds() {
    let largest = TIMING_MS_MAX;
    let cases = [
        ("broker", "heartbeatMs", 10, r#""sessionTimeoutMs": 100"#),
        ("broker", "heartbeatMs", 60_000, r#""sessionTimeoutMs": 180000"#),
        ("broker", "sessionTimeoutMs", 100, r#""heartbeatMs": 10"#),
        ("broker", "sessionTimeoutMs", largest, r#""heartbeatMs": 500"#),
        ("broker", "requestTimeoutMs", 1, r#""heartbeatMs": 500"#),
        ("broker", "requestTimeoutMs", largest / 2, r#""sessionTimeoutMs": 3600000"#),
        ("broker", "metadataRefreshMs", 1_000, r#""heartbeatMs": 500"#),
        ("broker", "metadataRefreshMs", largest, r#""heartbeatMs": 500"#),
        ("broker", "leaderRebalanceMs", 0, r#""heartbeatMs": 500"#),
        ("broker", "leaderRebalanceMs", largest, r#""heartbeatMs": 500"#),
        ("broker", "leaderReturnDelayMs", 0, r#""heartbeatMs": 500"#),
        ("broker", "leaderReturnDelayMs", largest, r#""heartbeatMs": 500"#),
        ("raft", "heartbeatMs", 1, r#""electionTimeoutMs": [2, 3]"#),
        ("raft", "heartbeatMs", 60_000, r#""electionTimeoutMs": [120000, 3600000]"#),
    ];
    for (section, name, value, other) in cases {
        let text = format!(
            r#"{{"clusterId": "c", "services": {{"metadata-services": [{{"id": 7, "port": 9000}}]}},
                "{section}": {{"{name}": {value}, {other}}}}}"#
        );
        let config = ClusterConfig::parse(&text).unwrap_or_else(|errors| panic!("{name} {value}: {errors}"));
        let read = match (section, name) {
            ("raft", _) => config.raft.heartbeat,
            (_, "heartbeatMs") => config.broker.heartbeat,
            (_, "sessionTimeoutMs") => config.broker.session_timeout,
            (_, "requestTimeoutMs") => config.broker.request_timeout,
            (_, "metadataRefreshMs") => config.broker.metadata_refresh,
            (_, "leaderReturnDelayMs") => config.broker.leader_return_delay.unwrap(),
            _ => config.broker.leader_rebalance,
        };
        assert_eq!(read, Duration::from_millis(value), "{section}.{name}");
    }
}

#[test]
fn all_errors_are_reported_at_once() {
    let text = r#"{"clusterId": "", "services": {"metadata-services": [{"id": 1, "port": 1}, {"id": 1, "port": 1}, 3]}, "x": 1}"#;
    let found = errors(text);
    let paths: Vec<&str> = found.iter().filter_map(|error| error.split(": ").next()).collect();
    let expected = [
        "(file)",
        "services.metadata-services[2]",
        "clusterId",
        "services.metadata-services[1].id",
        "services.metadata-services[1].port",
        "services.metadata-services[1].url",
        "services.metadata-services[1].database",
    ];
    assert_eq!(paths, expected, "{found:#?}");
}

#[test]
fn syntax_errors_are_reported_with_line_and_column() {
    assert_eq!(errors("{\n \"clusterId\" 3}"), ["(file): invalid JSON: expected `:` at line 2 column 14"]);
    assert!(errors(r#"{"a": 1, "a": 2}"#)[0].contains(r#"the field "a" occurs twice"#));
    assert_eq!(errors("[]"), ["(file): an array of length 0 is invalid; it must be an object in braces"]);
    assert!(errors(&"[".repeat(100_000))[0].contains("recursion limit"));
}

#[test]
fn an_even_number_of_metadata_nodes_causes_a_warning() {
    assert_eq!(ClusterConfig::parse(SHIPPED).unwrap().warnings, Vec::<String>::new());
    let even = ClusterConfig::local(4, 1).to_json();
    let warnings = ClusterConfig::parse(&even).unwrap().warnings;
    assert_eq!(warnings, ["4 metadata nodes tolerate the loss of 1, the same as 3 nodes; use an odd number"]);
}

#[test]
fn the_schema_and_the_tables_in_docs_match_the_declarations() {
    let docs = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference");
    let schema = docs.join("services.schema.json");
    let page = docs.join("configuration.md");
    let text = std::fs::read_to_string(&page).unwrap_or_default();
    let begin = "<!-- services.json: begin -->\n";
    let end = "<!-- services.json: end -->\n";
    let between = text.split_once(begin).and_then(|(before, rest)| {
        rest.split_once(end).map(|(table, after)| (before.to_owned(), table.to_owned(), after.to_owned()))
    });
    let (before, table, after) = between.expect("docs/reference/configuration.md contains both marks");
    if std::env::var_os("DMQ_REWRITE").is_some() {
        std::fs::write(&schema, json_schema()).unwrap();
        std::fs::write(&page, format!("{before}{begin}{}{end}{after}", markdown())).unwrap();
        return;
    }
    let hint = "run this test with DMQ_REWRITE=1 and check the difference";
    assert_eq!(std::fs::read_to_string(&schema).unwrap(), json_schema(), "{hint}");
    assert_eq!(table, markdown(), "{hint}");
}

/// Any JSON value. Some field names occur in the file.
fn any_json() -> impl Strategy<Value = serde_json::Value> {
    let names = cluster::SECTIONS.iter().flat_map(|section| section.fields).map(|field| field.name);
    let name = proptest::sample::select(names.collect::<Vec<_>>()).prop_map(str::to_owned);
    let leaf = prop_oneof![
        Just(serde_json::Value::Null),
        any::<bool>().prop_map(Into::into),
        any::<i64>().prop_map(Into::into),
        any::<f64>().prop_map(Into::into),
        (0_u64..70_000).prop_map(Into::into),
        ".{0,20}".prop_map(Into::into),
    ];
    leaf.prop_recursive(5, 100, 6, move |inner| {
        prop_oneof![
            proptest::collection::vec(inner.clone(), 0..6).prop_map(Into::into),
            proptest::collection::btree_map(name.clone(), inner, 0..8)
                .prop_map(|fields| serde_json::Value::Object(fields.into_iter().collect())),
        ]
    })
}

proptest! {
    #[test]
    fn no_text_panics(text in ".{0,200}") {
        let _ = ClusterConfig::parse(&text);
        let _ = DatabaseUrl::parse(&text).map(|url| (url.to_string(), url.expand(|_| None).is_ok()));
        let _ = redact_url(&text);
    }

    #[test]
    fn no_json_panics(json in any_json()) {
        if let Err(errors) = ClusterConfig::parse(&json.to_string()) {
            prop_assert!(!errors.0.is_empty());
        }
    }

    /// A valid file with one value replaced by anything.
    #[test]
    fn no_damaged_file_panics(position in 0_usize..40, value in any_json()) {
        let mut file: serde_json::Value = serde_json::from_str(SHIPPED).unwrap();
        let mut leaves = 0;
        replace_leaf(&mut file, position, &value, &mut leaves);
        let _ = ClusterConfig::parse(&file.to_string());
    }
}

fn replace_leaf(node: &mut serde_json::Value, position: usize, value: &serde_json::Value, seen: &mut usize) {
    match node {
        serde_json::Value::Array(items) => {
            items.iter_mut().for_each(|item| replace_leaf(item, position, value, seen));
        }
        serde_json::Value::Object(fields) => {
            fields.values_mut().for_each(|field| replace_leaf(field, position, value, seen));
        }
        leaf => {
            if *seen == position {
                *leaf = value.clone();
            }
            *seen += 1;
        }
    }
}

#[test]
fn timings_can_have_a_unit() {
    let parse = |timeout: &str| {
        ClusterConfig::parse(&format!(
            r#"{{"clusterId": "c", "broker": {{"sessionTimeoutMs": "{timeout}"}},
                "services": {{"metadata-services": [{{"id": 1, "port": 9091}}],
                              "storage-defaults": {{"port": 8081}}}}}}"#
        ))
    };
    assert_eq!(parse("4.5s").unwrap().broker.session_timeout.as_millis(), 4_500);
    for invalid in ["2h", "1GB", "4500"] {
        assert!(parse(invalid).unwrap_err().to_string().contains("sessionTimeoutMs"), "{invalid}");
    }
}
