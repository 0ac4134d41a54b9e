//! Kafka clients of other projects: our tests in `scripts/compat/clients`, and a selection of their
//! own in `scripts/compat/suites`. Each script starts its own cluster.

mod schema_formats;
mod streams_judge;

use crate::scripts::{directory, run_with_dmq};

/// Defines one test for each name, which runs `$run` with the name that the scripts use.
macro_rules! tests {
    ($run:ident: $($name:ident),+) => {
        const NAMES: &[&str] = &[$(stringify!($name)),+];
        $(
            #[test]
            fn $name() {
                $run(&stringify!($name).replace('_', "-"));
            }
        )+
    };
}

/// The short form of `scripts/bench/vs-kafka.sh`. It checks the benchmark, not the speed.
#[test]
fn the_benchmark_measures_a_cluster() {
    let out = tempfile::tempdir().unwrap();
    let options = ["--no-kafka", "--no-plots", "--runs=1", "--seconds=2", "--out"];
    let workload = [out.path().to_str().unwrap(), "partitions-1000"];
    let report = run_with_dmq("bench/vs-kafka.sh", &[&options[..], &workload].concat());
    for row in ["| failed |  | 0 |", "| idleCores |", "| restartSeconds |"] {
        assert!(report.contains(row), "{row} is missing:\n{report}");
    }
}

/// The short form of `scripts/bench/schemas.sh`. It checks the benchmark, not the speed.
#[test]
fn the_benchmark_of_schemas_measures_a_cluster() {
    let report = run_with_dmq("bench/schemas.sh", &["-q", "produce"]);
    assert!(report.contains("produce rate with `payload`"), "{report}");
}

mod smoke {
    use super::run_with_dmq;

    fn run(client: &str) {
        run_with_dmq("compat/clients/run.sh", &[client]);
    }

    tests!(run: kcat, librdkafka, kafka_python, aiokafka, java, console_tools, kafkajs, franz_go);

    #[test]
    fn each_client_has_a_test() {
        assert_eq!(
            run_with_dmq("compat/clients/run.sh", &["--list"]).trim(),
            NAMES.join(" ").replace('_', "-")
        );
    }
}

mod suites {
    use super::{directory, run_with_dmq};

    fn run(suite: &str) {
        run_with_dmq(&format!("compat/suites/{suite}.sh"), &["--short"]);
    }

    tests!(
        run: librdkafka, confluent_kafka, franz_go, kafka_python, aiokafka, kafkajs, java, streams, registry_js,
        registry_go, registry_clients
    );

    #[test]
    fn each_suite_with_a_short_selection_has_a_test() {
        let listed = run_with_dmq("compat/suites/run.sh", &["--short", "--list"]);
        assert_eq!(listed.trim(), NAMES.join(" ").replace('_', "-"));
    }

    #[test]
    fn results_are_compared_with_the_lists() {
        let mut python = std::process::Command::new("python3");
        let status = python.arg("-B").arg(directory().join("compat/suites/test_judge.py")).status().unwrap();
        assert!(status.success(), "{status}");
    }
}
