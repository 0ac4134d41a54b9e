//! The long tier: tests that take from minutes to hours, and run before a release.

use clap::ValueEnum;

use super::{
    build::{Build, Scope},
    debian, is_ci,
    lab::{self, LabTests},
    nextest::{Nextest, Profile},
    packages, prepare, process,
    requirements::{self, Probe::Program, Tier, Unmet},
    summary::Summary,
    tools,
};

/// All tests that use `testkit::simulated_storage`.
const S3_LONG: &str =
    "binary(=tier) | binary(=expiry) | test(/partition::tier::|interrupted_copies_change|backups::/)";

const GRAY_FAILURES: &str = "scripts/bench/gray-failures.sh";

const HOSTS: &str = "scripts/hosts/run.sh";

/// A part of the long tier.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Part {
    /// Attacks and accidents, with more rounds and more data
    Hostile,
    /// Tiered storage and backups on an S3 server, with a failure at each request
    S3,
    /// 200 power cuts under the log engine; needs root
    PowerCut,
    /// Outages, failovers, poolers and maintenance on two versions of Postgres; needs root
    Postgres,
    /// Slow and stalled disks, starved processes and broken links on three hosts; needs root
    GrayFailures,
    /// The package on three and five hosts, with delays, partitions and power cuts; needs root
    Hosts,
    /// Ten minutes of fuzzing
    Fuzz,
    /// All known bugs that the simulation must find
    Mutants,
    /// The seeds 1 to 3,000 of the simulation
    Sim,
    /// 10, 30 and 100 simulated brokers, with the loss of a rack and a rolling restart
    Size,
    /// 400 simulated days, in steps of one day
    Uptime,
    /// Half an hour of random faults in a real cluster
    Soak,
    /// A year of churn and faults in two hours, in which the use of resources must level off
    Age,
    /// The whole test suites of Kafka clients; writes docs/reference/compatibility-report.md
    Suites,
    /// The schema formats next to their reference implementations, with 100,000 pairs for Avro
    SchemaFormats,
    /// Partition counts and assignments of streams groups next to Kafka's, with 100,000 cases each
    StreamsJudge,
    /// The migration from a secured Apache Kafka and back, and the way out with MirrorMaker
    Migration,
    /// The guides for Kafka Connect with Debezium and for Flink
    Guides,
    /// `cargo install`, the Debian package, and the speed and memory of the static program
    Package,
    /// Drills and old data with the program for arm64, in an emulator; needs root
    Arm64,
    /// The image, the Compose files and Testcontainers on a Docker engine; needs root
    Containers,
    /// The Helm chart on Kubernetes, with restarts, lost volumes and scaling under load; needs root
    Kubernetes,
}

impl Part {
    fn lab_tests(self) -> Option<&'static LabTests> {
        match self {
            Self::Containers => Some(&lab::CONTAINERS),
            Self::Kubernetes => Some(&lab::KUBERNETES),
            _ => None,
        }
    }
}

/// Runs these parts, or all if there is none.
///
/// # Errors
/// Returns an error if a part fails, after all others have run.
pub fn run(parts: &[Part]) -> Result<(), String> {
    let parts = if parts.is_empty() { Part::value_variants() } else { parts };
    let needs_clients = parts.iter().any(|part| {
        matches!(
            part,
            Part::S3
                | Part::GrayFailures
                | Part::Hosts
                | Part::Suites
                | Part::SchemaFormats
                | Part::StreamsJudge
                | Part::Migration
                | Part::Guides
        )
    });
    Summary::run(is_ci(), |summary| {
        // A lab needs only `dmq`, so these parts do not wait for the build of all tests.
        if let Some(labs) = parts.iter().map(|part| part.lab_tests()).collect::<Option<Vec<_>>>() {
            let dmq = summary.phase("build", || Build::of_programs("cli"))?.directory.join("dmq");
            labs.into_iter().for_each(|tests| tests.run(summary, &dmq));
            return Ok(());
        }
        let (mut nextest, unmet) =
            prepare(summary, if needs_clients { Tier::Full } else { Tier::Standard }, &Scope::default())?;
        nextest.profile = Profile::Long;
        parts.iter().for_each(|part| run_part(*part, summary, &nextest, &unmet));
        Ok(())
    })
}

fn run_part(part: Part, summary: &Summary, nextest: &Nextest, unmet: &[Unmet]) {
    let build = &nextest.build;
    let program = |phase: &str, program: &str, words: &str| {
        summary.check(phase, || process::run(build.command(program).args(words.split(' '))));
    };
    match part {
        // Each of these tests loads the whole machine.
        Part::Hostile => {
            nextest.run(summary, "attacks", "binary(=hostile) | test(/_in_a_cgroup$/)", unmet, |command| {
                command.arg("--no-capture").env("DMQ_HOSTILE_LONG", "1")
            })
        }
        Part::S3 => test_on_s3(summary, nextest, S3_LONG, unmet),
        Part::PowerCut => nextest.run(summary, "power cuts", "binary(=power_cut)", unmet, |command| {
            let cuts = std::env::var_os("DMQ_POWER_CUTS").unwrap_or_else(|| "500".into());
            command.arg("--no-capture").env("DMQ_POWER_CUTS", cuts)
        }),
        Part::Postgres => test_on_postgres(summary, build),
        Part::GrayFailures if !debian::is_root() => {
            summary.add_skipped("root", vec![GRAY_FAILURES.to_owned()])
        }
        Part::GrayFailures => summary.check("gray failures", || {
            debian::install(&["iproute2", "nftables", "e2fsprogs"])?;
            let mut script = process::command(GRAY_FAILURES);
            process::run(script.args(["--systems", "dmq"]).env("DMQ", build.directory.join("dmq")))
        }),
        Part::Hosts if !debian::is_root() => summary.add_skipped("root", vec![HOSTS.to_owned()]),
        Part::Hosts => summary.check("hosts", || {
            debian::install(&["iproute2", "nftables", "e2fsprogs", "openssl", "procps", "sudo", "systemd"])?;
            packages::install_tools()?;
            let mut script = process::command(HOSTS);
            script.env("DMQ_LAB", build.directory.join("dmq-lab"));
            process::run(script.env("PATH", requirements::path()))
        }),
        Part::Fuzz => program("fuzzing", "fuzz", "--seconds 600"),
        Part::Mutants => program("mutants", "sim", "--mutants --first-seed 1"),
        Part::Sim => program("simulation", "sim", "--first-seed 1 --seeds 3000 --keep-going"),
        Part::Size => {
            for brokers in ["10", "30", "100"] {
                let tests = "package(=sim) & test(/^size::a_cluster/)";
                nextest.run(summary, &format!("{brokers} brokers"), tests, unmet, |command| {
                    command.arg("--no-capture").env("DMQ_SIM_BROKERS", brokers)
                });
            }
        }
        Part::Uptime => {
            let tests = "package(=sim) & test(/^uptime::/)";
            nextest.run(summary, "400 days", tests, unmet, |command| command.env("DMQ_SIM_STEP_DAYS", "1"));
        }
        Part::Soak => program("soak", "dmq-lab", "drill run soak --ephemeral --seconds 1800 --brokers 4"),
        Part::Age => summary.check("age", || {
            let mut script = process::command("scripts/bench/age.sh");
            script.env("DMQ", build.directory.join("dmq")).env("DMQ_LAB", build.directory.join("dmq-lab"));
            process::run(&mut script)
        }),
        Part::Suites => summary.check("suites of Kafka clients", || {
            let mut suites = process::command("scripts/compat/suites/run.sh");
            process::run(suites.env("DMQ", build.directory.join("dmq")).env("PATH", requirements::path()))
        }),
        Part::SchemaFormats => {
            let counts = [
                ("DMQ_AVRO_PAIRS", "100000"),
                ("DMQ_PROTOBUF_FILES", "20000"),
                ("DMQ_JSON_SCHEMA_PAIRS", "12000"),
            ];
            let tests = "test(/^clients::schema_formats::/)";
            nextest.run(summary, "schema formats", tests, unmet, |command| command.envs(counts));
        }
        Part::StreamsJudge => {
            let tests = "test(/^clients::streams_judge::/)";
            nextest.run(summary, "streams judge", tests, unmet, |it| it.env("DMQ_STREAMS_CASES", "100000"));
        }
        Part::Migration => {
            for (name, script) in [
                ("migration from Apache Kafka", "scripts/compat/mirror-secured/run.py"),
                ("migration to Apache Kafka", "scripts/compat/leaving.py"),
            ] {
                let dmq = build.directory.join("dmq");
                summary.check(name, || process::run(process::command(script).env("DMQ", dmq)));
            }
        }
        Part::Guides => nextest.run(summary, "guides", requirements::LONG_GUIDES, unmet, |command| command),
        Part::Package => packages::test_static(summary, nextest, unmet),
        Part::Arm64 if !debian::is_root() => summary.add_skipped("root", vec!["arm64".to_owned()]),
        Part::Arm64 => packages::test_arm64(summary, nextest, unmet),
        Part::Containers => lab::CONTAINERS.run(summary, &build.directory.join("dmq")),
        Part::Kubernetes => lab::KUBERNETES.run(summary, &build.directory.join("dmq")),
    }
}

/// Repeats tests whose objects are usually in memory with an S3 server.
pub(super) fn test_on_s3(summary: &Summary, nextest: &Nextest, tests: &str, unmet: &[Unmet]) {
    let without_server = unmet.iter().filter(|unmet| unmet.tests == requirements::S3_TESTS);
    let unmet: Vec<Unmet> =
        without_server.map(|unmet| Unmet { reason: unmet.reason.clone(), tests: "all()" }).collect();
    nextest.run(summary, "tiers and backups on S3", tests, &unmet, |command| {
        // Without a server, all tests are skipped.
        command.env("DMQ_TEST_STORAGE", "s3").args(unmet.first().map(|_| "--no-tests=pass"))
    });
}

/// Runs all situations on Debian's Postgres, and then on the newest one.
fn test_on_postgres(summary: &Summary, build: &Build) {
    const SCRIPT: &str = "scripts/postgres/run.py";
    if !debian::is_root() {
        summary.add_skipped("root", vec![SCRIPT.to_owned()]);
        return;
    }
    let situations = |logs: &str| {
        let mut script = process::command(SCRIPT);
        script.args(["all", "--jobs", "3", "--logs", logs]).env("DMQ", build.directory.join("dmq"));
        script
    };
    summary.check("Debian's Postgres", || {
        let missing = requirements::missing(&[
            ("pgbouncer", Program("pgbouncer")),
            ("iproute2", Program("tc")),
            ("openssl", Program("openssl")),
            ("procps", Program("ps")),
        ]);
        if !missing.is_empty() {
            debian::install(&missing)?;
        }
        process::run(situations("target/postgres/debian").env_remove("PGBIN"))
    });
    summary.check("the newest Postgres", || {
        tools::POSTGRES.install()?;
        process::run(situations("target/postgres/newest").env("PGBIN", tools::POSTGRES.directory()))
    });
}
