//! Before work is reported as stuck, waits for hours so that its lease can expire.
//!
//! Time alone repairs nothing: caches, logins and old rows expire, and then all runs look alike. So the wait excuses a trial only if
//! an application writes something during it that it does not write in a baseline, and if the result is then right.

use std::sync::Arc;

use super::{Conditions, Judge, Mismatch, weight::is_of_response};
use crate::{
    script::{HOURS_US, LONG_REST_US, REST_US, ScriptRun, SendMode},
    trials::compare::Difference,
};

const LEASE_REST_US: u64 = HOURS_US + REST_US;

/// A write that a baseline makes more often than this during the hours is a heartbeat, whose count means nothing.
const REPEATS_MAX: u32 = 3;

impl Judge<'_> {
    /// Whether all is right after two minutes, or after hours.
    pub(super) fn recovers_in_time(&mut self, run: &ScriptRun) -> Result<bool, String> {
        let may_have_lease = !self.trial.kind().is_race();
        // The hours cost no more than the two minutes, and mostly show that nothing ever changes.
        match may_have_lease.then(|| self.after_hours()) {
            Some(Ok(late)) if self.rules.between(&late, run).is_empty() => Ok(false),
            Some(Ok(_)) => {
                // If the runs after the hours cannot be compared, they excuse nothing.
                let recovers = self.recovers_late(run)? || self.is_work_resumed().unwrap_or(false);
                self.rest_us = LONG_REST_US;
                Ok(recovers)
            }
            _ => self.recovers_late(run),
        }
    }

    /// Drops the differences that also appear if a baseline merely waits longer, such as the number of hourly reports.
    pub(super) fn drop_what_drifts(&self, mismatches: &mut [Mismatch]) -> Result<(), String> {
        for mismatch in mismatches {
            let longer = (self.play)(Conditions::Baseline, mismatch.mode, self.rest_us + HOURS_US)?;
            mismatch.drop_places_of(&self.rules.between(&longer, &*self.baseline(mismatch.mode)?));
        }
        Ok(())
    }

    fn after_hours(&self) -> Result<Arc<ScriptRun>, String> {
        (self.play)(Conditions::OfTrial, SendMode::AsTried, LEASE_REST_US)
    }

    fn is_work_resumed(&mut self) -> Result<bool, String> {
        let late = self.after_hours()?;
        if late.waited.writes.is_empty() {
            return Ok(false);
        }
        self.rest_us = LEASE_REST_US;
        let baseline = self.baseline(self.carried_out())?;
        let is_extra = |(shape, times): (&u64, &u32)| {
            let usual = baseline.waited.writes.get(shape).copied().unwrap_or_default();
            usual <= REPEATS_MAX && usual < *times
        };
        if !late.waited.writes.iter().any(is_extra) {
            return Ok(false);
        }
        let Some(mut anomaly) = self.without_noise(&late)?.filter(|it| it.verdict.may_repair_itself()) else {
            return Ok(true);
        };
        self.drop_what_drifts(&mut anomaly.mismatches)?;
        Ok(anomaly.mismatches.iter().any(Mismatch::only_counts_attempts))
    }
}

impl Mismatch {
    pub(super) fn drop_places_of(&mut self, others: &[Difference]) {
        self.differences.retain(|own| !others.iter().any(|other| own.has_place_of(other)));
    }

    /// Whether the only difference is an attempt count that is one higher, in a row that no response shows.
    pub(super) fn only_counts_attempts(&self) -> bool {
        self.differences.iter().all(|it| !is_of_response(it) && it.is_second_attempt())
    }
}
