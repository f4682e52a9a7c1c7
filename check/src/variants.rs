//! Counts the cases of a workflow by their paths and states.

use std::{cmp::Reverse, collections::BTreeMap};

use dacapo_core::{Position, WallTime, digest::digest_of};
use dacapo_service::invariants::Path;

use crate::{Error, Snapshot, State, cache};

/// Selects cases by their first events. Positions and `until` are exclusive.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, Default)]
pub struct Selection {
    pub from: Option<WallTime>,
    pub until: Option<WallTime>,
    pub after: Position,
    pub before: Option<Position>,
}

/// The cases that have the same path and the same state.
#[doc(hidden)]
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Variant {
    pub declaration: usize,
    pub state: State,
    /// The digest of its path.
    pub digest: u64,
    pub count: u64,
    /// The median and the longest time from a case's first step to its last.
    pub median_us: u64,
    pub longest_us: u64,
}

#[doc(hidden)]
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Example {
    pub id: String,
    pub first: Position,
    pub since: WallTime,
    pub duration_us: u64,
}

impl Selection {
    /// The clauses of a query that takes [`Snapshot::bounds`].
    fn clauses(self) -> String {
        let limits = [
            ("began >=", self.from.map(|time| time.0)),
            ("began <", self.until.map(|time| time.0)),
            ("first >", Some(self.after.0).filter(|after| *after > 0)),
            ("first <", self.before.map(|position| position.0)),
        ];
        let mut sql = "FROM cases WHERE declaration = ? AND state = ? AND since >= ? AND since < ?".to_owned();
        sql.extend(limits.into_iter().filter_map(|(test, limit)| Some(format!(" AND {test} {}", limit?))));
        sql
    }
}

impl Snapshot<'_> {
    /// The variants that have these states, by workflow. Violated and stuck ones come first, and then the commonest.
    pub fn variants(&self, selection: Selection, states: &[State]) -> Result<Vec<Variant>, Error> {
        let mut cases = self.cache.prepare(&format!("SELECT path, duration {}", selection.clauses()))?;
        let mut variants = Vec::new();
        for declaration in 0..self.rules.list().len() {
            for &state in states {
                let mut by_path: BTreeMap<i64, Vec<u64>> = BTreeMap::new();
                let mut rows = cases.query(self.bounds(declaration, state))?;
                while let Some(row) = rows.next()? {
                    by_path.entry(row.get(0)?).or_default().push(row.get::<_, i64>(1)? as u64);
                }
                for (digest, mut durations) in by_path {
                    durations.sort_unstable();
                    let last = durations.len() - 1;
                    let median_us = u64::midpoint(durations[last / 2], durations[last.div_ceil(2)]);
                    let (digest, count) = (digest as u64, durations.len() as u64);
                    variants.push(Variant {
                        declaration,
                        state,
                        digest,
                        count,
                        median_us,
                        longest_us: durations[last],
                    });
                }
            }
        }
        // Only `Violated` and `Stuck` sort before `Open`, so all other states rank the same.
        variants.sort_by_key(|it| (it.declaration, it.state.min(State::Open), Reverse(it.count)));
        Ok(variants)
    }

    pub fn path(&self, variant: &Variant) -> Result<Path, Error> {
        let path = cache::query_json(&self.cache, "SELECT json FROM paths WHERE digest = ?", [variant.digest as i64])?;
        path.ok_or_else(|| Error::Cache("a case has no path".to_owned()))
    }

    /// The id of a variant in URLs.
    pub fn variant_id(&self, declaration: usize, state: State, path_digest: u64) -> String {
        format!("{:016x}", digest_of(path_digest, &(&self.rules.list()[declaration].name, state)))
    }

    /// Some cases of a variant: the oldest first if they are violated or stuck, and else the newest.
    pub fn examples(
        &self,
        variant: &Variant,
        selection: Selection,
        skipped: u64,
        limit: usize,
    ) -> Result<Vec<Example>, Error> {
        let order = if variant.state.is_problem() { "since, first" } else { "first DESC" };
        let (clauses, path) = (selection.clauses(), variant.digest as i64);
        let mut cases = self.cache.prepare(&format!(
            "SELECT id, first, since, duration {clauses} AND path = {path} ORDER BY {order} LIMIT {limit} OFFSET {skipped}"
        ))?;
        let examples = cases.query_map(self.bounds(variant.declaration, variant.state), |row| {
            let number = |column: usize| row.get(column).map(|number: i64| number as u64);
            Ok(Example {
                id: row.get(0)?,
                first: Position(number(1)?),
                since: WallTime(number(2)?),
                duration_us: number(3)?,
            })
        })?;
        Ok(examples.collect::<Result<_, _>>()?)
    }
}
