//! Decides which differences count as violations, and which only warn.
//!
//! * A table is *bookkeeping* if no request reads it before its response, or if refused requests change it too. Such a table
//!   stays state if more routes exist only to write it than write it when they refuse. It is also state in the race of such a
//!   refusal, unless several other routes write it, as with a rate limiter.
//! * A table is *doubtful* if neither traffic nor counters show whether a request reads it. It is judged as state, but a finding
//!   based only on such tables is a gap. The log's tables are doubtful too; `detours` has the exception.
//! * Rows are *repaired* if their table is right at the end of the test, and not because their object was deleted.
//! * A call is *in doubt* if a fault kept its outcome from the caller. No caller can make it exactly once without a key. A 503
//!   leaves no doubt.

use std::collections::BTreeSet;

use dacapo_harness::plans::plan::Trial;

use super::{Anomaly, Judge, Mismatch, Severity, TrialKind, Verdict, severity_of};
use crate::{
    script::{Part, Resource, ScriptRun, SendMode},
    trials::{
        compare::{CallExcess, Difference, Origin},
        learn::{Step, TestModel},
    },
};

/// How well a baseline, or the best of several, explains a trial.
pub(crate) enum Fit<M = Mismatch> {
    /// The baseline explains the trial completely, or apart from this warning.
    Explains(Option<Anomaly>),
    /// The baseline does not explain the trial. Holds only the differences that count.
    Fails(M),
}

impl TestModel {
    /// The tables that are state, not bookkeeping, in a trial. A table that only a tried webhook reads is its list of deliveries.
    pub(in crate::trials) fn state_tables(&self, trial: &Trial) -> BTreeSet<String> {
        self.tables_read(trial, true)
    }

    /// The state tables that no request is known for certain to read.
    pub(in crate::trials) fn doubtful_tables(&self, trial: &Trial) -> BTreeSet<String> {
        &self.tables_read(trial, true) - &self.tables_read(trial, false)
    }

    /// The tables that requests read, without bookkeeping. `or_possibly` includes those that may be read where nothing shows it.
    fn tables_read(&self, trial: &Trial, or_possibly: bool) -> BTreeSet<String> {
        let is_of_webhook = matches!(trial.kind(), TrialKind::Twice | TrialKind::Swapped);
        let mut read: BTreeSet<&Resource> = self.read_elsewhere.iter().collect();
        read.extend(self.possibly_read_elsewhere.iter().filter(|_| or_possibly));
        for step in self.steps.iter().filter(|step| !is_of_webhook || step.route != trial.route) {
            let before_response = step.access_set.accesses.iter().filter(|access| access.late_us.is_none());
            for access in before_response {
                read.extend(&access.reads);
                read.extend(access.unseen.reads.iter().filter(|_| or_possibly));
            }
        }
        let refusals: Vec<&Step> = self.steps.iter().filter(|it| it.is_refused || self.shows_form_again(it)).collect();
        read.retain(|resource| {
            self.is_kept_by_refusal(trial, resource) || !self.is_written_on_the_side(resource, &refusals)
        });
        read.into_iter()
            .filter_map(|it| if let Resource::Table(name) = it { Some(name.clone()) } else { None })
            .collect()
    }

    /// Whether a form gets 200 where its route otherwise redirects and writes more, as a login with a wrong password does.
    /// An empty response is not a form: it confirms the change to a script.
    fn shows_form_again(&self, step: &Step) -> bool {
        let mut redirected = self.steps.iter().filter(|it| matches!(it.status, 302 | 303) && it.route == step.route);
        step.status == 200
            && step.has_body
            && step.route.starts_with("POST ")
            && redirected.any(|other| {
                let [own, others] = [step, other].map(|it| it.access_set.writes());
                own.len() < others.len() && own.is_subset(&others)
            })
    }

    /// Whether the trial tries a refusal that writes `resource`, and at most one other route writes it, as to reset a counter.
    fn is_kept_by_refusal(&self, trial: &Trial, resource: &Resource) -> bool {
        if !trial.tries_refusal || !self.effects(trial.tried[0]).contains(resource) {
            return false;
        }
        let writers = self.steps.iter().filter(|step| step.access_set.writes().contains(resource));
        writers.map(|step| &step.route).collect::<BTreeSet<_>>().len() <= 2
    }

    /// Whether `resource` is bookkeeping: at least as many routes write it when they refuse as exist only to write it.
    fn is_written_on_the_side(&self, resource: &Resource, refusals: &[&Step]) -> bool {
        let writers = refusals.iter().filter(|step| step.access_set.writes().contains(resource));
        let refusing: BTreeSet<&String> = writers.map(|step| &step.route).collect();
        if refusing.is_empty() {
            return false;
        }
        let changes = self.ids().filter(|id| self.step(*id).changes && self.effects(*id).contains(resource));
        let (sole, wider): (Vec<u32>, Vec<u32>) = changes.partition(|id| self.effects(*id).len() == 1);
        let routes = |ids: Vec<u32>| ids.into_iter().map(|id| &self.step(id).route).collect::<BTreeSet<_>>();
        let (sole, wider) = (routes(sole), routes(wider));
        // `sole` routes write nothing else, and `wider` ones do. One that is both sometimes stops after this write, and so may refuse
        // with a good status.
        let guarded = &refusing | &(&sole & &wider);
        sole.difference(&guarded).count() <= guarded.len()
    }
}

impl Judge<'_> {
    /// Compares a run with baselines until one explains it wholly.
    pub(in crate::trials) fn best_fit(
        &self,
        run: &ScriptRun,
        modes: &[SendMode],
    ) -> Result<Fit<Vec<Mismatch>>, String> {
        let (mut warning, mut mismatches) = (None, Vec::new());
        for mode in modes {
            match self.fit(run, &*self.baseline(*mode)?, *mode) {
                Fit::Explains(None) => return Ok(Fit::Explains(None)),
                Fit::Explains(anomaly) => warning = warning.or(anomaly),
                Fit::Fails(mismatch) => mismatches.push(mismatch),
            }
        }
        Ok(if warning.is_some() { Fit::Explains(warning) } else { Fit::Fails(mismatches) })
    }

    pub(in crate::trials) fn fit(&self, run: &ScriptRun, baseline: &ScriptRun, mode: SendMode) -> Fit {
        let all = self.rules.between(run, baseline);
        let repaired = self.repaired_tables(run, baseline, &all);
        let with_excuse = |excuse: Option<Verdict>| {
            let differences: Vec<_> = all.iter().filter(|it| self.excuse(it, &repaired) == excuse).cloned().collect();
            (!differences.is_empty()).then_some(Mismatch { mode, differences })
        };
        if let Some(mismatch) = with_excuse(None) {
            return Fit::Fails(mismatch);
        }
        let warning = |verdict| Some(Anomaly { verdict, mismatches: vec![with_excuse(Some(verdict))?] });
        Fit::Explains(
            [Verdict::CallInDoubt, Verdict::RepairedLater, Verdict::BookkeepingDiffers, Verdict::SessionDiffers]
                .into_iter()
                .find_map(warning),
        )
    }

    /// Prefers a repeated call as the one verdict of a trial that has no violation. A repeated payment is one, and any other
    /// repeat matters more than a state that is repaired in the end.
    pub(super) fn unless_it_hides_a_repeated_call(&self, run: &ScriptRun, anomaly: Anomaly) -> Result<Anomaly, String> {
        if severity_of(anomaly.verdict, self.trial) == Severity::Violation {
            return Ok(anomaly);
        }
        let is_repaired =
            matches!(anomaly.verdict, Verdict::MendedByRetry | Verdict::MendsLate | Verdict::FailureIsRecorded);
        for &Mismatch { mode, .. } in &anomaly.mismatches {
            let baseline = self.baseline(mode)?;
            let mut differences = self.rules.between(run, &baseline);
            differences.retain(|it| excess_of(it) == Some(CallExcess::RepeatInDoubt));
            if differences.iter().any(|it| self.is_of_payment(it, &baseline)) {
                return Ok(Anomaly::of(Verdict::PaidOnce, Mismatch { mode, differences }));
            }
            if is_repaired && !differences.is_empty() {
                return Ok(Anomaly::of(Verdict::CallInDoubt, Mismatch { mode, differences }));
            }
        }
        Ok(anomaly)
    }

    /// Whether a baseline would explain the trial if the doubtful tables were bookkeeping.
    pub(super) fn rests_on_doubtful_tables(&self, anomaly: &Anomaly) -> bool {
        anomaly.mismatches.iter().any(|mismatch| self.is_doubtful(mismatch))
    }

    pub(super) fn is_doubtful(&self, mismatch: &Mismatch) -> bool {
        let is_doubtful = |it: &Difference| {
            it.event_type().is_some() || table_of(it).is_some_and(|table| self.trial.doubtful_tables.contains(table))
        };
        !mismatch.differences.is_empty() && mismatch.differences.iter().all(is_doubtful)
    }

    /// The warning to which a difference is reduced. `None` if the difference counts.
    fn excuse(&self, difference: &Difference, repaired: &BTreeSet<&str>) -> Option<Verdict> {
        match (table_of(difference), excess_of(difference)) {
            (Some(table), _) if self.trial.session_tables.contains(table) => Some(Verdict::SessionDiffers),
            (Some(table), _) if !self.trial.is_state(table) => Some(Verdict::BookkeepingDiffers),
            (Some(table), _) if repaired.contains(table) => Some(Verdict::RepairedLater),
            (_, Some(CallExcess::RepeatInDoubt | CallExcess::MissingInDoubt)) => {
                (self.trial.kind() != TrialKind::Unavailable).then_some(Verdict::CallInDoubt)
            }
            _ => None,
        }
    }

    /// The tables that are wrong at the last follow-up reads, and right at the end of the test (the part `After`).
    fn repaired_tables<'d>(
        &self,
        run: &ScriptRun,
        baseline: &ScriptRun,
        differences: &'d [Difference],
    ) -> BTreeSet<&'d str> {
        let is_read_at = |part| run.readings.iter().any(|reading| reading.part == part);
        if !is_read_at(Part::After) {
            return BTreeSet::new();
        }
        let last_look = if is_read_at(Part::LookAgain) { Part::LookAgain } else { Part::Look };
        let wrong: BTreeSet<&str> = differences.iter().filter(|it| it.part == last_look).filter_map(table_of).collect();
        let stays = |it: &&Difference| {
            it.part == Part::After || (it.part == last_look && self.rules.is_deleted_later(run, baseline, it))
        };
        let mut repaired: BTreeSet<&str> = &wrong - &differences.iter().filter(stays).filter_map(table_of).collect();
        repaired.retain(|table| self.rules.compares_to_the_end([run, baseline], table));
        repaired
    }
}

pub(crate) const fn is_of_response(difference: &Difference) -> bool {
    matches!(difference.origin, Origin::Response { .. })
}

/// How the calls differ. `None` unless the difference is about a call.
pub(crate) const fn excess_of(difference: &Difference) -> Option<CallExcess> {
    if let Origin::Call { excess, .. } = difference.origin { Some(excess) } else { None }
}

pub(crate) fn table_of(difference: &Difference) -> Option<&str> {
    if let Origin::Table { name, .. } = &difference.origin { Some(name) } else { None }
}
