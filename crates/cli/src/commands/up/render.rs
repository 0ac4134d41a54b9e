//! The output of `dmq up`: endpoints with examples, and the colored log lines of all processes.

use std::{
    io::{self, Write},
    path::{Path, PathBuf},
};

use chrono::{DateTime, SecondsFormat};
use explain::text::shell_word;
use http_api::logs::LogLevel;
use launcher::up::{detach::is_detached, run::ReadyCluster, up_cluster::down_command};
use local_cluster::{
    OutputLine,
    client_files::{CURL_FILE, JAVA_FILE, LIBRDKAFKA_FILE},
    log_files::parse_line,
    supervisor::{Reporter, relative},
};
use serde::Serialize;
use settings::services_json::SecurityMode;

use crate::{
    output::{Render, Table, count, or_dash, say},
    services::{CLUSTER_DIRECTORY, SERVICES_FILE},
};

/// The endpoints of a cluster.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct UpView {
    cluster_id: String,
    ready_ms: u64,
    /// The URL of the web console.
    #[serde(skip_serializing_if = "Option::is_none")]
    console: Option<String>,
    /// The value for `schema.registry.url`. Each broker serves the registry.
    #[serde(skip_serializing_if = "Option::is_none")]
    schema_registry: Option<String>,
    metadata_nodes: Vec<Endpoint>,
    brokers: Vec<Endpoint>,
    directory: PathBuf,
    ephemeral: bool,
    /// The directory with the certificates and the files for clients.
    #[serde(skip_serializing_if = "Option::is_none")]
    security: Option<PathBuf>,
}

/// A process and its addresses.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Endpoint {
    name: String,
    url: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    kafka: Option<String>,
    pid: Option<u32>,
    log: PathBuf,
}

impl UpView {
    pub(super) fn new(ready: &ReadyCluster<'_>) -> Self {
        let ReadyCluster { cluster, plan, start_time, console_url } = ready;
        let config = cluster.config();
        // Show `https` only if the cluster requires TLS.
        let scheme = if config.security.mode == SecurityMode::Required { "https" } else { "http" };
        let client_url = |url: &str| url.replacen("http", scheme, 1);
        let endpoint = |name: String, url: &str, kafka| {
            let member = cluster.process(&name).ok().map(local_cluster::Process::member);
            Endpoint {
                url: client_url(url),
                kafka,
                pid: member.as_ref().and_then(|member| member.pid),
                log: member.map(|member| relative(&member.log)).unwrap_or_default(),
                name,
            }
        };
        let nodes = config.metadata_nodes.iter();
        let brokers = config.brokers.iter();
        Self {
            cluster_id: config.cluster_id.to_string(),
            ready_ms: runtime::clock::as_ms(*start_time),
            console: console_url.clone(),
            schema_registry: config.brokers.first().map(|broker| client_url(&broker.url)),
            metadata_nodes: nodes
                .map(|node| endpoint(format!("metadata-{}", node.id), &node.url, None))
                .collect(),
            brokers: brokers
                .map(|broker| {
                    let listeners = broker.kafka_listeners();
                    let kafka = listeners.first().map(|it| it.advertised().endpoint().to_string());
                    endpoint(format!("broker-{}", broker.id), &broker.url, kafka)
                })
                .collect(),
            security: (config.security.mode != SecurityMode::Off)
                .then(|| relative(Path::new(&config.security.directory))),
            directory: relative(plan.directory()),
            ephemeral: plan.is_ephemeral(),
        }
    }

    /// Example commands for the working directory.
    fn examples(&self) -> Vec<String> {
        let url = self.brokers.first().map(|broker| broker.url.as_str()).unwrap_or_default();
        let curl = match &self.security {
            Some(directory) => format!("curl -K {}", directory.join(CURL_FILE).display()),
            None => "curl".to_owned(),
        };
        // Commands find only the cluster in the working directory by themselves.
        let services = if self.directory == Path::new(CLUSTER_DIRECTORY) {
            String::new()
        } else {
            format!(" --services {}", shell_word(&self.directory.join(SERVICES_FILE).to_string_lossy()))
        };
        let mut examples = vec![
            format!("dmq topic create orders{services}"),
            format!("echo hello | dmq produce orders{services}"),
            format!("dmq consume orders{services}"),
            format!("{curl} -s '{url}/api/v1/topics/orders/partitions/0/records?offset=0'"),
        ];
        if let Some(directory) = &self.security {
            let file = directory.join(LIBRDKAFKA_FILE);
            examples.push(format!("kcat -F {} -L", file.display()));
            let file = directory.join(JAVA_FILE);
            let broker = self.brokers.first().and_then(|broker| broker.kafka.as_deref()).unwrap_or_default();
            examples.push(format!(
                "kafka-topics.sh --bootstrap-server {broker} --command-config {} --list",
                file.display()
            ));
        }
        examples
    }
}

impl Render for UpView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        writeln!(
            out,
            "\nCluster {} is ready: {}, {}, {} ms.\n",
            self.cluster_id,
            count(self.metadata_nodes.len(), "metadata node"),
            count(self.brokers.len(), "broker"),
            self.ready_ms
        )?;
        let mut table = Table::new(["PROCESS", "REST", "KAFKA", "PID", "LOG"]);
        for endpoint in self.metadata_nodes.iter().chain(&self.brokers) {
            table.row([
                endpoint.name.clone(),
                endpoint.url.clone(),
                or_dash(endpoint.kafka.clone()),
                or_dash(endpoint.pid),
                endpoint.log.display().to_string(),
            ]);
        }
        table.write(out)?;
        writeln!(out)?;
        if let Some(console) = &self.console {
            writeln!(out, "console  {console}")?;
        }
        if let Some(url) = &self.schema_registry {
            writeln!(out, "schemas  {url} (schema.registry.url)")?;
        }
        writeln!(out, "\nTry:")?;
        for example in self.examples() {
            writeln!(out, "  {example}")?;
        }
        let fate = if self.ephemeral { "removes all data" } else { "keeps the data" };
        let down = if self.ephemeral { "dmq down".to_owned() } else { down_command(&self.directory) };
        let logs = down.replacen("down", "logs", 1);
        let (shown, stop) = if is_detached() {
            (
                format!("The cluster runs in the background. `{logs}` shows its log lines."),
                format!("`{down}`"),
            )
        } else {
            (format!("`{logs}` shows all log lines."), "Ctrl-C".to_owned())
        };
        writeln!(out, "\n{shown}\n{stop} stops everything and {fate} ({}).\n", self.directory.display())
    }
}

/// Formats log lines, with colors if the terminal supports them.
pub(crate) struct LineFormatter {
    colored: bool,
    /// Less severe lines are not shown.
    level: LogLevel,
}

/// Colors that are readable on dark and on light backgrounds.
const COLORS: [u8; 6] = [36, 33, 32, 35, 34, 31];

/// A warning that needs no attention. It is logged for each internal partition whose followers are
/// still catching up after a restart. The failure of a broker has a warning of its own.
const SUSPENDED_EVENT: &str = "coordinator.stands";

impl Reporter for LineFormatter {
    fn inform(&self, text: &str) {
        say!("{text}");
    }

    fn warn(&self, text: &str) {
        say!("{} {text}", self.warning());
    }

    fn log(&self, line: &OutputLine) {
        if self.shows(line) {
            say!("{}", self.line(line));
        }
    }
}

impl LineFormatter {
    pub(crate) fn new() -> Self {
        Self { colored: runtime::telemetry::is_color_enabled(), level: LogLevel::Trace }
    }

    /// Shows only the lines that need attention.
    pub(crate) fn warnings_only() -> Self {
        Self { level: LogLevel::Warn, ..Self::new() }
    }

    /// Output without a level is a fatal error.
    fn shows(&self, line: &OutputLine) -> bool {
        self.level == LogLevel::Trace
            || parse_line(&line.line)
                .is_none_or(|line| line.level <= self.level && line.event.as_deref() != Some(SUSPENDED_EVENT))
    }

    /// Formats a log line with the name of its process. Each process has its own color.
    pub(super) fn line(&self, line: &OutputLine) -> String {
        let digits =
            line.name.chars().filter_map(|c| c.to_digit(10)).fold(0_usize, |id, digit| {
                id.wrapping_mul(10).wrapping_add(usize::try_from(digit).unwrap_or(0))
            });
        let turn = digits % 100 + if line.name.starts_with("broker") { 3 } else { 0 };
        let color = COLORS.get(turn.wrapping_sub(1) % COLORS.len()).copied().unwrap_or(0);
        format!("{} {}", self.paint(color, &format!("{:<11}|", line.name)), line.line)
    }

    pub(super) fn warning(&self) -> String {
        self.paint(31, "warning:")
    }

    fn paint(&self, color: u8, text: &str) -> String {
        if self.colored { format!("\u{1b}[{color}m{text}\u{1b}[0m") } else { text.to_owned() }
    }
}

/// Writes the events of the supervisor as log lines.
pub(super) struct LogReporter;

impl Reporter for LogReporter {
    fn inform(&self, text: &str) {
        write_line("INFO", text);
    }

    fn warn(&self, text: &str) {
        write_line("WARN", text);
    }

    /// Each process has its own log.
    fn log(&self, _line: &OutputLine) {}
}

fn write_line(level: &str, text: &str) {
    let time = DateTime::from_timestamp_millis(runtime::clock::unix_ms().cast_signed()).unwrap_or_default();
    say!("{}  {level} supervisor: {}", time.to_rfc3339_opts(SecondsFormat::Millis, true), text.trim_start());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_warnings_errors_and_other_output_need_attention() {
        for (line, is_shown) in [
            ("2026-12-01T10:00:00Z  INFO broker: not a WARN", false),
            (r#"{"timestamp":"2026-12-01T10:00:00Z","level":"DEBUG"}"#, false),
            ("2026-12-01T10:00:00Z  WARN broker: slow", true),
            (r#"2026-12-01T10:00:00Z  WARN a: suspended event="coordinator.stands""#, false),
            ("dmq: refused to start", true),
        ] {
            let line = OutputLine { name: String::new(), line: line.to_owned() };
            assert_eq!(LineFormatter::warnings_only().shows(&line), is_shown, "{line:?}");
            assert!(LineFormatter::new().shows(&line));
        }
    }

    #[test]
    fn examples_name_a_cluster_outside_the_working_directory() {
        let first_example = |directory: &str| {
            let view = UpView {
                cluster_id: String::new(),
                ready_ms: 0,
                console: None,
                schema_registry: None,
                metadata_nodes: Vec::new(),
                brokers: Vec::new(),
                directory: directory.into(),
                ephemeral: false,
                security: None,
            };
            view.examples().remove(0)
        };
        assert_eq!(first_example(CLUSTER_DIRECTORY), "dmq topic create orders");
        assert_eq!(first_example("/a"), format!("dmq topic create orders --services /a/{SERVICES_FILE}"));
    }

    #[test]
    fn colors_are_only_used_on_a_terminal() {
        let line = OutputLine { name: "broker-101".to_owned(), line: "up".to_owned() };
        assert_eq!(LineFormatter { colored: false, ..LineFormatter::new() }.line(&line), "broker-101 | up");
        assert_eq!(
            LineFormatter { colored: true, ..LineFormatter::new() }.line(&line),
            "\u{1b}[35mbroker-101 |\u{1b}[0m up"
        );
    }
}
