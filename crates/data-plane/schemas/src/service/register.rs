//! Registers and looks up schemas.

use std::sync::Arc;

use common::{pool::Owner, schemas::SchemaFormat};
use http_api::schemas::TextForm;
use registry::{
    Basis, CheckedSchema, References, Registration, Registry, RegistryCode, RegistryError, SchemaDraft,
    SchemaRequest, SchemaVersion, StoredSchema, Subject,
};
use runtime::{budget::Turn, connections::current_client};
use schema_formats::Schema;

use super::{
    SchemaService,
    compatibility::compare,
    parsing::{parse_draft, parse_printed},
};
use crate::work_memory::draft_bytes_max;

/// How often a registration starts again because a deletion or a setting has overtaken it.
const ATTEMPTS_MAX: usize = 3;

/// A larger parsed schema keeps its turn of `large_drafts`, in bytes.
const SMALL_DRAFT_BYTES: usize = 512 << 10;

/// The result of a registration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Registered {
    pub version: SchemaVersion,
    /// False if the subject already had the schema.
    pub is_new: bool,
}

/// The schema of a request.
pub(super) struct ParsedRequest {
    pub(super) subject: Subject,
    pub(super) draft: SchemaDraft,
    /// An invalid schema can still be the text of an imported version.
    pub(super) schema: Result<Schema, RegistryError>,
    /// Whether to normalize in a second lookup, if one can find another version.
    second_lookup: Option<bool>,
    _turn: Turn,
    _large_turn: Option<Turn>,
}

impl ParsedRequest {
    fn schema(&self) -> Result<&Schema, RegistryError> {
        self.schema.as_ref().map_err(RegistryError::clone)
    }

    /// Returns the schema to store if it is valid and compatible. It blocks.
    fn check(&self, basis: &Basis) -> Result<Arc<StoredSchema>, RegistryError> {
        let schema = self.schema()?;
        if basis.is_import {
            return Ok(Arc::new(self.draft.to_imported()));
        }
        schema.check_new().map_err(RegistryError::invalid_schema)?;
        self.draft.check_attachments()?;
        let mut draft = self.draft.clone();
        // Printing can drop options and round defaults. A version means what its stored text does.
        let printed =
            (draft.format == SchemaFormat::Protobuf).then(|| parse_printed(&mut draft)).transpose()?;
        let report = compare(printed.as_ref().unwrap_or(schema), basis);
        if !report.is_compatible() {
            return Err(RegistryError::incompatible(&self.subject, report));
        }
        Ok(Arc::new(draft.to_stored(basis.attachments.clone())))
    }
}

impl SchemaService {
    /// Returns the live version that has the schema, or adds one if `may_write` is set.
    pub async fn register(
        &self,
        subject: &Subject,
        request: SchemaRequest,
        may_write: bool,
        form: TextForm,
    ) -> Result<Registered, RegistryError> {
        let request = Arc::new(request);
        for _ in 0..ATTEMPTS_MAX {
            let parsed = self.parse_request(subject, Arc::clone(&request), None).await?;
            let (version, is_new) = match self.try_register(parsed, may_write).await? {
                Registration::Existing(version) => (version, false),
                Registration::Added(version) => (version, true),
                Registration::Outdated => continue,
            };
            return Ok(Registered { version: self.respond(subject, version, form).await?, is_new });
        }
        Err(RegistryError::unavailable(format!("Subject '{subject}' changed during each check. Try again.")))
    }

    async fn try_register(
        &self,
        request: Arc<ParsedRequest>,
        may_write: bool,
    ) -> Result<Registration, RegistryError> {
        // Producers register at each start, so this must work in any mode and without a lock.
        let it = Arc::clone(&request);
        if let Some(version) =
            self.store.read(move |registry| Ok(registry.existing(&it.subject, &it.draft))).await?
        {
            return Ok(Registration::Existing(version));
        }
        if !may_write {
            let subject = &request.subject;
            let message = format!(
                "Subject '{subject}' does not have this schema, and adding it needs Write on the subject"
            );
            return Err(RegistryError::new(RegistryCode::DENIED, message));
        }
        request.schema()?;
        let _writer = self.writers.acquire(request.subject.clone(), 1).await;
        // Without a basis, the write finds the version of an earlier writer, or returns the error.
        let it = Arc::clone(&request);
        let basis = self.store.peek(move |registry| {
            let is_new = registry.existing(&it.subject, &it.draft).is_none();
            is_new.then(|| registry.basis(&it.subject, &it.draft).ok()).flatten()
        });
        let it = Arc::clone(&request);
        let checked = match basis.await? {
            Some(basis) => {
                Some(self.compute(move || CheckedSchema { schema: it.check(&basis), basis }).await)
            }
            None => None,
        };
        let user = match current_client().0 {
            Owner::User(name) => Some(name.to_string().into()),
            _ => None,
        };
        let it = Arc::clone(&request);
        self.store
            .write(move |registry, time| registry.register(&it.subject, &it.draft, checked, time, user))
            .await
    }

    /// Returns the version that has the schema.
    pub async fn look_up(
        &self,
        subject: &Subject,
        request: SchemaRequest,
        deleted: bool,
        form: TextForm,
    ) -> Result<SchemaVersion, RegistryError> {
        let request = Arc::new(request);
        let mut normalize = None;
        loop {
            let it = self.parse_request(subject, Arc::clone(&request), normalize).await?;
            normalize = it.second_lookup.filter(|_| normalize.is_none());
            let found = self.store.read(move |registry| {
                registry.look_up(&it.subject, &it.draft, deleted).map_err(|missing| match it.schema() {
                    Err(invalid) if missing.code == RegistryCode::SCHEMA_NOT_FOUND => invalid,
                    _ => missing,
                })
            });
            match found.await {
                Err(error) if error.code == RegistryCode::SCHEMA_NOT_FOUND && normalize.is_some() => {}
                found => return self.respond(subject, found?, form).await,
            }
        }
    }

    /// Resolves the references of a request, and parses its schema. `chosen` replaces the decision
    /// whether to normalize it.
    pub(super) async fn parse_request(
        &self,
        subject: &Subject,
        request: Arc<SchemaRequest>,
        chosen: Option<bool>,
    ) -> Result<Arc<ParsedRequest>, RegistryError> {
        let turn = self.drafts.take(&current_client().0).await;
        let (it, name) = (Arc::clone(&request), subject.clone());
        let prepare = move |registry: &Registry| {
            let normalize = chosen.unwrap_or_else(|| it.normalize || registry.normalizes(&name));
            let mut references = it.references.clone();
            if normalize {
                references
                    .sort_by(|one, other| (&one.subject, one.version).cmp(&(&other.subject, other.version)));
                references.dedup();
            }
            Ok((registry.resolve(name.context(), &references)?, normalize))
        };
        let (references, normalize) = match request.references.is_empty() {
            // A visit to the state would add a tenth to the time of a lookup.
            true if request.normalize || self.usage().normalizing_scopes == 0 => {
                (References::default(), chosen.unwrap_or(request.normalize))
            }
            true => self.store.peek(prepare).await??,
            false => self.store.read(prepare).await?,
        };
        let subject = subject.clone();
        let large_turn = self.large_drafts.take(&current_client().0).await;
        self.compute(move || {
            let received = SchemaDraft::new(subject.context(), &request, references)?;
            let mut draft = received.clone();
            let mut schema = parse_draft(&mut draft, normalize, draft_bytes_max());
            // Only Protobuf has indexes, so the other formats can match a version of either form.
            let mut second_lookup = (normalize && draft.format != SchemaFormat::Protobuf).then_some(false);
            let needs_indexes = |schema: &Schema| schema.needs_declared_indexes(request.normalize);
            if normalize && chosen.is_none() && schema.as_ref().is_ok_and(needs_indexes) {
                // Confluent normalizes anyway, and consumers then read other nested messages. A
                // lookup must still find that version, which is right for top-level messages.
                drop(schema);
                (draft, second_lookup) = (received, Some(true));
                schema = parse_draft(&mut draft, false, draft_bytes_max());
            }
            let is_large = schema.as_ref().is_ok_and(|it| it.memory_bytes() > SMALL_DRAFT_BYTES);
            let large_turn = is_large.then_some(large_turn);
            Ok(Arc::new(ParsedRequest {
                subject,
                draft,
                schema,
                second_lookup,
                _turn: turn,
                _large_turn: large_turn,
            }))
        })
        .await
    }
}
