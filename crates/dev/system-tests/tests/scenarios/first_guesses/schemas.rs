//! Tasks with schemas, and the commands of `rpk`, `confluent` and Confluent's console tools.

use super::jobs::{Job, change, change_after, show};

/// The contents of `text.avsc`.
pub(super) const SCHEMA_FILE: &str = r#""string""#;

/// A value with this schema.
pub(super) const INPUT: &str = r#""hello""#;

const ADD: &str = "schema add NEW text.avsc";

pub(super) const JOBS: &[Job] = &[
    change(
        "register a schema",
        ("schema list NEW", "AVRO"),
        &[
            "schema register NEW text.avsc",
            "registry schema create NEW --schema text.avsc",
            "schema-registry schema create --subject NEW --schema text.avsc --type avro",
        ],
    ),
    change_after(&[ADD], "list the subjects", ("", "NEW"), &["registry subject list", "subjects"]),
    change_after(
        &[ADD],
        "show a schema",
        ("", "string"),
        &[
            "registry schema get NEW --schema-version 1 --print-schema",
            "schema-registry schema describe --subject NEW --version latest",
        ],
    ),
    change_after(
        &[ADD],
        "check a schema",
        ("", "compatible"),
        &[
            "registry schema check-compatibility NEW --schema text.avsc --schema-version latest",
            "schema-registry compatibility validate --subject NEW --schema text.avsc",
        ],
    ),
    change(
        "set the compatibility level",
        ("schema config NEW", "FULL"),
        &[
            "registry compatibility-level set NEW --level FULL",
            "schema-registry subject update NEW --compatibility full",
        ],
    ),
    show("see the mode", "READWRITE", &["registry mode get"]),
    change_after(
        &[ADD],
        "delete a schema",
        ("", "deleted version 1"),
        &["registry subject delete NEW", "schema-registry schema delete --subject NEW --version 1"],
    ),
    change_after(
        &["topic create NEW", "schema add NEW-value text.avsc"],
        "write a record with a schema",
        ("consume NEW --json", "NEW-value"),
        &["kafka-avro-console-producer --topic NEW", "topic produce NEW --schema-id=topic"],
    ),
    change_after(
        &["topic create NEW", "schema add NEW-value text.avsc", "produce NEW --schema NEW-value"],
        "read records with a schema",
        ("", INPUT),
        &[
            "kafka-avro-console-consumer --topic NEW --from-beginning",
            "topic consume NEW --use-schema-registry",
        ],
    ),
];
