//! `GET /api/v1/metadata/cluster`: the metadata of the whole cluster, or the changes since a
//! version.

use std::{collections::BTreeMap, sync::Arc};

use access::{AclBinding, User, users::DecoyKey};
use common::{ClusterId, MetadataVersion, NodeId, PrincipalName, QuorumId};
use metadata_core::{AccessControl, DeletedTopic, Event};
use serde::{Deserialize, Serialize};
use settings::Configs;
use utoipa::ToSchema;

use crate::{
    BrokerInfo, ControllerInfo, RaftMember, TopicInfo, broker_configs::AllBrokerConfigs, quotas::QuotaInfo,
};

/// The metadata of the whole cluster at one version.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClusterImage {
    /// Id of the cluster.
    pub cluster_id: ClusterId,
    /// Random id of the quorum. Absent until a broker with a data directory registers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quorum_id: Option<QuorumId>,
    /// Version of this image, which is also the response's ETag.
    pub version: MetadataVersion,
    /// Time of the change with this version, in Unix milliseconds. Absent if it has expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_at: Option<u64>,
    /// Identifies the controller term of that change, even if a restored quorum repeats the term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<u64>,
    /// Always `true`: this is a full image. The response to `?since=` is a full image if the
    /// changes have expired.
    pub full: bool,
    /// Node id of the Raft leader, if it is known.
    pub controller_leader_id: Option<NodeId>,
    /// The Raft leader with its URL and term, if it is known.
    pub controller_info: Option<ControllerInfo>,
    /// All brokers, sorted by id, without `lastHeartbeat`, so that an image depends only on its
    /// version.
    pub brokers: Vec<BrokerInfo>,
    /// Broker settings.
    #[serde(default)]
    pub broker_configs: AllBrokerConfigs,
    /// Settings of consumer groups, by group id.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, BTreeMap<String, String>>)]
    pub group_configs: BTreeMap<String, Configs>,
    /// ACLs, users and quotas.
    #[serde(default, skip_serializing_if = "AccessImage::is_empty")]
    pub access: AccessImage,
    /// The current feature level.
    pub feature_level: u16,
    /// All topics, sorted by name.
    pub topics: Vec<TopicInfo>,
    /// Deleted topics that can be restored, oldest deletion first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deleted_topics: Vec<DeletedTopic>,
    /// Total number of partitions.
    pub total_partitions: usize,
    /// Current members of the Raft quorum.
    pub active_metadata_nodes: Vec<RaftMember>,
}

/// An image without a cluster id, which stands for unknown metadata.
impl Default for ClusterImage {
    fn default() -> Self {
        Self {
            cluster_id: ClusterId(String::new()),
            quorum_id: None,
            changed_at: None,
            timeline: None,
            version: Default::default(),
            full: true,
            controller_leader_id: None,
            controller_info: None,
            brokers: Vec::new(),
            broker_configs: Default::default(),
            group_configs: BTreeMap::new(),
            access: Default::default(),
            feature_level: 0,
            topics: Vec::new(),
            deleted_topics: Vec::new(),
            total_partitions: 0,
            active_metadata_nodes: Vec::new(),
        }
    }
}

/// ACLs, users and quotas. Only brokers receive user secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct AccessImage {
    /// ACLs, sorted by principal and resource.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub acls: Vec<AclBinding>,
    /// Users with passwords or API tokens, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[schema(value_type = BTreeMap<String, Object>)]
    pub users: BTreeMap<PrincipalName, User>,
    /// Quotas, sorted by entity.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub quotas: Vec<QuotaInfo>,
    /// The secret used to derive decoy credentials when an unknown user tries to log in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(ignore)]
    pub secret: Option<DecoyKey>,
}

impl AccessImage {
    /// Returns the image without its secrets, for readers other than brokers.
    #[must_use]
    pub fn without_secrets(mut self) -> Self {
        self.users.values_mut().for_each(|user| *user = user.without_secrets());
        Self { secret: None, ..self }
    }

    /// Whether the cluster has no ACLs, users or quotas.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl From<&AccessControl> for AccessImage {
    fn from(state: &AccessControl) -> Self {
        let key = state.users().decoy_key();
        Self {
            acls: state.acls().iter().map(access::AclRef::to_binding).collect(),
            users: state.users().iter().map(|(name, user)| (name.clone(), user.clone())).collect(),
            quotas: state.quotas().iter().map(QuotaInfo::from).collect(),
            secret: (!key.is_empty()).then(|| key.clone()),
        }
    }
}

/// The changes after `from_version`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct DeltaSet {
    /// The version in the request, or the version of the node if that is lower. The changes apply
    /// only to an image of this version.
    pub from_version: MetadataVersion,
    /// The version after all changes.
    pub version: MetadataVersion,
    /// Time of the change with this version, in Unix milliseconds. Absent if it has expired.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_at: Option<u64>,
    /// Identifies the controller term of that change, even if a restored quorum repeats the term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeline: Option<u64>,
    /// The changes in order. Empty if nothing has changed.
    pub deltas: Vec<Delta>,
}

/// One metadata change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Delta {
    /// Raft index of the change. Changes with the same index take effect together.
    pub version: MetadataVersion,
    /// The event, which contains the new state.
    #[schema(value_type = Event)]
    pub event: Arc<Event>,
}

/// Response to a request with `?since=`: the changes if they have not expired, otherwise the
/// full image.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(untagged)]
pub enum ClusterMetadata {
    /// The changes since the requested version.
    Deltas(DeltaSet),
    /// The full image.
    Full(Box<ClusterImage>),
}
