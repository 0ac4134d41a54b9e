//! Tests of the suggestions. The scenario `first_guesses` runs commands of other tools, and the
//! suggested ones, on a real cluster.

use super::*;

/// Commands of other tools with the name in different places, and the command in the error.
const SUGGESTED: &[(&str, &str)] = &[
    ("kafka-topics.sh --bootstrap-server localhost:9092 --create --topic orders", "dmq topic create orders"),
    ("kafka-topics --describe --topic=orders", "dmq topic describe orders"),
    ("kafka-consumer-groups.sh --delete-offsets --group g --topic a", "dmq group delete-offsets g --topic a"),
    ("registry schema get a --schema-version 2 --print-schema", "dmq schema get a:2"),
    ("schema-registry schema describe 7", "dmq schema get --id 7"),
    ("schema get a --version 2", "dmq schema get a:2"),
    ("schema get a 2", "dmq schema get a:2"),
    ("schema add a --schema a.proto -I protos", "dmq schema add a a.proto -I protos"),
    ("registry schema delete a --schema-version 2 --permanent", "dmq schema delete a:2 --permanent"),
    ("schema-registry schema delete --subject a --version all --force", "dmq schema delete a"),
    ("registry compatibility-level set --global --level FULL", "dmq schema config --level FULL"),
    ("registry mode set a --mode READONLY", "dmq schema config a --mode READONLY"),
    ("schemas", "dmq schema list"),
    (
        "kafka-protobuf-console-producer --topic a --property key.schema=x --property key.separator=:",
        "dmq produce a --schema a-value --key-schema a-key --key-separator :",
    ),
    ("topic --create orders", "dmq topic create orders"),
    (
        "kafka-acls.sh --add --allow-principal User:alice --producer --topic orders",
        "dmq allow alice produce orders",
    ),
    ("consume orders --from-beginning", "dmq consume orders"),
    (
        "kafka-console-consumer.sh --topic orders --property print.key=true --max-messages 2",
        "dmq consume orders --max-messages 2 -o json",
    ),
    (
        "kafka-console-producer.sh --topic orders --property parse.key=true --property key.separator=:",
        "dmq produce orders --key-separator :",
    ),
    ("produce orders --property key.separator=,", "dmq produce orders --key-separator ,"),
    ("produce -t orders -K :", "dmq produce orders -K :"),
    ("topic produce orders -f %k:%v\\n", "dmq produce orders --key-separator :"),
    ("tail -f orders", "dmq consume orders --tail 10 --follow"),
    ("apply -f cluster.yaml", "dmq cluster apply -f cluster.yaml"),
    ("get topic orders", "dmq topic describe orders"),
    ("get topics", "dmq topic list"),
    ("health", "dmq cluster status"),
    ("health --metadata test:9091", "dmq cluster status --metadata test:9091"),
    ("cordon 104", "dmq broker cordon 104"),
    ("uncordon 104", "dmq broker uncordon 104"),
    ("node cordon 104", "dmq broker cordon 104"),
    ("node drain 104 105", "dmq broker drain 104 105"),
    ("redpanda admin brokers recommission 104", "dmq broker uncordon 104"),
    ("broker can-stop 102 --wait", "dmq node can-stop 102 --wait"),
    ("member replace 2", "dmq raft members replace 2"),
    ("raft replace 2", "dmq raft members replace 2"),
    ("-o json endpoint health", "dmq cluster status"),
    ("--output=json get topics", "dmq topic list"),
    ("cat or;ders", "dmq consume TOPIC"),
    (
        "kafka-configs.sh --alter --entity-type topics --entity-name a",
        "dmq topic config a --config retention.ms=7d",
    ),
    (
        "kafka-configs.sh --entity-type brokers --entity-name 101 --alter",
        "dmq broker config 101 --config log.retention.ms=7d",
    ),
    ("topic alter-config orders --delete retention.ms", "dmq topic config orders --reset retention.ms"),
    ("kafka-transactions.sh --bootstrap-server localhost:9092 list", "dmq transaction list"),
    (
        "kafka-transactions.sh --bootstrap-server localhost:9092 describe --transactional-id copier",
        "dmq transaction describe copier",
    ),
    (
        "kafka-transactions.sh abort --topic orders --partition 3 --start-offset 4711",
        "dmq transaction find-hanging --topic orders",
    ),
    ("start", "dmq up"),
    ("init --hosts a,b,c", "dmq cluster init a b c"),
    ("cluster create m1 m2 m3", "dmq cluster init m1 m2 m3"),
    ("up --hosts a,b,c", "dmq cluster init a b c"),
    ("up --brokers 3 --hosts=a,b,c", "dmq cluster init a b c"),
    ("deploy a b c", "dmq cluster init a b c"),
    ("up --single-node", "dmq up --nodes 1 --brokers 1"),
    ("topic create --topic orders --partitions 3", "dmq topic create orders --partitions 3"),
    ("topic describe orders -p", "dmq topic describe orders"),
    ("broker status 101", "dmq broker describe 101"),
    ("top nodes", "dmq top"),
    ("kafka-log-dirs.sh --describe", "dmq broker disks"),
    ("cluster logdirs describe", "dmq broker disks"),
    ("broker df 101", "dmq broker disks 101"),
    ("topic list --sort size", "dmq topic list --size"),
    ("topic list --size --sort-by=size", "dmq topic list --size"),
    ("node log-level 1 debug --duration 5m", "dmq broker log-level 1 debug --for 5m"),
    ("broker log-level 101 --level debug", "dmq broker log-level 101 debug"),
    (
        "kafka-configs.sh --entity-type broker-loggers --entity-name 101 --alter",
        "dmq broker log-level 101 debug",
    ),
    ("debug bundle", "dmq cluster bundle"),
    ("debug bundle -o bundle.zip", "dmq cluster bundle"),
    ("cluster transfer-leadership --to 2", "dmq raft members transfer 2"),
    ("cluster move-controller --to=2", "dmq raft members transfer 2"),
    ("controller move 2", "dmq raft members transfer 2"),
    ("raft transfer 2", "dmq raft members transfer 2"),
    ("move-leader 2", "dmq raft members transfer 2"),
    ("stream add orders --max-age 7d", "dmq topic create orders --max-age 7d"),
    ("broker create 104", "dmq broker add 104"),
    ("restart", "dmq cluster restart"),
    ("broker restart 101", "dmq cluster restart"),
    (
        "group reset g1 --to-datetime 2026-12-24T10:00:00 --topic orders --execute",
        "dmq group reset g1 --to 2026-12-24T10:00:00Z --topic orders --execute",
    ),
    ("group reset g1 yesterday", "dmq group reset g1 --to yesterday"),
    (
        "kafka-consumer-groups.sh --group g1 --reset-offsets --by-duration PT15M",
        "dmq group reset g1 --to 15m",
    ),
    ("kafka-consumer-groups.sh --describe --all-groups", "dmq group list"),
    ("group lag", "dmq group list"),
    ("group lag shop", "dmq group describe shop"),
    (
        "kafka-consumer-groups.sh --topic orders --group g1 --reset-offsets --shift-by -5",
        "dmq group reset g1 --to shift=-5 --topic orders",
    ),
    ("kafka-consumer-groups.sh --topic orders --describe", "dmq group describe GROUP"),
    ("consume orders -o -10 --follow", "dmq consume orders --tail 10 --follow"),
    ("topic trim-prefix orders -o 100 -p 0,1", "dmq topic trim orders --before-offset 100 --partition 0,1"),
    ("topic trim-prefix orders --offset 100", "dmq topic trim orders --before-offset 100"),
    ("kafka-delete-records.sh --offset-json-file a.json", "dmq topic trim TOPIC --before-offset OFFSET"),
    ("topic purge orders", "dmq topic trim orders --before now"),
    ("topic reassign orders --brokers 1,2,3", "dmq topic reassign orders:0=1,2,3"),
    ("cluster config log.retention.ms=5", "dmq cluster config --config log.retention.ms=5"),
    ("cluster config set log.retention.ms=5", "dmq cluster config --config log.retention.ms=5"),
    ("cluster config set log.retention.ms 5", "dmq cluster config --config log.retention.ms=5"),
    ("topic config orders retention.ms=5", "dmq topic config orders --config retention.ms=5"),
    (
        "kafka-configs.sh --alter --entity-type topics --entity-name a --add-config segment.ms=5,flush.ms=6",
        "dmq topic config a --config segment.ms=5 --config flush.ms=6",
    ),
    ("topic create orders retention.ms=7d", "dmq topic create orders --config retention.ms=7d"),
    ("cluster config reset log.retention.ms", "dmq cluster config --reset log.retention.ms"),
    (
        "kafka-topics.sh --create --topic a --partitions 3 --replication-factor 2 --config segment.ms=5",
        "dmq topic create a --partitions 3 --replication-factor 2 --config segment.ms=5",
    ),
    ("kafka-topics.sh --alter --topic a --partitions 12", "dmq topic alter a --partitions 12"),
    (
        "kafka-configs.sh --alter --entity-type users --entity-name alice --add-config x=1",
        "dmq quota set --for alice producer_byte_rate=1048576",
    ),
    (
        "kafka-acls.sh --add --allow-principal User:bob --consumer --topic orders --group shop",
        "dmq allow bob consume orders --group shop",
    ),
    ("topics create orders --partitions 3", "dmq topic create orders --partitions 3"),
    ("topic list --bootstrap-server localhost:9092", "dmq topic list"),
    ("topic consume orders -n 5", "dmq consume orders -n 5"),
    ("history --since 5m", "dmq metadata history --since 5m"),
    ("audit log --since 5m", "dmq audit --since 5m"),
    ("audit unknown", "dmq audit"),
    ("cluster backup", "dmq backup create DIRECTORY"),
    ("snapshot save /backups", "dmq backup create /backups"),
    (
        "kafka-reassign-partitions.sh --cancel --reassignment-json-file moves.json",
        "dmq topic cancel-reassign TOPIC:0",
    ),
    ("get users", "dmq user list"),
    ("token list", "dmq user list"),
    ("delete user alice", "dmq user delete alice"),
    ("reset group g1 --to yesterday", "dmq group reset g1 --to yesterday"),
    ("delete node 103", "dmq broker remove 103"),
    ("log broker-101 -f", "dmq logs broker-101 -f"),
    ("broker logs 101", "dmq logs 101"),
    ("stop", "dmq down"),
    ("cluster stop --data-dir a", "dmq down --data-dir a"),
    ("start -d", "dmq up -d"),
    ("ps", "dmq cluster status"),
    ("lock nightly --no-wait -- ls -l", "dmq kv lock nightly --no-wait -- ls -l"),
    ("lock nightly ls -l", "dmq kv lock nightly -- ls -l"),
    ("lock", "dmq kv lock --help"),
    ("restore orders", "dmq topic restore orders"),
    ("restore backups", "dmq backup restore backups"),
    ("enqueue mail {\"to\":1} --in 5m", "dmq job add mail '{\"to\":1}' --in 5m"),
    ("topic delete a --yes --json", "dmq topic delete a -o json"),
    ("produce orders hello", "dmq produce orders"),
    ("consume orders -o end", "dmq consume orders --from end"),
    ("topic consume orders -o end", "dmq consume orders --from end"),
    ("consume orders -f %v", "dmq consume orders --format '%v'"),
    ("consume -t orders -f%p:%o", "dmq consume orders --format '%p:%o'"),
    ("events --since 5m", "dmq metadata history --since 5m"),
    ("events --since 5m --type Warning", "dmq metadata history --since 5m"),
    ("rolling-restart", "dmq cluster restart"),
    ("cluster rolling-restart", "dmq cluster restart"),
    ("cluster import", "dmq cluster apply FILE"),
    ("cluster import cluster.yaml", "dmq cluster apply cluster.yaml"),
    ("balance", "dmq cluster rebalance"),
    ("balance --dry-run", "dmq cluster rebalance --dry-run"),
    ("cluster config set log.retention.hours 48", "dmq cluster config --config log.retention.ms=48h"),
    ("topic config orders set retention.hours 48", "dmq topic config orders --config retention.ms=48h"),
    ("group seek billing --to -1d", "dmq group reset billing --to -1d"),
    (
        "group seek g1 --topic orders --partition 1 --to 8 --execute",
        "dmq group reset g1 --to offset=8 --topic orders:1 --execute",
    ),
    (
        "group reset g1 --to latest --topics a,b --execute",
        "dmq group reset g1 --to latest --topic a --topic b --execute",
    ),
    ("group reset g1 --to latest --only a --execute", "dmq group reset g1 --to latest"),
    ("topic config orders --delete retention.ms", "dmq topic config orders --reset retention.ms"),
    ("topic copy a b --create", "dmq topic copy a b"),
    ("topic consumers orders", "dmq group list --topic orders"),
    ("produce orders --format json", "dmq produce orders --json"),
    ("kafka-cluster.sh unregister --id 103", "dmq broker remove 103"),
    (
        "acl create --allow-principal User:alice --operation Read --topic orders",
        "dmq allow alice consume orders",
    ),
    ("acl create --principal alice --consumer --topic orders", "dmq allow alice consume orders"),
    (
        "acl add --allow-principal User:alice --operation Read --topic orders",
        "dmq allow alice consume orders",
    ),
    (
        "security acl create --allow-principal alice --operation=write --topic orders",
        "dmq allow alice produce orders",
    ),
    ("acl create --principal alice --operation Describe --topic orders", "dmq allow alice ACTIVITY orders"),
    (
        "acl create --principal alice --operation Read --operation Write --topic orders",
        "dmq allow alice ACTIVITY orders",
    ),
    ("acl create", "dmq allow USER ACTIVITY TOPIC"),
    (
        "kafka-acls.sh --add --allow-principal User:* --deny-principal User:bob --consumer --topic orders",
        "dmq deny bob consume orders",
    ),
    ("deny --principal User:alice --operation Read --topic orders", "dmq deny alice consume orders"),
    (
        "kafka-acls.sh --remove --allow-principal User:alice --operation Read --group shop",
        "dmq allow alice consume --group shop --remove",
    ),
    ("topic create strict --min-isr 3", "dmq topic create strict --config min.insync.replicas=3"),
    ("topic create strict --min-isr=3 -p 6", "dmq topic create strict -p 6 --config min.insync.replicas=3"),
    ("broker add --id 105", "dmq broker add"),
];

/// Guesses of application developers, and the command in the error. Each row tests one rule.
const REWRITTEN: &[(&str, &str)] = &[
    ("topic create a --num-partitions=3 --rf 1", "dmq topic create a --partitions 3 --rf 1"),
    ("topic create a --cleanup-policy compact", "dmq topic create a --config cleanup.policy=compact"),
    ("topic alter-config a --delete segment.ms", "dmq topic config a --reset segment.ms"),
    ("topic add-partitions a --num 2", "dmq topic alter a --add-partitions 2"),
    ("topic list ord*", "dmq topic list --prefix ord"),
    ("group list --regex ^shop.*", "dmq group list --prefix shop"),
    ("topic create a b -p 2", "dmq topic create a -p 2 && dmq topic create b -p 2"),
    ("--context test topic rm a b", "dmq topic rm a --context test && dmq topic rm b --context test"),
    ("consume a b -f", "dmq consume a,b -f"),
    ("consume -C -t a -p 0 -o 7 -c 1 -e", "dmq consume a -p 0 --from 7 --count 1"),
    ("consume a --print-keys --show-timestamps -n 2", "dmq consume a -o json -n 2"),
    ("consume a --header trace=1", "dmq consume a --where header.trace=1"),
    ("consume a --isolation-level read_committed", "dmq consume a --read-committed"),
    ("consume a --isolation-level=read_uncommitted", "dmq consume a"),
    ("consume a -n 1 --timeout-ms 5000", "dmq consume a -n 1 --wait 5000ms"),
    ("consume a --count", "dmq consume a --count-only"),
    ("topic export a --since 1h", "dmq consume a --json --since 1h"),
    ("topic import a saved.json", "dmq produce a --json --file saved.json"),
    ("produce a --headers b=1,c=2 -z gzip", "dmq produce a --header b=1 --header c=2 -z gzip"),
    ("produce a --key-by id", "dmq produce a --key-field id"),
    ("produce a -K: -Z", "dmq produce a --empty-as-null -K:"),
    ("produce a --count 5 --rate 2", "seq 5 | dmq produce a --rate 2"),
    ("produce a -m hello -p 1 -H b=1", "echo hello | dmq produce a -p 1 -H b=1"),
    ("group skip g --topic a --partition 1 --offset 7", "dmq group reset g --to offset=8 --topic a:1"),
    ("group rewind g --by 10m", "dmq group reset g --to 10m"),
    ("group commit g --topic a --partition 1 --execute", "dmq group reset g --to offset=0 --topic a:1"),
    ("group reset g --to 8 --topic a:1", "dmq group reset g --to offset=8 --topic a:1"),
    ("tail a -n 3", "dmq consume a --tail 3"),
    ("consume a -o 2:5", "dmq consume a --from 2 --to 5"),
    ("consume a --fields key -n 1", "dmq consume a -n 1 -o json"),
    ("topic create a --compression zstd", "dmq topic create a --config compression.type=zstd"),
    ("topic delete-records a --partition 0 --before 3", "dmq topic trim a --before-offset 3 --partition 0"),
    ("topic truncate a --partition 0", "dmq topic trim a --before now --partition 0"),
    ("topic set a cleanup.policy=compact", "dmq topic config a --config cleanup.policy=compact"),
    ("kv ttl a", "dmq kv get a -o json"),
    ("kv set a 1 --nx", "dmq kv put a 1 --if-revision 0"),
];

/// Options of other tools that `dmq` accepts.
const ACCEPTED: &[&str] = &[
    "topic alter orders --set retention.ms=5",
    "topic create orders --set retention.ms=5",
    "cluster config --set log.retention.ms=5",
    "produce orders --acks -1",
    "cluster init --hosts a,b,c",
    "cluster init a b c",
    "produce orders --key-field id",
    "produce orders -K :",
    "produce orders -k 42 -z gzip --time 2h",
    "consume orders --committed",
    "topic delete orders --ignore-not-found",
    "job queue mail --attempts 3",
    "broker delete 104",
    "txn list",
    "topic create orders --max-age 7d",
    "audit tail --since 5m",
    "audit",
    "audit --since 5m --follow",
    "topic create orders --partitions 3 --replicas 2",
    "consume orders --bootstrap-server localhost:19092 --num 5",
    "consume orders -k 42",
    "consume orders --from -10",
    "consume orders --offset -10 --follow",
    "consume orders --since -15m",
    "metadata history --since -15m",
    "audit --since -15m",
    "cluster apply -f cluster.yaml",
    "cluster apply cluster.yaml --execute",
    "cluster rebalance --execute",
    "cluster rebalance --dry-run",
    "broker drain 101 --execute",
    "health a:8081,b:8081",
    "group reset g1 --to -1d",
    "group reset g1 --to earliest --dry-run",
    "group dead redrive g1 --dry-run",
    "group offset-delete g1 -t orders:0,1",
    "kv delete --prefix a",
    "consume --include orders.*",
    "user create alice",
    "user remove alice",
    "user add alice --password-file alice.txt",
    "token add alice ci",
    "token delete alice ci",
    "role create writers alice",
    "role delete writers alice",
    "allow alice read orders --group g1",
    "allow alice write orders",
    "acl why alice produce orders",
];

fn parse(command: &str) -> Result<(), String> {
    let args: Vec<String> = command.split(' ').map(str::to_owned).collect();
    let parsed = CommandLine::try_parse_from(["dmq".to_owned()].into_iter().chain(args.iter().cloned()));
    parsed.map(drop).map_err(|error| suggest_command(error, &args).render().to_string())
}

#[test]
fn errors_contain_the_command_and_the_name() {
    for (guess, command) in SUGGESTED {
        let error = parse(guess).expect_err(guess);
        assert!(error.contains(&format!("tip: use `{command}`")), "{guess}: {error}");
    }
}

#[test]
fn rewritten_commands_keep_all_options() {
    for (guess, command) in REWRITTEN {
        let error = parse(guess).expect_err(guess);
        assert!(error.contains(&format!("`{command}`")), "{guess}: {error}");
    }
}

#[test]
fn tips_never_omit_what_limits_a_deletion() {
    for guess in [
        "schema delete a 2",
        "registry schema delete a --id 2",
        "group delete g --topic a",
        "topic delete a 0",
        "topic delete a --partition 0",
    ] {
        let error = parse(guess).unwrap_err();
        assert!(!error.contains("tip: use `"), "{guess}: {error}");
    }
}

#[test]
fn only_a_prefix_leads_to_a_tip_that_deletes_many_topics() {
    for (args, cluster) in [
        ("test-*", ""),
        ("test-* --if-exists", ""),
        ("--regex ^test-.*", ""),
        ("--prefix test-", ""),
        ("test-* --context ci", " --context ci"),
    ] {
        let error = parse(&format!("topic delete {args}")).unwrap_err();
        let pipe = format!("--prefix test- --names{cluster} | xargs -rn1 dmq topic delete{cluster}`");
        assert!(error.contains(&pipe), "{args}: {error}");
    }
    for args in ["*", "test-*-old", "--regex test-*", "--regex .*", "test-* --dry-run", "test-* --except a"] {
        let error = parse(&format!("topic delete {args}")).unwrap_err();
        assert!(!error.contains("xargs"), "{args}: {error}");
    }
}

#[test]
fn plans_affect_no_more_than_the_guess() {
    for (guess, command, mentions_execute) in [
        ("topic purge a", "topic trim a --before now", true),
        ("topic purge a --execute", "topic trim a --before now --execute", false),
        ("topic purge a -p 0 -p 1", "topic trim a --before now --partition 0,1", true),
        ("topic purge a --keep 5 --execute", "topic trim a --before TIME", false),
        ("topic purge a 0", "topic trim a --before TIME", false),
        ("topic truncate a --offset 3", "topic trim a --before-offset 3", true),
        ("topic truncate a --before 3", "topic trim a --before-offset 3", true),
        ("topic truncate a --older-than 7d", "topic trim a --before 7d", true),
        ("topic truncate a --older-than 7", "topic trim a --before TIME", false),
        ("topic trim-prefix a --execute", "topic trim a --before-offset OFFSET", false),
        ("group seek g --topic a -p 1 --to-offset 4", "group reset g --to offset=4 --topic a:1", true),
        ("group seek g a --to start --execute", "group reset g --to start --topic a --execute", false),
        ("group seek g --to start g", "group reset g --to start --topic g", true),
        ("group seek g a 0 --to start --execute", "group reset g --to start --topic a", false),
        ("group seek g --to start --only a", "group reset g --to start", false),
        ("group skip g a", "group reset g --to shift=1 --topic a", false),
    ] {
        let error = parse(guess).expect_err(guess);
        assert!(error.contains(&format!("tip: use `dmq {command}`")), "{guess}: {error}");
        assert_eq!(error.contains("add `--execute`"), mentions_execute, "{guess}: {error}");
    }
}

#[test]
fn help_texts_are_searched_for_unknown_words() {
    for (guess, result) in
        [("group members-of g", "`dmq group describe --help`"), ("consume a --aborted", "`--read-committed`")]
    {
        let error = parse(guess).unwrap_err();
        assert!(error.contains(result), "{guess}: {error}");
    }
}

#[test]
fn tips_keep_the_cluster() {
    for (guess, command) in [
        ("topic delete a --purge --bootstrap test:19092", "topic delete a --purge --metadata HOST:9091"),
        ("group delete a -b test:19092", "group delete a --metadata HOST:9091"),
        ("-b test:19092 group delete a", "group delete a --metadata HOST:9091"),
        ("topic delete a --bootstrap-server localhost:9092", "topic delete a --metadata HOST:9091"),
        ("topic purge a --brokers test:9092", "topic trim a --before now --metadata HOST:9091"),
        ("topic purge a --context test", "topic trim a --before now --context test"),
        ("--context=test delete topic a", "topic delete a --context test"),
        ("delete topic a --context test", "topic delete a --context test"),
        ("--metadata test:9091 kv del a", "kv delete a --metadata test:9091"),
        ("kafka-console-producer.sh --broker-list test:9092 --topic a", "produce a --bootstrap test:9092"),
    ] {
        let error = parse(guess).expect_err(guess);
        assert!(error.contains(&format!("tip: use `dmq {command}`")), "{guess}: {error}");
    }
    let args = ["--context", "test"].map(str::to_owned);
    assert_eq!(
        keep_cluster("`dmq up` or `dmq kv lock a -- ls`", &args),
        "`dmq up` or `dmq kv lock a --context test -- ls`"
    );
}

#[test]
fn options_of_other_tools_are_accepted() {
    for command in ACCEPTED {
        assert_eq!(parse(command), Ok(()), "{command}");
    }
}

#[test]
fn advice_replaces_commands_that_dmq_does_not_need() {
    for (guess, advice) in [
        ("broker stop 101", "SIGTERM"),
        ("stop broker-101", "SIGTERM"),
        ("down -v", "`dmq down --delete-data`"),
        ("dev --topic orders", "`dmq dev --file cluster.yaml`"),
        ("up --name test", "--data-dir NAME"),
        ("cluster status --wait", "`dmq up --detach`"),
        ("group delete g --topic a", "`dmq group delete-offsets g --topic a`"),
        ("topic rename a b", "`dmq topic copy a b`"),
        ("produce a -m hello --context test", "`echo hello | dmq produce a --context test`"),
        ("produce a --message hello", "`echo hello | dmq produce a`"),
        ("produce a --key k hello", r#"`echo '{"key":"k","value":"hello"}' | dmq produce a --json`"#),
        ("delete-key a k", "`dmq produce a --key k --tombstone`"),
        ("produce a -K: --tombstone", "`dmq produce a --empty-as-null -K:`"),
        ("client list", "`dmq cluster clients`"),
        ("client kill x", "`dmq quota`"),
        ("kafka-storage.sh format", "`dmq cluster init HOST HOST HOST`"),
        ("init", "`dmq cluster init HOST HOST HOST`"),
        ("deploy", "`dmq cluster init HOST HOST HOST`"),
        ("cluster create dev", "`dmq cluster init HOST HOST HOST`"),
    ] {
        let error = parse(guess).unwrap_err();
        assert!(error.contains(advice), "{guess}: {error}");
    }
}

#[test]
fn verbs_are_not_taken_for_names() {
    for guess in ["topic trim orders --delete", "group describe g1 --delete"] {
        let error = parse(guess).unwrap_err();
        assert!(!error.contains("delete trim") && !error.contains("delete describe"), "{guess}: {error}");
    }
}

#[test]
fn passwords_are_not_arguments() {
    for guess in [
        "user add alice --password secret",
        "user create alice --password=secret",
        "user add alice -p secret",
    ] {
        let error = parse(guess).unwrap_err();
        assert!(error.contains("use --password-stdin or --password-file FILE, or omit"), "{guess}: {error}");
        assert!(error.contains("`dmq user add alice`") && !error.contains("secret"), "{guess}: {error}");
    }
    let error = parse("user add --password secret alice").unwrap_err();
    assert!(error.contains("`dmq user add USER`") && !error.contains("secret"), "{error}");
}

#[test]
fn commands_of_etcdctl_also_suggest_the_key_value_store() {
    let error = parse("put visits 5").unwrap_err();
    assert!(error.contains("tip: use `dmq produce visits`"), "{error}");
    assert!(error.contains("tip: `dmq kv put visits 5` uses"), "{error}");
}

#[test]
fn all_suggested_commands_are_valid() {
    let names = [
        ("TOPIC", "orders"),
        ("GROUP", "shop"),
        ("BROKER", "101"),
        ("USER", "alice"),
        ("NODE", "4"),
        ("KEY", "visits"),
        ("CONTEXT", "prod"),
        ("FILE", "cluster.yaml"),
        ("DIRECTORY", "data"),
        ("TRANSACTIONAL-ID", "copier"),
    ];
    for (_, command) in COMMANDS {
        let command = names.iter().fold((*command).to_owned(), |text, (from, to)| text.replace(from, to));
        let args = command.strip_prefix("dmq ").unwrap();
        assert_eq!(parse(args), Ok(()), "{command}");
    }
}

#[test]
fn only_valid_tips_of_the_parser_are_kept() {
    let similar = parse("group reset --group g1 --to latest").unwrap_err();
    assert!(similar.contains("tip: use `dmq group reset g1") && !similar.contains("--output"), "{similar}");
    let option = parse("produce orders --colour red").unwrap_err();
    assert!(option.contains("'--colour'") && !option.contains("tip:"), "{option}");
    let value = parse("kv put depth -x").unwrap_err();
    assert!(value.contains("use '-- -x'"), "{value}");
}

#[test]
fn formats_with_spaces_are_quoted() {
    let args = ["consume", "orders", "-f", "%p %o"].map(str::to_owned);
    let parsed = CommandLine::try_parse_from(["dmq".to_owned()].into_iter().chain(args.clone()));
    let error = suggest_command(parsed.unwrap_err(), &args).render().to_string();
    assert!(error.contains("`dmq consume orders --format '%p %o'`"), "{error}");
}

#[test]
fn words_that_only_share_letters_with_a_command_are_not_corrected() {
    for (guess, command) in [("denote", "deny"), ("topic dilute", "delete"), ("up --hostess", "--postgres")] {
        let error = parse(guess).unwrap_err();
        assert!(!error.contains(command), "{guess}: {error}");
    }
}

#[test]
fn typing_errors_keep_the_suggestions_of_the_parser() {
    assert!(parse("topic craete orders").unwrap_err().contains("'create'"));
    assert!(parse("topic create orders --partitons 3").unwrap_err().contains("'--partitions'"));
    assert!(parse("acl add alice read --topci orders").unwrap_err().contains("'--topic'"));
    assert!(parse("topic create").unwrap_err().contains("<NAME>"));
}
