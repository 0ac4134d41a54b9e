//! Adds up the shares of each kind of process.

use super::{
    DividedLimit, MemoryShare,
    sizes::MIB,
    table::{Role, Row, TABLE},
};

const SERVERS: [(Role, &str); 3] =
    [(Role::Broker, "Broker"), (Role::Node, "Metadata node"), (Role::Console, "Console")];

/// The memory that no share may take. The fixed part is for the program. Stacks, socket buffers and
/// the allocator's free blocks grow with the pools.
fn reserve(limit: usize) -> usize {
    24 * MIB + limit / 16
}

fn rows(role: Role) -> impl Iterator<Item = &'static Row> {
    TABLE.iter().filter(move |row| row.1 == role || row.1 == Role::Any)
}

fn sum(role: Role, limit: usize) -> usize {
    rows(role).map(|row| row.0.bytes_at(limit)).sum()
}

fn limits_from(lowest_mib: usize) -> impl Iterator<Item = usize> {
    (lowest_mib..4096).step_by(16).chain((12..24).map(|log| 1 << log)).map(|mib| mib * MIB)
}

#[test]
fn each_share_has_the_sizes_of_its_row() {
    for (index, &(share, role, sizes, _)) in TABLE.iter().enumerate() {
        assert_eq!(share as usize, index, "{share:?}");
        assert!(sizes.is_sorted() && sizes[0] > 0, "{share:?}");
        let limits = [role.lowest_limit_mib() * MIB, 512 * MIB, 2048 * MIB, usize::MAX];
        assert_eq!(limits.map(|it| share.bytes_at(it)), sizes.map(|it| it.saturating_mul(MIB)), "{share:?}");
        assert_eq!(share.bytes_at(1), sizes[0] * MIB, "{share:?}");
        assert!(share.bytes_at(usize::MAX - 1) >= sizes[2] * MIB, "{share:?}");
    }
}

#[test]
fn a_pool_has_the_share_of_its_role() {
    assert_eq!(MemoryShare::of_pool(Role::Node, "rest_bodies"), Some(MemoryShare::NodeBodies));
    assert_eq!(MemoryShare::of_pool(Role::Console, "console_work"), Some(MemoryShare::ConsoleWork));
    assert_eq!(MemoryShare::of_pool(Role::Node, "groups"), None);
}

#[test]
fn the_shares_of_each_server_leave_the_reserve() {
    for (role, name) in SERVERS {
        for limit in limits_from(role.lowest_limit_mib()) {
            let needed = sum(role, limit) + reserve(limit);
            assert!(needed <= limit, "{name}: {} of {} MiB", needed.div_ceil(MIB), limit / MIB);
        }
    }
}

#[test]
fn a_broker_and_its_metadata_node_fit_into_one_limit() {
    for limit in limits_from(512) {
        let DividedLimit { broker_bytes, node_bytes } = DividedLimit::new(limit);
        let shares = sum(Role::Broker, broker_bytes) + sum(Role::Node, node_bytes);
        let needed = shares + reserve(broker_bytes) + reserve(node_bytes);
        // All nodes must forget the same writes, so that size cannot follow the limit of one.
        let uncovered = if limit < 640 * MIB { MemoryShare::KeyRequests.bytes_at(node_bytes) } else { 0 };
        assert!(needed - uncovered <= limit, "{} of {} MiB", needed.div_ceil(MIB), limit / MIB);
    }
}

fn markdown((role, name): (Role, &str)) -> String {
    let lowest = role.lowest_limit_mib();
    let limits = [lowest, 512, 2048, 8192].map(|mib| mib * MIB);
    let cell = |bytes: usize| if bytes == usize::MAX { "-".to_owned() } else { (bytes / MIB).to_string() };
    let line = |content: &str, sizes: [usize; 4], max: usize| {
        format!("| {content} | {} | {} |\n", sizes.map(cell).join(" | "), cell(max))
    };
    let mut text =
        format!("\n### {name}\n\n| content | {lowest} MiB | 512 MiB | 2 GiB | 8 GiB | no limit |\n");
    text += "|---|---|---|---|---|---|\n";
    for &(share, _, _, content) in rows(role) {
        text += &line(content, limits.map(|it| share.bytes_at(it)), share.bytes_at(usize::MAX));
    }
    text + &line("**reserve**", limits.map(|it| it - sum(role, it)), usize::MAX)
}

#[test]
fn the_table_in_docs_matches_the_code() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/memory.md");
    let text = std::fs::read_to_string(page).unwrap();
    let mark = "<!-- The rest of this page is generated. -->\n";
    let (before, tables) = text.split_once(mark).expect("the page contains the mark");
    let expected = SERVERS.map(markdown).concat();
    if std::env::var_os("DMQ_REWRITE").is_some() {
        std::fs::write(page, format!("{before}{mark}{expected}")).unwrap();
        return;
    }
    assert_eq!(tables, expected, "run this test with DMQ_REWRITE=1 and check the difference");
}
