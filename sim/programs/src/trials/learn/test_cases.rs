//! A *scene* is a request with a fixture, and all that follow it up to the next fixture. A test without fixtures is one scene.
//!
//! * A trial stays within its scene: its rival, its look and its later requests come from there.
//! * The rows have the values of the recording, so no value flows into a later scene. A scene that *borrows* is the exception: it
//!   takes those that its rows do not have, such as a session in memory.
//! * A run with fixtures branches from the started system, and loads the fixture of each scene that it enters.

#[cfg(test)]
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod loading_tests;

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc};

use dacapo_harness::plan::{Fixture, Piece, TableRows, Trial};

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
    /// The key of each is its position.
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
    /// The ids of the scene that has this request.
    pub(crate) fn scene(&self, id: u32) -> RangeInclusive<u32> {
        let (last, begins) = (self.steps.len() as u32, |id: &u32| self.request(*id).fixture.is_some());
        if self.whole.tables.is_empty() {
            return 1..=last;
        }
        (1..=id).rfind(begins).unwrap_or(1)..=(id + 1..=last).find(begins).map_or(last, |next| next - 1)
    }
}

/// Gives the requests of a recording their fixtures, and ends the flows between scenes.
pub(super) fn attach(whole: &mut Trial, exchanges: &[Exchange]) {
    let (mut pool, mut scene) = (TablePool::default(), None);
    for (request, Exchange { context, .. }) in whole.requests.iter_mut().zip(exchanges) {
        if let Some(rows) = &context.fixture {
            let tables = pool.keys_of(rows.iter().filter(|table| !context.borrows || allows_borrowing(table)));
            // A clock that is set back would make a borrowed token one of the future.
            request.fixture = Some(Fixture::new(context.time_us.filter(|_| !context.borrows), tables));
            request.pause_us = SETTLE_US;
            scene = Some((request.id, rows, context.borrows));
        }
        let Some((first, rows, borrows)) = scene else { continue };
        for piece in request.pieces_mut() {
            let Piece::Flow { from, or, .. } = piece else { continue };
            if from.iter().any(|id| *id >= first) {
                from.retain(|id| *id >= first);
            } else if !borrows || has_value(rows, or) {
                *piece = Piece::Text(plain(std::slice::from_ref(piece)));
            }
        }
    }
    whole.tables = (0..).zip(pool.tables.into_iter().cloned()).collect();
}

/// Whether some column has this value.
pub(crate) fn has_value(rows: &Rows, text: &str) -> bool {
    // Some databases keep a UUID without its dashes.
    let (bare, number) = (text.replace('-', ""), text.parse::<i64>().ok());
    let mut values = rows.iter().flat_map(|table| &table.rows).flatten();
    values.any(|value| value == text || *value == bare || number.is_some() && value.as_i64() == number)
}
