//! `dmq cluster init`: writes a `services.json` for several machines, and lists the next steps.

use std::{
    fs::File,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use clap::Args;
use common::{BrokerId, Endpoint, NodeId, endpoint::check_host};
use explain::text::shell_word;
use local_cluster::process::{broker_name, node_name};
use settings::services_json::ClusterConfig;

use crate::{
    exit::Failure,
    output::{ignore_closed_pipe, say},
    services::DEFAULT_FILE,
};

/// Additional metadata nodes slow down changes. Five nodes tolerate two failures.
const METADATA_NODES_MAX: usize = 5;

/// The port of each metadata node.
const METADATA_PORT: u16 = 9091;

/// The `security` section for an encrypted cluster.
const SECURE: &str = r#"{
    "mode": "required", "directory": "/etc/dmq/security",
    "authorization": "enforce", "superUsers": "User:admin"
  }"#;

/// The `security` section for a cluster without encryption.
const INSECURE: &str = r#"{"mode": "off"}"#;

/// The machines of the new cluster.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Host names or IP addresses that clients and the other machines use to reach each machine
    #[arg(
        value_name = "HOST",
        required_unless_present = "more_hosts",
        value_delimiter = ',',
        value_parser = check_host
    )]
    hosts: Vec<String>,
    /// Host names or IP addresses of the machines, given as an option instead of as arguments
    #[arg(
        long = "hosts",
        value_name = "HOST",
        num_args = 1..,
        value_delimiter = ',',
        value_parser = check_host
    )]
    more_hosts: Vec<String>,
    /// File to create; `-` writes to standard output
    #[arg(long, short, value_name = "FILE", default_value = DEFAULT_FILE)]
    file: PathBuf,
    /// Do not encrypt connections; use this only on a fully trusted network
    #[arg(long)]
    insecure: bool,
}

/// A machine with its processes.
struct Machine<'a> {
    host: &'a str,
    node: Option<NodeId>,
    broker: BrokerId,
}

impl InitArgs {
    /// Writes the configuration, and prints the next steps.
    pub(crate) fn run(&self) -> Result<(), Failure> {
        let text = self.services();
        ClusterConfig::parse(&text).map_err(Failure::usage)?;
        if self.is_printed() {
            ignore_closed_pipe(io::stdout().lock().write_all(text.as_bytes()))?;
        } else {
            let written = File::create_new(&self.file).and_then(|mut file| file.write_all(text.as_bytes()));
            written.map_err(|error| {
                let exists = error.kind() == io::ErrorKind::AlreadyExists;
                let advice = if exists { "; choose another file with --file" } else { "" };
                Failure::failed(format!("cannot write {}: {error}{advice}", self.file.display()))
            })?;
            say!("wrote {}", self.file.display());
        }
        say!("{}", self.next_steps());
        Ok(())
    }

    /// Whether the configuration is written to standard output.
    fn is_printed(&self) -> bool {
        self.file == Path::new("-")
    }

    /// Assigns processes to machines. Every machine runs a broker, and an odd number of them also
    /// run a metadata node.
    fn machines(&self) -> Vec<Machine<'_>> {
        let hosts: Vec<&str> = self.hosts.iter().chain(&self.more_hosts).map(String::as_str).collect();
        let largest = hosts.len().min(METADATA_NODES_MAX);
        let nodes = if largest.is_multiple_of(2) { largest.saturating_sub(1) } else { largest };
        let nodes = (1..).map(|id| Some(NodeId(id))).take(nodes).chain(std::iter::repeat(None));
        let brokers = (101..).map(BrokerId);
        let machines = hosts.into_iter().zip(nodes.zip(brokers));
        machines.map(|(host, (node, broker))| Machine { host, node, broker }).collect()
    }

    /// The contents of `services.json`.
    fn services(&self) -> String {
        let machines = self.machines();
        let nodes = machines.iter().filter_map(|machine| {
            let id = machine.node?;
            let url = Endpoint::new(machine.host, METADATA_PORT).url();
            Some(format!(
                r#"      {{"id": {id}, "host": "0.0.0.0", "port": {METADATA_PORT}, "url": "{url}"}}"#
            ))
        });
        let brokers = machines.iter().map(|Machine { host, broker, .. }| {
            let address = r#""host": "0.0.0.0", "port": 8081, "kafkaPort": 9092"#;
            format!(r#"      {{"id": {broker}, {address}, "advertisedHost": "{host}"}}"#)
        });
        let nodes = nodes.collect::<Vec<_>>().join(",\n");
        let brokers = brokers.collect::<Vec<_>>().join(",\n");
        let security = if self.insecure { INSECURE } else { SECURE };
        format!(
            r#"{{
  "clusterId": "production",
  "security": {security},
  "services": {{
    "metadata-services": [
{nodes}
    ],
    "storage-services": [
{brokers}
    ]
  }}
}}
"#
        )
    }

    fn next_steps(&self) -> String {
        let mut steps = vec!["Next steps:".to_owned()];
        let file = if self.is_printed() {
            steps.push(format!("- Save the output as {DEFAULT_FILE}."));
            DEFAULT_FILE.to_owned()
        } else {
            shell_word(&self.file.to_string_lossy())
        };
        let machines = self.machines();
        if !self.insecure {
            steps.push("- Create the certificates of the processes and of the administrator:".to_owned());
            for Machine { host, node, broker } in &machines {
                for name in node.map(node_name).into_iter().chain([broker_name(*broker)]) {
                    let options = format!("--ca ca --host {host} --out {host} --services {file}");
                    steps.push(format!("    dmq cert node {name} {options}"));
                }
            }
            steps.push("    dmq cert user admin --ca ca".to_owned());
            steps.push("- Copy the directory of each machine to its /etc/dmq/security.".to_owned());
            steps.push("  The files must belong to the user `dmq`.".to_owned());
        }
        steps.push(format!("- Copy {file} to /etc/dmq/services.json on all machines."));
        steps.push("- Start the processes. The Debian package contains these services:".to_owned());
        for Machine { host, node, broker } in &machines {
            let node = node.map(|id| format!("dmq-metadata-node@{id} ")).unwrap_or_default();
            steps.push(format!("    sudo systemctl enable --now {node}dmq-broker@{broker}    # on {host}"));
        }
        steps.push("  Without the package, start each process in the directory of services.json:".to_owned());
        for Machine { host, node, broker } in &machines {
            let node = node.map(|id| format!("dmq metadata-node --id {id} & ")).unwrap_or_default();
            steps.push(format!("    {node}dmq broker --id {broker}    # on {host}"));
        }
        steps.push("- Check the cluster:".to_owned());
        let login = if self.insecure { "" } else { " --security-directory admin" };
        steps.push(format!("    dmq cluster status --services {file}{login}"));
        steps.join("\n")
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;
    use settings::services_json::BrokerEntry;

    use super::*;
    use crate::args::CommandLine;

    fn init(hosts: usize, insecure: bool) -> InitArgs {
        let hosts = (1..=hosts).map(|n| format!("dmq-{n}")).collect();
        InitArgs { hosts, more_hosts: Vec::new(), file: DEFAULT_FILE.into(), insecure }
    }

    #[derive(clap::Parser)]
    struct Init {
        #[command(flatten)]
        args: InitArgs,
    }

    #[test]
    fn hosts_are_separated_by_spaces_or_commas() {
        for command in ["a b c", "a,b,c", "a,b c", "--hosts a,b,c", "--hosts a b c", "--hosts=a,b --hosts c"]
        {
            let parsed = Init::try_parse_from(["init"].into_iter().chain(command.split(' '))).unwrap();
            let hosts: Vec<&str> = parsed.args.machines().iter().map(|machine| machine.host).collect();
            assert_eq!(hosts, ["a", "b", "c"], "{command}");
        }
        assert!(Init::try_parse_from(["init"]).is_err());
    }

    #[test]
    fn each_machine_has_a_broker_and_an_odd_number_has_metadata_nodes() {
        for (hosts, nodes) in [(1, 1), (2, 1), (3, 3), (4, 3), (5, 5), (8, 5)] {
            for insecure in [false, true] {
                let config = ClusterConfig::parse(&init(hosts, insecure).services()).unwrap();
                assert_eq!((config.metadata_nodes.len(), config.brokers.len()), (nodes, hosts));
                assert_eq!(config.warnings, [""; 0]);
                assert!(config.security.is_mode_set);
                let last = config.brokers.last().map(BrokerEntry::advertised_host);
                assert_eq!(last, Some(format!("dmq-{hosts}")));
            }
        }
    }

    #[test]
    fn the_next_steps_are_valid_commands() {
        for (insecure, expected) in [(false, 11), (true, 4)] {
            let steps = init(3, insecure).next_steps();
            let commands: Vec<&str> =
                steps.lines().map(str::trim).filter(|line| line.starts_with("dmq ")).collect();
            assert_eq!(commands.len(), expected, "{steps}");
            for command in commands.iter().flat_map(|line| line.split(" & ")) {
                let (command, _host) = command.split_once("    #").unwrap_or((command, ""));
                assert!(CommandLine::try_parse_from(command.split(' ')).is_ok(), "{command}");
            }
            assert!(steps.contains("dmq-metadata-node@3 dmq-broker@103    # on dmq-3"), "{steps}");
        }
    }
}
