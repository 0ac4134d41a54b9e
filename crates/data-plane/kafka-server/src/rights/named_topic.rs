//! [`NamedTopic`]: the permission for a topic in Produce, Fetch and OffsetCommit.

use access::{Allowed, ResourceType, gate::Resource, operations::TypedOperation};
use common::{TopicId, TopicName};
use kafka_wire::ErrorCode;
use metadata_core::State;
use replica_manager::TopicRef;

use crate::api::shared::RequestContext;

/// A topic in a request, with the name to which ACLs apply.
#[derive(Debug, Clone)]
pub(crate) struct NamedTopic<'a> {
    /// The topic, as identified in the request.
    pub(crate) topic: TopicRef<'a>,
    /// The name of a topic that the request identifies by id. `None` if no ACL applies to the
    /// client.
    name: Option<TopicName>,
}

impl<'a> NamedTopic<'a> {
    /// Finds the name of a topic.
    ///
    /// # Errors
    /// UNKNOWN_TOPIC_ID: no topic has this id, so no ACL can apply to it.
    fn find(state: &State, topic: TopicRef<'a>) -> Result<Self, ErrorCode> {
        let name = match topic {
            TopicRef::Name(_) => None,
            TopicRef::Id(id) => {
                let found = state.topic_by_id(TopicId(id)).ok_or_else(|| topic.unknown_error())?;
                Some(found.topic_name.clone())
            }
        };
        Ok(Self { topic, name })
    }
}

impl Resource for NamedTopic<'_> {
    const TYPE: ResourceType = ResourceType::Topic;

    fn name(&self) -> &str {
        match (&self.name, self.topic) {
            (Some(name), _) => name.as_str(),
            (None, TopicRef::Name(name)) => name,
            (None, TopicRef::Id(_)) => "",
        }
    }
}

impl RequestContext {
    /// Checks the permission for an operation on each topic of a request. Functions that access
    /// records take the results, so they cannot be called without this check.
    ///
    /// Each result can be an error:
    /// - UNKNOWN_TOPIC_ID: no topic has this id, so no ACL can apply to it.
    /// - TOPIC_AUTHORIZATION_FAILED: the client lacks the permission.
    pub(crate) fn check_topics<'a, O: TypedOperation>(
        &self,
        topics: impl IntoIterator<Item = TopicRef<'a>>,
    ) -> Vec<Result<Allowed<O, NamedTopic<'a>>, ErrorCode>> {
        let permissions = self.permissions();
        let topics = topics.into_iter();
        let named: Vec<Result<NamedTopic<'a>, ErrorCode>> = if permissions.is_unlimited() {
            topics.map(|topic| Ok(NamedTopic { topic, name: None })).collect()
        } else {
            self.server.image.read(|state| topics.map(|topic| NamedTopic::find(state, topic)).collect())
        };
        permissions.with_gate(|gate| {
            let checked = named
                .into_iter()
                .map(|topic| gate.check(topic?).map_err(|_| ErrorCode::TOPIC_AUTHORIZATION_FAILED));
            checked.collect()
        })
    }

    /// Like [`check_topics`](Self::check_topics), for one topic.
    pub(crate) fn check_topic<'a, O: TypedOperation>(
        &self,
        topic: TopicRef<'a>,
    ) -> Result<Allowed<O, NamedTopic<'a>>, ErrorCode> {
        let permissions = self.permissions();
        let named = if permissions.is_unlimited() {
            NamedTopic { topic, name: None }
        } else {
            self.server.image.read(|state| NamedTopic::find(state, topic))?
        };
        permissions.with_gate(|gate| gate.check(named).map_err(|_| ErrorCode::TOPIC_AUTHORIZATION_FAILED))
    }
}
