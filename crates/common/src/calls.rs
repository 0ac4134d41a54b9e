//! The requests of a replicated state machine, and their replies.

/// Identifies a request, so that its reply can be routed to the requester. The caller never uses
/// the same token twice for one coordinator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub u64);

/// Declares the enums `Request` and `Reply`, and the trait `Call`.
#[macro_export]
macro_rules! calls {
    ($($name:ident => $reply:ty),* $(,)?) => {
        /// A request with its own reply type. A caller that sends requests through a queue gets the
        /// matching reply type back.
        pub trait Call: Into<Request> {
            type Reply: Send + 'static;

            /// Returns the reply, or `None` if it belongs to another kind of request.
            fn reply(reply: Reply) -> Option<Self::Reply>;
        }

        /// A request to a coordinator.
        #[derive(Debug, Clone, PartialEq)]
        pub enum Request {
            $(#[doc = concat!("See [`", stringify!($name), "`].")] $name($name),)*
        }

        /// A reply of a coordinator.
        #[derive(Debug, Clone, PartialEq)]
        pub enum Reply {
            $(#[doc = concat!("The reply to [`", stringify!($name), "`].")] $name($reply),)*
        }

        $(
            impl From<$name> for Request {
                fn from(request: $name) -> Self {
                    Self::$name(request)
                }
            }

            impl Call for $name {
                type Reply = $reply;

                fn reply(reply: Reply) -> Option<$reply> {
                    match reply {
                        Reply::$name(reply) => Some(reply),
                        _ => None,
                    }
                }
            }
        )*
    };
}
