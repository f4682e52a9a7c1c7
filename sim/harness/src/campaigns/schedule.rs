//! The driver of every campaign: it gives seeds to workers, and counts their results in the order of the seeds.
//!
//! After a failure no later seed is started, and the earlier ones are completed. The results end with the first failing
//! seed, so that they are the same whatever the number of workers. An undecided seed ends nothing.
//!
//! A violation counts from the moment that it is seen, whatever becomes of the runs that explain it.
//!
//! A campaign with light seeds that has tested too little goes on with further seeds, which have all faults.

use std::collections::BTreeMap;

use super::{
    end::{CampaignEnd, Coverage},
    extent::Extent,
    goal::Goal,
    mix,
    result::{SeedFailure, SeedResult},
    tally::Tally,
    verdict::Verdict,
};
use crate::{
    campaigns::partition::{JournalError, Partition, share::Share},
    runs::engine::Engine,
};

/// Runs the seeds of a campaign, on the calling thread, other threads or processes. An error ends the campaign.
pub trait Workers<E> {
    /// How many seeds can run at once.
    fn jobs(&self) -> usize;

    /// Starts a seed.
    fn start(&mut self, seed: u64) -> Result<(), E>;

    /// Waits for the result of any started seed. Returns `None` if the campaign should check for an interrupt first.
    fn wait(&mut self, so_far: &Tally) -> Result<Option<SeedResult>, E>;

    /// Takes the result of a seed that has violated a property and is still being examined, if there is a new one.
    fn seen(&mut self) -> Option<SeedResult> {
        None
    }

    /// Called when a result is counted, in the order of the seeds.
    fn counted(&mut self, result: &SeedResult);

    /// Called before a round of further seeds starts.
    fn announce_round(&mut self, _seeds: &[u64], _so_far: &Tally) {}

    /// Whether the campaign should end with the seeds that are running.
    fn is_time_over(&self) -> bool {
        false
    }

    /// Whether the campaign should end at once, without the seeds that are running.
    fn is_interrupted(&self) -> bool {
        false
    }
}

/// Which seeds a campaign runs, and when it ends.
pub struct Schedule<'a> {
    /// What the seeds are meant to test.
    pub goal: &'a Goal,
    /// All seeds, in order; there may be no end to them.
    pub seeds: &'a mut dyn Iterator<Item = u64>,
    /// The engine of a seed.
    pub engine_of: &'a dyn Fn(u64) -> Engine,
    /// Whether to go on after a failure.
    pub keep_going: bool,
    /// Ends the campaign when all marks are reached, and this many seeds have shown nothing new.
    pub until_covered: Option<u64>,
    /// The partition that is run here, if other machines run the other seeds.
    pub share: Option<&'a mut Share>,
}

impl Schedule<'_> {
    /// Runs the seeds, and adds their results to the tally.
    pub fn run<E: From<JournalError>>(self, workers: &mut dyn Workers<E>, tally: &mut Tally) -> Result<CampaignEnd, E> {
        let Self { goal, seeds, engine_of, keep_going, until_covered, share } = self;
        let may_add_seeds = goal.has_light_seeds && !goal.is_sample && share.is_none();
        let mut started = Vec::new();
        let seeds = &mut seeds.inspect(|seed| started.extend(may_add_seeds.then_some(*seed)));
        let mut ended =
            Schedule { goal, seeds, engine_of, keep_going, until_covered, share }.run_round(workers, tally)?;
        if ended != CampaignEnd::SeedsDone {
            return Ok(ended);
        }
        for round in mix::making_up_for(goal.is_of_programs, &started) {
            let has_tested_enough = Verdict::of(goal, &Extent::default(), tally, ended).untested().is_empty();
            let is_settled = !tally.failed.is_empty() || !tally.gaps.is_empty();
            if has_tested_enough || is_settled || ended != CampaignEnd::SeedsDone {
                break;
            }
            workers.announce_round(&round, tally);
            let seeds = &mut round.into_iter();
            let further = Schedule { goal, seeds, engine_of, keep_going, until_covered: None, share: None };
            ended = further.run_round(workers, tally)?;
        }
        Ok(ended)
    }

    fn run_round<E: From<JournalError>>(
        self,
        workers: &mut dyn Workers<E>,
        tally: &mut Tally,
    ) -> Result<CampaignEnd, E> {
        let Self { goal, seeds, engine_of, keep_going, until_covered, mut share } = self;
        let mut until_covered = until_covered.map(|quiet| Coverage::of(&goal.marks, quiet));
        tally.is_part = share.is_some();
        let mut own_seeds = share.as_deref().map_or(Partition::WHOLE, Share::partition).deal(seeds, engine_of);
        // Each seed has an index among all seeds. `running` holds (index, seed), and both maps are keyed by the index.
        // A result stays in `waiting` until all earlier seeds have ended. `seen` holds violations that are still being examined.
        let mut running: Vec<(u64, u64)> = Vec::new();
        let mut waiting: BTreeMap<u64, SeedResult> = BTreeMap::new();
        let mut seen: BTreeMap<u64, SeedResult> = BTreeMap::new();
        let mut has_failed = false;
        loop {
            let is_interrupted = workers.is_interrupted();
            if is_interrupted {
                waiting.append(&mut seen);
            }
            // Counts the results that no running seed precedes. After an interrupt, it waits for none.
            let first_running = running.first().filter(|_| !is_interrupted).map_or(u64::MAX, |(index, _)| *index);
            while let Some(next) = waiting.first_entry().filter(|next| *next.key() < first_running) {
                let result = next.remove();
                workers.counted(&result);
                // After an unusable plan, other seeds would only report the same error.
                let is_unusable = matches!(result.failure, Some(SeedFailure::Unusable(_)));
                let is_last = !keep_going && result.ends_campaign();
                tally.add(result);
                let is_covered = until_covered.as_mut().is_some_and(|coverage| coverage.is_complete(tally));
                if is_covered || is_unusable || is_last {
                    let end = if is_covered { CampaignEnd::Covered } else { CampaignEnd::FirstFailure };
                    return Ok(if is_interrupted { CampaignEnd::Interrupted } else { end });
                }
            }
            if is_interrupted {
                return Ok(CampaignEnd::Interrupted);
            }
            // Starts seeds for the idle workers.
            let is_time_over = workers.is_time_over();
            while !is_time_over
                && (keep_going || !has_failed)
                && running.len() < workers.jobs()
                && let Some((index, seed)) = own_seeds.next()
            {
                if let Some(share) = &mut share {
                    share.begun(index, seed)?;
                }
                workers.start(seed)?;
                running.push((index, seed));
            }
            if running.is_empty() {
                return Ok(match until_covered {
                    _ if is_time_over => CampaignEnd::TimeOver,
                    Some(_) => CampaignEnd::CapReached,
                    None => CampaignEnd::SeedsDone,
                });
            }
            // Takes the result of a seed that has ended, or else the violation of one that is still running.
            let ended = workers.wait(tally)?;
            let has_ended = ended.is_some();
            let Some(mut result) = ended.or_else(|| workers.seen()) else { continue };
            let slot = running.iter().position(|(_, seed)| *seed == result.seed);
            let slot = slot.expect("workers run the seeds that they were given");
            let (index, _) = if has_ended { running.remove(slot) } else { running[slot] };
            // A violation that was seen stands, even if the runs that were to explain it have failed.
            if let Some(violated) = seen.remove(&index)
                && matches!(result.failure, Some(SeedFailure::Harness(_) | SeedFailure::Unusable(_)))
            {
                result = violated;
            }
            if let Some(share) = &mut share {
                share.done(index, &result)?;
            }
            has_failed |= result.ends_campaign();
            let results = if has_ended { &mut waiting } else { &mut seen };
            results.insert(index, result);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runs::marks::{Mark, Needs};

    /// Workers that end the seed first that was started last.
    #[derive(Default)]
    struct Reversed {
        jobs: usize,
        failing: &'static [u64],
        /// It is interrupted after so many results.
        patience: Option<usize>,
        running: Vec<u64>,
        ended: usize,
        counted: Vec<u64>,
    }

    impl Workers<JournalError> for Reversed {
        fn jobs(&self) -> usize {
            self.jobs
        }

        fn start(&mut self, seed: u64) -> Result<(), JournalError> {
            self.running.push(seed);
            Ok(())
        }

        fn wait(&mut self, _: &Tally) -> Result<Option<SeedResult>, JournalError> {
            self.ended += 1;
            Ok(self.running.pop().map(|seed| {
                let marks: &[(&str, u64)] = match seed {
                    1 => &[("parked", 1)],
                    4 => &[("late", 1)],
                    _ => &[],
                };
                let failure = self.failing.contains(&seed).then(|| SeedFailure::Differs(String::new()));
                SeedResult { failure, ..SeedResult::reaching(seed, marks) }
            }))
        }

        fn counted(&mut self, result: &SeedResult) {
            self.counted.push(result.seed);
        }

        fn is_interrupted(&self) -> bool {
            self.patience == Some(self.ended)
        }
    }

    fn run(mut workers: Reversed, keep_going: bool, until_covered: Option<u64>) -> (CampaignEnd, Vec<u64>) {
        let (engine_of, mut goal) = (&|_| Engine::Event, Goal::default());
        goal.marks = vec![Mark { name: "parked", risk: "", needs: Needs::Nothing }];
        let schedule = Schedule { goal: &goal, seeds: &mut (1..=4), engine_of, keep_going, until_covered, share: None };
        (schedule.run(&mut workers, &mut Tally::default()).expect("there is no journal"), workers.counted)
    }

    #[test]
    fn the_order_in_which_results_come_changes_nothing() {
        for jobs in 1..=4 {
            let workers = |failing| Reversed { jobs, failing, ..Reversed::default() };
            assert_eq!(run(workers(&[]), false, Some(2)), (CampaignEnd::Covered, vec![1, 2, 3]));
            assert_eq!(run(workers(&[2, 4]), false, None), (CampaignEnd::FirstFailure, vec![1, 2]));
            assert_eq!(run(workers(&[2, 4]), true, None), (CampaignEnd::SeedsDone, vec![1, 2, 3, 4]));
        }
    }

    #[test]
    fn an_interrupted_campaign_counts_the_seeds_that_have_ended() {
        let workers = Reversed { jobs: 2, patience: Some(2), ..Reversed::default() };
        assert_eq!(run(workers, false, None), (CampaignEnd::Interrupted, vec![2, 3]));
    }
}
