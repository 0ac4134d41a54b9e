//! Users, ACLs and quotas.

use access::{
    AclFilter,
    Operation::{AlterConfigs, Describe, DescribeConfigs},
    scram::ScramMechanism,
};

use crate::{
    acls::{AclList, AlterAclsRequest, AlterAclsResponse},
    query::{ReadQuery, WriteQuery},
    quotas::{AlterQuotasRequest, QuotaList},
    rights::Right,
    route::{Audit, Cost, Param, READ_PROBLEMS, Response, Route, Server, Shape, WRITE_PROBLEMS},
    route_table,
    users::{
        CreateTokenRequest, CreateTokenResponse, CredentialDeleted, RolesChanged, SetCredentialRequest,
        SetPasswordRequest, SetPasswordResponse, UserInfo,
    },
};

const USER: Param = Param::Path("user", Shape::Text, "The name without `User:`");

route_table! {
Server::MetadataNode;

/// List ACLs
///
/// Without parameters, returns all ACLs. With `patternType=MATCH`, returns all that apply to
/// `resourceName`, including prefixes and `*`.
pub static LIST_ACLS: Route =
    Route::get("/api/v1/metadata/acls", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .operation("access", "listAcls")
        .params(&[Param::of::<AclFilter>()])
        .responses(&[Response::json::<AclList>(200)])
        .fails_with(&[READ_PROBLEMS]);

/// Add and remove ACLs
///
/// The change takes effect atomically. An ACL that is removed and added in the same request exists
/// afterwards.
pub static ALTER_ACLS: Route =
    Route::post("/api/v1/metadata/acls", Right::Access, Cost::COMMAND, Audit::History)
        .operation("access", "alterAcls")
        .params(&[Param::of::<WriteQuery>()])
        .json::<AlterAclsRequest>()
        .responses(&[Response::json::<AlterAclsResponse>(200)])
        .fails_with(&[WRITE_PROBLEMS]);

/// List users with passwords, API tokens or roles
pub static LIST_USERS: Route =
    Route::get("/api/v1/metadata/users", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .operation("access", "listUsers")
        .params(&[Param::of::<ReadQuery>()])
        .responses(&[Response::list::<UserInfo>(200)])
        .fails_with(&[READ_PROBLEMS]);

/// Get a user
pub static GET_USER: Route =
    Route::get("/api/v1/metadata/users/{user}", Right::Cluster(Describe), Cost::LISTING, Audit::Read)
        .operation("access", "getUser")
        .params(&[Param::of::<ReadQuery>(), USER])
        .responses(&[
            Response::json::<UserInfo>(200),
            Response::problem(404, "The user has neither a password nor a token"),
        ])
        .fails_with(&[READ_PROBLEMS]);

/// Delete a user
///
/// Deletes all of the user's passwords, API tokens and roles. The user's ACLs are kept.
pub static DELETE_USER: Route =
    Route::delete("/api/v1/metadata/users/{user}", Right::Access, Cost::BOUNDED, Audit::History)
        .operation("access", "deleteUser")
        .params(&[Param::of::<WriteQuery>(), USER])
        .responses(&[Response::json::<CredentialDeleted>(200)])
        .fails_with(&[WRITE_PROBLEMS]);

/// Set the password of a user
///
/// The user can then log in with SCRAM-SHA-256, SCRAM-SHA-512 and PLAIN. Without `password`, the
/// controller generates a password with 128 random bits and returns it once.
pub static SET_USER_PASSWORD: Route =
    Route::put("/api/v1/metadata/users/{user}/password", Right::Access, Cost::COMMAND, Audit::History)
        .operation("access", "setUserPassword")
        .params(&[Param::of::<WriteQuery>(), USER])
        .json::<SetPasswordRequest>()
        .responses(&[Response::json::<SetPasswordResponse>(200)])
        .fails_with(&[WRITE_PROBLEMS]);

/// Set the password of a user for one mechanism
///
/// The request contains the keys that were derived from the password. Brokers use this operation
/// for Kafka's `AlterUserScramCredentials`.
pub static SET_USER_CREDENTIAL: Route =
    Route::put("/api/v1/metadata/users/{user}/credentials", Right::Access, Cost::COMMAND, Audit::History)
        .operation("access", "setUserCredential")
        .params(&[Param::of::<WriteQuery>(), USER])
        .json::<SetCredentialRequest>()
        .responses(&[Response::json::<SetPasswordResponse>(200)])
        .fails_with(&[WRITE_PROBLEMS]);

/// Delete the password of a user for one mechanism
pub static DELETE_USER_CREDENTIAL: Route = Route::delete(
    "/api/v1/metadata/users/{user}/credentials/{mechanism}",
    Right::Access,
    Cost::BOUNDED,
    Audit::History,
)
.operation("access", "deleteUserCredential")
.params(&[Param::of::<WriteQuery>(), USER, Param::Path("mechanism", Shape::of::<ScramMechanism>(), "")])
.responses(&[Response::json::<CredentialDeleted>(200)])
.fails_with(&[WRITE_PROBLEMS]);

/// Create an API token
///
/// The token serves as a SASL PLAIN password for Kafka clients and as an `Authorization: Bearer`
/// token. It is returned only once.
pub static CREATE_TOKEN: Route =
    Route::post("/api/v1/metadata/users/{user}/tokens", Right::Access, Cost::COMMAND, Audit::History)
        .operation("access", "createToken")
        .params(&[Param::of::<WriteQuery>(), USER])
        .json::<CreateTokenRequest>()
        .responses(&[Response::json::<CreateTokenResponse>(201)])
        .fails_with(&[WRITE_PROBLEMS]);

/// Delete an API token
pub static DELETE_TOKEN: Route = Route::delete(
    "/api/v1/metadata/users/{user}/tokens/{token}",
    Right::Access,
    Cost::BOUNDED,
    Audit::History,
)
.operation("access", "deleteToken")
.params(&[Param::of::<WriteQuery>(), USER, Param::Path("token", Shape::Text, "The name of the token")])
.responses(&[Response::json::<CredentialDeleted>(200)])
.fails_with(&[WRITE_PROBLEMS]);

/// Grant a role to a user
///
/// ACLs for `Role:<role>` then apply to the user. Users who log in with a certificate or an OIDC
/// token can have roles, too.
pub static ADD_ROLE: Route =
    Route::put("/api/v1/metadata/users/{user}/roles/{role}", Right::Access, Cost::BOUNDED, Audit::History)
        .operation("access", "addRole")
        .params(&[
            Param::of::<WriteQuery>(),
            USER,
            Param::Path("role", Shape::Text, "The name without `Role:`"),
        ])
        .responses(&[Response::json::<RolesChanged>(200)])
        .fails_with(&[WRITE_PROBLEMS]);

/// Revoke a role from a user
pub static REMOVE_ROLE: Route =
    Route::delete("/api/v1/metadata/users/{user}/roles/{role}", Right::Access, Cost::BOUNDED, Audit::History)
        .operation("access", "removeRole")
        .params(&[
            Param::of::<WriteQuery>(),
            USER,
            Param::Path("role", Shape::Text, "The name without `Role:`"),
        ])
        .responses(&[Response::json::<RolesChanged>(200)])
        .fails_with(&[WRITE_PROBLEMS]);

/// List quotas
pub static LIST_QUOTAS: Route =
    Route::get("/api/v1/metadata/quotas", Right::Cluster(DescribeConfigs), Cost::LISTING, Audit::Read)
        .operation("access", "listQuotas")
        .params(&[Param::of::<ReadQuery>()])
        .responses(&[Response::json::<QuotaList>(200)])
        .fails_with(&[READ_PROBLEMS]);

/// Change the quotas of a user, a client id or an address
///
/// `null` removes a quota. The name `<default>` applies to every entity without its own quota.
pub static ALTER_QUOTAS: Route =
    Route::patch("/api/v1/metadata/quotas", Right::Cluster(AlterConfigs), Cost::COMMAND, Audit::History)
        .operation("access", "alterQuotas")
        .params(&[Param::of::<WriteQuery>()])
        .json::<AlterQuotasRequest>()
        .responses(&[Response::json::<QuotaList>(200).about("The quotas of this entity")])
        .fails_with(&[WRITE_PROBLEMS]);
}
