//! `dmq cluster upgrade`: shows whether the cluster can be rolled back to the earlier release, and
//! finalizes an upgrade.

use std::{
    io::{self, Write},
    time::Duration,
};

use clap::Subcommand;
use futures_util::future::join_all;
use http_api::features::{FeatureLevel, SetFeatureLevelRequest};
use metadata_client::{HttpClient, api};
use serde::Serialize;

use crate::{
    connection::ConnectionArgs,
    exit::Failure,
    output::{Render, Table},
};

/// How long a process may take to respond.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Commands for the upgrade to another release.
#[derive(Debug, Subcommand)]
pub(crate) enum UpgradeCommand {
    /// Show whether the cluster can be rolled back to the earlier release
    Status,
    /// Enable the new features; after this, the cluster cannot be rolled back
    ///
    /// Fails if any process is unreachable or still runs an earlier release.
    Finalize,
}

impl UpgradeCommand {
    pub(crate) async fn run(self, connection: &ConnectionArgs) -> Result<(), Failure> {
        let client = connection.client()?;
        let features = client.call(&api::feature_level()).await?;
        let mut upgrade = UpgradeView::new(&features, find_supported(connection).await?);
        if matches!(self, Self::Finalize) && !upgrade.finalized {
            // The controller checks all processes.
            let request = SetFeatureLevelRequest { level: upgrade.max_level };
            upgrade.level = client.call(&api::set_feature_level(&request)).await?.level;
            upgrade.finalized = true;
        }
        connection.output.emit(&upgrade)
    }
}

/// Asks each metadata node and each broker for the highest level that it supports.
async fn find_supported(connection: &ConnectionArgs) -> Result<Vec<SupportedLevel>, Failure> {
    let client = connection.client()?;
    let nodes = client.call(&api::members()).await?;
    nodes.iter().for_each(|node| connection.routes.add_node(&node.url));
    let nodes = nodes.into_iter().map(|node| (format!("metadata node {}", node.node_id), node.url));
    let brokers = client.call(&api::brokers()).await?;
    connection.routes.add_brokers(&brokers);
    let brokers = brokers.iter().map(|broker| (format!("broker {}", broker.broker_id), broker.url()));
    let http = connection.http();
    let requests = nodes.chain(brokers).map(|(name, url)| SupportedLevel::request(&http, name, url));
    Ok(join_all(requests).await)
}

/// The highest feature level that a process supports.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SupportedLevel {
    name: String,
    /// `None` if the process does not respond or runs an earlier release.
    max_level: Option<u16>,
    responds: bool,
}

impl SupportedLevel {
    async fn request(http: &HttpClient, name: String, url: String) -> Self {
        let livez = api::livez().timeout(TIMEOUT).send(http, &url).await.ok();
        let max_level = livez.as_ref().and_then(|livez| livez.max_feature_level);
        Self { name, max_level, responds: livez.is_some() }
    }

    fn to_cell(&self) -> String {
        match self.max_level {
            Some(level) => level.to_string(),
            None if self.responds => "earlier release".to_owned(),
            None => "no response".to_owned(),
        }
    }
}

/// The state of an upgrade.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct UpgradeView {
    level: u16,
    /// The highest level that any process supports.
    max_level: u16,
    finalized: bool,
    processes: Vec<SupportedLevel>,
}

impl UpgradeView {
    fn new(features: &FeatureLevel, processes: Vec<SupportedLevel>) -> Self {
        let supported = processes.iter().filter_map(|process| process.max_level);
        let max_level = supported.fold(features.max_level, u16::max);
        Self { level: features.level, max_level, finalized: features.level >= max_level, processes }
    }
}

impl Render for UpgradeView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let Self { level, max_level, .. } = self;
        if self.finalized {
            writeln!(out, "feature level {level}: no upgrade to finalize\n")?;
        } else {
            writeln!(out, "feature level {level} of {max_level}: the upgrade is not finalized\n")?;
        }
        let mut table = Table::new(["PROCESS", "SUPPORTS"]);
        for process in &self.processes {
            table.row([process.name.clone(), process.to_cell()]);
        }
        table.write(out)?;
        if !self.finalized {
            writeln!(out, "\nThe cluster can return to the earlier release. When all processes support")?;
            writeln!(out, "level {max_level}, enable the new features: dmq cluster upgrade finalize")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use common::MetadataVersion;

    use super::*;

    fn upgrade(level: u16, supported: &[Option<u16>]) -> UpgradeView {
        let process = |(id, max_level): (usize, &Option<u16>)| SupportedLevel {
            name: format!("broker {id}"),
            max_level: *max_level,
            responds: true,
        };
        let features = FeatureLevel { level, max_level: 5, metadata_version: MetadataVersion(1) };
        UpgradeView::new(&features, supported.iter().enumerate().map(process).collect())
    }

    #[test]
    fn upgrade_is_finalized_when_no_process_supports_a_higher_level() {
        assert!(upgrade(5, &[Some(5), None]).finalized);
        assert!(!upgrade(4, &[Some(5), None]).finalized);
        let first_broker = upgrade(5, &[Some(6), Some(5)]);
        assert_eq!((first_broker.max_level, first_broker.finalized), (6, false));
    }

    #[test]
    fn processes_that_prevent_the_end_of_an_upgrade_are_shown() {
        let mut text = Vec::new();
        upgrade(4, &[Some(5), None]).render(&mut text).unwrap();
        let text = String::from_utf8(text).unwrap();
        assert!(text.contains("not finalized") && text.contains("earlier release"), "{text}");
    }
}
