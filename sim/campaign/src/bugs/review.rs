//! Decides the state of the project's earlier findings from the results of a campaign.
//!
//! * A bug is **known** if its plan or any seed fails in its way. It is reported once, by the seed if there is one.
//! * A finding **follows a rename**. If neither application nor test has its route any more, another route with the same property
//!   and place takes it over. If no trial can see its place any more, another place with the same route and property does.
//! * A saved bug that does not fail is **accepted**, **fixed** (`bugs::retrial`) or **undecided**. A fixed one stays so until it fails.
//! * A promoted bug is named only if it fails, or could not be tried.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use dacapo_core::readable::readable;
use dacapo_harness::{
    campaigns::{detailed::DetailedRuns, result::SeedResult, tally::Tally},
    findings::finding::{Identity, State},
};
use dacapo_picture::words::list_some;

use super::{
    base::{Added, BugBase, standing::Standing},
    earlier::{Earlier, Replay},
};
use crate::{
    bugs::{retrial, save, state::QuietFinding},
    running::stories,
    subject::{Subject, accepted},
};

/// What has happened to the saved, promoted and accepted findings.
#[derive(Default)]
pub(crate) struct Review {
    /// The findings that do not fail, sorted by state.
    pub(crate) quiet: Vec<QuietFinding>,
    /// Sentences on acceptances that match nothing, and on bugs that do not fit the campaign.
    pub(crate) warnings: Vec<String>,
    /// The failures that are earlier bugs, by their positions in the tally, each with its file if it is promoted.
    known: BTreeMap<usize, Option<PathBuf>>,
    /// When the first partition began. What was saved since then is new.
    pub(crate) began: Option<String>,
}

impl Review {
    /// Adds the bugs to the tally that only their own plans have found, and saves the states of those that do not fail.
    pub(crate) fn of(
        all: &[Earlier],
        subject: &Subject,
        tally: &mut Tally,
        bugs: &Path,
        detailed: &DetailedRuns,
    ) -> anyhow::Result<Self> {
        for result in all.iter().filter_map(Earlier::failure) {
            if position_of_same(subject, tally, result)?.is_none() {
                let mut result = result.clone();
                stories::explain(&mut result, subject, detailed);
                tally.add_saved(result);
            }
        }
        let mut review = Self::default();
        let mut by_warning = BTreeMap::<String, Vec<String>>::new();
        let identities: Vec<Option<Identity>> =
            tally.failed.iter().map(|result| Some(result.occurrence()?.identity)).collect();
        let find = |test: &dyn Fn(&Identity) -> bool| identities.iter().position(|it| it.as_ref().is_some_and(test));
        for earlier in all {
            // `position` is that of the failure in the tally which shows this bug again. An accepted bug (*covered*) has none.
            let mut position = match &earlier.replay {
                _ if earlier.is_covered => None,
                Replay::Fails { result, is_same: true } => position_of_same(subject, tally, result)?,
                _ => find(&|later| earlier.identity.is_like(later)),
            };
            // The saved bug is rewritten if its plan now shows it at another place, or if it is found only under a new name.
            let replayed = earlier.failure().and_then(SeedResult::occurrence);
            let is_outdated =
                position.is_none() || replayed.is_some_and(|now| earlier.identity.has_moved(&now.identity));
            if position.is_none() && !earlier.is_covered {
                let is_unclaimed = |later: &Identity| all.iter().all(|it| !it.identity.is_like(later));
                position = find(&|later| is_renamed(earlier, later) && is_unclaimed(later));
            }
            if is_outdated
                && let Some((now, plan)) = position.and_then(|position| tally.failed[position].occurrence_in_plan())
                && let Ok(bug) = BugBase::at(bugs).get(&earlier.name())
            {
                save::renew(&BugBase::at(bugs), bug, subject, &plan, &now);
            }
            if let Some(position) = position {
                let is_promoted = earlier.id.is_none();
                review.known.entry(position).or_insert_with(|| is_promoted.then(|| earlier.file.clone()));
                continue;
            }
            if let Replay::Unjudged(why) = &earlier.replay {
                tally.gaps.push(format!("{}: {why}", readable(&earlier.name())));
            }
            if let Some(warning) = warning_of(earlier, subject) {
                by_warning.entry(warning).or_default().push(earlier.name());
            }
            review.decide_state(earlier, tally, bugs);
        }
        for (warning, names) in by_warning {
            review.warnings.push(readable(&format!("{}: {warning}", list_some(names.into_iter()))).to_string());
        }
        for (identity, reason) in tally.accepted.iter().cloned() {
            if !review.quiet.iter().any(|saved| saved.state == State::Accepted && saved.identity.is_like(&identity)) {
                review.quiet.push(QuietFinding { identity, state: State::Accepted, bug: None, reason });
            }
        }
        review.quiet.sort_by_key(|finding| (finding.state, finding.identity.rank()));
        Ok(review)
    }

    /// Warns of the acceptances that have matched nothing in a complete campaign.
    pub(crate) fn warn_of_unused(&mut self, all: &[Earlier], subject: &Subject, tally: &Tally) -> anyhow::Result<()> {
        for acceptance in accepted::read_all(subject)? {
            let is_replayed = all.iter().any(|it| matches!(&it.replay, Replay::Accepted(own) if *own == acceptance));
            if !is_replayed && !tally.has_used(&acceptance) {
                self.warnings.push(format!(
                    "the acceptance of {} for {:?} ({}) matches nothing in this campaign; remove it if its finding is fixed",
                    readable(&acceptance.property),
                    acceptance.message,
                    readable(&acceptance.reason),
                ));
            }
        }
        Ok(())
    }

    /// Returns the state of the failure at this position of the tally, and the file of its promoted bug.
    pub(crate) fn failure_state(&self, position: usize, added: &Added) -> (State, Option<PathBuf>) {
        let is_of_partition = self.began.as_ref().is_some_and(|began| *began <= added.bug.first_seen);
        match self.known.get(&position) {
            None if added.is_new || is_of_partition => (State::New, None),
            known => (State::Known, known.cloned().flatten()),
        }
    }

    /// Decides and saves the state of a saved bug that was tried and does not fail. A partition leaves that to the merge.
    fn decide_state(&mut self, earlier: &Earlier, tally: &Tally, bugs: &Path) {
        let Earlier { id, identity, replay, retrial, .. } = earlier;
        if id.is_none() || tally.is_part {
            return;
        }
        let file = bugs.join(earlier.file.file_name().unwrap_or_default());
        let accepted = tally.accepted.iter().find(|(later, _)| identity.is_like(later));
        // The plan may now fail for another reason before it gets to this bug, which then cannot count as fixed.
        let is_hidden = earlier.failure().is_some_and(|result| retrial::may_hide(result, identity));
        let mut standing = match (replay, accepted, retrial) {
            (_, Some((_, reason)), _) => Standing::new(State::Accepted, reason),
            (Replay::NotRun | Replay::Unfit(_), ..) => return,
            (Replay::Accepted(acceptance), ..) if earlier.is_covered => {
                Standing::new(State::Accepted, &acceptance.reason)
            }
            (.., Some(retrial)) if !is_hidden => retrial.standing(identity, tally),
            (Replay::Fails { .. }, ..) => Standing::new(State::Undecided, "its plan fails in another way now"),
            (Replay::Undecided(why) | Replay::Unjudged(why), ..) => Standing::new(State::Undecided, why),
            _ => Standing::new(State::Undecided, "its plan passes; `dacapo bugs rerun` tells whether it is fixed"),
        };
        // A bug that was fixed stays so, if this campaign cannot decide it.
        if standing.state == State::Undecided && !is_hidden {
            standing = Standing::saved_in(&file).filter(|previous| previous.state == State::Fixed).unwrap_or(standing);
        }
        standing.save_in(&file);
        let (identity, bug) = (identity.clone(), id.clone());
        self.quiet.push(QuietFinding { identity, state: standing.state, bug, reason: standing.reason });
    }
}

fn position_of_same(subject: &Subject, tally: &Tally, result: &SeedResult) -> anyhow::Result<Option<usize>> {
    let scenario = subject.scenario()?;
    Ok(tally.failed.iter().position(|other| result.fails_like(other, &*scenario)))
}

/// Whether `later` is the earlier finding under a new route or place, as the module's documentation describes.
fn is_renamed(Earlier { identity, replay, retrial, .. }: &Earlier, later: &Identity) -> bool {
    let Some(retrial) = retrial.as_ref().filter(|_| identity.property == later.property) else { return false };
    if retrial.is_route_gone {
        return matches!(replay, Replay::Undecided(_)) && identity.shares_place(later);
    }
    retrial.unseen.is_some() && identity.route == later.route
}

fn warning_of(earlier: &Earlier, subject: &Subject) -> Option<String> {
    let is_promoted = earlier.id.is_none();
    match &earlier.replay {
        Replay::Unfit(why) => Some(format!("not tried in this campaign: {why}")),
        Replay::Undecided(why) if is_promoted => Some(format!("undecided: {why}")),
        // A saved bug of a test needs no warning, because new trials decide it.
        Replay::Passes(missed) if is_promoted || !subject.has_test() => missed.clone(),
        _ => None,
    }
}
