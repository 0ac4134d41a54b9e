//! A lost cluster is restored from a backup, with all offsets. The commands that create and restore
//! the backup come from `docs/operate/backup.md` and `docs/operate/disaster-recovery.md`.

use access::AclFilter;
use common::{Offset, PartitionId};
use http_api::acls::AlterAclsRequest;
use kafka_client::{CommittedOffset, CommittedOffsets, TopicPartition};
use metadata_client::api;
use testkit::{Cluster, Storage};

use crate::{
    dmq,
    producing::client,
    shell::{CommandOutput, Shell, produce, records, run},
};

pub(crate) const GROUP: &str = "billing";

pub(crate) const SHARE_GROUP: &str = "mailer";

const BACKUP_PAGE: &str = include_str!("../../../../../docs/operate/backup.md");

const RECOVERY_PAGE: &str = include_str!("../../../../../docs/operate/disaster-recovery.md");

/// The file with the key, in the directory of the shell.
const KEY_FILE: &str = "backup.key";

/// Returns the commands in the code blocks of a section of a page, in order.
fn commands_of(page: &'static str, heading: &str) -> Vec<&'static str> {
    let section = page.split("\n## ").find(|section| section.lines().next() == Some(heading)).unwrap();
    let blocks = section.split("```sh\n").skip(1).map(|rest| rest.split_once("```").unwrap().0);
    blocks.flat_map(str::lines).map(str::trim).filter(|line| !line.is_empty()).collect()
}

/// Runs a command of the page, which must succeed. Only the address differs.
async fn type_command(shell: &Shell, command: &str, url: &str) -> CommandOutput {
    let words = command.strip_prefix("dmq ").unwrap().split_whitespace();
    let args: Vec<&str> = words.map(|word| if word == "s3://backups/prod" { url } else { word }).collect();
    run(shell, &args).await
}

/// Creates the shell of an operator who has the credentials of the storage and the key.
fn operator_shell(cluster: &mut Cluster, variables: &[(String, String)]) -> Shell {
    let shell = Shell::new(cluster).with_variables(variables.to_vec());
    std::fs::write(shell.directory().join(KEY_FILE), format!("{}\n", "cd".repeat(32))).unwrap();
    shell
}

/// The first unfinished offset of a share group in partition 0.
pub(crate) fn share_position(topic: &str, offset: i64) -> CommittedOffsets {
    let start = CommittedOffset { offset: Offset(offset), metadata: String::new() };
    [(TopicPartition::new(topic, PartitionId(0)), start)].into()
}

/// The committed offset of partition 0.
pub(crate) fn position(topic: &str, offset: i64) -> CommittedOffsets {
    let committed = CommittedOffset { offset: Offset(offset), metadata: "note".to_owned() };
    [(TopicPartition::new(topic, PartitionId(0)), committed)].into()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_cluster_is_restored_from_a_backup() {
    let directory = tempfile::tempdir().unwrap();
    Box::pin(check(directory.path().to_str().unwrap(), &[])).await;
}

/// Runs the scenario with backups at `url`. `variables` are the credentials for it.
pub(crate) async fn check(url: &str, variables: &[(String, String)]) {
    let written = back_up(url, variables).await;

    // All machines of the first cluster are gone.
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let shell = operator_shell(&mut cluster, variables);
    let [preview, restore]: [&str; 2] =
        commands_of(RECOVERY_PAGE, "The whole cluster is lost").try_into().unwrap();
    let plan = type_command(&shell, preview, url).await;
    assert!(plan.stdout.contains("orders"), "{}", plan.stdout);
    type_command(&shell, restore, url).await;
    assert_eq!(records(&shell, "orders").await, written);
    assert_eq!(client(&cluster).committed_offsets(GROUP).await.unwrap(), position("orders", 3));
    assert_eq!(client(&cluster).share_offsets(SHARE_GROUP).await.unwrap(), share_position("orders", 2));
    let continued = run(&shell, &["consume", "orders", "--group", GROUP]).await;
    assert_eq!(continued.stdout, "d\ne\nf\n", "the consumer continues where it was");
    let again = shell.run(&["backup", "restore", url, "--key-file", KEY_FILE]).await;
    assert_eq!(again.exit, 1);
    assert!(again.stderr.contains("topic `orders` exists"), "{}", again.stderr);

    // The topic accepts records, after those of the backup.
    produce(&shell, "orders", "new\n").await;
    let all = records(&shell, "orders").await;
    assert!(all.starts_with(&written) && all.len() > written.len(), "{all}");

    // Continuing an interrupted restore restores the missing topic, and changes nothing else.
    let configs = run(&shell, &["group", "config", GROUP]).await.stdout;
    assert!(configs.contains("50000"), "{configs}");
    set_session_timeout(&shell, "55000").await;
    client(&cluster).set_committed_offsets(GROUP, &position("orders", 4)).await.unwrap();
    run(&shell, &["topic", "delete", "empty", "--purge"]).await;
    assert_eq!(revoke_acls(&cluster).await, 1, "the ACL is restored");
    run(&shell, &["backup", "restore", url, "--resume", "--key-file", KEY_FILE]).await;
    assert_eq!(revoke_acls(&cluster).await, 0, "the ACL stays revoked");
    assert_eq!(records(&shell, "orders").await, all);
    assert_eq!(client(&cluster).committed_offsets(GROUP).await.unwrap(), position("orders", 4));
    run(&shell, &["topic", "describe", "empty"]).await;
    let configs = run(&shell, &["group", "config", GROUP]).await.stdout;
    assert!(configs.contains("55000"), "{configs}");
    Box::pin(check_own_backup(&cluster, &shell)).await;

    let copy = ["--topic", "orders", "--as", "orders-old", "--read-only", "--key-file", KEY_FILE];
    run(&shell, &[&["backup", "restore", url], &copy[..]].concat()).await;
    assert_eq!(records(&shell, "orders-old").await.lines().count(), written.lines().count());
    let refused = shell.run_with_input(&["produce", "orders-old"], "x\n").await;
    assert_ne!(refused.exit, 0, "the topic is read-only");
}

/// Removes all ACLs, and returns their number.
pub(crate) async fn revoke_acls(cluster: &Cluster) -> usize {
    let request = AlterAclsRequest { add: Vec::new(), remove: vec![AclFilter::default()], match_all: true };
    cluster.client().call(&api::alter_acls(&request)).await.unwrap().removed.concat().len()
}

/// Resumes an encrypted backup in the cluster that it was created from.
async fn check_own_backup(cluster: &Cluster, shell: &Shell) {
    let directory = tempfile::tempdir().unwrap();
    let key = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(key.path(), "ab".repeat(32)).unwrap();
    let url = directory.path().to_str().unwrap();
    let key_file = key.path().to_str().unwrap();
    run(shell, &["allow", "alice", "produce", "orders"]).await;
    run(shell, &["backup", "create", url, "--key-file", key_file]).await;
    assert_eq!(revoke_acls(cluster).await, 1);
    let partly = shell.run(&["backup", "restore", url, "--resume"]).await;
    assert!(partly.exit == 1 && partly.stderr.contains("is not complete"), "{}", partly.stderr);
    run(shell, &["backup", "restore", url, "--resume", "--key-file", key_file]).await;
    assert_eq!(revoke_acls(cluster).await, 0, "the ACL stays revoked");
}

async fn set_session_timeout(shell: &Shell, value: &str) {
    let setting = format!("consumer.session.timeout.ms={value}");
    run(shell, &["group", "config", GROUP, "-c", &setting]).await;
}

/// Backs up a new cluster twice, and returns the records of `orders`.
async fn back_up(url: &str, variables: &[(String, String)]) -> String {
    let mut cluster = Cluster::start(dmq(), Storage::Sqlite, |_| {}).await;
    let shell = operator_shell(&mut cluster, variables);
    run(&shell, &["topic", "create", "orders"]).await;
    run(&shell, &["topic", "create", "empty", "-p", "2"]).await;
    produce(&shell, "orders", "a\nb\nc\nd\n").await;
    client(&cluster).set_committed_offsets(GROUP, &position("orders", 3)).await.unwrap();
    client(&cluster).set_share_offsets(SHARE_GROUP, &share_position("orders", 2)).await.unwrap();
    run(&shell, &["user", "add", "alice"]).await;
    run(&shell, &["allow", "alice", "produce", "orders"]).await;
    set_session_timeout(&shell, "50000").await;
    let cron_job = commands_of(BACKUP_PAGE, "Prepare for a disaster");
    let create = cron_job[0];
    let expire = cron_job[1];
    type_command(&shell, create, url).await;
    produce(&shell, "orders", "e\nf\n").await;
    type_command(&shell, create, url).await;
    type_command(&shell, expire, url).await;
    run(&shell, &["backup", "verify", url]).await;
    run(&shell, &["backup", "verify", url, "--quick"]).await;
    let listed = run(&shell, &["backup", "list", url, "-o", "json"]).await.json();
    assert_eq!(listed.as_array().unwrap().len(), 2);
    assert_eq!((&listed[1]["complete"], &listed[1]["wholeTransactions"]), (&true.into(), &true.into()));
    assert_eq!(shell.run(&["backup", "expire", url, "--keep", "30"]).await.exit, 2);
    let plan = run(&shell, &["backup", "expire", url, "--keep", "0", "-o", "json"]).await.json();
    assert_eq!(plan["backups"][0], listed[0]["id"]);
    let expired =
        run(&shell, &["backup", "expire", url, "--keep", "0", "--execute", "-o", "json"]).await.json();
    assert_eq!((&expired["objects"], &expired["foreignObjects"]), (&plan["objects"], &0.into()));
    for (command, address) in [("create", "s3:bucket"), ("list", "mistyped")] {
        assert_ne!(shell.run(&["backup", command, address]).await.exit, 0);
        assert!(!shell.directory().join(address).exists());
    }
    run(&shell, &["backup", "verify", url]).await;
    // The last backup of all topics stays the default.
    run(&shell, &["backup", "create", url, "--topic", "empty"]).await;
    records(&shell, "orders").await
}
