//! Completes the readings of a run with the [fixtures](crate::tables::fixtures), which are read once for all runs.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use dacapo_harness::{Plan, RunOptions, verify::Calls};
use dacapo_properties::Scenario;

use super::{Engine, Run, unjudged};
use crate::{
    run_request::{Ending, RunRequest, Task},
    tables::fixtures::{Fixtures, Wanted},
};

/// When more rows are remembered, all are forgotten.
const KEPT_ROWS_MAX: usize = 200_000;

/// By the date of their preparation, and by what was asked for.
pub(super) type KeptFixtures = Mutex<BTreeMap<(Option<u64>, Wanted), Fixtures>>;

impl<S: Scenario> Engine<S> {
    pub(super) fn finish_readings(&self, plan: &Plan, run: &mut Run) {
        for raw in std::mem::take(&mut run.raw_readings) {
            run.observed.played.readings.push(raw.finish(&|wanted| self.fixtures(plan, &wanted)));
        }
    }

    fn fixtures(&self, plan: &Plan, wanted: &Wanted) -> Fixtures {
        let mut kept = self.fixtures.lock().unwrap_or_else(PoisonError::into_inner);
        if kept.values().flatten().map(|dump| dump.row_count()).sum::<usize>() > KEPT_ROWS_MAX {
            kept.clear();
        }
        let read = || self.read_fixtures(plan, wanted).map_err(|why| format!("when it starts alone, {why}"));
        kept.entry((plan.details().date_us, wanted.clone())).or_insert_with(read).clone()
    }

    fn read_fixtures(&self, plan: &Plan, wanted: &Wanted) -> Fixtures {
        let calm = self.request(Plan { faults: Vec::new(), ..plan.clone() }, &RunOptions::default());
        let request = RunRequest { task: Task::ReadFixtures(wanted.clone()), attendance: None, ..calm };
        let run =
            self.carry_out(&request, &mut unjudged(), &mut Calls::default(), None).map_err(|it| it.to_string())?;
        match (run.fixtures, run.ending) {
            (Some(dump), _) => Ok(Arc::new(dump)),
            (None, Some(Ending::Unusable(why) | Ending::Broken(why))) => Err(why),
            (None, _) => Err("it does not keep running".to_owned()),
        }
    }
}
