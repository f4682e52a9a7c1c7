//! Runs a baseline that reads rows and the database's statistics counters before and after each request that is not understood.
//!
//! Counters are updated late, so the run waits for them. A request that then ends differently, as when its token has expired,
//! stays unknown. The last interval has no request, and shows what pollers use.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_harness::plans::plan::Trial;

use super::{
    Reach, Stores, table_names,
    tally::{Interval, Tally},
};
use crate::{
    script::{
        AccessKind, AccessSet, Move, Part, Resource, Script, ScriptRun,
        databases::{Catalogue, Counters, Question, Report},
        wait_us, with_loads,
    },
    trials::learn::{
        TestModel,
        replay::{Replay, in_order},
        settling::PROMPT_US,
    },
};

/// At most this many requests are measured. Each adds up to 22 s to a run, which ends after two hours.
const MEASURED_MAX: usize = 150;

/// The length of the last interval. It catches a poller that runs once a minute.
const IDLE_US: u64 = 60_000_000;

/// Builds the script. At each *mark* it reads the rows, and the counters before and after that, since reading rows changes them.
struct Marks<'a> {
    catalogue: &'a Catalogue,
    moves: Vec<Move>,
    count: usize,
    /// The mark before each request that is measured.
    before: BTreeMap<u32, usize>,
}

impl TestModel {
    /// Completes the access sets of the replay, and of all later runs. That takes one run if a statement is not understood.
    pub(in crate::trials::learn) fn probe_stores(&mut self, replay: &mut Replay<'_>) {
        let mut stores = Stores::of(&replay.run);
        let unclear = self.unclear_requests(&stores, &replay.run);
        if !unclear.is_empty()
            && let Err(why) = self.measure(&unclear, &mut stores, replay)
        {
            self.remark("note", format!("what is not understood may use any table, since {why}"));
        }
        let is_encrypted = self.read_elsewhere.iter().any(|resource| matches!(resource, Resource::Opaque(_)));
        if is_encrypted || table_names(&self.read_elsewhere).any(|name| stores.catalogue.indirect.contains(name)) {
            self.possibly_read_elsewhere.clone_from(&stores.tables);
        }
        stores.complete(&mut replay.run, &self.whole);
        self.take_settled_access_sets(&replay.run);
        replay.runs.set_stores(Some(stores));
    }

    /// The requests to measure. Each route and status has its turn before any comes again.
    fn unclear_requests(&self, stores: &Stores, replay: &ScriptRun) -> BTreeSet<u32> {
        let unclear = replay.accesses.iter().filter(|it| it.unseen.is_sql && stores.reach(it) != Reach::Nothing);
        let unclear: BTreeSet<u32> = unclear.map(|access| access.request.1).collect();
        let (mut turns, mut ranked) = (BTreeMap::new(), BTreeSet::new());
        for id in self.ids().filter(|id| stores.is_unobserved || unclear.contains(id)) {
            let turn: &mut usize = turns.entry((&self.step(id).route, self.step(id).status)).or_default();
            *turn += 1;
            ranked.insert((*turn, self.request(id).is_read, id));
        }
        ranked.into_iter().take(MEASURED_MAX).map(|(.., id)| id).collect()
    }

    /// Measures the requests `ids`. The error says why something stays unknown.
    fn measure(&self, ids: &BTreeSet<u32>, stores: &mut Stores, replay: &Replay<'_>) -> Result<(), String> {
        let catalogue = &stores.catalogue;
        if catalogue.has_gaps || catalogue.tables.is_empty() {
            return Err("the catalogue of a database cannot be read".to_owned());
        }
        let marks = Marks::around(ids, &self.whole, catalogue);
        let run = replay.play(&self.whole, Script(marks.moves).traced());
        let run = run.map_err(|why| format!("the run that reads the counters has failed: {why}"))?;
        let ended = "the run that reads the counters has ended early";
        // The last interval, which has no request, begins at the last mark but one.
        let idle = Tally::of(&interval(&run, marks.count - 2).ok_or(ended)?, catalogue, false);
        let polled = &idle.reads | &idle.writes;
        for (id, mark) in marks.before {
            let (request, step) = (self.request(id), self.step(id));
            if !run.answer_to(id).is_some_and(|answer| answer.status == step.status && step.is_like(answer)) {
                continue;
            }
            let mut tally = Tally::of(&interval(&run, mark).ok_or(ended)?, catalogue, step.changes);
            // A table counts as state only if it is read before the response, and counters do not say when a read happened.
            let has_late_work = has_late_work(&run, id);
            tally.doubt_reads(if has_late_work { &stores.tables } else { &polled });
            if !step.changes {
                tally.writes.retain(|table| !has_late_work && !idle.writes.contains(table));
            }
            stores.by_route.entry((request.route.clone(), step.status)).or_default().add(&tally);
            stores.by_request.insert((id, step.status), tally);
        }
        (0..run.reports.len()).find_map(|nth| counters(&run, nth)?.failure.clone()).map_or(Ok(()), Err)
    }
}

impl<'a> Marks<'a> {
    fn around(ids: &BTreeSet<u32>, whole: &Trial, catalogue: &'a Catalogue) -> Self {
        let mut marks = Self { catalogue, moves: Vec::new(), count: 0, before: BTreeMap::new() };
        let mut work_us = 0;
        // Fixtures are loaded outside of the intervals.
        for step in with_loads(in_order(whole.requests.iter().map(|request| request.id)), whole).0 {
            let request = if let Move::Send(_, id) = step { whole.request(id) } else { None };
            let measured = request.filter(|request| ids.contains(&request.id));
            if let Some(request) = measured {
                marks.mark(work_us);
                marks.before.insert(request.id, marks.count - 1);
            }
            marks.moves.push(step);
            work_us = request.map_or(0, wait_us);
            if measured.is_some() {
                marks.mark(work_us);
            }
        }
        marks.mark(work_us);
        marks.moves.push(Move::Rest(IDLE_US));
        marks.mark(0);
        marks
    }

    /// Adds a mark after this much background work, unless the script ends with one.
    fn mark(&mut self, work_us: u64) {
        if !matches!(self.moves.last(), Some(Move::Ask(_))) {
            let rest = Move::Rest(work_us + PROMPT_US + self.catalogue.lag_us);
            let count = Move::Ask(Question::Counters(self.catalogue.databases.clone()));
            self.moves.extend([rest, count.clone(), Move::ReadTables(Part::Before), count]);
            self.count += 1;
        }
    }
}

/// The interval from one mark to the next. Each mark has two reports: the counters before its reading of rows, and after it.
fn interval(run: &ScriptRun, mark: usize) -> Option<Interval<'_>> {
    Some(Interval {
        rows: [run.readings.get(mark)?, run.readings.get(mark + 1)?],
        counters: [counters(run, 2 * mark + 1)?, counters(run, 2 * mark + 2)?],
    })
}

fn counters(run: &ScriptRun, nth: usize) -> Option<&Counters> {
    if let Report::Counters(counters) = run.reports.get(nth)? { Some(counters) } else { None }
}

/// Whether a job has used a database between this request and the next.
fn has_late_work(run: &ScriptRun, id: u32) -> bool {
    let accesses = AccessSet::of(run, Part::Before, id).accesses;
    accesses.iter().any(|it| it.unseen.is_sql && it.kind != AccessKind::Control && it.late_us > Some(PROMPT_US))
}
