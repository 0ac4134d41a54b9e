//! The arguments that describe a schema file.

use std::path::PathBuf;

use clap::Args;
use common::schemas::SchemaFormat;
use operations::schemas::{files::FileOptions, registry::VersionArg};

/// How to read a schema file.
#[derive(Debug, Args)]
pub(super) struct FileArgs {
    /// Language of the schema: avro, protobuf or json [default: from .avsc, .proto or .json]
    #[arg(long, aliases = ["type", "schema-type"])]
    format: Option<SchemaFormat>,
    /// Directory with imported files, in addition to that of the file; can be repeated
    #[arg(long, short = 'I', value_name = "DIR", alias = "proto-path")]
    include: Vec<PathBuf>,
    /// Use a registered version for an import instead of a file; can be repeated
    #[arg(long = "reference", value_name = "NAME=SUBJECT[:N]", value_parser = parse_reference)]
    references: Vec<(String, VersionArg)>,
}

fn parse_reference(text: &str) -> Result<(String, VersionArg), String> {
    let (name, version) =
        text.split_once('=').ok_or("expected NAME=SUBJECT[:N], as in money.proto=money:2")?;
    Ok((name.to_owned(), version.parse()?))
}

impl FileArgs {
    pub(super) fn to_options(&self) -> FileOptions {
        FileOptions {
            format: self.format,
            include: self.include.clone(),
            references: self.references.clone(),
        }
    }
}
