//! The operations that ACLs allow or deny.

use crate::kafka_enum::kafka_enum;

kafka_enum! {
    /// An operation, as in Kafka.
    Operation {
        /// Every operation. Only ACLs use it.
        All = 2,
        /// Read records, or take part in a consumer group.
        Read = 3,
        /// Write records.
        Write = 4,
        /// Create topics.
        Create = 5,
        /// Delete topics, records or groups.
        Delete = 6,
        /// Change topics, ACLs, users or the cluster.
        Alter = 7,
        /// See that a resource exists and view its state.
        Describe = 8,
        /// Send inter-node requests.
        ClusterAction = 9,
        /// Read settings.
        DescribeConfigs = 10,
        /// Change settings.
        AlterConfigs = 11,
        /// Write without duplicates. Kafka 2.8 and later require only [`Write`](Self::Write).
        IdempotentWrite = 12,
        /// Create delegation tokens.
        CreateTokens = 13,
        /// Read delegation tokens.
        DescribeTokens = 14,
        /// Take part in external transactions (KIP-939).
        TwoPhaseCommit = 15,
    }
}

impl Operation {
    /// Whether an ALLOW of this operation also allows `requested`. A DENY implies no other
    /// operation: denying Read does not deny Describe.
    pub(crate) fn allows(self, requested: Self) -> bool {
        let includes_describe = matches!(self, Self::Read | Self::Write | Self::Delete | Self::Alter);
        self.denies(requested)
            || (requested == Self::Describe && includes_describe)
            || (requested == Self::DescribeConfigs && self == Self::AlterConfigs)
    }

    /// Whether a DENY of this operation also denies `requested`.
    pub(crate) fn denies(self, requested: Self) -> bool {
        self == requested || self == Self::All
    }
}
