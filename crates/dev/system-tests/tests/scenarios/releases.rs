//! This program opens the data of every release, and keeps the names that users depend on.
//!
//! `fixtures/README.md` of this crate describes the archives and their transcripts.

use std::{
    env, fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Stdio,
};

use local_cluster::{LaunchOptions, LocalCluster, ports::ReservedPort};
use runtime::telemetry::LogOptions;
use serde_json::json;
use settings::services_json::ClusterConfig;
use tempfile::TempDir;
use testkit::{DEADLINE, Storage, eventually, postgres::PostgresServer};
use tokio::{process::Command, time::timeout};

use crate::{dmq, on_both_databases};

/// The phases of a test, in their order.
const PHASES: [&str; 5] = ["opened", "write", "restarted", "restore", "restored"];

/// The processes that have written a fixture.
const PROCESSES: [&str; 3] = ["metadata-1", "broker-101", "broker-102"];

fn fixtures() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("fixtures")
}

/// The versions that have a fixture.
fn versions() -> Vec<String> {
    let names = fs::read_dir(fixtures()).unwrap().map(|entry| entry.unwrap().file_name());
    names.filter_map(|name| Some(name.to_str()?.strip_suffix(".tar.gz")?.to_owned())).collect()
}

/// A command of a transcript.
struct Step {
    phases: Vec<String>,
    command: String,
    output: String,
}

fn read_transcript(version: &str) -> Vec<Step> {
    let text = fs::read_to_string(fixtures().join(format!("{version}.txt"))).unwrap();
    let mut steps = Vec::<Step>::new();
    let mut phases = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(names) = line.strip_prefix("== ") {
            phases = names.split(", ").map(str::to_owned).collect();
            assert!(phases.iter().all(|phase| PHASES.contains(&phase.as_str())), "unknown phase: {line}");
        } else if let Some(command) = line.strip_prefix("$ ") {
            steps.push(Step { phases: phases.clone(), command: command.to_owned(), output: String::new() });
        } else {
            steps.last_mut().unwrap().output.extend([line, "\n"]);
        }
    }
    steps
}

/// A cluster in a directory that may contain data already. A failed test keeps the directory.
struct FixtureCluster {
    local: LocalCluster,
    /// The environment of the commands.
    variables: Vec<(&'static str, String)>,
    _ports: [ReservedPort; 5],
}

impl FixtureCluster {
    async fn start(directory: &Path, storage: Storage) -> Self {
        let path = |name: &str| directory.join(name).display().to_string();
        let database = match storage {
            Storage::Sqlite => format!("sqlite:{}", path("raft.db")),
            Storage::Postgres => create_database(&directory.join("raft.sql")),
        };
        let ports = [(); 5].map(|()| ReservedPort::find().unwrap());
        let [node, rest, kafka, second_rest, second_kafka] = ports.each_ref().map(ReservedPort::number);
        let services = json!({"clusterId": "fixture", "services": {
            "metadata-services": [{"id": 1, "port": node, "database": database}],
            "storage-services": [
                {"id": 101, "port": rest, "kafkaPort": kafka, "dataDir": path("broker-101"), "rack": "a"},
                {"id": 102, "port": second_rest, "kafkaPort": second_kafka, "dataDir": path("broker-102"),
                 "rack": "b"},
            ],
        }});
        let mut local = LocalCluster::launch(LaunchOptions {
            program: dmq().to_owned(),
            directory: directory.to_owned(),
            config: ClusterConfig::parse(&services.to_string()).unwrap(),
            services_file: directory.join("services.json"),
            secrets: Vec::new(),
            log: LogOptions::default(),
            echo: None,
        })
        .unwrap();
        fs::create_dir_all(path("tier")).unwrap();
        let settings = format!("remote.storage.url={},offsets.topic.num.partitions=2", path("tier"));
        for name in PROCESSES {
            local.process_mut(name).unwrap().set_variable("DMQ_SET", &settings);
        }
        fs::create_dir(path("bin")).unwrap();
        symlink(dmq(), path("bin/dmq")).unwrap();
        let scripts = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../scripts/fixtures");
        let variables = vec![
            ("PATH", format!("{}:{scripts}:{}", path("bin"), env::var("PATH").unwrap())),
            ("DMQ_SERVICES", path("services.json")),
            ("LC_ALL", "C".to_owned()),
            ("NODE", format!("localhost:{node}")),
            ("REST", format!("localhost:{rest}")),
            ("KAFKA", format!("localhost:{kafka}")),
            ("DATABASE", database),
        ];
        let mut cluster = Self { local, variables, _ports: ports };
        cluster.start_processes().await;
        cluster
    }

    async fn start_processes(&mut self) {
        self.local.start_all().await.unwrap();
        self.local.wait_until_ready(2 * DEADLINE).await.unwrap_or_else(|error| panic!("{error}"));
    }

    async fn kill_and_restart(&mut self) {
        for name in PROCESSES {
            self.local.process_mut(name).unwrap().kill().await.unwrap();
        }
        self.start_processes().await;
    }

    /// Runs the steps of a phase in `directory`. Steps that change data run once. The others are
    /// conditions, because leaders and coordinators may still be loading.
    async fn run(&self, phase: &str, steps: &[Step], directory: &Path) {
        let steps: Vec<&Step> =
            steps.iter().filter(|step| step.phases.iter().any(|it| it == phase)).collect();
        assert!(!steps.is_empty(), "the transcript has no phase `{phase}`");
        for step in steps {
            let what = format!("`{}` passes in phase `{phase}` in {}", step.command, directory.display());
            if matches!(phase, "write" | "restore") {
                self.check(step, directory).await.unwrap_or_else(|error| panic!("{what}: {error}"));
            } else {
                eventually(&what, DEADLINE, async || self.check(step, directory).await).await;
            }
        }
    }

    async fn check(&self, step: &Step, directory: &Path) -> Result<(), String> {
        let mut bash = Command::new("bash");
        bash.args(["-e", "-o", "pipefail", "-c", &step.command]).current_dir(directory);
        bash.envs(self.variables.iter().cloned()).stdin(Stdio::null()).kill_on_drop(true);
        let output = timeout(2 * DEADLINE, bash.output()).await.map_err(|_| "it does not end")?.unwrap();
        let stdout = String::from_utf8_lossy(&output.stdout);
        let stderr = String::from_utf8_lossy(&output.stderr);
        if output.status.success() && stdout == step.output {
            return Ok(());
        }
        Err(format!("{}\nexpected:\n{}printed:\n{stdout}{stderr}", output.status, step.output))
    }
}

/// Creates a Postgres database, with the contents of `dump` if that exists. Returns its URL.
fn create_database(dump: &Path) -> String {
    let server = PostgresServer::shared();
    let name = server.create_database("fixture").unwrap();
    if dump.exists() {
        server.sql(&name, &format!("\\i '{}'", dump.display())).unwrap();
    }
    server.tcp_url(&name)
}

async fn data_of_each_release_can_be_used(storage: Storage) {
    let part = match storage {
        Storage::Sqlite => "sqlite",
        Storage::Postgres => "postgres",
    };
    for version in versions() {
        let steps = read_transcript(&version);
        let root = TempDir::with_prefix(format!("dmq-test-{version}-")).unwrap().keep();
        let mut tar = Command::new("tar");
        tar.arg("-xzf").arg(fixtures().join(format!("{version}.tar.gz"))).arg("-C").arg(&root).arg(part);
        assert!(tar.status().await.unwrap().success(), "cannot unpack the fixture of {version}");
        let directory = root.join(part);

        let mut cluster = FixtureCluster::start(&directory, storage).await;
        cluster.run("opened", &steps, &directory).await;
        cluster.run("write", &steps, &directory).await;
        cluster.kill_and_restart().await;
        cluster.run("restarted", &steps, &directory).await;
        cluster.local.stop().await.unwrap();

        let empty = FixtureCluster::start(&root.join("empty"), storage).await;
        empty.run("restore", &steps, &directory).await;
        empty.run("restored", &steps, &directory).await;
        empty.local.stop().await.unwrap();
        fs::remove_dir_all(root).unwrap();
    }
}
on_both_databases!(data_of_each_release_can_be_used);

#[test]
fn this_minor_version_has_a_fixture() {
    let minor = concat!(env!("CARGO_PKG_VERSION_MAJOR"), ".", env!("CARGO_PKG_VERSION_MINOR"), ".");
    assert!(
        versions().iter().any(|version| version.starts_with(minor)),
        "no fixture of {minor}x exists; see crates/dev/system-tests/fixtures/README.md"
    );
}
