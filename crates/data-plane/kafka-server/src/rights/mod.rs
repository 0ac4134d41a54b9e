//! The permission checks that the APIs share. Permissions and error codes are those of Kafka.
//!
//! Permissions are checked before existence, so that errors do not reveal which resources exist.

mod named_topic;

use access::{Operation, ResourceType};
use auth::Permissions;
use common::TopicId;
use kafka_wire::{ErrorCode, Request};
use metadata_core::State;
use uuid::Uuid;

pub(crate) use self::named_topic::NamedTopic;
use crate::api::shared::{
    RequestContext,
    configs::{GROUP, TOPIC},
    operations::NOT_REQUESTED,
};

/// The error message for refused settings.
pub(crate) const CONFIGS_DENIED: &str = "missing permission for these settings";

/// The result of a check.
pub(crate) enum Verdict<R: Request> {
    /// The whole request is refused with this response.
    Refused(R::Response),
    /// The handler processes the remaining request. The [`Finish`] callback then adds the errors
    /// for the refused parts to the response.
    Allowed(R, Finish<R::Response>),
}

/// Completes a response.
pub(crate) type Finish<T> = Box<dyn FnOnce(&mut T, &Guard<'_>) + Send>;

/// The permissions of the client that sent a request.
pub(crate) struct Guard<'a> {
    pub(crate) context: &'a RequestContext,
}

/// Allows the whole request and the whole response.
pub(crate) fn allowed<R: Request>(request: R) -> Verdict<R> {
    Verdict::Allowed(request, Box::new(|_, _| {}))
}

impl Guard<'_> {
    pub(crate) fn permissions(&self) -> &Permissions {
        self.context.permissions()
    }

    pub(crate) fn version(&self) -> i16 {
        self.context.version()
    }

    pub(crate) fn topic(&self, operation: Operation, name: &str) -> bool {
        self.permissions().topic(operation, name)
    }

    pub(crate) fn group(&self, operation: Operation, id: &str) -> bool {
        self.permissions().group(operation, id)
    }

    pub(crate) fn transactional_id(&self, operation: Operation, id: &str) -> bool {
        self.permissions().allow(operation, ResourceType::TransactionalId, id)
    }

    pub(crate) fn cluster(&self, operation: Operation) -> bool {
        self.permissions().cluster(operation)
    }

    /// Whether the client may change users and ACLs.
    pub(crate) fn may_change_access(&self) -> bool {
        self.permissions().may_change_access()
    }

    /// Whether the client may see this topic in listings.
    pub(crate) fn sees_topic(&self, name: &str) -> bool {
        self.permissions().sees(ResourceType::Topic, name)
    }

    /// Returns the name of the topic with this id, if it exists.
    pub(crate) fn topic_name(&self, id: Uuid) -> Option<String> {
        let find = |state: &State| state.topic_by_id(TopicId(id)).map(|topic| topic.topic_name.to_string());
        self.context.server.image.read(find)
    }

    /// Returns the state of the cluster. It can be read while permissions are checked.
    pub(crate) fn state(&self) -> State {
        self.context.server.image.read(Clone::clone)
    }

    /// Limits a set of authorized operations (KIP-430) to those that the client may perform.
    pub(crate) fn limit(&self, operations: &mut i32, resource_type: ResourceType, name: &str) {
        if *operations != NOT_REQUESTED {
            *operations = self.permissions().operations(resource_type, name, *operations);
        }
    }

    /// Returns the error if the client may not commit a group's offsets in this transaction.
    pub(crate) fn refuse_offsets(&self, transactional_id: &str, group_id: &str) -> Option<ErrorCode> {
        if !self.transactional_id(Operation::Write, transactional_id) {
            return Some(ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED);
        }
        (!self.group(Operation::Read, group_id)).then_some(ErrorCode::GROUP_AUTHORIZATION_FAILED)
    }

    /// Returns the error if the client may not perform `operation` on the settings of a resource.
    pub(crate) fn refuse_configs(&self, operation: Operation, kind: i8, name: &str) -> Option<ErrorCode> {
        let (is_allowed, code) = match kind {
            TOPIC => (self.topic(operation, name), ErrorCode::TOPIC_AUTHORIZATION_FAILED),
            GROUP => (self.group(operation, name), ErrorCode::GROUP_AUTHORIZATION_FAILED),
            _ => (self.cluster(operation), ErrorCode::CLUSTER_AUTHORIZATION_FAILED),
        };
        (!is_allowed).then_some(code)
    }

    /// Returns the error if the client may not set these values. Those of a group can name topics.
    pub(crate) fn refuse_config_change<'c>(
        &self,
        kind: i8,
        name: &str,
        mut configs: impl Iterator<Item = (&'c str, Option<&'c str>)>,
    ) -> Option<ErrorCode> {
        self.refuse_configs(Operation::AlterConfigs, kind, name).or_else(|| {
            let is_denied = kind == GROUP
                && configs.any(|(key, value)| self.permissions().require_group_config(key, value).is_err());
            is_denied.then_some(ErrorCode::TOPIC_AUTHORIZATION_FAILED)
        })
    }
}
