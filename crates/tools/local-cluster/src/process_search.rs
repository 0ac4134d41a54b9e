//! Finds members of a cluster that `dmq up` did not start, by the port of their REST API or by
//! their arguments.

use std::{collections::BTreeSet, fs, path::Path};

use common::{ClusterMember, Endpoint};
use nix::{
    errno::Errno,
    sys::signal::{Signal, kill},
    unistd::Pid,
};

use crate::process::{Member, Role};

/// The files in which Linux lists this machine's TCP sockets.
const SOCKET_TABLES: [&str; 2] = ["/proc/net/tcp", "/proc/net/tcp6"];

/// The state of a listening socket in [`SOCKET_TABLES`].
const LISTENING: &str = "0A";

/// Returns the id of the process that listens on the port of this member, if it is a `dmq` server
/// with the same role. Other processes are ignored.
pub fn find_process(member: &Member) -> Option<u32> {
    find_server(Endpoint::parse_url(&member.url)?.port(), member.role)
}

/// Returns the id of the `dmq` server with this role that listens on `port`.
pub fn find_server(port: u16, role: Role) -> Option<u32> {
    let mut sockets = BTreeSet::new();
    for table in SOCKET_TABLES {
        sockets.extend(listening_sockets(&fs::read_to_string(table).unwrap_or_default(), port));
    }
    if sockets.is_empty() {
        return None;
    }
    all_processes().find(|pid| {
        let process = Path::new("/proc").join(pid.to_string());
        is_server(&fs::read(process.join("cmdline")).unwrap_or_default(), role)
            && owns_socket(&process, &sockets)
    })
}

/// Whether a process listens on `port`. `None` if this system does not list its sockets in files.
pub fn has_listener(port: u16) -> Option<bool> {
    let tables: Vec<String> =
        SOCKET_TABLES.iter().filter_map(|table| fs::read_to_string(table).ok()).collect();
    let has_listener = tables.iter().any(|table| !listening_sockets(table, port).is_empty());
    (!tables.is_empty()).then_some(has_listener)
}

/// Returns the ids of the processes that were started as this member.
pub fn find_started(member: ClusterMember) -> Vec<u32> {
    all_processes().filter(|pid| starts_member(&command_line(*pid), member)).collect()
}

/// Returns the ids of all processes on this machine.
fn all_processes() -> impl Iterator<Item = u32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().filter_map(Result::ok);
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// Returns the program and the arguments of a process. Empty if the process has exited.
pub fn command_line(pid: u32) -> Vec<String> {
    let text = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let arguments = text.split(|byte| *byte == 0).filter(|argument| !argument.is_empty());
    arguments.map(|argument| String::from_utf8_lossy(argument).into_owned()).collect()
}

/// Whether the process with this id is running. Zombies do not count as running.
pub fn is_running(pid: u32) -> bool {
    let Ok(id) = i32::try_from(pid) else { return false };
    let exists = kill(Pid::from_raw(id), None::<Signal>) != Err(Errno::ESRCH);
    // This file exists only on Linux.
    let command_line = fs::read(format!("/proc/{pid}/cmdline"));
    exists && !command_line.is_ok_and(|arguments| arguments.is_empty())
}

/// Returns the inodes of the sockets that listen on `port`, as in `socket:[4711]`.
fn listening_sockets(table: &str, port: u16) -> BTreeSet<String> {
    let inode = |line: &str| {
        let mut fields = line.split_whitespace().skip(1);
        let (_, local_port) = fields.next()?.rsplit_once(':')?;
        let state = fields.nth(1)?;
        let inode = fields.nth(5)?;
        let is_listening = state == LISTENING && u16::from_str_radix(local_port, 16) == Ok(port);
        is_listening.then(|| format!("socket:[{inode}]"))
    };
    table.lines().skip(1).filter_map(inode).collect()
}

/// Whether these NUL-separated arguments start a server with this role.
fn is_server(command_line: &[u8], role: Role) -> bool {
    let command: &[u8] = match role {
        Role::Metadata => b"metadata-node",
        Role::Broker => b"broker",
    };
    command_line.split(|byte| *byte == 0).skip(1).any(|argument| argument == command)
}

/// Whether a command line starts this member, as in `dmq broker --id 101` or its `metadata-node`
/// equivalent.
fn starts_member(command_line: &[String], member: ClusterMember) -> bool {
    let (name, id) = match member {
        ClusterMember::MetadataNode(id) => ("metadata-node", id.to_string()),
        ClusterMember::Broker(id) => ("broker", id.to_string()),
    };
    let has_name = command_line.iter().take(2).any(|argument| argument.rsplit('/').next() == Some(name));
    has_name && command_line.windows(2).any(|pair| pair == ["--id", id.as_str()])
}

/// Whether a process has one of these sockets open. The files of other users are not readable.
fn owns_socket(process: &Path, sockets: &BTreeSet<String>) -> bool {
    let files = fs::read_dir(process.join("fd")).into_iter().flatten().filter_map(Result::ok);
    let mut targets = files.filter_map(|file| fs::read_link(file.path()).ok());
    targets.any(|target| target.to_str().is_some_and(|target| sockets.contains(target)))
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use common::{BrokerId, NodeId};

    use super::*;

    #[test]
    fn sockets_are_found_by_their_port() {
        let table = "  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt ...\n\
            \x20  0: 0100007F:2383 00000000:0000 0A 00000000:00000000 00:00000000 00000000 0 0 4711 1\n\
            \x20  1: 0100007F:2383 0100007F:9C40 01 00000000:00000000 00:00000000 00000000 0 0 4712 1\n";
        assert_eq!(listening_sockets(table, 9091), BTreeSet::from(["socket:[4711]".to_owned()]));
        assert_eq!(listening_sockets(table, 9092), BTreeSet::new());
    }

    #[test]
    fn a_process_owns_its_listening_socket() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let table = fs::read_to_string("/proc/net/tcp").unwrap();
        assert!(owns_socket(Path::new("/proc/self"), &listening_sockets(&table, port)));
        assert!(is_running(std::process::id()) && !is_running(u32::MAX));
        let arguments: Vec<String> = std::env::args().collect();
        assert_eq!(command_line(std::process::id()), arguments);
        drop(listener);
        let table = fs::read_to_string("/proc/net/tcp").unwrap();
        assert!(!owns_socket(Path::new("/proc/self"), &listening_sockets(&table, port)));
    }

    #[test]
    fn members_are_found_by_their_arguments() {
        let node = ClusterMember::MetadataNode(NodeId(1));
        let broker = ClusterMember::Broker(BrokerId(101));
        let is_started = |command_line: &str, member| {
            let arguments: Vec<String> = command_line.split_whitespace().map(str::to_owned).collect();
            starts_member(&arguments, member)
        };
        assert!(is_started("/usr/bin/dmq broker --id 101 --services a.json", broker));
        assert!(is_started("target/release/metadata-node --id 1", node));
        assert!(!is_started("/usr/bin/dmq broker --id 1", node));
        assert!(!is_started("/usr/bin/dmq broker --id 1010", broker));
        assert!(!is_started("", broker));
    }

    #[test]
    fn only_servers_with_the_same_role_are_members() {
        let command_line = ["/usr/bin/dmq", "broker", "--id", "102"].join("\0");
        assert!(is_server(command_line.as_bytes(), Role::Broker));
        assert!(!is_server(command_line.as_bytes(), Role::Metadata));
        assert!(!is_server(b"broker", Role::Broker), "the name of another program");
    }
}
