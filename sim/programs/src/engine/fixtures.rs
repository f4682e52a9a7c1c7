//! Completes the table readings of a run with the [fixtures](crate::tables::fixtures), which are read once for all runs.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use dacapo_harness::{Plan, RunOptions};
use dacapo_properties::Scenario;

use super::{Engine, Run};
use crate::{
    prepared::Variant,
    run_request::{RunRequest, Task},
    tables::fixtures::{FixtureQuery, Fixtures},
};

/// The cache is cleared when it holds more rows than this.
const CACHED_ROWS_MAX: usize = 200_000;

/// The fixtures that have been read, by preparation and query.
pub(super) type FixtureCache = Mutex<BTreeMap<(Variant, FixtureQuery), Fixtures>>;

impl<S: Scenario> Engine<S> {
    pub(super) fn finish_readings(&self, plan: &Plan, run: &mut Run) {
        for raw in std::mem::take(&mut run.raw_readings) {
            run.evidence.readings.push(raw.finish(&|query| self.fixtures(plan, &query)));
        }
    }

    fn fixtures(&self, plan: &Plan, query: &FixtureQuery) -> Fixtures {
        let mut cache = self.fixtures.lock().unwrap_or_else(PoisonError::into_inner);
        if cache.values().flatten().map(|dump| dump.row_count()).sum::<usize>() > CACHED_ROWS_MAX {
            cache.clear();
        }
        let read = || {
            let faultless = self.build_request(Plan { faults: Vec::new(), ..plan.clone() }, &RunOptions::default());
            self.read_fixtures(faultless, query).map_err(|why| format!("when it starts alone, {why}"))
        };
        cache.entry((Variant::of(plan), query.clone())).or_insert_with(read).clone()
    }

    /// Reads the fixtures from the disks that a run without faults begins with.
    pub(super) fn read_fixtures(&self, faultless: RunRequest, query: &FixtureQuery) -> Fixtures {
        let request = RunRequest { task: Task::ReadFixtures(query.clone()), attendance: None, ..faultless };
        let mut run = self.run_unjudged(&request, None).map_err(|it| it.to_string())?;
        run.fixtures.take().map(Arc::new).ok_or_else(|| run.end_reason())
    }
}
