//! Enums whose values have numbers in Kafka's protocol.

/// Declares an enum whose discriminants are Kafka protocol codes. Kafka's `UNKNOWN` and `ANY` have
/// no variants; filters use `None` instead.
macro_rules! kafka_enum {
    ($(#[$attribute:meta])* $name:ident { $($(#[$doc:meta])* $variant:ident = $code:literal,)+ }) => {
        $(#[$attribute])*
        #[derive(
            Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash,
            serde::Serialize, serde::Deserialize, utoipa::ToSchema,
        )]
        #[serde(rename_all = "SCREAMING_SNAKE_CASE")]
        #[repr(i8)]
        pub enum $name { $($(#[$doc])* $variant = $code,)+ }

        impl $name {
            /// All values, ordered by code.
            pub const VALUES: &[Self] = &[$(Self::$variant,)+];

            /// The value's code in the Kafka protocol.
            pub const fn code(self) -> i8 {
                self as i8
            }

            /// Returns the value for a code in Kafka's protocol.
            pub fn from_code(code: i8) -> Option<Self> {
                Self::VALUES.iter().copied().find(|value| value.code() == code)
            }
        }

        /// The name in Kafka's documentation, for example `DescribeConfigs`.
        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(match self { $(Self::$variant => stringify!($variant),)+ })
            }
        }
    };
}

pub(crate) use kafka_enum;
