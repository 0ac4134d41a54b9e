//! `dmq broker describe`: a summary of one broker.

use std::{
    cmp::Reverse,
    io::{self, Write},
    slice,
};

use common::BrokerId;
use explain::text::{names, size};
use http_api::{
    BrokerInfo, Check, StorageStatus,
    storage::{ReplicaRole, ReplicaStatus},
};
use itertools::Itertools as _;
use metadata_client::{MetadataClient, api, survey};
use serde::Serialize;
use transport::client_url;

use super::{
    command::BrokerList,
    disks::{BrokerDisks, write_disks},
};
use crate::{
    commands::name_of,
    exit::Failure,
    output::{Render, Table, count, highlighted, or_dash, say},
};

/// The number of topics in the summary, and of storage errors.
const ROWS_MAX: usize = 10;

/// The state of a broker, as reported by the controller and by the broker itself.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BrokerView {
    /// The state in the cluster metadata.
    broker: BrokerInfo,
    /// The broker's own response, if there is one. The JSON name `own` is part of the output
    /// format.
    #[serde(rename = "own")]
    reported: Option<StorageStatus>,
    /// The readiness checks, if the broker has responded.
    checks: Option<Vec<Check>>,
    storage: BrokerDisks,
}

impl BrokerView {
    pub(super) async fn fetch(client: &MetadataClient, id: BrokerId) -> Result<Self, Failure> {
        let broker = client.call(&api::broker(id)).await?;
        let (http, url, status) = (client.http(), broker.url(), api::storage_status());
        http.routes().add_brokers(slice::from_ref(&broker));
        let (reported, readiness, storage) = tokio::join!(
            status.send(http, &url),
            survey::readiness(http, &url, http.options().request_timeout),
            BrokerDisks::fetch(http, &broker),
        );
        let reported =
            reported.inspect_err(|error| say!("the state of broker {id} is unknown: {error}")).ok();
        Ok(Self { broker, reported, checks: readiness.ok().map(|it| it.checks), storage })
    }

    fn write(&self, is_wide: bool, out: &mut dyn Write) -> io::Result<()> {
        BrokerList(vec![self.broker.clone()]).render(out)?;
        if let Some(demotion) = &self.broker.demotion {
            writeln!(out, "\nEvidence for its demotion: {}", demotion.evidence)?;
        }
        let Some(reported) = &self.reported else { return writeln!(out, "\nThe broker does not respond.") };
        writeln!(
            out,
            "\nfollows controller {}  metadata version {}  failed heartbeats {}  rediscoveries {}",
            or_dash(reported.controller.as_ref().map(|controller| format!(
                "{} at {} in term {}",
                controller.id,
                client_url(&controller.url),
                controller.term
            ))),
            reported.metadata_version,
            reported.heartbeat.consecutive_failures,
            reported.heartbeat.rediscoveries,
        )?;
        let replicas =
            reported.partitions.iter().sorted_by_key(|it| it.topic_name.is_internal()).collect_vec();
        self.write_findings(&replicas, if is_wide { usize::MAX } else { ROWS_MAX }, out)?;
        writeln!(out)?;
        write_disks(slice::from_ref(&self.storage), out)?;
        writeln!(out)?;
        if is_wide { write_replicas(&replicas, out) } else { self.write_topics(&replicas, out) }
    }

    fn write_findings(
        &self,
        replicas: &[&ReplicaStatus],
        errors_max: usize,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        let name = |replica: &ReplicaStatus| format!("{}-{}", replica.topic_name, replica.partition);
        let failed = self.checks.iter().flatten().filter(|check| check.has_problem());
        let mut findings =
            failed.map(|check| format!("check {}: {}", check.name, check.detail)).collect_vec();
        findings.extend(self.checks.is_none().then(|| "the readiness checks are unknown".to_owned()));
        let lagging = replicas.iter().filter(|it| !it.in_sync).map(|it| name(it)).collect_vec();
        if !lagging.is_empty() {
            findings.push(format!("{} not in sync: {}", count(lagging.len(), "replica"), names(&lagging)));
        }
        let mut errors = replicas.iter().filter_map(|it| Some((name(it), it.storage_error.as_ref()?)));
        let shown = errors.by_ref().take(errors_max);
        findings.extend(shown.map(|(name, error)| format!("storage error of {name}: {error}")));
        findings.extend(errors.next().map(|_| "`-o wide` lists more storage errors".to_owned()));
        if findings.is_empty() {
            return writeln!(out, "All readiness checks pass, and all replicas are in sync.");
        }
        findings.into_iter().try_for_each(|finding| writeln!(out, "{}", highlighted(finding)))
    }

    /// Writes the largest topics. Internal ones are last.
    fn write_topics(&self, replicas: &[&ReplicaStatus], out: &mut dyn Write) -> io::Result<()> {
        let bytes = |topic: &str| {
            self.storage
                .disks
                .iter()
                .filter_map(|disk| disk.topics.get(topic).copied())
                .reduce(u64::saturating_add)
        };
        let topics = replicas.iter().into_group_map_by(|replica| &replica.topic_name);
        let sorted =
            topics.iter().sorted_by_key(|(it, _)| (it.is_internal(), Reverse(bytes(it.as_str())), **it));
        let mut table = Table::new(["TOPIC", "REPLICAS", "LEADS", "NOT IN SYNC", "SIZE"]);
        for (topic, replicas) in sorted.take(ROWS_MAX) {
            table.row([
                topic.to_string(),
                replicas.len().to_string(),
                replicas.iter().filter(|it| it.role == ReplicaRole::Leader).count().to_string(),
                replicas.iter().filter(|it| !it.in_sync).count().to_string(),
                or_dash(bytes(topic.as_str()).map(size)),
            ]);
        }
        table.write(out)?;
        if topics.len() > ROWS_MAX {
            writeln!(out, "and {} more; `-o wide` lists all replicas", topics.len() - ROWS_MAX)?;
        }
        Ok(())
    }
}

fn write_replicas(replicas: &[&ReplicaStatus], out: &mut dyn Write) -> io::Result<()> {
    let mut table = Table::new(["TOPIC", "PARTITION", "ROLE", "LEADER", "LEADER EPOCH", "IN SYNC"]);
    for replica in replicas {
        table.row([
            replica.topic_name.to_string(),
            replica.partition.to_string(),
            name_of(&replica.role),
            or_dash(replica.leader),
            replica.leader_epoch.to_string(),
            replica.in_sync.to_string(),
        ]);
    }
    table.write(out)
}

impl Render for BrokerView {
    fn render(&self, out: &mut dyn Write) -> io::Result<()> {
        self.write(false, out)
    }

    fn render_wide(&self, out: &mut dyn Write) -> io::Result<()> {
        self.write(true, out)
    }
}
