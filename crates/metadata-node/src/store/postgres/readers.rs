//! The connections that only read: for Raft, for the history, and to inspect a stalled writer.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use sqlx::{Connection as _, PgConnection};
use tokio::{
    sync::{MappedMutexGuard, Mutex, MutexGuard},
    time::timeout,
};

use super::{
    classify,
    connector::{Connector, SessionRole},
};
use crate::store::{
    STALL,
    database::{DatabaseError, WriterActivity},
};

/// Returns the wait event of the writer's backend, if that exists on this server.
const WRITER_ACTIVITY: &str = "
SELECT coalesce(wait_event_type, ''), coalesce(wait_event, ''),
       CASE WHEN wait_event_type = 'Lock' THEN array_to_string(pg_blocking_pids(pid), ', ') ELSE '' END,
       coalesce(extract(epoch FROM now() - state_change)::float8, 0)
FROM pg_stat_activity WHERE pid = $1 AND application_name = $2";

/// One connection, which is opened on demand.
pub(in crate::store) struct ReadPool {
    connector: Arc<Connector>,
    connection: Mutex<Option<PgConnection>>,
}

impl ReadPool {
    pub(super) fn new(connector: &Arc<Connector>) -> Self {
        Self { connector: Arc::clone(connector), connection: Mutex::default() }
    }

    /// Returns a connection to the server that the writer has verified. After a failover, another
    /// server could lack entries, or still have ones that were truncated.
    pub(super) async fn acquire(&self) -> Result<MappedMutexGuard<'_, PgConnection>, DatabaseError> {
        let mut slot = self.connection.lock().await;
        if let Some(mut kept) = slot.take()
            && let Ok(Ok(())) = timeout(STALL, self.check_server(&mut kept)).await
        {
            return Ok(MutexGuard::map(slot, |slot| slot.insert(kept)));
        }
        let (mut connection, _) = self.connector.connect(SessionRole::Reader).await?;
        self.connector.configure(&mut connection, SessionRole::Reader).await?;
        self.check_server(&mut connection).await?;
        Ok(MutexGuard::map(slot, |slot| slot.insert(connection)))
    }

    async fn check_server(&self, connection: &mut PgConnection) -> Result<(), DatabaseError> {
        let activity = self.writer_activity(connection, Duration::MAX).await?;
        if activity == WriterActivity::Disconnected || !self.connector.is_verified.load(Ordering::SeqCst) {
            return Err(DatabaseError::disconnected());
        }
        Ok(())
    }

    /// Uses a new connection, because the existing ones are probably stalled too.
    pub(super) async fn inspect_writer(&self, idle_max: Duration) -> WriterActivity {
        if self.connector.writer_pid.load(Ordering::SeqCst) == 0 {
            return WriterActivity::Busy;
        }
        let inspect = async {
            let (mut connection, _) = self.connector.connect(SessionRole::Reader).await?;
            let query = async {
                let activity = self.writer_activity(&mut connection, idle_max).await;
                connection.close().await.ok();
                activity
            };
            timeout(STALL, query).await.unwrap_or(Ok(WriterActivity::Busy))
        };
        inspect.await.unwrap_or_else(|error| WriterActivity::Blocked(error.to_string()))
    }

    async fn writer_activity(
        &self,
        connection: &mut PgConnection,
        idle_max: Duration,
    ) -> Result<WriterActivity, DatabaseError> {
        let query = sqlx::query_as(WRITER_ACTIVITY)
            .bind(self.connector.writer_pid.load(Ordering::SeqCst))
            .bind(self.connector.writer_name.as_str());
        let row: Option<(String, String, String, f64)> =
            query.fetch_optional(connection).await.map_err(classify)?;
        let Some((class, event, blockers, seconds)) = row else { return Ok(WriterActivity::Disconnected) };
        Ok(match (class.as_str(), event.as_str()) {
            // Each side waits for the other.
            ("Client", _) if seconds > idle_max.as_secs_f64() => WriterActivity::Disconnected,
            ("Lock", _) => WriterActivity::Blocked(format!("its tables are locked by backend {blockers}")),
            (_, "SyncRep") => WriterActivity::Blocked("no synchronous standby confirms commits".to_owned()),
            _ => WriterActivity::Busy,
        })
    }

    pub(super) async fn close(&self) {
        if let Some(connection) = self.connection.lock().await.take() {
            connection.close().await.ok();
        }
    }
}
