//! Chooses the stack for what a request has read from SQLite. All of that is one action, however many statements it took.
//!
//! 1. The tables that matter are those that other requests change after the read, or else those that its own request changes.
//!    If one statement was the first to read each of those whose read was observed, that statement's stack is chosen.
//! 2. A read from SQLite's cache is invisible. Then the only statement that has not itself begun to write is chosen.
//! 3. Otherwise the action has no stack.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_picture::detail::{Action, meaning::Operation};

use super::Stack;

#[derive(Default)]
pub(super) struct Readers {
    /// By the id of the action.
    readings: BTreeMap<u64, Statements>,
}

/// The statements of one action, identified by their stacks.
#[derive(Default)]
pub(super) struct Statements {
    all: Vec<Stack>,
    first_readers: BTreeMap<String, Stack>,
    last_has_locked: bool,
}

impl Readers {
    pub(super) fn statements(&mut self, reading: u64) -> &mut Statements {
        self.readings.entry(reading).or_default()
    }

    pub(super) fn assign_stacks(&self, actions: &mut BTreeMap<u64, Action>) {
        // The requests that change each table after the current action.
        let mut writers = BTreeMap::<String, BTreeSet<Option<u64>>>::new();
        for Action { id, request, meaning, .. } in actions.values_mut().rev() {
            if let Some(statements) = self.readings.get(id) {
                let of_others = writers.iter().filter(|(_, requests)| requests.iter().any(|other| other != request));
                let mut changed: BTreeSet<&str> = of_others.map(|(table, _)| table.as_str()).collect();
                if changed.is_empty() {
                    changed.extend(writers.keys().map(String::as_str));
                }
                meaning.stack = statements.reader(&changed).unwrap_or_default();
            } else if meaning.operation == Operation::Commit {
                for access in &meaning.accesses {
                    writers.entry(access.object.clone()).or_default().insert(*request);
                }
            }
        }
    }
}

impl Statements {
    pub(super) fn on_read(&mut self, stack: &Stack, tables: impl IntoIterator<Item = String>) {
        if self.all.last() != Some(stack) {
            self.all.push(Stack::clone(stack));
            self.last_has_locked = false;
        }
        for table in tables {
            self.first_readers.entry(table).or_insert_with(|| Stack::clone(stack));
        }
    }

    /// Called when the thread takes a write lock.
    pub(super) fn on_lock(&mut self, stack: &Stack) {
        self.last_has_locked |= self.all.last() == Some(stack);
    }

    /// Called when the thread ends a transaction that has written.
    pub(super) fn on_commit(&mut self) {
        if self.last_has_locked && self.all.len() > 1 {
            self.all.pop();
        }
    }

    fn reader(&self, changed: &BTreeSet<&str>) -> Option<Stack> {
        let counted = self.first_readers.iter().filter(|(table, _)| changed.contains(table.as_str()));
        let mut readers: BTreeSet<&Stack> = counted.map(|(_, stack)| stack).collect();
        if readers.is_empty() {
            readers.extend(&self.all);
        }
        readers.pop_first().filter(|_| readers.is_empty()).cloned()
    }
}

#[cfg(test)]
mod tests {
    use dacapo_picture::detail::meaning::{Access, Frame, Store};

    use super::*;

    /// Each line reads these tables, and the line after them changes `accounts`.
    fn reader(lines: &[&str]) -> Option<u32> {
        let (mut statements, at) = (Statements::default(), |line| Stack::from([Frame::new("app.py", line, "pay")]));
        for (line, tables) in (1..).zip(lines.iter().chain(&[""])) {
            statements.on_read(&at(line), tables.split_whitespace().map(str::to_owned));
        }
        statements.on_lock(&at(lines.len() as u32 + 1));
        statements.on_commit();
        statements.reader(&["accounts"].into()).map(|stack| stack[0].line)
    }

    #[test]
    fn the_reader_is_that_of_the_changed_table_or_the_only_one() {
        assert_eq!(reader(&["users", "accounts", "prices"]), Some(2));
        assert_eq!(reader(&[""]), Some(1));
        assert_eq!(reader(&["users", ""]), None);
    }

    #[test]
    fn the_table_that_a_rival_changes_matters_more_than_the_own() {
        let (mut readers, mut actions) = (Readers::default(), BTreeMap::new());
        for (line, table) in [(1, "prices"), (2, "orders")] {
            readers.statements(1).on_read(&Stack::from([Frame::new("app.py", line, "pay")]), [table.to_owned()]);
        }
        for (id, request, table) in [(1, 7, ""), (2, 8, "prices"), (3, 7, "orders")] {
            let action: &mut Action = actions.entry(id).or_default();
            (action.id, action.request, action.meaning.operation) = (id, Some(request), Operation::Commit);
            action.meaning.accesses.push(Access::new(Store::Table, table, Operation::Change));
        }
        readers.assign_stacks(&mut actions);
        assert_eq!(actions[&1].meaning.stack[0].line, 1);
    }
}
