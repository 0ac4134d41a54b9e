//! Finds the cluster of a `dmq up` that runs in another terminal.

use std::path::{Path, PathBuf};

use common::{BrokerId, Endpoint, NodeId, endpoint::is_loopback};
use local_cluster::{
    ControlClient, Member, Role,
    process_search::{command_line, find_server},
    supervisor::start_command,
};
use runtime::services_json::LoadError;
use settings::services_json::BrokerEntry;

use crate::{
    connection::{ConnectionArgs, is_same_address},
    services::{CLUSTER_DIRECTORY, SERVICES_FILE},
};

/// The cluster of a running `dmq up`.
pub(crate) struct UpCluster {
    /// Starts and stops its processes.
    pub(crate) control: ControlClient,
    /// Its processes, including those that are stopped.
    pub(crate) members: Vec<Member>,
    services: PathBuf,
}

impl UpCluster {
    /// Finds the cluster that `dmq up` runs in this directory, provided that it has these metadata
    /// nodes.
    pub(crate) fn find(directory: &Path, nodes: &[String]) -> Option<Self> {
        let control = ControlClient::open(directory).ok()?;
        let members = control.state().ok()?.members;
        let is_same =
            members.iter().any(|member| nodes.iter().any(|node| is_same_address(node, &member.url)));
        is_same.then(|| Self { control, members, services: directory.join(SERVICES_FILE) })
    }

    /// Finds the cluster that these connection options refer to, if `dmq up` runs it on this
    /// machine. Looks in the working directory, next to the services file, and at the processes of
    /// the metadata nodes.
    pub(crate) fn find_connected(connection: &ConnectionArgs) -> Option<Self> {
        let nodes = connection.nodes().ok()?;
        let parent = connection.services.as_deref().and_then(Path::parent);
        let directories = [
            Some(PathBuf::from(CLUSTER_DIRECTORY)),
            parent.map(|directory| directory.join(CLUSTER_DIRECTORY)),
            parent.map(Path::to_owned),
        ];
        let near = directories.into_iter().flatten().find_map(|directory| Self::find(&directory, &nodes));
        near.or_else(|| nodes.iter().find_map(|url| Self::find(&directory_of_node(url)?, &nodes)))
    }

    /// The brokers in its configuration.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read.
    pub(crate) fn brokers(&self) -> Result<Vec<BrokerEntry>, LoadError> {
        runtime::services_json::load(&self.services).map(|config| config.brokers)
    }

    /// Adds the services file to the commands that start its processes.
    pub(crate) fn complete_start_commands(&self, commands: &mut [String]) {
        for member in &self.members {
            let general = match member.role {
                Role::Broker => i32::try_from(member.id).ok().map(|id| explain::start_broker(BrokerId(id))),
                Role::Metadata => Some(explain::start_node(NodeId(member.id))),
            };
            for command in commands.iter_mut().filter(|it| general.as_deref() == Some(it.as_str())) {
                *command = self.start_command(member);
            }
        }
    }

    /// The command that starts one of its processes manually.
    pub(crate) fn start_command(&self, member: &Member) -> String {
        start_command(member, &self.services)
    }
}

/// Returns the directory of the services file with which a local metadata node was started.
fn directory_of_node(url: &str) -> Option<PathBuf> {
    let address = Endpoint::parse_url(url).filter(|address| is_loopback(address.host()))?;
    let arguments = command_line(find_server(address.port(), Role::Metadata)?);
    let file = arguments.into_iter().skip_while(|argument| argument != "--services").nth(1)?;
    Path::new(&file).parent().map(Path::to_owned)
}
