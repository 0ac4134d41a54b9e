//! The registrations of brokers, and their requests to the controller.

use access::Operation::Alter;
use common::BrokerId;

use crate::{
    BrokerInfo, HeartbeatRequest, HeartbeatResponse, RegisterBrokerRequest, RegisterBrokerResponse,
    TopicInfo,
    internal_topics::CreateInternalTopicRequest,
    isr::{AlterIsrRequest, AlterIsrResponse},
    producer_ids::{AllocateProducerIdsRequest, AllocateProducerIdsResponse},
    query::{ReadQuery, WriteQuery},
    rights::Right,
    route::{Audit, Cost, Param, READ_PROBLEMS, Response, Route, Server, Shape, WRITE_PROBLEMS},
    route_table,
    suspicions::{SuspicionRequest, SuspicionResponse},
    tiers::PublishTierRequest,
};

route_table! {
Server::MetadataNode;

/// List all brokers
pub static LIST_BROKERS: Route =
    Route::get("/api/v1/metadata/brokers", Right::User, Cost::LISTING, Audit::Read)
        .operation("brokers", "listBrokers")
        .params(&[Param::of::<ReadQuery>()])
        .responses(&[Response::list::<BrokerInfo>(200)])
        .fails_with(&[READ_PROBLEMS]);

/// Register a broker
///
/// A process registers under a broker id. A new incarnation replaces the previous one if that
/// process has ended, and the previous broker epoch is fenced. If the previous process is alive,
/// the response is 409.
///
/// A registration with a key (`X-Broker-Proof`) can only be replaced by the owner of the key, or by
/// a process at a known address of the broker.
pub static REGISTER_BROKER: Route =
    Route::post("/api/v1/metadata/brokers", Right::Node, Cost::COMMAND, Audit::History)
        .operation("brokers", "registerBroker")
        .params(&[Param::of::<WriteQuery>()])
        .json::<RegisterBrokerRequest>()
        .responses(&[
            Response::json::<RegisterBrokerResponse>(201),
            Response::problem(403, "The id belongs to another broker"),
            Response::problem(409, "Another process with this id is alive"),
        ])
        .fails_with(&[WRITE_PROBLEMS]);

/// Get a broker
pub static GET_BROKER: Route =
    Route::get("/api/v1/metadata/brokers/{id}", Right::User, Cost::LISTING, Audit::Read)
        .operation("brokers", "getBroker")
        .params(&[Param::of::<ReadQuery>(), Param::Path("id", Shape::of::<BrokerId>(), "")])
        .responses(&[Response::json::<BrokerInfo>(200), Response::problem(404, "No such broker")])
        .fails_with(&[READ_PROBLEMS]);

/// Remove a broker
///
/// The broker must be stopped and must not have any replicas. Its settings and key are also
/// removed, so another process can then register with its id.
pub static REMOVE_BROKER: Route =
    Route::delete("/api/v1/metadata/brokers/{id}", Right::Cluster(Alter), Cost::BOUNDED, Audit::History)
        .operation("brokers", "removeBroker")
        .params(&[Param::of::<WriteQuery>(), Param::Path("id", Shape::of::<BrokerId>(), "")])
        .responses(&[
            Response::empty(204, "The broker was removed"),
            Response::problem(404, "No such broker"),
            Response::problem(409, "The broker still has replicas or is running"),
        ])
        .fails_with(&[WRITE_PROBLEMS]);

/// Send the heartbeat of a broker
///
/// An empty body counts as a heartbeat for the current broker epoch. A broker that registered with
/// a key must sign its heartbeats. Heartbeats without a valid signature are ignored, and their
/// response has `success: false`.
pub static HEARTBEAT: Route =
    Route::post("/api/v1/metadata/heartbeat/{brokerId}", Right::Node, Cost::COMMAND, Audit::Traffic)
        .operation("brokers", "heartbeat")
        .params(&[Param::of::<WriteQuery>(), Param::Path("brokerId", Shape::of::<BrokerId>(), "")])
        .optional_json::<HeartbeatRequest>()
        .responses(&[
            Response::json::<HeartbeatResponse>(200),
            Response::problem(403, "`wantShutdown` was not sent by the broker itself"),
            Response::problem(404, "No such broker; register first"),
            Response::problem(409, "Another registration replaced this one"),
        ])
        .fails_with(&[WRITE_PROBLEMS]);

/// Change ISRs
///
/// A partition leader sends a batch of compare-and-set changes. Each change succeeds or fails
/// independently.
pub static ALTER_ISR: Route = Route::post("/api/v1/metadata/isr", Right::Node, Cost::COMMAND, Audit::History)
    .operation("brokers", "alterIsr")
    .params(&[Param::of::<WriteQuery>()])
    .json::<AlterIsrRequest>()
    .responses(&[
        Response::json::<AlterIsrResponse>(200),
        Response::problem(403, "The sender is not the broker that it names"),
        Response::problem(404, "No such broker"),
        Response::problem(409, "Another registration replaced the broker's"),
    ])
    .fails_with(&[WRITE_PROBLEMS]);

/// Report a broker that may be dead
///
/// The controller checks the broker itself. A report alone does not fence it.
pub static SUSPECT_BROKER: Route =
    Route::post("/api/v1/metadata/suspicions", Right::Node, Cost::COMMAND, Audit::Request)
        .operation("brokers", "suspectBroker")
        .params(&[Param::of::<WriteQuery>()])
        .json::<SuspicionRequest>()
        .responses(&[Response::json::<SuspicionResponse>(202), Response::problem(404, "No such broker")])
        .fails_with(&[WRITE_PROBLEMS]);

/// Create an internal topic
///
/// Only registered brokers can create internal topics.
pub static CREATE_INTERNAL_TOPIC: Route =
    Route::post("/api/v1/metadata/internal-topics", Right::Node, Cost::COMMAND, Audit::Request)
        .operation("brokers", "createInternalTopic")
        .params(&[Param::of::<WriteQuery>()])
        .json::<CreateInternalTopicRequest>()
        .responses(&[
            Response::json::<TopicInfo>(201),
            Response::problem(403, "The sender is not the broker that it names"),
            Response::problem(404, "No such broker"),
            Response::problem(409, "The topic exists, or another registration replaced the broker's"),
        ])
        .fails_with(&[WRITE_PROBLEMS]);

/// Allocate a block of producer ids
///
/// No other broker receives these ids. The response is sent after the allocation has been
/// committed.
pub static ALLOCATE_PRODUCER_IDS: Route =
    Route::post("/api/v1/metadata/producer-ids", Right::Node, Cost::COMMAND, Audit::Request)
        .operation("brokers", "allocateProducerIds")
        .params(&[Param::of::<WriteQuery>()])
        .json::<AllocateProducerIdsRequest>()
        .responses(&[
            Response::json::<AllocateProducerIdsResponse>(200),
            Response::problem(403, "The sender is not the broker that it names"),
            Response::problem(404, "No such broker"),
            Response::problem(409, "Another registration replaced the broker's"),
        ])
        .fails_with(&[WRITE_PROBLEMS]);

/// Publish records in object storage
///
/// A partition leader updates the pointer to the partition's records in object storage, using
/// compare-and-set.
pub static PUBLISH_TIER: Route =
    Route::post("/api/v1/metadata/tiers", Right::Node, Cost::COMMAND, Audit::Request)
        .operation("brokers", "publishTier")
        .params(&[Param::of::<WriteQuery>()])
        .json::<PublishTierRequest>()
        .responses(&[
            Response::empty(204, "The pointer is published"),
            Response::problem(403, "The sender is not the broker that it names"),
            Response::problem(404, "No such broker, topic or partition"),
            Response::problem(409, "The broker does not lead the partition, or the pointer has changed"),
        ])
        .fails_with(&[WRITE_PROBLEMS]);
}
