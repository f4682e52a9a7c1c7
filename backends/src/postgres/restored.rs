//! Detects that a log was restored from a dump. It then gets the term of a restore, as a file does: at least the time in
//! milliseconds, from which buses know what may be handled again.
//!
//! * The *witness* is a row that holds the ids of its own transaction and table. Loading a dump mostly gives it other ids, and
//!   `pg_repack` gives it another transaction. Replicas, `VACUUM FULL` and `pg_upgrade` keep both, and so does a physical backup,
//!   whose restore is not noticed.
//! * The witness is in `terms`, under the unused term -1. A new table would need new rights for whoever makes the dumps.
//! * The empty type `after_tables` is created after the tables, but a dump creates it first. That reveals a dump, whatever its ids.
//!   A role that may not create the type relies on the witness alone.
//! * A dump loads its rows before it adds the keys. So a witness that is newer than its table's key has not come with one: it was
//!   [inserted anew](crate::cluster), by maintenance or by a restore of data alone.
//! * A log of release 0.6.0 or before has no witness. It counts as restored if its tables were made in the order of a dump,
//!   and nothing was written since the dump added their keys.
//! * Term and witness change in one transaction. For a bus of any release, that is a takeover.

use std::{sync::atomic::Ordering, time::Duration};

use dacapo_core::{
    Term, duration,
    hooks::{Clock as _, Entropy as _},
    store::{Recovered, StoreError},
    system::SystemEntropy,
};

use super::{
    Log, Postgres, Purpose,
    sql::{ROW_NUMBERS, ROW_TEXTS},
};
use crate::{
    clock::SystemClock,
    cluster::{Blocking, Row, Sight},
    unfinished::{RestoreMark as _, UnfinishedRestore},
};

/// Whether the witness's actual ids differ from those that it holds. Null if there is no witness.
const WITNESS_HAS_MOVED: &str =
    "(SELECT numbers <> ARRAY[xmin::text::bigint, tableoid::bigint] FROM @.terms WHERE term = -1)";

/// Null if there is no such type.
const TYPE_IS_BEFORE_TABLES: &str = "(to_regtype('@.after_tables')::oid < '@.terms'::regclass::oid)";

/// Null if there is no witness, and also while a dump has yet to add the keys.
const WITNESS_PRECEDES_KEY: &str = "
    (SELECT age(w.xmin) >= age(c.xmin)
     FROM @.terms w JOIN pg_constraint c ON c.conrelid = w.tableoid AND c.contype = 'p' WHERE w.term = -1)";

const WITNESS_IS_IN_OTHER_TABLE: &str = "(SELECT numbers[2] <> tableoid::bigint FROM @.terms WHERE term = -1)";

/// Recognises a dump without a witness: a bus creates `versions` before `lead`, but a dump goes alphabetically.
const IS_UNTOUCHED_DUMP: &str = "
    (SELECT '@.versions'::regclass::oid > l.tableoid AND age(l.xmin) >= age(c.xmin)
     FROM @.lead l JOIN pg_constraint c ON c.conrelid = l.tableoid AND c.contype = 'p')";

const WRITE_WITNESS: &str = "
    INSERT INTO @.terms VALUES (-1, ARRAY[pg_current_xact_id()::xid::text::bigint, '@.terms'::regclass::oid::bigint], '{}')
    ON CONFLICT (term) DO UPDATE SET numbers = excluded.numbers";

const SETTINGS: &str = "SET LOCAL lock_timeout = '1s'; SET LOCAL synchronous_commit = on";

impl Postgres {
    /// Gives the log the term of a restore if it may have come out of a dump. It is for a log that is known to have lost writes.
    #[doc(hidden)]
    pub async fn notice_restore(&self) -> Result<(), StoreError> {
        self.0.notice_restore_if(&possible_restore()).await
    }
}

impl Blocking<Postgres> {
    /// As [`recover_alone`](Self::recover_alone), for a log that its operator has restored, by whatever means.
    #[doc(hidden)]
    pub fn recover_as_restored(&mut self) -> Result<Recovered, StoreError> {
        self.leaderless_row()?;
        if self.unfinished_restore()? != Some(UnfinishedRestore::Dump) {
            self.call(|postgres| postgres.pending(|log| async move { log.raise_term_if("true").await }))?;
        }
        self.recover_alone()
    }
}

impl Log {
    /// Raises the term if the log certainly came from a dump. Writes nothing if the witness and the type are as they should be.
    pub(super) async fn notice_restore(&self) -> Result<(), StoreError> {
        self.notice_restore_if(&certain_restore()).await?;
        // The type is missing, or has come with a dump.
        if self.holds(&format!("{TYPE_IS_BEFORE_TABLES} IS NOT FALSE")).await? {
            self.create_marker_type().await?;
        }
        // This is asked only so that the process remembers an unmoved witness.
        self.may_be_restored().await.map(drop)
    }

    /// Whether the witness has moved, and this process has never seen it unmoved.
    pub(super) async fn may_be_restored(&self) -> Result<bool, StoreError> {
        if self.has_seen_witness.load(Ordering::Relaxed) {
            return Ok(false);
        }
        let has_moved = self.holds(WITNESS_HAS_MOVED).await?;
        self.has_seen_witness.fetch_or(!has_moved, Ordering::Relaxed);
        Ok(has_moved)
    }

    /// Rewrites a witness that has moved, provided that the log continues this row.
    pub(super) async fn vouch_for(&self, row: &Row) -> Result<(), StoreError> {
        let (term, holder, writes) = (row.tenure.term, row.tenure.holder.cast_signed(), row.writes);
        let script = format!(
            "{SETTINGS};
             DO $$ BEGIN
                IF {WITNESS_HAS_MOVED}
                    AND (SELECT term = {term} AND holder = {holder} AND writes >= {writes} AND lost IS NULL FROM @.lead)
                THEN {WRITE_WITNESS}; END IF;
             END $$"
        );
        self.script(Sight::End, Purpose::Query, &script).await.map(drop)
    }

    /// Recreates `after_tables`, unless object ids have wrapped around. It waits for no replica, as a lost type is made again.
    async fn create_marker_type(&self) -> Result<(), StoreError> {
        let script = format!(
            "SET LOCAL lock_timeout = '1s'; SET LOCAL synchronous_commit = local; SET LOCAL client_min_messages = error;
             DO $$ BEGIN
                DROP TYPE IF EXISTS @.after_tables;
                CREATE TYPE @.after_tables AS ENUM ();
                IF {TYPE_IS_BEFORE_TABLES} THEN DROP TYPE @.after_tables; END IF;
             EXCEPTION WHEN insufficient_privilege OR duplicate_object OR unique_violation OR lock_not_available THEN NULL;
             END $$"
        );
        self.script(Sight::End, Purpose::Lead, &script).await.map(drop)
    }

    /// Raises the term if `condition` holds. Otherwise writes the witness if there is none.
    async fn notice_restore_if(&self, condition: &str) -> Result<(), StoreError> {
        if self.holds(condition).await? {
            self.raise_term_if(condition).await?;
            self.warn_of_restore().await?;
        } else if self.holds(&format!("{WITNESS_HAS_MOVED} IS NULL")).await? {
            self.script(Sight::End, Purpose::Lead, &format!("{SETTINGS}; {WRITE_WITNESS}")).await?;
        }
        Ok(())
    }

    /// Whether the log may have come out of a dump, and lacks the term for that.
    pub(super) async fn is_restored(&self) -> Result<bool, StoreError> {
        self.holds(&possible_restore()).await
    }

    /// Gives the log the term of a restore. The condition is checked under the row's lock, so only one of several buses does.
    async fn raise_term_if(&self, condition: &str) -> Result<(), StoreError> {
        let (term, holder) = (term_of_restore(), SystemEntropy::new().next_u64().cast_signed());
        let script = format!(
            "{SETTINGS};
             DO $$ BEGIN
                PERFORM FROM @.lead FOR UPDATE;
                IF {condition} THEN
                    INSERT INTO @.terms SELECT term, ARRAY[{ROW_NUMBERS}], ARRAY[{ROW_TEXTS}] FROM @.lead
                    ON CONFLICT (term) DO UPDATE SET numbers = excluded.numbers, texts = excluded.texts;
                    UPDATE @.lead SET term = greatest(term + 1, {term}), holder = {holder}, writes = 0, leader = NULL;
                    {WRITE_WITNESS};
                END IF;
             END $$"
        );
        self.script(Sight::End, Purpose::Lead, &script).await.map(drop)
    }

    async fn warn_of_restore(&self) -> Result<(), StoreError> {
        let sql = "SELECT time FROM @.events ORDER BY position DESC LIMIT 1";
        if let Ok(last) = self.script(Sight::End, Purpose::Lead, sql).await?.concat().parse::<u64>() {
            let age = duration::show(Duration::from_micros(SystemClock::new().now().wall.0.saturating_sub(last)));
            tracing::warn!(
                "the log was restored from a dump, whose last event is {age} old; work that is sent again may have \
                 outlived its providers' idempotency keys. See \"After events were lost\" in docs/guides/backups.md"
            );
        }
        Ok(())
    }

    async fn holds(&self, condition: &str) -> Result<bool, StoreError> {
        match self.script(Sight::End, Purpose::Lead, &format!("SELECT {condition}")).await {
            // Another engine may lack these columns, and a reader the right to them.
            Err(error @ StoreError::NotAStore(_)) => {
                tracing::warn!(%error, "cannot tell whether the log was restored from a dump");
                Ok(false)
            }
            answer => Ok(answer? == ["t"]),
        }
    }
}

/// The current time as a term. It uses this process's clock, since events have the times of buses, not of the database.
pub(super) fn term_of_restore() -> Term {
    Term(SystemClock::new().now().wall.0 / 1_000)
}

/// An SQL condition. With a witness, that must be in another table, or show signs of a dump and not be newer than the key.
fn certain_restore() -> String {
    let has_sign = format!("coalesce({TYPE_IS_BEFORE_TABLES}, {WITNESS_HAS_MOVED})");
    let is_loaded = format!("({WITNESS_IS_IN_OTHER_TABLE} OR {has_sign} AND {WITNESS_PRECEDES_KEY} IS NOT FALSE)");
    format!("(CASE WHEN {WITNESS_HAS_MOVED} IS NULL THEN {IS_UNTOUCHED_DUMP} ELSE {is_loaded} END)")
}

fn possible_restore() -> String {
    format!("({WITNESS_HAS_MOVED} IS TRUE OR {})", certain_restore())
}
