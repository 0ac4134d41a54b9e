//! Registrations, deletions, settings and imports. They run on the owner.

use access::Operation::{AlterConfigs, Delete, DescribeConfigs, Write};
use axum::{
    http::{Method, StatusCode},
    response::{IntoResponse as _, Response},
};
use common::schemas::{RegistryMode, SchemaFormat};
use http_api::{headers, schemas::TextForm};
use registry::{
    ConfigChange, ContextName, InputPlace, ModeSetting, RegistryCode, RegistryError, RegistryMirror,
    SchemaRequest, Scope, Subject, VersionSelector,
};
use schemas::Registered;

use super::{
    body,
    permissions::FINDINGS_HIDDEN,
    reads::shown,
    reply::{Reply, json},
    request::RegistryRequest,
};

/// Adds a version. Read is enough for a schema that the subject already has.
pub(super) async fn register(request: &RegistryRequest, body: &[u8]) -> Reply {
    let service = request.service();
    let permissions = &request.permissions;
    let form = request.query.format;
    let subject = request.subject()?;
    let is_reader =
        !permissions.holds_on_subject(Write, &subject) && request.holds_version(&subject, None).await?;
    if !is_reader {
        permissions.require_subject(Write, &subject)?;
    }
    let mut schema = body::parse_schema(request, body).await?;
    if schema.schema.trim().is_empty() && schema.references.is_empty() && schema.id.is_none() {
        copy_latest_schema(request, &subject, &mut schema).await?;
    }
    request.require_references(&subject, &mut schema.references).await?;
    if is_reader {
        match service.register(&subject, schema.clone(), false, form).await {
            Ok(existing) => {
                let version = VersionSelector::Number(existing.version.version);
                if request.holds_version(&subject, Some(version)).await? {
                    return Ok(registered(request, existing));
                }
            }
            Err(error) if error.code == RegistryCode::DENIED => {}
            Err(error) => return Err(error),
        }
        // This passes in `report` mode.
        permissions.require_subject(Write, &subject)?;
    }
    let sends_metadata = schema.metadata.is_some();
    let sends_rules = schema.rule_set.is_some();
    let error = match service.register(&subject, schema, true, form).await {
        Ok(mut result) => {
            // The version can have another author, and inherits what the request omits.
            if !permissions.sees_subject(&subject) {
                result.version.user = None;
                result.version.schema.metadata.take_if(|_| !sends_metadata);
                result.version.schema.rule_set.take_if(|_| !sends_rules);
            }
            return Ok(registered(request, result));
        }
        Err(error) => error,
    };
    if let Some(report) = &error.report
        && !request.sees_findings(&subject, report).await?
    {
        let message = format!(
            "Schema being registered is incompatible with an earlier schema for subject \"{subject}\". \
             {FINDINGS_HIDDEN}"
        );
        return Err(RegistryError::new(error.code, message));
    }
    Err(error)
}

/// Completes a request that only changes the metadata or the rules. The response has the text, so
/// this needs Read.
async fn copy_latest_schema(
    request: &RegistryRequest,
    subject: &Subject,
    schema: &mut SchemaRequest,
) -> Result<(), RegistryError> {
    let latest = request.service().version(subject, VersionSelector::Latest, false, TextForm::Stored).await;
    let latest = request.authorize_found(subject, latest).await.map_err(|error| {
        if !error.is_not_found() {
            return error;
        }
        RegistryError::invalid_schema(format_args!(
            "subject '{subject}' has no version yet; send the schema as a JSON string in the field `schema`"
        ))
    })?;
    if ![SchemaFormat::default(), latest.schema.schema_type].contains(&schema.schema_type)
        || !schema.references.is_empty()
    {
        return Err(RegistryError::invalid_schema(
            "another `schemaType` and `references` need the field `schema`",
        ));
    }
    schema.schema = latest.schema.schema;
    schema.schema_type = latest.schema.schema_type;
    schema.references = latest.schema.references;
    Ok(())
}

fn registered(request: &RegistryRequest, Registered { version, is_new }: Registered) -> Response {
    let number = version.version;
    let mut response = json(&shown(request, version));
    if is_new {
        response.headers_mut().insert(headers::ADDED_VERSION, number.into());
    }
    response
}

/// Deletes a subject or a version.
pub(super) async fn delete(request: &RegistryRequest) -> Reply {
    let service = request.service();
    let permanent = request.query.permanent;
    let subject = request.subject()?;
    let version = request.version()?;
    request.permissions.require_subject(Delete, &subject)?;
    // This read waits for an owner, because the deletion itself must not be retried.
    let referrers = service.referring_subjects(&subject, version).await?;
    let deleted = match version {
        Some(version) => service.delete_version(&subject, version, permanent).await.map(|it| json(&it)),
        None => service.delete_subject(&subject, permanent).await.map(|it| json(&it)),
    };
    deleted.map_err(|error| match error.code {
        RegistryCode::UNAVAILABLE => RegistryError::outcome_unknown(error),
        RegistryCode::STILL_REFERENCED
            if !referrers.iter().all(|it| request.permissions.sees_subject(it)) =>
        {
            RegistryError::still_referenced("some are in subjects that you may not read")
        }
        _ => error,
    })
}

pub(super) async fn delete_context(request: &RegistryRequest) -> Reply {
    let context: ContextName = request.parameter("context").unwrap_or_default().parse()?;
    request.service().delete_context(&context).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Returns the scope of a setting or a mode, if the user may read or change it.
fn authorized_scope(request: &RegistryRequest) -> Result<Scope, RegistryError> {
    let scope = request.scope()?;
    let operation = if request.parts.method.is_safe() { DescribeConfigs } else { AlterConfigs };
    request.permissions.require_scope(operation, &scope)?;
    Ok(scope)
}

/// Whether a read returns the value of a larger scope. A path without a name always has a value.
fn inherits(request: &RegistryRequest) -> bool {
    request.query.default_to_global || request.parameter("subject").is_none()
}

pub(super) async fn config(request: &RegistryRequest, body: &[u8]) -> Reply {
    let service = request.service();
    let scope = authorized_scope(request)?;
    Ok(match request.parts.method {
        Method::PUT => {
            let change = ConfigChange::from_json(body)?;
            service.set_config(&scope, change.clone()).await?;
            json(&change.update)
        }
        Method::DELETE => json(&service.delete_config(&scope).await?),
        _ => {
            let mut config = service.config(&scope, inherits(request)).await?;
            // Clients fail on a response without a level.
            if config.compatibility_level.is_none() && !request.query.details {
                config.compatibility_level = service.config(&scope, true).await?.compatibility_level;
            }
            json(&config)
        }
    })
}

pub(super) async fn mode(request: &RegistryRequest, body: &[u8]) -> Reply {
    let service = request.service();
    let scope = authorized_scope(request)?;
    let mode = match request.parts.method {
        Method::PUT => {
            let ModeSetting { mode } = ModeSetting::from_json(body)?;
            // An import chooses ids, which all subjects of a context share.
            if mode == RegistryMode::Import {
                request.permissions.require_scope(AlterConfigs, &Scope::Global)?;
            }
            service.set_mode(&scope, mode, request.query.force).await?;
            mode
        }
        Method::DELETE => service.delete_mode(&scope, request.query.recursive).await?,
        _ => service.mode(&scope, inherits(request)).await?,
    };
    Ok(json(&ModeSetting { mode }))
}

pub(super) async fn import(request: &RegistryRequest, body: &[u8]) -> Reply {
    let import = body::parse(request, InputPlace::Import, body).await?;
    Ok(json(&request.service().import(import).await?))
}

pub(super) async fn mirror(request: &RegistryRequest, body: &[u8]) -> Reply {
    let service = request.service();
    if request.parts.method != Method::PUT {
        return Ok(json(&RegistryMirror { mirror: service.mirror().await? }));
    }
    let state: RegistryMirror = body::parse(request, InputPlace::Mirror, body).await?;
    service.set_mirror(state.mirror.clone()).await?;
    Ok(json(&state))
}
