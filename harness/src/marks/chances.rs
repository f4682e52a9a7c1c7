//! Whether a mark was to be expected of a campaign. One that chance alone may have kept away says nothing against it.

use std::collections::BTreeSet;

use super::{Mark, Needs, marks};
use crate::{campaign::SEEDS_CONCLUSIVE, engine::Engine};

/// A mark with a stated frequency is expected after so many times the runs that it takes on average. Chance alone then
/// keeps it away from one campaign in 22,000.
const TIMES: u64 = 10;

/// The stated frequency of a mark: of the runs that can reach it, one in so many does.
pub fn one_in(mark: &str) -> Option<u64> {
    FREQUENCIES.iter().find(|(name, _)| *name == mark).map(|(_, runs)| *runs)
}

const FREQUENCIES: &[(&str, u64)] = &[];

/// The runs of a campaign, as one mark sees them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize)]
pub struct Runs {
    /// Those that had the engine and one of the faults that it needs.
    pub could: u64,
    /// Those that reached it.
    pub reached: u64,
}

/// In how many runs each mark could be reached, and was.
#[derive(Debug, Clone)]
pub struct Chances {
    seeds: usize,
    marks: Vec<(Mark, Runs)>,
}

impl Default for Chances {
    fn default() -> Self {
        Self { seeds: 0, marks: marks().into_iter().map(|mark| (mark, Runs::default())).collect() }
    }
}

impl Chances {
    /// Counts a run on this engine, in which faults of these families began.
    pub fn add<'a>(&mut self, engine: Engine, begun: impl Iterator<Item = &'a str>, reached: impl Fn(&str) -> bool) {
        self.seeds += 1;
        let begun: BTreeSet<&str> = begun.collect();
        for (mark, runs) in &mut self.marks {
            let could = match mark.needs {
                Needs::Nothing => true,
                Needs::OutOfReach(_) => false,
                Needs::On(needed, _) if (needed == Engine::Event) != (engine == Engine::Event) => false,
                Needs::OneOf(families) | Needs::Rare(families) | Needs::On(_, families) | Needs::In(_, families) => {
                    families.is_empty() || families.iter().any(|family| begun.contains(family.name()))
                }
            };
            runs.could += u64::from(could);
            runs.reached += u64::from(reached(mark.name));
        }
    }

    /// Whether these runs should have reached a mark that is in their reach.
    pub fn expect(&self, mark: &str) -> bool {
        let could = || self.runs().find(|(name, _)| *name == mark).map_or(0, |(_, runs)| runs.could);
        self.seeds >= SEEDS_CONCLUSIVE && one_in(mark).is_none_or(|runs| could() >= runs * TIMES)
    }

    /// Each mark with its runs.
    pub fn runs(&self) -> impl Iterator<Item = (&'static str, Runs)> {
        self.marks.iter().map(|(mark, runs)| (mark.name, *runs))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{fault::Family, marks::BACKUP_CUT};

    #[test]
    fn a_rare_mark_is_expected_when_enough_runs_could_reach_it() {
        let enough = one_in(BACKUP_CUT).expect("it is rare") * TIMES;
        let mut chances = Chances::default();
        let mut run = |count, begun: Family| {
            (0..count).for_each(|_| chances.add(Engine::Event, [begun.name()].into_iter(), |_| false));
            (chances.expect(BACKUP_CUT), chances.expect("conflict"))
        };
        assert_eq!(run(99, Family::Reset), (false, false));
        assert_eq!(run(1, Family::Reset), (false, true), "no run had the fault");
        assert_eq!(run(enough - 1, Family::BackupCutShort), (false, true));
        assert_eq!(run(1, Family::BackupCutShort), (true, true));
    }

    #[test]
    fn frequencies_are_of_marks_and_every_rare_mark_has_one() {
        let marks = marks();
        for (name, _) in FREQUENCIES {
            assert!(marks.iter().any(|mark| mark.name == *name), "{name}");
        }
        for mark in marks.iter().filter(|mark| matches!(mark.needs, Needs::Rare(_))) {
            assert!(one_in(mark.name).is_some(), "{}", mark.name);
        }
    }
}
