//! Tests of the offset map.

use common::Offset;

use super::*;

#[test]
fn map_contains_the_last_offset_of_each_key() {
    let mut map = OffsetMap::new(24 * 100, usize::MAX, Offset(0));
    let mut put = 0_i64;
    while map.put(format!("key {put}").as_bytes(), Offset(put)) {
        put += 1;
    }
    assert_eq!(put, 90, "90 percent of 100 slots");
    assert!(map.put(b"key 3", Offset(1_000)), "an existing key needs no new slot");
    assert_eq!(map.get(b"key 3"), Some(Offset(1_000)));
    assert!((4..put).all(|at| map.get(format!("key {at}").as_bytes()) == Some(Offset(at))));
    assert_eq!(map.get(b"another"), None);
}

#[test]
fn map_allocates_memory_only_for_expected_keys() {
    let map = OffsetMap::new(1 << 30, 1_000, Offset(0));
    assert!(map.has_room(1_000) && !map.has_room(1_200));
}
