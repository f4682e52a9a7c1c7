//! Decides which differences in the event log are violations, and which only gaps.
//!
//! A correct workflow may take a *detour* that no baseline takes: it reserves and releases, or checks twice. The log keeps those
//! steps, although the state is right in the end. So events alone are only a gap, unless an *outcome is missing*:
//!
//! * The trial has fewer events of some type than each baseline.
//! * It has no surplus events of a type that the tried requests cause in no baseline. Those may be another ending.
//! * A race also has more events of some type, as when both get the last item. Two jobs may rightly be merged into one.

use super::{Anomaly, Judge, Mismatch, weight::table_of};
use crate::{script::ScriptRun, trials::compare::Difference};

impl Judge<'_> {
    /// Whether an anomaly is based on events, and an outcome is missing among them.
    pub(super) fn lacks_outcome(&self, run: &ScriptRun, anomaly: &Anomaly) -> Result<bool, String> {
        for Mismatch { mode, differences } in anomaly.mismatches.iter().filter(|it| self.is_doubtful(it)) {
            let baseline = self.baseline(*mode)?;
            let (mut has_fewer, mut has_more) = (false, false);
            for difference in differences.iter().filter(|it| it.event_type().is_some()) {
                let (here, usual) = (count_of_type(run, difference), count_of_type(&baseline, difference));
                if here > usual && !self.is_caused_in_a_baseline(difference, anomaly)? {
                    return Ok(false);
                }
                has_fewer |= here < usual;
                has_more |= here > usual;
            }
            if !has_fewer || (self.trial.tried.len() == 2 && !has_more) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn is_caused_in_a_baseline(&self, difference: &Difference, anomaly: &Anomaly) -> Result<bool, String> {
        let without_requests = count_of_type(&*self.baseline(self.omitted())?, difference);
        for mismatch in &anomaly.mismatches {
            if count_of_type(&*self.baseline(mismatch.mode)?, difference) > without_requests {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// How many events of a difference's type a run has, at the reading that has shown the difference.
fn count_of_type(run: &ScriptRun, difference: &Difference) -> usize {
    let mut tables = run.readings.iter().filter(|it| it.part == difference.part).flat_map(|it| &it.tables);
    tables.find(|table| Some(table.name.as_str()) == table_of(difference)).map_or(0, |table| table.added.len())
}
