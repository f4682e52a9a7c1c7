//! Which verdicts a trial can get. The harness's policy says how severe each is.

use dacapo_core::finding::{Severity, TrialKind, Verdict};
use dacapo_harness::plans::plan::{Circumstance, Trial};
pub(super) use dacapo_harness::runs::judging::policy::severity_of;

use crate::script::{HostRole, ScriptRun};

/// The name of a property, and the sentence that states it.
type Words = (&'static str, &'static str);

const PROPERTIES: [Verdict; 23] = [
    Verdict::AsIfInTurn,
    Verdict::CreatedTwice,
    Verdict::ConfirmedIsDone,
    Verdict::AllOrNothing,
    Verdict::WorksAgain,
    Verdict::TwiceAsOnce,
    Verdict::InAnyOrder,
    Verdict::NoErrorInRace,
    Verdict::OneIsRefused,
    Verdict::CallTimesOut,
    Verdict::NoCallDropped,
    Verdict::PaidOnce,
    Verdict::NoErrorInTurn,
    Verdict::NoRowDiffers,
    Verdict::AgainAsOnce,
    Verdict::ReadsAreFresh,
    Verdict::RecoversFromBurst,
    Verdict::RestartIsHarmless,
    Verdict::RecoversFromOutage,
    Verdict::WorksHoursLater,
    Verdict::ReplicasAgree,
    Verdict::JobRunsOnce,
    Verdict::JobIsResumed,
];

/// The properties that trials judge, each as its name and its sentence.
#[doc(hidden)]
pub const ALL_TRIAL_PROPERTIES: &[Words] = &{
    let (mut all, mut n) = ([("", ""); PROPERTIES.len()], 0);
    while n < all.len() {
        all[n] = PROPERTIES[n].words();
        n += 1;
    }
    all
};

/// The properties that a trial like this can violate, each with whether this run has checked it.
pub(crate) fn checked_properties(trial: &Trial, run: &ScriptRun) -> impl Iterator<Item = (Words, bool)> {
    use Verdict as V;
    let kind = trial.kind();
    let judged: &[Verdict] = match kind {
        TrialKind::Delay if trial.job.is_some() => &[V::JobRunsOnce],
        TrialKind::Hold if trial.job.is_some() => &[V::AsIfInTurn],
        TrialKind::Strike if trial.job.is_some() => &[V::JobIsResumed, V::PaidOnce],
        TrialKind::Timing | TrialKind::Hold | TrialKind::SlowCall => {
            &[V::AsIfInTurn, V::CreatedTwice, V::NoErrorInRace, V::OneIsRefused, V::NoErrorInTurn]
        }
        TrialKind::Delay => &[V::AsIfInTurn],
        TrialKind::Strike => &[V::ConfirmedIsDone, V::AllOrNothing, V::WorksAgain, V::PaidOnce],
        TrialKind::Unavailable => &[V::ConfirmedIsDone, V::AllOrNothing, V::WorksAgain, V::NoCallDropped],
        TrialKind::Silence => &[V::ConfirmedIsDone, V::AllOrNothing, V::WorksAgain, V::CallTimesOut, V::PaidOnce],
        TrialKind::Twice => &[V::TwiceAsOnce],
        TrialKind::Swapped => &[V::InAnyOrder, V::NoErrorInTurn],
        TrialKind::Circumstance => &[],
    };
    let is_checked = kind.is_race() || kind == TrialKind::Circumstance || run.fault_step.is_some();
    let judged = judged.iter().copied().chain(trial.circumstance().map(Circumstance::property));
    let has_events = run.readings.iter().flat_map(|it| &it.tables).any(|it| Trial::event_type_in(&it.name).is_some());
    let judged = judged.chain((has_events || !trial.doubtful_tables.is_empty()).then_some(V::NoRowDiffers));
    // A crash can also find the harm of a restart, so it must be able to report that as fixed.
    let is_crash = kind == TrialKind::Strike && trial.job.is_none();
    let has_restarted = run.hosts.iter().any(|host| host.role != HostRole::Store && host.starts > 1);
    let judged = judged.chain((is_crash && has_restarted).then_some(V::RestartIsHarmless));
    let demanded = judged.filter(|verdict| severity_of(*verdict, trial) != Severity::Warning);
    demanded.map(move |verdict| (verdict.words(), is_checked))
}
