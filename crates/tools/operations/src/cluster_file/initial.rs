//! The cluster file of `dmq dev`, which is applied to a new cluster with one broker.

use std::{
    fs,
    path::{Path, PathBuf},
};

use cli_support::exit::Failure;
use metadata_client::{MetadataClient, api};

use super::{apply::make, document::ClusterDocument, plan::Plan};
use crate::Notify;

/// The initial state of a cluster with one broker.
pub struct InitialState {
    file: PathBuf,
    document: ClusterDocument,
}

impl InitialState {
    /// Reads a cluster file. Its topics get one replica, so the file of a larger cluster works.
    pub fn read(file: &Path, notify: Notify) -> Result<Self, Failure> {
        let text = fs::read_to_string(file).map_err(|error| invalid(file, &error.to_string()))?;
        let mut document = ClusterDocument::parse(&text, notify).map_err(|error| invalid(file, &error))?;
        for topic in document.topics.iter_mut().flat_map(|topics| topics.values_mut()) {
            topic.replication_factor = topic.replication_factor.map(|replicas| replicas.min(1));
        }
        Ok(Self { file: file.to_owned(), document })
    }

    /// Makes the changes without listing them.
    pub async fn apply(&self, client: &MetadataClient, notify: Notify) -> Result<(), Failure> {
        let image = client.call(&api::latest_cluster()).await?;
        let plan = Plan::new(&self.document, &image, false);
        if !plan.conflicts.is_empty() {
            return Err(invalid(&self.file, &plan.conflicts.join("\n     ")));
        }
        for change in &plan.changes {
            make(change, &image, client, notify).await.map_err(|error| {
                Failure::failed(format!("cannot apply {}: {}: {error}", self.file.display(), change.subject))
            })?;
        }
        Ok(())
    }
}

fn invalid(file: &Path, error: &str) -> Failure {
    Failure::usage(format!("cannot apply {}: {error}", file.display()))
}
