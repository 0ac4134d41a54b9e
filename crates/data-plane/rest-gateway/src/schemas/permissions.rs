//! The checks of Read that need the references between subjects. They run on the owner.

use access::Operation::Read;
use common::schemas::{CompatibilityReport, SchemaReference};
use registry::{RegistryError, SchemaVersion, Subject, VersionSelector};

use super::request::RegistryRequest;

/// Replaces the findings for a user who may not read them.
pub(super) const FINDINGS_HIDDEN: &str = "The differences are shown only to users with Read on the subject and on all that its versions reference.";

impl RegistryRequest {
    /// Whether the user may read the findings, which quote the compared versions and their
    /// references.
    pub(super) async fn sees_findings(
        &self,
        subject: &Subject,
        report: &CompatibilityReport,
    ) -> Result<bool, RegistryError> {
        let permissions = &self.permissions;
        if permissions.is_unlimited() || report.versions.is_empty() {
            return Ok(true);
        }
        let numbers = report.versions.iter().map(|it| it.version).collect();
        let referenced = self.service().referenced_subjects(subject, numbers).await?;
        let sees = |it: &Subject| permissions.sees_subject(it) || permissions.holds_on_version(it, [subject]);
        Ok(permissions.sees_subject(subject) && referenced.iter().all(sees))
    }

    /// Whether the ACLs allow reading this version, or with `None` at least one. Records no denial.
    pub(super) async fn holds_version(
        &self,
        subject: &Subject,
        version: Option<VersionSelector>,
    ) -> Result<bool, RegistryError> {
        if self.permissions.holds_on_subject(Read, subject) {
            return Ok(true);
        }
        let referrers = self.service().referring_subjects(subject, version).await?;
        Ok(self.permissions.holds_on_version(subject, &referrers))
    }

    /// Like [`Self::holds_version`], but returns a denial.
    pub(super) async fn require_version(
        &self,
        subject: &Subject,
        version: Option<VersionSelector>,
    ) -> Result<(), RegistryError> {
        if !self.holds_version(subject, version).await? {
            self.permissions.require_subject(Read, subject)?;
        }
        Ok(())
    }

    /// Authorizes the result of a search in `subject`. A user who may read only the referenced
    /// versions cannot tell the others from missing ones.
    pub(super) async fn authorize_found(
        &self,
        subject: &Subject,
        found: Result<SchemaVersion, RegistryError>,
    ) -> Result<SchemaVersion, RegistryError> {
        match &found {
            Ok(found) => self.require_version(subject, Some(VersionSelector::Number(found.version))).await?,
            Err(error) if error.is_not_found() => self.permissions.require_subject(Read, subject)?,
            Err(_) => {}
        }
        found
    }

    /// Requires Read on all versions that a schema of `subject` references, directly or not.
    /// Otherwise a user could read any schema by referencing it.
    ///
    /// It replaces each -1 by a number and refuses missing versions, so that the request cannot use
    /// a version that is added after this check.
    pub(super) async fn require_references(
        &self,
        subject: &Subject,
        references: &mut Vec<SchemaReference>,
    ) -> Result<(), RegistryError> {
        if self.permissions.is_unlimited() || references.is_empty() {
            return Ok(());
        }
        let authorize = move |referenced: Subject, version: VersionSelector| async move {
            self.require_version(&referenced, Some(version)).await
        };
        let resolved = self.service().resolve_references(subject.context(), references, authorize).await?;
        *references = resolved;
        Ok(())
    }
}
