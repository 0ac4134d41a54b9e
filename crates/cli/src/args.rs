//! The command line: all commands, and how each is run.

mod help;

use std::process::ExitCode;

use access::Permission;
use clap::{ArgMatches, Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use runtime::telemetry::LogOptions;

use self::help::GroupedHelp as _;
use crate::{
    commands::{
        acl::{AclCommand, RuleArgs},
        audit::AuditArgs,
        backup::BackupCommand,
        bench::BenchCommand,
        broker::BrokerCommand,
        cert::CertCommand,
        client_config::ClientConfigCommand,
        cluster::ClusterCommand,
        completion::{CompletionCommand, ManCommand},
        console::ConsoleCommand,
        consume::ConsumeCommand,
        context::ContextCommand,
        dev::DevCommand,
        doctor,
        drill::DrillCommand,
        group::GroupCommand,
        health::HealthCommand,
        job::JobCommand,
        kv::KvCommand,
        log::LogCommand,
        logs::LogsCommand,
        metadata::MetadataCommand,
        metadata_node::MetadataNodeCommand,
        mirror::MirrorCommand,
        node::NodeCommand,
        produce::ProduceCommand,
        quota::QuotaCommand,
        raft::RaftCommand,
        role::RoleCommand,
        schema::SchemaCommand,
        shared::{execution::Retarget, similar_names::add_suggestion},
        standalone::StandaloneCommand,
        top::TopCommand,
        topic::TopicCommand,
        transaction::TransactionCommand,
        up::{DownCommand, UpCommand},
        user::{TokenCommand, UserCommand},
        version::{self, version_text},
    },
    connection::ConnectionArgs,
    exit::Failure,
};

/// Worker threads of commands that talk to a cluster.
const WORKER_THREADS: usize = 2;

/// DistributedMQ: a Kafka-compatible message broker with a readable control plane.
#[derive(Debug, Parser)]
#[command(name = "dmq", version = version_text(), group_commands())]
pub(crate) struct CommandLine {
    #[command(flatten)]
    connection: ConnectionArgs,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a whole cluster on this machine
    ///
    /// Ctrl-C or `dmq down` stops it.
    ///
    /// Without a services.json in the working directory, the cluster consists of 3 metadata nodes
    /// and 3 brokers, or as many as in the previous run. `--port-offset 100` runs it next to
    /// another cluster. `dmq broker add` adds a broker to the running cluster.
    ///
    /// To choose ports or other settings, list the processes in services.json. For an example, see
    /// data/services.running.json while the cluster is running.
    Up(UpCommand),
    /// Stop the cluster of `dmq up` in this directory; keep its data
    ///
    /// Waits until all processes have exited. The exit code is also 0 if no cluster is running.
    /// `--context NAME` selects a named cluster that `dmq up` runs on this machine.
    Down(DownCommand),
    /// Show the logs of brokers and metadata nodes, merged by time
    ///
    /// In the directory of `dmq up`, this reads the log files, also after the cluster has stopped.
    /// For another cluster, it requests the last 10,000 lines that each process keeps in memory.
    Logs(LogsCommand),
    /// Run a temporary cluster for tests: `dmq dev -- pytest`
    ///
    /// The cluster has one broker and free ports, and its data is deleted at the end. The command
    /// gets the addresses in `DMQ_BOOTSTRAP`, `KAFKA_BOOTSTRAP_SERVERS`, `DMQ_REST_URL`,
    /// `DMQ_METADATA` and `SCHEMA_REGISTRY_URL`. The exit code is that of the command.
    ///
    /// Without a command, the addresses are printed, and the cluster runs until Ctrl-C. `-o json`
    /// prints them as one line for a test fixture.
    Dev(DevCommand),
    /// Run one broker in place of Kafka's image; the default command of the container image
    ///
    /// As in the image apache/kafka, /mnt/shared/config/server.properties and the KAFKA_* variables
    /// configure it. By default, it accepts Kafka clients on port 9092 of all addresses, without
    /// TLS or logins.
    #[command(hide = true)]
    Standalone(StandaloneCommand),
    /// Serve the web console of a cluster; `dmq up` includes it
    Console(ConsoleCommand),
    /// Show a live view of throughput, lag and problems
    Top(TopCommand),
    /// Diagnose problems with the cluster and the connections to it
    ///
    /// The exit code is 1 if an error is found.
    Doctor,
    /// Check whether brokers or metadata nodes are ready; needs no login
    ///
    /// The exit code is 0 if all are ready, 4 if one does not respond, and otherwise 1.
    #[command(hide = true)]
    Health(HealthCommand),
    /// Show the cluster's state and settings
    #[command(subcommand)]
    Cluster(ClusterCommand),
    /// Create, inspect, change and delete topics; move replicas
    #[command(subcommand)]
    Topic(TopicCommand),
    /// Register, compare and check Avro, Protobuf and JSON schemas
    #[command(subcommand)]
    Schema(SchemaCommand),
    /// Create, verify, restore and expire backups
    #[command(subcommand)]
    Backup(BackupCommand),
    /// Mirror another cluster, and migrate its clients to this one
    #[command(subcommand)]
    Mirror(MirrorCommand),
    /// Inspect, reset and delete groups; handle their dead letters
    #[command(subcommand)]
    Group(GroupCommand),
    /// List, describe and abort transactions
    #[command(subcommand, alias = "txn")]
    Transaction(TransactionCommand),
    /// Enqueue, inspect, cancel and schedule jobs
    #[command(subcommand)]
    Job(JobCommand),
    /// Store settings and counters, and hold locks
    #[command(subcommand)]
    Kv(KvCommand),
    /// Write each line of a file or of standard input as a record
    Produce(ProduceCommand),
    /// Read the records of one or more topics
    Consume(ConsumeCommand),
    /// Print the connection settings for an application
    ///
    /// The settings are those with which this command would connect. With --user, they contain a
    /// placeholder for the password.
    ClientConfig(ClientConfigCommand),
    /// Run a broker (`dmq broker --id 101`), or manage brokers
    Broker(BrokerArgs),
    /// Run a metadata node (controller)
    MetadataNode(MetadataNodeCommand),
    /// Check whether a process can be stopped, or profile it
    #[command(subcommand)]
    Node(NodeCommand),
    /// Inspect the Raft quorum and change its members
    #[command(subcommand)]
    Raft(RaftCommand),
    /// Show the metadata and its history, or recover it
    #[command(subcommand)]
    Metadata(MetadataCommand),
    /// Create, list and delete users
    #[command(subcommand)]
    User(UserCommand),
    /// Create and revoke API tokens
    #[command(subcommand)]
    Token(TokenCommand),
    /// Assign roles to users
    #[command(subcommand)]
    Role(RoleCommand),
    /// Grant permissions: `dmq allow alice produce orders`
    Allow(RuleArgs),
    /// Deny permissions to a user, even if another rule allows them
    Deny(RuleArgs),
    /// List ACLs and explain authorization decisions
    #[command(subcommand)]
    Acl(AclCommand),
    /// Show logins, refused requests and changes
    Audit(AuditArgs),
    /// Limit throughput and request rates of users and clients
    #[command(subcommand)]
    Quota(QuotaCommand),
    /// Create TLS certificates for a cluster
    #[command(subcommand)]
    Cert(CertCommand),
    /// Inspect and verify log files without a broker
    #[command(subcommand, hide = true)]
    Log(LogCommand),
    /// Inject failures into a cluster and check its guarantees
    #[command(subcommand)]
    Drill(DrillCommand),
    /// Run benchmarks
    #[command(subcommand)]
    Bench(BenchCommand),
    /// Name clusters and switch between them
    #[command(subcommand)]
    Context(ContextCommand),
    /// Print a shell completion script
    #[command(hide = true)]
    Completion(CompletionCommand),
    /// Generate man pages
    #[command(hide = true)]
    Man(ManCommand),
    /// Show the version of this program
    #[command(hide = true)]
    Version,
}

/// `dmq broker --id <id>` runs a broker; the subcommands manage the brokers of a cluster.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, arg_required_else_help = true)]
struct BrokerArgs {
    #[command(subcommand)]
    command: Option<BrokerCommand>,
    #[command(flatten)]
    process: BrokerProcess,
    #[command(flatten)]
    log: LogOptions,
}

/// The options of a broker that runs in this process; `Some` only if `--id` is given. The derived
/// parser for `Option<Options>` would also return `Some` if only the global `--services` is given.
#[derive(Debug)]
struct BrokerProcess(Option<broker::Options>);

impl Args for BrokerProcess {
    fn augment_args(command: clap::Command) -> clap::Command {
        // Subcommands must inherit this `--services`, because it shadows the global option.
        let command = broker::Options::augment_args(command).mut_arg("services", |file| file.global(true));
        command.mut_arg("id", |id| id.required(false))
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        broker::Options::augment_args_for_update(command)
    }
}

impl FromArgMatches for BrokerProcess {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        matches.contains_id("id").then(|| broker::Options::from_arg_matches(matches)).transpose().map(Self)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl CommandLine {
    /// Runs the command. Servers configure their own runtime; all other commands share one.
    pub(crate) fn run(self, retarget: Retarget) -> ExitCode {
        match self.command {
            Command::MetadataNode(node) => node.run(&self.connection),
            Command::Dev(dev) => dev.run(&self.connection),
            Command::Console(console) => console.run(&self.connection),
            Command::Broker(BrokerArgs { process: BrokerProcess(Some(options)), log, command: None }) => {
                crate::commands::broker::server::run(options, &log, &self.connection)
            }
            Command::Log(command) => match command.run(self.connection.output) {
                Ok(()) => ExitCode::SUCCESS,
                Err(failure) => failure.report(),
            },
            Command::Cert(command) => match command.run(&self.connection) {
                Ok(()) => ExitCode::SUCCESS,
                Err(failure) => failure.report(),
            },
            command => {
                let running = command.run_with_tips(&self.connection, retarget);
                match runtime::executor::block_on(WORKER_THREADS, running) {
                    Ok(Ok(())) => ExitCode::SUCCESS,
                    Ok(Err(failure)) => failure.report(),
                    Err(error) => Failure::failed(format!("cannot start the runtime: {error}")).report(),
                }
            }
        }
    }
}

impl Command {
    /// Runs a command, and suggests similar names if it fails because one does not exist.
    async fn run_with_tips(self, connection: &ConnectionArgs, retarget: Retarget) -> Result<(), Failure> {
        // These search the brokers of `--bootstrap` themselves, which can be another cluster.
        let uses_brokers = matches!(
            self,
            Self::Produce(_)
                | Self::Consume(_)
                | Self::Topic(TopicCommand::Copy(_))
                | Self::Group(GroupCommand::DeleteOffsets(_))
                | Self::Mirror(_)
        );
        match self.run(connection, retarget).await {
            Err(failure) if !uses_brokers => Err(Box::pin(add_suggestion(failure, connection)).await),
            result => result,
        }
    }

    /// Runs a command that talks to a cluster.
    async fn run(self, connection: &ConnectionArgs, retarget: Retarget) -> Result<(), Failure> {
        match self {
            Self::Up(command) => command.run(connection).await,
            Self::Down(command) => command.run(connection).await,
            Self::Logs(command) => command.run(connection).await,
            Self::Standalone(command) => Box::pin(command.run(connection)).await,
            Self::Cluster(command) => command.run(connection).await,
            Self::Top(command) => command.run(connection).await,
            Self::Doctor => doctor::run(connection).await,
            Self::Health(command) => command.run(connection).await,
            Self::Topic(command) => command.run(connection, retarget).await,
            Self::Schema(command) => Box::pin(command.run(connection)).await,
            Self::Backup(command) => command.run(connection).await,
            Self::Mirror(command) => Box::pin(command.run(connection)).await,
            Self::Group(command) => command.run(connection).await,
            Self::Transaction(command) => command.run(connection).await,
            Self::Job(command) => command.run(connection).await,
            Self::Kv(command) => command.run(connection).await,
            Self::Produce(command) => command.run(connection).await,
            Self::Consume(command) => command.run(connection).await,
            Self::ClientConfig(command) => command.run(connection).await,
            Self::Broker(BrokerArgs { command: Some(command), .. }) => command.run(connection).await,
            Self::Node(command) => command.run(connection).await,
            Self::Raft(command) => command.run(connection).await,
            Self::Metadata(command) => command.run(connection).await,
            Self::User(command) => command.run(connection).await,
            Self::Token(command) => command.run(connection).await,
            Self::Role(command) => command.run(connection).await,
            Self::Allow(rule) => rule.run(Permission::Allow, connection).await,
            Self::Deny(rule) => rule.run(Permission::Deny, connection).await,
            Self::Acl(command) => command.run(connection).await,
            Self::Audit(command) => command.run(connection).await,
            Self::Quota(command) => command.run(connection).await,
            Self::Drill(command) => command.run(connection).await,
            Self::Bench(command) => command.run(connection).await,
            Self::Context(command) => command.run(connection).await,
            Self::Completion(command) => command.run(CommandLine::command()),
            Self::Man(command) => command.run(CommandLine::command()),
            Self::Version => version::run(connection),
            Self::Broker(_)
            | Self::Dev(_)
            | Self::MetadataNode(_)
            | Self::Console(_)
            | Self::Log(_)
            | Self::Cert(_) => Err(Failure::usage(
                "run a broker with `dmq broker --id <id>`, or list all with `dmq broker list`",
            )),
        }
    }
}

#[cfg(test)]
mod tests;
