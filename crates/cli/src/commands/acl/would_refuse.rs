//! `dmq acl would-refuse`: the requests that `enforce` mode would refuse, with the commands that
//! allow them.

use std::{
    collections::BTreeMap,
    io::{self, Write},
};

use access::AclBinding;
use common::BrokerStatus;
use http_api::would_refuse::{ReportedDenial, WouldRefuse};
use metadata_client::api;
use serde::Serialize;

use crate::{
    connection::ConnectionArgs,
    exit::{Exit, Failure},
    output::{Render, Table, count, say},
};

/// Collects the denials of all metadata nodes and all ONLINE brokers.
pub(crate) async fn run(connection: &ConnectionArgs) -> Result<(), Failure> {
    let brokers = connection.client()?.call(&api::brokers()).await?;
    connection.routes.add_brokers(&brokers);
    let brokers = brokers.iter().filter(|broker| broker.status == BrokerStatus::Online);
    let urls: Vec<String> = connection.nodes()?.into_iter().chain(brokers.map(|it| it.url())).collect();
    let http = connection.http();
    let mut lists = Vec::new();
    for url in &urls {
        match api::would_refuse().send(&http, url).await {
            Ok(list) => lists.push(list),
            Err(error) => say!("Cannot list the requests that {url} would refuse: {error}"),
        }
    }
    if lists.is_empty() {
        return Err(Failure::new(Exit::Unavailable, "no process responds"));
    }
    connection.output.emit(&merge(lists))
}

/// The denials of the whole cluster.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct DenialList {
    denials: Vec<AllowableDenial>,
    omitted: u64,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AllowableDenial {
    #[serde(flatten)]
    denial: ReportedDenial,
    /// The command that allows the requests.
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<String>,
}

fn merge(lists: Vec<WouldRefuse>) -> DenialList {
    let omitted = lists.iter().map(|list| list.omitted).sum();
    let mut merged: BTreeMap<(String, String), ReportedDenial> = BTreeMap::new();
    for denial in lists.into_iter().flat_map(|list| list.denials) {
        let key = (denial.principal.to_string(), denial.missing.clone());
        let Some(known) = merged.get_mut(&key) else {
            merged.insert(key, denial);
            continue;
        };
        let count = known.count.saturating_add(denial.count);
        if denial.last_at > known.last_at {
            *known = denial;
        }
        known.count = count;
    }
    let denials = merged
        .into_values()
        .map(|denial| AllowableDenial { command: denial.acl.as_ref().map(command), denial });
    DenialList { denials: denials.collect(), omitted }
}

/// Returns the `dmq` command that creates an ACL.
fn command(acl: &AclBinding) -> String {
    access::grant_command(acl.principal.as_str(), acl.operation, acl.resource_type, &acl.resource_name)
}

impl Render for DenialList {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        let mut table = Table::new(["USER", "MISSING", "REQUESTS", "LAST", "FROM", "TO ALLOW IT"]);
        for AllowableDenial { denial, command } in &self.denials {
            table.row([
                denial.principal.user().to_owned(),
                denial.missing.clone(),
                denial.count.to_string(),
                crate::commands::utc(denial.last_at),
                denial.last_address.clone(),
                command.clone().unwrap_or_else(|| format!("needs {}", denial.missing)),
            ]);
        }
        table.write(out)?;
        if self.omitted > 0 {
            writeln!(out, "Not listed, because the lists were full: {}", count(self.omitted, "request"))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use access::{Operation, PatternType, Permission, ResourceType};

    use super::*;

    fn denial(last_at: u64) -> ReportedDenial {
        let acl = AclBinding {
            resource_type: ResourceType::Topic,
            resource_name: "orders".to_owned(),
            pattern_type: PatternType::Literal,
            principal: "User:alice".parse().unwrap(),
            host: "*".to_owned(),
            operation: Operation::Write,
            permission: Permission::Allow,
        };
        ReportedDenial {
            principal: "User:alice".parse().unwrap(),
            missing: "Write on Topic `orders`".to_owned(),
            acl: Some(acl),
            count: 2,
            last_at,
            last_address: format!("10.0.0.{last_at}"),
        }
    }

    #[test]
    fn the_lists_of_all_processes_are_merged() {
        let list = |last_at| WouldRefuse { denials: vec![denial(last_at)], omitted: 1 };
        let merged = merge(vec![list(1), list(3), list(2)]);
        assert_eq!((merged.denials.len(), merged.omitted), (1, 3));
        assert_eq!(merged.denials[0].command.as_deref(), Some("dmq allow alice produce orders"));
        let found = &merged.denials[0].denial;
        assert_eq!((found.count, found.last_at, found.last_address.as_str()), (6, 3, "10.0.0.3"));
    }
}
