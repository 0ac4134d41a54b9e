//! Decoders that use only the schemas which their reader may see.

use std::sync::Arc;

use auth::Permissions;
use http_api::records::RequestedFormat;
use record_service::decoding::PageDecoder;
use registry::{SchemaDetails, Subject};

use crate::{SchemaCache, SchemaDecoder};

/// Returns a decoder that uses the schemas which the client may read.
pub fn schema_decoder(cache: &Arc<SchemaCache>, permissions: &Permissions, topic: &str) -> SchemaDecoder {
    let reader = permissions.clone();
    let follower = permissions.clone();
    SchemaDecoder::new(
        cache,
        topic,
        move |subject| reader.sees_subject(subject),
        move |details, subject| sees_references(&follower, details, subject),
    )
}

/// Whether the client may read all that a schema references. `subject` has the schema, even if the
/// cached details lack it.
pub(super) fn sees_references(permissions: &Permissions, details: &SchemaDetails, subject: &Subject) -> bool {
    let own = || std::iter::once(subject).chain(details.versions.iter().map(|it| &it.subject));
    details.referenced.iter().all(|it| {
        permissions.sees_subject(&it.subject)
            || permissions.holds_on_version(&it.subject, own().chain(&details.referenced_by))
    })
}

/// Returns the decoder for one page, if the client has requested decoded records.
pub fn page_decoder(
    cache: &Arc<SchemaCache>,
    permissions: &Permissions,
    topic: &str,
    format: RequestedFormat,
) -> PageDecoder {
    (format == RequestedFormat::Decoded).then(|| Box::new(schema_decoder(cache, permissions, topic)) as _)
}
