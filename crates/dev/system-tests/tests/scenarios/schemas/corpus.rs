//! Replays the corpus in `testdata/schema-corpus`, which has the results of Confluent's registry
//! and serializers. Its README describes the fields.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    path::Path,
};

use base64::{Engine, engine::general_purpose::STANDARD};
use futures_util::{StreamExt, future::join_all, stream};
use md5::{Digest, Md5};
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, eventually};
use uuid::Uuid;

use crate::{
    dmq,
    shell::{Shell, run},
};

/// The names of the files, and of the topics that validate their records.
const FORMATS: [&str; 3] = ["avro", "protobuf", "json"];

/// The requests that run at the same time, if their order does not matter.
const CONCURRENCY: usize = 16;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
enum Difference {
    /// Only this registry accepts the schema.
    Accepted,
    /// Only Confluent accepts the schema.
    Refused,
    Text,
    Guid,
    /// Only Confluent finds the schema.
    Lookup,
    Compatibility,
    Value,
    Validation,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Form {
    Plain,
    Normalized,
}

const FORMS: [Form; 2] = [Form::Plain, Form::Normalized];

impl Form {
    fn subject(self, name: &str) -> String {
        if self == Self::Plain { name.to_owned() } else { format!("{name}.normalized") }
    }

    fn query(self) -> String {
        format!("?normalize={}", self == Self::Normalized)
    }
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Case {
    #[serde(skip)]
    format: &'static str,
    name: String,
    schema: String,
    references: Vec<Value>,
    plain: Option<String>,
    normalized: Option<String>,
    found: String,
    respells: Option<(String, String)>,
    records: Vec<Record>,
    invalid: Vec<String>,
    changes: Vec<(String, String, String)>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Record {
    payload: String,
    text: Option<String>,
    message: Option<String>,
    value: Option<Value>,
    only: Option<Form>,
    invalid: bool,
}

impl Case {
    fn read(format: &'static str) -> Vec<Self> {
        let lines = read_file(&format!("{format}.jsonl"));
        lines.lines().map(|line| Self { format, ..serde_json::from_str(line).unwrap() }).collect()
    }

    fn request(&self, schema: &str) -> Value {
        json!({"schemaType": self.format.to_uppercase(), "schema": schema, "references": self.references})
    }

    fn records(&self, form: Form) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(move |it| it.only.is_none_or(|only| only == form))
    }
}

impl Record {
    fn payload(&self) -> Vec<u8> {
        self.text.clone().map_or_else(|| STANDARD.decode(&self.payload).unwrap(), String::into_bytes)
    }

    fn value(&self) -> Value {
        let parsed = || serde_json::from_str(self.text.as_ref()?).ok();
        self.value.clone().or_else(parsed).unwrap_or_default()
    }
}

/// An id that a serializer gets for a case, with or without `normalize.schemas`.
type Writer = (Form, u32);

struct Replay {
    http: reqwest::Client,
    url: String,
    /// The first example of each difference in each case.
    differences: RefCell<BTreeMap<(String, Difference), String>>,
}

impl Replay {
    /// Returns the response, which is an error unless its status is 200.
    async fn send(&self, method: Method, path: &str, body: &Value) -> Result<Value, Value> {
        eventually(path, DEADLINE, async || {
            let request = self.http.request(method.clone(), format!("{}/{path}", self.url));
            let response = if body.is_null() { request } else { request.json(body) }.send().await.unwrap();
            let status = response.status().as_u16();
            let body = response.json::<Value>().await.unwrap();
            match status {
                200 => Ok(Ok(body)),
                503 => Err(body),
                _ => {
                    assert!((400..500).contains(&status), "{path}: {body}");
                    Ok(Err(body))
                }
            }
        })
        .await
    }

    fn report(&self, case: &Case, difference: Difference, detail: String) {
        self.differences.borrow_mut().entry((case.name.clone(), difference)).or_insert(detail);
    }

    async fn register(&self, case: &Case, subject: &str, form: Form) -> Result<Value, Value> {
        let path = format!("subjects/{subject}/versions{}", form.query());
        self.send(Method::POST, &path, &case.request(&case.schema)).await
    }

    async fn set_level(&self, path: &str, level: &str) {
        self.send(Method::PUT, path, &json!({"compatibility": level})).await.unwrap();
    }

    /// Returns the ids of the forms that both registries accept.
    async fn check_registration(&self, case: &Case) -> BTreeSet<Writer> {
        let forms = [(Form::Plain, &case.plain), (Form::Normalized, &case.normalized)];
        let mut writers = BTreeSet::new();
        for (form, expected) in forms {
            let registered = self.register(case, &form.subject(&case.name), form).await;
            match (registered, expected) {
                (Ok(version), Some(expected)) => {
                    let (guid, hash) = expected.split_once('/').unwrap_or((expected, expected));
                    let text = version["schema"].as_str().unwrap();
                    let has_guid = version["guid"].as_str().unwrap().starts_with(guid);
                    // For Go's clients, maps can be printed differently. The GUID then proves the
                    // text.
                    let has_text = Uuid::from_bytes(Md5::digest(text).into()).to_string().starts_with(hash);
                    if !(has_text || has_guid && text.contains("map<")) {
                        self.report(case, Difference::Text, format!("{form:?}: {text}"));
                    } else if !has_guid {
                        self.report(case, Difference::Guid, format!("{form:?}: {}", version["guid"]));
                    }
                    writers.insert((form, id_of(&version)));
                }
                (Ok(_), None) => self.report(case, Difference::Accepted, format!("{form:?}")),
                (Err(error), Some(_)) => self.report(case, Difference::Refused, format!("{form:?}: {error}")),
                (Err(_), None) => {}
            }
        }
        writers
    }

    /// A lookup may find more than Confluent's, if the records then have the right values.
    async fn check_lookups(&self, case: &Case, writers: &mut BTreeSet<Writer>) {
        let own = (&case.name, &case.found);
        for (name, found) in case.respells.iter().map(|(name, found)| (name, found)).chain([own]) {
            let lookups = FORMS.into_iter().flat_map(|registered| FORMS.map(|form| (registered, form)));
            for ((registered, form), mark) in lookups.zip(found.chars()) {
                let path = format!("subjects/{}{}", registered.subject(name), form.query());
                match self.send(Method::POST, &path, &case.request(&case.schema)).await {
                    Ok(version) => _ = writers.insert((form, id_of(&version))),
                    Err(error) if mark == 'y' => {
                        self.report(case, Difference::Lookup, format!("{path}: {error}"));
                    }
                    Err(_) => {}
                }
            }
        }
    }

    /// `position` selects the verdict for the level that is set.
    async fn check_changes(&self, case: &Case, position: usize) {
        let path = format!("compatibility/subjects/{}/versions/1?verbose=true", case.name);
        for (old, new, verdicts) in &case.changes {
            let changed = case.request(&case.schema.replacen(old, new, 1));
            let (Ok(response) | Err(response)) = self.send(Method::POST, &path, &changed).await;
            if response["is_compatible"] != (verdicts.as_bytes()[position] == b'y') {
                let detail = format!("{old} to {new} is {verdicts}: {}", response["messages"]);
                self.report(case, Difference::Compatibility, detail);
            }
        }
    }

    async fn write(&self, topic: &str, records: &[(u32, Vec<u8>)]) -> Result<Value, Value> {
        let framed = |(id, payload): &(u32, Vec<u8>)| [&[0][..], &id.to_be_bytes(), payload].concat();
        let records: Vec<_> =
            records.iter().map(|it| json!({"value": {"base64": STANDARD.encode(framed(it))}})).collect();
        self.send(Method::POST, &format!("api/v1/topics/{topic}/records"), &json!({"records": records})).await
    }

    /// Writes to a topic that validates payloads. `id` belongs to its subject.
    async fn check_validation(&self, case: &Case, id: u32) {
        let records = case.records(Form::Plain).map(|it| (it.payload(), !it.invalid));
        for (payload, is_valid) in records.chain(case.invalid.iter().map(|it| (it.clone().into(), false))) {
            let text = String::from_utf8_lossy(&payload).into_owned();
            let result = self.write(case.format, &[(id, payload)]).await;
            if let Err(problem) = &result {
                assert_eq!(problem["code"], "INVALID_RECORD", "{problem}");
            }
            if result.is_ok() != is_valid {
                self.report(case, Difference::Validation, format!("{text:?}: {result:?}"));
            }
        }
    }

    async fn check_values(&self, records: &[(&Case, &Record, Writer)]) {
        for part in records.chunks(500) {
            let part: Vec<_> = part.iter().map(|(_, record, (_, id))| (*id, record.payload())).collect();
            self.write("decoded", &part).await.unwrap();
        }
        let mut read = Vec::new();
        while read.len() < records.len() {
            let path =
                format!("api/v1/topics/decoded/partitions/0/records?offset={}&format=decoded", read.len());
            let mut page = self.send(Method::GET, &path, &Value::Null).await.unwrap();
            let page = page["records"].as_array_mut().unwrap();
            assert!(!page.is_empty(), "{path}");
            read.append(page);
        }
        for ((case, record, (form, _)), read) in records.iter().zip(read) {
            if read["valueFormat"] != "decoded"
                || read["valueSchema"]["message"].as_str() != record.message.as_deref()
                || !is_same_value(&read["value"], &record.value())
            {
                self.report(
                    case,
                    Difference::Value,
                    format!("{form:?}: {} is read as {read}", record.value()),
                );
            }
        }
    }
}

fn read_file(name: &str) -> String {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/schema-corpus");
    std::fs::read_to_string(directory.join(name)).unwrap()
}

fn id_of(version: &Value) -> u32 {
    version["id"].as_u64().unwrap().try_into().unwrap()
}

/// Like `==`, but `1.0` equals `1`.
fn is_same_value(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Array(a), Value::Array(b)) => {
            a.len() == b.len() && a.iter().zip(b).all(|(a, b)| is_same_value(a, b))
        }
        (Value::Object(a), Value::Object(b)) => {
            a.keys().eq(b.keys()) && a.values().zip(b.values()).all(|(a, b)| is_same_value(a, b))
        }
        (Value::Number(a), Value::Number(b)) if a.is_f64() || b.is_f64() => a.as_f64() == b.as_f64(),
        _ => a == b,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_corpus_has_the_results_of_confluent() {
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
    let url = cluster.config().brokers[0].url.clone();
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let replay = &Replay { http, url, differences: RefCell::default() };
    let shell = Shell::new(&mut cluster);
    run(&shell, &["topic", "create", "decoded", "-p", "1"]).await;
    for topic in FORMATS {
        let settings = "-c confluent.value.schema.validation=true -c schema.validation.mode=payload";
        run(&shell, &format!("topic create {topic} -p 1 {settings}").split(' ').collect::<Vec<_>>()).await;
        replay.set_level(&format!("config/{topic}-value"), "NONE").await;
    }
    cluster.wait_for_metadata().await;

    // Each format keeps its order, because ids and references depend on the earlier cases.
    let corpus = FORMATS.map(Case::read);
    let accepted = join_all(corpus.iter().map(async |cases| {
        let mut accepted = Vec::new();
        for case in cases {
            let writers = replay.check_registration(case).await;
            if writers.iter().any(|(form, _)| *form == Form::Plain) {
                let version = replay.register(case, &format!("{}-value", case.format), Form::Plain).await;
                accepted.push((case, writers, id_of(&version.unwrap())));
            }
        }
        accepted
    }));
    let mut accepted: Vec<_> = accepted.await.into_iter().flatten().collect();
    let cases = stream::iter(&mut accepted);
    cases.for_each_concurrent(CONCURRENCY, |(case, writers, _)| replay.check_lookups(case, writers)).await;

    let all = || stream::iter(&accepted);
    all().for_each_concurrent(CONCURRENCY, |(case, _, id)| replay.check_validation(case, *id)).await;
    for (position, level) in ["BACKWARD", "FORWARD"].into_iter().enumerate() {
        replay.set_level("config", level).await;
        all().for_each_concurrent(CONCURRENCY, |(case, ..)| replay.check_changes(case, position)).await;
    }
    let mut records = Vec::new();
    for (case, writers, _) in &accepted {
        for &writer in writers {
            records.extend(case.records(writer.0).map(|record| (*case, record, writer)));
        }
    }
    replay.check_values(&records).await;

    let mut differences = replay.differences.take();
    let has_equal_values = |case: &Case| {
        !case.records.is_empty() && !differences.contains_key(&(case.name.clone(), Difference::Value))
    };
    let equal = accepted.iter().filter(|(case, ..)| has_equal_values(case)).count();
    println!("{equal} schemas have the same decoded values; {} records were compared", records.len());
    let mut errors = Vec::new();
    for paragraph in read_file("differences.txt").split("\n\n") {
        let (heading, names) = paragraph.split_once('\n').unwrap();
        let (difference, reason) = heading.split_once(": ").unwrap();
        let difference: Difference = serde_json::from_value(difference.into()).unwrap();
        for name in names.split_whitespace() {
            if differences.remove(&(name.to_owned(), difference)).is_none() {
                errors.push(format!("{name}: {difference:?} is listed, but does not occur: {reason}"));
            }
        }
    }
    errors.extend(differences.iter().map(|((name, kind), detail)| format!("{name}: {kind:?}: {detail}")));
    assert!(errors.is_empty(), "{} differences from Confluent:\n{}", errors.len(), errors.join("\n"));
    assert!(equal >= 1_000, "only {equal} schemas have the same decoded values");
}
