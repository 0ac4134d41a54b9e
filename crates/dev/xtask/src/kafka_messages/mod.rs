//! `cargo xtask kafka-messages`: generates the Rust messages in
//! `crates/protocol/kafka-wire/src/messages` from Kafka's schemas.
//!
//! Kafka describes each message in a JSON file, which is part of the `kafka-clients` jar on Maven
//! Central. The jars of the coordinators contain the records of their internal topics in the same
//! format. Only the generated code is in the source tree, so that a build needs neither the
//! jars nor this command. `own_fields.rs` adds fields that only DistributedMQ uses.
//!
//! The APIs are those in the registry of `kafka-wire`. To use another Kafka version or record,
//! change a constant in `lists.rs`, run the command, and review the diff.

mod api;
mod fields;
mod jar;
mod lists;
mod own_fields;
mod record;
mod schema;
mod structs;
mod versions;

use std::{
    collections::BTreeMap,
    fs,
    io::Write as _,
    path::Path,
    process::{Command, Stdio},
};

use api::Api;
use lists::{INTERNAL_TOPICS, InternalTopic, KAFKA_VERSION, REGISTRY};
use record::CoordinatorRecord;
use schema::Schema;

/// Writes the messages to the source tree. With `check`, only compares them with the existing
/// files.
///
/// # Errors
/// Returns an error if a jar cannot be fetched, the generator does not support a schema, or (with
/// `check`) a file differs.
pub fn run(root: &Path, check: bool) -> Result<(), String> {
    let apis = read_apis(root)?;
    let topics: Vec<_> = INTERNAL_TOPICS
        .iter()
        .map(|topic| Ok((topic, read_records(root, topic)?)))
        .collect::<Result<_, String>>()?;
    let messages = apis.iter().flat_map(|api| [&api.request, &api.response]);
    let mut generated = vec![(fields::FILE.to_owned(), fields::file(messages)?)];
    for (name, text) in files(&apis, &topics)? {
        generated.push((format!("crates/protocol/kafka-wire/src/{name}"), format_rust(root, &text)?));
    }
    let mut changed = Vec::new();
    for (name, text) in generated {
        let path = root.join(&name);
        if fs::read_to_string(&path).is_ok_and(|current| current == text) {
            continue;
        }
        changed.push(name);
        if !check {
            fs::write(&path, text).map_err(|error| format!("cannot write {}: {error}", path.display()))?;
        }
    }
    let apis = apis.len();
    let records = topics.iter().map(|(_, records)| records.len()).sum::<usize>();
    match changed.as_slice() {
        [] => println!("the messages of {apis} APIs and {records} records match Kafka {KAFKA_VERSION}"),
        names if check => {
            return Err(format!("these files differ from the generated ones: {}", names.join(", ")));
        }
        names => println!("written: {}", names.join(", ")),
    }
    Ok(())
}

/// Reads the schemas of all listed APIs, sorted by their numbers.
fn read_apis(root: &Path) -> Result<Vec<Api>, String> {
    let jar = jar::fetch(root, "kafka-clients", KAFKA_VERSION)?;
    let registry = fs::read_to_string(root.join(REGISTRY)).map_err(|error| format!("{REGISTRY}: {error}"))?;
    let apis = lists::api_names(&registry).map(|name| {
        let mut request = read_schema(&jar, &format!("{name}Request"))?;
        let mut response = read_schema(&jar, &format!("{name}Response"))?;
        own_fields::add(&mut request)?;
        own_fields::add(&mut response)?;
        Api::new(name, request, response)
    });
    let mut apis: Vec<Api> = apis.collect::<Result<_, _>>()?;
    apis.sort_by_key(|api| api.key);
    Ok(apis)
}

/// Reads the schemas of a topic's records, sorted by their numbers.
fn read_records(root: &Path, topic: &InternalTopic) -> Result<Vec<CoordinatorRecord>, String> {
    let jar = jar::fetch(root, topic.artifact, KAFKA_VERSION)?;
    let records = topic.records.iter().map(|name| {
        let key = read_schema(&jar, &format!("{name}Key"))?;
        let mut value = read_schema(&jar, &format!("{name}Value"))?;
        own_fields::add(&mut value)?;
        CoordinatorRecord::new(name, key, value)
    });
    let mut records: Vec<CoordinatorRecord> = records.collect::<Result<_, _>>()?;
    records.sort_by_key(|record| record.number);
    Ok(records)
}

fn read_schema(jar: &Path, name: &str) -> Result<Schema, String> {
    schema::parse(&jar::read(jar, &format!("common/message/{name}.json"))?)
}

/// Generates the files. The keys are paths in the crate's `src`.
fn files(
    apis: &[Api],
    topics: &[(&InternalTopic, Vec<CoordinatorRecord>)],
) -> Result<BTreeMap<String, String>, String> {
    let mut files = BTreeMap::new();
    for api in apis {
        files.insert(format!("messages/{}.rs", api.module), api.file(KAFKA_VERSION)?);
    }
    files.insert("messages/mod.rs".to_owned(), api::modules(apis, KAFKA_VERSION));
    files.insert("messages/table.rs".to_owned(), api::table(apis, KAFKA_VERSION));
    for (InternalTopic { name, module, .. }, records) in topics {
        for record in records {
            files.insert(format!("{module}/{}.rs", record.module), record.file(KAFKA_VERSION)?);
        }
        files.insert(format!("{module}/mod.rs"), record::modules(name, records, KAFKA_VERSION));
    }
    Ok(files)
}

fn format_rust(root: &Path, text: &str) -> Result<String, String> {
    let failed = |error: &dyn std::fmt::Display| format!("cannot format the code with `rustfmt`: {error}");
    let mut rustfmt = Command::new("rustfmt")
        .args(["--edition", "2024", "--config-path", "rustfmt.toml"])
        .current_dir(root)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .map_err(|error| failed(&error))?;
    if let Some(mut stdin) = rustfmt.stdin.take() {
        stdin.write_all(text.as_bytes()).map_err(|error| failed(&error))?;
    }
    let output = rustfmt.wait_with_output().map_err(|error| failed(&error))?;
    if !output.status.success() {
        return Err(failed(&output.status));
    }
    String::from_utf8(output.stdout).map_err(|error| failed(&error))
}
