//! Judges a race of two reads. Each must get the response that it gets in some baseline order.
//!
//! * A read may be told that the service is busy.
//! * A number or a flag may measure the overlap itself, such as a duration, a count of open requests or "cached". It only warns,
//!   unless it is among the fields in which the two reads differ in baselines.
//! * Both may fetch from a provider what the second would otherwise find in a cache.

use super::{Anomaly, IN_ORDER, Judge, Judgement, Mismatch, REVERSED, Verdict, race::racer, weight::excess_of};
use crate::{script::ScriptRun, trials::compare::Difference};

/// The line of a story that names this mistake.
pub(super) const PATTERN: &str = "Pattern: two reads share state. Keep what belongs to one request out of globals, \
                                  shared objects, files and connections: pass it as an argument.";

/// The statuses that ask a client to retry.
const BUSY: [u16; 3] = [409, 423, 429];

impl Judge<'_> {
    pub(super) fn two_reads(&self, run: &ScriptRun) -> Judgement {
        let mut warning = None;
        for place in [0, 1] {
            let Some(mut mismatch) = self.nearest_response(run, place)? else { continue };
            let (contrast, all) = (self.contrast()?, mismatch.clone());
            mismatch.differences.retain(|it| !it.is_numeric() || contrast.iter().any(|own| it.path == own.path));
            if !mismatch.differences.is_empty() {
                return Ok(Some(Anomaly { verdict: Verdict::AsIfInTurn, mismatches: vec![mismatch] }));
            }
            warning = Some(Anomaly { verdict: Verdict::AnswersOnly, mismatches: vec![all] });
        }
        let is_of_calls = |mismatch: &Mismatch| mismatch.differences.iter().all(|it| excess_of(it).is_some());
        Ok(self.race(run)?.filter(|anomaly| !anomaly.mismatches.iter().any(is_of_calls)).or(warning))
    }

    /// How a read differs from the order in which it differs least. None if some order has its response.
    fn nearest_response(&self, run: &ScriptRun, place: usize) -> Result<Option<Mismatch>, String> {
        let own = racer(run, place).filter(|it| !it.answer.has_failed() && !BUSY.contains(&it.answer.status));
        let mut mismatches = Vec::new();
        for mode in [IN_ORDER, REVERSED] {
            let baseline = self.baseline(mode)?;
            let Some((own, usual)) = own.zip(racer(&baseline, place)) else { return Ok(None) };
            let differences = self.rules.between_responses([run, &baseline], [own, usual]);
            if differences.is_empty() {
                return Ok(None);
            }
            mismatches.push(Mismatch { mode, differences });
        }
        Ok(mismatches.into_iter().min_by_key(|mismatch| mismatch.differences.len()))
    }

    /// The differences between the two reads that both baseline orders show.
    fn contrast(&self) -> Result<Vec<Difference>, String> {
        let between_reads = |baseline: &ScriptRun| match (racer(baseline, 0), racer(baseline, 1)) {
            (Some(one), Some(other)) => self.rules.between_responses([baseline, baseline], [one, other]),
            _ => Vec::new(),
        };
        let (mut contrast, reversed) =
            (between_reads(&*self.baseline(IN_ORDER)?), between_reads(&*self.baseline(REVERSED)?));
        contrast.retain(|difference| reversed.contains(difference));
        Ok(contrast)
    }
}
