//! The stored settings of brokers and groups.

use access::Operation::{AlterConfigs, DescribeConfigs};
use common::BrokerId;

use crate::{
    broker_configs::{AlterBrokerConfigsRequest, BrokerConfigsInfo},
    group_configs::{AlterGroupConfigsRequest, GroupConfigsInfo},
    query::{ReadQuery, WriteQuery},
    rights::Right,
    route::{Audit, Cost, Param, READ_PROBLEMS, Response, Route, Server, Shape, WRITE_PROBLEMS},
    route_table,
};

route_table! {
Server::MetadataNode;

/// Get the cluster-wide broker settings
///
/// These settings apply to every broker that does not override them.
pub static GET_CLUSTER_BROKER_CONFIGS: Route = Route::get(
    "/api/v1/metadata/broker-configs",
    Right::Cluster(DescribeConfigs),
    Cost::LISTING,
    Audit::Read,
)
.operation("brokers", "getClusterBrokerConfigs")
.params(&[Param::of::<ReadQuery>()])
.responses(&[Response::json::<BrokerConfigsInfo>(200)])
.fails_with(&[READ_PROBLEMS]);

/// Change the cluster-wide broker settings
///
/// Changes apply, without a restart, to every broker that does not override them. `null` removes a
/// setting.
pub static ALTER_CLUSTER_BROKER_CONFIGS: Route = Route::patch(
    "/api/v1/metadata/broker-configs",
    Right::Cluster(AlterConfigs),
    Cost::COMMAND,
    Audit::History,
)
.operation("brokers", "alterClusterBrokerConfigs")
.params(&[Param::of::<WriteQuery>()])
.json::<AlterBrokerConfigsRequest>()
.responses(&[Response::json::<BrokerConfigsInfo>(200)])
.fails_with(&[WRITE_PROBLEMS]);

/// Get the settings of a broker
///
/// Returns only this broker's own settings, not the cluster-wide ones.
pub static GET_BROKER_CONFIGS: Route = Route::get(
    "/api/v1/metadata/brokers/{id}/configs",
    Right::Cluster(DescribeConfigs),
    Cost::LISTING,
    Audit::Read,
)
.operation("brokers", "getBrokerConfigs")
.params(&[Param::of::<ReadQuery>(), Param::Path("id", Shape::of::<BrokerId>(), "")])
.responses(&[Response::json::<BrokerConfigsInfo>(200), Response::problem(404, "No such broker")])
.fails_with(&[READ_PROBLEMS]);

/// Change the settings of a broker
///
/// Changes apply without a restart, and take precedence over the settings with which the broker was
/// started. `null` removes a setting.
pub static ALTER_BROKER_CONFIGS: Route = Route::patch(
    "/api/v1/metadata/brokers/{id}/configs",
    Right::Cluster(AlterConfigs),
    Cost::COMMAND,
    Audit::History,
)
.operation("brokers", "alterBrokerConfigs")
.params(&[Param::of::<WriteQuery>(), Param::Path("id", Shape::of::<BrokerId>(), "")])
.json::<AlterBrokerConfigsRequest>()
.responses(&[Response::json::<BrokerConfigsInfo>(200), Response::problem(404, "No such broker")])
.fails_with(&[WRITE_PROBLEMS]);

/// List all groups with settings
pub static LIST_GROUP_CONFIGS: Route =
    Route::get("/api/v1/metadata/group-configs", Right::Cluster(DescribeConfigs), Cost::LISTING, Audit::Read)
        .operation("groups", "listGroupConfigs")
        .params(&[Param::of::<ReadQuery>()])
        .responses(&[Response::list::<GroupConfigsInfo>(200)])
        .fails_with(&[READ_PROBLEMS]);

/// Get the settings of a group
///
/// Returns only the settings made for this group. Other settings default to the coordinator's
/// values.
pub static GET_GROUP_CONFIGS: Route = Route::get(
    "/api/v1/metadata/groups/{group}/configs",
    Right::Group(DescribeConfigs),
    Cost::LISTING,
    Audit::Read,
)
.operation("groups", "getGroupConfigs")
.params(&[Param::of::<ReadQuery>(), Param::Path("group", Shape::Text, "The group's id")])
.responses(&[Response::json::<GroupConfigsInfo>(200)])
.fails_with(&[READ_PROBLEMS]);

/// Change the settings of a group
///
/// Group members receive the changes with their next heartbeat. `null` removes a setting.
pub static ALTER_GROUP_CONFIGS: Route = Route::patch(
    "/api/v1/metadata/groups/{group}/configs",
    Right::Group(AlterConfigs),
    Cost::COMMAND,
    Audit::History,
)
.operation("groups", "alterGroupConfigs")
.params(&[Param::of::<WriteQuery>(), Param::Path("group", Shape::Text, "The group's id")])
.json::<AlterGroupConfigsRequest>()
.responses(&[Response::json::<GroupConfigsInfo>(200)])
.fails_with(&[WRITE_PROBLEMS]);
}
