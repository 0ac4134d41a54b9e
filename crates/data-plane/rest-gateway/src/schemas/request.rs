//! The parameters in the path and the query of a request to the registry.

use std::sync::Arc;

use auth::Permissions;
use axum::{
    extract::{FromRequestParts as _, RawPathParams},
    http::request::Parts,
};
use common::{SchemaId, schemas::SchemaKey};
use http_api::{route::Route, routes::registry as rows, schemas::RegistryQuery};
use http_server::{RegistryTarget, parse_query, route_of};
use registry::{ContextName, RegistryCode, RegistryError, Scope, Subject, SubjectPrefix, VersionSelector};
use schemas::SchemaService;

use crate::context::Context;

/// A request without its body.
pub(super) struct RegistryRequest {
    pub(super) context: Arc<Context>,
    pub(super) parts: Parts,
    pub(super) permissions: Permissions,
    pub(super) query: RegistryQuery,
    /// The context in the prefix `/contexts/.name`.
    pub(super) prefix: Option<ContextName>,
    /// Decoded after routing, so a subject can contain `/`.
    parameters: RawPathParams,
}

impl RegistryRequest {
    pub(super) async fn new(context: Arc<Context>, mut parts: Parts) -> Result<Self, RegistryError> {
        let parameters = RawPathParams::from_request_parts(&mut parts, &()).await;
        let parameters =
            parameters.map_err(|_| RegistryError::invalid_subject("the path is not valid UTF-8"))?;
        let permissions = parts.extensions.get::<Permissions>().map(Permissions::for_request);
        let permissions = permissions
            .ok_or_else(|| RegistryError::new(RegistryCode::INTERNAL, "the request has no user"))?;
        // No filter can change an empty list, and serializers need it before their first record.
        let query = if route_of(&parts.extensions) == Some(&rows::LIST_ASSOCIATIONS) {
            RegistryQuery::default()
        } else {
            RegistryQuery::from_pairs(parse_query::<Vec<(String, String)>>(&parts)?)?
        };
        let prefix = parts.extensions.get::<RegistryTarget>().and_then(|target| target.context.as_deref());
        // The colon is the only character of a valid context that clients encode.
        let prefix = prefix.map(|name| name.replace("%3A", ":").replace("%3a", ":").parse()).transpose()?;
        Ok(Self { context, parts, permissions, query, prefix, parameters })
    }

    pub(super) fn service(&self) -> &SchemaService {
        &self.context.schemas
    }

    pub(super) fn is(&self, route: &Route) -> bool {
        route_of(&self.parts.extensions) == Some(route)
    }

    /// Returns the path and the query as the client has sent them.
    pub(super) fn original_path(&self) -> &str {
        let uri = self.parts.extensions.get::<RegistryTarget>().map_or(&self.parts.uri, |it| &it.original);
        uri.path_and_query().map_or("/", |path| path.as_str())
    }

    pub(super) fn parameter(&self, name: &str) -> Option<&str> {
        self.parameters.iter().find_map(|(key, value)| (key == name).then_some(value))
    }

    /// Returns the context of names without a qualifier.
    fn default_context(&self) -> ContextName {
        self.prefix.clone().unwrap_or_default()
    }

    pub(super) fn subject(&self) -> Result<Subject, RegistryError> {
        Subject::parse_in(self.parameter("subject").unwrap_or_default(), &self.default_context())
    }

    pub(super) fn scope(&self) -> Result<Scope, RegistryError> {
        Scope::parse_in(self.parameter("subject").unwrap_or_default(), &self.default_context())
    }

    /// Returns `None` if the route has no version.
    pub(super) fn version(&self) -> Result<Option<VersionSelector>, RegistryError> {
        self.parameter("version").map(str::parse).transpose()
    }

    /// Returns the id or the GUID. No schema has an invalid one.
    pub(super) fn key(&self) -> Result<SchemaKey, RegistryError> {
        let (text, key) = match self.parameter("guid") {
            Some(text) => (text, text.parse().ok().map(SchemaKey::Guid)),
            None => {
                let text = self.parameter("id").unwrap_or_default();
                (text, text.parse().ok().filter(|id| *id > SchemaId(0)).map(SchemaKey::Id))
            }
        };
        key.ok_or_else(|| RegistryError::id_not_found(text))
    }

    /// Returns where to look for an id first. An invalid hint is ignored.
    pub(super) fn hint(&self) -> Scope {
        let context = self.default_context();
        let hint = self.query.subject.as_deref().and_then(|text| Scope::parse_in(text, &context).ok());
        hint.unwrap_or(Scope::Context(context))
    }

    /// Returns the subjects that a list includes.
    pub(super) fn subject_prefix(&self) -> Result<SubjectPrefix, RegistryError> {
        match &self.query.subject_prefix {
            Some(text) => SubjectPrefix::parse_in(text, &self.default_context()),
            None => Ok(SubjectPrefix { context: self.prefix.clone(), name: String::new() }),
        }
    }
}
