//! Extends the DENY ACLs of a topic to the other topics that hold its records.

use std::time::Duration;

use access::{
    Operation,
    limits::{ACLS_MAX, ACLS_PER_COMMAND_MAX},
};
use common::{BrokerProof, TopicName};
use http_api::acls::AlterAclsRequest;
use metadata_client::{MetadataClient, api};
use tokio::time::timeout;

use crate::image::SharedImage;

/// How long to wait for new ACLs to appear in this broker's metadata.
const METADATA_WAIT: Duration = Duration::from_secs(5);

/// Brokers add no ACLs above this total. The rest is reserved for administrators.
const AUTOMATIC_ACLS_MAX: usize = ACLS_MAX - ACLS_PER_COMMAND_MAX;

/// Adds the ACLs that protect copies of records.
#[derive(Debug, Clone)]
pub struct InheritedDenials {
    pub image: SharedImage,
    pub metadata: MetadataClient,
    pub proof: BrokerProof,
}

impl InheritedDenials {
    /// Denies Read on the topic `copy` to all users to whom it is denied on `source`. The ACLs are
    /// also needed while permissions are off, because the copy outlives that setting.
    ///
    /// # Errors
    /// Returns the reason why `copy` is not protected. It may be temporary.
    pub async fn add(&self, source: &TopicName, copy: &str) -> Result<(), String> {
        let acls = self.image.read(|state| state.access().acls().clone());
        let add = acls.missing_denials(source, copy, Operation::Read);
        if add.is_empty() {
            return Ok(());
        }
        let failed =
            |reason: String| format!("cannot extend the DENY ACLs of `{source}` to `{copy}`: {reason}");
        if acls.len() + add.len() > AUTOMATIC_ACLS_MAX {
            return Err(failed(format!(
                "the cluster would have more than {AUTOMATIC_ACLS_MAX} ACLs; remove unused ACLs or topics"
            )));
        }
        let request = AlterAclsRequest { add, remove: Vec::new(), match_all: false };
        let added = self.metadata.call(&api::alter_acls(&request).sent_by(self.proof)).await;
        added.map_err(|error| failed(error.to_string()))?;
        let known = self.image.wait_for(|state| {
            request.add.iter().all(|acl| state.access().acls().contains(acl)).then_some(())
        });
        timeout(METADATA_WAIT, known).await.map_err(|_| failed("this broker's metadata is behind".to_owned()))
    }
}
