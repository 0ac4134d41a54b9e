//! Reads subjects, versions and schemas.

use std::{collections::BTreeSet, sync::Arc};

use common::{
    SchemaId,
    schemas::{REFERENCED_BYTES_MAX, REFERENCES_MAX, SchemaKey, SchemaReference},
};
use http_api::schemas::{RegistryQuery, TextForm};
use registry::{
    ContextName, Deleted, Registry, RegistryCode, RegistryError, SchemaDetails, SchemaVersion, Scope,
    StoredVersion, Subject, SubjectPrefix, VersionSelector,
};
use runtime::memory::MemoryShare;

use super::{
    SchemaService,
    parsing::{parse, parse_details, printed_form},
};

/// The most text that is copied on an async worker, in bytes.
const INLINE_BYTES_MAX: usize = 256 << 10;

/// The most text in one list of schemas, in bytes.
const LIST_BYTES_MAX: usize = 64 << 20;

impl SchemaService {
    /// Returns a version. A soft-deleted one needs `deleted`.
    pub async fn version(
        &self,
        subject: &Subject,
        version: VersionSelector,
        deleted: bool,
        form: TextForm,
    ) -> Result<SchemaVersion, RegistryError> {
        let name = subject.clone();
        let found = self.store.read(move |registry| registry.version(&name, version, deleted)).await?;
        self.respond(subject, found, form).await
    }

    /// Succeeds for a context without subjects. A context exists only through them.
    pub async fn delete_context(&self, context: &ContextName) -> Result<(), RegistryError> {
        let prefix = SubjectPrefix { context: Some(context.clone()), name: String::new() };
        if self.subjects(&prefix, Deleted::Included).await?.is_empty() {
            return Ok(());
        }
        let message = format!("The context {context} is not empty; delete its subjects permanently");
        Err(RegistryError::new(RegistryCode::CONTEXT_NOT_EMPTY, message))
    }

    /// Returns the newest version whose metadata has all these properties.
    pub async fn version_with_metadata(
        &self,
        subject: &Subject,
        properties: Vec<(String, String)>,
        deleted: bool,
        form: TextForm,
    ) -> Result<SchemaVersion, RegistryError> {
        let name = subject.clone();
        let properties = BTreeSet::from_iter(properties);
        let found = self.store.read(move |it| it.version_with_metadata(&name, &properties, deleted)).await?;
        self.respond(subject, found, form).await
    }

    /// Returns the sorted subjects.
    pub async fn subjects(
        &self,
        prefix: &SubjectPrefix,
        deleted: Deleted,
    ) -> Result<Vec<Subject>, RegistryError> {
        let prefix = prefix.clone();
        self.store.scan(move |registry| registry.subjects(&prefix, deleted)).await
    }

    /// Returns the numbers of the versions of a subject.
    pub async fn versions(&self, subject: &Subject, deleted: Deleted) -> Result<Vec<i32>, RegistryError> {
        let subject = subject.clone();
        self.store.read(move |registry| registry.versions(&subject, deleted)).await
    }

    /// Returns the default context, and those that have versions or settings.
    pub async fn contexts(&self) -> Result<Vec<ContextName>, RegistryError> {
        self.store.scan(Registry::contexts).await
    }

    /// Returns the page of versions that `query` selects from the `readable` subjects.
    pub async fn list_schemas(
        &self,
        prefix: &SubjectPrefix,
        query: &RegistryQuery,
        readable: impl Fn(&Subject) -> bool,
    ) -> Result<Vec<SchemaVersion>, RegistryError> {
        let prefix = prefix.clone();
        let deleted = query.deleted_entries();
        let latest_only = query.latest_only;
        let all = self.store.scan(move |registry| registry.list(&prefix, deleted, latest_only)).await?;
        let page =
            query.page(all.into_iter().filter(|(subject, _)| readable(subject)).flat_map(with_subject));
        let bytes = page.iter().map(|(_, version)| version.schema.content_bytes()).sum();
        let bytes_max = LIST_BYTES_MAX.min(MemoryShare::LargeRequest.bytes());
        if bytes > bytes_max {
            return Err(RegistryError::too_large(format!(
                "The list has {bytes} bytes of schemas; the maximum is {bytes_max}. Read it in pages \
                 with `offset` and `limit`."
            )));
        }
        let respond = move || page.iter().map(|(subject, version)| version.to_response(subject)).collect();
        Ok(self.copy(bytes, respond).await)
    }

    /// Returns a schema with its versions and references. `hint` selects the context.
    pub async fn schema(&self, key: SchemaKey, hint: &Scope) -> Result<SchemaDetails, RegistryError> {
        let hint = hint.clone();
        let found = self.store.read(move |registry| registry.schema(key, &hint)).await?;
        Ok(self.copy(found.text_bytes(), move || found.into_details()).await)
    }

    /// Returns the text of a schema in `form`, or as it is stored if it cannot be parsed. Any
    /// broker can call it.
    pub async fn print(&self, details: &SchemaDetails, form: TextForm) -> Result<String, RegistryError> {
        let Some(form) = printed_form(details.schema.schema_type, form) else {
            return Ok(details.schema.schema.clone());
        };
        let details = details.clone();
        let print = move || match parse_details(&details) {
            Ok(schema) => schema.text(form).into_owned(),
            Err(_) => details.schema.schema,
        };
        Ok(self.compute(print).await)
    }

    /// Returns the ids of the versions that reference a version directly. Soft-deleted ones need
    /// `deleted`.
    pub async fn referenced_by(
        &self,
        subject: &Subject,
        version: VersionSelector,
        deleted: bool,
    ) -> Result<Vec<SchemaId>, RegistryError> {
        let subject = subject.clone();
        self.store.read(move |registry| registry.referenced_by(&subject, version, deleted)).await
    }

    /// Returns the subjects that reference a version, or any version, directly or indirectly.
    pub async fn referring_subjects(
        &self,
        subject: &Subject,
        version: Option<VersionSelector>,
    ) -> Result<Vec<Subject>, RegistryError> {
        let subject = subject.clone();
        self.store.read(move |registry| Ok(registry.referring_subjects(&subject, version))).await
    }

    /// Returns the references of a schema in `context` with a number in place of each -1.
    ///
    /// It calls `authorize` for each version that they reach, directly or not. A denial takes
    /// precedence over an invalid reference, whose error reveals which versions exist.
    pub async fn resolve_references<F: Future<Output = Result<(), RegistryError>>>(
        &self,
        context: &ContextName,
        references: &[SchemaReference],
        authorize: impl Fn(Subject, VersionSelector) -> F,
    ) -> Result<Vec<SchemaReference>, RegistryError> {
        let name = context.clone();
        let direct = references.to_vec();
        let resolved = self.store.read(move |registry| Ok(registry.resolve(&name, &direct)?.direct)).await;
        let mut pending = vec![(context.clone(), resolved.as_deref().unwrap_or(references).to_vec())];
        let mut known = BTreeSet::new();
        let mut bytes = 0;
        while let Some((context, references)) = pending.pop() {
            for reference in references {
                // The resolution reports invalid and missing references.
                let Ok(subject) = Subject::parse_in(&reference.subject, &context) else { continue };
                let version = if reference.version > 0 {
                    VersionSelector::Number(reference.version)
                } else {
                    VersionSelector::Latest
                };
                if !known.insert((subject.clone(), reference.version)) {
                    continue;
                }
                if known.len() > REFERENCES_MAX || bytes > REFERENCED_BYTES_MAX {
                    return Err(RegistryError::too_large(format!(
                        "The schema references more than {REFERENCES_MAX} schemas or {REFERENCED_BYTES_MAX} bytes"
                    )));
                }
                authorize(subject.clone(), version).await?;
                match self.version(&subject, version, reference.version > 0, TextForm::Stored).await {
                    Ok(found) => {
                        bytes += found.schema.schema.len();
                        pending.push((subject.context().clone(), found.schema.references));
                    }
                    Err(error) if error.is_not_found() => {}
                    Err(error) => return Err(error),
                }
            }
        }
        resolved
    }

    /// Returns the subjects that these versions reference, directly or indirectly.
    pub async fn referenced_subjects(
        &self,
        subject: &Subject,
        numbers: Vec<i32>,
    ) -> Result<BTreeSet<Subject>, RegistryError> {
        let subject = subject.clone();
        self.store.read(move |registry| Ok(registry.referenced_subjects(&subject, &numbers))).await
    }

    /// Returns a version with its text in `form`, or as it is stored if it cannot be parsed.
    pub(super) async fn respond(
        &self,
        subject: &Subject,
        version: StoredVersion,
        form: TextForm,
    ) -> Result<SchemaVersion, RegistryError> {
        let name = subject.clone();
        let schema = Arc::clone(&version.schema);
        let mut response = self.copy(schema.content_bytes(), move || version.to_response(&name)).await;
        let Some(form) = printed_form(schema.format, form) else { return Ok(response) };
        let context = subject.context().clone();
        let direct = schema.references.clone();
        // References do not change while their referrer exists.
        let Ok(references) = self.store.peek(move |it| it.resolve(&context, &direct)).await? else {
            return Ok(response);
        };
        let print =
            move || parse(schema.format, &schema.text, &references).map(|it| it.text(form).into_owned());
        if let Ok(text) = self.compute(print).await {
            response.schema.schema = text;
        }
        Ok(response)
    }

    /// Runs work whose time is proportional to `bytes`.
    async fn copy<T: Send + 'static>(&self, bytes: usize, work: impl FnOnce() -> T + Send + 'static) -> T {
        if bytes <= INLINE_BYTES_MAX { work() } else { self.compute(work).await }
    }
}

fn with_subject(
    (subject, versions): (Subject, Vec<StoredVersion>),
) -> impl Iterator<Item = (Arc<Subject>, StoredVersion)> {
    std::iter::repeat(Arc::new(subject)).zip(versions)
}
