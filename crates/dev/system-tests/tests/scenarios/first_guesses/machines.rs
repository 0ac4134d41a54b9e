//! The first commands for a cluster on several machines, which work without a running cluster.

use std::{
    path::Path,
    process::{Command, Output},
};

use settings::services_json::ClusterConfig;

use super::find_command;
use crate::dmq;

/// Commands that prepare a cluster on the machines `a`, `b` and `c`.
const GUESSES: [&str; 8] = [
    "cluster init a b c",
    "cluster init --hosts a,b,c",
    "cluster init --hosts a b c",
    "init --hosts a,b,c",
    "cluster create a b c",
    "up --hosts a,b,c",
    "up --hosts a b c",
    "deploy a b c",
];

fn run(directory: &Path, command: &str) -> Output {
    let mut process = Command::new(dmq());
    process.args(command.split(' ')).current_dir(directory).env_remove("DMQ_SERVICES").output().unwrap()
}

fn stderr(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn three_machines_are_prepared_or_the_error_names_the_command() {
    for guess in GUESSES {
        let directory = tempfile::tempdir().unwrap();
        let mut output = run(directory.path(), guess);
        if !output.status.success() {
            let error = stderr(&output);
            let command = find_command(&error).unwrap_or_else(|| panic!("{guess}: {error}"));
            output = run(directory.path(), &command);
        }
        assert!(output.status.success(), "{guess}: {}", stderr(&output));
        assert!(stderr(&output).contains("dmq-broker@103    # on c"), "{guess}: {}", stderr(&output));
        let text = std::fs::read_to_string(directory.path().join("services.json")).unwrap();
        assert_eq!(ClusterConfig::parse(&text).unwrap().metadata_nodes.len(), 3, "{guess}");
    }
}

#[test]
fn processes_without_a_configuration_name_the_command_that_creates_one() {
    let directory = tempfile::tempdir().unwrap();
    let node = run(directory.path(), "metadata-node --id 1");
    assert_eq!(node.status.code(), Some(2));
    assert!(stderr(&node).contains("`dmq cluster init HOST HOST HOST`"), "{}", stderr(&node));
    let broker = run(directory.path(), "broker --id 104");
    assert_eq!(broker.status.code(), Some(2));
    assert!(stderr(&broker).contains("`dmq broker add 104`"), "{}", stderr(&broker));
}

#[test]
fn each_error_in_the_configuration_has_its_own_line() {
    let directory = tempfile::tempdir().unwrap();
    let text = ClusterConfig::local(1, 1).to_json().replace("9091", "0").replace("8081", "0");
    std::fs::write(directory.path().join("services.json"), text).unwrap();
    for process in ["metadata-node --id 1", "broker --id 101"] {
        let error = stderr(&run(directory.path(), process));
        assert!(!error.contains("\\n"), "{error}");
        for service in ["metadata-services", "storage-services"] {
            let field = format!("services.{service}[0].port: 0 is invalid");
            assert_eq!(error.lines().filter(|line| line.contains(&field)).count(), 1, "{error}");
        }
    }
}
