//! `dmq raft`: inspect the quorum of metadata nodes and change its members.

use std::{
    io::{self, Write},
    path::PathBuf,
    time::Duration,
};

use clap::Subcommand;
use common::NodeId;
use explain::ObservedNode;
use http_api::{
    ErrorCode, RaftLogEntry, RaftMember, RaftState, RaftStatus,
    members::{AddMemberRequest, MembersResponse, TransferLeaderRequest},
    query::RaftLogQuery,
};
use metadata_client::{Call, CallError, HttpClient, api, survey};
use operations::recovery::plan::database_failure;
use serde::Serialize;
use serde_json::Value;
use tokio::time::{Instant, sleep};
use transport::client_url;

use crate::{
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::{Render, Table, or_dash, say},
    services::DEFAULT_FILE,
    watch::WatchArgs,
};

/// How long to wait for a leader before reporting that there is none. An election takes less time.
const ELECTION_MAX: Duration = Duration::from_secs(2);

/// Commands for the quorum.
#[derive(Debug, Subcommand)]
pub(crate) enum RaftCommand {
    /// Show the state of all nodes
    Status,
    /// Show entries of the Raft log
    Log {
        /// First index [default: show the newest entries]
        #[arg(long)]
        from: Option<u64>,
        /// Maximum number of results
        #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u32).range(1..=1000))]
        limit: u32,
        /// ID of the node to query [default: the first that responds]
        #[arg(long, value_name = "ID")]
        node: Option<NodeId>,
    },
    /// List, add, remove and replace members; transfer leadership
    #[command(subcommand)]
    Members(MembersCommand),
    /// Reset the Raft term of stopped nodes if it is too high for further elections
    ///
    /// Stop all metadata nodes first. Run the command for each node, on the machine that holds its
    /// database. It prints the new term, which must be the same for all nodes; if it is not, run it
    /// again with `--term` set to the highest term printed. Then start the metadata nodes, and
    /// restart the brokers.
    #[command(hide = true)]
    ResetTerm(ResetTermArgs),
}

/// Which databases to repair.
#[derive(Debug, clap::Args)]
pub(crate) struct ResetTermArgs {
    /// ID of a stopped node; can be repeated
    #[arg(long = "id", value_name = "ID", required = true)]
    ids: Vec<NodeId>,
    /// New term [default: the lowest one that the database can use]
    #[arg(long)]
    term: Option<u64>,
    #[command(flatten)]
    location: DatabaseLocation,
}

/// The options of `dmq metadata-node` that determine its database.
#[derive(Debug, clap::Args)]
pub(super) struct DatabaseLocation {
    /// Base directory for a relative path of the node's own SQLite database
    #[arg(long, env = "DMQ_DATA_DIR")]
    data_dir: Option<PathBuf>,
    /// Database of the node: `sqlite:path` or `postgres://...`. Overrides `services.json`
    #[arg(long, env = "DMQ_DATABASE", value_name = "DATABASE", hide_env_values = true)]
    node_database: Option<String>,
}

impl ResetTermArgs {
    async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        if self.ids.len() > 1 && self.location.node_database.is_some() {
            return Err(Failure::usage(
                "--node-database or DMQ_DATABASE names the database of one node; specify only one --id",
            ));
        }
        for id in self.ids {
            let options = stopped_node(connection, id, &self.location);
            let reset = metadata_node::reset_term(&options, self.term).await;
            let reset = reset.map_err(|error| database_failure(id, &error))?;
            say!("node {id}: changed the term from {} to {}", reset.from, reset.to);
        }
        Ok(())
    }
}

/// Returns the options needed to modify the database of a stopped node.
pub(super) fn stopped_node(
    connection: &ConnectionArgs,
    id: NodeId,
    location: &DatabaseLocation,
) -> metadata_node::Options {
    metadata_node::Options {
        id,
        services: connection.services.clone().unwrap_or_else(|| DEFAULT_FILE.into()),
        host: None,
        port: None,
        database: location.node_database.clone(),
        data_dir: location.data_dir.clone(),
        allowed_hosts: Vec::new(),
    }
}

/// The pause before a change of the quorum is requested again.
const MEMBER_PAUSE: Duration = Duration::from_millis(500);

/// Commands for members of the quorum.
#[derive(Debug, Subcommand)]
pub(crate) enum MembersCommand {
    /// List members
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        watch: WatchArgs,
    },
    /// Add a node; it becomes a voter when it has caught up
    ///
    /// Start the node with an empty database. The command waits up to --timeout until it responds.
    Add {
        /// ID of the new node, which must never have been used before
        id: NodeId,
        /// Base URL of the node's REST API
        url: String,
        /// Keep the node as a non-voting learner
        #[arg(long)]
        learner: bool,
    },
    /// Remove a node
    #[command(visible_alias = "rm")]
    Remove {
        /// ID of the node to remove
        id: NodeId,
    },
    /// Make a node that has lost its database a voter again
    ///
    /// Start the node first, with its usual id and an empty database. A majority of the voters must
    /// be running. The previous database can never be used again. If the command fails, repeat it.
    Replace {
        /// ID of the node with the empty database
        id: NodeId,
    },
    /// Move the controller, which is the Raft leader, to another metadata node
    Transfer {
        /// ID of the new leader [default: the voter with the most complete log]
        id: Option<NodeId>,
    },
}

impl RaftCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        match self {
            Self::Status => {
                let http = connection.http();
                let nodes = connection.nodes()?;
                let deadline = Instant::now() + ELECTION_MAX;
                let mut view = QuorumView::fetch(&http, &nodes).await;
                while view.leader().is_none() && view.may_elect() && Instant::now() < deadline {
                    sleep(Duration::from_millis(200)).await;
                    view = QuorumView::fetch(&http, &nodes).await;
                }
                view.check_access()?;
                connection.output.emit(&view)?;
                view.check_leader()
            }
            Self::Log { from, limit, node } => {
                let query = RaftLogQuery { from, limit: Some(limit) };
                let client = connection.client()?;
                let entries = match node {
                    None => client.call(&api::raft_log(&query)).await?,
                    Some(id) => {
                        let members = client.call(&api::members()).await?;
                        let url = members.into_iter().find(|member| member.node_id == id).map(|m| m.url);
                        let url = url.ok_or_else(|| Failure::failed(format!("node {id} is not a member")))?;
                        connection.routes.add_node(&url);
                        api::raft_log(&query).send(client.http(), &url).await?
                    }
                };
                connection.output.emit(&LogView(entries))
            }
            Self::Members(command) => command.run(connection).await,
            Self::ResetTerm(args) => args.run(connection).await,
        }
    }
}

impl MembersCommand {
    async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        let members = match self {
            Self::List { watch } => {
                let fetch = async || Ok::<_, Failure>(MemberList(client.call(&api::members()).await?));
                return watch.emit(connection.output, fetch).await;
            }
            Self::Add { id, url, learner } => {
                let request = AddMemberRequest { node_id: id, url, voter: !learner };
                change_members(connection, || api::add_member(&request)).await?
            }
            Self::Remove { id } => change_members(connection, || api::remove_member(id)).await?,
            Self::Replace { id } => change_members(connection, || api::replace_member(id)).await?,
            Self::Transfer { id } => {
                let request = TransferLeaderRequest { node_id: id };
                let transfer = client.call(&api::transfer_leader(&request)).await?;
                say!("leadership moved from node {} to node {}", transfer.from, transfer.to);
                return Ok(());
            }
        };
        connection.output.emit(&MemberList(members))
    }
}

/// Requests a change of the quorum. Waits up to `--timeout` for a node that is still starting, and
/// for another change to end.
async fn change_members(
    connection: &ConnectionArgs,
    request: impl Fn() -> Call<MembersResponse>,
) -> Result<Vec<RaftMember>, Failure> {
    let client = connection.client()?;
    let deadline = Instant::now() + connection.timeout;
    let mut is_announced = false;
    loop {
        let problem = match client.call(&request()).await {
            Err(CallError::Problem(problem))
                if problem.code == ErrorCode::MembershipChangeInProgress
                    || problem.fields.contains_key("unreachableNode") =>
            {
                problem
            }
            result => return Ok(result?.members),
        };
        if Instant::now() + MEMBER_PAUSE >= deadline {
            return Err(Failure::failed(format!("{problem}\n     to wait longer, raise --timeout")));
        }
        if !std::mem::replace(&mut is_announced, true) {
            say!("waiting: {}", problem.detail);
        }
        sleep(MEMBER_PAUSE).await;
    }
}

/// The Raft status of a node, or the error that the request returned.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct NodeView {
    /// Node id. `None` if no node responds, so that only the address is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) node_id: Option<NodeId>,
    /// Base URL.
    pub(crate) url: String,
    /// The node's status; `None` if the request failed.
    pub(crate) status: Option<RaftStatus>,
    /// Why the request failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) error: Option<String>,
    /// Whether the node runs, but cannot open its database.
    #[serde(skip)]
    pub(crate) is_waiting: bool,
    /// Set if the node has responded with an error.
    #[serde(skip)]
    code: Option<ErrorCode>,
}

impl NodeView {
    /// The node's state, such as `LEADER` or `FOLLOWER`, or else `WAITING` or `NO RESPONSE`.
    pub(crate) fn state(&self) -> String {
        let unknown = if self.is_waiting { "WAITING" } else { "NO RESPONSE" };
        match &self.status {
            None => unknown.to_owned(),
            // Such a node keeps its role until it learns of a new term.
            Some(status) if status.state == RaftState::Leader && !status.is_leader => "DEPOSED".to_owned(),
            Some(status) => super::name_of(&status.state),
        }
    }
}

/// The Raft status of all nodes.
#[derive(Serialize)]
#[serde(transparent)]
pub(crate) struct QuorumView(pub(crate) Vec<NodeView>);

impl QuorumView {
    /// Requests the status of all members of the quorum. `urls` are seeds for [`survey::quorum`].
    pub(crate) async fn fetch(http: &HttpClient, urls: &[String]) -> Self {
        let nodes = survey::quorum(http, urls.iter().map(|url| (None, url.clone())).collect()).await;
        let for_output = |node: survey::NodeView| NodeView {
            is_waiting: node.observed().is_waiting,
            code: node.code,
            node_id: node.id,
            url: node.url,
            error: node.response.as_ref().err().cloned(),
            status: node.response.ok(),
        };
        Self(nodes.into_iter().map(for_output).collect())
    }

    /// The status and the URL of the leader, or of the node with the newest metadata.
    pub(crate) fn newest(&self) -> Option<(&RaftStatus, &str)> {
        let statuses = self.0.iter().filter_map(|node| Some((node.status.as_ref()?, node.url.as_str())));
        statuses.max_by_key(|(status, _)| (status.is_leader, status.current_term, status.last_applied))
    }

    /// The leader with the highest term, if any node that can use its database claims to lead.
    pub(crate) fn leader(&self) -> Option<&RaftStatus> {
        self.0
            .iter()
            .filter_map(|node| node.status.as_ref())
            .filter(|status| status.is_leader && status.problem.is_none())
            .max_by_key(|status| status.current_term)
    }

    /// Converts the nodes to the form that the `explain` crate expects.
    pub(crate) fn observed(&self) -> Vec<ObservedNode<'_>> {
        let nodes = self.0.iter().map(|node| {
            let error = node.error.as_deref().unwrap_or("no response");
            ObservedNode {
                id: node.node_id,
                url: &node.url,
                response: node.status.as_ref().ok_or(error),
                is_waiting: node.is_waiting,
            }
        });
        nodes.collect()
    }

    /// Problems that the nodes report about themselves, or that the leader reports about them.
    pub(crate) fn problems(&self) -> impl Iterator<Item = String> {
        self.observed().into_iter().filter_map(|node| {
            let reported = node.problem().map(str::to_owned);
            // An empty node knows no users, so it may have refused the request.
            let lost = || {
                let id = node.id?;
                let is_lost = self.leader()?.lost_databases.contains(&id);
                is_lost.then(|| format!("its database was lost; run `dmq raft members replace {id}`"))
            };
            Some(format!("{}: {}", node.name(), reported.or_else(lost)?))
        })
    }

    /// Whether a majority of the nodes reports no problem.
    fn may_elect(&self) -> bool {
        2 * self.problems().count() < self.0.len()
    }

    /// Fails if no node has returned its state, and one has refused the user.
    pub(crate) fn check_access(&self) -> Result<(), Failure> {
        let is_denial =
            |code| matches!(code, Some(ErrorCode::NotAuthenticated | ErrorCode::PermissionDenied));
        match self.0.iter().find(|node| is_denial(node.code)).and_then(|node| node.error.as_ref()) {
            Some(denial) if self.newest().is_none() => Err(Failure::failed(denial)),
            _ => Ok(()),
        }
    }

    /// Fails if the quorum has no leader, or if the nodes form several quorums.
    fn check_leader(&self) -> Result<(), Failure> {
        if let Some(problem) = explain::separate_quorums(&self.observed()) {
            return Err(Failure::failed(problem.text));
        }
        match self.leader() {
            Some(_) => Ok(()),
            None if self.0.iter().all(|node| node.status.is_none() && node.code.is_none()) => {
                let error = self.0.iter().find_map(|node| node.error.as_deref()).unwrap_or("no response");
                Err(Failure::new(Exit::Unavailable, format!("no metadata node responds: {error}")))
            }
            None => Err(Failure::new(Exit::Unavailable, "the quorum has no leader")),
        }
    }
}

impl Render for QuorumView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new([
            "NODE",
            "STATE",
            "TERM",
            "LEADER",
            "COMMITTED",
            "APPLIED",
            "LAST LOG",
            "SNAPSHOT",
            "STORAGE",
            "URL",
        ]);
        for node in &self.0 {
            let status = node.status.as_ref();
            table.row([
                or_dash(node.node_id),
                node.state(),
                or_dash(status.map(|status| status.current_term)),
                or_dash(status.and_then(|status| status.leader_id)),
                or_dash(status.map(|status| status.commit_index)),
                or_dash(status.map(|status| status.last_applied)),
                or_dash(status.map(|status| status.last_log_index)),
                or_dash(status.map(|status| status.snapshot_index)),
                or_dash(status.map(|status| super::name_of(&status.storage))),
                client_url(&node.url).into_owned(),
            ]);
        }
        table.write(out)?;
        for problem in self.problems() {
            writeln!(out, "{problem}")?;
        }
        Ok(())
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct MemberList(Vec<RaftMember>);

impl Render for MemberList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["NODE", "VOTES", "URL"]);
        for member in &self.0 {
            let url = client_url(&member.url).into_owned();
            table.row([member.node_id.to_string(), member.voter.to_string(), url]);
        }
        table.write(out)
    }
}

#[derive(Serialize)]
#[serde(transparent)]
struct LogView(Vec<RaftLogEntry>);

impl LogView {
    fn table(&self, format: impl Fn(&Value) -> String) -> Table<4> {
        let mut table = Table::new(["INDEX", "TERM", "KIND", "PAYLOAD"]);
        for entry in &self.0 {
            table.row([
                entry.index.to_string(),
                entry.term.to_string(),
                super::name_of(&entry.kind),
                format(&entry.payload),
            ]);
        }
        table
    }
}

impl Render for LogView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        self.table(super::summary).write(out)
    }

    fn render_wide(&self, out: &mut dyn Write) -> io::Result<()> {
        self.table(Value::to_string).write(out)
    }
}
