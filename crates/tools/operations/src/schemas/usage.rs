//! `dmq schema usage`: the versions in the records of a topic, with their writers and readers.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use cli_support::{connector::Connector, exit::Failure};
use common::{Offset, PartitionId, SchemaId};
use http_api::{
    groups::{GroupOffset, GroupsQuery},
    records::ClientInfo,
    schemas::RegistryQuery,
};
use itertools::Itertools as _;
use kafka_client::Record;
use metadata_client::api;
use record_io::schemas::{RecordPart, Resolved, SchemaCache};
use registry::Subject;
use serde::Serialize;

use super::{
    registry::Registry,
    resolver::SchemaResolver,
    scan::{self, Scan},
};
use crate::{Notify, brokers::Brokers};

/// The most unknown ids that are named.
const UNKNOWN_IDS_MAX: usize = 5;

/// The number of partitions in which the writer of a version's last record is requested.
const TRACED_PARTITIONS_MAX: usize = 4;

/// The schema of a key or value. Reports list them in this order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(tag = "kind", rename_all = "camelCase")]
pub enum UsedSchema {
    Version {
        subject: Subject,
        version: i32,
        id: SchemaId,
    },
    /// An id that is not in the registry, or that the user cannot read.
    Unknown,
    None,
    Null,
}

/// The records with one schema. Its size depends only on the number of partitions and clients.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Usage {
    pub records: u64,
    pub first_timestamp: Option<i64>,
    pub last_timestamp: Option<i64>,
    /// Examples of unknown ids.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub ids: BTreeSet<String>,
    /// The clients that wrote the last records, as far as the leaders remember them.
    pub latest_writers: Vec<ClientInfo>,
    /// The groups that have not read all of these records. `None` if the groups are unknown.
    pub unread_by: Option<Vec<String>>,
    /// The offset and the timestamp of the last record in each partition.
    #[serde(skip)]
    last: BTreeMap<PartitionId, (Offset, i64)>,
}

impl Usage {
    fn add(&mut self, partition: PartitionId, record: &Record<'_>) {
        let time = record.timestamp_ms;
        self.records += 1;
        self.first_timestamp = Some(self.first_timestamp.map_or(time, |first| first.min(time)));
        self.last_timestamp = self.last_timestamp.max(Some(time));
        self.last.insert(partition, (record.offset, time));
    }

    fn add_writer(&mut self, client: &ClientInfo) {
        if !self.latest_writers.contains(client) {
            self.latest_writers.push(client.clone());
        }
    }

    /// Whether a group with these offsets has not passed the last record in some partition.
    fn is_unread(&self, offsets: &[GroupOffset]) -> bool {
        self.last.iter().any(|(partition, (last, _))| {
            let committed = offsets.iter().find(|it| it.partition == partition.0).and_then(|it| it.offset);
            committed.is_none_or(|next| next <= last.0)
        })
    }
}

type Usages = BTreeMap<(RecordPart, UsedSchema), Usage>;

/// The use of one schema by keys or by values.
#[derive(Debug, Serialize)]
pub struct UsageRow {
    pub part: RecordPart,
    #[serde(flatten)]
    pub schema: UsedSchema,
    #[serde(flatten)]
    pub usage: Usage,
}

/// Replaces the error for a missing topic if `name` is a subject, as in the other commands.
async fn explain_subject(failure: Failure, name: &str, registry: &Registry) -> Failure {
    let is_missing = failure.message.contains("` does not exist");
    if !is_missing || !registry.subject_names().await.iter().any(|subject| subject == name) {
        return failure;
    }
    let subject = name.parse::<Subject>().ok();
    let topic = subject.as_ref().and_then(RecordPart::of_subject).map_or("TOPIC", |(topic, _)| topic);
    Failure::usage(format!("`{name}` is a subject; name its topic: `dmq schema usage {topic}`"))
}

/// Reads all records of a topic, and counts them by schema. `status` receives the progress, and an
/// empty text at the end.
pub async fn find_usage(
    topic: &str,
    registry: &Registry,
    connection: &dyn Connector,
    notify: Notify,
    status: Notify,
) -> Result<Vec<UsageRow>, Failure> {
    let cluster = scan::connect(connection).await?;
    let brokers = Brokers::find(connection).await?;
    // The writers are requested first, so that the scan includes their last records.
    let writers = brokers.call(&api::writers(topic)).await.map(|it| it.writers).unwrap_or_default();
    let last_written = writers.iter().flat_map(|writer| {
        writer.partitions.iter().map(|it| ((it.partition, it.last_offset), &writer.producer))
    });
    let last_written: BTreeMap<_, _> = last_written.collect();
    let scan = match Scan::plan(&cluster, topic, None).await {
        Ok(scan) => scan,
        Err(failure) => return Err(explain_subject(failure, topic, registry).await),
    };
    let mut usages = list_versions(registry, topic).await?;
    let mut visit = |schemas: &SchemaCache, partition, record: &Record<'_>| {
        for part in RecordPart::BOTH {
            let (schema, unknown) = match schemas.resolve(&scan.topic, part, record) {
                Resolved::Known(known, _) => {
                    let subject = known.version.subject.clone();
                    let version = known.version.version;
                    let id = known.version.id;
                    (UsedSchema::Version { subject, version, id }, None)
                }
                Resolved::Unusable(key, _) => (UsedSchema::Unknown, Some(key)),
                Resolved::Plain if part.of(record).is_none() => (UsedSchema::Null, None),
                Resolved::Plain => (UsedSchema::None, None),
            };
            let usage = usages.entry((part, schema)).or_default();
            usage.add(partition, record);
            if usage.ids.len() < UNKNOWN_IDS_MAX {
                usage.ids.extend(unknown.map(|key| key.to_string()));
            }
            if let Some(client) = last_written.get(&(partition, record.offset)) {
                usage.add_writer(client);
            }
        }
        true
    };
    scan.run(&mut SchemaResolver::new(connection), status, &mut visit).await?;
    // Most topics have plain keys, which are not worth a row.
    if !usages.keys().any(|(part, schema)| *part == RecordPart::Key && *schema < UsedSchema::None) {
        usages.retain(|(part, _), _| *part == RecordPart::Value);
    }
    trace_writers(&brokers, topic, &mut usages).await;
    let groups = find_groups(&brokers, topic, connection).await;
    let groups =
        groups.inspect_err(|failure| notify(&format!("the groups of `{topic}` are unknown: {failure}"))).ok();
    let rows = usages.into_iter().map(|((part, schema), usage)| {
        let unread_by = groups.as_ref().map(|groups| {
            groups.iter().filter(|(_, offsets)| usage.is_unread(offsets)).map(|(id, _)| id.clone()).collect()
        });
        UsageRow { part, schema, usage: Usage { unread_by, ..usage } }
    });
    Ok(rows.collect())
}

/// Returns the live versions of the topic's subjects, so that unused ones are listed, too.
async fn list_versions(registry: &Registry, topic: &str) -> Result<Usages, Failure> {
    let mut usages = Usages::new();
    for part in RecordPart::BOTH {
        let Some(subject) = part.subject(topic) else { continue };
        let query = RegistryQuery { subject_prefix: Some(subject.to_string()), ..RegistryQuery::default() };
        let listed = registry.for_each_version(query, |it| {
            if it.subject == subject {
                let schema = UsedSchema::Version { subject: it.subject, version: it.version, id: it.id };
                usages.insert((part, schema), Usage::default());
            }
        });
        listed.await?;
    }
    Ok(usages)
}

/// Adds the writers of the last records. The list of a topic's writers covers only one minute.
async fn trace_writers(brokers: &Brokers, topic: &str, usages: &mut Usages) {
    for usage in usages.values_mut() {
        let newest = usage.last.iter().sorted_by_key(|(_, (_, time))| Reverse(*time));
        let newest = newest.map(|(partition, (offset, _))| api::record_trace(topic, *partition, *offset));
        for call in newest.take(TRACED_PARTITIONS_MAX).collect_vec() {
            // Leaders remember only their latest batches.
            if let Ok(trace) = brokers.call(&call).await {
                usage.add_writer(&trace.producer);
            }
        }
    }
}

/// Returns each group that reads the topic, with its offsets there.
async fn find_groups(
    brokers: &Brokers,
    topic: &str,
    connection: &dyn Connector,
) -> Result<Vec<(String, Vec<GroupOffset>)>, Failure> {
    let query = GroupsQuery { topics: true, ..GroupsQuery::FIRST_WITH_LAG };
    let mut groups = Vec::new();
    for group in brokers.query_groups(query, connection.retry_time()).await? {
        if group.topics.iter().any(|it| it.topic == topic) {
            let id = group.summary.group_id;
            let mut offsets = brokers.call(&api::group(&id).timeout(connection.retry_time())).await?.offsets;
            offsets.retain(|offset| offset.topic == topic);
            groups.push((id, offsets));
        }
    }
    Ok(groups)
}
