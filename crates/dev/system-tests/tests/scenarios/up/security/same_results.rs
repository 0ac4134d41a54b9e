//! Programs get the same results from a cluster with TLS, logins, permissions, quotas and the audit
//! log as from a cluster without security.

use serde_json::{Value, json};

use crate::up::{SecureCluster, TestDirectory, stderr};

/// A command with its input.
type Step = (&'static [&'static str], &'static str);

/// The options of `dmq consume` for all fields that do not depend on the time.
const FORMAT: &str = "%p %o %k %s\\n";

/// Commands of `dmq`. Some of them fail.
const STEPS: [Step; 10] = [
    (&["topic", "create", "orders", "--partitions", "3"], ""),
    (&["topic", "create", "orders", "--partitions", "3"], ""),
    (&["topic", "create", "not/valid"], ""),
    (&["produce", "orders", "--key-separator", ":"], "a:1\nb:2\nc:3\na:4\n"),
    (&["consume", "orders", "--format", FORMAT], ""),
    (&["consume", "orders", "--group", "readers", "--format", FORMAT], ""),
    (&["consume", "orders", "--group", "readers", "--format", FORMAT], ""),
    (&["consume", "orders", "--partition", "9"], ""),
    (&["topic", "config", "orders", "-c", "retention=12h"], ""),
    (&["topic", "config", "orders", "-c", "retention=never"], ""),
];

/// Commands of `dmq` that delete the data of [`STEPS`].
const LAST_STEPS: [Step; 4] = [
    (&["group", "delete", "readers"], ""),
    (&["group", "delete", "readers"], ""),
    (&["topic", "delete", "orders"], ""),
    (&["topic", "delete", "orders"], ""),
];

/// REST requests with their JSON bodies.
const REQUESTS: [(&str, Option<&str>); 5] = [
    ("orders/records", Some(r#"{"records": [{"partition": 0, "value": "from curl"}]}"#)),
    ("orders/records", Some(r#"{"records": "invalid"}"#)),
    ("orders/partitions/0/records", None),
    ("orders/partitions/9/records", None),
    ("missing/partitions/0/records", None),
];

/// The programs of a user. Without a password, the cluster has no security.
struct Programs<'a> {
    cluster: &'a SecureCluster,
    password: Option<&'a str>,
}

impl Programs<'_> {
    /// Returns the results of all programs, one on each line.
    async fn run(&self) -> String {
        let mut results = Vec::new();
        self.dmq(&STEPS, &mut results).await;
        let read = ["-C", "-q", "-e", "-o", "beginning", "-t", "orders", "-p", "0", "-f", FORMAT];
        for (args, input) in [(&["-P", "-t", "orders", "-p", "0"][..], "from kcat\n"), (&read[..], "")] {
            results.push(self.kcat(args, input).await);
        }
        for (path, body) in REQUESTS {
            results.push(self.curl(path, body).await);
        }
        self.dmq(&LAST_STEPS, &mut results).await;
        results.join("\n")
    }

    async fn dmq(&self, steps: &[Step], results: &mut Vec<String>) {
        let login = ["--security-directory", "ca", "--user", "alice", "--password-file", "ca/password"];
        let login: &[&str] = if self.password.is_some() { &login[..] } else { &[] };
        for (args, input) in steps {
            let output = self.cluster.run(testkit::dmq(), &[*args, login].concat(), input).await;
            let text = String::from_utf8(output.stdout).unwrap();
            // The partitions are read in any order. Other commands print ids and times.
            let mut records: Vec<&str> = text.lines().filter(|_| args[0] == "consume").collect();
            records.sort_unstable();
            results.push(format!("dmq {}: {:?} {records:?}", args.join(" "), output.status.code()));
        }
    }

    async fn kcat(&self, args: &[&str], input: &str) -> String {
        let output = match self.password {
            Some(password) => self.cluster.kcat("alice", password, args, input).await,
            None => {
                let broker = self.cluster.up.view["brokers"][0]["kafka"].as_str().unwrap();
                self.cluster.run("kcat", &[&["-b", broker][..], args].concat(), input).await
            }
        };
        assert!(output.status.success(), "{args:?}: {}", stderr(&output));
        format!("kcat {}: {}", args.join(" "), String::from_utf8_lossy(&output.stdout))
    }

    async fn curl(&self, path: &str, body: Option<&str>) -> String {
        let broker = self.cluster.up.view["brokers"][0]["url"].as_str().unwrap();
        let url = format!("{broker}/api/v1/topics/{path}");
        let login = self.password.map(|password| format!("alice:{password}"));
        let mut args = vec!["-s", "-m", "20", "-H", "content-type: application/json", url.as_str()];
        args.extend(login.iter().flat_map(|login| ["--cacert", "ca/ca.crt", "-u", login.as_str()]));
        args.extend(body.iter().flat_map(|body| ["-d", *body]));
        let output = self.cluster.run("curl", &args, "").await;
        let mut response: Value = serde_json::from_slice(&output.stdout).unwrap();
        if let Some(code) = response.get("code") {
            response = json!({"code": code});
        }
        remove_times(&mut response);
        format!("curl {path}: {response}")
    }
}

fn remove_times(json: &mut Value) {
    match json {
        Value::Object(fields) => {
            fields.remove("timestamp");
            fields.values_mut().for_each(remove_times);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_times),
        _ => {}
    }
}

/// Creates a user with all permissions, which are ordinary ACLs, and with a quota. Returns the
/// password.
async fn add_user(cluster: &SecureCluster) -> String {
    cluster.admin(&["allow", "alice", "admin"]).await;
    cluster.admin(&["quota", "set", "--for", "alice", "producer_byte_rate=100000000"]).await;
    let added = cluster.admin(&["user", "add", "alice"]).await;
    let password = added["password"].as_str().unwrap().to_owned();
    // A directory without the certificate of the administrator.
    let directory = cluster.directory.path().join("ca");
    std::fs::create_dir(&directory).unwrap();
    std::fs::copy(cluster.security_directory().join("ca.crt"), directory.join("ca.crt")).unwrap();
    std::fs::write(directory.join("password"), &password).unwrap();
    let login = format!("alice:{password}");
    cluster.wait_for_access("brokers", "/api/v1/groups", &login).await;
    // Commands read from any node, and do not retry a refused login.
    cluster.wait_for_access("metadataNodes", "/api/v1/metadata/brokers", &login).await;
    password
}

#[tokio::test]
async fn security_does_not_change_the_results_of_programs() {
    let directory = TestDirectory::new();
    let up = directory.start().await;
    let plain = SecureCluster { directory, up };
    let expected = Programs { cluster: &plain, password: None }.run().await;
    assert!(expected.contains("from kcat") && expected.contains("from curl"), "{expected}");
    plain.stop().await;

    let secure = SecureCluster::start().await;
    let password = add_user(&secure).await;
    let results = Programs { cluster: &secure, password: Some(&password) }.run().await;
    assert_eq!(results, expected);
    secure.stop().await;
}
