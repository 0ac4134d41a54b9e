//! Contexts contain the certificates and the user of a secure cluster, but no password.

use std::{path::Path, process::Output};

use local_cluster::wait_for;
use tokio::process::Command;

use crate::up::{DEADLINE, SecureCluster, stderr};

/// Runs a command for a user with this home directory.
async fn run(home: &Path, directory: &Path, args: &[&str]) -> Output {
    let mut command = Command::new(testkit::dmq());
    command.args(args).current_dir(directory).env("XDG_CONFIG_HOME", home).kill_on_drop(true);
    command.output().await.unwrap()
}

/// A context contains the login, so its commands work in any directory.
pub(super) async fn log_in_with_a_context(cluster: &SecureCluster) {
    let added = cluster.admin(&["user", "add", "carol"]).await;
    let password = added["password"].as_str().unwrap();
    cluster.admin(&["allow", "carol", "admin"]).await;

    let home = tempfile::tempdir().unwrap();
    let elsewhere = tempfile::tempdir().unwrap();
    // Without `client.crt`, only the password identifies the user.
    std::fs::create_dir(home.path().join("ca")).unwrap();
    std::fs::copy(cluster.security_directory().join("ca.crt"), home.path().join("ca/ca.crt")).unwrap();
    std::fs::write(home.path().join("password"), password).unwrap();
    let url = cluster.up.view["metadataNodes"][0]["url"].as_str().unwrap();
    let options = ["--security-directory", "ca", "--user", "carol", "--password-file", "password"];
    let add = [&["context", "add", "secure", "--metadata", url][..], &options].concat();
    let added = run(home.path(), home.path(), &add).await;
    assert!(added.status.success(), "{}", stderr(&added));
    let file = std::fs::read_to_string(home.path().join("dmq/contexts.json")).unwrap();
    assert!(file.contains("carol") && !file.contains(password), "{file}");

    let listed = wait_for("carol can list topics", DEADLINE, async || {
        let output = run(home.path(), elsewhere.path(), &["topic", "list", "--context", "secure"]).await;
        if output.status.success() { Ok(()) } else { Err(stderr(&output)) }
    });
    listed.await.unwrap();

    // Reads call any node, writes search for the controller.
    let broker = cluster.up.view["brokers"][0]["kafka"].as_str().unwrap();
    let produce = ["produce", "orders", "--bootstrap", broker];
    for command in [["topic", "list"].as_slice(), &["topic", "delete", "orders"], &produce] {
        let args = [command, &["--metadata", url, "--timeout", "1s"]].concat();
        let refused = stderr(&run(home.path(), elsewhere.path(), &args).await);
        assert!(refused.contains("add --security-directory"), "{refused}");
    }
}
