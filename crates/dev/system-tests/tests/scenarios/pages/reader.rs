//! Follows the steps of a page in real shells.

use std::{
    collections::BTreeMap,
    env,
    fs::{self, File},
    os::unix::{fs::symlink, process::CommandExt as _},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use common::Endpoint;
use local_cluster::ports::ReservedPort;
use settings::services_json::ClusterConfig;

use super::{
    output::ShownOutput,
    page::{self, Commands, Step},
};
use crate::dmq;

/// Deadline for a condition on a busy machine.
const DEADLINE: Duration = Duration::from_secs(60);

/// Maximum time for the commands of a block, in seconds. Also ends the terminals of a test that was
/// killed.
const BLOCK_SECONDS: &str = "600";

/// Stands for an etcd with the keys `app/old`, which has the value `{"a": 1}`, and `/empty`.
const ETCDCTL: &str = r#"etcdctl() {
    echo '{"kvs":[{"key":"YXBwL29sZA==","value":"eyJhIjogMX0="},{"key":"L2VtcHR5"}],"count":2}'
}"#;

/// For blocks without output, because `curl` also succeeds if the response is an error.
const STRICT_CURL: &str = r#"curl() { command curl --fail-with-body "$@"; }"#;

/// Runs the commands of pages, like a reader.
pub(super) struct Reader {
    /// The first field, so that its processes end before their files are removed.
    terminals: Vec<Terminal>,
    /// Has the working directory of the reader, and next to it the files of the test.
    directory: tempfile::TempDir,
    /// The ports of the page, and those that this test uses in their place.
    ports: BTreeMap<String, String>,
    reserved_ports: Vec<ReservedPort>,
    variables: Vec<(String, String)>,
    deadline: Duration,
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
        let output = read(&self.output);
        let lines: Vec<&str> = output.lines().collect();
        let end = &lines[lines.len().saturating_sub(20)..];
        format!("--- {}\n{}\n", self.commands, end.join("\n"))
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // The id of a shell that was already reaped can belong to another process.
        if matches!(self.shell.try_wait(), Ok(None)) {
            let group = format!("-{}", self.shell.id());
            let _ = Command::new("kill").args(["-KILL", "--", &group]).status();
            let _ = self.shell.wait();
        }
    }
}

/// The root of the repository.
pub(super) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..").canonicalize().unwrap()
}

fn read(path: &Path) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

/// Replaces whole numbers.
fn replace_numbers<'a>(text: &str, replacement: impl Fn(&str) -> Option<&'a String>) -> String {
    let parts = text.as_bytes().chunk_by(|left, right| left.is_ascii_digit() == right.is_ascii_digit());
    let parts = parts.map(|part| std::str::from_utf8(part).unwrap());
    parts.map(|part| replacement(part).map_or(part, String::as_str)).collect()
}

impl Reader {
    /// Creates a directory like that of the repository, whose `services.json` has free ports.
    pub(super) fn new() -> Self {
        let mut reader = Self {
            terminals: Vec::new(),
            directory: tempfile::tempdir().unwrap(),
            ports: BTreeMap::new(),
            reserved_ports: Vec::new(),
            variables: Vec::new(),
            deadline: DEADLINE,
        };
        let directory = reader.working_directory();
        fs::create_dir(&directory).unwrap();
        fs::create_dir_all(root().join("target")).unwrap();
        for name in ["scripts", "target"] {
            symlink(root().join(name), directory.join(name)).unwrap();
        }
        symlink(dmq(), directory.join("dmq")).unwrap();
        let mut config = ClusterConfig::local(3, 3);
        for node in &mut config.metadata_nodes {
            node.port = reader.reserve(node.port);
            node.url = Endpoint::new(&node.host, node.port).url();
        }
        for broker in &mut config.brokers {
            broker.port = reader.reserve(broker.port);
            broker.kafka_port = broker.kafka_port.map(|port| reader.reserve(port));
            broker.url = Endpoint::new(&broker.host, broker.port).url();
        }
        fs::write(directory.join("services.json"), config.to_json()).unwrap();
        reader
    }

    pub(super) fn working_directory(&self) -> PathBuf {
        self.directory.path().join("reader")
    }

    /// Returns the free port that takes the place of a port of the page.
    pub(super) fn reserve(&mut self, shown: u16) -> u16 {
        let port = self.ports.entry(shown.to_string()).or_insert_with(|| {
            let reserved = ReservedPort::find().unwrap();
            let number = reserved.number().to_string();
            self.reserved_ports.push(reserved);
            number
        });
        port.parse().unwrap()
    }

    /// Uses a server of the test in the place of a port of the page.
    pub(super) fn with_port(mut self, shown: u16, actual: u16) -> Self {
        self.ports.insert(shown.to_string(), actual.to_string());
        self
    }

    pub(super) fn with_variable(mut self, name: &str, value: &str) -> Self {
        self.variables.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Replaces the deadline for each condition.
    pub(super) fn with_deadline(mut self, deadline: Duration) -> Self {
        self.deadline = deadline;
        self
    }

    /// Follows all steps of a page, whose name is relative to the root of the repository.
    pub(super) fn follow(&mut self, name: &str) {
        let steps = page::steps(&fs::read_to_string(root().join(name)).unwrap());
        assert!(steps.iter().any(|step| matches!(step, Step::Run(_))), "{name} has no commands");
        self.take(&steps);
    }

    pub(super) fn take(&mut self, steps: &[Step]) {
        for step in steps {
            if let Step::Run(Commands { text, .. }) | Step::OpenTerminal(text) | Step::Save { text, .. } =
                step
            {
                self.reserve_ports_of(text);
            }
        }
        for step in steps {
            match step {
                Step::Run(commands) if commands.is_repeated => self.wait(|reader| reader.run(commands)),
                Step::Run(commands) => self.run(commands).unwrap_or_else(|problem| self.fail(&problem)),
                Step::OpenTerminal(commands) => self.open_terminal(commands),
                Step::Watch(output) => self.wait(|reader| reader.find_in_terminals(output)),
                Step::Save { name, text } => self.save(name, text),
            }
        }
        self.check_terminals();
    }

    fn reserve_ports_of(&mut self, text: &str) {
        for rest in text.split("localhost:").skip(1) {
            if let Some(Ok(port)) = rest.split(|c: char| !c.is_ascii_digit()).next().map(str::parse) {
                self.reserve(port);
            }
        }
    }

    fn with_actual_ports(&self, text: &str) -> String {
        replace_numbers(text, |number| self.ports.get(number))
    }

    /// Returns the output in a file as a reader with the ports of the page would see it.
    fn printed(&self, output: &Path) -> String {
        let shown = |number: &str| self.ports.iter().find(|(_, it)| *it == number).map(|(shown, _)| shown);
        replace_numbers(&read(output), shown)
    }

    /// A shell that continues where the last block ended, and exits after the first command that
    /// fails. The file `trace` receives each command.
    fn shell(&self, commands: &str, output: &Path) -> Command {
        let files = self.directory.path();
        let directory = self.working_directory();
        let script = format!(
            "{ETCDCTL}\n[ ! -e {files:?}/state ] || . {files:?}/state\n\
             exec 9>>{files:?}/trace\nBASH_XTRACEFD=9\nset -x\n{commands}"
        );
        let file = File::create(output).unwrap();
        let mut shell = Command::new("timeout");
        shell
            .args([BLOCK_SECONDS, "bash", "-euo", "pipefail", "-c", &script])
            .current_dir(&directory)
            .env("PATH", format!("{}:{}", directory.display(), env::var("PATH").unwrap()))
            .env("XDG_CONFIG_HOME", files.join("config"))
            .envs(self.variables.iter().cloned())
            .stdin(Stdio::null())
            .stdout(file.try_clone().unwrap())
            .stderr(file)
            .process_group(0);
        shell
    }

    fn run(&self, commands: &Commands) -> Result<(), String> {
        let files = self.directory.path();
        let _ = fs::remove_file(files.join("trace"));
        let script = format!(
            "{}\n{}\nset +x\n{{ export -p; printf 'cd %q\\n' \"$PWD\"; }} >{files:?}/state\npwd >{files:?}/pwd",
            if commands.output.is_none() { STRICT_CURL } else { "" },
            self.with_actual_ports(&commands.text),
        );
        let status = self.shell(&script, &files.join("output")).status().unwrap();
        let printed = self.printed(&files.join("output"));
        let problem = match &commands.output {
            _ if status.success() == commands.must_fail => {
                format!("{status}\n{}", read(&files.join("trace")))
            }
            Some(shown) if !shown.equals(&printed) => format!("--- the page shows\n{}", shown.text),
            _ => return Ok(()),
        };
        Err(format!("--- the commands\n{}\n--- printed\n{printed}\n{problem}", commands.text))
    }

    fn save(&self, name: &str, text: &str) {
        let current = read(&self.directory.path().join("pwd"));
        let path = self.working_directory().join(current.trim_end()).join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, self.with_actual_ports(text)).unwrap();
    }

    fn open_terminal(&mut self, commands: &str) {
        let output = self.directory.path().join(format!("terminal-{}", self.terminals.len()));
        let script = format!("{STRICT_CURL}\n{}", self.with_actual_ports(commands));
        let shell = self.shell(&script, &output).spawn().unwrap();
        self.terminals.push(Terminal { shell, commands: commands.to_owned(), output: output.clone() });
        if commands.lines().any(|line| line == "dmq up" || line.starts_with("dmq up ")) {
            let is_ready = || read(&output).contains(" is ready: ");
            self.wait(|_| is_ready().then_some(()).ok_or_else(|| "the cluster is not ready".to_owned()));
        }
    }

    /// Ends the command in the newest terminal with SIGKILL.
    pub(super) fn kill_last_terminal(&mut self) {
        self.terminals.pop().expect("a terminal is open");
    }

    fn find_in_terminals(&self, shown: &ShownOutput) -> Result<(), String> {
        let has_it = self.terminals.iter().any(|terminal| shown.is_part_of(&self.printed(&terminal.output)));
        has_it.then_some(()).ok_or_else(|| format!("no terminal shows:\n{}", shown.text))
    }

    fn wait(&mut self, condition: impl Fn(&Self) -> Result<(), String>) {
        let deadline = Instant::now() + self.deadline;
        while let Err(problem) = condition(self) {
            self.check_terminals();
            if Instant::now() > deadline {
                self.fail(&problem);
            }
            std::thread::sleep(Duration::from_millis(100));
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

    fn fail(&self, problem: &str) -> ! {
        panic!("{problem}\n{}", self.terminals.iter().map(Terminal::last_lines).collect::<String>());
    }
}

#[test]
fn later_blocks_keep_variables_and_the_directory() {
    let page = "```sh\nexport WORD=kept\nmkdir app\ncd app\n```\n\
                ```text file=note\nlocalhost:7000\n```\n\
                ```sh\necho $WORD >&2\ncat note\ngrep -c :7000 note\n```\n\
                ```text output\nkept\nlocalhost:7000\n1\n```";
    Reader::new().take(&page::steps(page));
}

#[test]
#[should_panic(expected = "the page shows")]
fn a_command_that_succeeds_with_other_output_fails_the_page() {
    Reader::new().take(&page::steps("```sh\necho 2\n```\n```text output\n1\n```"));
}
