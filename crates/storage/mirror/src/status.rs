//! The progress of a mirror.

use std::collections::BTreeMap;

use kafka_client::Cluster;
use serde::Serialize;
use serde_json::Value;

use crate::{
    Mirror, MirrorError,
    definition::{MirrorDefinition, MissingRecords, PartitionFailure, Phase},
    offsets::MirrorOffsets,
    store::MirrorStore,
};

/// The state of a mirror.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct MirrorStatus {
    pub mirror: String,
    /// The bootstrap brokers of the source.
    pub source: Vec<String>,
    /// Whether the mirror was stopped by an operator.
    pub stopped: bool,
    /// The copying process, if there is one.
    pub runner: Option<String>,
    /// The error that prevented reading the source's offsets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_error: Option<String>,
    /// The progress of the features that copy their state, by the name of the feature.
    #[serde(flatten)]
    pub features: BTreeMap<String, Value>,
    /// The topics, sorted by their names at the source.
    pub topics: Vec<TopicStatus>,
}

/// The state of a mirrored topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TopicStatus {
    /// The name at the source.
    pub topic: String,
    /// The name in this cluster.
    pub name: String,
    pub phase: Phase,
    /// The number of offsets still to be copied. `None` if unknown or if the topic is promoted.
    pub lag: Option<i64>,
    /// Records that the source had deleted before they were copied.
    pub missing: Vec<MissingRecords>,
    /// The reasons why partitions cannot be copied.
    pub failures: Vec<PartitionFailure>,
    /// The reason why the copy keeps the records that the source deletes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keeps_records: Option<String>,
}

impl MirrorStatus {
    /// Reads the state from both clusters.
    ///
    /// # Errors
    /// Returns an error if the controllers do not respond. An unreachable source is not an error.
    pub async fn read(mirror: &Mirror) -> Result<Self, MirrorError> {
        let Mirror { name, definition, source, target, store, .. } = mirror;
        Self::read_with(name, definition, store, Some((&source.cluster, &target.cluster))).await
    }

    /// Like [`read`](Self::read), with clients for the source and the target. Without them, all
    /// lags are unknown.
    ///
    /// # Errors
    /// Returns an error if the controllers do not respond.
    pub async fn read_with(
        name: &str,
        definition: &MirrorDefinition,
        store: &MirrorStore,
        clusters: Option<(&Cluster, &Cluster)>,
    ) -> Result<Self, MirrorError> {
        let topics = store.topics(name).await?;
        let mut offsets = MirrorOffsets::default();
        let mut source_error = None;
        if let Some((source, target)) = clusters {
            match source.refresh_all().await {
                Ok(known) => {
                    let same = topics.iter().filter(|(topic, state)| !state.value.is_replaced(topic, &known));
                    let names: BTreeMap<String, String> =
                        same.map(|(topic, state)| (topic.clone(), state.value.name.clone())).collect();
                    offsets = MirrorOffsets::read(source, target, &known, &names).await;
                }
                Err(error) => source_error = Some(error.to_string()),
            }
        }
        let topics = topics.into_iter().map(|(topic, state)| {
            let state = state.value;
            let lag = offsets.topic_lag(&topic, &state.name).filter(|_| state.phase != Phase::Promoted);
            TopicStatus {
                topic,
                failures: state.all_failures(),
                name: state.name,
                phase: state.phase,
                lag,
                missing: state.missing,
                keeps_records: state.keeps_records,
            }
        });
        let mut features = BTreeMap::new();
        for feature in definition.features.keys() {
            if let Some(progress) = store.progress::<Value>(feature, name).await? {
                features.insert(feature.clone(), progress);
            }
        }
        Ok(Self {
            mirror: name.to_owned(),
            source: definition.source.clone(),
            stopped: definition.stopped,
            runner: store.runner(name).await?,
            source_error,
            features,
            topics: topics.collect(),
        })
    }
}
