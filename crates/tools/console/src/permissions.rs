//! `/api/v1/permissions`: ACLs as sentences, the ACLs of a grant, and the reason for a decision.
//! The rules are those of `dmq allow` and `dmq acl`. These routes change nothing.

use std::{
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

use access::{
    AclBinding, AclPrincipal, Operation, Permission, ResourceType,
    binding::{CLUSTER_NAME, WILDCARD},
    grant::{Activity, Grant, Scope, parse_principal},
};
use axum::{Json, extract::State};
use common::PrincipalName;
use http_api::{
    ErrorCode,
    acls::{AccessAnswer, AccessQuestion, AclList, AlterAclsRequest},
    routes,
    users::UserInfo,
};
use http_server::{ProblemResponse, QueryParams};
use itertools::Itertools as _;
use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

use crate::{Console, forward::read_json, login::Caller};

/// The maximum number of ACLs in a response.
const ROWS_MAX: usize = 200;

/// The default address of a client, as in `dmq acl why`.
const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

/// Query parameters of `GET /api/v1/permissions`.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct ListQuery {
    /// Returns only the ACLs that apply to this user, including those of its roles.
    user: Option<String>,
    /// Returns only the ACLs whose sentence contains all of these words.
    #[serde(default, with = "crate::search_text")]
    filter: String,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PermissionList {
    /// `off`, `report` or `enforce`.
    authorization: String,
    super_users: Vec<PrincipalName>,
    /// The number of matching ACLs. `rows` has the first ones.
    total: usize,
    rows: Vec<PermissionRow>,
}

#[derive(Debug, Serialize)]
struct PermissionRow {
    acl: AclBinding,
    sentence: String,
    /// Missing if `dmq` cannot name the ACL.
    #[serde(rename = "removeCommand", skip_serializing_if = "Option::is_none")]
    remove_command: Option<String>,
}

/// Query parameters of `GET /api/v1/permissions/plan`: an activity, or else a single operation.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct PlanQuery {
    user: String,
    #[param(inline)]
    permission: Permission,
    #[param(inline)]
    activity: Option<Activity>,
    /// Separated by spaces or commas.
    #[serde(default)]
    topics: String,
    group: Option<String>,
    #[param(inline)]
    operation: Option<Operation>,
    #[param(inline)]
    resource_type: Option<ResourceType>,
    name: Option<String>,
    host: Option<String>,
    #[serde(default)]
    remove: bool,
}

/// A change of ACLs.
#[derive(Debug, Serialize)]
pub(crate) struct Plan {
    /// The body for `POST /api/v1/metadata/acls`.
    request: AlterAclsRequest,
    sentences: Vec<String>,
    command: String,
}

/// Query parameters of `GET /api/v1/permissions/why`.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct WhyQuery {
    user: String,
    #[param(inline)]
    operation: Operation,
    #[param(inline)]
    resource_type: ResourceType,
    name: Option<String>,
    #[param(value_type = Option<String>)]
    host: Option<IpAddr>,
}

/// `GET /api/v1/permissions`
pub(crate) async fn list(
    State(console): State<Arc<Console>>,
    QueryParams(query): QueryParams<ListQuery>,
    Caller { login, .. }: Caller,
) -> Result<Json<PermissionList>, ProblemResponse> {
    let (AclList { mut acls, authorization, super_users, .. }, _memory) =
        read_json(&console, &login, routes::LIST_ACLS.path).await?;
    if let Some(user) = &query.user {
        let user = PrincipalName::of_user(user).map_err(invalid)?;
        let (users, _) = read_json::<Vec<UserInfo>>(&console, &login, routes::LIST_USERS.path).await?;
        let roles = users.into_iter().find(|it| it.name == user).map(|it| it.roles).unwrap_or_default();
        acls.retain(|acl| match &acl.principal {
            AclPrincipal::Everyone => true,
            AclPrincipal::User(name) => *name == user,
            AclPrincipal::Role(role) => roles.contains(role),
            AclPrincipal::DeniedOn(_) => false,
        });
    }
    let filter = query.filter.to_lowercase();
    let words: Vec<&str> = filter.split_whitespace().unique().collect();
    if !words.is_empty() {
        acls.retain(|acl| {
            let text = format!("{} {}", acl.principal, acl.sentence()).to_lowercase();
            words.iter().all(|word| text.contains(*word))
        });
    }
    let total = acls.len();
    let rows = acls.into_iter().take(ROWS_MAX).map(|acl| PermissionRow {
        sentence: acl.sentence(),
        remove_command: Grant::of(&acl).map(|grant| grant.command(true)),
        acl,
    });
    Ok(Json(PermissionList { authorization, super_users, total, rows: rows.collect() }))
}

/// `GET /api/v1/permissions/plan`
pub(crate) async fn plan(QueryParams(query): QueryParams<PlanQuery>) -> Result<Json<Plan>, ProblemResponse> {
    let scope = match (query.activity, query.operation, query.resource_type) {
        (Some(activity), None, None) => {
            let topics = query.topics.split([' ', ',']).filter(|topic| !topic.is_empty());
            Scope::Activity { activity, topics: topics.map(str::to_owned).collect(), group: query.group }
        }
        (None, Some(operation), Some(resource_type)) => {
            Scope::Operation { operation, resource_type, name: resource_name(resource_type, query.name)? }
        }
        _ => return Err(invalid("specify either `activity`, or `operation` and `resourceType`")),
    };
    let host = query.host.unwrap_or_else(|| WILDCARD.to_owned());
    let grant = Grant { user: query.user, permission: query.permission, scope, host };
    let acls = grant.acls().map_err(invalid)?;
    Ok(Json(Plan {
        request: AlterAclsRequest::of(&acls, query.remove),
        sentences: acls.iter().map(AclBinding::sentence).collect(),
        command: grant.command(query.remove),
    }))
}

/// `GET /api/v1/permissions/why`
pub(crate) async fn why(
    State(console): State<Arc<Console>>,
    QueryParams(query): QueryParams<WhyQuery>,
    Caller { login, .. }: Caller,
) -> Result<Json<AccessAnswer>, ProblemResponse> {
    let WhyQuery { user, operation, resource_type, name, host } = query;
    let AclPrincipal::User(user) = parse_principal(&user).map_err(invalid)? else {
        return Err(invalid("name one user, not a role"));
    };
    let name = resource_name(resource_type, name)?;
    let host = host.unwrap_or(LOCALHOST);
    let (acls, _memory) = read_json::<AclList>(&console, &login, routes::LIST_ACLS.path).await?;
    let (users, _) = read_json::<Vec<UserInfo>>(&console, &login, routes::LIST_USERS.path).await?;
    Ok(Json(acls.answer(&users, &AccessQuestion { user, operation, resource_type, name, host })))
}

fn resource_name(resource_type: ResourceType, name: Option<String>) -> Result<String, ProblemResponse> {
    let of_cluster = (resource_type == ResourceType::Cluster).then(|| CLUSTER_NAME.to_owned());
    of_cluster.or(name).ok_or_else(|| invalid("specify the `name` of the resource"))
}

fn invalid(reason: impl std::fmt::Display) -> ProblemResponse {
    ProblemResponse::because(ErrorCode::InvalidParameter, reason.to_string())
}
