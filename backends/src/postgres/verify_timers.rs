//! Checks the index of timers against the log, while a bus may be writing.
//!
//! The index has no history. So one statement reads it together with the position up to which the log is shown, and the log
//! is then folded up to there. Keys whose timers have changed beyond that position are left out.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    EventType, Position, WallTime,
    store::{Query, Reader as _, StoreError},
    timer,
};
use serde::Deserialize;

use super::{Postgres, Purpose};
use crate::{
    cluster::{Blocking, Sight},
    sqlite::timers::RebuiltIndex,
};

/// Each row is a [`Line`].
const INDEX: &str = "
    SET LOCAL statement_timeout = 0;
    SELECT json_build_object('Shown', shown_position) FROM @.lead
    UNION ALL
    SELECT json_build_object('Changing', e.key) FROM @.events e
    WHERE e.position > (SELECT shown_position FROM @.lead) AND (e.type LIKE '$Timer%' OR e.id LIKE '$timer/%')
    UNION ALL
    SELECT json_build_object('Timer', json_build_array(json_build_array(key, source, name), due, position)) FROM @.timers";

/// The key, the source and the name of a timer.
type Names = [String; 3];

#[derive(Deserialize)]
enum Line {
    Shown(Position),
    Changing(String),
    Timer(Names, WallTime, Position),
}

#[derive(Default)]
struct Index {
    shown: Position,
    changing_keys: BTreeSet<String>,
    timers: BTreeMap<Names, (WallTime, Position)>,
}

impl Blocking<Postgres> {
    pub(super) fn check_timers(&mut self) -> Result<(), StoreError> {
        // A replica cancels long reads that hold up its replay.
        let index = self.index(Sight::Replica).or_else(|_| self.index(Sight::Shown))?;
        let mut waiting = BTreeMap::new();
        for (timer, row) in self.rebuild_timers(index.shown)?.0 {
            waiting.insert([timer.key.to_string(), timer.source.to_string(), timer.name], row);
        }
        for names @ [key, source, name] in waiting.keys().chain(index.timers.keys()) {
            if waiting.get(names) != index.timers.get(names) && !index.changing_keys.contains(key) {
                return Err(StoreError::Damaged(format!(
                    "the index of timers does not agree with the log about the timer {name} of {source} for {key}"
                )));
            }
        }
        Ok(())
    }

    fn index(&self, sight: Sight) -> Result<Index, StoreError> {
        self.call_without_deadline(|postgres| {
            postgres.pending(|log| async move {
                // This comes first, since the table is made before the commit of the first timer.
                let mut index = Index { shown: log.lead(sight).await?.row.shown.position, ..Index::default() };
                if !log.finds_timers(sight, Purpose::Query).await? {
                    return Ok(index);
                }
                for text in log.script(sight, Purpose::Query, INDEX).await? {
                    let damaged = |_| StoreError::Damaged(format!("the index of timers has the row {text}"));
                    match serde_json::from_str(&text).map_err(damaged)? {
                        Line::Shown(position) => index.shown = position,
                        Line::Changing(key) => _ = index.changing_keys.insert(key),
                        Line::Timer(names, due, position) => _ = index.timers.insert(names, (due, position)),
                    }
                }
                Ok(index)
            })
        })
    }

    fn rebuild_timers(&mut self, end: Position) -> Result<RebuiltIndex, StoreError> {
        let mut rebuilt = RebuiltIndex::default();
        let mut query = Query { types: vec![EventType::of(timer::SET)], limit: 1, ..Query::default() };
        // From the first request on, an event of any type may end a timer.
        loop {
            let page = self.query(&query)?;
            if page.read_at < end {
                return Err(StoreError::Io("a replica is too far behind to check the timers; try again".to_owned()));
            }
            for event in page.events.iter().filter(|event| event.position <= end) {
                rebuilt.apply(event);
            }
            match page.events.last() {
                Some(last) if last.position < end => query = Query { cursor: Some(last.position), ..Query::default() },
                _ => return Ok(rebuilt),
            }
        }
    }
}
