//! The tasks of an application developer. They need only one broker.

use super::jobs::{Job, change, change_after, show};

/// Creates the queue `NEW`, with one job.
const ADD_JOB: &str = "job add NEW first --create";

pub(super) const JOBS: &[Job] = &[
    // The cluster
    show("see the processes", "healthy:", &["ps", "status"]),
    show("find the address for a client library", "KAFKA", &["bootstrap", "endpoints", "brokers"]),
    show(
        "configure an application",
        "bootstrap.servers=",
        &["client-config", "client-config kcat", "config client"],
    ),
    show("read the logs", "broker-101 | ", &["logs", "logs 101 -n 5", "log broker-101", "broker logs 101"]),
    show("export the metadata", "topics:", &["export", "export metadata", "metadata export"]),
    // Topics
    change_after(
        &["topic create NEW -p 2"],
        "create a topic in a script that runs again",
        ("", "2 partitions"),
        &["topic create NEW --if-not-exists"],
    ),
    show("delete a topic in a script that runs again", "does not exist", &["topic delete NEW --if-exists"]),
    show("delete a topic without a question", "deleted topic", &["topic delete OLD -y", "topic rm OLD -f"]),
    change_after(
        &["topic create NEW", "produce NEW", "topic delete NEW"],
        "undelete a topic",
        ("consume NEW", "hello"),
        &["topic undelete NEW", "undelete NEW", "restore NEW"],
    ),
    change("create a topic like another one", ("", "4 partitions"), &["topic create NEW --like orders"]),
    change(
        "create a compacted topic",
        ("topic describe NEW", "cleanup.policy=compact"),
        &["topic create NEW --compact"],
    ),
    change(
        "require two replicas for each write",
        ("", "`min.insync.replicas` is 2"),
        &["topic create NEW --min-isr 2", "topic alter OLD -c min.insync.replicas=2"],
    ),
    show("see whether a topic exists", "NEXT OFFSET", &["topic exists orders", "count orders"]),
    show("see who reads a topic", "shop", &["topic consumers orders", "group list --topic orders"]),
    show("list the topics as JSON", "topicName", &["topic list --json"]),
    change_after(
        &["topic create NEW", "produce NEW"],
        "give a topic another name",
        ("consume NEW-2", "hello"),
        &["topic rename NEW NEW-2"],
    ),
    show("back up a topic", "COMPLETE", &["topic backup orders", "backup ./backups --topic orders"]),
    change_after(
        &["backup create NEW-backup --topic orders"],
        "restore a topic from a backup",
        ("consume NEW", "19.90"),
        &["restore NEW-backup --topic orders --as NEW"],
    ),
    // Records
    show("replay the records since yesterday", "19.90", &["replay orders --from yesterday"]),
    show("look at a few records", "19.90", &["peek orders", "head orders -n 2", "consume orders -e"]),
    show("see the headers of records", "\"offset\":", &["consume orders --headers", "consume orders --json"]),
    show(
        "read several topics",
        "19.90",
        &["consume copies,orders", "consume copies orders", "consume ord.* -r", "consume --include ord.*"],
    ),
    show("start a group", "19.90", &["group create NEW"]),
    change_after(
        &["topic create NEW", "produce NEW -K :", "produce NEW -K :"],
        "see the current value of each key",
        ("", "[1]"),
        &["consume NEW --latest-per-key --format [%o]", "consume NEW --compact --format [%o]"],
    ),
    // Groups
    show(
        "wait until a group has caught up",
        "processed all",
        &["group wait shop", "group describe shop --wait"],
    ),
    change(
        "start a group at the offsets of another one",
        ("group describe NEW", ", 0 records behind"),
        &["group copy shop NEW --execute"],
    ),
    change(
        "skip a record that a consumer cannot process",
        ("group describe IDLE", ", 59 records behind"),
        &[
            "group seek IDLE --topic orders --partition 0 --to 1 --execute",
            "group seek IDLE orders --partition 0 --to-offset 1 --execute",
        ],
    ),
    change_after(
        &["topic create NEW", "produce NEW --timestamp 1h"],
        "empty a topic between tests",
        ("consume NEW", "has no records"),
        &["topic purge NEW --execute", "topic truncate NEW --offset 1 --execute"],
    ),
    change(
        "create a topic with the options of other tools",
        ("topic describe NEW", "partitions 3  replication 1  configs cleanup.policy=compact"),
        &["topic create NEW --num-partitions 3 --rf 1 --cleanup-policy compact"],
    ),
    show("find topics by name", "orders", &["topic list ord*", "topic list --filter ord"]),
    show("see the size of a topic", "SIZE", &["topic size orders"]),
    show("count the records of a topic", "total", &["topic count orders", "topic watermarks orders"]),
    show("find the partition of a key", "to partition", &["topic partition orders --key unused"]),
    change_after(
        &["topic create NEW --retention forever"],
        "write records with one key and timestamp",
        ("consume NEW --format %k@%T", "ann@1700000000000"),
        &["produce NEW --key ann --time 1700000000000", "produce NEW -k ann --timestamp 1700000000000"],
    ),
    change_after(
        &["topic create NEW"],
        "write a file as one record",
        ("consume NEW --format size=%S", "size=9"),
        &["produce NEW --whole-file", "produce NEW --binary"],
    ),
    change_after(
        &["topic create NEW", "produce NEW -K : -H trace:abc"],
        "read a record with the options of other tools",
        ("", "hello"),
        &[
            "consume -C -t NEW -p 0 -o 0 -c 1 -e",
            "consume NEW --header trace=abc",
            "consume NEW --from-timestamp 1700000000000",
            "consume NEW -n 1 --timeout-ms 60000",
            "topic get NEW 0 0",
            "topic export NEW",
        ],
    ),
    show("skip a record for a group", "would continue", &["group skip shop --topic orders --partition 0"]),
    change(
        "remove a topic from a group",
        ("", "deleted 4 offsets"),
        &[
            "group delete-offsets IDLE --topic orders --execute",
            "group offset-delete IDLE -t orders --execute",
        ],
    ),
    // Permissions
    change(
        "let an application write",
        ("acl list --for NEW", "Write"),
        &["acl allow NEW produce orders", "acl grant NEW write orders", "grant NEW write orders"],
    ),
    // Jobs
    change("create a queue", ("job list", "NEW"), &["queue create NEW", "job create-queue NEW"]),
    change(
        "enqueue a job",
        ("job list NEW", " ready "),
        &["enqueue NEW second --create", "job push NEW second --create", "queue add NEW second --create"],
    ),
    change_after(
        &[ADD_JOB],
        "run a job later",
        ("job list NEW --state scheduled", " scheduled "),
        &["job add NEW second --in 1h"],
    ),
    change_after(
        &[ADD_JOB],
        "repeat a job",
        ("job schedules NEW", "NAME"),
        &["job add NEW second --every 1h", "schedule NEW NAME second --cron @daily"],
    ),
    change_after(
        &[ADD_JOB],
        "pause a queue",
        ("job queue NEW -o json", "\"paused\": true"),
        &["job pause NEW", "queue pause NEW"],
    ),
    change_after(&[ADD_JOB], "see the state of a queue", ("", "NEW"), &["job stats NEW", "queue info NEW"]),
    change_after(
        &[ADD_JOB],
        "run several jobs at a time",
        ("", "first"),
        &["job work NEW --concurrency 4 --drain -- cat", "job work NEW --workers 4 --drain -- cat"],
    ),
    change_after(
        &[ADD_JOB],
        "run a job every day in a time zone",
        ("job schedules NEW", "Europe/Berlin"),
        &["job schedule NEW report x --cron @daily --tz Europe/Berlin"],
    ),
    change_after(
        &[ADD_JOB],
        "run one job",
        ("", "first"),
        &["job work NEW --once -- cat", "job work NEW --max-jobs 1 -- cat"],
    ),
    change_after(
        &["job queue NEW --create"],
        "wait until a queue is empty",
        ("", "no jobs left"),
        &["job wait NEW"],
    ),
    // Keys
    change_after(
        &["kv put NEW/a 1"],
        "delete all keys of an application",
        ("", "deleted 1 key"),
        &["kv delete --prefix NEW/ --execute", "kv del NEW/ --prefix --execute"],
    ),
    show("measure a counter", "20 additions in", &["kv add NEW --times 20"]),
    show(
        "run a command on only one machine at a time",
        "ran",
        &[
            "lock NEW -- echo ran",
            "lock NEW --no-wait -- echo ran",
            "kv lock NEW echo ran",
            "flock NEW -n echo ran",
        ],
    ),
    change("count something", ("kv get NEW", "7"), &["incr NEW 7", "kv incr NEW 7"]),
    change("store a setting", ("kv list NEW", "hello"), &["set NEW hello"]),
];
