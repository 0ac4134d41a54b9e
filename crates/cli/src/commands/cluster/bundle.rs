//! `dmq cluster bundle`: the sources and the file of a support bundle.

use std::{fs::OpenOptions, os::unix::fs::OpenOptionsExt as _, path::PathBuf};

use operations::bundle::{Bundle, BundleSources};

use crate::{
    commands::{logs::find_log_files, version::version_text},
    connection::{ConfiguredCluster, ConnectionArgs},
    exit::{Exit, Failure},
    output::say,
};

pub(super) async fn create(file: Option<PathBuf>, connection: &ConnectionArgs) -> Result<(), Failure> {
    let nodes = connection.nodes()?;
    // With --metadata, the file in the working directory can describe another cluster.
    let cluster = connection.cluster().ok().filter(|cluster| cluster.has_nodes(&nodes));
    let services = if let Some(ConfiguredCluster::Services(file)) = cluster { Some(file) } else { None };
    let sources = BundleSources {
        version: version_text(),
        nodes,
        brokers: services.iter().flat_map(|file| file.broker_urls()).collect(),
        services: services.map(|file| file.json),
        log_files: find_log_files(None, connection).ok().flatten(),
    };
    let default = || format!("dmq-bundle-{}.tar.gz", chrono::Utc::now().format("%Y%m%d-%H%M%S")).into();
    let path: PathBuf = file.unwrap_or_else(default);
    let failure = |error| Failure::failed(format!("cannot write {}: {error}", path.display()));
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&path).map_err(failure)?;
    let bundle = Bundle::collect(&connection.http(), sources).await;
    bundle.write(file).map_err(failure)?;
    for (part, reason) in &bundle.missing {
        say!("missing {part}: {reason}");
    }
    say!("wrote {}; it contains names and addresses, but no secrets or records", path.display());
    if bundle.has_responses() { Ok(()) } else { Err(Failure::new(Exit::Unavailable, "no process responds")) }
}
