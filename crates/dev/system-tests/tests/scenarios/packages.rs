//! Packages the binary under test, installs the Debian package, and checks the image. `cargo xtask
//! package` does the same with a static release build.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use local_cluster::ports::ReservedPort;
use serde_json::Value;
use settings::services_json::{BrokerEntry, ClusterConfig, MetadataNodeEntry};

use crate::dmq;

/// Runs a program and returns its standard output.
fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let (stdout, stderr) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success(), "{command:?}\n{stdout}\n{stderr}");
    stdout.into_owned()
}

/// The file in `directory` whose name ends with `extension`.
fn find(directory: &Path, extension: &str) -> PathBuf {
    let mut files = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    files.find(|file| file.to_string_lossy().ends_with(extension)).unwrap()
}

#[test]
fn packages_of_this_binary_are_valid() {
    let directory = tempfile::tempdir().unwrap();
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../deploy/package");
    let packages = directory.path().join("packages");
    run(Command::new(scripts.join("build.sh")).arg("--binary").arg(dmq()).arg("--fast").arg(&packages));

    // The package's own configuration, on free ports.
    let text = std::fs::read_to_string(scripts.join("services.json")).unwrap();
    let mut config = ClusterConfig::parse(&text).unwrap();
    let ports = [(); 3].map(|()| ReservedPort::find().unwrap());
    let [node, rest, kafka] = ports.each_ref().map(ReservedPort::number);
    config.metadata_nodes = vec![MetadataNodeEntry::local(config.metadata_nodes[0].id.0, node)];
    config.brokers = vec![BrokerEntry::local(config.brokers[0].id.0, rest, Some(kafka))];
    let services = directory.path().join("services.json");
    std::fs::write(&services, config.to_json()).unwrap();
    let test = run(Command::new(scripts.join("test.sh")).arg(find(&packages, ".deb")).arg(&services));
    assert!(test.ends_with("package passed\n"), "{test}");

    check_image(&find(&packages, ".oci.tar"), &directory.path().join("image"));
}

/// Checks that all digests of an OCI image layout are correct, and that the image contains the
/// program.
fn check_image(archive: &Path, directory: &Path) {
    std::fs::create_dir(directory).unwrap();
    run(Command::new("tar").arg("-xf").arg(archive).arg("-C").arg(directory));
    let json = |path: &Path| serde_json::from_slice::<Value>(&std::fs::read(path).unwrap()).unwrap();
    let blob = |descriptor: &Value| {
        let digest = descriptor["digest"].as_str().unwrap().strip_prefix("sha256:").unwrap();
        let path = directory.join("blobs/sha256").join(digest);
        assert!(run(Command::new("sha256sum").arg(&path)).starts_with(digest));
        assert_eq!(path.metadata().unwrap().len(), descriptor["size"].as_u64().unwrap());
        path
    };
    assert_eq!(json(&directory.join("oci-layout"))["imageLayoutVersion"], "1.0.0");
    let manifest = json(&blob(&json(&directory.join("index.json"))["manifests"][0]));
    let config = json(&blob(&manifest["config"]));
    let layer = blob(&manifest["layers"][0]);
    let unpacked = run(Command::new("sh").args(["-c", "gzip -dc \"$0\" | sha256sum"]).arg(&layer));
    let diff_id = config["rootfs"]["diff_ids"][0].as_str().unwrap();
    assert_eq!(diff_id, format!("sha256:{}", unpacked.split(' ').next().unwrap()));
    assert_eq!(config["config"]["Entrypoint"][0], "dmq");
    let files = run(Command::new("tar").arg("-tzf").arg(&layer));
    assert!(files.lines().any(|file| file == "./usr/bin/dmq"), "{files}");
}
