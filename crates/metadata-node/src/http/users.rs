//! Users with their passwords, API tokens and roles. Responses never contain stored secrets.

use std::sync::Arc;

use access::{
    ApiToken, RoleName, TokenCredential,
    limits::SCRAM_ITERATIONS_MIN,
    scram::{ScramCredential, ScramMechanism},
    token::{TokenKey, generate_password},
    users::DecoyKey,
};
use axum::{Json, extract::State, http::StatusCode};
use common::PrincipalName;
use http_api::{
    ErrorCode, Problem,
    query::ReadQuery,
    users::{
        CreateTokenRequest, CreateTokenResponse, CredentialDeleted, Password, RolesChanged,
        SetCredentialRequest, SetPasswordRequest, SetPasswordResponse, UserInfo,
    },
};
use http_server::JsonBody;
use metadata_core::{Command, Rejection, command::UserChange};
use runtime::clock;
use sha2::{Digest as _, Sha512};
use uuid::Uuid;

use super::{
    api::Api,
    params::{PathParams, QueryParams},
    problem_response::ApiResult,
    proposer::Proposer,
};

const MS_PER_DAY: u64 = 24 * 60 * 60 * 1_000;

/// Handles `LIST_USERS`.
pub(super) async fn list(
    State(api): State<Arc<Api>>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Json<Vec<UserInfo>>> {
    api.wait_for_consistency(query.consistency).await?;
    let users = |state: &metadata_core::State| {
        state.access().users().iter().map(|(name, user)| UserInfo::new(name, user)).collect()
    };
    Ok(Json(api.consensus.read(users)))
}

/// Handles `GET_USER`.
pub(super) async fn get(
    State(api): State<Arc<Api>>,
    PathParams(user): PathParams<String>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> ApiResult<Json<UserInfo>> {
    api.wait_for_consistency(query.consistency).await?;
    let name = principal_name(&user)?;
    let found =
        api.consensus.read(|state| state.access().users().get(&name).map(|user| UserInfo::new(&name, user)));
    let detail = || format!("user `{name}` has neither a password nor a token");
    found.map(Json).ok_or_else(|| Rejection::UnknownCredential { detail: detail() }.into())
}

/// Handles `SET_USER_PASSWORD`.
pub(super) async fn set_password(
    proposer: Proposer,
    PathParams(user): PathParams<String>,
    JsonBody(request): JsonBody<SetPasswordRequest>,
) -> ApiResult<Json<SetPasswordResponse>> {
    let name = principal_name(&user)?;
    let generated = request.password.is_none().then(|| Password(generate_password(random())));
    let password = request.password.or_else(|| generated.clone()).filter(|it| !it.0.is_empty());
    let Some(Password(password)) = password else {
        let detail = format!("user `{name}`: the password is empty");
        return Err(Rejection::InvalidCredential { detail }.into());
    };
    let derive = move || {
        let credential = |mechanism| {
            let salt: [u8; 16] = random();
            ScramCredential::from_password(mechanism, password.as_bytes(), &salt, SCRAM_ITERATIONS_MIN)
        };
        ScramMechanism::VALUES.map(credential).to_vec()
    };
    // Key derivation takes milliseconds and must not delay other requests.
    let credentials = runtime::blocking::run(derive).await;
    let change = UserChange::SetPassword { credentials, secret: decoy_key() };
    // Each attempt uses different salts, so the idempotency key cannot be used. Setting the
    // password twice is harmless.
    let command = Command::AlterUser { name, change };
    let (_, metadata_version) = proposer.without_idempotency_key().propose(command).await?;
    Ok(Json(SetPasswordResponse { password: generated, metadata_version }))
}

/// Handles `SET_USER_CREDENTIAL`.
pub(super) async fn set_credential(
    proposer: Proposer,
    PathParams(user): PathParams<String>,
    JsonBody(request): JsonBody<SetCredentialRequest>,
) -> ApiResult<Json<SetPasswordResponse>> {
    let change = UserChange::SetPassword { credentials: vec![request.credential], secret: decoy_key() };
    let (_, metadata_version) =
        proposer.propose(Command::AlterUser { name: principal_name(&user)?, change }).await?;
    Ok(Json(SetPasswordResponse { password: None, metadata_version }))
}

/// Handles `DELETE_USER_CREDENTIAL`.
pub(super) async fn delete_credential(
    proposer: Proposer,
    PathParams((user, mechanism)): PathParams<(String, ScramMechanism)>,
) -> ApiResult<Json<CredentialDeleted>> {
    delete(proposer, &user, UserChange::DeletePassword { mechanism }).await
}

/// Handles `DELETE_USER`.
pub(super) async fn remove(
    proposer: Proposer,
    PathParams(user): PathParams<String>,
) -> ApiResult<Json<CredentialDeleted>> {
    delete(proposer, &user, UserChange::Delete).await
}

/// Handles `CREATE_TOKEN`.
pub(super) async fn create_token(
    proposer: Proposer,
    PathParams(user): PathParams<String>,
    JsonBody(request): JsonBody<CreateTokenRequest>,
) -> ApiResult<(StatusCode, Json<CreateTokenResponse>)> {
    let token = ApiToken::new(random());
    let expires_at = clock::unix_ms().saturating_add(u64::from(request.expires_in_days) * MS_PER_DAY);
    let secret = TokenKey { digest: token.digest() };
    let change = UserChange::CreateToken {
        token_name: request.name,
        token: TokenCredential { expires_at_ms: expires_at, secret },
    };
    // Only the response to this attempt contains the token, so a repeated request must not succeed.
    let command = Command::AlterUser { name: principal_name(&user)?, change };
    let (_, metadata_version) = proposer.without_idempotency_key().propose(command).await?;
    let token = Password(token.expose().to_owned());
    Ok((StatusCode::CREATED, Json(CreateTokenResponse { token, expires_at, metadata_version })))
}

/// Handles `DELETE_TOKEN`.
pub(super) async fn delete_token(
    proposer: Proposer,
    PathParams((user, token_name)): PathParams<(String, String)>,
) -> ApiResult<Json<CredentialDeleted>> {
    delete(proposer, &user, UserChange::DeleteToken { token_name }).await
}

/// Handles `ADD_ROLE`.
pub(super) async fn add_role(
    proposer: Proposer,
    PathParams((user, role)): PathParams<(String, String)>,
) -> ApiResult<Json<RolesChanged>> {
    let change = UserChange::AddRole { role: role_name(&role)? };
    change_roles(proposer, &user, change).await
}

/// Handles `REMOVE_ROLE`.
pub(super) async fn remove_role(
    proposer: Proposer,
    PathParams((user, role)): PathParams<(String, String)>,
) -> ApiResult<Json<RolesChanged>> {
    let change = UserChange::RemoveRole { role: role_name(&role)? };
    change_roles(proposer, &user, change).await
}

async fn change_roles(proposer: Proposer, user: &str, change: UserChange) -> ApiResult<Json<RolesChanged>> {
    let command = Command::AlterUser { name: principal_name(user)?, change };
    let (_, metadata_version) = proposer.propose(command).await?;
    Ok(Json(RolesChanged { metadata_version }))
}

async fn delete(proposer: Proposer, user: &str, change: UserChange) -> ApiResult<Json<CredentialDeleted>> {
    let command = Command::AlterUser { name: principal_name(user)?, change };
    let (_, metadata_version) = proposer.propose(command).await?;
    Ok(Json(CredentialDeleted { metadata_version }))
}

/// Parses the user name from a request path into a principal.
fn principal_name(user: &str) -> ApiResult<PrincipalName> {
    PrincipalName::of_user(user).map_err(|error| {
        let problem = Problem::new(ErrorCode::InvalidParameter, format!("path: user: {error}"));
        problem.with("parameter", "user").into()
    })
}

/// Parses the role name from a request path.
fn role_name(role: &str) -> ApiResult<RoleName> {
    RoleName::new(role).map_err(|error| {
        let problem = Problem::new(ErrorCode::InvalidParameter, format!("path: role: {error}"));
        problem.with("parameter", "role").into()
    })
}

fn decoy_key() -> DecoyKey {
    DecoyKey { key: access::SecretBytes::new(&random::<32>()) }
}

/// Returns up to 64 random bytes. A UUID has only 122 random bits, so several are combined.
fn random<const N: usize>() -> [u8; N] {
    const { assert!(N <= 64) };
    let seed = [Uuid::new_v4(), Uuid::new_v4(), Uuid::new_v4(), Uuid::new_v4(), Uuid::new_v4()];
    let hash = seed.iter().fold(Sha512::new(), |hash, part| hash.chain_update(part.as_bytes())).finalize();
    let mut bytes = [0; N];
    bytes.iter_mut().zip(hash).for_each(|(byte, random)| *byte = random);
    bytes
}
