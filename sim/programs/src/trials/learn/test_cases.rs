//! A *test case* is a request with a fixture, and all that follow it up to the next fixture. A test without fixtures is one case.
//!
//! * A trial stays within its test case: its rival, its follow-up reads and its later requests come from there.
//! * The rows have the values of the recording, so no value flows into a later case. The exception is a case that *borrows*: it
//!   takes the values that its rows lack, such as a session in memory.
//! * A run with fixtures branches from the started system, and loads the fixture of each case that it enters.

#[cfg(test)]
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod loading_tests;

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc};

use dacapo_harness::plans::plan::{Fixture, Piece, TableRows, Trial};

use super::TestModel;
use crate::{
    script::{SETTLE_US, request::plain},
    tables::redis::allows_borrowing,
    trials::record::{Exchange, Rows},
};

/// Numbers tables, so that each is stored once.
#[derive(Default)]
pub(crate) struct TablePool<'a> {
    keys: BTreeMap<*const TableRows, u32>,
    /// The key of each table is its index here.
    pub(crate) tables: Vec<&'a TableRows>,
}

impl<'a> TablePool<'a> {
    pub(crate) fn keys_of(&mut self, rows: impl IntoIterator<Item = &'a Arc<TableRows>>) -> Vec<u32> {
        let mut keys = Vec::new();
        for table in rows {
            keys.push(*self.keys.entry(Arc::as_ptr(table)).or_insert_with(|| {
                self.tables.push(table);
                self.tables.len() as u32 - 1
            }));
        }
        keys
    }
}

impl TestModel {
    /// The ids of the requests in the test case that contains request `id`.
    pub(crate) fn test_case(&self, id: u32) -> RangeInclusive<u32> {
        let last = self.steps.len() as u32;
        if self.whole.tables.is_empty() {
            return 1..=last;
        }
        let begins_case = |id: &u32| self.request(*id).fixture.is_some();
        let start = (1..=id).rfind(begins_case).unwrap_or(1);
        start..=(id + 1..=last).find(begins_case).map_or(last, |next| next - 1)
    }
}

/// Gives the requests of a recording their fixtures, and cuts the flows between test cases.
pub(super) fn attach(whole: &mut Trial, exchanges: &[Exchange]) {
    let (mut pool, mut test_case) = (TablePool::default(), None);
    for (request, Exchange { context, .. }) in whole.requests.iter_mut().zip(exchanges) {
        if let Some(rows) = &context.fixture {
            let tables = pool.keys_of(rows.iter().filter(|table| !context.borrows || allows_borrowing(table)));
            // If the clock were set back, a borrowed token would seem to come from the future.
            request.fixture = Some(Fixture::new(context.time_us.filter(|_| !context.borrows), tables));
            request.pause_us = SETTLE_US;
            test_case = Some((request.id, rows, context.borrows));
        }
        let Some((first, rows, borrows)) = test_case else { continue };
        for piece in request.pieces_mut() {
            let Piece::Flow { from, or, .. } = piece else { continue };
            // A flow keeps its sources within the case. Without any, it becomes its recorded value (`or`), unless that is borrowed.
            if from.iter().any(|id| *id >= first) {
                from.retain(|id| *id >= first);
            } else if !borrows || has_value(rows, or) {
                *piece = Piece::Text(plain(std::slice::from_ref(piece)));
            }
        }
    }
    whole.tables = (0..).zip(pool.tables.into_iter().map(|table| table.clone().into())).collect();
}

/// Whether some column has this value.
pub(crate) fn has_value(rows: &Rows, text: &str) -> bool {
    // Some databases keep a UUID without its dashes.
    let (bare, number) = (text.replace('-', ""), text.parse::<i64>().ok());
    let mut values = rows.iter().flat_map(|table| &table.rows).flatten();
    values.any(|value| value == text || *value == bare || (number.is_some() && value.as_i64() == number))
}
