//! Judges a request whose call to a provider got a 503, or no response.
//!
//! It is judged as a strike, with three exceptions:
//!
//! * A caller that still waits at the end has no timeout. Whatever else is wrong follows from that.
//! * A call is *dropped* if the request is confirmed, and only the call and its result are missing. Telemetry may be.
//! * A failure is *recorded* if the application goes on to write a state that no calm run has, such as `payment_failed`. Then
//!   no baseline can tell what is right, except that no call may be made twice.

use dacapo_harness::plan::Aim;

use super::{Judge, Judgement, Mismatch, ONLY_FIRST, Ruling, Verdict, weight::excess_of};
use crate::{
    script::{Access, AccessKind, Footprint, Part, Played, Resource, Way, databases::Clarity},
    trials::compare::{CallExcess, Difference},
};

impl Judge<'_> {
    pub(super) fn failing_provider(&self, run: &Played) -> Judgement {
        if run.hit.as_ref().is_some_and(|hit| hit.still_waits) {
            return Ok(Some(Ruling::bare(Verdict::CallTimesOut)));
        }
        let Some(mut ruling) = self.strike(run)? else { return Ok(None) };
        let is_of_one_attempt = |it: &&Mismatch| matches!(it.way, ONLY_FIRST | Way::Lost);
        let Some(once) = ruling.mismatches.iter().find(is_of_one_attempt).filter(|_| ruling.verdict.may_mend()) else {
            return Ok(Some(ruling));
        };
        let is_dropped = |it: &Difference| excess_of(it) == Some(CallExcess::MissingInDoubt);
        if once.way == ONLY_FIRST
            && once.differences.iter().any(is_dropped)
            && once.differences.iter().all(|it| is_dropped(it) || it.is_loss())
        {
            ruling.verdict = Verdict::NoCallDropped;
        } else if self.writes_after_failure(run) && !self.repeats_a_call(run, once)? {
            ruling.verdict = Verdict::FailureIsRecorded;
        }
        Ok(Some(ruling))
    }

    fn writes_after_failure(&self, run: &Played) -> bool {
        let Some(Aim::Unavailable(failed) | Aim::Silence(failed)) = &self.trial.aim else { return false };
        let accesses = Footprint::of(run, Part::Tried(0), self.trial.tried[0]).accesses.into_iter();
        let after = Footprint { accesses: accesses.skip_while(|it| it.step.as_ref() != Some(failed)).collect() };
        // The run of a trial has only what traffic shows.
        let may_write = |it: &Access| {
            let only_calls = it.kind == AccessKind::Control && !it.unseen.names.is_empty();
            it.unseen.is_sql && (only_calls || it.unseen.clarity != Clarity::Parsed)
        };
        if self.trial.revision >= 2 && after.accesses.iter().any(may_write) {
            return true;
        }
        after.writes().into_iter().any(|resource| match resource {
            Resource::Table(name) => self.trial.state_tables.contains(name),
            Resource::Provider(_) => false,
            // Beside tables, such a write is a queue's note that the job has ended.
            _ => self.trial.state_tables.is_empty(),
        })
    }

    /// Whether a call of the calm run has arrived more often than it should. A call of another kind, such as a refund, is a reaction.
    fn repeats_a_call(&self, run: &Played, mismatch: &Mismatch) -> Result<bool, String> {
        let calm = self.calm(mismatch.way)?;
        let times = |run: &Played, path: &str| run.calls.iter().filter(|it| it.has_arrived && it.path == path).count();
        let has_extra = mismatch.differences.iter().any(|it| excess_of(it) == Some(CallExcess::Extra));
        Ok(has_extra && calm.calls.iter().any(|usual| times(run, &usual.path) > times(&calm, &usual.path)))
    }
}
