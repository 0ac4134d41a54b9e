//! Types each command of the README, the tour and five other pages, in the order of the page.
//!
//! A page runs in its own directory with its own cluster. Words after the language of a code block
//! describe it:
//!
//! | block | meaning |
//! |---|---|
//! | `sh` | every command must succeed |
//! | `sh until-ctrl-c` | runs in its own terminal, until the end of the page |
//! | `sh java` | needs Java and Maven, so the name of its test ends with `_with_java` |
//! | `sh install` | installs `dmq`, which `cargo xtask long package` tests |
//! | `sh test` | runs these tests, so it is only compared with their command |

use std::{
    collections::BTreeMap,
    fs::{self, File},
    os::unix::{fs::symlink, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use common::Endpoint;
use local_cluster::ports::ReservedPort;
use settings::services_json::ClusterConfig;

use crate::dmq;

/// The command that `cargo xtask long package` runs.
const INSTALL: &str = "cargo install --locked --path crates/cli";

/// Deadline for a cluster on a busy machine.
const DEADLINE: Duration = Duration::from_secs(60);

/// Maximum time for the commands of a block, in seconds. Also ends the terminals of a test that was
/// killed.
const BLOCK_SECONDS: &str = "600";

/// `curl` also succeeds if the response is an error. `etcdctl` stands for an etcd with the keys
/// `app/old`, which has the value `{"a": 1}`, and `/empty`.
const PRELUDE: &str = r#"curl() { command curl --fail-with-body "$@"; }
etcdctl() { echo '{"kvs":[{"key":"YXBwL29sZA==","value":"eyJhIjogMX0="},{"key":"L2VtcHR5"}],"count":2}'; }"#;

/// A code block of a page.
struct Block<'a> {
    words: Vec<&'a str>,
    commands: String,
}

/// The blocks of a page with shell commands.
fn blocks(page: &str) -> Vec<Block<'_>> {
    let mut lines = page.lines();
    let mut blocks = Vec::new();
    while let Some(line) = lines.next() {
        let Some(words) = line.strip_prefix("```") else { continue };
        let code: Vec<&str> = lines.by_ref().take_while(|line| *line != "```").collect();
        let words: Vec<&str> = words.split(' ').collect();
        if words[0] == "sh" {
            blocks.push(Block { words, commands: code.join("\n") });
        }
    }
    blocks
}

/// Runs the commands of a page, like a reader.
struct Reader {
    /// The first field, so that its processes end before their files are removed.
    terminals: Vec<Terminal>,
    directory: tempfile::TempDir,
    /// The default ports of `dmq up`, and the ports of this cluster.
    ports: BTreeMap<u16, ReservedPort>,
}

/// A command that runs until Ctrl-C.
struct Terminal {
    shell: Child,
    commands: String,
    output: PathBuf,
}

impl Terminal {
    /// The command and the end of its output, for the message of a failed test.
    fn last_lines(&self) -> String {
        let output = fs::read_to_string(&self.output).unwrap_or_default();
        let lines: Vec<&str> = output.lines().collect();
        let end = &lines[lines.len().saturating_sub(20)..];
        format!("--- {}\n{}\n", self.commands, end.join("\n"))
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        let group = format!("-{}", self.shell.id());
        let _ = Command::new("kill").args(["-KILL", "--", &group]).status();
        let _ = self.shell.wait();
    }
}

impl Reader {
    /// Creates a directory like that of the repository, whose `services.json` has free ports.
    fn new(root: &Path) -> Self {
        let directory = tempfile::tempdir().unwrap();
        fs::create_dir_all(root.join("target")).unwrap();
        for name in ["scripts", "target"] {
            symlink(root.join(name), directory.path().join(name)).unwrap();
        }
        symlink(dmq(), directory.path().join("dmq")).unwrap();
        let mut config = ClusterConfig::local(3, 3);
        let mut ports = BTreeMap::new();
        let mut reserve = |port: &mut u16| {
            let reserved = ReservedPort::find().unwrap();
            let number = reserved.number();
            ports.insert(std::mem::replace(port, number), reserved);
        };
        for node in &mut config.metadata_nodes {
            reserve(&mut node.port);
            node.url = Endpoint::new(&node.host, node.port).url();
        }
        for broker in &mut config.brokers {
            reserve(&mut broker.port);
            reserve(broker.kafka_port.as_mut().unwrap());
            broker.url = Endpoint::new(&broker.host, broker.port).url();
        }
        fs::write(directory.path().join("services.json"), config.to_json()).unwrap();
        Self { terminals: Vec::new(), directory, ports }
    }

    /// Replaces the ports in the commands by those of this cluster.
    fn with_reserved_ports(&self, commands: &str) -> String {
        let mut parts = commands.split("localhost:");
        let mut typed = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let digits = part.find(|c: char| !c.is_ascii_digit()).unwrap_or(part.len());
            let (port, rest) = part.split_at(digits);
            let reserved = &self.ports[&port.parse::<u16>().unwrap()];
            typed += &format!("localhost:{}{rest}", reserved.number());
        }
        typed
    }

    /// A shell in the directory of the page. It prints each command and exits after the first that
    /// fails.
    fn shell(&self, commands: &str) -> Command {
        let path = format!("{}:{}", self.directory.path().display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("timeout");
        shell
            .args([BLOCK_SECONDS, "bash", "-euxo", "pipefail", "-c"])
            .arg(format!("{PRELUDE}\n{}", self.with_reserved_ports(commands)))
            .current_dir(self.directory.path())
            .env("PATH", path)
            .stdin(Stdio::null())
            .process_group(0);
        shell
    }

    fn run(&self, commands: &str) {
        let output = self.shell(commands).output().unwrap();
        let (stdout, stderr) =
            (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        let terminals: String = self.terminals.iter().map(Terminal::last_lines).collect();
        assert!(output.status.success(), "{}\n{stdout}\n{stderr}\n{terminals}", output.status);
    }

    fn open_terminal(&mut self, commands: &str) {
        let output = self.directory.path().join(format!("terminal-{}.log", self.terminals.len()));
        let file = File::create(&output).unwrap();
        let mut shell = self.shell(commands);
        let shell = shell.stdout(file.try_clone().unwrap()).stderr(file).spawn().unwrap();
        self.terminals.push(Terminal { shell, commands: commands.to_owned(), output });
        if commands == "dmq up" {
            self.wait_until_ready();
        }
    }

    /// Waits until `dmq up` reports that the cluster is ready, like a reader.
    fn wait_until_ready(&mut self) {
        let deadline = Instant::now() + DEADLINE;
        let output = self.terminals.last().unwrap().output.clone();
        loop {
            let printed = fs::read_to_string(&output).unwrap_or_default();
            if printed.contains(" is ready: ") {
                return;
            }
            self.check_terminals();
            assert!(Instant::now() < deadline, "the cluster is not ready:\n{printed}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Checks that all commands in terminals are still running.
    fn check_terminals(&mut self) {
        for terminal in &mut self.terminals {
            if let Some(status) = terminal.shell.try_wait().unwrap() {
                panic!("a command ended with {status}:\n{}", terminal.last_lines());
            }
        }
    }
}

fn type_page(name: &str) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").canonicalize().unwrap();
    let page = fs::read_to_string(root.join(name)).unwrap();
    let mut reader = Reader::new(&root);
    let mut first = None;
    for Block { words, commands } in blocks(&page) {
        if words.contains(&"test") {
            assert_eq!(commands, "cargo xtask test");
            continue;
        }
        let commands = if words.contains(&"install") {
            let rest = commands.strip_prefix(INSTALL).expect("installs `dmq`");
            let Some(next) = rest.strip_prefix(" && ") else { continue };
            next.to_owned()
        } else {
            commands
        };
        if words.contains(&"until-ctrl-c") {
            reader.open_terminal(&commands);
        } else {
            reader.run(&commands);
            first = first.or(Some(commands));
        }
    }
    reader.check_terminals();
    let first = first.unwrap();
    assert!(first.starts_with("dmq ") || first.starts_with("curl "), "the page begins with a command");
}

#[test]
fn the_readme_can_be_typed() {
    type_page("README.md");
}

#[test]
fn the_tour_can_be_typed_with_java() {
    type_page("docs/tour.md");
}

#[test]
fn the_page_about_keys_can_be_typed() {
    type_page("docs/use/kv.md");
}

#[test]
fn the_page_about_transactions_can_be_typed() {
    type_page("docs/use/transactions.md");
}

#[test]
fn the_page_about_jobs_can_be_typed() {
    type_page("docs/use/jobs.md");
}

#[test]
fn the_page_about_schemas_can_be_typed() {
    type_page("docs/use/schemas.md");
}

#[test]
fn the_page_about_share_groups_can_be_typed() {
    type_page("docs/use/share-groups.md");
}
