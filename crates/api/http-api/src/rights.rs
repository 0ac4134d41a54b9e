//! The permissions that REST routes can require.

use access::{Operation, ResourceType};

/// A permission.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Right {
    /// All clients may send the request.
    Anyone,
    /// All users who have logged in may send the request.
    User,
    /// Only cluster processes may send the request. They authenticate with their certificate.
    Node,
    /// Describe and DescribeConfigs on the cluster, on all topics and on all groups, because the
    /// response shows them with their settings.
    Everything,
    /// An operation on the cluster.
    Cluster(Operation),
    /// Alter on the cluster, to change users, ACLs or metadata nodes. It is enforced even in
    /// `report` mode; otherwise any client could grant itself permissions that `enforce` mode would
    /// later honor.
    Access,
    /// Operations on the topic in the path. All of them are required.
    Topic(&'static [Operation]),
    /// An operation on the group in the path. The server also checks the topics in the body.
    Group(Operation),
    /// An operation on the key in the path.
    Key(Operation),
    /// An operation on at least one key. The server also checks each key. Sessions and waiting
    /// requests draw on limits shared by all clients, so they are restricted to users of the store.
    AnyKey(Operation),
    /// The server checks the names in the body, or omits everything that the user may not see.
    Contents(Items),
}

/// The check that the handler of a route with [`Right::Contents`] must make. Tests verify it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Items {
    /// The response omits the resources of this type that the user may not see.
    Listed(ResourceType),
    /// [`CREATE_TOPICS`] on the topic in the body, or on the cluster.
    NewTopic,
    /// Write on each topic in the body.
    WrittenTopics,
    /// Read or Write on each key in the body.
    Keys,
    /// An operation on the subject in the path, or on one that has the schema.
    Subjects(Operation),
    /// An operation on the cluster, for the settings of a whole context of the registry.
    Context(Operation),
}

/// The operation, on the cluster or on the topic, that is required to create a topic.
pub const CREATE_TOPICS: Operation = Operation::Create;
