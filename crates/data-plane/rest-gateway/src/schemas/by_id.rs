//! The requests that name a schema by its id or GUID.

use std::collections::BTreeSet;

use access::Operation::Read;
use auth::Permissions;
use axum::{body::Body, response::Response};
use common::CollectTree;
use http_api::{routes::registry as rows, schemas::TextForm};
use registry::{
    ContextId, RegisteredSchema, RegistryError, SchemaDetails, Scope, Subject, SubjectVersion,
    VersionOfSchema,
};
use schemas::CachedSchema;
use serde::Serialize;
use settings::services_json::AuthorizationMode;

use super::{
    reply::{Reply, json},
    request::RegistryRequest,
};

/// The response of a read by id or GUID.
#[derive(Serialize)]
struct SchemaResponse<'a> {
    #[serde(flatten)]
    version: Option<NamedVersion<'a>>,
    #[serde(flatten)]
    schema: RegisteredSchema,
    #[serde(skip_serializing_if = "Option::is_none")]
    subjects: Option<BTreeSet<&'a Subject>>,
}

/// The version that has the schema in the subject of the request.
#[derive(Serialize)]
struct NamedVersion<'a> {
    subject: &'a Subject,
    version: i32,
    #[serde(skip_serializing_if = "Option::is_none")]
    ts: Option<u64>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    deleted: bool,
}

/// Returns a schema from the cache of this broker. Each deserializer sends this request.
pub(super) async fn schema(request: &RegistryRequest) -> Reply {
    let RegistryRequest { context, permissions, query, .. } = request;
    let cache = &context.schema_cache;
    let key = request.key()?;
    let hint = request.hint();
    let checks_references = query.format == TextForm::Resolved && !permissions.is_unlimited();
    let mut cached = cache.get(key, &hint).await?;
    let needs_owner = query.fetch_max_id
        || query.include_subjects
        || (checks_references && !cached.details.referenced.is_empty());
    if needs_owner || !holds_on_cached(permissions, &cached, &hint) {
        // The cache can lack the subject that allows the read.
        if needs_owner || context.authorizer.mode() == AuthorizationMode::Enforce {
            cached = Box::pin(cache.fetch(key, &hint)).await?;
        }
        permissions.require_schema(&cached.details)?;
    }
    let details = &cached.details;
    if checks_references {
        permissions.require_references(details)?;
    }
    let mut schema = details.schema.clone();
    if query.format != TextForm::Stored {
        schema.schema = Box::pin(cache.text(&cached, query.format)).await?.to_string();
    }
    if request.is(&rows::GET_TEXT_BY_ID) {
        return Ok(Response::new(Body::from(schema.schema)));
    }
    schema.max_id = query.fetch_max_id.then_some(details.max_id);
    let version = request.is(&rows::GET_BY_ID).then(|| named_version(permissions, &cached, &hint)).flatten();
    let subjects = query.include_subjects.then(|| {
        let live = details.versions.iter().filter(|it| !it.deleted).map(|it| &it.subject);
        live.filter(|subject| permissions.sees_subject(subject)).collect_tree()
    });
    Ok(json(&SchemaResponse { version, schema, subjects }))
}

/// Returns the newest version in the subject of the hint, and prefers a live one.
fn named_version<'a>(
    permissions: &Permissions,
    cached: &'a CachedSchema,
    hint: &Scope,
) -> Option<NamedVersion<'a>> {
    let Scope::Subject(subject) = hint else { return None };
    let versions = cached.versions_named(subject.name()).map(|(_, version)| version);
    let VersionOfSchema { subject, version, ts, deleted, .. } =
        versions.max_by_key(|it| (!it.deleted, it.version))?;
    permissions.sees_subject(subject).then_some(NamedVersion {
        subject,
        version: *version,
        ts: *ts,
        deleted: *deleted,
    })
}

/// Whether the ACLs allow the read. Checks the subject of the hint first, because thousands of
/// subjects can share a schema.
fn holds_on_cached(permissions: &Permissions, cached: &CachedSchema, hint: &Scope) -> bool {
    let holds_named =
        |name| cached.versions_named(name).any(|(_, it)| permissions.holds_on_subject(Read, &it.subject));
    matches!(hint, Scope::Subject(subject) if holds_named(subject.name()))
        || permissions.holds_on_schema(&cached.details)
}

/// Returns the subjects, the versions or the ids that have a schema.
pub(super) async fn uses(request: &RegistryRequest) -> Reply {
    let query = &request.query;
    let mut versions = find(request).await?.versions;
    versions.retain(|version| {
        // An id stays valid after a soft deletion.
        (query.deleted || !version.deleted || request.is(&rows::LIST_IDS_OF_GUID))
            && request.permissions.sees_subject(&version.subject)
    });
    let versions = versions.into_iter();
    Ok(if request.is(&rows::LIST_SUBJECTS_OF_ID) {
        json(&query.page(versions.map(|it| it.subject).collect_tree::<BTreeSet<_>>()))
    } else if request.is(&rows::LIST_VERSIONS_OF_ID) {
        json(&query.page(versions.map(|it| SubjectVersion { subject: it.subject, version: it.version })))
    } else {
        let ids = versions.map(|it| ContextId { context: it.subject.context().clone(), id: it.id });
        json(&query.page(ids.collect_tree::<BTreeSet<_>>()))
    })
}

/// Returns all that is needed to decode records. The caches of other brokers request it.
pub(super) async fn details(request: &RegistryRequest) -> Reply {
    let permissions = &request.permissions;
    let mut details = find(request).await?;
    permissions.require_references(&details)?;
    details.versions.retain(|version| permissions.sees_subject(&version.subject));
    details.referenced_by.retain(|subject| permissions.sees_subject(subject));
    Ok(json(&details))
}

async fn find(request: &RegistryRequest) -> Result<SchemaDetails, RegistryError> {
    let details = request.service().schema(request.key()?, &request.hint()).await?;
    request.permissions.require_schema(&details)?;
    Ok(details)
}
