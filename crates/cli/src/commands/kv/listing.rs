//! Lists keys page by page.

use http_api::kv::{KeyList, KeysQuery};
use metadata_client::{MetadataClient, api};

use crate::exit::Failure;

/// Returns the keys of all pages of a query.
pub(super) async fn list_all(client: &MetadataClient, mut query: KeysQuery) -> Result<KeyList, Failure> {
    let mut all = client.call(&api::kv::list(&query)).await?;
    // The next page may come from another node, which must be at least as up to date as the node
    // that served the first page.
    query.min_revision = Some(all.revision);
    while let Some(next) = all.next.take() {
        query.after = next;
        let page = client.call(&api::kv::list(&query)).await?;
        all.keys.extend(page.keys);
        all.next = page.next;
    }
    Ok(all)
}
