//! The permissions of a client in the schema registry. ACLs name subjects with their context.

use access::{Operation, ResourceType, binding::CLUSTER_NAME};
use http_api::Problem;
use registry::{SchemaDetails, Scope, Subject};

use super::Permissions;
use crate::refusals::lacking;

impl Permissions {
    /// Whether the ACLs allow `operation` on a subject, in any mode. Records no denial.
    pub fn holds_on_subject(&self, operation: Operation, subject: &Subject) -> bool {
        self.is_unlimited()
            || self.with_gate(|gate| gate.is_allowed(operation, ResourceType::Subject, &subject.to_string()))
    }

    /// Whether the ACLs allow reading a version of `subject` that `referrers` reference, in any
    /// mode. Records no denial.
    pub fn holds_on_version<'a>(
        &self,
        subject: &Subject,
        referrers: impl IntoIterator<Item = &'a Subject>,
    ) -> bool {
        let referrers = referrers.into_iter().map(Subject::to_string);
        self.is_unlimited() || self.with_gate(|gate| gate.reads_version(&subject.to_string(), referrers))
    }

    /// Whether the ACLs allow reading a schema by its id or GUID, in any mode. Records no denial.
    pub fn holds_on_schema(&self, details: &SchemaDetails) -> bool {
        // All versions have the same referrers, so each of those is checked only once.
        let mut referrers = details.referenced_by.iter().map(Subject::to_string);
        let mut names = details.versions.iter().map(|it| it.subject.to_string());
        self.is_unlimited() || self.with_gate(|gate| names.any(|it| gate.reads_version(&it, &mut referrers)))
    }

    /// Whether a response may contain the name and all versions of a subject.
    pub fn sees_subject(&self, subject: &Subject) -> bool {
        self.is_unlimited()
            || self.with_gate(|gate| gate.sees(Operation::Read, ResourceType::Subject, &subject.to_string()))
    }

    /// Whether the client may read a schema, and get records decoded with it. Records no denial.
    pub fn sees_schema(&self, details: &SchemaDetails) -> bool {
        // In `report` mode, the client sees each subject.
        details.versions.first().is_some_and(|it| self.sees_subject(&it.subject))
            || self.holds_on_schema(details)
    }

    /// Requires permission to perform `operation` on a subject.
    ///
    /// # Errors
    /// Returns PERMISSION_DENIED, whether or not the subject exists.
    pub fn require_subject(&self, operation: Operation, subject: &Subject) -> Result<(), Problem> {
        self.require(operation, ResourceType::Subject, &subject.to_string())
    }

    /// Requires permission to perform `operation` on a subject, or on the cluster for a larger
    /// scope.
    ///
    /// # Errors
    /// Returns PERMISSION_DENIED.
    pub fn require_scope(&self, operation: Operation, scope: &Scope) -> Result<(), Problem> {
        match scope {
            Scope::Subject(subject) => self.require_subject(operation, subject),
            Scope::Context(_) | Scope::Global => self.require(operation, ResourceType::Cluster, CLUSTER_NAME),
        }
    }

    /// Requires permission to read a schema by its id or GUID.
    ///
    /// # Errors
    /// Returns PERMISSION_DENIED. Only the audit log names a subject of the schema.
    pub fn require_schema(&self, details: &SchemaDetails) -> Result<(), Problem> {
        let is_allowed = self.holds_on_schema(details)
            || details
                .versions
                .first()
                .is_some_and(|it| self.require_subject(Operation::Read, &it.subject).is_ok());
        if is_allowed { Ok(()) } else { Err(lacking_unnamed("a subject that has this schema")) }
    }

    /// Requires permission to read all that a schema references, directly or not.
    ///
    /// # Errors
    /// Returns PERMISSION_DENIED. Only the audit log names the subject.
    pub fn require_references(&self, details: &SchemaDetails) -> Result<(), Problem> {
        let referrers = || details.versions.iter().map(|it| &it.subject).chain(&details.referenced_by);
        let is_allowed = details.referenced.iter().all(|it| {
            self.holds_on_version(&it.subject, referrers())
                || self.require_subject(Operation::Read, &it.subject).is_ok()
        });
        if is_allowed { Ok(()) } else { Err(lacking_unnamed("all subjects that the schema references")) }
    }

    fn require(&self, operation: Operation, resource_type: ResourceType, name: &str) -> Result<(), Problem> {
        if self.allow(operation, resource_type, name) {
            Ok(())
        } else {
            Err(self.denied(operation, resource_type, name))
        }
    }
}

fn lacking_unnamed(subjects: &str) -> Problem {
    lacking(&format!("Read on {subjects}"), "`dmq acl add USER Read --subject SUBJECT`")
}
