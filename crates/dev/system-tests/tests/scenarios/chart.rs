//! Renders the Helm chart, and checks the result without Kubernetes. `cargo xtask long kubernetes`
//! installs it.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Output},
};

use serde_json::{Value, json};
use settings::services_json::{AuthorizationMode, ClusterConfig, SecurityMode};

use crate::dmq;

const NODE_PORTS: &str = "external.enabled=true,external.host=192.0.2.7";
const LOAD_BALANCERS: &str =
    r"external.enabled=true,external.type=LoadBalancer,external.host=k\{id\}.example";
const MONITORING: &str = "metrics.podMonitor=true,metrics.rules=true,metrics.dashboards=true";

fn deploy(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../deploy").join(path)
}

fn stdout(output: Output) -> String {
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(output.status.success(), "{text}\n{}", String::from_utf8_lossy(&output.stderr));
    text
}

/// `values` has the format of `--set`.
fn template(chart: &Path, values: &str) -> Output {
    let mut helm = Command::new("helm");
    helm.args(["template", "dmq", "--namespace", "shop", "--set", values]).arg(chart);
    helm.output().expect("helm is in PATH")
}

fn strings(list: &Value) -> Vec<&str> {
    list.as_array().unwrap().iter().map(|item| item.as_str().unwrap()).collect()
}

/// The resources of the release `dmq` in the namespace `shop`.
struct Release(Vec<Value>);

impl Release {
    fn new(values: &str) -> Self {
        Self::of_chart(&deploy("helm/dmq"), values)
    }

    fn of_chart(chart: &Path, values: &str) -> Self {
        Self(serde_saphyr::from_multiple(&stdout(template(chart, values))).unwrap())
    }

    fn get(&self, kind: &str, name: &str) -> &Value {
        let found = self.0.iter().find(|it| it["kind"] == kind && it["metadata"]["name"] == name);
        found.unwrap_or_else(|| panic!("there is no {kind} {name}"))
    }

    fn pod(&self, kind: &str, name: &str) -> &Value {
        &self.get(kind, name)["spec"]["template"]
    }

    /// The name of each resource that runs pods, with their `spec`.
    fn pods(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.0.iter().filter_map(|resource| {
            let paths = ["/spec", "/spec/template/spec", "/spec/jobTemplate/spec/template/spec"];
            let mut specs = paths.into_iter().filter_map(|path| resource.pointer(path));
            Some((resource["metadata"]["name"].as_str()?, specs.find(|it| it["containers"].is_array())?))
        })
    }

    fn command(&self, kind: &str, name: &str) -> Vec<&str> {
        strings(&self.pod(kind, name)["spec"]["containers"][0]["command"])
    }

    fn variable(&self, stateful_set: &str, name: &str) -> &Value {
        let all = self.pod("StatefulSet", stateful_set)["spec"]["containers"][0]["env"].as_array().unwrap();
        all.iter().find(|it| it["name"] == name).unwrap_or_else(|| panic!("there is no variable {name}"))
    }

    fn services(&self) -> ClusterConfig {
        let text = self.get("ConfigMap", "dmq")["data"]["services.json"].as_str().unwrap();
        let config = ClusterConfig::parse(text).unwrap_or_else(|errors| panic!("{errors}"));
        assert_eq!(config.warnings, [""; 0]);
        config
    }

    /// Checks that `address` leads to a port of this pod, even while it is not ready.
    fn check_address(&self, address: &str, pod: &str) {
        let (name, port) = address.trim_start_matches("http://").split_once(".shop.svc:").unwrap();
        let port: u16 = port.parse().unwrap();
        let service = &self.get("Service", name)["spec"];
        assert_eq!(service["selector"], json!({"statefulset.kubernetes.io/pod-name": pod}));
        assert_eq!(
            (&service["publishNotReadyAddresses"], &service["clusterIP"]),
            (&json!(true), &json!(null))
        );
        assert!(service["ports"].as_array().unwrap().iter().any(|it| it["port"] == port), "{address}");
        let (set, id) = pod.rsplit_once('-').unwrap();
        let set = &self.get("StatefulSet", set)["spec"];
        let first = set["ordinals"]["start"].as_u64().unwrap();
        assert!((first..first + set["replicas"].as_u64().unwrap()).contains(&id.parse().unwrap()), "{pod}");
        let ports = set["template"]["spec"]["containers"][0]["ports"].as_array().unwrap();
        assert!(ports.iter().any(|it| it["containerPort"] == port), "{address}");
    }
}

#[test]
fn the_packaged_chart_is_valid_and_contains_the_dashboards_with_helm() {
    let chart = deploy("helm/dmq");
    let directory = tempfile::tempdir().unwrap();
    stdout(Command::new("helm").args(["lint", "--strict"]).arg(&chart).output().unwrap());
    stdout(Command::new("helm").arg("package").arg(&chart).current_dir(&directory).output().unwrap());
    let version = env!("CARGO_PKG_VERSION");
    let release = Release::of_chart(&directory.path().join(format!("dmq-{version}.tgz")), MONITORING);
    assert!(release.pods().all(|(_, pod)| pod["containers"][0]["image"] == format!("dmq:{version}")));

    for file in fs::read_dir(deploy("grafana/dashboards")).unwrap() {
        let path = file.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap();
        let data = &release.get("ConfigMap", &format!("dmq-dashboard-{name}"))["data"];
        assert_eq!(data[format!("dmq-{name}.json")], fs::read_to_string(&path).unwrap());
    }
    let rules = fs::read_to_string(deploy("grafana/alerts.yml")).unwrap();
    assert_eq!(
        release.get("PrometheusRule", "dmq")["spec"],
        serde_saphyr::from_str::<Value>(&rules).unwrap()
    );
}

#[test]
fn the_manifest_is_current_with_helm() {
    let generated = stdout(Command::new(deploy("kubernetes/generate.sh")).output().unwrap());
    let stored = fs::read_to_string(deploy("kubernetes/dmq.yml")).unwrap();
    assert!(generated == stored, "run `deploy/kubernetes/generate.sh > deploy/kubernetes/dmq.yml`");
}

#[test]
fn each_process_has_a_pod_and_a_service_with_helm() {
    let cases = [
        (3, 3, NODE_PORTS.to_owned()),
        (1, 1, "security.enabled=false,antiAffinity=preferred,timings.raft.heartbeatMs=200".to_owned()),
        (5, 7, format!("{LOAD_BALANCERS},external.certificateSecret=public,tls.source=cert-manager")),
        (3, 4, "postgres.urlSecret=urls,postgres.caSecret=ca,tls.source=secrets".to_owned()),
    ];
    for (nodes, brokers, values) in cases {
        let release = Release::new(&format!("metadata.replicas={nodes},broker.replicas={brokers},{values}"));
        let config = release.services();
        assert_eq!((config.metadata_nodes.len(), config.brokers.len()), (nodes, brokers));
        for node in &config.metadata_nodes {
            release.check_address(&node.url, &format!("dmq-metadata-{}", node.id));
            if let Some(name) = node.database.expose().strip_prefix("${") {
                let source = &release.variable("dmq-metadata", name.trim_end_matches('}'))["valueFrom"];
                assert_eq!(
                    source["secretKeyRef"],
                    json!({"name": "urls", "key": format!("url-{}", node.id)})
                );
            } else {
                assert!(!values.contains("postgres"));
            }
        }
        for broker in &config.brokers {
            let pod = format!("dmq-broker-{}", broker.id);
            release.check_address(&broker.url, &pod);
            release.check_address(&broker.kafka_listeners()[0].advertised().endpoint().to_string(), &pod);
        }
    }
}

#[test]
fn the_cluster_is_secure_and_each_pod_gets_only_its_own_key_with_helm() {
    let release = Release::new(MONITORING);
    let security = release.services().security;
    assert_eq!((security.mode, security.authorization), (SecurityMode::Required, AuthorizationMode::Enforce));
    assert_eq!(release.pods().count(), 9);
    for (name, pod) in release.pods() {
        let container = &pod["containers"][0]["securityContext"];
        assert_eq!(pod["securityContext"]["runAsNonRoot"], true, "{name}");
        assert_eq!(container["readOnlyRootFilesystem"], true, "{name}");
        assert_eq!(container["capabilities"], json!({"drop": ["ALL"]}), "{name}");
        let expected = match name {
            "dmq-issue" | "dmq-certificates" => continue,
            "dmq-broker" | "dmq-metadata" => json!({"name": format!("{name}-tls")}),
            "dmq-console" => {
                json!({"name": "dmq-broker-tls", "items": [{"key": "ca.crt", "path": "ca.crt"}]})
            }
            "dmq-upgrade-check" => json!({"name": "dmq-admin-tls", "optional": true}),
            _ => json!({"name": "dmq-admin-tls"}),
        };
        assert_eq!(pod["volumes"][1]["projected"]["sources"], json!([{"secret": expected}]), "{name}");
        assert_eq!(pod["automountServiceAccountToken"], false, "{name}");
    }
}

#[test]
fn dmq_accepts_the_command_of_each_pod_with_helm() {
    let values = r"console.readOnly=true,broker.settings.log\.retention\.ms=604800000";
    let release = Release::new(&format!("{values},{MONITORING},{NODE_PORTS}"));
    assert!(release.command("StatefulSet", "dmq-broker").contains(&"--set=log.retention.ms=604800000"));
    let commands = release.pods().map(|(_, pod)| strings(&pod["containers"][0]["command"]));
    let commands: Vec<_> = commands.filter(|command| command[0] == "dmq").collect();
    assert_eq!(commands.len(), 5);
    for command in commands {
        let args = command[1..].iter().map(|arg| arg.replace("$(POD_INDEX)", "1"));
        stdout(Command::new(dmq()).args(args).arg("--help").output().unwrap());
    }
}

#[test]
fn external_addresses_have_a_service_and_a_certificate_with_helm() {
    let advertised = |release: &Release| {
        let variable = release.variable("dmq-broker", "DMQ_ADVERTISED_LISTENERS");
        variable["value"].as_str().unwrap().replace("$(POD_INDEX)", "102")
    };
    let port = |release: &Release, name: &str| release.get("Service", name)["spec"]["ports"][0].clone();

    let release = Release::new(&format!("{NODE_PORTS},external.nodePortBase=32000"));
    assert_eq!(advertised(&release), "EXTERNAL://192.0.2.7:32102");
    assert_eq!(port(&release, "dmq-broker-102-external")["nodePort"], 32102);
    assert_eq!(port(&release, "dmq-external")["nodePort"], 32100);
    assert!(release.command("Job", "dmq-issue").contains(&"--broker-host=192.0.2.7"));
    for kind in ["Job", "ServiceAccount", "Role", "RoleBinding"] {
        let events = &release.get(kind, "dmq-issue")["metadata"]["annotations"]["helm.sh/hook"];
        assert_eq!(events, "pre-install,pre-upgrade,pre-rollback", "{kind}");
    }

    let release = Release::new(&format!("{LOAD_BALANCERS},external.port=443,tls.source=cert-manager"));
    assert_eq!(advertised(&release), "EXTERNAL://k102.example:443");
    assert_eq!(port(&release, "dmq-broker-102-external")["port"], 443);
    let certificate = &release.get("Certificate", "dmq-broker")["spec"];
    assert_eq!(certificate["uris"], json!(["dmq://dmq/broker/*"]));
    for host in ["*.shop.svc", "kbootstrap.example", "k102.example"] {
        assert!(strings(&certificate["dnsNames"]).contains(&host), "{host}");
    }
}

#[test]
fn allowed_hosts_add_to_the_names_of_the_services_with_helm() {
    let release = Release::new("allowedHosts={rest.example}");
    let hosts = release.variable("dmq-broker", "DMQ_ALLOWED_HOSTS")["value"].as_str().unwrap();
    assert!(hosts.starts_with("*.shop.svc,") && hosts.ends_with(",rest.example"), "{hosts}");
}

#[test]
fn pods_restart_for_their_settings_but_not_for_more_brokers_with_helm() {
    let workloads = [
        ("StatefulSet", "dmq-broker"),
        ("StatefulSet", "dmq-metadata"),
        ("Deployment", "dmq-console"),
        ("Deployment", "dmq-admin"),
    ];
    let cases: [(&str, &[&str]); 6] = [
        ("broker.replicas=5", &[]),
        ("clusterFile.content.version=1,metrics.podMonitor=true", &[]),
        (r"broker.settings.num\.partitions=6", &["dmq-broker"]),
        ("broker.racks.101=a", &["dmq-broker"]),
        ("external.protocol=SSL", &["dmq-broker"]),
        ("security.superUsers={User:ann}", &["dmq-broker", "dmq-metadata", "dmq-console"]),
    ];
    let before = Release::new(LOAD_BALANCERS);
    for (change, expected) in cases {
        let after = Release::new(&format!("{LOAD_BALANCERS},{change}"));
        let restarted =
            workloads.iter().filter(|(kind, name)| before.pod(kind, name) != after.pod(kind, name));
        assert_eq!(restarted.map(|(_, name)| *name).collect::<Vec<_>>(), expected, "{change}");
    }
}

#[test]
fn the_chart_refuses_exactly_the_settings_that_a_broker_refuses_with_helm() {
    use settings::broker_config::{UpdateMode, settings};
    let assignment = |name: &str| format!("broker.settings.{}=1", name.replace('.', "\\."));
    let values: Vec<String> = settings().iter().map(|it| assignment(it.setting.name)).collect();
    let output = template(&deploy("helm/dmq"), &values.join(","));
    let error = String::from_utf8_lossy(&output.stderr);
    for known in settings() {
        let name = known.setting.name;
        let is_refused = matches!(known.update_mode, UpdateMode::ClusterWide | UpdateMode::SingleBroker);
        assert_eq!(error.contains(&format!("contains {name},")), is_refused, "{name}: {error}");
    }
}

#[test]
fn unsafe_values_are_refused_with_a_reason_with_helm() {
    let cases = [
        ("metadata.replicas=4", "`metadata.replicas` is 4, which tolerates no more failures than 3"),
        ("broker.resources.limits.memory=0.4Gi", "is 0.4Gi; the minimum is 512Mi"),
        ("broker.terminationGracePeriodSeconds=30", "is 30; the minimum is 60"),
        ("podSecurityContext.runAsUser=0", "no process needs root"),
        ("metadata.env[0].name=DMQ_DATABASE", "`metadata.env` contains DMQ_DATABASE"),
        ("fullnameOverride=1st", "cannot begin with `1st`"),
        ("fullnameOverride=dmq-", "cannot begin with `dmq-`"),
        ("broker.env[0].name=DMQ_ALLOWED_HOSTS", "Use `allowedHosts`"),
        ("broker.env[0].name=DMQ_LOG", "Use `log.level`"),
        ("postgres.caSecret=ca", "the cluster would use SQLite"),
        ("security.enabled=false,security.oidc.audience=dmq", "`security.oidc` has no effect"),
        ("tls.issuerRef.name=company", "`tls.issuerRef` has no effect"),
        ("clusterFile.prune=true", "`clusterFile.prune` needs a file"),
        (&format!("{NODE_PORTS},security.enabled=false"), "`external.enabled` requires `security.enabled`"),
        ("external.enabled=true", "`external.host` is empty"),
        (&format!("{NODE_PORTS},external.type=LoadBalancer"), "each broker has its own load balancer"),
        (&format!("{NODE_PORTS},external.sourceRanges={{10.0.0.0/8}}"), "does not protect a NodePort"),
        // The schema refuses these.
        ("broker.replica=5", "'replica' not allowed"),
        ("broker.resources.limit.memory=8Gi", "'limit' not allowed"),
        ("tls.source=cert-manager,tls.issuerRef.kind=ClusterIssuer", "/tls/issuerRef"),
        ("broker.replicas=0", "/broker/replicas"),
        ("external.protocol=PLAINTEXT", "/external/protocol"),
    ];
    for (values, reason) in cases {
        let output = template(&deploy("helm/dmq"), values);
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains(reason), "{values}: {error}");
    }
}

/// Runs the check of an upgrade to `values`. `config` has the files of the installed ConfigMap, and
/// a `dmq` for which only broker 105 is empty. Returns the output if the check refuses.
fn check_upgrade(config: &Path, values: &str) -> Option<String> {
    let release = Release::new(values);
    let command = release.command("Job", "dmq-upgrade-check");
    let script = command[2].replace("/etc/dmq/config", config.to_str().unwrap());
    let path = format!("{}:/usr/bin:/bin", config.display());
    let output = Command::new(command[0]).args([command[1], &script]).env("PATH", path).output().unwrap();
    (!output.status.success()).then(|| String::from_utf8(output.stdout).unwrap())
}

#[test]
fn an_upgrade_cannot_remove_replicas_or_change_fixed_values_with_helm() {
    let directory = tempfile::tempdir().unwrap();
    let config = directory.path();
    assert_eq!(check_upgrade(config, "broker.replicas=1"), None, "nothing is installed");

    let installed = Release::new("broker.replicas=5");
    for (file, content) in installed.get("ConfigMap", "dmq")["data"].as_object().unwrap() {
        fs::write(config.join(file), content.as_str().unwrap()).unwrap();
    }
    fs::write(config.join("dmq"), "#!/bin/sh\n[ \"$*\" = 'broker check-empty 105' ]\n").unwrap();
    fs::set_permissions(config.join("dmq"), fs::Permissions::from_mode(0o755)).unwrap();
    for brokers in [4, 5, 6] {
        assert_eq!(check_upgrade(config, &format!("broker.replicas={brokers}")), None);
    }
    let cases = [
        ("broker.replicas=3", "exec deployment/dmq-admin -- dmq broker drain 104 105\n"),
        ("metadata.replicas=5", "metadata.replicas cannot change from 3 to 5"),
        ("postgres.urlSecret=urls", "cannot change from SQLite to Postgres"),
        ("security.enabled=false", "security.enabled cannot change from true to false"),
        ("clusterId=other", "clusterId cannot change from dmq to other"),
    ];
    for (change, reason) in cases {
        let refusal = check_upgrade(config, &format!("broker.replicas=5,{change}"));
        assert!(refusal.as_ref().is_some_and(|text| text.contains(reason)), "{change}: {refusal:?}");
    }
}
