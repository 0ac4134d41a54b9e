//! The schema registry. The paths have no prefix `/contexts/.name` and no trailing slash.
//!
//! Confluent documents this API, so the OpenAPI document of a broker omits it. The handlers check
//! subjects, because a permission can follow from the references between them. No byte rate
//! applies: a producer that has exhausted its quota must still get its schemas.

use access::{
    Operation::{AlterConfigs, Delete, DescribeConfigs, Read, Write},
    ResourceType::Subject,
};
use common::schemas::SCHEMA_BYTES_MAX;
use registry::IMPORT_SCHEMAS_BYTES_MAX;

use crate::{
    rights::{Items, Right},
    route::{Audit, Cost, JSON, Param, Route, Server, Shape},
    route_table,
};

/// The largest body with a schema, in bytes. Escapes and base64 make a schema longer.
const SCHEMA_BODY_BYTES_MAX: usize = 4 * SCHEMA_BYTES_MAX;

const READ_SUBJECT: Right = Right::Contents(Items::Subjects(Read));
const LISTED: Right = Right::Contents(Items::Listed(Subject));

const REFERENCES: Shape = Shape::List(&Shape::Object(&[
    ("name", Shape::Text),
    ("subject", Shape::Text),
    ("version", Shape::Int32),
]));
/// Only an import uses `subject`.
const SCHEMA: Shape = Shape::Object(&[
    ("schema", Shape::Text),
    ("schemaType", Shape::Text),
    ("references", REFERENCES),
    ("metadata", Shape::Any),
    ("ruleSet", Shape::Any),
    ("id", Shape::Int32),
    ("version", Shape::Int32),
    ("guid", Shape::Text),
    ("subject", Shape::Text),
]);
const CONFIG: Shape = Shape::Object(&[
    ("compatibility", Shape::Text),
    ("compatibilityPolicy", Shape::Text),
    ("compatibilityGroup", Shape::Text),
    ("normalize", Shape::Flag),
]);
const SETTINGS: Shape = Shape::Object(&[("scope", Shape::Text), ("config", CONFIG), ("mode", Shape::Text)]);
const IMPORTED: Shape = Shape::Object(&[
    ("versions", Shape::List(&SCHEMA)),
    ("settings", Shape::List(&SETTINGS)),
    ("nextIds", Shape::Any),
    ("dryRun", Shape::Flag),
]);

const HINT: Param = Param::Query("subject", Shape::Text, "");
const PREFIX: Param = Param::Query("subjectPrefix", Shape::Text, "");
const FORMAT: Param = Param::Query("format", Shape::Text, "");
const DELETED: Param = Param::Query("deleted", Shape::Flag, "");
const DETAILS: Param = Param::Query("details", Shape::Flag, "");
const RECURSIVE: Param = Param::Query("recursive", Shape::Flag, "");
const OFFSET: Param = Param::Query("offset", Shape::Int64, "");
const LIMIT: Param = Param::Query("limit", Shape::Int64, "");
const SUBJECT: Param = Param::Path("subject", Shape::Text, "");
const ID: Param = Param::Path("id", Shape::Int32, "");
const VERSION: Param = Param::Path("version", Shape::Text, "");
const GUID: Param = Param::Path("guid", Shape::Text, "");

route_table! {
Server::Registry;

/// Check that the registry responds
pub static ROOT: Route = Route::get("/", LISTED, Cost::LISTING.metered(), Audit::Read);

/// List the associations of a topic; there are none
pub static LIST_ASSOCIATIONS: Route =
    Route::get("/associations/resources/{namespace}/{topic}", LISTED, Cost::BOUNDED.metered(), Audit::Read)
        .params(&[Param::Path("namespace", Shape::Text, ""), Param::Path("topic", Shape::Text, "")]);

/// List the supported formats
pub static LIST_TYPES: Route = Route::get("/schemas/types", LISTED, Cost::LISTING.metered(), Audit::Read);

/// Get the id of the cluster
pub static GET_CLUSTER_ID: Route = Route::get("/v1/metadata/id", LISTED, Cost::LISTING.metered(), Audit::Read);

/// Get the version of the broker
pub static GET_SERVER_VERSION: Route =
    Route::get("/v1/metadata/version", LISTED, Cost::LISTING.metered(), Audit::Read);

/// List the contexts
pub static LIST_CONTEXTS: Route = Route::get("/contexts", LISTED, Cost::LISTING.metered(), Audit::Read)
    .params(&[Param::Query("contextPrefix", Shape::Text, ""), OFFSET, LIMIT]);

/// List the versions of all subjects, with their schemas
pub static LIST_SCHEMAS: Route = Route::get("/schemas", LISTED, Cost::LISTING.metered(), Audit::Read)
    .params(&[PREFIX, DELETED, Param::Query("latestOnly", Shape::Flag, ""), DETAILS, OFFSET, LIMIT]);

/// Get a schema by its id
pub static GET_BY_ID: Route =
    Route::get("/schemas/ids/{id}", READ_SUBJECT, Cost::BOUNDED.metered(), Audit::Read)
        .params(&[
            ID,
            HINT,
            FORMAT,
            Param::Query("fetchMaxId", Shape::Flag, ""),
            Param::Query("includeSubjects", Shape::Flag, ""),
        ]);

/// Get the text of a schema
pub static GET_TEXT_BY_ID: Route =
    Route::get("/schemas/ids/{id}/schema", READ_SUBJECT, Cost::BOUNDED.metered(), Audit::Read)
        .params(&[ID, HINT, FORMAT]);

/// List the subjects that have a schema
pub static LIST_SUBJECTS_OF_ID: Route =
    Route::get("/schemas/ids/{id}/subjects", READ_SUBJECT, Cost::LISTING.metered(), Audit::Read)
        .params(&[ID, HINT, DELETED, OFFSET, LIMIT]);

/// List the versions that have a schema
pub static LIST_VERSIONS_OF_ID: Route =
    Route::get("/schemas/ids/{id}/versions", READ_SUBJECT, Cost::LISTING.metered(), Audit::Read)
        .params(&[ID, HINT, DELETED, OFFSET, LIMIT]);

/// Get a schema with its versions and all that it references
pub static GET_DETAILS_BY_ID: Route =
    Route::get("/api/v1/schemas/ids/{id}", READ_SUBJECT, Cost::BOUNDED.metered(), Audit::Read)
        .params(&[ID, HINT]);

/// Get a schema by its GUID
pub static GET_BY_GUID: Route =
    Route::get("/schemas/guids/{guid}", READ_SUBJECT, Cost::BOUNDED.metered(), Audit::Read)
        .params(&[GUID, HINT, FORMAT]);

/// List the ids of a schema in all contexts
pub static LIST_IDS_OF_GUID: Route =
    Route::get("/schemas/guids/{guid}/ids", READ_SUBJECT, Cost::LISTING.metered(), Audit::Read)
        .params(&[GUID, OFFSET, LIMIT]);

/// Get a schema with its versions and all that it references
pub static GET_DETAILS_BY_GUID: Route =
    Route::get("/api/v1/schemas/guids/{guid}", READ_SUBJECT, Cost::BOUNDED.metered(), Audit::Read)
        .params(&[GUID, HINT]);

/// List the subjects
pub static LIST_SUBJECTS: Route = Route::get("/subjects", LISTED, Cost::LISTING.metered(), Audit::Read)
    .params(&[PREFIX, DELETED, Param::Query("deletedOnly", Shape::Flag, ""), OFFSET, LIMIT]);

/// Get the latest version whose metadata has certain properties
pub static FIND_BY_METADATA: Route =
    Route::get("/subjects/{subject}/metadata", READ_SUBJECT, Cost::LISTING.metered(), Audit::Read)
        .params(&[
            SUBJECT,
            Param::Query("key", Shape::Text, ""),
            Param::Query("value", Shape::Text, ""),
            DELETED,
            FORMAT,
            DETAILS,
        ]);

/// List the versions of a subject
pub static LIST_VERSIONS: Route =
    Route::get("/subjects/{subject}/versions", READ_SUBJECT, Cost::LISTING.metered(), Audit::Read)
        .params(&[SUBJECT, DELETED, Param::Query("deletedOnly", Shape::Flag, ""), OFFSET, LIMIT]);

/// Get a version
pub static GET_VERSION: Route =
    Route::get("/subjects/{subject}/versions/{version}", READ_SUBJECT, Cost::BOUNDED.metered(), Audit::Read)
        .params(&[SUBJECT, VERSION, DELETED, FORMAT, DETAILS]);

/// Get the text of a version
pub static GET_VERSION_TEXT: Route = Route::get(
    "/subjects/{subject}/versions/{version}/schema",
    READ_SUBJECT,
    Cost::LISTING.metered(),
    Audit::Read,
)
.params(&[SUBJECT, VERSION, DELETED, FORMAT]);

/// List the ids of the schemas that reference a version
pub static LIST_REFERRERS: Route = Route::get(
    "/subjects/{subject}/versions/{version}/referencedby",
    READ_SUBJECT,
    Cost::LISTING.metered(),
    Audit::Read,
)
.params(&[SUBJECT, VERSION, DELETED, OFFSET, LIMIT]);

/// Get the version that has a schema
pub static LOOK_UP: Route = Route::post(
    "/subjects/{subject}",
    READ_SUBJECT,
    Cost::REPEATABLE.body(SCHEMA_BODY_BYTES_MAX).metered(),
    Audit::Read,
)
.params(&[SUBJECT, DELETED, FORMAT, DETAILS])
.body(&[(JSON, SCHEMA)]);

/// Add a version, or get the one that has this schema
pub static REGISTER: Route = Route::post(
    "/subjects/{subject}/versions",
    Right::Contents(Items::Subjects(Write)),
    Cost::REPEATABLE.body(SCHEMA_BODY_BYTES_MAX).metered(),
    Audit::Request,
)
.params(&[SUBJECT, FORMAT, DETAILS])
.body(&[(JSON, SCHEMA)]);

/// Test a schema against the versions that the level requires
pub static CHECK_COMPATIBILITY: Route = Route::post(
    "/compatibility/subjects/{subject}/versions",
    READ_SUBJECT,
    Cost::REPEATABLE.body(SCHEMA_BODY_BYTES_MAX).metered(),
    Audit::Read,
)
.params(&[SUBJECT, Param::Query("verbose", Shape::Flag, "")])
.body(&[(JSON, SCHEMA)]);

/// Test a schema against one version
pub static CHECK_AGAINST_VERSION: Route = Route::post(
    "/compatibility/subjects/{subject}/versions/{version}",
    READ_SUBJECT,
    Cost::REPEATABLE.body(SCHEMA_BODY_BYTES_MAX).metered(),
    Audit::Read,
)
.params(&[SUBJECT, VERSION, Param::Query("verbose", Shape::Flag, "")])
.body(&[(JSON, SCHEMA)]);

/// Delete all versions of a subject
pub static DELETE_SUBJECT: Route = Route::delete(
    "/subjects/{subject}",
    Right::Contents(Items::Subjects(Delete)),
    Cost::BOUNDED.metered(),
    Audit::Request,
)
.params(&[SUBJECT, Param::Query("permanent", Shape::Flag, "")]);

/// Delete a version
pub static DELETE_VERSION: Route = Route::delete(
    "/subjects/{subject}/versions/{version}",
    Right::Contents(Items::Subjects(Delete)),
    Cost::BOUNDED.metered(),
    Audit::Request,
)
.params(&[SUBJECT, VERSION, Param::Query("permanent", Shape::Flag, "")]);

/// Get the settings of the context
pub static GET_CONFIG: Route = Route::get(
    "/config",
    Right::Contents(Items::Context(DescribeConfigs)),
    Cost::LISTING.metered(),
    Audit::Read,
)
.params(&[DETAILS]);

/// Change the settings of the context
pub static SET_CONFIG: Route = Route::put(
    "/config",
    Right::Contents(Items::Context(AlterConfigs)),
    Cost::BOUNDED.metered(),
    Audit::Request,
)
.body(&[(JSON, CONFIG)]);

/// Remove the settings of the context
pub static DELETE_CONFIG: Route = Route::delete(
    "/config",
    Right::Contents(Items::Context(AlterConfigs)),
    Cost::BOUNDED.metered(),
    Audit::Request,
);

/// Get the settings of a subject or a named context
pub static GET_SCOPE_CONFIG: Route = Route::get(
    "/config/{subject}",
    Right::Contents(Items::Subjects(DescribeConfigs)),
    Cost::LISTING.metered(),
    Audit::Read,
)
.params(&[SUBJECT, DETAILS, Param::Query("defaultToGlobal", Shape::Flag, "")]);

/// Change the settings of a subject or a named context
pub static SET_SCOPE_CONFIG: Route = Route::put(
    "/config/{subject}",
    Right::Contents(Items::Subjects(AlterConfigs)),
    Cost::BOUNDED.metered(),
    Audit::Request,
)
.params(&[SUBJECT])
.body(&[(JSON, CONFIG)]);

/// Remove the settings of a subject or a named context
pub static DELETE_SCOPE_CONFIG: Route = Route::delete(
    "/config/{subject}",
    Right::Contents(Items::Subjects(AlterConfigs)),
    Cost::BOUNDED.metered(),
    Audit::Request,
)
.params(&[SUBJECT]);

/// Get the mode of the context
pub static GET_MODE: Route = Route::get(
    "/mode",
    Right::Contents(Items::Context(DescribeConfigs)),
    Cost::LISTING.metered(),
    Audit::Read,
);

/// Set the mode of the context
pub static SET_MODE: Route = Route::put(
    "/mode",
    Right::Contents(Items::Context(AlterConfigs)),
    Cost::BOUNDED.metered(),
    Audit::Request,
)
.params(&[Param::Query("force", Shape::Flag, "")])
.body(&[(JSON, Shape::Object(&[("mode", Shape::Text)]))]);

/// Remove the mode of the context
pub static DELETE_MODE: Route = Route::delete(
    "/mode",
    Right::Contents(Items::Context(AlterConfigs)),
    Cost::BOUNDED.metered(),
    Audit::Request,
)
.params(&[RECURSIVE]);

/// Get the mode of a subject or a named context
pub static GET_SCOPE_MODE: Route = Route::get(
    "/mode/{subject}",
    Right::Contents(Items::Subjects(DescribeConfigs)),
    Cost::LISTING.metered(),
    Audit::Read,
)
.params(&[SUBJECT, Param::Query("defaultToGlobal", Shape::Flag, "")]);

/// Set the mode of a subject or a named context
pub static SET_SCOPE_MODE: Route = Route::put(
    "/mode/{subject}",
    Right::Contents(Items::Subjects(AlterConfigs)),
    Cost::BOUNDED.metered(),
    Audit::Request,
)
.params(&[SUBJECT, Param::Query("force", Shape::Flag, "")])
.body(&[(JSON, Shape::Object(&[("mode", Shape::Text)]))]);

/// Remove the mode of a subject or a named context
pub static DELETE_SCOPE_MODE: Route = Route::delete(
    "/mode/{subject}",
    Right::Contents(Items::Subjects(AlterConfigs)),
    Cost::BOUNDED.metered(),
    Audit::Request,
)
.params(&[SUBJECT, RECURSIVE]);

/// Delete a context without subjects
pub static DELETE_CONTEXT: Route = Route::delete(
    "/contexts/{context}",
    Right::Cluster(AlterConfigs),
    Cost::BOUNDED.metered(),
    Audit::Request,
)
.params(&[Param::Path("context", Shape::Text, "")]);

/// Add versions with given ids, all or none
pub static IMPORT: Route = Route::post(
    "/api/v1/schemas/import",
    Right::Cluster(AlterConfigs),
    Cost::REPEATABLE.body(IMPORT_SCHEMAS_BYTES_MAX).metered(),
    Audit::Request,
)
.body(&[(JSON, IMPORTED)]);

/// Get the mirror that fills the registry
pub static GET_MIRROR: Route = Route::get(
    "/api/v1/schemas/mirror",
    Right::Cluster(DescribeConfigs),
    Cost::LISTING.metered(),
    Audit::Read,
);

/// Set the mirror that fills the registry
pub static SET_MIRROR: Route = Route::put(
    "/api/v1/schemas/mirror",
    Right::Cluster(AlterConfigs),
    Cost::BOUNDED.metered(),
    Audit::Request,
)
.body(&[(JSON, Shape::Object(&[("mirror", Shape::Text)]))]);
}
