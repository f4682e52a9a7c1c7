//! Compares the rows of tables as multisets.
//!
//! Times are masked, but null stays null. The key of a new row is an identifier if the database issues it, or if its name looks like
//! an id. The key of a row that all runs begin with is state. A store that either run could not read is not compared.
//!
//! In each array of two, side 0 is the trial and side 1 the baseline. A table lists an updated row as both removed and added.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plans::plan::{FieldClass, FieldPath, FieldScope, PathStep, Trial};
use serde_json::Value;

use super::{
    Rules,
    diff::{self, ListDiff, digests, occurrences, surplus},
    difference::{Change, Difference, Origin},
    identifiers::take_whole,
    mapping::{Evidence, Kind},
    references::Comparison,
    sentence::in_brief,
};
use crate::script::{
    Column, Part, Reading, Role, ScriptRun, Table,
    request::is_id_name,
    tree::{Detail, Leaf, Node, Syntax},
};

/// If a table has more changed rows than this, the rows that both runs share are dropped before trees are built.
const ROWS_MAX: usize = 1_000;

/// At most this many foreign keys are followed, to reach the column that issues their values.
const REFERENCES_MAX: usize = 8;

type Row = Vec<Value>;

/// One table at the same *reading* (a dump of the changed rows) of two runs.
pub(super) struct TablePair<'a> {
    pub(super) part: Part,
    /// The table of either run, for its name and columns.
    table: &'a Table,
    /// Each run's versions of the rows that either run has changed.
    rows: [Vec<&'a Row>; 2],
    /// The keys of the changed rows that existed when the runs began.
    old_keys: BTreeSet<String>,
}

/// The tables that either run has changed, reading by reading.
pub(super) fn pairs([run, baseline]: [&ScriptRun; 2]) -> Vec<TablePair<'_>> {
    let mut others: Vec<&Reading> = baseline.readings.iter().collect();
    let mut all = Vec::new();
    for own in &run.readings {
        let Some(at) = others.iter().position(|other| other.part == own.part) else { continue };
        let readings = [own, others.remove(at)];
        let mut tables: BTreeMap<_, [Option<&Table>; 2]> = BTreeMap::new();
        for (side, reading) in readings.iter().enumerate() {
            for table in reading.tables.iter().filter(|table| !readings.iter().any(|it| it.is_unread(table))) {
                tables.entry((&table.store, &table.name, table.columns.len())).or_default()[side] = Some(table);
            }
        }
        all.extend(tables.into_values().filter_map(|tables| TablePair::of(own.part, tables)));
    }
    all
}

/// Each row that a run has updated, before and after.
pub(super) fn updates(run: &ScriptRun) -> Vec<(FieldScope, [Node; 2])> {
    let (mut latest, mut all) = (BTreeMap::new(), Vec::new());
    for table in run.readings.iter().flat_map(|reading| &reading.tables) {
        let has_key = table.columns.iter().any(|column| column.is_key);
        // Without a key, the versions of a row can be matched only if a single row has changed.
        if !has_key && table.added.len().max(table.removed.len()) > 1 {
            continue;
        }
        for row in table.removed.iter().take(ROWS_MAX).chain(table.added.iter().take(ROWS_MAX)) {
            let key = has_key.then(|| text_of(&key_of(table, row)));
            if let Some(earlier) = latest.insert((&table.store, &table.name, key), row).filter(|it| *it != row) {
                let versions = [earlier, row].map(|row| Node::List(vec![record(table, row)]));
                all.push((FieldScope::Table(table.name.clone()), versions));
            }
        }
    }
    all
}

/// Whether a column counts as an identifier only because of its name. An ORM may draw its values from a sequence itself.
pub(super) fn is_hinted_key(table: &Table, column: &Column) -> bool {
    let is_sole_key = column.is_key && table.columns.iter().filter(|column| column.is_key).count() == 1;
    column.role == Role::Plain && is_sole_key && is_id_name(&column.name)
}

pub(super) fn path_of(column: &str) -> FieldPath {
    vec![PathStep::Item, PathStep::Field(column.to_owned())]
}

impl<'a> TablePair<'a> {
    fn of(part: Part, tables: [Option<&'a Table>; 2]) -> Option<Self> {
        let table = tables[0].or(tables[1])?;
        let removed = tables.map(|table| table.into_iter().flat_map(|table| &table.removed).collect::<Vec<_>>());
        let old_keys = removed.iter().flatten().map(|row| text_of(&key_of(table, row))).collect();
        // What only one run has removed, the other still has.
        let mut rows = without_shared(&removed);
        rows.reverse();
        for (rows, table) in rows.iter_mut().zip(tables) {
            rows.extend(table.into_iter().flat_map(|table| &table.added));
        }
        if rows[0].len() > ROWS_MAX {
            rows = without_shared(&rows);
        }
        Some(Self { part, table, rows, old_keys })
    }

    pub(super) fn scope(&self) -> FieldScope {
        FieldScope::Table(self.table.name.clone())
    }

    /// The rows of each run as a list, without the columns that are ignored or unstable.
    pub(super) fn parse(&self, rules: &Rules) -> [Node; 2] {
        self.rows.each_ref().map(|rows| {
            let mut tree = Node::List(rows.iter().map(|row| self.record_with_identifiers(row)).collect());
            rules.prune(&self.scope(), &mut tree);
            tree
        })
    }

    pub(super) fn classified(&self, rules: &Rules) -> [Node; 2] {
        self.parse(rules).map(|mut tree| {
            rules.mask_noise(&self.scope(), &mut tree);
            rules.mark_references(&mut tree);
            tree
        })
    }

    fn record_with_identifiers(&self, row: &Row) -> Node {
        let mut record = record(self.table, row);
        let is_new = !self.old_keys.contains(&text_of(&key_of(self.table, row)));
        for (column, (_, node)) in self.table.columns.iter().zip(record.children_mut()) {
            let Node::Leaf(leaf) = node else { continue };
            if is_new && issues_ids(self.table, column) {
                take_whole(leaf);
            }
            leaf.is_identifier |= matches!(column.role, Role::Reference { .. });
        }
        record
    }

    /// The kind of object to which each column refers, according to the database's catalogue.
    fn declared(&self, all: &[Self]) -> BTreeMap<FieldPath, Kind> {
        let kinds = self.table.columns.iter().filter_map(|it| Some((path_of(&it.name), self.kind_of(it, all)?)));
        kinds.collect()
    }

    /// Follows the foreign keys from a column to the one that issues its values. `None` if that one issues no identifiers.
    fn kind_of(&self, column: &'a Column, all: &[Self]) -> Option<Kind> {
        let kind = |table: &str, column: &str| Kind {
            evidence: Evidence::Catalogue,
            scope: FieldScope::Table(table.to_owned()),
            path: path_of(column),
            after: String::new(),
        };
        let (mut table, mut column) = (self.table, column);
        for _ in 0..REFERENCES_MAX {
            let Role::Reference { table: target, column: name } = &column.role else { break };
            let changed = all.iter().map(|pair| pair.table).filter(|other| other.name == *target);
            // A table that no run has changed has renumbered nothing.
            let Some(next) = changed.max_by_key(|other| other.store == table.store) else {
                return Some(kind(target, name));
            };
            (table, column) = (next, next.columns.iter().find(|other| other.name.eq_ignore_ascii_case(name))?);
        }
        issues_ids(table, column).then(|| kind(&table.name, &column.name))
    }

    /// `rows` are the indices of the row in the trial, and of its counterpart in the baseline.
    fn difference(&self, rows: [Option<usize>; 2], path: FieldPath, change: Change) -> Difference {
        let keys = [0, 1].map(|side| rows[side].map(|at| key_of(self.table, self.rows[side][at])));
        let origin = Origin::Table { name: self.table.name.clone(), store: self.table.store.clone(), keys };
        Difference { part: self.part, origin, path, change }
    }

    /// Reports an extra row as a duplicate, by a column whose value only one baseline row has. Texts are preferred to references.
    fn duplicate(&self, extra: usize, rows: [&[Node]; 2]) -> Option<Difference> {
        let mut columns = Vec::new();
        for (step, node) in rows[0][extra].fields() {
            let Node::Leaf(leaf) = node else { continue };
            let is_text_or_reference = leaf.syntax == Syntax::Quoted || leaf.is_identifier;
            // A key that was issued for this row is no value that it could share.
            let has_value = !leaf.is_noise && leaf.issued.is_empty() && !leaf.text.is_empty();
            if is_text_or_reference && has_value {
                columns.push((leaf.is_identifier, step, node.digest(Detail::All)));
            }
        }
        columns.sort_by_key(|(is_reference, ..)| *is_reference);
        columns.into_iter().find_map(|(_, step, digest)| {
            let has_value = |row: &Node| row.field(step).is_some_and(|node| node.digest(Detail::All) == digest);
            let counts = rows.map(|rows| rows.iter().filter(|row| has_value(row)).count());
            let twin = rows[1].iter().position(has_value).filter(|_| counts[0] > 1 && counts[1] == 1)?;
            Some(self.difference([Some(extra), Some(twin)], vec![step.clone()], Change::Duplicates { counts }))
        })
    }
}

impl Comparison<'_> {
    pub(super) fn diff_tables(&self, pair: &TablePair<'_>, all: &[TablePair<'_>]) -> Vec<Difference> {
        let scope = pair.scope();
        if pair.rows[0] == pair.rows[1] || self.rules.ignores(&scope, &[]) || self.rules.is_unstable(&scope, &[]) {
            return Vec::new();
        }
        let mut trees = pair.classified(self.rules);
        self.relabel(&scope, &pair.declared(all), &mut trees);
        let rows = trees.each_ref().map(Node::items);
        let (ListDiff { changed, extra, missing }, digests) = (ListDiff::of(rows), rows.map(digests));
        let (mut found, mut listed) = (Vec::new(), BTreeSet::new());
        for (side, left) in [extra, missing].into_iter().enumerate() {
            for at in left.into_iter().filter(|at| listed.insert(digests[side][*at])) {
                let digest = digests[side][at];
                // Many events share a key by design.
                let may_be_duplicate = side == 0 && Trial::event_type_in(&pair.table.name).is_none();
                let duplicate = if may_be_duplicate { pair.duplicate(at, rows) } else { None };
                found.push(duplicate.unwrap_or_else(|| {
                    let twins = digests.each_ref().map(|all| all.iter().rposition(|other| *other == digest));
                    let change =
                        Change::Copies { like: in_brief(&rows[side][at]), counts: occurrences(digest, &digests) };
                    pair.difference(twins, Vec::new(), change)
                }));
            }
        }
        for [own, other] in changed {
            for (path, change) in diff::between([&rows[0][own], &rows[1][other]]) {
                found.push(pair.difference([Some(own), Some(other)], path, change));
            }
        }
        found
    }
}

impl Rules {
    /// Leaves a table out of all further comparisons.
    pub(in crate::trials) fn leave_out_table(&mut self, name: &str) {
        self.add(&FieldScope::Table(name.to_owned()), &[], FieldClass::Unstable);
    }

    /// Whether the rows that differ at the follow-up reads were later not repaired, but deleted with their object, as in the baseline.
    #[expect(clippy::unused_self, reason = "the judge asks its rules all that concerns a difference")]
    pub(in crate::trials) fn is_deleted_later(
        &self,
        run: &ScriptRun,
        baseline: &ScriptRun,
        difference: &Difference,
    ) -> bool {
        let Origin::Table { name, store, keys } = &difference.origin else { return false };
        let history = |run, name| History::of(run, difference.part, store, name);
        let own = history(run, name);
        match keys {
            // The baseline has the row too, and must have deleted it.
            [_, Some(twin)] => history(baseline, name).is_gone(twin),
            [None, None] => false,
            // The baseline never had such a row. If it deletes nothing there or in a parent table, the trial has cleaned the row up.
            [Some(key), None] => {
                let mut related = vec![name.as_str()];
                for column in own.at_look.iter().flat_map(|table| &table.columns) {
                    if let Role::Reference { table, .. } = &column.role {
                        related.push(table);
                    }
                }
                own.is_gone(key) && related.into_iter().any(|name| history(baseline, name).has_shrunk())
            }
        }
    }
}

/// A table of one run at the follow-up reads (`at_look`), and at the last reading.
struct History<'a> {
    at_look: Option<&'a Table>,
    at_last: Option<&'a Table>,
}

impl<'a> History<'a> {
    fn of(run: &'a ScriptRun, look: Part, store: &str, name: &str) -> Self {
        let [at_look, at_last] = [run.readings.iter().find(|reading| reading.part == look), run.readings.last()]
            .map(|reading| reading?.tables.iter().find(|table| table.store == store && table.name == name));
        Self { at_look, at_last }
    }

    fn is_gone(&self, key: &Row) -> bool {
        // Without a primary key, only the number of rows distinguishes an update from a deletion.
        let has_key = self.at_look.or(self.at_last).is_some_and(|table| table.columns.iter().any(|it| it.is_key));
        self.has_fewer(&|table, row| key_of(table, row) == *key) && (has_key || self.has_shrunk())
    }

    fn has_shrunk(&self) -> bool {
        self.has_fewer(&|_, _| true)
    }

    /// Whether the last reading has fewer such rows than that at the follow-up reads. Both list the changes since the start.
    fn has_fewer(&self, is_counted: &dyn Fn(&Table, &Row) -> bool) -> bool {
        let growth = |table: &Table| {
            let count = |rows: &[Row]| rows.iter().filter(|row| is_counted(table, row)).count() as i64;
            count(&table.added) - count(&table.removed)
        };
        self.at_last.map_or(0, growth) < self.at_look.map_or(0, growth)
    }
}

fn issues_ids(table: &Table, column: &Column) -> bool {
    column.role == Role::Issued || is_hinted_key(table, column)
}

fn record(table: &Table, row: &Row) -> Node {
    let mut fields = Vec::new();
    for (column, value) in table.columns.iter().zip(row) {
        let is_time = column.role == Role::Time && !value.is_null();
        let node = if is_time {
            Node::Leaf(Leaf { text: value.to_string(), is_noise: true, ..Leaf::default() })
        } else {
            Node::of_json(value)
        };
        fields.push((PathStep::Field(column.name.clone()), node));
    }
    Node::Record(fields)
}

/// The values of a row's primary key, or all its values if the table has none.
fn key_of(table: &Table, row: &Row) -> Row {
    let key: Row = table.columns.iter().zip(row).filter(|(column, _)| column.is_key).map(|it| it.1.clone()).collect();
    if key.is_empty() { row.clone() } else { key }
}

fn text_of(row: &Row) -> String {
    serde_json::to_string(row).expect("values are JSON")
}

fn without_shared<'a>(rows: &[Vec<&'a Row>; 2]) -> [Vec<&'a Row>; 2] {
    if rows[0] == rows[1] {
        return Default::default();
    }
    let [own, baseline] = rows.each_ref().map(|rows| rows.iter().map(|row| text_of(row)).collect::<Vec<_>>());
    let left = surplus([&own, &baseline]);
    [0, 1].map(|side| left[side].iter().map(|at| rows[side][*at]).collect())
}
