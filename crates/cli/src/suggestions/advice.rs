//! Advice for guesses that no single command of `dmq` replaces.

use explain::text::shell_word;

use super::{
    cluster_options::is_cluster_option,
    records::advise_on_records,
    words::{is_name, option_value},
};

const STOP_BROKER: &str = "stop the process of the broker with SIGTERM; to remove the broker, \
                           first move its replicas with `dmq broker drain BROKER`";

const INITIALIZE: &str = "`dmq up` starts a cluster on this machine without preparation; for several \
                          machines, `dmq cluster init HOST HOST HOST` writes a services.json";

const SEVERAL_MACHINES: &str = "`dmq up` runs on one machine; for several, `dmq cluster init HOST HOST HOST` \
                                writes a services.json";

const SECOND_CLUSTER: &str = "each directory has its own cluster: `dmq up --data-dir NAME --port-offset 100`; \
                              `dmq context add` gives a cluster a name";

const DELETE_DATA: &str = "`dmq down --delete-data` stops the cluster of this directory and deletes all of \
                           its data; `dmq down` keeps it";

const WAIT: &str = "`dmq up --detach` returns when the cluster is ready; to wait for another cluster, use \
                    `until dmq cluster status; do sleep 1; done`";

const DEV_TOPICS: &str = "Kafka producers create missing topics; to create them first, list them in a file: \
                          `dmq dev --file cluster.yaml`";

const CLIENT_CONFIG: &str = "`dmq client-config` prints the settings for an application";

const LOG_IN: &str = "add `--user NAME --password-file FILE` to a command, or set DMQ_USER and DMQ_PASSWORD";

/// Returns the advice for these arguments of `dmq`, if there is any.
pub(super) fn find_advice(words: &[&str]) -> Option<String> {
    let has =
        |options: &[&str]| words.iter().any(|word| options.contains(&word.split('=').next().unwrap_or(word)));
    let advice = match words {
        ["broker", "stop", ..] => STOP_BROKER,
        ["stop" | "down", process, ..] if process.ends_with(|char: char| char.is_ascii_digit()) => {
            STOP_BROKER
        }
        ["up", ..] if has(&["--host", "--hosts", "--machines"]) => SEVERAL_MACHINES,
        ["up", ..] if has(&["--name", "--cluster-name", "--profile"]) => SECOND_CLUSTER,
        ["down", ..] if has(&["-v", "--volumes", "--purge", "--clean", "--delete", "--rm"]) => DELETE_DATA,
        ["clean" | "reset" | "destroy" | "purge" | "wipe"]
        | ["cluster" | "container", "clean" | "reset" | "destroy" | "purge" | "delete"] => DELETE_DATA,
        ["wait", "group", ..] => return None,
        ["wait" | "ready", ..] | ["cluster", "wait" | "ready", ..] => WAIT,
        ["health" | "status", ..] | ["cluster", "status" | "health", ..] if has(&["--wait"]) => WAIT,
        ["dev", ..] if has(&["--topic", "--topics"]) => DEV_TOPICS,
        ["login", ..] => LOG_IN,
        ["topic", "delete" | "rm", args @ ..] => return advise_to_delete_many(args),
        [
            "init" | "deploy" | "install" | "provision" | "setup" | "kafka-storage.sh" | "kafka-storage",
            ..,
        ]
        | ["cluster" | "storage" | "services", "init" | "format" | "create" | "deploy", ..] => INITIALIZE,
        _ => return advise_with_names(words),
    };
    Some(advice.to_owned())
}

/// Returns the pipe that deletes all topics with a prefix. `args` follow `topic delete`.
///
/// Returns `None` for other patterns and for unknown options, which could limit the deletion.
pub(super) fn advise_to_delete_many(args: &[&str]) -> Option<String> {
    let mut own = Vec::new();
    let mut args = args.iter().copied();
    while let Some(arg) = args.next() {
        if is_cluster_option(arg) {
            args.next();
        } else if !["--yes", "-y", "--force", "--if-exists"].contains(&arg) {
            own.push(arg);
        }
    }
    let prefix = match own[..] {
        ["--prefix", prefix] => prefix,
        ["--regex" | "-r", regex] | [regex, "--regex" | "-r"] => {
            regex.trim_start_matches('^').trim_end_matches('$').strip_suffix(".*")?
        }
        // `test-.*` is probably a regular expression, and `test.*` is probably not.
        [glob] if !glob.ends_with("-.*") => glob.strip_suffix('*')?,
        _ => return None,
    };
    let list = format!("dmq topic list --prefix {prefix}");
    is_name(prefix).then(|| {
        format!("`{list}` shows the topics; `{list} --names | xargs -rn1 dmq topic delete` deletes them")
    })
}

/// Returns advice that repeats the user's names and values.
fn advise_with_names(words: &[&str]) -> Option<String> {
    let value = |options: &[&str]| options.iter().find_map(|option| option_value(words, option));
    let advice = match *words {
        ["topic", "rename" | "mv", old, new] if is_name(old) && is_name(new) => format!(
            "a topic cannot be renamed; copy it with `dmq topic copy {old} {new}`, and then delete `{old}`"
        ),
        ["group", "create" | "add", group, "--from", source] if is_name(group) && is_name(source) => {
            format!("use `dmq group copy {source} {group}`")
        }
        ["group", "describe", group, "--wait", ..] if is_name(group) => {
            format!("use `dmq group wait {group}`")
        }
        ["produce", topic, ..]
            if is_name(topic) && value(&["--format", "--input-format"]) == Some("json") =>
        {
            format!("use `dmq produce {topic} --json`")
        }
        ["group", "create" | "add", group] if is_name(group) => {
            format!("a group is created by its first member: `dmq consume TOPIC --group {group}`")
        }
        ["topic", "backup", topic, ..] if is_name(topic) => {
            format!("use `dmq backup create backups --topic {topic}`; `backups` is a directory or a URL")
        }
        ["job" | "queue", "purge" | "clear" | "flush", queue] if is_name(queue) => {
            format!("`dmq job delete-queue {queue}` deletes the queue with all of its jobs")
        }
        ["job", "add", queue, ..] if is_name(queue) && value(&["--cron", "--every"]).is_some() => {
            let rest: Vec<_> = words.iter().skip(3).map(|word| shell_word(word)).collect();
            format!("a repeated job needs a name: `dmq job schedule {queue} NAME {}`", rest.join(" "))
        }
        ["kv", "cas", ..] => {
            "use `dmq kv put KEY VALUE --if-revision N`; `dmq kv get KEY -o json` shows N".into()
        }
        _ => return advise_on_alternatives(words),
    };
    Some(advice)
}

/// Returns advice for tasks that `dmq` does differently, or not at all.
fn advise_on_alternatives(words: &[&str]) -> Option<String> {
    let advice = match *words {
        ["topic", "recreate" | "reset", topic, ..] if is_name(topic) => {
            format!("`dmq topic trim {topic} --before now` empties the topic and keeps its settings")
        }
        ["topic", "add-partitions", topic, "--num" | "-n", number] if is_name(topic) && is_name(number) => {
            format!("use `dmq topic alter {topic} --add-partitions {number}`")
        }
        ["topic", "compact", topic, ..] if is_name(topic) => format!(
            "`dmq consume {topic} --latest-per-key` shows the result of a compaction; brokers compact \
             topics with `cleanup.policy=compact` in the background"
        ),
        ["topic", "set-retention" | "retention", topic, limit] if is_name(topic) && is_name(limit) => {
            format!("use `dmq topic alter {topic} --retention {limit}`")
        }
        ["topic", "retention", topic]
        | ["topic", "config", topic, "get" | "--get", _]
        | ["topic", "config", "get", topic, ..]
            if is_name(topic) =>
        {
            format!("use `dmq topic config {topic}`")
        }
        ["group", "delete" | "rm", group, "--topic" | "-t", topic] if is_name(group) && is_name(topic) => {
            format!("`dmq group delete-offsets {group} --topic {topic}` removes one topic from a group")
        }
        ["group", "create" | "add", group, "--topic" | "-t", topic, ref rest @ ..]
            if is_name(group) && is_name(topic) =>
        {
            let position =
                ["--from", "--to", "--offset"].iter().find_map(|option| option_value(rest, option));
            let position = shell_word(position.unwrap_or("earliest"));
            format!("use `dmq group reset {group} --topic {topic} --to {position}`")
        }
        ["topic", "describe", topic, "--config" | "--configs" | "--settings"] if is_name(topic) => {
            format!("use `dmq topic config {topic}`")
        }
        ["group", "wait", group, "--lag" | "--max-lag" | "--until-lag", "0"] if is_name(group) => {
            format!("use `dmq group wait {group}`")
        }
        ["job", "add", queue, .., "--max-attempts" | "--attempts", number] if is_name(queue) => {
            format!(
                "the limit applies to a queue: `dmq job queue {queue} --max-attempts {}`",
                shell_word(number)
            )
        }
        ["job", "add", queue, .., "--retries" | "--max-retries", number] if is_name(queue) => {
            let attempts = number.parse::<u16>().ok()?.saturating_add(1);
            format!("the limit applies to a queue: `dmq job queue {queue} --max-attempts {attempts}`")
        }
        ["kv", "decr" | "dec" | "decrement", key] => format!("use `dmq kv add {} -1`", shell_word(key)),
        ["allow", user, "read,write" | "produce,consume" | "readwrite" | "read-write" | "rw", topic] => {
            let user = shell_word(user);
            let topic = shell_word(topic);
            format!("use `dmq allow {user} produce {topic} && dmq allow {user} consume {topic}`")
        }
        ["client" | "clients" | "connection" | "connections", "kill" | "disconnect" | "block", ..] => {
            "`dmq cluster clients` lists the clients, and `dmq quota` limits them".to_owned()
        }
        ["clients" | "connections", ..] | ["client", "list" | "ls", ..] => {
            "use `dmq cluster clients`".to_owned()
        }
        ["client" | "connection-string" | "bootstrap-servers" | "env", ..]
        | [
            "config" | "cluster" | "context",
            "client" | "client-config" | "bootstrap" | "bootstrap-servers" | "env",
            ..,
        ] => CLIENT_CONFIG.to_owned(),
        _ => return advise_on_records(words),
    };
    Some(advice)
}
