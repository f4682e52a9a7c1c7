//! Judges a request whose call to a provider got a 503, or no response.
//!
//! It is judged as a crash, with three exceptions:
//!
//! * A caller that still waits at the end has no timeout. Whatever else is wrong follows from that.
//! * A call is *dropped* if the request is confirmed, and only the call and its result are missing. That may be fine for telemetry.
//! * A failure is *recorded* if the application goes on to write a state that no baseline has, such as `payment_failed`. Then
//!   no baseline can tell what is right, except that no call may be made twice.

use dacapo_harness::plans::plan::Aim;

use super::{Anomaly, Judge, Judgement, Mismatch, ONLY_FIRST, Verdict, weight::excess_of};
use crate::{
    script::{Access, AccessKind, AccessSet, Part, Resource, ScriptRun, SendMode, databases::Clarity},
    trials::compare::{CallExcess, Difference},
};

impl Judge<'_> {
    pub(super) fn failing_provider(&self, run: &ScriptRun) -> Judgement {
        if run.hit.as_ref().is_some_and(|hit| hit.still_waits) {
            return Ok(Some(Anomaly::bare(Verdict::CallTimesOut)));
        }
        let Some(mut anomaly) = self.crash(run)? else { return Ok(None) };
        // The baselines in which the request is carried out once: it is confirmed, or it is lost and retried.
        let is_of_one_attempt = |it: &&Mismatch| matches!(it.mode, ONLY_FIRST | SendMode::Lost);
        let Some(once) =
            anomaly.mismatches.iter().find(is_of_one_attempt).filter(|_| anomaly.verdict.may_repair_itself())
        else {
            return Ok(Some(anomaly));
        };
        let is_dropped = |it: &Difference| excess_of(it) == Some(CallExcess::MissingInDoubt);
        let is_confirmed = once.mode == ONLY_FIRST;
        let only_lacks = once.differences.iter().all(|it| is_dropped(it) || it.is_loss());
        if is_confirmed && once.differences.iter().any(is_dropped) && only_lacks {
            anomaly.verdict = Verdict::NoCallDropped;
        } else if self.writes_after_failure(run) && !self.repeats_a_call(run, once)? {
            anomaly.verdict = Verdict::FailureIsRecorded;
        }
        Ok(Some(anomaly))
    }

    fn writes_after_failure(&self, run: &ScriptRun) -> bool {
        let Some(Aim::Unavailable(failed) | Aim::Silence(failed)) = &self.trial.aim else { return false };
        let accesses = AccessSet::of(run, Part::Tried(0), self.trial.tried[0]).accesses.into_iter();
        let after = AccessSet { accesses: accesses.skip_while(|it| it.step.as_ref() != Some(failed)).collect() };
        // A trial's run knows only the accesses that its traffic shows, so SQL that is not understood may be a write.
        let may_write = |it: &Access| {
            let only_calls = it.kind == AccessKind::Control && !it.unseen.names.is_empty();
            it.unseen.is_sql && (only_calls || it.unseen.clarity != Clarity::Parsed)
        };
        if after.accesses.iter().any(may_write) {
            return true;
        }
        after.writes().into_iter().any(|resource| match resource {
            Resource::Table(name) => self.trial.state_tables.contains(name),
            Resource::Provider(_) => false,
            // If state is kept in tables, any other write is only a queue's record that the job has ended.
            _ => self.trial.state_tables.is_empty(),
        })
    }

    /// Whether a call of the baseline has arrived more often than it should. A call of another kind, such as a refund, is a reaction.
    fn repeats_a_call(&self, run: &ScriptRun, mismatch: &Mismatch) -> Result<bool, String> {
        let baseline = self.baseline(mismatch.mode)?;
        let times =
            |run: &ScriptRun, path: &str| run.calls.iter().filter(|it| it.has_arrived && it.path == path).count();
        let has_extra = mismatch.differences.iter().any(|it| excess_of(it) == Some(CallExcess::Extra));
        Ok(has_extra && baseline.calls.iter().any(|usual| times(run, &usual.path) > times(&baseline, &usual.path)))
    }
}
