//! The routes of the schema registry, with the paths and bodies of Confluent's.
//!
//! Each broker responds to reads by id or GUID from its cache. The owner of the registry authorizes
//! and processes all other requests, because a permission can follow from references.
//! `http_server` removes the prefix `/contexts/.name` and converts the errors of other layers.

mod body;
mod by_id;
mod changes;
mod metrics;
mod owner;
mod permissions;
mod reads;
mod request;

use std::sync::Arc;

use access::Operation;
use axum::{
    Router,
    body::Body,
    extract::{Request, State},
    http::Method,
    response::{IntoResponse as _, Response},
    routing::{MethodFilter, on},
};
use common::{PrincipalName, schemas::SchemaFormat};
use http_api::{
    ErrorCode, Problem, headers,
    schemas::{ConfigUpdate, ModeSetting, RegistryCode, RegistryError, routes},
};
use http_server::{AuditNote, RegistryErrorResponse, refuse};
use serde::Serialize;
use serde_json::json;
use settings::services_json::AuthorizationMode;

pub(crate) use self::metrics::SchemaMetrics;
use self::request::RegistryRequest;
use crate::context::Context;

type Reply = Result<Response, RegistryError>;

/// Adds the registry's routes.
pub(crate) fn add_routes(router: Router<Arc<Context>>) -> Router<Arc<Context>> {
    routes::REGISTRY_RIGHTS.iter().fold(router, |router, (method, path, _)| {
        let method = match *method {
            "POST" => MethodFilter::POST,
            "PUT" => MethodFilter::PUT,
            "DELETE" => MethodFilter::DELETE,
            _ => MethodFilter::GET,
        };
        router.route(path, on(method, handle))
    })
}

async fn handle(State(context): State<Arc<Context>>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let request = match RegistryRequest::new(context, parts).await {
        Ok(request) => request,
        Err(error) => return RegistryErrorResponse(error).into_response(),
    };
    let reply = match request.route() {
        routes::ROOT => Ok(json(&json!({}))),
        routes::ASSOCIATIONS => Ok(json(&json!([]))),
        routes::TYPES => Ok(json(&[SchemaFormat::Json, SchemaFormat::Protobuf, SchemaFormat::Avro])),
        routes::ID | routes::GUID | routes::ID_TEXT => by_id::schema(&request).await,
        _ => Box::pin(send_to_owner(&request, body)).await,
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
async fn send_to_owner(request: &RegistryRequest, body: Body) -> Reply {
    let note = request.parts.extensions.get::<AuditNote>().cloned().unwrap_or_default();
    let is_registration = request.parts.method == Method::POST && request.route() == routes::VERSIONS;
    if is_registration && request.context.authorizer.mode() == AuthorizationMode::Enforce {
        note.omit_if(!request.permissions.holds_on_subject(Operation::Write, &request.subject()?));
    }
    let (body, _memory) = body::read(request, body).await?;
    describe_change(request, &body, &note);
    let (reply, is_repeated) = owner::run(request, &body).await;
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
        && may_have_deleted(&reply, request.permissions.holds_on_subject(Operation::Delete, &subject))
    {
        request.context.schema_cache.forget(&subject);
    }
    reply
}

/// Whether a deletion may have taken effect. Other requests must not clear the cache, which
/// validation needs while the owner changes.
fn may_have_deleted(reply: &Reply, may_delete: bool) -> bool {
    let status = reply.as_ref().map_or_else(|error| error.code.status(), |it| it.status().as_u16());
    status == 200 || (status == RegistryCode::OUTCOME_UNKNOWN.status() && may_delete)
}

/// Adds the facts to an audit entry that the path of the route lacks.
fn describe_change(request: &RegistryRequest, body: &[u8], note: &AuditNote) {
    if let Some(context) = &request.prefix {
        note.add("context", context);
    }
    if request.query.permanent {
        note.add("permanent", true);
    }
    match request.route() {
        routes::CONFIG | routes::SCOPE_CONFIG => {
            if let Ok(update) = ConfigUpdate::from_json(body) {
                note.add("settings", json!(update));
            }
        }
        routes::MODE | routes::SCOPE_MODE => {
            if let Ok(setting) = ModeSetting::from_json(body) {
                note.add("mode", setting.mode);
            }
        }
        _ => {}
    }
}

/// Returns a response without a media type, which `http_server` chooses.
fn json(value: &impl Serialize) -> Response {
    // Serializing the API's own types cannot fail.
    Response::new(Body::from(serde_json::to_vec(value).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use axum::http::StatusCode;

    use super::*;

    #[test]
    fn only_a_possible_deletion_clears_the_cache() {
        let cases = [
            (RegistryCode::DENIED, false),
            (RegistryCode::SUBJECT_NOT_FOUND, false),
            (RegistryCode::UNAVAILABLE, false),
            (RegistryCode::OUTCOME_UNKNOWN, true),
        ];
        for (code, is_possible) in cases {
            let relayed = StatusCode::from_u16(code.status()).unwrap().into_response();
            for reply in [Ok(relayed), Err(RegistryError::new(code, "reason"))] {
                assert_eq!(may_have_deleted(&reply, true), is_possible, "{code:?}");
                assert!(!may_have_deleted(&reply, false), "{code:?}");
            }
        }
        assert!(may_have_deleted(&Ok(json(&[1])), false), "`report` mode needs no permission");
    }
}
