//! Errors about refused logins and requests name the user and the command that adds the permission.

use local_cluster::wait_for;

use crate::up::{DEADLINE, SecureCluster, stderr};

/// The password of `dave`.
const PASSWORD: &str = "first-guess-0815";

/// Commands without permission, and a part of their error message.
const REFUSED: [(&[&str], &str); 4] = [
    (&["produce", "invoices"], "`dave` may not write to `invoices`: `dmq allow dave produce invoices`"),
    (&["consume", "invoices"], "`dave` may not read `invoices`: `dmq allow dave consume invoices`"),
    (&["consume", "invoices", "--group", "g1"], "`dmq allow dave consume invoices --group g1`"),
    (&["topic", "create", "bills"], "`dmq acl add dave Create --topic bills`"),
];

/// Runs a command as `dave` until its exit code and its output are as expected. Nodes receive
/// changes of users and permissions with a short delay.
async fn expect(cluster: &SecureCluster, password_file: &str, args: &[&str], exit: i32, expected: &str) {
    let login = ["--security-directory", "dave", "--user", "dave", "--password-file", password_file];
    let args = [args, &login].concat();
    let printed = wait_for(expected, DEADLINE, async || {
        let output = cluster.run(testkit::dmq(), &args, "x\n").await;
        let text = format!("{}{}", String::from_utf8_lossy(&output.stdout), stderr(&output));
        let is_expected = output.status.code() == Some(exit) && text.matches(expected).count() == 1;
        if is_expected { Ok(()) } else { Err(format!("{args:?}: {:?} {text}", output.status)) }
    });
    printed.await.unwrap();
}

/// A new user makes the usual mistakes.
pub(super) async fn name_the_missing_permission(cluster: &SecureCluster) {
    cluster.admin(&["topic", "create", "invoices", "--partitions", "1"]).await;
    let written = cluster.run(testkit::dmq(), &["produce", "invoices"], "paid\n").await;
    assert!(written.status.success(), "{}", stderr(&written));
    let directory = cluster.directory.path().join("dave");
    std::fs::create_dir(&directory).unwrap();
    std::fs::copy(cluster.security_directory().join("ca.crt"), directory.join("ca.crt")).unwrap();
    std::fs::write(directory.join("password"), format!("{PASSWORD}\n")).unwrap();
    std::fs::write(directory.join("wrong"), "wrong").unwrap();
    let added = cluster.admin(&["user", "create", "dave", "--password-file", "dave/password"]).await;
    assert!(added["password"].is_null(), "no password is generated: {added}");

    // Reads call any node, and writes search for the controller.
    let login = "login of `dave` refused: ";
    for args in [&["consume", "invoices"][..], &["topic", "list"], &["topic", "delete", "invoices"]] {
        expect(cluster, "dave/wrong", args, 1, login).await;
    }
    for (args, expected) in REFUSED {
        expect(cluster, "dave/password", args, 1, expected).await;
    }
    cluster.admin(&["allow", "dave", "read", "invoices"]).await;
    expect(cluster, "dave/password", &["consume", "invoices"], 0, "paid").await;
    // These requests now fail later: at the coordinator, and without an id for the producer.
    for (args, expected) in [REFUSED[0], REFUSED[2]] {
        expect(cluster, "dave/password", args, 1, expected).await;
    }
    cluster.admin(&["allow", "dave", "consume", "invoices", "--group", "g1"]).await;
    expect(cluster, "dave/password", REFUSED[2].0, 0, "paid").await;

    cluster.admin(&["deny", "dave", "consume", "inv*"]).await;
    let removal = "remove it with `dmq acl remove dave Read --topic 'inv*' --deny`";
    for args in [&["allow", "dave", "consume", "invoices"][..], &["acl", "why", "dave", "read", "invoices"]] {
        wait_for(removal, DEADLINE, async || {
            let output = cluster.run(testkit::dmq(), args, "").await;
            let text = format!("{}{}", String::from_utf8_lossy(&output.stdout), stderr(&output));
            if text.contains(removal) { Ok(()) } else { Err(text) }
        })
        .await
        .unwrap();
    }
}
