//! Keeps the cluster that the user has named in suggested commands. Without it, a suggestion would
//! change the default cluster.

use explain::text::shell_word;

use super::words::{is_valid, option_value};

/// The options of `dmq` that select a cluster.
const CLUSTER_OPTIONS: [&str; 3] = ["--context", "--metadata", "--services"];

/// Options whose value is always the address of a server.
const ADDRESS_OPTIONS: [&str; 8] = [
    "--bootstrap-server",
    "--bootstrap",
    "-b",
    "--broker-list",
    "--bootstrap-controller",
    "--zookeeper",
    "--endpoints",
    "--server",
];

/// The starts of other arguments that are followed by an address, if they contain a port.
const ADDRESS_PREFIXES: [&str; 2] = ["brokers=", "-b"];

/// The address in Kafka's tutorials. It stands for the default cluster in [`HARMLESS_VERBS`].
const TUTORIAL_ADDRESS: &str = "localhost:9092";

/// Verbs that delete nothing.
const HARMLESS_VERBS: [&str; 5] = ["list", "describe", "create", "produce", "consume"];

/// Commands that do not connect to a cluster.
const LOCAL_COMMANDS: [&str; 2] = ["dmq up", "dmq cluster init"];

/// Replaces the address of a broker. The address of a metadata node cannot be derived from it.
pub(super) const METADATA_PLACEHOLDER: &str = "--metadata HOST:9091";

/// Whether [`keep_cluster`] accounts for this option.
pub(super) fn is_cluster_option(option: &str) -> bool {
    [&CLUSTER_OPTIONS[..], &ADDRESS_OPTIONS, &["--security-directory", "--brokers"]]
        .concat()
        .contains(&option)
}

/// Adds the cluster that `args` name to each command in backticks.
pub(crate) fn keep_cluster(text: &str, args: &[String]) -> String {
    let args: Vec<&str> = args.iter().map(String::as_str).take_while(|arg| *arg != "--").collect();
    let connects = |part: &str| {
        let is_local = LOCAL_COMMANDS.iter().any(|local| part.starts_with(local));
        (part.starts_with("dmq ") && !is_local) || part.contains(" | dmq ")
    };
    let parts =
        text.split('`').map(|part| if connects(part) { add_cluster(part, &args) } else { part.into() });
    parts.collect::<Vec<_>>().join("`")
}

fn add_cluster(command: &str, args: &[&str]) -> String {
    // A sequence of commands connects several times. After `--`, the operators belong to a program.
    for operator in [" && ", " & ", " | xargs -rn1 "] {
        if let Some((first, second)) = command.split_once(&format!("{operator}dmq "))
            && !first.contains(" -- ")
            && first.matches('\'').count() % 2 == 0
        {
            return [add_cluster(first, args), add_cluster(&format!("dmq {second}"), args)].join(operator);
        }
    }
    let (start, end) = command.split_at(command.find(" -- ").unwrap_or(command.len()));
    let words: Vec<&str> = start.split(' ').collect();
    let mut extended = start.to_owned();
    for option in CLUSTER_OPTIONS.into_iter().chain(["--security-directory"]) {
        if let (Some(value), None) = (option_value(args, option), option_value(&words, option)) {
            extended += &format!(" {option} {}", shell_word(value));
        }
    }
    let is_harmless = words.iter().skip(1).take(2).any(|word| HARMLESS_VERBS.contains(word));
    let address = find_address(args).filter(|address| !(is_harmless && *address == TUTORIAL_ADDRESS));
    if let Some(address) = address.filter(|_| find_address(&words).is_none()) {
        let last = start.rsplit(" | ").next().unwrap_or(start);
        if is_valid(&format!("{last} --bootstrap {TUTORIAL_ADDRESS}")) {
            extended += &format!(" --bootstrap {}", shell_word(address));
        } else if CLUSTER_OPTIONS.iter().all(|option| option_value(args, option).is_none()) {
            extended += &format!(" {METADATA_PLACEHOLDER}");
        }
    }
    extended + end
}

fn find_address<'a>(args: &[&'a str]) -> Option<&'a str> {
    let address = ADDRESS_OPTIONS.iter().find_map(|option| option_value(args, option));
    let attached =
        args.iter().filter_map(|arg| ADDRESS_PREFIXES.iter().find_map(|prefix| arg.strip_prefix(prefix)));
    // `--brokers` can also be a number, or a list of ids.
    let mut others = option_value(args, "--brokers").into_iter().chain(attached);
    address.or_else(|| others.find(|value| value.contains(':')))
}
