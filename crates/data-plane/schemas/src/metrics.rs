//! The metrics of the schema registry.

use runtime::metrics::Scrape;

use crate::{cache::SchemaCache, service::SchemaService};

/// Writes the size of the registry and of this broker's cache.
pub fn write_metrics(registry: &SchemaService, cache: &SchemaCache, scrape: &mut Scrape) {
    let usage = registry.usage();
    scrape.gauge(
        "dmq_schema_subjects",
        "Subjects in the schema registry; reported by its owner.",
        usage.subjects,
    );
    scrape.gauge(
        "dmq_schema_versions",
        "Versions in the schema registry; reported by its owner.",
        usage.versions,
    );
    scrape.gauge(
        "dmq_schema_registry_bytes",
        "Size of the schema registry; reported by its owner.",
        usage.bytes,
    );
    scrape.gauge(
        "dmq_schema_cache_bytes",
        "Memory of the schemas in the cache of this broker.",
        cache.memory_bytes(),
    );
}
