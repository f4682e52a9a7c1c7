//! The index of waiting [timers](dacapo_core::timer) on PostgreSQL.
//!
//! A log gets the table, two functions and version 2 just before the commit of its first timer. An older bus that still
//! runs then neither sets nor fires a timer, so the index stays correct if it takes over.

use std::{collections::BTreeMap, sync::atomic::Ordering};

use dacapo_core::{
    Position, WallTime,
    store::{Commit, Page, StoreError},
    timer::{Change, NextTimers, TimerId},
};

use super::{
    Log, Purpose,
    sql::{self, reads},
};
use crate::{
    cluster::{Sight, Snapshot},
    page::Room,
};

/// The version of a log with timers.
pub(super) const VERSION: usize = 2;

const TABLE: &str = r#"
    CREATE TABLE @.timers (
        position bigint NOT NULL,
        due bigint NOT NULL,
        key text COLLATE "C",
        source text COLLATE "C",
        name text COLLATE "C",
        PRIMARY KEY (key, source, name)
    ) WITH (vacuum_truncate = false);
    CREATE INDEX timers_by_due ON @.timers (due, position);"#;

/// The state of a timer after a commit.
pub(super) struct TimerRow {
    pub(super) timer: TimerId,
    /// None if it has ended.
    pub(super) due: Option<WallTime>,
    pub(super) position: Position,
}

impl Log {
    /// The timer rows that a commit changes. Creates the table if they need it.
    pub(super) async fn timer_rows(&self, commit: &Commit) -> Result<Vec<TimerRow>, StoreError> {
        let mut last = BTreeMap::new();
        for event in &commit.events {
            last.extend(Change::of(event).map(|change| (change.timer, (change.due, event.position))));
        }
        let rows: Vec<_> = last.into_iter().map(|(timer, (due, position))| TimerRow { timer, due, position }).collect();
        if rows.is_empty()
            || self.has_timers.load(Ordering::Relaxed)
            || self.finds_timers(Sight::End, Purpose::Lead).await?
        {
            return Ok(rows);
        }
        // There is no table yet. Timers that only end do not need one.
        if rows.iter().all(|row| row.due.is_none()) {
            return Ok(Vec::new());
        }
        let functions = sql::timer_functions().map(sql::Function::definition).join("\n");
        let step = format!(
            "SET LOCAL lock_timeout = '1s'; INSERT INTO @.versions VALUES ({VERSION}); {TABLE} {} {functions}",
            sql::VALUES_AT
        );
        self.script(Sight::End, Purpose::Lead, &step).await?;
        Ok(rows)
    }

    /// Checks whether the table of timers exists. Each new leader checks again, since a failover may have lost it.
    pub(super) async fn finds_timers(&self, sight: Sight, purpose: Purpose) -> Result<bool, StoreError> {
        let is_there = self.script(sight, purpose, "SELECT to_regclass('@.timers') IS NOT NULL").await? == ["t"];
        if sight == Sight::End {
            self.has_timers.store(is_there, Ordering::Relaxed);
            // The version of annexes may be lost in the same way.
            self.allows_annexes.store(false, Ordering::Relaxed);
        }
        Ok(is_there)
    }

    /// Reads the next timers. They are unsupported if there is no table, and this user could not create it. Timers have no
    /// history: those that the latest commit has ended are missing, whatever the sight.
    pub(super) async fn next_timers(&self, sight: Sight, next: NextTimers) -> Result<Snapshot<Page>, StoreError> {
        let lines = if self.finds_timers(sight, Purpose::Page).await? {
            let (until, limit) = (i64::try_from(next.until.0).unwrap_or(i64::MAX), next.limit() as i64);
            self.ask(sight, Purpose::Page, &reads::TIMERS, &[&until, &limit]).await?
        } else {
            let is_supported = self.may_make_timers(sight).await?;
            let lines = self.ask(sight, Purpose::Page, &reads::LEAD, &[]).await?;
            if !is_supported {
                return Ok(lines.with(Page::NoTimers));
            }
            lines
        };
        let events = Room::new(next.limit()).fill(&lines.events()?);
        Ok(lines.with(NextTimers::page(events, lines.end)))
    }

    async fn may_make_timers(&self, sight: Sight) -> Result<bool, StoreError> {
        let sql = "SELECT has_schema_privilege(relnamespace, 'CREATE') AND pg_has_role(relowner, 'USAGE')
            FROM pg_class WHERE oid = '@.versions'::regclass";
        Ok(self.script(sight, Purpose::Page, sql).await? == ["t"])
    }
}
