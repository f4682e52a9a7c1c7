//! A *scene* is a request with a fixture, and all that follow it up to the next fixture. A test without fixtures is one scene.
//!
//! * A trial stays within its scene: its rival, its look and its later requests come from there.
//! * The rows have the values of the recording, so no value flows into a later scene. A scene that *borrows* is the exception: it
//!   takes those that its rows do not have, such as a session in Redis.
//! * A run with fixtures branches from the started system, and loads the fixture of each scene that it enters.

#[cfg(test)]
#[cfg(all(target_os = "linux", not(elsewhere)))]
mod loading_tests;

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
};

use dacapo_harness::plan::{Fixture, Piece, TableRows, Trial};

use super::{
    context::Rows,
    exchange::Exchange,
    flows::plain,
    learning::Learned,
    script::{Move, Part, SETTLE_US, Script},
    settling::wait_us,
    slice::SHORT,
};

/// Numbers tables, so that each is stored once.
#[derive(Default)]
pub(super) struct TablePool<'a> {
    keys: BTreeMap<*const TableRows, u32>,
    /// The key of each is its position.
    pub(super) tables: Vec<&'a TableRows>,
}

impl<'a> TablePool<'a> {
    pub(super) fn keys_of(&mut self, rows: &'a Rows) -> Vec<u32> {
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

impl Learned {
    /// The ids of the scene that has this request.
    pub(super) fn scene(&self, id: u32) -> RangeInclusive<u32> {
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
            // A clock that is set back would make a borrowed token one of the future.
            request.fixture = Some(Fixture::new(context.time_us.filter(|_| !context.borrows), pool.keys_of(rows)));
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

/// Adds the loading of fixtures to a script, and moves its branch point before the first.
pub(super) fn staged(script: Script, trial: &Trial) -> Script {
    let firsts: BTreeSet<u32> = trial.requests.iter().filter(|it| it.fixture.is_some()).map(|it| it.id).collect();
    if firsts.is_empty() || script.0.iter().any(|step| matches!(step, Move::Greet(..))) {
        return script;
    }
    let fronts: BTreeSet<_> = trial.requests.iter().map(|request| (&request.service, request.port)).collect();
    let mut moves: Vec<Move> = fronts.into_iter().map(|(service, port)| Move::Greet(service.clone(), port)).collect();
    let is_of_trial = script.0.iter().any(|step| matches!(step, Move::BranchPoint));
    // A long run of learning would gain little, and might be repeated from cold as a sample.
    moves.extend((is_of_trial || trial.requests.len() <= SHORT).then_some(Move::BranchPoint));
    let (mut loaded, mut previous) = (None, None);
    for step in script.0 {
        let next = match step {
            Move::Send(Part::Before | Part::Unheard, id) => Some(id),
            Move::BranchPoint => trial.tried.first().copied(),
            _ => None,
        };
        if let Some(id) = next {
            if let Some(first) = firsts.range(..=id).next_back().filter(|first| Some(*first) > loaded) {
                moves.extend(previous.map(wait_us).map(Move::Rest));
                moves.push(Move::Load(*first));
                loaded = Some(first);
            }
            previous = trial.request(id);
        }
        if !matches!(step, Move::BranchPoint) {
            moves.push(step);
        }
    }
    Script(moves)
}

/// Whether some column has this value.
pub(super) fn has_value(rows: &Rows, text: &str) -> bool {
    // Some databases keep a UUID without its dashes.
    let (bare, number) = (text.replace('-', ""), text.parse::<i64>().ok());
    let mut values = rows.iter().flat_map(|table| &table.rows).flatten();
    values.any(|value| value == text || *value == bare || number.is_some() && value.as_i64() == number)
}
