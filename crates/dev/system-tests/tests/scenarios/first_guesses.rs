//! Users of other tools type the commands that they know after `dmq`. Each of these guesses for a
//! common task either works, or its error message contains the correct command.

mod developers;
mod jobs;
mod machines;
mod schemas;

use std::time::{Duration, Instant};

use common::PartitionId;
use kafka_client::{NewRecord, ProducerOptions, TransactionOptions, TransactionalProducer};
use testkit::{Cluster, DEADLINE, Storage, eventually};
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader},
    time::timeout,
};

use self::jobs::{FIND_DEAD_BROKER, JOBS, Job, REMOVE_BROKER};
use crate::{
    dmq,
    everyday::write_orders,
    producing::client,
    shell::{CommandOutput, Shell},
};

/// The usual standard input: a key, a separator and a value.
const INPUT: &str = "42:hello\n";

/// A file for `dmq cluster apply`, with the topic `NEW`.
const CLUSTER_FILE: &str = "{version: 1, topics: {NEW: {partitions: 2, settings: {retention: 7d}}}}";

/// Commands that create the topics `orders`, `copies` and that in `cluster.yaml`, the group `shop`
/// and the context `test`.
const PREPARATION: [&str; 6] = [
    "topic create orders --partitions 4",
    "produce orders --file orders.json --key-field id",
    "consume orders --group shop",
    "context add test",
    "topic create copies",
    "cluster apply cluster.yaml",
];

/// The maximum duration of the transaction `copier`, which the test does not reach.
const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(900);

/// Runs the guesses on one cluster.
struct Typist {
    shell: Shell,
    /// The number of guesses so far, which makes names unique.
    guesses: usize,
    /// The standard input of each command.
    input: &'static str,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_guesses_do_the_job_or_name_the_command() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.brokers = 4).await;
    let mut typist = Typist { shell: Shell::new(&mut cluster), guesses: 0, input: INPUT };
    typist.prepare().await;
    let _producer = begin_transaction(&cluster).await;
    typist.try_all(JOBS).await;

    let drained = typist.shell.run(&["broker", "drain", "104"]).await;
    assert_eq!(drained.exit, 0, "{}", drained.stderr);
    cluster.terminate("broker-104").await;
    typist.try_all(&[FIND_DEAD_BROKER, REMOVE_BROKER]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_guesses_of_developers_do_the_job_or_name_the_command() {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |spec| spec.brokers = 1).await;
    let mut typist = Typist { shell: Shell::new(&mut cluster), guesses: 0, input: INPUT };
    typist.prepare().await;
    typist.try_all(developers::JOBS).await;

    typist.write_file("text.avsc", schemas::SCHEMA_FILE);
    typist.input = schemas::INPUT;
    typist.try_all(schemas::JOBS).await;
}

/// Begins the transaction `copier` in the topic `copies`.
async fn begin_transaction(cluster: &Cluster) -> TransactionalProducer {
    let options = TransactionOptions { timeout: TRANSACTION_TIMEOUT, ..TransactionOptions::new("copier") };
    let producer = TransactionalProducer::init(client(cluster), ProducerOptions::default(), options);
    let mut producer = producer.await.unwrap();
    producer.begin().await.unwrap();
    let record = NewRecord { timestamp_ms: 1, key: None, value: Some(b"copy"), headers: &[] };
    let delivery = producer.send("copies", Some(PartitionId(0)), &record).await.unwrap();
    delivery.acked().await.unwrap();
    producer
}

impl Typist {
    async fn prepare(&self) {
        write_orders(self.shell.directory());
        self.write_file("cluster.yaml", &CLUSTER_FILE.replace("NEW", "from-file"));
        for command in PREPARATION {
            let output = self.run(command, "").await;
            assert_eq!(output.exit, 0, "{command}: {}", output.stderr);
        }
        eventually("the cluster is healthy", DEADLINE, async || {
            let status = self.run("cluster status", "").await;
            if status.exit == 0 { Ok(()) } else { Err(status.stdout) }
        })
        .await;
    }

    async fn try_all(&mut self, jobs: &[Job]) {
        let mut failures = Vec::new();
        for job in jobs {
            for guess in job.guesses {
                if let Err(error) = self.try_guess(job, guess).await {
                    failures.push(format!("{}: `dmq {guess}`: {error}", job.wish));
                }
            }
        }
        assert!(failures.is_empty(), "{} guesses failed:\n{}", failures.len(), failures.join("\n"));
    }

    fn write_file(&self, name: &str, content: &str) {
        std::fs::write(self.shell.directory().join(name), content).unwrap();
    }

    /// Runs a guess. If it fails, runs the command in its error message. Then checks the result.
    async fn try_guess(&mut self, job: &Job, guess: &str) -> Result<(), String> {
        self.guesses += 1;
        let number = self.guesses;
        let fill = |text: &str| {
            let names = ["NEW", "OLD", "IDLE", "KNOWN"];
            let text = names.iter().fold(text.to_owned(), |text, name| {
                text.replace(name, &format!("{}-{number}", name.to_lowercase()))
            });
            text.replace("SPARE", &(102 + number % 3).to_string())
        };
        let typed = fill(guess);
        let check = fill(job.check);
        let expected = fill(job.expected);
        if guess.contains("NEW.yaml") {
            self.write_file(&fill("NEW.yaml"), &fill(CLUSTER_FILE));
        }
        let objects = [
            ("OLD", "topic create OLD --config retention.ms=1h"),
            ("IDLE", "group reset IDLE --to earliest --topic orders --execute"),
            ("KNOWN", "context add KNOWN"),
        ];
        let create = objects.iter().filter(|(name, _)| guess.contains(name)).map(|(_, create)| create);
        for command in create.chain(job.before) {
            let prepared = self.run(&fill(command), "").await;
            assert_eq!(prepared.exit, 0, "{command}: {}", prepared.stderr);
        }
        let mut output = self.run(&typed, &expected).await;
        if output.exit != 0 {
            let Some(command) = find_command(&output.stderr) else {
                return Err(format!("the error contains no command:\n{}", output.stderr));
            };
            output = self.run(&command, &expected).await;
            if output.exit != 0 {
                return Err(format!("the error contains `dmq {command}`, which fails:\n{}", output.stderr));
            }
        }
        let deadline = Instant::now() + DEADLINE;
        let mut is_done = check.is_empty() && is_shown(&expected, &output);
        while !is_done && !check.is_empty() && Instant::now() < deadline {
            output = self.run(&check, &expected).await;
            is_done = is_shown(&expected, &output);
        }
        if is_done {
            return Ok(());
        }
        Err(format!("`{expected}` is missing in the output:\n{}{}", output.stdout, output.stderr))
    }

    /// Runs a command. One that does not end by itself is stopped when it prints `expected`.
    async fn run(&self, command: &str, expected: &str) -> CommandOutput {
        let args: Vec<&str> = command.split(' ').collect();
        let has = |option: &str| args.contains(&option);
        if has("--follow") || has("--watch") || has("-w") || (args[0] == "consume" && has("-f")) {
            self.run_until(&args, expected).await
        } else {
            self.shell.run_with_input(&args, self.input).await
        }
    }

    async fn run_until(&self, args: &[&str], expected: &str) -> CommandOutput {
        let mut child = self.shell.start(args);
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut output = CommandOutput { exit: 0, stdout: String::new(), stderr: String::new() };
        let read = async {
            while let Some(line) = lines.next_line().await.unwrap() {
                output.stdout += &format!("{line}\n");
                if output.stdout.contains(expected) {
                    return true;
                }
            }
            false
        };
        let has_ended = matches!(timeout(DEADLINE, read).await, Ok(false));
        if has_ended {
            child.stderr.take().unwrap().read_to_string(&mut output.stderr).await.unwrap();
            output.exit = child.wait().await.unwrap().code().unwrap();
        }
        output
    }
}

fn is_shown(expected: &str, output: &CommandOutput) -> bool {
    output.stdout.contains(expected) || output.stderr.contains(expected)
}

/// Returns the first command in an error message. Placeholders become names of this cluster.
fn find_command(error: &str) -> Option<String> {
    let (_, command) = error.split_once("`dmq ")?;
    let (command, _) = command.split_once('`')?;
    Some(command.replace("TOPIC", "orders").replace("GROUP", "shop").replace("BROKER", "101"))
}
