//! Commands that do not need a cluster: contexts, shell completion, manual pages and the version.

use std::{
    path::Path,
    process::{Command, Output},
};

/// Runs a command in `directory`, which also contains the configuration of the user.
fn dmq(directory: &Path, args: &[&str]) -> (i32, String, String) {
    dmq_with(directory, &[], args)
}

/// Like [`dmq`], with environment variables.
fn dmq_with(directory: &Path, variables: &[(&str, &str)], args: &[&str]) -> (i32, String, String) {
    let mut command = Command::new(testkit::dmq());
    for name in ["DMQ_METADATA", "DMQ_SERVICES", "DMQ_BOOTSTRAP"] {
        command.env_remove(name);
    }
    command.envs(variables.iter().copied());
    command.args(args).current_dir(directory).env("XDG_CONFIG_HOME", directory);
    let Output { status, stdout, stderr } = command.output().unwrap();
    (status.code().unwrap(), String::from_utf8(stdout).unwrap(), String::from_utf8(stderr).unwrap())
}

#[test]
fn contexts_select_a_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let run = |args: &[&str]| dmq(directory.path(), args);
    // No process listens on these ports, so errors name the address that a command used.
    let add = ["context", "add", "prod", "--metadata", "http://127.0.0.1:1", "--bootstrap", "127.0.0.1:2"];
    assert_eq!(run(&[&add[..], &["--timeout", "1"]].concat()).0, 0);
    let (exit, _, error) = run(&["context", "add", "prod"]);
    assert!(exit == 2 && error.contains("`prod` already exists"), "{exit}: {error}");
    assert_eq!(run(&["context", "use", "prod"]).0, 0);
    for options in [&[][..], &["--bootstrap", "127.0.0.1:5"]] {
        let (exit, _, error) = run(&[&["context", "add", "test"][..], options].concat());
        assert!(exit == 2 && error.contains("--metadata URL"), "{exit}: {error}");
    }
    let (_, list, _) = run(&["context", "ls"]);
    assert_eq!(
        list,
        "CURRENT  CONTEXT  METADATA            BROKERS      USER\n\
         yes      prod     http://127.0.0.1:1  127.0.0.1:2  -\n"
    );
    let (exit, _, error) = run(&["topic", "list", "--timeout", "1"]);
    assert!(exit == 4 && error.contains("127.0.0.1:1"), "{exit}: {error}");
    let (exit, _, error) = run(&["topic", "list", "--context", "test"]);
    assert!(exit == 2 && error.contains("unknown context `test`; known: prod"), "{exit}: {error}");

    std::fs::write(
        directory.path().join("services.json"),
        r#"{"services": {"metadata-services": [{"id": 1, "url": "http://127.0.0.1:3"}]}}"#,
    )
    .unwrap();
    let (_, _, error) = run(&["topic", "list", "--timeout", "1"]);
    assert!(error.contains("127.0.0.1:3"), "{error}");
    let (_, _, error) = run(&["topic", "list", "--timeout", "1", "--context", "prod"]);
    assert!(error.contains("127.0.0.1:1"), "{error}");

    let nodes = [("DMQ_METADATA", "127.0.0.1:4")];
    let brokers = [("DMQ_BOOTSTRAP", "127.0.0.1:5")];
    for (variables, line, expected) in [
        (&[][..], "produce t --metadata 127.0.0.1:4", "different cluster"),
        (&[], "produce t --context prod --bootstrap 127.0.0.1:5", "different cluster"),
        (&[], "topic delete t --context prod --metadata 127.0.0.1:4", "different cluster"),
        (&[], "drill run kill-broker --context prod", "the selected cluster does not run"),
        (&brokers, "topic delete t", "different cluster"),
        (&brokers, "consume t --metadata 127.0.0.1:4", "different cluster"),
        (&nodes, "topic delete t --services services.json", "different cluster"),
    ] {
        let (exit, _, error) = dmq_with(directory.path(), variables, &line.split(' ').collect::<Vec<_>>());
        assert!(exit == 2 && error.contains(expected), "{line}: {exit}: {error}");
    }

    assert_eq!(run(&["context", "rm", "prod"]).0, 0);
    assert_eq!(run(&["context", "list", "-o", "json"]).1, "[]\n");
}

#[test]
fn a_context_never_stores_the_default_addresses() {
    let directory = tempfile::tempdir().unwrap();
    let add = ["context", "add", "production", "--timeout", "1"];
    for variables in [&[][..], &[("DMQ_BOOTSTRAP", "localhost:19092")]] {
        let (exit, _, error) = dmq_with(directory.path(), variables, &add);
        assert!(exit == 2 && error.contains("--metadata URL or --services FILE"), "{exit}: {error}");
    }
    assert_eq!(dmq(directory.path(), &["context", "list", "-o", "json"]).1, "[]\n");
}

#[test]
fn a_context_can_be_added_before_its_cluster_runs() {
    let directory = tempfile::tempdir().unwrap();
    let run = |line: &str| dmq(directory.path(), &line.split(' ').collect::<Vec<_>>());
    let file = r#"{"services": {"metadata-services": [{"id": 1, "url": "http://127.0.0.1:1"}],
        "storage-services": [{"id": 101, "host": "127.0.0.1", "port": 2, "kafkaPort": 3}]}}"#;
    std::fs::write(directory.path().join("new.json"), file).unwrap();
    assert_eq!(run("context add new --services new.json --timeout 1").0, 0);
    let (_, list, _) = run("context list");
    assert!(list.contains("http://127.0.0.1:1  127.0.0.1:3"), "{list}");
}

#[test]
fn certificate_commands_keep_existing_authorities() {
    let directory = tempfile::tempdir().unwrap();
    let run = |line: &str| dmq(directory.path(), &line.split(' ').collect::<Vec<_>>());
    let path = |name: &str| directory.path().join(name);
    let read = |name: &str| std::fs::read_to_string(path(name)).unwrap();
    let (exit, _, error) = run("cert node broker-101 --host localhost --ca old");
    assert!(exit == 2 && error.contains("--cluster-id") && !path("old").exists(), "{exit}: {error}");
    let (exit, _, error) = run("cert user alice");
    assert!(exit == 2 && error.contains("--ca") && !path("data").exists(), "{exit}: {error}");
    let node = "cert node broker-101 --host localhost --cluster-id prod";
    let (exit, created, error) = run(&format!("{node} --ca old --out node"));
    assert!(exit == 0 && created.contains("dmq://prod/broker/101"), "{exit}: {created}{error}");
    for command in [node, "cert user alice"] {
        let (exit, _, error) = run(&format!("{command} --ca new --out node"));
        assert!(exit == 2 && error.contains("correct --ca"), "{exit}: {error}");
    }
    assert!(!path("new").exists() && read("node/ca.crt") == read("old/ca.crt"));
    let (exit, _, error) = run("cert revoke old/ca.crt --ca old");
    assert!(exit == 1 && !path("old/revoked.crl").exists(), "{exit}: {error}");

    // While a CA is being replaced, the node trusts both.
    assert_eq!(run(&format!("{node} --ca new --out other")).0, 0);
    for name in ["ca.crt", "users-ca.crt"] {
        assert_eq!(run(&format!("{node} --ca new --out node")).0, 2);
        let both = read(&format!("old/{name}")) + &read(&format!("new/{name}"));
        std::fs::write(path("node").join(name), both).unwrap();
    }
    assert_eq!(run(&format!("{node} --ca new --out node")).0, 0);
    assert!(read("node/ca.crt").contains(&read("old/ca.crt")));
}

#[test]
fn servers_refuse_the_security_directory_of_clients() {
    let directory = tempfile::tempdir().unwrap();
    for server in ["metadata-node", "broker"] {
        let (exit, _, error) = dmq(directory.path(), &[server, "--id", "1", "--security-directory", "ca"]);
        assert!(exit == 2 && error.contains("set `security.directory` in services.json"), "{exit}: {error}");
    }
}

#[test]
fn shells_get_completions_and_man_gets_pages() {
    let directory = tempfile::tempdir().unwrap();
    for shell in ["bash", "zsh", "fish"] {
        let (exit, script, error) = dmq(directory.path(), &["completion", shell]);
        assert!(exit == 0 && script.contains("reassignments"), "{shell}: {error}");
    }
    let pages = directory.path().join("share/man1");
    let (exit, _, error) = dmq(directory.path(), &["man", pages.to_str().unwrap()]);
    assert_eq!(exit, 0, "{error}");
    let page = std::fs::read_to_string(pages.join("dmq-topic-create.1")).unwrap();
    assert!(page.contains("replication"), "{page}");
    for hidden in ["dmq-health.1", "dmq-raft-reset-term.1"] {
        assert!(pages.join(hidden).exists(), "{hidden} is missing");
    }
}

#[test]
fn an_unclean_election_needs_the_names_of_its_partitions() {
    let directory = tempfile::tempdir().unwrap();
    let (exit, _, error) = dmq(directory.path(), &["topic", "elect", "--unclean"]);
    assert!(exit == 2 && error.contains("TOPIC[:PARTITION]"), "{error}");
}

#[test]
fn a_services_file_for_several_machines_replaces_no_other() {
    let directory = tempfile::tempdir().unwrap();
    let init = |args: &[&str]| dmq(directory.path(), &[&["cluster", "init"], args].concat());
    let (exit, text, steps) = init(&["dmq-1", "dmq-2", "dmq-3", "--file", "-"]);
    assert_eq!(exit, 0, "{steps}");
    assert!(steps.contains("dmq cert node broker-103 ") && steps.contains("dmq-broker@103"), "{steps}");
    let file = ["dmq-1", "dmq-2", "dmq-3"];
    assert_eq!(init(&file).0, 0);
    assert_eq!(std::fs::read_to_string(directory.path().join("services.json")).unwrap(), text);
    let (exit, _, error) = init(&file);
    assert!(exit == 1 && error.contains("services.json: "), "{exit}: {error}");
    let (exit, output, error) = init(&["dmq-1", "dmq-1"]);
    assert!(exit == 2 && output.is_empty() && error.contains("dmq-1:8081"), "{exit}: {error}");
}

#[test]
fn a_broker_without_a_services_file_names_the_one_of_up() {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("data")).unwrap();
    std::fs::write(directory.path().join("data/services.running.json"), "{}").unwrap();
    let (exit, _, error) = dmq(directory.path(), &["broker", "--id", "102"]);
    assert_eq!(exit, 2, "{error}");
    assert!(error.contains("cannot read services.json: "), "{error}");
    assert!(error.contains("use --services data/services.running.json"), "{error}");
}

#[test]
fn a_profile_needs_a_running_process_and_perf() {
    let directory = tempfile::tempdir().unwrap();
    let (exit, _, error) = dmq(directory.path(), &["node", "profile", "broker-999999"]);
    assert!(exit == 1 && error.contains("broker-999999 is not running on this machine"), "{exit}: {error}");
    let own_id = std::process::id().to_string();
    let mut command = Command::new(testkit::dmq());
    // The directory contains no programs.
    command.args(["node", "profile", &own_id]).current_dir(directory.path()).env("PATH", directory.path());
    let error = String::from_utf8(command.output().unwrap().stderr).unwrap();
    assert!(error.contains("`perf` is not installed"), "{error}");
}

#[test]
fn the_version_has_two_commands() {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR"));
    let (exit, version, _) = dmq(directory, &["version"]);
    assert_eq!(exit, 0);
    assert!(version.starts_with(concat!("dmq ", env!("CARGO_PKG_VERSION"))), "{version}");
    assert_eq!(dmq(directory, &["--version"]).1, version);
}
