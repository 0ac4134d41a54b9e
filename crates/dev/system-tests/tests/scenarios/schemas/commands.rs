//! `dmq schema`, and the commands that decode and encode records.

use std::fmt::Write as _;

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use serde_json::{Value, json};
use testkit::{Cluster, DEADLINE, Storage, eventually};

use crate::{
    dmq,
    metrics::Scrape,
    shell::{CommandOutput, Shell},
};

const ID: &str = r#"{"name": "id", "type": "long"}"#;
const NOTE: &str = r#"{"name": "note", "type": "string"}"#;
const OPTIONAL_NOTE: &str = r#"{"name": "note", "type": "string", "default": ""}"#;

/// A cluster with one broker, and a directory for schema files.
struct Workplace {
    cluster: Cluster,
    shell: Shell,
}

impl Workplace {
    async fn start(topics: &[&str]) -> Self {
        let mut cluster =
            Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
        let this = Self { shell: Shell::new(&mut cluster), cluster };
        for topic in topics {
            this.run(&format!("topic create {topic}")).await;
        }
        this.cluster.wait_for_metadata().await;
        this
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.shell.directory().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    fn write_order(&self, name: &str, fields: &[&str]) {
        self.write(
            name,
            &format!(r#"{{"type": "record", "name": "Order", "fields": [{}]}}"#, fields.join(",")),
        );
    }

    async fn expect(&self, exit: i32, line: &str, input: &str) -> CommandOutput {
        let args: Vec<&str> = line.split(' ').chain(["--timeout", "60s"]).collect();
        let output = self.shell.run_with_input(&args, input).await;
        assert_eq!(output.exit, exit, "{line}: {}{}", output.stdout, output.stderr);
        output
    }

    async fn run(&self, line: &str) -> CommandOutput {
        self.expect(0, line, "").await
    }

    async fn produce(&self, args: &str, input: &str) {
        self.expect(0, &format!("produce {args}"), input).await;
    }

    /// Writes binary values.
    async fn produce_bytes(&self, topic: &str, values: impl IntoIterator<Item = Vec<u8>>) {
        let mut lines = String::new();
        for value in values {
            writeln!(lines, "{}", json!({"value": {"base64": BASE64.encode(value)}})).unwrap();
        }
        self.produce(&format!("{topic} --json"), &lines).await;
    }

    /// Returns these fields of each line of `dmq consume --json`.
    async fn consume(&self, args: &str, fields: &[&str]) -> Vec<Value> {
        let lines = self.run(&format!("consume {args} --json")).await.stdout;
        lines.lines().map(|line| select(&line.parse().unwrap(), fields)).collect()
    }

    async fn stored(&self, topic: &str) -> Vec<Value> {
        self.consume(&format!("{topic} --raw"), &["key", "value", "headers"]).await
    }
}

fn select(object: &Value, fields: &[&str]) -> Value {
    fields.iter().map(|field| object[field].clone()).collect()
}

fn rows(list: &Value, fields: &[&str]) -> Value {
    list.as_array().unwrap().iter().map(|row| select(row, fields)).collect()
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} in:\n{text}");
}

/// sr#209, sr#438: two compatible steps are incompatible together.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_finds_old_versions_and_the_records_that_a_schema_cannot_read() {
    let site = Workplace::start(&["orders -p 2"]).await;
    site.write_order("1.avsc", &[ID]);
    site.write_order("2.avsc", &[ID, OPTIONAL_NOTE]);
    site.write_order("3.avsc", &[ID, NOTE]);
    assert_has(&site.expect(2, "schema check orders-value 1.avsc", "").await.stderr, &["--allow-new"]);
    let first = site.run("schema check orders-value 1.avsc --allow-new").await.stdout;
    assert_has(&first, &["has no versions yet"]);
    for is_new in [true, false] {
        let added = site.run("schema add orders-value 1.avsc -o json").await.json();
        assert_eq!(select(&added, &["version", "id", "isNew"]), json!([1, 1, is_new]));
    }
    let misspelled = site.expect(2, "schema check ordrs-value 3.avsc", "").await.stderr;
    assert_has(&misspelled, &["did you mean `orders-value`?"]);
    let topic = site.expect(2, "schema check orders 3.avsc", "").await.stderr;
    assert_has(&topic, &["is a topic", "`orders-value`"]);
    assert_has(&site.expect(2, "schema usage orders-value", "").await.stderr, &["`dmq schema usage orders`"]);
    let refused = site.expect(1, "schema check orders-value 3.avsc", "").await.stdout;
    assert_has(&refused, &["incompatible with version 1", "+ Order.note", "fix: "]);
    assert_has(&site.expect(1, "schema add orders-value 3.avsc", "").await.stderr, &[refused.trim_end()]);
    site.produce("orders --schema orders-value -p 1", &"{\"id\": 1}\n".repeat(3)).await;
    site.run("schema add orders-value 2.avsc").await;
    site.produce("orders --schema orders-value -p 1", &"{\"id\": 2, \"note\": \"n\"}\n".repeat(200)).await;
    site.produce("orders -p 0", "plain\n").await;

    let warned = site.run("schema check orders-value 3.avsc").await.stdout;
    assert_has(&warned, &["compatible (BACKWARD)\nwarnings for version 1", "Order.note"]);
    let checked = site.expect(1, "schema check orders-value 3.avsc --records 9 -o json", "").await;
    let records = checked.stdout.parse::<Value>().unwrap()["records"].take();
    assert_eq!(select(&records, &["checked", "failed", "skipped", "isSample"]), json!([8, 1, 1, true]));
    assert_eq!(rows(&records["versions"], &["version", "checked", "failed"]), json!([[2, 7, 0], [1, 1, 1]]));
    let all = site.expect(1, "schema check orders-value 3.avsc --records 1000", "").await.stdout;
    assert_has(&all, &["203 records of orders: 3 fail", "3 records, 3 fail, first at 1:0"]);
    assert!(!all.contains("sample"), "{all}");
    site.run("schema check orders-value 2.avsc --records 1000").await;

    assert_has(
        &site.run("schema diff orders-value").await.stdout,
        &["--- orders-value:1", "note", "compatible"],
    );
    let diff = site.run("schema diff orders-value 1 3.avsc").await.stdout;
    assert_has(&diff, &["+++ 3.avsc", "incompatible with version 1"]);
    let config =
        site.run("schema config orders-value --compatibility backward-transitive -o json").await.json();
    assert_eq!(select(&config, &["compatibilityLevel", "mode"]), json!(["BACKWARD_TRANSITIVE", "READWRITE"]));
    site.expect(1, "schema check orders-value 3.avsc", "").await;
    assert_has(&site.run("schema config orders-value --mode readonly").await.stdout, &["READONLY"]);
    site.run("schema config orders-value --reset").await;
    assert_has(&site.run("schema add orders-value 3.avsc").await.stderr, &["warnings for version 1"]);
    assert_has(&site.expect(1, "schema get order-value", "").await.stderr, &["did you mean `orders-value`?"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_version_is_deleted_permanently_only_if_no_record_uses_it() {
    let site = Workplace::start(&["orders --retention forever", "gone"]).await;
    site.write_order("1.avsc", &[ID]);
    site.write_order("2.avsc", &[ID, OPTIONAL_NOTE]);
    site.write_order("3.avsc", &[OPTIONAL_NOTE]);
    for version in 1..=3 {
        site.run(&format!("schema add orders-value {version}.avsc")).await;
    }
    site.produce("orders --schema orders-value:1 --timestamp 1000", "{\"id\": 1}\n").await;
    site.run("consume orders --group slow").await;
    site.produce("orders --schema orders-value:2", "{\"id\": 2}\n{\"id\": 3}\n").await;
    site.produce_bytes("orders", [b"text".to_vec(), vec![0, 0, 0, 0, 99, 2]]).await;
    let usage = site.run("schema usage orders -o json").await.json();
    assert_eq!(
        rows(&usage, &["kind", "version", "records", "ids", "unreadBy"]),
        json!([
            ["version", 1, 1, null, []],
            ["version", 2, 2, null, ["slow"]],
            ["version", 3, 0, null, []],
            ["unknown", null, 1, ["99"], ["slow"]],
            ["none", null, 1, null, ["slow"]],
        ])
    );
    assert_eq!(select(&usage[0], &["firstTimestamp", "lastTimestamp"]), json!([1000, 1000]));
    assert_eq!([0, 2].map(|row| usage[row]["latestWriters"].as_array().unwrap().len()), [1, 0]);

    site.run("schema delete orders-value:1").await;
    assert_eq!(site.consume("orders --to 1", &["value"]).await, [json!([{"id": 1}])]);
    site.run("topic copy orders copies --to 1").await;
    site.run("topic trim orders --before-offset 1 --execute").await;
    let used = site.expect(1, "schema delete orders-value:1 --permanent", "").await.stderr;
    assert_has(&used, &["record 0:0 of `copies` uses version 1"]);
    site.run("topic delete gone").await;
    let unknown = site.expect(1, "schema delete orders-value:3 --permanent", "").await.stderr;
    assert_has(&unknown, &["nothing was deleted", "gone", "--topic"]);
    site.run("topic restore gone").await;
    site.cluster.wait_for_metadata().await;
    site.run("schema delete orders-value:3 --permanent --dry-run").await;
    let versions =
        async || rows(&site.run("schema list --all -o json").await.json(), &["version", "deleted"]);
    assert_eq!(versions().await, json!([[1, true], [2, false], [3, false]]));
    site.run("schema delete orders-value:3 --permanent").await;
    site.run("schema delete orders-value:1 --permanent --topic orders").await;
    assert_eq!(versions().await, json!([[2, false]]));
    site.run("schema delete orders-value").await;
    assert_eq!(site.run("schema list -o json").await.json(), json!([]));
}

/// The name and the text of a file.
type SchemaFile = (&'static str, &'static str);

/// For each format: the subject of the import, its file, a file that imports it, and a value.
const IMPORTING: [(&str, [SchemaFile; 2], &str); 3] = [
    (
        "shop.Money",
        [
            (
                "money.avsc",
                r#"{"type":"record","name":"shop.Money","fields":[{"name":"cents","type":"long"}]}"#,
            ),
            (
                "order.avsc",
                r#"{"type":"record","name":"shop.Order","fields":[{"name":"total","type":"Money"}]}"#,
            ),
        ],
        r#"{"total":{"cents":9007199254740993}}"#,
    ),
    (
        "shop/money.proto",
        [
            ("shop/money.proto", "syntax = \"proto3\"; message Money { int32 cents = 1; }"),
            (
                "shop/order.proto",
                "syntax = \"proto3\"; import \"shop/money.proto\"; message A {} message Order { Money total = 1; }",
            ),
        ],
        r#"{"total":{"cents":5}}"#,
    ),
    (
        "money.json",
        [
            ("money.json", r#"{"properties":{"cents":{"type":"number"}}}"#),
            ("order.json", r#"{"properties":{"total":{"$ref":"money.json"}}}"#),
        ],
        r#"{"total":{"cents":19.90}}"#,
    ),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn imports_are_registered_and_the_output_of_consume_is_input_for_produce() {
    let site = Workplace::start(&["t0", "t1", "t2", "all", "again"]).await;
    site.expect(0, "schema add all-key - --format avro", r#""string""#).await;
    let mut text_lines = String::new();
    for (index, (import, files, value)) in IMPORTING.into_iter().enumerate() {
        files.iter().for_each(|(name, text)| site.write(name, text));
        let subject = format!("t{index}-value");
        let file = files[1].0;
        let added = site.run(&format!("schema add {subject} {file} -o json")).await.json();
        assert_eq!(rows(&added["imports"], &["subject", "version"]), json!([[import, 1]]));
        assert_has(&site.run(&format!("schema check {subject} {file}")).await.stdout, &["this is version 1"]);
        assert_has(&site.run(&format!("schema get --id {}", added["id"])).await.stderr, &[&subject, import]);
        let referenced = site.expect(1, &format!("schema delete {import} --dry-run"), "").await.stderr;
        assert_has(&referenced, &[&format!("version 1 of `{subject}` references")]);

        let message = if file.ends_with(".proto") { " --message Order" } else { "" };
        let options = format!("--schema {subject}{message} --key-schema all-key -K =");
        let input = format!("k{index}={value}\nk{index}={{\"total\":{{\"cents\":[]}}}}\n");
        let error = site.expect(1, &format!("produce all {options}"), &input).await.stderr;
        assert_has(
            &error,
            &["line 2: the value does not match version 1", "cents", "after writing 1 record"],
        );
        let text = site.run(&format!("consume all --key k{index} --format %k=%s\\n")).await;
        assert_eq!(text.stdout, format!("\"k{index}\"={value}\n"));
        assert_has(&text.stderr, &[&format!("decoding values with version 1 of `{subject}`")]);
        site.produce(&format!("t{index} {options}"), &text.stdout).await;
        assert_eq!(site.stored(&format!("t{index}")).await[0], site.stored("all").await[index]);
        text_lines += &format!("{value}\n");
    }
    assert_eq!(site.run("consume all").await.stdout, text_lines);
    assert_eq!(site.run("consume all --where value.total.cents=5 --count-only").await.stdout, "1\n");

    // A tombstone, a truncated payload and an unknown id pass through unchanged.
    site.produce("all --key-schema all-key -K = --empty-as-null", "k0=\n").await;
    site.produce_bytes("all", [vec![0, 0, 0, 0, 1, 0xfe], vec![0, 0, 0, 0, 99, 0xfe]]).await;
    site.produce("again --json", &site.run("consume all --json").await.stdout).await;
    let stored = site.stored("all").await;
    assert_eq!(site.stored("again").await, stored);
    site.run("topic copy all selected --grep cents").await;
    assert_eq!(site.stored("selected").await, stored[..3]);

    // The tombstone has the encoded key.
    site.run("produce t0 --key k0 --tombstone").await;
    assert_eq!(site.run("consume t0 --latest-per-key").await.stdout, "");
    for (args, warns) in [("t0", true), ("t0 --empty-as-null", false), ("all", false)] {
        let stderr = site.expect(0, &format!("produce {args}"), "\n").await.stderr;
        assert_eq!(stderr.contains("add --schema t0-value"), warns, "{args}: {stderr}");
    }

    // The registry does not have the changed import, so the command compares the schemas itself.
    site.write("money.avsc", &IMPORTING[0].1[0].1.replace("long", "boolean"));
    let changed = site.expect(1, "schema check t0-value order.avsc", "").await.stdout;
    assert!(
        changed.starts_with("incompatible") && changed.contains("import `shop.Money`: incomp"),
        "{changed}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_that_cannot_be_decoded_are_bytes_with_a_reason_unless_they_are_plain() {
    let site = Workplace::start(&["numbers", "orders"]).await;
    // Each of these looks like another schema id.
    site.produce_bytes("numbers", (0..2000_u64).map(|number| (number << 32).to_be_bytes().to_vec())).await;
    let raw = site.run("consume numbers --json --raw").await.stdout;
    let http = reqwest::Client::builder().no_proxy().build().unwrap();
    let url = &site.cluster.config().brokers[0].url;
    let requests = async || {
        let scrape = Scrape::fetch(&http, url).await;
        let counts = scrape.series().filter(|it| it.starts_with("dmq_http_request_duration_seconds_count"));
        counts.filter(|it| it.contains("/schemas")).filter_map(|it| scrape.value(it)).sum::<f64>()
    };
    site.write_order("order.avsc", &[ID]);
    for has_schemas in [false, true] {
        if has_schemas {
            site.run("schema add orders-value order.avsc").await;
        }
        let before = requests().await;
        let output = site.run("consume numbers --json").await;
        assert_eq!((output.stdout.as_str(), output.stderr.as_str()), (raw.as_str(), ""));
        let sent = requests().await - before;
        assert!((1.0..100.0).contains(&sent), "{sent} requests");
    }

    site.produce_bytes("orders", [vec![0, 0, 0, 0, 1, 0xfe], vec![0, 0, 0, 0, 99, 0xfe]]).await;
    let header = json!({"value": "\u{e}", "headers": {"__value_schema_id": "\0\0\0\0\u{1}"}});
    site.produce("orders --json", &header.to_string()).await;
    let records = site.consume("orders", &["value", "valueSchema"]).await;
    assert_eq!((&records[0][0], &records[0][1]["version"]), (&json!({"base64": "AAAAAAH+"}), &json!(1)));
    assert!(records[0][1]["error"].is_string(), "{records:?}");
    assert_eq!(records[1][1], json!({"id": 99, "error": "the registry has no schema 99"}));
    assert_eq!(records[2][0], json!({"id": 7}));
    let notes = site.run("consume orders --format %o\\n").await.stderr;
    assert_has(&notes, &["the value of record 0:1 in `orders` remains bytes: the registry has no schema 99"]);
    site.produce("orders --json", &site.run("consume orders --from 2 --json").await.stdout).await;
    assert_eq!(site.stored("orders").await[3], json!([null, "\0\0\0\0\u{1}\u{e}", []]));

    // The same ids mean nothing in another cluster.
    let other = Workplace::start(&["orders"]).await;
    other.produce_bytes("orders", [vec![0, 0, 0, 0, 1, 14]]).await;
    let broker = &other.cluster.config().brokers[0];
    let foreign = format!("orders --bootstrap {}:{}", broker.host, broker.kafka_port.unwrap());
    assert_eq!(site.run(&format!("consume {foreign}")).await.stdout, "\0\0\0\0\u{1}\u{e}\n");
    let refused = site.expect(2, &format!("produce {foreign} --schema orders-value"), "{\"id\": 1}").await;
    assert_has(&refused.stderr, &["--metadata"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_rejected_record_is_reported_with_its_line_and_path() {
    let validated = "orders -c confluent.value.schema.validation=true -c schema.validation.mode=payload";
    let site = Workplace::start(&[validated, "plain"]).await;
    site.write_order("order.avsc", &[ID, NOTE]);
    site.run("schema add orders-value order.avsc").await;
    let described = site.run("topic describe orders").await.stdout;
    assert_has(
        &described,
        &["schema validation: rejects records that do not match", "values: subject orders-value"],
    );
    assert!(!site.run("topic describe plain").await.stdout.contains("schema validation"));
    assert_has(
        &site.run("topic config plain -c schema.validation.mode=payload").await.stderr,
        &["no effect"],
    );
    let valid = json!({"value": {"id": 1, "note": ""}, "valueSchema": "orders-value"});
    let input = format!("{valid}\n{valid}\n{}\n{valid}\n", json!({"value": "\0\0\0\0\u{1}\u{2}\u{8}"}));
    let error = eventually("the leader responds", DEADLINE, async || {
        let output = site.shell.run_with_input(&["produce", "orders", "--json"], &input).await;
        if output.exit == 1 { Ok(output.stderr) } else { Err(output.stderr) }
    });
    assert_has(&error.await, &["line 3: ", "INVALID_RECORD", "value: Order.note", "--schema"]);
    let logged = site.run("logs brokers --event schemas.invalid_record").await.stdout;
    assert_has(&logged, &["was rejected", "value: Order.note"]);
}
