//! Scans of the log that return positions. Each names its index, so that its cost does not depend on SQLite's planner.

use dacapo_core::{
    EventType, Position,
    store::{EVERY_TYPE, StoreError, Taken},
    system_types,
};
use rusqlite::{params_from_iter, types::Value};

use crate::sqlite::{Snapshot, error};

/// An SQL condition that holds for events of the given types after their `since`. Its parameter is [`Types::json`].
pub(in crate::sqlite) const TAKEN: &str = "events.position > (? ->> CAST(events.type AS TEXT))";

/// The index clause of a scan of the whole log, which reads the table itself.
const NO_INDEX: &str = "NOT INDEXED";

/// Converts a number to SQLite's integer type, saturating at its maximum.
pub(in crate::sqlite) fn int(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// The numbers of event types, each with the position after which it counts. Types that no event ever had are left out.
pub(in crate::sqlite) struct Types(pub(super) Vec<(i64, Position)>);

impl Types {
    /// `{"<number>": <since>, …}`
    pub(in crate::sqlite) fn json(&self) -> Value {
        let parts: Vec<_> = self.0.iter().map(|(number, since)| format!("\"{number}\":{}", int(since.0))).collect();
        Value::Text(format!("{{{}}}", parts.join(",")))
    }
}

/// Which events a scan returns first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::sqlite) enum Order {
    OldestFirst,
    NewestFirst,
}

/// A `SELECT` of positions that is being built: its index, its order and its conditions.
#[derive(Debug, Clone)]
pub(in crate::sqlite) struct Scan {
    index: &'static str,
    sorted_by: &'static str,
    order: Order,
    conditions: Vec<&'static str>,
    values: Vec<Value>,
}

impl Scan {
    fn new(index: &'static str, sorted_by: &'static str, order: Order) -> Self {
        Self { index, sorted_by, order, conditions: vec!["true"], values: Vec::new() }
    }

    /// Scans the whole log.
    pub(in crate::sqlite) fn log(order: Order) -> Self {
        Self::new(NO_INDEX, "position", order)
    }

    /// Whether the scan uses no index, so that the index of types may be used instead.
    pub(in crate::sqlite) fn is_full_scan(&self) -> bool {
        self.index == NO_INDEX
    }

    /// Scans one key, by version.
    pub(in crate::sqlite) fn key(key: i64, order: Order) -> Self {
        Self::new("INDEXED BY events_key", "version", order).and("events.key = ?", key)
    }

    /// Scans one correlation.
    pub(in crate::sqlite) fn correlation(correlation: i64, order: Order) -> Self {
        Self::new("INDEXED BY events_correlation", "position", order).and("events.correlation = ?", correlation)
    }

    /// Finds the one event with this id.
    pub(in crate::sqlite) fn id(id: &str, order: Order) -> Self {
        Self::new("INDEXED BY events_id", "position", order).and("events.id = ?", id.to_owned())
    }

    /// Adds a condition. It must have exactly one `?`, which is bound to `value`.
    #[must_use]
    pub(in crate::sqlite) fn and(mut self, condition: &'static str, value: impl Into<Value>) -> Self {
        self.conditions.push(condition);
        self.values.push(value.into());
        self
    }

    fn sql(&self) -> String {
        let Self { index, sorted_by, order, conditions, .. } = self;
        let direction = if *order == Order::NewestFirst { "DESC" } else { "ASC" };
        let conditions = conditions.join(" AND ");
        ["SELECT position FROM events", index, "WHERE", &conditions, "ORDER BY", sorted_by, direction, "LIMIT ?"]
            .join(" ")
    }

    fn values(&self, limit: usize) -> impl Iterator<Item = Value> {
        self.values.iter().cloned().chain([Value::Integer(int(limit as u64))])
    }
}

impl Snapshot<'_> {
    /// The numbers of these types, each counting from the beginning of the log.
    pub(in crate::sqlite) fn type_numbers(&mut self, types: &[EventType]) -> Result<Types, StoreError> {
        self.resolve(types.iter().map(|event_type| (event_type, Position::ZERO)))
    }

    /// The numbers of types that a service takes.
    pub(in crate::sqlite) fn taken_types(&mut self, types: &[Taken]) -> Result<Types, StoreError> {
        let types = system_types::spelt_out(types);
        let Types(mut numbers) = self.resolve(types.iter().map(|taken| (&taken.event_type, taken.since)))?;
        // `EVERY_TYPE` stands for all types in the log that the service does not list by name.
        if let Some(every) = types.iter().find(|taken| taken.event_type.as_str() == EVERY_TYPE) {
            let mut others = self.types_in_log()?;
            others.retain(|other| numbers.iter().all(|(listed, _)| listed != other));
            numbers.extend(others.into_iter().map(|number| (number, every.since)));
        }
        Ok(Types(numbers))
    }

    /// The numbers of all types that events have, without the bus's own. It takes one step in the index for each.
    fn types_in_log(&self) -> Result<Vec<i64>, StoreError> {
        self.connection
            .prepare_cached(
                "WITH RECURSIVE used (number) AS (
                     SELECT min(type) FROM events
                     UNION ALL
                     SELECT (SELECT min(type) FROM events WHERE type > number) FROM used WHERE number IS NOT NULL
                 )
                 SELECT number FROM used CROSS JOIN names ON names.id = number WHERE substr(name, 1, 1) <> '$'",
            )
            .and_then(|mut statement| statement.query_map([], |row| row.get(0))?.collect())
            .map_err(error::map)
    }

    fn resolve<'a>(&mut self, types: impl Iterator<Item = (&'a EventType, Position)>) -> Result<Types, StoreError> {
        let mut numbers = Vec::new();
        for (event_type, since) in types {
            if let Some(number) = self.cache.find(self.connection, event_type.as_str())? {
                numbers.push((number, since));
            }
        }
        Ok(Types(numbers))
    }

    /// Runs a scan, and returns its first `limit` positions.
    pub(in crate::sqlite) fn positions(&self, scan: &Scan, limit: usize) -> Result<Vec<Position>, StoreError> {
        self.connection
            .prepare_cached(&scan.sql())
            .and_then(|mut statement| {
                let rows = statement.query_map(params_from_iter(scan.values(limit)), |row| row.get::<_, i64>(0))?;
                rows.map(|row| row.map(|position| Position(position as u64))).collect()
            })
            .map_err(error::map)
    }

    /// Runs a scan of the whole log for these types only. It scans the index once for each type and merges the results.
    /// Once `limit` positions are found, later scans stop at the furthest of them.
    pub(in crate::sqlite) fn scan_types(
        &self,
        scan: &Scan,
        types: &Types,
        limit: usize,
    ) -> Result<Vec<Position>, StoreError> {
        let mut merged: Vec<Position> = Vec::new();
        for (number, since) in &types.0 {
            let furthest = merged.last().copied().filter(|_| merged.len() == limit);
            // Combine the two lower bounds, since SQLite would use only one of them to end its scan.
            let (after, before) = match scan.order {
                Order::OldestFirst => (*since, furthest),
                Order::NewestFirst => (furthest.map_or(*since, |furthest| furthest.max(*since)), None),
            };
            let mut scan = Scan { index: "INDEXED BY events_type", ..scan.clone() }
                .and("events.type = ?", *number)
                .and("events.position > ?", int(after.0));
            if let Some(before) = before {
                scan = scan.and("events.position < ?", int(before.0));
            }
            merged.extend(self.positions(&scan, limit)?);
            match scan.order {
                Order::OldestFirst => merged.sort_unstable(),
                Order::NewestFirst => merged.sort_unstable_by(|a, b| b.cmp(a)),
            }
            merged.dedup();
            merged.truncate(limit);
        }
        Ok(merged)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sqlite::{SqliteStore, reads::read::UNHANDLED};

    /// Each kind of walk, with the conditions that bound it.
    fn walks(order: Order) -> Vec<Scan> {
        let by_type = Scan { index: "INDEXED BY events_type", ..Scan::log(order) }.and("events.type = ?", 1);
        vec![
            Scan::log(order).and("events.position > ?", 5),
            by_type.clone().and("events.position > ?", 5).and(UNHANDLED, 1),
            by_type.and("events.position < ?", 5),
            Scan::key(1, order).and("events.version > ?", 5).and(TAKEN, Types(Vec::new()).json()).and(UNHANDLED, 1),
            Scan::key(1, order).and("events.version <= ?", 5),
            Scan::correlation(1, order).and("events.position > ?", 5),
            Scan::id("e", order),
        ]
    }

    #[test]
    fn every_walk_follows_an_index_in_its_order_and_sorts_nothing() {
        let store = SqliteStore::open_in_memory().unwrap();
        let db = store.db.lock();
        for order in [Order::OldestFirst, Order::NewestFirst] {
            for walk in walks(order) {
                let sql = format!("EXPLAIN QUERY PLAN {}", walk.sql());
                let mut statement = db.connection.prepare(&sql).unwrap();
                let steps =
                    statement.query_map(params_from_iter(walk.values(9)), |row| row.get::<_, String>(3)).unwrap();
                let plan: Vec<_> = steps.map(Result::unwrap).collect();
                assert!(plan.iter().all(|step| !step.contains("TEMP B-TREE")), "{sql} sorts: {plan:?}");
                assert!(plan.iter().all(|step| !step.starts_with("SCAN events")), "{sql} scans: {plan:?}");
            }
        }
    }

    #[test]
    fn no_walk_is_planned_anew_for_other_values() {
        let store = SqliteStore::open_in_memory().unwrap();
        let db = store.db.lock();
        for walk in walks(Order::OldestFirst) {
            let mut statement = db.connection.prepare(&walk.sql()).unwrap();
            for limit in 1..4 {
                let other: Vec<_> = walk
                    .values(limit)
                    .map(|value| match value {
                        Value::Integer(number) => Value::Integer(number + limit as i64),
                        value => value,
                    })
                    .collect();
                statement.query_map(params_from_iter(other), |_| Ok(())).unwrap().for_each(drop);
            }
            assert_eq!(statement.get_status(rusqlite::StatementStatus::RePrepare), 0, "{}", walk.sql());
        }
    }
}
