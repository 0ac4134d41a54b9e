//! The size of the registry and of this broker's cache.

use prometheus_client::{metrics::gauge::Gauge, registry::Registry};

use crate::context::Context;

/// The values at the last scrape. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct SchemaMetrics {
    subjects: Gauge,
    versions: Gauge,
    bytes: Gauge,
    cache_bytes: Gauge,
}

impl SchemaMetrics {
    pub(crate) fn register(&self, registry: &mut Registry) {
        let gauges = [
            ("dmq_schema_subjects", "Subjects in the schema registry; reported by its owner", &self.subjects),
            ("dmq_schema_versions", "Versions in the schema registry; reported by its owner", &self.versions),
            ("dmq_schema_registry_bytes", "Size of the schema registry; reported by its owner", &self.bytes),
            (
                "dmq_schema_cache_bytes",
                "Memory of the schemas in the cache of this broker",
                &self.cache_bytes,
            ),
        ];
        for (name, help, gauge) in gauges {
            registry.register(name, help, gauge.clone());
        }
    }

    pub(crate) fn refresh(&self, context: &Context) {
        let usage = context.schemas.usage();
        let values = [
            (&self.subjects, usage.subjects),
            (&self.versions, usage.versions),
            (&self.bytes, usage.bytes),
            (&self.cache_bytes, context.schema_cache.memory_bytes()),
        ];
        for (gauge, value) in values {
            gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
        }
    }
}
