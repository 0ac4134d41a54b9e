//! Advice for guesses that no single command of `dmq` replaces.

use explain::text::shell_word;

use super::{is_name, option_value};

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
        ["wait" | "ready", ..] | ["cluster", "wait" | "ready", ..] => WAIT,
        ["health" | "status", ..] | ["cluster", "status" | "health", ..] if has(&["--wait"]) => WAIT,
        ["dev", ..] if has(&["--topic", "--topics"]) => DEV_TOPICS,
        ["login", ..] => LOG_IN,
        [
            "init" | "deploy" | "install" | "provision" | "setup" | "kafka-storage.sh" | "kafka-storage",
            ..,
        ]
        | ["cluster" | "storage" | "services", "init" | "format" | "create" | "deploy", ..] => INITIALIZE,
        _ => return advise_with_names(words),
    };
    Some(advice.to_owned())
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
        ["topic", "partition-for" | "partition-of" | "locate", topic, key] if is_name(topic) => {
            format!("`dmq consume {topic} --key {} --json` shows the partition of a key", shell_word(key))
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
        ["produce", topic, ..] if is_name(topic) => return advise_to_pipe(topic, words),
        _ => return None,
    };
    Some(advice)
}

/// Returns the pipe for a record that is given as arguments.
fn advise_to_pipe(topic: &str, words: &[&str]) -> Option<String> {
    let key = option_value(words, "--key");
    let is_tombstone = words.iter().any(|word| matches!(*word, "--tombstone" | "-Z"));
    let value = match words {
        [_, _, "--key", _, value] | [_, _, value, "--key", _] if !value.starts_with('-') => Some(*value),
        _ => ["--value", "--message", "-m", "--data"].iter().find_map(|option| option_value(words, option)),
    };
    if value.is_some_and(|value| std::path::Path::new(value).is_file()) {
        return None;
    }
    let (line, option) = match (key, value) {
        (_, None) if !is_tombstone => return None,
        (None, Some(value)) => (value.to_owned(), ""),
        (key, value) => {
            (serde_json::json!({"key": key.unwrap_or("KEY"), "value": value}).to_string(), " --json")
        }
    };
    Some(format!(
        "records come from standard input: `echo {} | dmq produce {topic}{option}`",
        shell_word(&line)
    ))
}
