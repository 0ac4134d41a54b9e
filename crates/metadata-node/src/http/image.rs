//! The full metadata image as JSON. It is serialized once per version and shared by all requests,
//! because many brokers request it at the same time after a failover.

use std::{collections::BTreeMap, sync::Arc};

use axum::body::Bytes;
use common::{ClusterId, CollectTree, MetadataVersion, NodeId, QuorumId};
use http_api::{
    AccessImage, BrokerInfo, ControllerInfo, RaftMember, broker_configs::AllBrokerConfigs, topics::TopicRef,
};
use metadata_core::{DeletedTopic, MetadataPosition, State};
use serde::{Serialize, Serializer, ser::SerializeSeq};
use settings::Configs;

use super::{
    api::Api,
    brokers,
    image_cache::{CachedImage, ImageKey},
    problem_response::ApiResult,
};

/// A state with more partitions than this is serialized on a blocking thread, because serialization
/// then takes milliseconds.
const PARTITIONS_INLINE_MAX: usize = 500;

/// An [`http_api::ClusterImage`] with borrowed contents.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ImageRef<'a> {
    cluster_id: &'a ClusterId,
    #[serde(skip_serializing_if = "Option::is_none")]
    quorum_id: Option<QuorumId>,
    version: MetadataVersion,
    #[serde(skip_serializing_if = "Option::is_none")]
    changed_at: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    timeline: Option<u64>,
    full: bool,
    controller_leader_id: Option<NodeId>,
    controller_info: Option<ControllerInfo>,
    brokers: Vec<BrokerInfo>,
    broker_configs: AllBrokerConfigs,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    group_configs: BTreeMap<&'a str, &'a Configs>,
    #[serde(skip_serializing_if = "AccessImage::is_empty")]
    access: AccessImage,
    feature_level: u16,
    topics: TopicList<'a>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    deleted_topics: Vec<&'a DeletedTopic>,
    total_partitions: usize,
    active_metadata_nodes: Vec<RaftMember>,
}

/// The topics of a state. They are serialized one by one.
struct TopicList<'a>(&'a State);

impl Serialize for TopicList<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut topics = serializer.serialize_seq(Some(self.0.topic_count()))?;
        for topic in self.0.topics() {
            topics.serialize_element(&TopicRef::from(topic.as_ref()))?;
        }
        topics.end()
    }
}

/// Returns the image of the applied state and its version. It contains the secrets of users if
/// `is_broker`.
pub(super) async fn current(api: &Arc<Api>, is_broker: bool) -> ApiResult<(Bytes, MetadataVersion)> {
    // Without secrets, both images are the same.
    let with_secrets = is_broker && api.consensus.read(|state| state.access().users().have_secrets());
    let cache = if with_secrets { &api.images.for_brokers } else { &api.images.public };
    let mut newest = cache.newest.lock().await;
    let state = api.consensus.read(Clone::clone);
    let controller = api.controller_info();
    let key = ImageKey {
        version: state.version(),
        controller: controller.as_ref().map(|info| (info.controller_id, info.controller_term.0)),
        members: api.consensus.status().members,
    };
    if let Some(image) = newest.as_ref()
        && image.key == key
    {
        return Ok((image.json.clone(), key.version));
    }
    let members = key.members.clone();
    let position = api.consensus.read_changes(|lineage, recent| lineage.position_of(key.version, recent));
    // The next image is usually about as large as the last one.
    let size_hint = newest.as_ref().map_or(0, |image| image.json.len());
    let json = serialize(state, move |state| {
        let access = AccessImage::from(state.access());
        let access = if with_secrets { access } else { access.without_secrets() };
        image_json(state, position, access, controller, members, size_hint)
    })
    .await;
    let version = key.version;
    *newest = Some(CachedImage { key, json: json.clone() });
    Ok((json, version))
}

/// Returns the image of a past state. It omits the controller and the quorum members.
pub(super) async fn past(state: State) -> Bytes {
    let write = |state: &State| {
        image_json(
            state,
            MetadataPosition::default(),
            AccessImage::from(state.access()).without_secrets(),
            None,
            Vec::new(),
            0,
        )
    };
    serialize(state, write).await
}

/// Returns all topics of the applied state as JSON.
pub(super) async fn topics(api: &Arc<Api>) -> ApiResult<Bytes> {
    let state = api.consensus.read(Clone::clone);
    Ok(serialize(state, |state| to_json(&TopicList(state), 0)).await)
}

/// Serializes `state` with `write`, on a blocking thread if it is large enough to delay other
/// requests.
async fn serialize(state: State, write: impl FnOnce(&State) -> Bytes + Send + 'static) -> Bytes {
    if state.total_partitions() <= PARTITIONS_INLINE_MAX {
        return write(&state);
    }
    runtime::blocking::run(move || write(&state)).await
}

fn to_json(value: &impl Serialize, size_hint: usize) -> Bytes {
    let mut json = Vec::with_capacity(size_hint);
    serde_json::to_writer(&mut json, value).expect("plain structs with string keys have a JSON form");
    Bytes::from(json)
}

fn image_json(
    state: &State,
    position: MetadataPosition,
    access: AccessImage,
    controller: Option<ControllerInfo>,
    members: Vec<RaftMember>,
    size_hint: usize,
) -> Bytes {
    let image = ImageRef {
        cluster_id: state.cluster_id(),
        quorum_id: state.quorum_id(),
        version: state.version(),
        changed_at: position.time_ms,
        timeline: position.timeline,
        full: true,
        controller_leader_id: controller.as_ref().map(|info| info.controller_id),
        controller_info: controller,
        brokers: state.brokers().map(|broker| brokers::broker_info(state, broker)).collect(),
        broker_configs: state.broker_configs().into(),
        group_configs: state.group_configs().iter().collect_tree(),
        access,
        feature_level: state.feature_level(),
        topics: TopicList(state),
        deleted_topics: state.deleted_topics().iter().collect(),
        total_partitions: state.total_partitions(),
        active_metadata_nodes: members,
    };
    to_json(&image, size_hint + size_hint / 8)
}
