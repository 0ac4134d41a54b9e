//! Packages the binary under test and installs the Debian package. `cargo xtask long package` does
//! the same with a static release build.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use local_cluster::ports::ReservedPort;
use settings::services_json::{BrokerEntry, ClusterConfig, MetadataNodeEntry};

use crate::dmq;

/// Returns the path of a file in `deploy/package`.
fn package_file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../deploy/package").join(name)
}

/// Runs a program and returns its standard output.
fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}\n{stdout}\n{stderr}");
    stdout.into_owned()
}

/// Runs a program that must fail, and returns all of its output.
fn refusal(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(!output.status.success(), "{command:?} succeeded");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// The file in `directory` whose name ends with `extension`.
fn find(directory: &Path, extension: &str) -> PathBuf {
    let mut files = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    files.find(|file| file.to_string_lossy().ends_with(extension)).unwrap()
}

#[test]
fn packages_of_this_binary_are_valid() {
    let directory = tempfile::tempdir().unwrap();
    let packages = directory.path().join("packages");
    run(Command::new(package_file("build.sh")).arg("--binary").arg(dmq()).arg("--for-test").arg(&packages));
    let checked = run(Command::new("sha256sum").args(["--check", "checksums.txt"]).current_dir(&packages));
    assert!(checked.starts_with(concat!("dmq_", env!("CARGO_PKG_VERSION"), "_")), "{checked}");

    // The package's own configuration, on free ports.
    let text = fs::read_to_string(package_file("services.json")).unwrap();
    let mut config = ClusterConfig::parse(&text).unwrap();
    let ports = [(); 3].map(|()| ReservedPort::find().unwrap());
    let [node, rest, kafka] = ports.each_ref().map(ReservedPort::number);
    config.metadata_nodes = vec![MetadataNodeEntry::local(config.metadata_nodes[0].id.0, node)];
    config.brokers = vec![BrokerEntry::local(config.brokers[0].id.0, rest, Some(kafka))];
    let services = directory.path().join("services.json");
    fs::write(&services, config.to_json()).unwrap();
    let test = run(Command::new(package_file("test.sh")).arg(find(&packages, ".deb")).arg(&services));
    assert!(test.ends_with("package passed\n"), "{test}");
}

#[test]
fn a_release_refuses_a_binary_that_does_not_run_everywhere() {
    let directory = tempfile::tempdir().unwrap();
    for (binary, reason) in [
        (PathBuf::from("/bin/ls"), "is linked dynamically"),
        (package_file("postinst"), "is not a program for"),
    ] {
        let output =
            refusal(Command::new(package_file("build.sh")).arg("--binary").arg(binary).arg(directory.path()));
        assert!(output.contains(reason), "{output}");
    }
}

#[test]
fn the_changelog_describes_this_version() {
    let notes = run(&mut Command::new(package_file("notes.sh")));
    assert!(!notes.trim().is_empty() && !notes.contains("# Changelog"), "{notes}");
}

#[test]
fn a_tag_must_have_the_version_of_the_program() {
    let version = env!("CARGO_PKG_VERSION");
    assert_eq!(run(Command::new(package_file("version.sh")).arg(format!("v{version}"))).trim(), version);
    let output = refusal(Command::new(package_file("version.sh")).arg(format!("v{version}1")));
    assert!(output.contains(&format!("Cargo.toml has version {version}")), "{output}");
}
