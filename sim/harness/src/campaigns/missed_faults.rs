//! Finds the requested faults that have tested nothing. Each is a gap, which the report's last line names.
//!
//! * A **profile** is missed if the kind of fault that it exists for never began, or if trials have none of its kinds.
//! * A **named kind** is missed if trials do not support it, or if no trial of a whole test had it. Without a test, a named kind
//!   that never began makes any campaign inconclusive (`Goal::unmet`).
//! * **All faults** are missed if none was active while a client ran, a request waited or an event was handled. A short campaign with
//!   light seeds only gets a warning, since those may have no fault at all. It also gets one if it had only the faults of light seeds.

use super::{end::CampaignEnd, extent::Extent, goal::Goal, mix, tally::Tally};
use crate::{campaigns::tested::TrialKind, plans::fault::Family};

/// The kinds of faults that trials have.
const TRIAL_FAULTS: [Family; 3] = [Family::CrashInstance, Family::Reset, Family::PowerCut];
const NOT_IN_TRIALS: &str =
    "trials have only crash-instance, reset and power-cut; for other faults use --workload or --client";

/// With this many seeds, a campaign that begins at seed 1 has two with all faults. One that begins elsewhere may have none.
const SEEDS_WITH_ALL_FAULTS: u64 = 4;
const ONLY_LIGHT_FAULTS: &str =
    "neither the bus nor its disk failed, and no connection broke; run more seeds, or add --profile swarm";

/// The profiles that exist for one kind of fault. Their other kinds only accompany it.
const MAIN_KINDS: [(&str, Family); 4] = [
    ("restore", Family::Restore),
    ("lying-disk", Family::FsyncLies),
    ("rot", Family::BitRot),
    ("follower", Family::Follower),
];

/// The requested faults that have tested nothing.
#[derive(Default)]
pub(super) struct MissedFaults {
    pub(super) gaps: Vec<MissedFault>,
    /// The warning for a short campaign with light seeds.
    pub(super) doubt: Option<String>,
}

pub(super) struct MissedFault {
    pub(super) name: String,
    /// Why the fault was missed, and what to do.
    pub(super) sentence: String,
}

impl MissedFaults {
    /// None is missed unless the campaign has run to its end.
    pub(super) fn of(goal: &Goal, extent: &Extent, tally: &Tally, ended: CampaignEnd) -> Self {
        let mut missed = Self::default();
        let has_stopped = ended == CampaignEnd::Interrupted || (!extent.has_test && !tally.failed.is_empty());
        if has_stopped || tally.seeds == 0 {
            return missed;
        }
        if extent.has_test {
            missed.gaps = in_trials(goal, tally, !extent.is_cut(tally, ended));
        } else if goal.has_light_seeds && tally.seeds < mix::TURNS {
            let only_light = || has_only_light_faults(tally).then(|| ONLY_LIGHT_FAULTS.to_owned());
            missed.doubt = idle_faults(goal, tally).map(|idle| idle.sentence).or_else(only_light);
        } else {
            missed.gaps.extend(idle_faults(goal, tally));
        }
        missed.gaps.extend(missed_profile(goal, tally, extent.has_test));
        missed
    }
}

fn has_only_light_faults(tally: &Tally) -> bool {
    let mut begun = Family::ALL.iter().filter(|kind| tally.has_begun(**kind));
    tally.seeds >= SEEDS_WITH_ALL_FAULTS && begun.all(|kind| mix::is_of_light_seeds(*kind))
}

fn missed_profile(goal: &Goal, tally: &Tally, has_test: bool) -> Option<MissedFault> {
    let name = goal.profile.split(':').next()?;
    let main_kind = MAIN_KINDS.into_iter().find(|(own, _)| *own == name).map(|(_, kind)| kind);
    let fits_trials = main_kind.is_none() && TRIAL_FAULTS.iter().any(|kind| goal.kinds.contains(kind));
    let why = if goal.is_of_programs && goal.kinds.iter().any(|kind| kind.is_of_cluster()) {
        "programs get no cluster of buses; use another profile".to_owned()
    } else if goal.kinds.is_empty() || !goal.named_kinds.is_empty() {
        return None;
    } else if has_test && !fits_trials {
        NOT_IN_TRIALS.to_owned()
    } else {
        let kind = main_kind.filter(|kind| !tally.has_begun(*kind))?;
        format!("no fault of the kind `{kind}` ever began; `dacapo list faults` says what can meet it")
    };
    Some(MissedFault {
        name: format!("the profile {name}"),
        sentence: format!("the profile {name} was asked for, but {why}"),
    })
}

/// Returns the named kinds of faults that no trial has had. `is_whole` says whether all trials have run.
fn in_trials(goal: &Goal, tally: &Tally, is_whole: bool) -> Vec<MissedFault> {
    // A failed call to an external service and the restart of an idle program count too, but are not faults of a plan.
    let has_restarts = tally.tested.exposure.is_some_and(|exposure| exposure.runs_with_restart > 0);
    let has_failed_calls = tally.tested.routes.rows().any(|row| row.trials(TrialKind::Provider).is_some());
    let mut missed = Vec::new();
    for &kind in &goal.named_kinds {
        let has_happened = tally.has_begun(kind)
            || (kind == Family::Reset && has_failed_calls)
            || (kind == Family::CrashInstance && has_restarts);
        let why = if !TRIAL_FAULTS.contains(&kind) {
            NOT_IN_TRIALS
        } else if is_whole && !has_happened {
            "no request has a step that it could interrupt; leave it out of --faults"
        } else {
            continue;
        };
        missed.push(MissedFault {
            name: format!("the fault {kind}"),
            sentence: format!("the fault {kind} was asked for, but {why}"),
        });
    }
    missed
}

/// Reports all faults as missed if the runs had both faults and work, but never at the same time.
fn idle_faults(goal: &Goal, tally: &Tally) -> Option<MissedFault> {
    const SENTENCE: &str = "no fault met a running client or request; let clients work for DACAPO_SECONDS, send more \
                            requests, or run more seeds";
    let exposure = tally.tested.exposure?;
    let has_faults = !goal.kinds.is_empty() || !tally.faults.is_empty();
    let were_idle = has_faults && exposure.runs_with_work > 0 && exposure.runs_with_fault_at_work == 0;
    were_idle.then(|| MissedFault { name: "requests under faults".to_owned(), sentence: SENTENCE.to_owned() })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(name: &str) -> Goal {
        let mut goal = Goal::default();
        goal.kinds = crate::Profile::named(name).unwrap().families.into_keys().collect();
        (goal.profile, goal.is_of_programs) = (name.to_owned(), true);
        goal
    }

    fn tally_with(kind: Family) -> Tally {
        let mut tally = Tally::default();
        tally.faults.insert(kind.to_string(), 1);
        tally
    }

    #[test]
    fn a_profile_is_missed_without_the_fault_that_it_exists_for() {
        let is_missed = |name, begun| missed_profile(&named(name), &tally_with(begun), false).is_some();
        assert!(is_missed("restore", Family::Partition) && is_missed("cluster", Family::Partition));
        assert!(is_missed("follower", Family::Partition) && !is_missed("follower", Family::Follower));
        assert!(!is_missed("restore", Family::Restore) && !is_missed("swarm", Family::Partition));
    }

    #[test]
    fn a_kind_that_trials_have_is_missed_only_when_all_have_run() {
        let (mut goal, tally) = (named("swarm"), tally_with(Family::PowerCut));
        goal.named_kinds = vec![Family::Pause, Family::Reset, Family::PowerCut];
        let missed = |is_whole| in_trials(&goal, &tally, is_whole).into_iter().map(|it| it.name).collect::<Vec<_>>();
        assert_eq!(missed(false), ["the fault pause"]);
        assert_eq!(missed(true), ["the fault pause", "the fault reset"]);
    }

    #[test]
    fn faults_that_met_no_work_are_missed_unless_there_were_none_or_a_journal_does_not_say() {
        let mut tally = Tally::default();
        assert!(idle_faults(&named("swarm"), &tally).is_none());
        tally.tested.exposure.get_or_insert_default().runs_with_work = 1;
        assert!(idle_faults(&named("swarm"), &tally).is_some() && idle_faults(&named("calm"), &tally).is_none());
        tally.tested.exposure.get_or_insert_default().runs_with_fault_at_work = 1;
        assert!(idle_faults(&named("swarm"), &tally).is_none());
    }
}
