//! The data that members of a classic consumer group exchange through the coordinator:
//! `ConsumerProtocolSubscription` and `ConsumerProtocolAssignment`.
//!
//! The data comes from other clients, so the parser never preallocates based on a declared length.

use bytes::{BufMut, Bytes, BytesMut};

/// The latest version of an assignment. All versions have the same content so far.
const ASSIGNMENT_VERSION_MAX: i16 = 3;

/// The name of a topic and some of its partitions.
pub type NamedPartitions<'a> = (&'a str, Vec<i32>);

/// The subscription that a consumer sends when it joins a group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Subscription<'a> {
    /// The version of the subscription, and of the assignments that the consumer understands.
    pub version: i16,
    /// The subscribed topics.
    pub topics: Vec<&'a str>,
    /// The partitions that the consumer still owns (version 1 and above). Empty if it revokes all
    /// of them before joining.
    pub owned_partitions: Vec<NamedPartitions<'a>>,
    /// The generation in which the consumer received these partitions (version 2 and above).
    pub generation_id: Option<i32>,
    /// The rack of the consumer (version 3 and above).
    pub rack_id: Option<&'a str>,
}

impl<'a> Subscription<'a> {
    /// Parses a subscription. Returns `None` if the data is invalid.
    pub fn parse(data: &'a [u8]) -> Option<Self> {
        let mut reader = Reader(data);
        let version = reader.i16().filter(|version| *version >= 0)?;
        let topics = reader.array(Reader::string)?;
        let mut subscription = Self { version, topics, ..Self::default() };
        reader.skip_nullable_bytes()?;
        if version >= 1 {
            subscription.owned_partitions = reader.array(Reader::partitions)?;
        }
        if version >= 2 {
            subscription.generation_id = reader.i32();
        }
        if version >= 3 {
            subscription.rack_id = reader.nullable_string()?;
        }
        Some(subscription)
    }

    /// Encodes the subscription in version 2.
    pub fn encode_v2(&self) -> Bytes {
        let mut bytes = BytesMut::new();
        bytes.put_i16(2);
        put_count(&mut bytes, self.topics.len());
        for topic in &self.topics {
            put_string(&mut bytes, topic);
        }
        bytes.put_i32(-1);
        put_partitions(&mut bytes, &self.owned_partitions);
        bytes.put_i32(self.generation_id.unwrap_or(-1));
        bytes.freeze()
    }
}

/// Parses the partitions of an assignment. Returns `None` if the data is invalid.
pub fn parse_assignment(data: &[u8]) -> Option<Vec<NamedPartitions<'_>>> {
    read_assignment(&mut Reader(data))
}

/// Whether an assignment contains user data, which only the members' assignor understands.
pub fn has_user_data(assignment: &[u8]) -> bool {
    let mut reader = Reader(assignment);
    read_assignment(&mut reader).and_then(|_| reader.i32()).is_some_and(|bytes| bytes > 0)
}

/// Encodes an assignment in `version`, or in the latest known version if `version` is newer.
pub fn encode_assignment(version: i16, partitions: &[NamedPartitions<'_>]) -> Bytes {
    let mut bytes = BytesMut::new();
    bytes.put_i16(version.clamp(0, ASSIGNMENT_VERSION_MAX));
    put_partitions(&mut bytes, partitions);
    bytes.put_i32(-1);
    bytes.freeze()
}

fn read_assignment<'a>(reader: &mut Reader<'a>) -> Option<Vec<NamedPartitions<'a>>> {
    let _version = reader.i16().filter(|version| *version >= 0)?;
    reader.array(Reader::partitions)
}

fn put_partitions(bytes: &mut BytesMut, topics: &[NamedPartitions<'_>]) {
    put_count(bytes, topics.len());
    for (topic, partitions) in topics {
        put_string(bytes, topic);
        put_count(bytes, partitions.len());
        for partition in partitions {
            bytes.put_i32(*partition);
        }
    }
}

fn put_count(bytes: &mut BytesMut, count: usize) {
    bytes.put_i32(i32::try_from(count).unwrap_or(i32::MAX));
}

fn put_string(bytes: &mut BytesMut, text: &str) {
    // Topic names have at most 249 bytes.
    bytes.put_i16(i16::try_from(text.len()).unwrap_or(i16::MAX));
    bytes.put_slice(text.as_bytes());
}

/// The remaining bytes. Each read returns `None` if it would go past the end.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(taken)
    }

    fn i16(&mut self) -> Option<i16> {
        Some(i16::from_be_bytes(self.take(2)?.try_into().ok()?))
    }

    fn i32(&mut self) -> Option<i32> {
        Some(i32::from_be_bytes(self.take(4)?.try_into().ok()?))
    }

    fn string(&mut self) -> Option<&'a str> {
        self.nullable_string()?
    }

    fn nullable_string(&mut self) -> Option<Option<&'a str>> {
        let length = self.i16()?;
        if length == -1 {
            return Some(None);
        }
        let bytes = self.take(usize::try_from(length).ok()?)?;
        std::str::from_utf8(bytes).ok().map(Some)
    }

    fn skip_nullable_bytes(&mut self) -> Option<()> {
        let length = self.i32()?;
        if length != -1 {
            self.take(usize::try_from(length).ok()?)?;
        }
        Some(())
    }

    /// Reads an array. Each item takes at least one byte, so an invalid count ends early.
    fn array<T>(&mut self, mut item: impl FnMut(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let count = usize::try_from(self.i32()?).ok()?;
        let mut items = Vec::new();
        for _ in 0..count {
            items.push(item(self)?);
        }
        Some(items)
    }

    fn partitions(&mut self) -> Option<NamedPartitions<'a>> {
        Some((self.string()?, self.array(Self::i32)?))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn later_versions_of_a_subscription_add_fields() {
        let mut bytes = vec![0, 0, 0, 0, 0, 2, 0, 1, b'a', 0, 2, b'b', b'c', 0, 0, 0, 1, 7];
        let topics = vec!["a", "bc"];
        assert_eq!(
            Subscription::parse(&bytes),
            Some(Subscription { topics: topics.clone(), ..Subscription::default() })
        );
        bytes[1] = 3;
        assert_eq!(Subscription::parse(&bytes), None);
        bytes.extend([0, 0, 0, 1, 0, 1, b'a', 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 5]);
        bytes.extend([0, 0, 0, 9, 0, 1, b'r']);
        let subscription = Subscription {
            version: 3,
            topics,
            owned_partitions: vec![("a", vec![0, 5])],
            generation_id: Some(9),
            rack_id: Some("r"),
        };
        assert_eq!(Subscription::parse(&bytes), Some(subscription.clone()));
        let without_rack = Subscription { version: 2, rack_id: None, ..subscription.clone() };
        assert_eq!(Subscription::parse(&subscription.encode_v2()), Some(without_rack));
    }

    #[test]
    fn invalid_subscriptions_are_rejected() {
        assert_eq!(Subscription::parse(&[]), None);
        assert_eq!(Subscription::parse(&[0xff, 0xff, 0, 0, 0, 0, 0, 0, 0, 0]), None);
        assert_eq!(Subscription::parse(&[0, 0, 0x7f, 0xff, 0xff, 0xff]), None);
        assert_eq!(Subscription::parse(&[0, 0, 0, 0, 0, 1, 0, 1, 0xff, 0, 0, 0, 0]), None);
    }

    #[test]
    fn only_complete_assignments_are_parsed() {
        let partitions = vec![("t", vec![0, 7])];
        let bytes = encode_assignment(3, &partitions);
        assert_eq!(bytes.as_ref(), b"\0\x03\0\0\0\x01\0\x01t\0\0\0\x02\0\0\0\0\0\0\0\x07\xff\xff\xff\xff");
        assert_eq!(encode_assignment(i16::MAX, &partitions), bytes);
        assert_eq!(parse_assignment(&bytes), Some(partitions));
        for length in 0..20 {
            assert_eq!(parse_assignment(&bytes[..length]), None, "{length} bytes");
        }
        assert_eq!(parse_assignment(&[0, 0, 0x7f, 0xff, 0xff, 0xff, 0, 0]), None);
    }

    #[test]
    fn empty_user_data_does_not_count() {
        assert!(has_user_data(b"\0\0\0\0\0\0\0\0\0\x01x"));
        assert!(!has_user_data(b"\0\0\0\0\0\0\0\0\0\0"));
        assert!(!has_user_data(&encode_assignment(0, &[])));
        assert!(!has_user_data(b""));
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_do_not_panic(bytes: Vec<u8>) {
            Subscription::parse(&bytes);
            parse_assignment(&bytes);
            has_user_data(&bytes);
        }
    }
}
