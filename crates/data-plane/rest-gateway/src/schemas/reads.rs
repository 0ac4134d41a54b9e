//! The requests that read subjects and versions. They run on the owner.

use std::collections::BTreeSet;

use access::Operation::Read;
use axum::{body::Body, response::Response};
use common::schemas::SchemaKey;
use http_api::{routes::registry as rows, schemas::TextForm};
use registry::{
    CompatibilityResult, ContextName, Deleted, RegistryCode, SchemaVersion, Scope, SubjectPrefix,
    VersionSelector,
};

use super::{
    body,
    permissions::FINDINGS_HIDDEN,
    reply::{Reply, json},
    request::RegistryRequest,
};

/// Returns a version with the fields that the request asks for.
pub(super) fn shown(request: &RegistryRequest, version: SchemaVersion) -> SchemaVersion {
    if request.query.details { version } else { SchemaVersion { user: None, ..version } }
}

/// Returns the version with a number or with certain metadata, or its text.
pub(super) async fn version(request: &RegistryRequest) -> Reply {
    let service = request.service();
    let query = &request.query;
    let subject = request.subject()?;
    let version = request.version()?;
    request.require_version(&subject, None).await?;
    let found = match version {
        Some(version) => service.version(&subject, version, query.deleted, query.format).await,
        None => {
            service
                .version_with_metadata(&subject, query.properties.clone(), query.deleted, query.format)
                .await
        }
    };
    let found = request.authorize_found(&subject, found).await?;
    if query.format == TextForm::Resolved && !request.permissions.is_unlimited() {
        let details = service.schema(SchemaKey::Id(found.id), &Scope::Subject(subject)).await?;
        request.permissions.require_references(&details)?;
    }
    if request.is(&rows::GET_VERSION_TEXT) {
        return Ok(Response::new(Body::from(found.schema.schema)));
    }
    Ok(json(&shown(request, found)))
}

pub(super) async fn look_up(request: &RegistryRequest, body: &[u8]) -> Reply {
    let subject = request.subject()?;
    let query = &request.query;
    request.require_version(&subject, None).await?;
    let mut schema = body::parse_schema(request, body).await?;
    request.require_references(&subject, &mut schema.references).await?;
    let found = request.service().look_up(&subject, schema, query.deleted, query.format).await;
    Ok(json(&shown(request, request.authorize_found(&subject, found).await?)))
}

pub(super) async fn check_compatibility(request: &RegistryRequest, body: &[u8]) -> Reply {
    let subject = request.subject()?;
    let version = request.version()?;
    request.permissions.require_subject(Read, &subject)?;
    let mut schema = body::parse_schema(request, body).await?;
    match request.require_references(&subject, &mut schema.references).await {
        Err(error) if request.query.verbose && error.code == RegistryCode::INVALID_SCHEMA => {
            let messages = vec![error.message];
            return Ok(json(&CompatibilityResult { is_compatible: false, messages, report: None }));
        }
        other => other?,
    }
    let mut result =
        request.service().check_compatibility(&subject, version, schema, request.query.verbose).await?;
    if let Some(report) = &result.report
        && !request.sees_findings(&subject, report).await?
    {
        result.report = None;
        result.messages = Vec::from_iter((!result.is_compatible).then(|| FINDINGS_HIDDEN.to_owned()));
    }
    Ok(json(&result))
}

pub(super) async fn versions(request: &RegistryRequest) -> Reply {
    let subject = request.subject()?;
    let query = &request.query;
    request.permissions.require_subject(Read, &subject)?;
    Ok(json(&query.page(request.service().versions(&subject, query.deleted_entries()).await?)))
}

pub(super) async fn referenced_by(request: &RegistryRequest) -> Reply {
    let service = request.service();
    let permissions = &request.permissions;
    let subject = request.subject()?;
    let version = request.version()?.unwrap_or(VersionSelector::Latest);
    request.require_version(&subject, Some(version)).await?;
    let ids = service.referenced_by(&subject, version, request.query.deleted).await?;
    if permissions.is_unlimited()
        || service
            .referring_subjects(&subject, Some(version))
            .await?
            .iter()
            .all(|it| permissions.sees_subject(it))
    {
        return Ok(json(&request.query.page(ids)));
    }
    let hint = Scope::Context(subject.context().clone());
    let mut visible = Vec::new();
    for id in ids {
        match service.schema(SchemaKey::Id(id), &hint).await {
            Ok(details) => visible.extend(permissions.sees_schema(&details).then_some(id)),
            Err(error) if error.is_not_found() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(json(&request.query.page(visible)))
}

pub(super) async fn subjects(request: &RegistryRequest) -> Reply {
    let query = &request.query;
    let subjects = request.service().subjects(&request.subject_prefix()?, query.deleted_entries()).await?;
    Ok(json(&query.page(subjects.iter().filter(|subject| request.permissions.sees_subject(subject)))))
}

pub(super) async fn schemas(request: &RegistryRequest) -> Reply {
    let prefix = request.subject_prefix()?;
    let permissions = &request.permissions;
    let versions =
        request.service().list_schemas(&prefix, &request.query, |it| permissions.sees_subject(it)).await?;
    Ok(json(&versions.into_iter().map(|version| shown(request, version)).collect::<Vec<_>>()))
}

pub(super) async fn contexts(request: &RegistryRequest) -> Reply {
    let subjects = request.service().subjects(&SubjectPrefix::default(), Deleted::Included).await?;
    let visible = subjects.iter().filter(|subject| request.permissions.sees_subject(subject));
    let mut contexts = BTreeSet::from([ContextName::DEFAULT]);
    contexts.extend(visible.map(|subject| subject.context().clone()));
    if let Some(prefix) = &request.query.context_prefix {
        contexts.retain(|context| context.to_string().starts_with(prefix));
    }
    Ok(json(&request.query.page(contexts)))
}
