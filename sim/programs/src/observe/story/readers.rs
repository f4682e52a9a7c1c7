//! Chooses the stack for what a request has read from SQLite. That is one action, however many statements it has taken.
//!
//! 1. Of the tables that were seen to be read, those count that the request changes. SQLite does not write a value that is
//!    there already, so without a change those count that any request changes. If one statement was the first to read each of them,
//!    it is the reader.
//! 2. A table in SQLite's cache is read unseen. Then the reader is the only statement that has not itself begun to write.
//! 3. Otherwise the action has no stack.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_picture::detail::Action;

use super::Stack;

#[derive(Default)]
pub(super) struct Readers {
    /// By the id of the action.
    readings: BTreeMap<u64, Statements>,
    /// The tables that each request has changed.
    changed: BTreeMap<Option<u64>, BTreeSet<String>>,
}

/// The statements of one action, which are known by their stacks.
#[derive(Default)]
pub(super) struct Statements {
    all: Vec<Stack>,
    first_readers: BTreeMap<String, Stack>,
    last_has_locked: bool,
}

impl Readers {
    pub(super) fn of(&mut self, reading: u64) -> &mut Statements {
        self.readings.entry(reading).or_default()
    }

    pub(super) fn changes(&mut self, request: Option<u64>, transaction: &Action) {
        let tables = transaction.meaning.accesses.iter().map(|access| access.object.clone());
        self.changed.entry(request).or_default().extend(tables);
    }

    pub(super) fn give_stacks(&self, actions: &mut BTreeMap<u64, Action>) {
        let of_requests = self.changed.iter().filter(|(request, _)| request.is_some());
        let of_any: BTreeSet<String> = of_requests.flat_map(|(_, tables)| tables).cloned().collect();
        for (id, statements) in &self.readings {
            if let Some(action) = actions.get_mut(id) {
                let own = self.changed.get(&action.request).filter(|tables| !tables.is_empty());
                action.meaning.stack = statements.reader(own.unwrap_or(&of_any)).unwrap_or_default();
            }
        }
    }
}

impl Statements {
    pub(super) fn reads(&mut self, stack: &Stack, tables: impl IntoIterator<Item = String>) {
        if self.all.last() != Some(stack) {
            self.all.push(Stack::clone(stack));
            self.last_has_locked = false;
        }
        for table in tables {
            self.first_readers.entry(table).or_insert_with(|| Stack::clone(stack));
        }
    }

    /// The thread takes a lock for writing.
    pub(super) fn locks(&mut self, stack: &Stack) {
        self.last_has_locked |= self.all.last() == Some(stack);
    }

    /// The thread ends a transaction that has written.
    pub(super) fn commits(&mut self) {
        if self.last_has_locked && self.all.len() > 1 {
            self.all.pop();
        }
    }

    fn reader(&self, changed: &BTreeSet<String>) -> Option<Stack> {
        let counted = self.first_readers.iter().filter(|(table, _)| changed.contains(*table));
        let mut readers: BTreeSet<&Stack> = counted.map(|(_, stack)| stack).collect();
        if readers.is_empty() {
            readers.extend(&self.all);
        }
        readers.pop_first().filter(|_| readers.is_empty()).cloned()
    }
}

#[cfg(test)]
mod tests {
    use dacapo_picture::detail::meaning::Frame;

    use super::*;

    /// Each line reads these tables, and the line after them changes `accounts`.
    fn reader(lines: &[&str]) -> Option<u32> {
        let (mut statements, at) = (Statements::default(), |line| Stack::from([Frame::new("app.py", line, "pay")]));
        for (line, tables) in (1..).zip(lines.iter().chain(&[""])) {
            statements.reads(&at(line), tables.split_whitespace().map(str::to_owned));
        }
        statements.locks(&at(lines.len() as u32 + 1));
        statements.commits();
        statements.reader(&["accounts".to_owned()].into()).map(|stack| stack[0].line)
    }

    #[test]
    fn the_reader_is_that_of_the_changed_table_or_the_only_one() {
        assert_eq!(reader(&["users", "accounts", "prices"]), Some(2));
        assert_eq!(reader(&[""]), Some(1));
        assert_eq!(reader(&["users", ""]), None);
    }
}
