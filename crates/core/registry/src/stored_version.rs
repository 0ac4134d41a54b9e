//! A version together with its schema.

use std::sync::Arc;

use crate::{SchemaVersion, StoredSchema, Subject, Version};

/// A version of a subject with its schema. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredVersion {
    pub number: i32,
    pub state: Version,
    pub schema: Arc<StoredSchema>,
}

impl StoredVersion {
    /// Returns the version for a response.
    pub fn to_response(&self, subject: &Subject) -> SchemaVersion {
        SchemaVersion {
            subject: subject.clone(),
            version: self.number,
            id: self.state.id,
            schema: self.schema.to_registered(),
            deleted: self.state.deleted,
            ts: Some(self.state.time),
            user: self.state.user.as_deref().map(str::to_owned),
        }
    }
}
