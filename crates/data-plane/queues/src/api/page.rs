//! [`Page`]: a part of a list of queues or schedules.

/// The number of queues or schedules that are read together.
pub(crate) const PAGE_ITEMS: usize = 1_000;

/// A part of a list.
pub struct Page<T, C> {
    pub items: Vec<T>,
    /// The name after which the next page starts. `None` on the last page.
    pub next: Option<C>,
}
