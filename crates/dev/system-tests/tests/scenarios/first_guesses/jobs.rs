//! Common tasks with the commands of `rpk`, Kafka's scripts, `nats`, `etcdctl` and `kubectl`.

/// A task, and the commands that users of other tools try first.
///
/// Some words stand for names that are different for each guess: `NEW` for an unused name, `OLD`
/// for a topic, `IDLE` for a group, `KNOWN` for a context, and `SPARE` for a broker.
pub(super) struct Job {
    pub(super) wish: &'static str,
    /// Commands that prepare each guess, so that it cannot succeed by the effect of another one.
    pub(super) before: &'static [&'static str],
    pub(super) guesses: &'static [&'static str],
    /// The command that shows the result. Empty if the output of the task itself shows it.
    pub(super) check: &'static str,
    /// A part of the output if the task succeeded.
    pub(super) expected: &'static str,
}

/// A task whose output contains `expected`.
pub(super) const fn show(
    wish: &'static str,
    expected: &'static str,
    guesses: &'static [&'static str],
) -> Job {
    Job { wish, before: &[], guesses, check: "", expected }
}

/// A task that changes the cluster. Afterwards, the output of `check` contains `expected`.
pub(super) const fn change(
    wish: &'static str,
    check: (&'static str, &'static str),
    guesses: &'static [&'static str],
) -> Job {
    change_after(&[], wish, check, guesses)
}

/// Like [`change`], with commands that prepare each guess.
pub(super) const fn change_after(
    before: &'static [&'static str],
    wish: &'static str,
    (check, expected): (&'static str, &'static str),
    guesses: &'static [&'static str],
) -> Job {
    Job { wish, before, guesses, check, expected }
}

/// Lifts the cordons that earlier guesses have left.
const UNCORDON: &str = "broker uncordon 102 103 104";

/// A task that needs a stopped broker.
pub(super) const FIND_DEAD_BROKER: Job =
    change("find a dead broker", ("broker list", "OFFLINE"), &["get nodes", "brokers"]);

/// The last task, because it needs a broker that is drained and stopped.
pub(super) const REMOVE_BROKER: Job =
    show("remove a broker for good", "removed broker 104", &["broker delete 104"]);

pub(super) const JOBS: &[Job] = &[
    // Health
    show(
        "see whether the cluster is healthy",
        "healthy: 3 metadata nodes, 4 brokers",
        &["cluster status", "cluster health", "server report", "endpoint health", "health", "status"],
    ),
    show("keep an eye on the cluster", "healthy:", &["cluster status --watch", "cluster status -w"]),
    show(
        "run tests against a temporary cluster",
        "127.0.0.1:",
        &["dev -- printenv DMQ_BOOTSTRAP", "dev printenv KAFKA_BOOTSTRAP_SERVERS"],
    ),
    show("keep an eye on the load", "All replicas are in sync", &["top"]),
    show(
        "find partitions without enough replicas",
        " under-replicated",
        &[
            "cluster partitions list",
            "kafka-topics.sh --describe --under-replicated-partitions",
            "topic list --under-replicated",
        ],
    ),
    show(
        "find the controller",
        "LEADER",
        &[
            "raft status",
            "cluster info",
            "endpoint status",
            "kafka-metadata-quorum.sh describe --status",
            "controllers",
        ],
    ),
    show(
        "list the metadata nodes",
        "http://",
        &["raft members list", "raft members ls", "member list", "members"],
    ),
    show(
        "see what changed in the last minutes, and who did it",
        "Topic orders created",
        &[
            "metadata history --since 15m",
            "metadata history --since yesterday",
            "get events",
            "history --since 15m",
            "events --since 15m",
            "cluster events --since 15m",
            "metadata events",
        ],
    ),
    show(
        "see all changes of a topic",
        "Topic orders created",
        &["metadata history --topic orders", "metadata history --topic orders -o wide"],
    ),
    show("list the brokers", "ONLINE", &["broker list", "broker ls", "get nodes", "get brokers", "brokers"]),
    show("watch the brokers", "ONLINE", &["broker list --watch", "broker ls -w", "get nodes --watch"]),
    show(
        "see the state of one broker",
        "follows controller",
        &["broker describe 101", "broker info 101", "describe node 101"],
    ),
    show("see which disk fills", "FULL IN", &["broker disks", "kafka-log-dirs.sh --describe"]),
    show(
        "log more for a while",
        "returns to",
        &["broker log-level 101 debug --for 1s", "node log-level 1 debug --for 1s"],
    ),
    show("collect a support bundle", "wrote", &["debug bundle"]),
    // Topics
    show(
        "list the topics",
        "orders",
        &[
            "topic list",
            "topic ls",
            "kafka-topics.sh --list --bootstrap-server localhost:9092",
            "get topics",
            "stream ls",
            "topics",
        ],
    ),
    show(
        "list the topics in a script",
        "topicName",
        &["topic list -o json", "topic ls -o yaml", "topic list --output json"],
    ),
    show("watch the topics", "orders", &["topic list --watch", "topic ls -w"]),
    change(
        "create a topic",
        ("topic describe NEW", "partitions 1"),
        &[
            "topic create NEW",
            "kafka-topics.sh --bootstrap-server localhost:9092 --create --topic NEW",
            "create topic NEW",
            "stream add NEW",
            "topic create --topic NEW",
        ],
    ),
    change(
        "create a topic with six partitions and two replicas",
        ("topic describe NEW", "partitions 6  replication 2"),
        &[
            "topic create NEW --partitions 6 --replication-factor 2",
            "topic create NEW -p 6 -r 2",
            "topic create NEW --partitions 6 --replicas 2",
            "topics create NEW -p 6 -r 2",
            "kafka-topics.sh --create --topic NEW --partitions 6 --replication-factor 2",
        ],
    ),
    change(
        "create a topic that keeps records for a week",
        ("topic describe NEW", "retention.ms=7d"),
        &[
            "topic create NEW --retention 7d",
            "topic create NEW -c retention.ms=604800000",
            "topic create NEW --config retention=7d",
            "topic create NEW retention.ms=7d",
            "topic create NEW --max-age 7d",
            "stream add NEW --max-age 7d",
            "kafka-topics.sh --create --topic NEW --config retention.ms=604800000",
        ],
    ),
    change(
        "create a topic of limited size",
        ("topic describe NEW", "retention.bytes=10GiB"),
        &[
            "topic create NEW --retention 10GiB",
            "topic create NEW -c retention.bytes=10737418240",
            "topic create NEW -c retention=10G",
        ],
    ),
    change(
        "create a topic that keeps records forever",
        ("topic describe NEW", "retention.ms=unlimited"),
        &[
            "topic create NEW --retention forever",
            "topic create NEW -c retention.ms=-1",
            "topic create NEW -c retention.ms=unlimited",
        ],
    ),
    change(
        "create a topic that keeps the newest record of each key",
        ("topic describe NEW", "cleanup.policy=compact"),
        &["topic create NEW -c cleanup.policy=compact", "topic create NEW --config cleanup.policy=compact"],
    ),
    change(
        "create a topic on certain brokers",
        ("topic describe NEW", "101,102"),
        &[
            "topic create NEW --assignment 101,102",
            "kafka-topics.sh --create --topic NEW --replica-assignment 101:102",
        ],
    ),
    show(
        "see the leaders and replicas of a topic",
        "LEADER EPOCH",
        &[
            "topic describe orders",
            "kafka-topics.sh --describe --topic orders",
            "describe topic orders",
            "get topic orders",
            "stream info orders",
        ],
    ),
    show(
        "count the records of a topic",
        "NEXT OFFSET",
        &["topic describe orders", "topic info orders", "kafka-get-offsets.sh --topic orders"],
    ),
    change(
        "add partitions",
        ("topic describe OLD", "partitions 6"),
        &[
            "topic alter OLD --partitions 6",
            "topic alter OLD -p 6",
            "topic add-partitions OLD --num 5",
            "kafka-topics.sh --alter --topic OLD --partitions 6",
        ],
    ),
    change(
        "change the retention of a topic",
        ("topic describe OLD", "retention.ms=7d"),
        &[
            "topic config OLD -c retention.ms=7d",
            "topic alter OLD --retention 7d",
            "topic alter OLD --set retention.ms=7d",
            "topic config OLD retention.ms=7d",
            "topic alter-config OLD --set retention.ms=604800000",
            "kafka-configs.sh --alter --entity-type topics --entity-name OLD --add-config retention.ms=604800000",
            "edit topic OLD",
        ],
    ),
    change(
        "change the size of segments",
        ("topic describe OLD", "segment.bytes=512MiB"),
        &["topic config OLD -c segment.bytes=512MiB", "topic alter OLD -c segment=512MiB"],
    ),
    change(
        "reset a setting of a topic",
        ("topic describe OLD", "configs -"),
        &[
            "topic config OLD --reset retention.ms",
            "topic alter OLD --reset retention.ms",
            "topic alter-config OLD --delete retention.ms",
            "kafka-configs.sh --alter --entity-type topics --entity-name OLD --delete-config retention.ms",
        ],
    ),
    show(
        "see the settings that a topic really uses",
        "segment.bytes",
        &[
            "topic config orders",
            "topic describe orders -c",
            "kafka-configs.sh --describe --entity-type topics --entity-name orders",
        ],
    ),
    change(
        "delete a topic",
        ("topic describe OLD", "`dmq topic list` lists all topics"),
        &[
            "topic delete OLD",
            "topic rm OLD",
            "kafka-topics.sh --delete --topic OLD",
            "delete topic OLD",
            "stream rm OLD",
        ],
    ),
    // Records
    change(
        "write a line",
        ("consume OLD", "hello"),
        &[
            "produce OLD",
            "topic produce OLD",
            "kafka-console-producer.sh --bootstrap-server localhost:9092 --topic OLD",
            "produce OLD hello",
            "pub OLD hello",
            "put OLD hello",
        ],
    ),
    change("write to a new topic", ("topic describe NEW", "partitions 1"), &["produce NEW"]),
    change(
        "write a file",
        ("consume OLD", "19.90"),
        &[
            "produce OLD --file orders.json",
            "produce OLD -f orders.json",
            "produce OLD --input orders.json",
            "produce OLD orders.json",
            "produce orders.json OLD",
        ],
    ),
    change_after(
        &["produce OLD --file orders.json"],
        "delete old records",
        ("", "FIRST OFFSET"),
        &[
            "topic trim OLD --before-offset 10",
            "topic trim-prefix OLD --offset 10",
            "topic trim-prefix OLD -o 10 -p 0",
            "topic purge OLD",
        ],
    ),
    change(
        "write JSON lines with one of their fields as the key",
        ("consume OLD --key 7", "\"id\":7,"),
        &["produce OLD --file orders.json --key-field id", "produce OLD -f orders.json --key-field id"],
    ),
    change(
        "write lines with a key",
        ("consume OLD --format %k=%s", "42=hello"),
        &[
            "produce OLD --key-separator :",
            "produce OLD -K :",
            "produce OLD -f %k:%v\\n",
            "topic produce OLD -f %k:%v\\n",
            "kafka-console-producer.sh --topic OLD --property parse.key=true --property key.separator=:",
        ],
    ),
    change(
        "write a record with a header",
        ("consume OLD -o json", "\"source\""),
        &["produce OLD -H source=shop", "produce OLD --header source=shop"],
    ),
    change(
        "write compressed batches",
        ("consume OLD", "hello"),
        &["produce OLD --compression zstd", "produce OLD --compression gzip"],
    ),
    change_after(
        &["topic create NEW --partitions 2"],
        "write to one partition",
        ("consume NEW -p 1", "hello"),
        &["produce NEW -p 1", "produce NEW --partition 1"],
    ),
    show(
        "read a topic",
        "19.90",
        &[
            "consume orders",
            "consume orders --from-beginning",
            "topic consume orders",
            "kafka-console-consumer.sh --topic orders --from-beginning",
            "cat orders",
        ],
    ),
    show(
        "follow a topic",
        "19.90",
        &["consume orders --follow", "consume orders -f", "sub orders", "logs -f orders"],
    ),
    show(
        "wait for new records",
        "add --follow",
        &["consume orders --offset end", "kafka-console-consumer.sh --topic orders --offset latest"],
    ),
    show(
        "see the last records",
        "19.90",
        &[
            "consume orders --tail 10",
            "tail orders",
            "tail -f orders",
            "consume orders -o -10",
            "consume orders --offset -10",
        ],
    ),
    show(
        "read the records of the last minutes",
        "19.90",
        &["consume orders --from 15m", "consume orders --since 1h", "consume orders --from yesterday"],
    ),
    show(
        "read the records of a period",
        "19.90",
        &["consume orders --from yesterday --to now", "consume orders --since 1d --to 0s"],
    ),
    show(
        "read a single record",
        "19.90",
        &[
            "consume orders -n 1",
            "consume orders --count 1",
            "consume orders --num 1",
            "consume orders --limit 1",
            "topic consume orders -n 1",
            "kafka-console-consumer.sh --topic orders --from-beginning --max-messages 1",
        ],
    ),
    show("find the records of a key", "{\"id\":42,", &["consume orders --key 42", "consume orders -k 42"]),
    show(
        "find a record by its value",
        "{\"id\":42,",
        &[
            "consume orders --grep :42,",
            "consume orders --contains :42,",
            "consume orders --where value.id=42",
            "consume orders --filter value.id=42",
            "search orders value.id=42",
            "grep :42, orders",
            "topic search orders :42,",
        ],
    ),
    change(
        "copy a topic",
        ("consume NEW", "19.90"),
        &[
            "topic copy orders NEW",
            "topic cp orders NEW --partitions 2 --since 1h",
            "topic clone orders NEW",
            "cp orders NEW",
        ],
    ),
    show("list the internal topics", "__consumer_offsets", &["topic list --all", "topic ls -i"]),
    show("read one partition", "19.90", &["consume orders -p 0", "consume orders --partition 0"]),
    show(
        "read from an offset",
        "19.90",
        &[
            "consume orders -p 0 --from 3",
            "consume orders -p 0 --offset 3",
            "consume orders --offset start",
            "consume orders -o start",
        ],
    ),
    show(
        "see keys and values",
        "42:{\"id\":42,",
        &[
            "consume orders --format %k:%s\\n",
            "consume orders --format %k:%v\\n",
            "consume orders -f %k:%v\\n",
        ],
    ),
    show(
        "see offsets and timestamps",
        "\"timestamp\":",
        &[
            "consume orders -o json",
            "consume orders --output json",
            "kafka-console-consumer.sh --topic orders --from-beginning --property print.timestamp=true",
        ],
    ),
    show("read as a member of a group", "19.90", &["consume orders --group NEW", "consume orders -g NEW"]),
    // Consumer groups
    show(
        "see who lags",
        "BEHIND",
        &[
            "group list",
            "group ls",
            "kafka-consumer-groups.sh --list",
            "kafka-consumer-groups.sh --describe --all-groups",
            "group lag",
            "groups list",
            "get groups",
            "consumer report",
            "lag",
        ],
    ),
    show("watch the lag", "LAG", &["group list --watch", "group describe shop --watch"]),
    show(
        "see the lag of a group in each partition",
        "LAG",
        &[
            "group describe shop",
            "kafka-consumer-groups.sh --describe --group shop",
            "group lag shop",
            "describe group shop",
            "consumer info shop",
        ],
    ),
    show(
        "see where a group would start if it was reset to yesterday",
        "Dry run",
        &[
            "group reset shop --to yesterday",
            "group reset shop --to time=24h",
            "group reset shop --to -1d",
            "group reset shop yesterday",
            "group seek shop --to -1d",
            "group seek shop --to start",
            "group reset shop --to-datetime 2026-11-21T04:00:00",
            "kafka-consumer-groups.sh --group shop --topic orders --reset-offsets --by-duration P1D",
        ],
    ),
    // The topic `orders` has 60 records, and the group starts before all of them.
    change_after(
        &["group reset IDLE --to latest --execute"],
        "let a group read everything again",
        ("group describe IDLE", ", 60 records behind"),
        &[
            "group reset IDLE --to earliest --execute",
            "kafka-consumer-groups.sh --group IDLE --topic orders --reset-offsets --to-earliest --execute",
        ],
    ),
    change(
        "let a group skip records",
        ("group describe IDLE", ", 55 records behind"),
        &[
            "group reset IDLE --to shift=5 --topic orders:0 --execute",
            "group reset IDLE --to offset=5 --topic orders:0 --execute",
        ],
    ),
    change(
        "let a group continue with new records",
        ("group describe IDLE", ", 0 records behind"),
        &["group reset IDLE --to latest --execute", "group reset IDLE --to end --execute"],
    ),
    change(
        "change a setting of a group",
        ("group config IDLE", "50000"),
        &[
            "group config IDLE -c consumer.session.timeout.ms=50s",
            "kafka-configs.sh --alter --entity-type groups --entity-name IDLE --add-config consumer.session.timeout.ms=50000",
        ],
    ),
    change(
        "delete a group",
        ("group describe IDLE", "`dmq group list` lists all groups"),
        &[
            "group delete IDLE",
            "group rm IDLE",
            "kafka-consumer-groups.sh --delete --group IDLE",
            "delete group IDLE",
            "consumer rm IDLE",
        ],
    ),
    // Transactions
    show(
        "list the transactions",
        "copier",
        &[
            "transaction list",
            "transaction ls",
            "kafka-transactions.sh --bootstrap-server localhost:9092 list",
            "cluster txn list",
        ],
    ),
    show(
        "see the state of a transaction",
        "Ongoing",
        &[
            "transaction describe copier",
            "kafka-transactions.sh --bootstrap-server localhost:9092 describe --transactional-id copier",
            "cluster txn describe copier",
        ],
    ),
    show(
        "find transactions that block consumers",
        "START OFFSET",
        &["transaction find-hanging", "kafka-transactions.sh find-hanging --broker-id 101"],
    ),
    change("abort a transaction", ("transaction describe copier", "Empty"), &["transaction abort copier"]),
    // Settings and files
    change_after(
        &["cluster config --reset log.retention.ms"],
        "change the default retention of all topics",
        ("cluster config", "604800000"),
        &[
            "cluster config -c log.retention.ms=7d",
            "cluster config -c retention=7d",
            "cluster config set log.retention.ms 604800000",
            "cluster config log.retention.ms=7d",
            "kafka-configs.sh --alter --entity-type brokers --entity-default --add-config log.retention.ms=604800000",
        ],
    ),
    show(
        "see the settings of the cluster",
        "log.retention.ms",
        &["cluster config", "cluster config list", "cluster config get log.retention.ms", "config"],
    ),
    change_after(
        &["broker config 101 --reset log.retention.ms"],
        "change a setting of one broker",
        ("broker config 101", "604800000"),
        &[
            "broker config 101 -c log.retention.ms=7d",
            "kafka-configs.sh --alter --entity-type brokers --entity-name 101 --add-config log.retention.ms=604800000",
        ],
    ),
    show(
        "save the topics and settings in a file",
        "topics:",
        &["cluster export", "cluster config export", "metadata export", "cluster dump"],
    ),
    change(
        "create what a file describes",
        ("topic describe NEW", "partitions 2"),
        &[
            "cluster apply NEW.yaml",
            "cluster apply -f NEW.yaml --execute",
            "apply -f NEW.yaml",
            "cluster import NEW.yaml",
            "cluster config import -f NEW.yaml",
            "import NEW.yaml",
        ],
    ),
    show(
        "compare a file with the cluster",
        "no differences",
        &["cluster apply cluster.yaml --dry-run", "diff -f cluster.yaml"],
    ),
    change(
        "give a cluster a name",
        ("context list", "NEW"),
        &["context add NEW", "context save NEW", "profile create NEW", "config set-context NEW"],
    ),
    change(
        "switch to another cluster",
        ("context list", "yes      KNOWN"),
        &["context use KNOWN", "context select KNOWN", "profile use KNOWN", "config use-context KNOWN"],
    ),
    show(
        "list the known clusters",
        "test",
        &["context list", "context ls", "profile list", "config get-contexts"],
    ),
    // Users, quotas and keys
    change(
        "create a user",
        ("user list", "NEW"),
        &[
            "user add NEW",
            "user create NEW",
            "create user NEW",
            "security user create NEW",
            "user add NEW --password secret",
            "user add NEW --password-stdin",
            "user add NEW --password-file cluster.yaml",
        ],
    ),
    change(
        "allow a user to write",
        ("acl list --for NEW", "Write"),
        &[
            "allow NEW produce orders",
            "allow NEW write orders",
            "kafka-acls.sh --add --allow-principal User:NEW --producer --topic orders",
            "acl create --allow-principal User:NEW --operation write --topic orders",
        ],
    ),
    change(
        "allow a user to read as a group",
        ("acl list --for NEW", "Group"),
        &[
            "allow NEW consume orders --group shop",
            "allow NEW read orders --group shop",
            "kafka-acls.sh --add --allow-principal User:NEW --consumer --topic orders --group shop",
        ],
    ),
    change_after(
        &["acl add NEW describe --group shop"],
        "remove one ACL",
        ("acl list --for NEW", "0 ACLs"),
        &["acl remove NEW describe --group shop"],
    ),
    show(
        "see why a user is refused",
        "no ACL allows it",
        &[
            "acl why stranger read orders",
            "acl why stranger read --topic orders",
            "acl why stranger read --key a",
        ],
    ),
    change_after(
        &["user add NEW"],
        "delete a user",
        ("", "Deleted user NEW"),
        &["user delete NEW", "user remove NEW", "user rm NEW", "delete user NEW"],
    ),
    change_after(
        &["user add NEW"],
        "give a role to a user",
        ("role list", "NEW"),
        &["role add NEW-role NEW", "role create NEW-role NEW"],
    ),
    change(
        "create a token for a program",
        ("user list", "NEW"),
        &["token create NEW ci", "token add NEW ci", "create token NEW ci"],
    ),
    change(
        "limit the throughput of a user",
        ("quota list", "NEW"),
        &[
            "quota set --for NEW producer_byte_rate=1048576",
            "quota set --for NEW producer_byte_rate=1MiB/s",
            "kafka-configs.sh --alter --entity-type users --entity-name NEW --add-config producer_byte_rate=1048576",
        ],
    ),
    change("store a key", ("kv get NEW", "hello"), &["kv put NEW hello", "kv set NEW hello"]),
    // Maintenance
    change(
        "keep records for two days by default",
        ("cluster config", "172800000"),
        &["cluster config set log.retention.hours 48", "cluster config -c log.retention.hours=48"],
    ),
    change_after(
        &["topic create NEW --assignment 103,104"],
        "move a partition to other brokers",
        ("topic describe NEW", "101,102"),
        &["topic reassign NEW:0=101,102", "topic move NEW", "topic reassign NEW --brokers 101,102"],
    ),
    show(
        "move the partitions in a file",
        "orders",
        &["kafka-reassign-partitions.sh --reassignment-json-file moves.json --execute"],
    ),
    show(
        "see the moves in progress",
        "ADDING",
        &["topic reassignments", "topic reassignments --watch", "kafka-reassign-partitions.sh --list"],
    ),
    show(
        "let the preferred replicas lead",
        "got a new leader",
        &[
            "topic elect",
            "topic elect orders",
            "kafka-leader-election.sh --election-type preferred --all-topic-partitions",
        ],
    ),
    change(
        "keep new replicas off a broker",
        ("broker describe SPARE", "ONLINE,cordoned"),
        &["broker cordon SPARE"],
    ),
    change_after(
        &[UNCORDON],
        "empty a broker",
        ("broker drain SPARE --dry-run", "No replica has to move."),
        &[
            "broker drain SPARE",
            "broker decommission SPARE",
            "drain node SPARE",
            "redpanda admin brokers decommission SPARE",
        ],
    ),
    change_after(
        &[
            UNCORDON,
            "topic create NEW --assignment 101,102;101,102;101,102;101,102;101,102;101,102;101,102;101,102",
        ],
        "balance the brokers",
        ("cluster rebalance --dry-run", "No replica has to move."),
        &[
            "cluster rebalance",
            "cluster rebalance --execute",
            "balance",
            "topic rebalance orders",
            "cluster partitions balance",
        ],
    ),
    show(
        "restart the cluster without an outage",
        "metadata node 1",
        &["cluster restart", "rollout restart", "rolling-restart"],
    ),
    show(
        "see whether an upgrade is complete",
        "feature level",
        &["cluster upgrade status", "kafka-features.sh describe"],
    ),
    show(
        "move the controller role to another node",
        "leadership moved",
        &["raft members transfer", "move-leader", "cluster transfer-leadership", "controller move"],
    ),
];
