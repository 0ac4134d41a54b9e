//! Finds the cluster of a `dmq up` that runs in another terminal.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use cli_support::{
    exit::Failure,
    services::{CLUSTER_DIRECTORY, SERVICES_FILE, find_up_cluster},
};
use common::{BrokerId, Endpoint, NodeId, endpoint::is_loopback};
use explain::text::shell_word;
use local_cluster::{
    ControlClient, Member, Role,
    process_search::{command_line, find_server},
    supervisor::{relative, start_command},
};
use runtime::services_json::LoadError;
use settings::services_json::BrokerEntry;

/// The start of the name of the temporary directory of `dmq up --ephemeral`.
pub(super) const EPHEMERAL_PREFIX: &str = "dmq-up-";

/// Returns the directory of the cluster that belongs to `data_dir`, or else to the working
/// directory. That can be an ephemeral cluster that was started there. The directory may not exist.
///
/// # Errors
/// Returns an error if several ephemeral clusters were started in the working directory.
pub fn find_cluster_directory(data_dir: Option<&Path>) -> Result<PathBuf, Failure> {
    let here = env::current_dir()?;
    let own = data_dir.map_or_else(|| CLUSTER_DIRECTORY.into(), |base| base.join(CLUSTER_DIRECTORY));
    if data_dir.is_some() || ControlClient::is_running(&own) {
        return Ok(own);
    }
    let is_from_here = |directory: &PathBuf| {
        let state = ControlClient::open(directory).and_then(|control| control.state());
        state.is_ok_and(|state| Path::new(&state.working_directory) == here)
    };
    let temporary = fs::read_dir(env::temp_dir()).into_iter().flatten().flatten();
    let temporary =
        temporary.filter(|entry| entry.file_name().to_string_lossy().starts_with(EPHEMERAL_PREFIX));
    let mut found: Vec<PathBuf> =
        temporary.map(|entry| entry.path().join(CLUSTER_DIRECTORY)).filter(is_from_here).collect();
    if found.len() > 1 {
        let bases = found.iter().filter_map(|directory| directory.parent());
        let options: Vec<String> = bases.map(|base| format!("--data-dir {}", base.display())).collect();
        let options = options.join(" or ");
        return Err(Failure::usage(format!(
            "several clusters were started in this directory; add {options}"
        )));
    }
    Ok(found.pop().unwrap_or(own))
}

/// The command that stops the cluster in `directory`.
pub fn down_command(directory: &Path) -> String {
    match relative(directory).parent().filter(|base| *base != Path::new("")) {
        Some(base) => format!("dmq down --data-dir {}", shell_word(&base.to_string_lossy())),
        None => "dmq down".to_owned(),
    }
}

/// The cluster of a running `dmq up`.
pub struct UpCluster {
    /// Starts and stops its processes.
    pub control: ControlClient,
    /// Its processes, including those that are stopped.
    pub members: Vec<Member>,
    services: PathBuf,
}

impl UpCluster {
    /// Finds the cluster that `dmq up` runs in this directory, provided that it has these metadata
    /// nodes.
    pub fn find(directory: &Path, nodes: &[String]) -> Option<Self> {
        let (control, members) = find_up_cluster(directory, nodes)?;
        Some(Self { control, members, services: directory.join(SERVICES_FILE) })
    }

    /// Finds the cluster with these metadata nodes, if `dmq up` runs it on this
    /// machine. Looks in the working directory, next to the services file, and at the processes of
    /// the metadata nodes.
    pub fn search(nodes: &[String], services: Option<&Path>) -> Option<Self> {
        let parent = services.and_then(Path::parent);
        let directories = [
            Some(PathBuf::from(CLUSTER_DIRECTORY)),
            parent.map(|directory| directory.join(CLUSTER_DIRECTORY)),
            parent.map(Path::to_owned),
        ];
        let near = directories.into_iter().flatten().find_map(|directory| Self::find(&directory, nodes));
        near.or_else(|| nodes.iter().find_map(|url| Self::find(&directory_of_node(url)?, nodes)))
    }

    /// The brokers in its configuration.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read.
    pub fn brokers(&self) -> Result<Vec<BrokerEntry>, LoadError> {
        runtime::services_json::load(&self.services).map(|config| config.brokers)
    }

    /// Adds the services file to the commands that start its processes.
    pub fn complete_start_commands(&self, commands: &mut [String]) {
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
    pub fn start_command(&self, member: &Member) -> String {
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
