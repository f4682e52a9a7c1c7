//! The marks of an [unfinished restore](crate::unfinished) on PostgreSQL.

use dacapo_core::store::StoreError;

use super::{Address, Log, Postgres, Purpose};
use crate::{
    cluster::{Blocking, Sight},
    unfinished::{RestoreMark, TABLE, UnfinishedRestore},
};

/// Lists the log's tables that lack a unique index. `events` should have three, and each other table its primary key.
const WITHOUT_INDEXES: &str = "
    SELECT relname FROM pg_class c
    WHERE relnamespace = to_regnamespace('@') AND relname IN ('versions', 'lead', 'terms', 'events', 'personal_values',
            'personal_about', 'heads', 'completions', 'services', 'lanes', 'timers')
        AND (SELECT count(*) FROM pg_index WHERE indrelid = c.oid AND indisunique)
            < CASE relname WHEN 'events' THEN 3 ELSE 1 END
        AND to_regtype('@.line') IS NOT NULL";

impl Postgres {
    /// Asks the primary whether a restore is unfinished. It needs no log, and makes none.
    #[doc(hidden)]
    pub async fn unfinished_restore(address: &Address) -> Result<Option<UnfinishedRestore>, StoreError> {
        let log = Log::new(address, false)?;
        log.timed(log.unfinished_restore()).await
    }
}

impl Log {
    async fn unfinished_restore(&self) -> Result<Option<UnfinishedRestore>, StoreError> {
        if !self.script(Sight::End, Purpose::Lead, WITHOUT_INDEXES).await?.is_empty() {
            return Ok(Some(UnfinishedRestore::Dump));
        }
        let sql = format!("SELECT to_regclass('@.{TABLE}') IS NOT NULL");
        let is_marked = self.script(Sight::End, Purpose::Lead, &sql).await?.concat() == "t";
        Ok(is_marked.then_some(UnfinishedRestore::LostEvents))
    }
}

impl RestoreMark for Blocking<Postgres> {
    fn unfinished_restore(&self) -> Result<Option<UnfinishedRestore>, StoreError> {
        self.call(|postgres| postgres.pending(|log| async move { log.unfinished_restore().await }))
    }

    fn mark_unfinished(&mut self) -> Result<(), StoreError> {
        commit(self, &format!("CREATE TABLE IF NOT EXISTS @.{TABLE} ()"))
    }

    fn mark_finished(&mut self) -> Result<(), StoreError> {
        commit(self, &format!("DROP TABLE IF EXISTS @.{TABLE}"))
    }
}

fn commit(store: &Blocking<Postgres>, statement: &str) -> Result<(), StoreError> {
    let sql = format!("SET LOCAL synchronous_commit = on; {statement}");
    store.call(|postgres| {
        postgres.pending(|log| async move { log.script(Sight::End, Purpose::Lead, &sql).await.map(drop) })
    })
}
