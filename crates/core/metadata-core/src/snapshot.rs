//! Snapshots: the state as a stream of self-describing records. The metadata node handles framing,
//! compression and checksums.

use std::{collections::BTreeMap, sync::Arc};

use access::{
    AclBinding, User,
    quota::{QuotaEntity, QuotaLimits},
    users::DecoyKey,
};
use common::{Broker, BrokerId, ClusterId, MetadataVersion, PrincipalName, QuorumId, Topic, pool::Owner};
use serde::{Deserialize, Serialize};

use crate::{
    CommandOutcome, Rejection, RequestId, State,
    state::{DeletedTopic, Features, ProducerIds, RememberedRequest},
};

/// The format version that [`State::records`](crate::State::records) writes.
pub const SNAPSHOT_FORMAT: u16 = 1;

/// A record of a snapshot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "record", rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields)]
pub enum Record {
    /// The first record of each snapshot.
    Header {
        /// The format version ([`SNAPSHOT_FORMAT`]) of the writer.
        format: u16,
        cluster_id: ClusterId,
        version: MetadataVersion,
        feature_level: u16,
        /// The first free producer id.
        next_producer_id: i64,
        brokers: usize,
        /// The number of records with broker settings.
        #[serde(default, skip_serializing_if = "is_zero")]
        broker_configs: usize,
        /// The number of records with group settings.
        #[serde(default, skip_serializing_if = "is_zero")]
        group_configs: usize,
        #[serde(default, skip_serializing_if = "is_zero")]
        acls: usize,
        #[serde(default, skip_serializing_if = "is_zero")]
        users: usize,
        #[serde(default, skip_serializing_if = "is_zero")]
        quotas: usize,
        topics: usize,
        #[serde(default, skip_serializing_if = "is_zero")]
        deleted_topics: usize,
        requests: usize,
        digest: u64,
    },
    Quorum {
        quorum_id: QuorumId,
    },
    Broker {
        broker: Broker,
    },
    BrokerConfigs {
        /// The broker id, or `None` for the cluster-wide settings.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        broker_id: Option<BrokerId>,
        /// The settings by name.
        configs: BTreeMap<String, String>,
    },
    GroupConfigs {
        group_id: String,
        /// The settings by name.
        configs: BTreeMap<String, String>,
    },
    Acl {
        acl: AclBinding,
    },
    User {
        name: PrincipalName,
        user: User,
    },
    /// The secret for logins of unknown users.
    DecoyKey {
        secret: DecoyKey,
    },
    Quotas {
        /// The clients to which the quotas apply.
        entity: QuotaEntity,
        limits: QuotaLimits,
    },
    Topic {
        topic: Arc<Topic>,
    },
    /// A deleted topic that can be restored.
    DeletedTopic {
        deleted: DeletedTopic,
    },
    /// The owner of an object that does not belong to the cluster. It follows that object.
    Owner {
        object: crate::OwnedObject,
        owner: Owner,
    },
    /// A remembered request. The oldest comes first.
    Request {
        /// The idempotency key.
        request_id: RequestId,
        /// The user who owns the idempotency key.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        principal: Option<PrincipalName>,
        /// The party that is charged for the request.
        #[serde(default, skip_serializing_if = "crate::sender::is_cluster")]
        owner: Owner,
        /// When the request was applied, in Unix milliseconds on the controller's wall clock.
        time_ms: u64,
        fingerprint: u64,
        result: Result<CommandOutcome, Rejection>,
    },
}

impl Record {
    /// Parses a record.
    ///
    /// The parser generates a lot of code. This function keeps other crates from compiling it
    /// again.
    ///
    /// # Errors
    /// Returns an error if the JSON is invalid or is not a known record.
    pub fn from_json(json: &[u8]) -> serde_json::Result<Self> {
        serde_json::from_slice(json)
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde requires this signature")]
fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// The reason why a snapshot cannot be read.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError<E> {
    /// Reading the next record failed.
    #[error("{0}")]
    Source(E),
    /// The first record is not a header, or there is a second header.
    #[error("snapshot record {position}: expected {expected}")]
    Misplaced {
        /// The position of the record, from 0.
        position: usize,
        expected: &'static str,
    },
    #[error("snapshot format is {found}; this build only reads {SNAPSHOT_FORMAT}")]
    UnknownFormat {
        /// The format version in the header.
        found: u16,
    },
    /// The number of records differs from the count in the header.
    #[error("snapshot has {found} {what}, but its header says {expected}")]
    Count {
        /// The kind of records.
        what: &'static str,
        /// The number in the header.
        expected: usize,
        /// The actual number.
        found: usize,
    },
    /// The restored state's digest differs from the one in the header.
    #[error("snapshot digest is {found:016x}, but its header says {expected:016x}")]
    Digest {
        /// The digest in the header.
        expected: u64,
        /// The digest of the restored state.
        found: u64,
    },
    /// The restored state violates an invariant.
    #[error("snapshot violates an invariant: {0}")]
    Invariant(String),
}

impl State {
    /// Returns the state as records: a header, then the quorum id, brokers, settings, ACLs, users,
    /// quotas, topics, deleted topics and remembered requests.
    ///
    /// Large values are shared rather than copied. To write a snapshot in the background, clone the
    /// state first.
    pub fn records(&self) -> impl Iterator<Item = Record> {
        let header = Record::Header {
            format: SNAPSHOT_FORMAT,
            cluster_id: self.cluster_id.clone(),
            version: self.version,
            feature_level: self.features.level,
            next_producer_id: self.producer_ids.next,
            brokers: self.brokers.len(),
            broker_configs: self.broker_configs.len(),
            group_configs: self.group_configs.len(),
            acls: self.access.acls().len(),
            users: self.access.users().len(),
            quotas: self.access.quotas().len(),
            topics: self.topics.len(),
            deleted_topics: self.deleted_topics.len(),
            requests: self.requests.len(),
            digest: self.digest(),
        };
        let brokers = self.brokers.iter().map(|broker| Record::Broker { broker: broker.clone() });
        let cluster_wide = Some(self.broker_configs.cluster_wide()).filter(|configs| !configs.is_empty());
        let cluster_wide =
            cluster_wide.map(|configs| Record::BrokerConfigs { broker_id: None, configs: configs.clone() });
        let single_brokers = self
            .broker_configs
            .brokers()
            .map(|(id, configs)| Record::BrokerConfigs { broker_id: Some(id), configs: configs.clone() });
        let groups = self.group_configs.iter().map(|(group_id, configs)| Record::GroupConfigs {
            group_id: group_id.to_owned(),
            configs: configs.clone(),
        });
        let topics = self.topics.iter().map(|topic| Record::Topic { topic: Arc::clone(topic) });
        let deleted = self.deleted_topics.iter();
        let deleted = deleted.map(|deleted| Record::DeletedTopic { deleted: deleted.clone() });
        let owners = self.owners.iter();
        let owners =
            owners.map(|(object, owner)| Record::Owner { object: object.clone(), owner: owner.clone() });
        let requests = self.requests.iter().cloned().map(|request| Record::Request {
            request_id: request.request_id,
            principal: request.principal,
            owner: request.owner,
            time_ms: request.time_ms,
            fingerprint: request.fingerprint,
            result: request.result,
        });
        let settings = cluster_wide.into_iter().chain(single_brokers).chain(groups);
        std::iter::once(header)
            .chain(self.quorum_id.map(|quorum_id| Record::Quorum { quorum_id }))
            .chain(brokers)
            .chain(settings)
            .chain(self.access_records())
            .chain(topics)
            .chain(deleted)
            .chain(owners)
            .chain(requests)
    }

    /// Returns the ACLs, users and quotas as records.
    fn access_records(&self) -> impl Iterator<Item = Record> {
        let acls = self.access.acls();
        let users = self.access.users();
        let quotas = self.access.quotas();
        let acls = acls.iter().map(|acl| Record::Acl { acl: acl.to_binding() });
        let key = Some(users.decoy_key()).filter(|secret| !secret.is_empty());
        let key = key.map(|secret| Record::DecoyKey { secret: secret.clone() });
        let users = users.iter().map(|(name, user)| Record::User { name: name.clone(), user: user.clone() });
        let quotas = quotas
            .iter()
            .map(|(entity, limits)| Record::Quotas { entity: entity.clone(), limits: limits.clone() });
        acls.chain(key).chain(users).chain(quotas)
    }

    /// Restores the state from its records.
    ///
    /// # Errors
    /// Returns errors of the source. Rejects a snapshot that is incomplete or damaged, has an
    /// unknown format version, or violates an invariant.
    pub fn from_records<E>(
        records: impl IntoIterator<Item = Result<Record, E>>,
    ) -> Result<Self, SnapshotError<E>> {
        let mut records = records.into_iter();
        let first = records.next().transpose().map_err(SnapshotError::Source)?;
        let Some(Record::Header {
            format,
            cluster_id,
            version,
            feature_level,
            next_producer_id,
            brokers,
            broker_configs,
            group_configs,
            acls,
            users,
            quotas,
            topics,
            deleted_topics,
            requests,
            digest,
        }) = first
        else {
            return Err(SnapshotError::Misplaced { position: 0, expected: "a header" });
        };
        if format != SNAPSHOT_FORMAT {
            return Err(SnapshotError::UnknownFormat { found: format });
        }
        let mut state = Self::new(cluster_id);
        state.version = version;
        state.features = Features { level: feature_level };
        state.producer_ids = ProducerIds { next: next_producer_id };
        for (position, record) in (1..).zip(records) {
            state.restore(position, record.map_err(SnapshotError::Source)?)?;
        }
        let counts = [
            ("brokers", brokers, state.brokers.len()),
            ("settings of brokers", broker_configs, state.broker_configs.len()),
            ("settings of groups", group_configs, state.group_configs.len()),
            ("ACLs", acls, state.access.acls().len()),
            ("users", users, state.access.users().len()),
            ("quotas", quotas, state.access.quotas().len()),
            ("topics", topics, state.topics.len()),
            ("deleted topics", deleted_topics, state.deleted_topics.len()),
            ("requests", requests, state.requests.len()),
        ];
        if let Some((what, expected, found)) =
            counts.into_iter().find(|(_, expected, found)| expected != found)
        {
            return Err(SnapshotError::Count { what, expected, found });
        }
        state.check_entities().map_err(SnapshotError::Invariant)?;
        let found = state.digest();
        if found == digest { Ok(state) } else { Err(SnapshotError::Digest { expected: digest, found }) }
    }

    pub(crate) fn restore<E>(&mut self, position: usize, record: Record) -> Result<(), SnapshotError<E>> {
        match record {
            Record::Header { .. } => {
                return Err(SnapshotError::Misplaced {
                    position,
                    expected: "a record other than a second header",
                });
            }
            Record::Quorum { quorum_id } => self.quorum_id = Some(quorum_id),
            Record::Broker { broker } => {
                self.brokers.insert(broker);
            }
            Record::BrokerConfigs { broker_id, configs } => {
                self.broker_configs.set(broker_id, configs);
            }
            Record::GroupConfigs { group_id, configs } => {
                self.group_configs.set(&group_id, configs);
            }
            Record::Acl { acl } => {
                self.access.acls.insert(&acl);
            }
            Record::User { name, user } => {
                self.access.users.set(&name, user);
            }
            Record::DecoyKey { secret } => self.access.users.set_decoy_key(secret),
            Record::Quotas { entity, limits } => {
                self.access.quotas.set(&entity, limits);
            }
            Record::Topic { topic } => self.insert_topic(topic),
            Record::DeletedTopic { deleted } => self.deleted_topics.insert(deleted),
            Record::Owner { object, owner } => self.restore_owner(object, &owner),
            Record::Request { request_id, principal, owner, time_ms, fingerprint, result } => {
                let request =
                    RememberedRequest { request_id, principal, owner, time_ms, fingerprint, result };
                self.requests.remember(request);
            }
        }
        Ok(())
    }
}
