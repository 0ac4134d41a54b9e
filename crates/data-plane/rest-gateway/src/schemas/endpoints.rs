//! The handler of each route, and the part of a request that the receiving broker does.

use std::sync::Arc;

use access::Operation;
use axum::{
    body::Body,
    extract::{Request, State},
    http::Method,
    response::{IntoResponse as _, Response},
};
use common::{PrincipalName, schemas::SchemaFormat};
use http_api::{ErrorCode, Problem, headers, route::Route, routes::registry as rows};
use http_server::{AuditNote, Endpoint, RegistryErrorResponse, endpoint, refuse};
use registry::{ConfigChange, ModeSetting, RegistryCode};
use serde_json::json;
use settings::services_json::AuthorizationMode;

use super::{
    body, by_id, changes,
    owner::{self, OwnerHandler},
    reads,
    reply::{Reply, json},
    request::RegistryRequest,
};
use crate::context::Context;

/// The handler of a route, and the broker that runs it.
#[derive(Clone, Copy)]
enum Handler {
    /// The response never changes.
    Constant(fn(&Context) -> Response),
    /// Each broker responds from its cache.
    Cache,
    Owner(OwnerHandler),
}

/// Returns all routes of the registry.
pub(crate) fn hot_routes() -> Vec<Endpoint<Arc<Context>>> {
    use Handler::{Cache, Constant, Owner};
    let mut endpoints = Vec::new();
    let mut add = |routes: &[&'static Route], handler: Handler| {
        let serve =
            move |State(context): State<Arc<Context>>, request: Request| handle(handler, context, request);
        endpoints.extend(routes.iter().copied().map(|route| endpoint(route, serve)));
    };
    add(&[&rows::ROOT], Constant(|_| json(&json!({}))));
    add(&[&rows::LIST_ASSOCIATIONS], Constant(|_| json(&json!([]))));
    add(
        &[&rows::LIST_TYPES],
        Constant(|_| json(&[SchemaFormat::Json, SchemaFormat::Protobuf, SchemaFormat::Avro])),
    );
    add(&[&rows::GET_CLUSTER_ID], Constant(cluster_id));
    add(&[&rows::GET_SERVER_VERSION], Constant(|_| json(&json!({"version": env!("CARGO_PKG_VERSION")}))));
    add(&[&rows::GET_BY_ID, &rows::GET_BY_GUID, &rows::GET_TEXT_BY_ID], Cache);
    add(&[&rows::REGISTER], Owner(|it, body| Box::pin(changes::register(it, body))));
    add(&[&rows::LOOK_UP], Owner(|it, body| Box::pin(reads::look_up(it, body))));
    add(&[&rows::DELETE_SUBJECT, &rows::DELETE_VERSION], Owner(|it, _| Box::pin(changes::delete(it))));
    add(
        &[&rows::GET_VERSION, &rows::GET_VERSION_TEXT, &rows::FIND_BY_METADATA],
        Owner(|it, _| Box::pin(reads::version(it))),
    );
    add(&[&rows::LIST_VERSIONS], Owner(|it, _| Box::pin(reads::versions(it))));
    add(&[&rows::LIST_REFERRERS], Owner(|it, _| Box::pin(reads::referenced_by(it))));
    add(
        &[&rows::CHECK_COMPATIBILITY, &rows::CHECK_AGAINST_VERSION],
        Owner(|it, body| Box::pin(reads::check_compatibility(it, body))),
    );
    add(&[&rows::LIST_SUBJECTS], Owner(|it, _| Box::pin(reads::subjects(it))));
    add(&[&rows::LIST_SCHEMAS], Owner(|it, _| Box::pin(reads::schemas(it))));
    add(&[&rows::LIST_CONTEXTS], Owner(|it, _| Box::pin(reads::contexts(it))));
    add(
        &[&rows::LIST_SUBJECTS_OF_ID, &rows::LIST_VERSIONS_OF_ID, &rows::LIST_IDS_OF_GUID],
        Owner(|it, _| Box::pin(by_id::uses(it))),
    );
    add(&[&rows::GET_DETAILS_BY_ID, &rows::GET_DETAILS_BY_GUID], Owner(|it, _| Box::pin(by_id::details(it))));
    add(
        &[&rows::GET_CONFIG, &rows::SET_CONFIG, &rows::DELETE_CONFIG],
        Owner(|it, body| Box::pin(changes::config(it, body))),
    );
    add(
        &[&rows::GET_SCOPE_CONFIG, &rows::SET_SCOPE_CONFIG, &rows::DELETE_SCOPE_CONFIG],
        Owner(|it, body| Box::pin(changes::config(it, body))),
    );
    add(
        &[&rows::GET_MODE, &rows::SET_MODE, &rows::DELETE_MODE],
        Owner(|it, body| Box::pin(changes::mode(it, body))),
    );
    add(
        &[&rows::GET_SCOPE_MODE, &rows::SET_SCOPE_MODE, &rows::DELETE_SCOPE_MODE],
        Owner(|it, body| Box::pin(changes::mode(it, body))),
    );
    add(&[&rows::DELETE_CONTEXT], Owner(|it, _| Box::pin(changes::delete_context(it))));
    add(&[&rows::IMPORT], Owner(|it, body| Box::pin(changes::import(it, body))));
    add(&[&rows::GET_MIRROR, &rows::SET_MIRROR], Owner(|it, body| Box::pin(changes::mirror(it, body))));
    endpoints
}

/// The registry is a part of the cluster, so both have the same id.
fn cluster_id(context: &Context) -> Response {
    let id = context.cluster_id.0.as_str();
    json(&json!({"scope": {"path": [], "clusters": {"kafka-cluster": id, "schema-registry-cluster": id}}}))
}

async fn handle(handler: Handler, context: Arc<Context>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let request = match RegistryRequest::new(context, parts).await {
        Ok(request) => request,
        Err(error) => return RegistryErrorResponse(error).into_response(),
    };
    let reply = match handler {
        Handler::Constant(respond) => Ok(respond(&request.context)),
        Handler::Cache => by_id::schema(&request).await,
        Handler::Owner(handler) => Box::pin(send_to_owner(&request, body, handler)).await,
    };
    reply.unwrap_or_else(|error| {
        if error.code == RegistryCode::DENIED
            && request.permissions.user() == Some(&PrincipalName::anonymous())
        {
            let detail = "log in with a user name and password, an API token or a client certificate";
            return refuse(Problem::new(ErrorCode::NotAuthenticated, detail));
        }
        RegistryErrorResponse(error).into_response()
    })
}

/// Does the part of the broker that has received a request: its body, its audit entry, the cache.
async fn send_to_owner(request: &RegistryRequest, body: Body, handler: OwnerHandler) -> Reply {
    let note = request.parts.extensions.get::<AuditNote>().cloned().unwrap_or_default();
    let is_registration = request.is(&rows::REGISTER);
    if is_registration && request.context.authorizer.mode() == AuthorizationMode::Enforce {
        note.omit_if(!request.permissions.holds_on_subject(Operation::Write, &request.subject()?));
    }
    let (body, _memory) = body::read(request, body).await?;
    describe_change(request, &body, &note);
    let (reply, is_repeated) = owner::run(request, &body, handler).await;
    if is_registration && let Ok(response) = &reply {
        match response.headers().get(headers::ADDED_VERSION).and_then(|it| it.to_str().ok()) {
            Some(version) => note.add("version", version),
            // Producers register at each start. After a retry, the first attempt may have added it.
            None => note.omit_if(response.status().is_success() && !is_repeated),
        }
    }
    if request.parts.method == Method::DELETE
        && request.query.permanent
        && let Ok(subject) = request.subject()
    {
        let status = reply.as_ref().map_or_else(|error| error.code.status(), |it| it.status().as_u16());
        let may_delete = request.permissions.holds_on_subject(Operation::Delete, &subject);
        request.context.schema_cache.observe_deletion(&subject, status, may_delete);
    }
    reply
}

/// Adds the facts to an audit entry that the path of the route lacks.
fn describe_change(request: &RegistryRequest, body: &[u8], note: &AuditNote) {
    if let Some(context) = &request.prefix {
        note.add("context", context);
    }
    if request.query.permanent {
        note.add("permanent", true);
    }
    if request.query.recursive {
        note.add("recursive", true);
    }
    if (request.is(&rows::SET_CONFIG) || request.is(&rows::SET_SCOPE_CONFIG))
        && let Ok(ConfigChange { update, removed }) = ConfigChange::from_json(body)
    {
        note.add("settings", json!(update));
        if !removed.is_empty() {
            note.add("removed", json!(removed));
        }
    }
    if (request.is(&rows::SET_MODE) || request.is(&rows::SET_SCOPE_MODE))
        && let Ok(setting) = ModeSetting::from_json(body)
    {
        note.add("mode", setting.mode);
    }
}
