//! A connection that several callers share.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::Connection;
use crate::single_flight::SingleFlight;

/// A connection that is opened on demand. Concurrent callers share one attempt to open it.
#[derive(Debug)]
pub(crate) struct SharedConnection<E> {
    current: Mutex<Option<Arc<Connection>>>,
    opening: SingleFlight<Result<Arc<Connection>, E>>,
}

impl<E> Default for SharedConnection<E> {
    fn default() -> Self {
        Self { current: Mutex::new(None), opening: SingleFlight::default() }
    }
}

impl<E: Clone + Send + 'static> SharedConnection<E> {
    /// Returns the current connection if it is open and `is_usable`. Otherwise opens a new one.
    ///
    /// # Errors
    /// Returns the error of `open`, or of the attempt that was already in progress.
    pub(crate) async fn get(
        &self,
        is_usable: impl Fn(&Connection) -> bool,
        open: impl Future<Output = Result<Connection, E>> + Send + 'static,
    ) -> Result<Arc<Connection>, E> {
        let is_usable =
            |current: &&Arc<Connection>| !current.is_closed() && !current.is_expiring() && is_usable(current);
        if let Some(current) = self.lock().as_ref().filter(is_usable) {
            return Ok(current.clone());
        }
        let (opening, _) = self.opening.join(async { open.await.map(Arc::new) });
        let opened = opening.await?;
        let mut current = self.lock();
        // A caller that resumes late must not replace a newer connection.
        if !current.as_ref().is_some_and(|current| is_usable(&current)) {
            *current = Some(opened.clone());
        }
        Ok(opened)
    }

    /// Discards `connection` if it is still the current one, so that the next caller gets a new
    /// one.
    pub(crate) fn forget(&self, connection: &Arc<Connection>) {
        let mut current = self.lock();
        // Another caller may have replaced it already.
        if current.as_ref().is_some_and(|current| Arc::ptr_eq(current, connection)) {
            *current = None;
        }
    }

    /// Drops the current connection. The next caller gets a new one.
    pub(crate) fn forget_current(&self) {
        *self.lock() = None;
    }

    fn lock(&self) -> MutexGuard<'_, Option<Arc<Connection>>> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
