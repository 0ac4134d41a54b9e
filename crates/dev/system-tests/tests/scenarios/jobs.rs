//! Job queues and delay topics on real processes. The broker that owns the queues is killed while
//! workers have jobs and records wait for their time.

use std::{collections::BTreeSet, fs, time::Duration};

use metadata_client::api;
use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use reqwest::Method;
use serde_json::{Value, json};
use testkit::{Cluster, Storage, wait_until};
use tokio::time::timeout;

use crate::{dmq, rest::Rest, shell::Shell, topic};

const JOBS: usize = 400;

/// Deadline for the new owner.
const DEADLINE: Duration = Duration::from_secs(60);

/// Takes jobs and returns the response with their numbers.
async fn take(rest: &Rest, turn: usize, max_wait_ms: u64) -> (Value, BTreeSet<u64>) {
    let request = json!({"maxJobs": 30, "leaseMs": 600_000, "maxWaitMs": max_wait_ms});
    let taken = rest.post(turn, "queues/mail/take", &request).await;
    let numbers = taken["jobs"].as_array().unwrap().iter().map(|job| job["body"]["n"].as_u64().unwrap());
    let numbers = numbers.collect();
    (taken, numbers)
}

/// Kills the broker that owns a queue, and waits for the next owner.
async fn kill_owner(cluster: &mut Cluster, rest: &mut Rest, queue: &str) {
    let owner = rest.get(&format!("queues/{queue}")).await["brokerId"].as_i64().unwrap();
    rest.kill(cluster, owner).await;
    wait_until("another broker owns the queue", DEADLINE, async || {
        rest.send(0, Method::GET, &format!("queues/{queue}"), &Value::Null).await.0 == 200
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_job_is_lost_or_runs_twice_when_its_broker_is_killed() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let mut rest = Rest::new(&mut cluster);
    let jobs: Vec<Value> = (0..JOBS).map(|n| json!({"id": n.to_string(), "body": {"n": n}})).collect();
    let request = json!({"jobs": jobs});
    let accepted = rest.post(0, "queues/mail/jobs?create=true", &request).await;
    assert!(accepted.as_array().unwrap().iter().all(|job| job["state"] == "ready"), "{accepted}");

    // One worker has finished its jobs when the owner is killed, another one has not.
    let (finished, finished_jobs) = take(&rest, 0, 0).await;
    let (running, running_jobs) = take(&rest, 1, 0).await;
    assert_eq!((finished_jobs.len(), running_jobs.len()), (30, 30));
    let acked = rest.post(2, "queues/mail/ack", &json!({"lease": finished["lease"]})).await;
    assert_eq!(acked["acknowledged"], 30);
    kill_owner(&mut cluster, &mut rest, "mail").await;

    // The producer repeats its request, because it may have missed the response.
    let again = rest.post(0, "queues/mail/jobs", &request).await;
    let done = again.as_array().unwrap().iter().filter(|job| job["state"] == "done").count();
    assert_eq!(done, 30);
    let mut received = BTreeSet::new();
    let mut turn = 0;
    while received.len() < JOBS - 60 {
        let (taken, numbers) = take(&rest, turn, 20_000).await;
        assert!(!numbers.is_empty(), "{} jobs were received", received.len());
        assert!(numbers.is_disjoint(&received) && numbers.is_disjoint(&finished_jobs), "a job runs twice");
        assert!(numbers.is_disjoint(&running_jobs), "the lease survives the failover");
        received.extend(numbers);
        let acked = rest.post(turn + 1, "queues/mail/ack", &json!({"lease": taken["lease"]})).await;
        assert_eq!(acked["left"], 0);
        turn += 1;
    }
    let acked = rest.post(0, "queues/mail/ack", &json!({"lease": running["lease"]})).await;
    assert_eq!(acked["acknowledged"], 30, "the worker finishes its jobs at the new owner");
    let queue = rest.get("queues/mail").await;
    for state in ["ready", "scheduled", "taken", "dead"] {
        assert_eq!(queue[state], 0, "{queue}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delayed_messages_arrive_once_when_their_broker_is_killed() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    for name in ["orders", "orders.later"] {
        cluster.client().call(&api::create_topic(&topic(name, 2, 3))).await.unwrap();
    }
    let mut rest = Rest::new(&mut cluster);
    wait_until("the brokers know the topics", DEADLINE, async || {
        let settings = json!({"deliverTo": "orders"});
        rest.send(0, Method::PUT, "queues/orders.later", &settings).await.0 == 200
    })
    .await;
    // They are due one after the other, before and after the failover.
    let record = |n: usize| {
        let delay_ms = (n * 20).to_string();
        json!({"value": n, "partition": n % 2, "headers": [{"key": "dmq-delay-ms", "value": delay_ms}]})
    };
    let records: Vec<Value> = (0..JOBS).map(record).collect();
    rest.post(0, "topics/orders.later/records", &json!({"records": records})).await;
    wait_until("some messages have arrived", DEADLINE, async || !messages(&rest).await.is_empty()).await;
    kill_owner(&mut cluster, &mut rest, "orders.later").await;

    wait_until("all messages have arrived", DEADLINE, async || messages(&rest).await.len() >= JOBS).await;
    wait_until("nothing waits", DEADLINE, async || {
        let queue = rest.get("queues/orders.later").await;
        ["ready", "scheduled", "taken", "dead"].iter().all(|state| queue[*state] == 0)
    })
    .await;
    let mut numbers = messages(&rest).await;
    numbers.sort_unstable();
    assert_eq!(numbers, (0..JOBS as u64).collect::<Vec<_>>(), "each message arrives once");
}

/// Returns the values of all records in `orders`.
async fn messages(rest: &Rest) -> Vec<u64> {
    let mut values = Vec::new();
    for partition in 0..2 {
        let path = format!("topics/orders/partitions/{partition}/records?offset=earliest&maxRecords=1000");
        // A partition has no leader for a moment.
        let (status, page) = rest.send(0, Method::GET, &path, &Value::Null).await;
        if status != 200 {
            return Vec::new();
        }
        let records = page["records"].as_array().unwrap();
        values.extend(records.iter().map(|record| record["value"].as_str().unwrap().parse::<u64>().unwrap()));
    }
    values
}

/// Runs a command that must succeed, and returns its output.
async fn run(shell: &Shell, args: &[&str]) -> String {
    let output = shell.run(args).await;
    assert_eq!(output.exit, 0, "{args:?}: {}{}", output.stdout, output.stderr);
    output.stdout
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shell_can_work_on_jobs() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let shell = Shell::new(&mut cluster);
    take_fail_and_finish(&shell).await;
    run_commands(&shell).await;
    extend_leases(&shell).await;
    mistakes(&shell).await;
}

async fn take_fail_and_finish(shell: &Shell) {
    run(shell, &["job", "add", "mail", r#"{"to": "ann"}"#, "--id", "a", "--create"]).await;
    let take = async || {
        let taken = run(shell, &["job", "take", "mail", "--wait", "20s", "-o", "json"]).await;
        serde_json::from_str::<Value>(&taken).unwrap()
    };
    let taken = take().await;
    assert_eq!(taken["jobs"][0]["body"], json!({"to": "ann"}), "{taken}");
    let lease = taken["lease"].as_str().unwrap();
    let failed = run(shell, &["job", "fail", "mail", lease, "--error", "no address", "--dead"]).await;
    assert!(failed.contains("dead"), "{failed}");
    let redrive = ["job", "redrive", "mail", "--error", "address"];
    let plan = shell.run(&redrive).await;
    assert_eq!(plan.stdout, "a\n");
    let execution = "  dmq job redrive mail --error address --execute\n";
    assert!(plan.stderr.ends_with(execution), "{}", plan.stderr);
    let unknown = shell.run(&["job", "redrive", "mail", "a", "typo"]).await;
    assert_eq!(unknown.stdout, "a\n");
    assert!(unknown.exit == 1 && unknown.stderr.contains("dead job for `typo`\n"), "{}", unknown.stderr);
    // The job is still dead.
    assert_eq!(run(shell, &[&redrive[..], &["--execute"]].concat()).await, "a\n");
    let taken = take().await;
    let acked = run(shell, &["job", "ack", "mail", taken["lease"].as_str().unwrap()]).await;
    assert_eq!(acked, "finished 1 job\n");
}

/// Each job is the input of a command, whose exit code and errors are the result.
async fn run_commands(shell: &Shell) {
    let large = "x".repeat(100_000);
    let added = shell.run_with_input(&["job", "add", "mail", "-", "--id", "large"], &large).await;
    assert_eq!(added.exit, 0, "{}", added.stderr);
    for id in ["good", "bad"] {
        run(shell, &["job", "add", "mail", id, "--id", id]).await;
    }
    let script = r#"cat > "$DMQ_JOB_ID"; [ "$DMQ_JOB_ID" != bad ] || { echo "no address" >&2; exit 1; }"#;
    run(shell, &["job", "work", "mail", "--drain", "--", "sh", "-c", script]).await;
    for (id, body) in [("large", large.as_str()), ("good", "good"), ("bad", "bad")] {
        assert!(fs::read_to_string(shell.directory().join(id)).unwrap() == body, "{id}");
    }
    let describe = async |id: &str| {
        let job = run(shell, &["job", "describe", "mail", id, "-o", "json"]).await;
        serde_json::from_str::<Value>(&job).unwrap()
    };
    for id in ["large", "good"] {
        assert_eq!(describe(id).await["state"], "done", "{id}");
    }
    assert_eq!(describe("bad").await["error"], "no address");

    run(shell, &["job", "add", "files", "x", "--id", "x", "--create"]).await;
    assert_eq!(shell.run(&["job", "work", "files", "--", "./missing"]).await.exit, 2);
    let job = run(shell, &["job", "describe", "files", "x", "-o", "json"]).await;
    assert!(job.contains("./missing: No such file"), "the error of the attempt: {job}");
}

/// Commands that would lose a body, or report a change that they have not made, fail.
async fn mistakes(shell: &Shell) {
    let expect = async |line: &str, exit: i32, text: &str| {
        let output = shell.run(&line.split(' ').collect::<Vec<_>>()).await;
        assert!(output.exit == exit && output.stderr.contains(text), "{line}: {}", output.stderr);
    };
    expect("job add typos x --create --at 2h", 2, "use --delay").await;
    for line in ["job add typos x", "job work typos --drain -- cat"] {
        expect(line, 1, "does not exist\n     add --create").await;
    }
    expect("job work fresh --drain --create -- cat", 0, "").await;
    expect("job take fresh --jobs 5000", 1, "--jobs is 5000").await;
    expect("job add typos x --create --id x", 0, "").await;
    let taken = shell.run(&["job", "take", "typos", "--wait", "20s", "-o", "json"]).await.json();
    let lease = taken["lease"].as_str().unwrap();
    for verb in ["ack", "fail"] {
        expect(&format!("job {verb} typos {lease} y"), 1, "does not hold these jobs: y").await;
    }
    expect("job cancel typos x", 0, "deleted job `x`").await;
    expect("job cancel typos x", 0, "already canceled").await;
    expect("job cancel slow x", 1, "has already run").await;
    expect("job schedule typos clean files --every 1d", 0, "").await;
    expect("job schedule typos clean --every 2d", 2, "would lose its body").await;
    expect("job schedule typos clean files --every 2d", 0, "replaced schedule").await;
}

/// A command can take longer than the lease. In the meantime, other workers do not get its job.
async fn extend_leases(shell: &Shell) {
    run(shell, &["job", "add", "slow", "x", "--id", "x", "--create"]).await;
    let script = r#""$0" job take slow --wait 10s -o json > taken"#;
    let program = dmq().to_str().unwrap();
    run(shell, &["job", "work", "slow", "--drain", "--lease", "6s", "--", "sh", "-c", script, program]).await;
    let taken = fs::read_to_string(shell.directory().join("taken")).unwrap();
    let taken: Value = serde_json::from_str(&taken).unwrap();
    assert_eq!(taken["jobs"], json!([]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_worker_runs_several_jobs_and_takes_no_more() {
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
    let shell = Shell::new(&mut cluster);
    let rest = Rest::new(&mut cluster);
    let ids = ["a", "b", "c", "d", "e"];
    for id in ids {
        crate::shell::run(&shell, &["job", "add", "mail", id, "--id", id, "--create"]).await;
    }
    let script = "touch $DMQ_JOB_ID; printf 'sending ' >&2; until [ -e go ]; do sleep 0.1; done; cat >&2";
    let work = ["job", "work", "mail", "-j", "3", "--lease", "15s", "--drain", "--", "sh", "-c", script];
    let worker = shell.start(&work);
    let started = || ids.iter().filter(|id| shell.directory().join(id).exists()).count();
    wait_until("three commands run", DEADLINE, async || started() >= 3).await;
    let lease_ends = async || -> Vec<i64> {
        let taken = rest.get("queues/mail/jobs?state=taken").await;
        taken["jobs"].as_array().unwrap().iter().map(|job| job["leaseEndsAt"].as_i64().unwrap()).collect()
    };
    let last_end = lease_ends().await.into_iter().max().unwrap();
    wait_until("each lease is extended", DEADLINE, async || {
        lease_ends().await.iter().filter(|end| **end > last_end).count() == 3
    })
    .await;
    let queue = rest.get("queues/mail?explain").await;
    assert_eq!([&queue["taken"], &queue["busyWorkers"], &queue["ready"]], [3, 3, 2], "{queue}");
    assert!(queue["explanation"]["text"].as_str().unwrap().starts_with("mail "), "{queue}");

    kill(Pid::from_raw(worker.id().unwrap().try_into().unwrap()), Signal::SIGTERM).unwrap();
    assert!(timeout(DEADLINE, worker.wait_with_output()).await.unwrap().unwrap().status.success());
    let queue = rest.get("queues/mail").await;
    assert_eq!([&queue["taken"], &queue["ready"]], [0, 5], "{queue}");

    fs::write(shell.directory().join("go"), "").unwrap();
    let output = crate::shell::run(&shell, &work).await.stderr;
    for id in ids {
        assert!(output.lines().any(|line| line == format!("[{id}] sending {id}")), "{output}");
        assert_eq!(rest.get(&format!("queues/mail/jobs/{id}")).await["state"], "done");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delivering_existing_records_requires_force() {
    let mut cluster =
        Cluster::start(dmq(), Storage::Sqlite, |spec| (spec.nodes, spec.brokers) = (1, 1)).await;
    let shell = Shell::new(&mut cluster);
    let run = async |line: &str| shell.run(&line.split(' ').collect::<Vec<_>>()).await;
    for topic in ["orders", "later"] {
        assert_eq!(run(&format!("topic create {topic} -p 1")).await.exit, 0);
    }
    crate::shell::produce(&shell, "orders", "a\nb\n").await;
    let swapped = run("job queue orders --deliver-to later").await;
    assert!(swapped.exit != 0 && swapped.stderr.contains("up to 2 records"), "{}", swapped.stderr);
    assert_ne!(run("job queue orders").await.exit, 0, "the refusal creates no queue");
    assert_eq!(run("job queue orders --deliver-to later --force").await.exit, 0);
    assert_eq!(run("job queue orders --deliver-to later").await.exit, 0, "a repetition changes nothing");
    wait_until("the queue is drained", DEADLINE, async || {
        let refused = run("job delete-queue orders").await;
        assert_ne!(refused.exit, 0);
        refused.stderr.contains("would deliver them again")
    })
    .await;
    assert_eq!(run("job delete-queue orders --force").await.exit, 0);
}
