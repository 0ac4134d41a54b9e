//! Not a scenario: runs the commands of scenarios.

use std::{
    io::Write as _,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use serde_json::Value;
use testkit::Cluster;
use tokio::process::Child;

use crate::dmq;

/// The result of a command.
pub(super) struct CommandOutput {
    pub(super) exit: i32,
    pub(super) stdout: String,
    pub(super) stderr: String,
}

impl CommandOutput {
    pub(super) fn json(&self) -> Value {
        assert_eq!(self.exit, 0, "{}", self.stderr);
        serde_json::from_str(&self.stdout).unwrap()
    }

    /// Returns the lines of a command that succeeded, sorted because partitions have no order.
    pub(super) fn sorted(&self) -> Vec<&str> {
        assert_eq!(self.exit, 0, "{}", self.stderr);
        let mut lines: Vec<&str> = self.stdout.lines().collect();
        lines.sort_unstable();
        lines
    }
}

/// Runs commands on one cluster, in a directory of its own.
pub(super) struct Shell {
    services: PathBuf,
    directory: tempfile::TempDir,
    variables: Vec<(String, String)>,
}

impl Shell {
    pub(super) fn new(cluster: &mut Cluster) -> Self {
        let services = cluster.local().services_file();
        let directory = tempfile::tempdir().unwrap();
        Self { services, directory, variables: Vec::new() }
    }

    /// Adds environment variables for all commands.
    pub(super) fn with_variables(self, variables: Vec<(String, String)>) -> Self {
        Self { variables, ..self }
    }

    /// The working directory of the commands. It also contains the configuration of the user.
    pub(super) fn directory(&self) -> &Path {
        self.directory.path()
    }

    fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(dmq());
        command.args(args).env("DMQ_SERVICES", &self.services);
        command.current_dir(self.directory()).env("XDG_CONFIG_HOME", self.directory());
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        command
    }

    /// Starts a command that ends only with Ctrl-C. It ends when the result is dropped.
    pub(super) fn start(&self, args: &[&str]) -> Child {
        let mut command = tokio::process::Command::from(self.command(args));
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        command.spawn().unwrap()
    }

    pub(super) async fn run(&self, args: &[&str]) -> CommandOutput {
        self.run_with_input(args, "").await
    }

    pub(super) async fn run_with_input(&self, args: &[&str], input: &str) -> CommandOutput {
        let mut command = self.command(args);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let input = input.to_owned();
        let run = move || {
            let mut child = command.spawn().unwrap();
            // A command that fails early does not read its input.
            let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
            child.wait_with_output().unwrap()
        };
        let output = tokio::task::spawn_blocking(run).await.unwrap();
        CommandOutput {
            exit: output.status.code().unwrap(),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        }
    }
}

/// Runs a command that must succeed.
pub(crate) async fn run(shell: &Shell, args: &[&str]) -> CommandOutput {
    let output = shell.run(args).await;
    assert_eq!(output.exit, 0, "{args:?}: {}", output.stderr);
    output
}

pub(crate) async fn produce(shell: &Shell, topic: &str, lines: &str) {
    let output = shell.run_with_input(&["produce", topic], lines).await;
    assert_eq!(output.exit, 0, "{}", output.stderr);
}

/// The offset, the timestamp and the value of a record.
pub(crate) const FORMAT: &str = "%o %T %s\\n";

/// Returns all records with their offsets and timestamps.
pub(crate) async fn records(shell: &Shell, topic: &str) -> String {
    run(shell, &["consume", topic, "--format", FORMAT]).await.stdout
}
