//! `dmq down --delete-data`. The directory can also contain files of the user, so only the files
//! that `dmq up` creates are deleted.

use std::{
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
};

use cli_support::{
    exit::{Exit, Failure},
    services::SERVICES_FILE,
};
use local_cluster::{
    ControlServer,
    log_files::{LOGS_DIRECTORY, list_processes, log_path, rotated_path},
    supervisor::relative,
};
use operations::Notify;
use settings::services_json::ClusterConfig;

use super::{detach::PROCESS_NAME, earlier_options::STARTED_FILE};

/// The file in the directory of a broker that names its cluster.
const IDENTITY_FILE: &str = "meta.properties";

/// For each role: the start of the name of its directory, a file that identifies the directory,
/// and the file that a running process keeps locked.
const ROLES: [(&str, &str, &str); 2] =
    [("broker-", IDENTITY_FILE, ".lock"), ("metadata-", "raft.db", "raft.db.lock")];

/// Deletes the data of the stopped cluster in `directory`. Deletes nothing if a part of the data
/// is elsewhere, because the rest could not be used without it.
pub fn delete_data(directory: &Path, notify: Notify) -> Result<(), Failure> {
    let shown = relative(directory).display().to_string();
    let failed = |error: io::Error| Failure::failed(format!("cannot delete the data in {shown}: {error}"));
    let services = directory.join(SERVICES_FILE);
    if !services.exists() {
        notify(&format!("{shown} contains no cluster; nothing was deleted."));
        return Ok(());
    }
    // Keeps `dmq up` from starting in the meantime.
    let control = ControlServer::bind(directory).map_err(failed)?;
    let config = runtime::services_json::load(&services).map_err(Failure::failed)?;
    let own = find_process_directories(directory).map_err(failed)?;
    if let Some(location) = find_other_location(&config, &own) {
        let message = format!("the cluster also keeps data in {location}; nothing was deleted");
        return Err(Failure::new(Exit::Refused, message));
    }
    if let Some((path, id)) = find_other_cluster(&config, &own) {
        let path = relative(path).display().to_string();
        let own_id = &config.cluster_id;
        let message = format!("{path} belongs to cluster `{id}`, not to `{own_id}`; nothing was deleted");
        return Err(Failure::new(Exit::Refused, message));
    }
    own.iter().try_for_each(fs::remove_dir_all).map_err(failed)?;
    let logs = directory.join(LOGS_DIRECTORY);
    let is_own =
        |name: &&String| *name == PROCESS_NAME || ROLES.iter().any(|(role, ..)| has_role(name, role));
    let processes = list_processes(&logs).unwrap_or_default();
    let files = processes.iter().filter(is_own).map(|process| log_path(&logs, process));
    let files = files.flat_map(|log| [rotated_path(&log), log]);
    for file in files.chain([directory.join(STARTED_FILE), services]).filter(|file| file.exists()) {
        fs::remove_file(file).map_err(failed)?;
    }
    // This fails if the directory has other files.
    let _ = fs::remove_dir(logs);
    drop(control);
    notify(&format!("Deleted the topics, metadata and logs in {shown}."));
    Ok(())
}

fn has_role(name: &str, role: &str) -> bool {
    name.strip_prefix(role).is_some_and(|id| id.parse::<u64>().is_ok())
}

/// Returns the directories of all processes, including those of removed brokers.
///
/// # Errors
/// Returns an error if a process still uses one of them.
fn find_process_directories(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(fs::canonicalize(directory)?)? {
        let entry = entry?;
        let path = entry.path();
        let name = entry.file_name().to_string_lossy().into_owned();
        let role = ROLES.iter().find(|(role, file, _)| has_role(&name, role) && path.join(file).exists());
        let (Some((_, _, lock)), true) = (role, entry.file_type()?.is_dir()) else { continue };
        if File::open(path.join(lock)).is_ok_and(|it| matches!(it.try_lock(), Err(TryLockError::WouldBlock)))
        {
            return Err(io::Error::other(format!("{name} is still running; stop it first")));
        }
        found.push(path);
    }
    Ok(found)
}

/// Returns the directory of a broker of another cluster, and the id of that cluster.
fn find_other_cluster<'a>(config: &ClusterConfig, directories: &'a [PathBuf]) -> Option<(&'a Path, String)> {
    directories.iter().find_map(|directory| {
        let identity = fs::read_to_string(directory.join(IDENTITY_FILE)).ok()?;
        let id = identity.lines().find_map(|line| line.strip_prefix("cluster.id="))?;
        (id != config.cluster_id.0).then(|| (directory.as_path(), id.to_owned()))
    })
}

/// Returns a location with data of the cluster that is not in one of the directories `own`.
fn find_other_location(config: &ClusterConfig, own: &[PathBuf]) -> Option<String> {
    let databases: Option<Vec<&str>> =
        config.metadata_nodes.iter().map(|node| node.database.sqlite_path()).collect();
    let Some(databases) = databases else { return Some("Postgres".to_owned()) };
    let brokers = config.brokers.iter().flat_map(|broker| broker.data_dirs()).map(PathBuf::from);
    let mut existing = brokers.chain(databases.into_iter().map(PathBuf::from)).flat_map(fs::canonicalize);
    let other = existing.find(|path| !own.iter().any(|own| path.starts_with(own)))?;
    Some(other.display().to_string())
}
