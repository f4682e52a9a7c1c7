//! Decides whether a campaign should have reached a *mark*, which is a notable situation that a run records.
//! A mark that may have been missed by mere chance does not count against the campaign.

use std::collections::BTreeSet;

use super::{Mark, Needs, marks, one_in};
use crate::runs::engine::Engine;

/// With at least this many seeds, a mark that was not reached makes a campaign inconclusive.
pub(crate) const SEEDS_CONCLUSIVE: usize = 100;

/// A mark with a stated frequency is expected after this multiple of the runs that it takes on average. Only one campaign in
/// 22,000 then misses it by chance.
const TIMES: u64 = 10;

/// Counts of a campaign's runs for one mark.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
pub struct Runs {
    /// The runs that had the engine and one of the faults that the mark needs.
    pub could: u64,
    /// Those that reached it.
    pub reached: u64,
}

/// In how many runs each mark could be reached, and was.
#[derive(Debug, Clone, Default)]
pub struct Chances {
    profile: String,
    seeds: usize,
    marks: Vec<(Mark, Runs)>,
}

impl Chances {
    /// For runs of the profile of this name.
    pub(crate) fn of(profile: &str) -> Self {
        Self {
            profile: profile.to_owned(),
            seeds: 0,
            marks: marks().into_iter().map(|mark| (mark, Runs::default())).collect(),
        }
    }

    /// Counts a run on this engine, in which faults of these families began.
    pub(crate) fn add<'a>(
        &mut self,
        engine: Engine,
        begun: impl Iterator<Item = &'a str>,
        reached: impl Fn(&str) -> bool,
    ) {
        self.seeds += 1;
        let begun: BTreeSet<&str> = begun.collect();
        for (mark, runs) in &mut self.marks {
            let could = match mark.needs {
                Needs::Nothing => true,
                Needs::OutOfReach(_) => false,
                // Only the event engine is told apart from the others.
                Needs::On(needed, _) if (needed == Engine::Event) != (engine == Engine::Event) => false,
                Needs::OneOf(families) | Needs::Rare(families) | Needs::On(_, families) | Needs::In(_, families) => {
                    families.is_empty() || families.iter().any(|family| begun.contains(family.name()))
                }
            };
            runs.could += u64::from(could);
            runs.reached += u64::from(reached(mark.name));
        }
    }

    /// Whether these runs should have reached a mark, provided that it is reachable.
    pub(crate) fn expect(&self, mark: &str) -> bool {
        let could = || self.runs().find(|(name, _)| *name == mark).map_or(0, |(_, runs)| runs.could);
        // `one_in` says how many runs it takes on average, if the mark's frequency is stated.
        self.seeds >= SEEDS_CONCLUSIVE && one_in(mark, &self.profile).is_none_or(|runs| could() >= runs * TIMES)
    }

    /// Whether a mark is so rare that it means nothing if these runs did not reach it.
    pub(crate) fn excuse(&self, mark: &str) -> bool {
        one_in(mark, &self.profile).is_some() && !self.expect(mark)
    }

    /// Each mark with its runs.
    pub fn runs(&self) -> impl Iterator<Item = (&'static str, Runs)> {
        self.marks.iter().map(|(mark, runs)| (mark.name, *runs))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{plans::fault::Family, runs::marks::BACKUP_CUT};

    #[test]
    fn a_rare_mark_is_expected_when_enough_runs_could_reach_it() {
        let enough = one_in(BACKUP_CUT, "swarm").expect("it is rare") * TIMES;
        let mut chances = Chances::of("swarm");
        let mut run = |count, begun: Family| {
            (0..count).for_each(|_| chances.add(Engine::Event, [begun.name()].into_iter(), |_| false));
            (chances.expect(BACKUP_CUT), chances.expect("conflict"))
        };
        assert_eq!(run(99, Family::Reset), (false, false));
        assert_eq!(run(1, Family::Reset), (false, true), "no run had the fault");
        assert_eq!(run(enough - 1, Family::BackupCutShort), (false, true));
        assert_eq!(run(1, Family::BackupCutShort), (true, true));
    }
}
