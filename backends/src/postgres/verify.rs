//! Verifies a whole log: each event against the hash chain, and the other tables against the events.

use std::collections::VecDeque;

use dacapo_core::{Position, store::StoreError};

use super::{Postgres, Purpose, line::Kind};
use crate::{
    cluster::{Blocking, Database, Sight},
    sqlite::{ChainHead, ChainReport, walk_chain},
};

/// Returns a description of the first inconsistency, if any. It reads whole tables, as the planner thinks best.
const FIND_FLAW: &str = "
    SET LOCAL statement_timeout = 0;
    WITH by_type AS (
        SELECT key, type, count(*) AS events, max(version) AS version, max(position) AS position
        FROM @.events GROUP BY key, type),
    by_key AS (
        SELECT key, sum(events) AS events, max(version) AS version, max(position) AS position,
            jsonb_object_agg(type, version) AS by_type
        FROM by_type GROUP BY key)
    SELECT format('the head of key %s is not where the log has it', coalesce(h.key, k.key))
    FROM @.heads h FULL JOIN by_key k ON k.key = h.key LEFT JOIN @.events e ON e.position = k.position
    WHERE (h.version, h.version, h.position, h.id, h.by_type)
        IS DISTINCT FROM (k.events, k.version, k.position, e.id, k.by_type)
    UNION ALL
    SELECT format('the log does not end at %s with the hash that its row has', l.position) FROM @.lead l
    WHERE l.position <> (SELECT coalesce(max(position), 0) FROM @.events)
        OR l.chain <> (SELECT e.chain FROM @.events e WHERE e.position = l.position)
    UNION ALL
    SELECT format('the completion of position %s by %s lies beyond the log', c.position, c.service)
    FROM @.completions c, @.lead l
    WHERE c.position > l.position OR l.position < ANY(c.produced) OR c.commit_number > l.commits
    LIMIT 1";

impl Blocking<Postgres> {
    /// Walks the log as far as it is shown, or up to the expected head if that lies beyond.
    pub(crate) fn verify_chain(&mut self, expected: Option<ChainHead>) -> Result<ChainReport, StoreError> {
        let shown = self.ask(Postgres::standing)?.end;
        match expected.filter(|expected| expected.position > shown) {
            None => self.walk(shown, expected),
            Some(head) => {
                let end = self.call(Database::row)?.end.position;
                self.seeing(Sight::End).walk(end.min(head.position), expected)
            }
        }
    }

    fn walk(&mut self, end: Position, expected: Option<ChainHead>) -> Result<ChainReport, StoreError> {
        let mut page = VecDeque::new();
        walk_chain(end, Position::ZERO, expected, |position| {
            // Read a full page from `position` on, as the position, the event and the hash of each line.
            if page.is_empty() {
                page.extend(self.ask(move |postgres, sight| {
                    postgres.pending(|log| async move {
                        let lines = log.log(sight, Position(position.0 - 1), &[], 0).await?;
                        Ok(lines.with(lines.all(Kind::Event, |line| Ok((line.number(0), line.event(), line.hash())))?))
                    })
                })?);
            }
            match page.pop_front() {
                Some((at, event, hash)) if at == position.0 => Ok((event?, hash.ok())),
                _ => Err(StoreError::Damaged(format!("the event at position {position} is missing"))),
            }
        })
    }

    /// Checks what the chain does not cover.
    pub(crate) fn check(&mut self) -> Result<(), StoreError> {
        self.ask(Postgres::standing)?;
        let flaws = |sight| {
            self.call_without_deadline(move |postgres| {
                postgres.pending(|log| async move { log.script(sight, Purpose::Query, FIND_FLAW).await })
            })
        };
        // A replica cancels long reads that hold up its replay.
        let flaw = flaws(Sight::Replica).or_else(|_| flaws(Sight::Shown))?.pop();
        flaw.map_or_else(|| self.check_timers(), |flaw| Err(StoreError::Damaged(flaw)))
    }
}
