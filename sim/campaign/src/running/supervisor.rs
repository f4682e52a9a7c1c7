//! Hands a campaign's seeds to its workers, shows their progress, and tells each failure as soon as it is seen.

use std::{collections::BTreeSet, time::Duration};

use dacapo_core::{planted::Bug, readable::readable};
use dacapo_harness::{
    Engine,
    campaigns::{
        end::CampaignEnd,
        result::{SeedFailure, SeedResult},
        schedule::Workers,
        tally::Tally,
        workers::{Message, Pool},
    },
    findings::acceptance::Acceptance,
    runs::marks::Mark,
};
use dacapo_picture::words::list_some;
use dacapo_terminal::{Progress, ProgressState, Terminal, bad, interrupt::Interrupt, stopwatch::Stopwatch};
use serde::Serialize;

use crate::{
    bugs::{base::saver::FailureSaver, earlier::Earlier},
    output::{
        provenance::Provenance,
        work_directory::{RunStart, WorkDirectory},
    },
    running::{CampaignConfig, alarm::Alarm, trials},
    seed::Seed,
};

/// The workers of a running campaign, and the progress that is shown of them.
pub(super) struct Supervisor<'a> {
    pub(super) terminal: &'a Terminal,
    pub(super) config: &'a CampaignConfig,
    pub(super) provenance: &'a Provenance,
    pub(super) expected: &'a [Mark],
    pub(super) pool: Pool,
    pub(super) jobs: usize,
    pub(super) directory: WorkDirectory,
    pub(super) interrupt: Interrupt,
    pub(super) watch: &'a Stopwatch,
    pub(super) time: Option<Duration>,
    pub(super) progress: Progress,
    pub(super) status: ProgressState,
    pub(super) alarm: Alarm<'a>,
    pub(super) saver: &'a mut FailureSaver,
    /// The saved bugs that still fail, and whose stories are printed if the campaign does not end soon.
    pub(super) pending_stories: Vec<&'a Earlier>,
    /// A violation that `Schedule` has not taken yet.
    pub(super) new_violation: Option<SeedResult>,
    /// The seeds whose violations were reported.
    pub(super) reported_seeds: Vec<u64>,
    /// The findings of trials that were printed. Many trials of one route have the same finding.
    pub(super) printed_findings: BTreeSet<String>,
    /// Returns how many trials are to be run, once that is known.
    pub(super) trial_count: &'a dyn Fn() -> Option<u64>,
    /// The results so far, if the seeds do not run in ascending order.
    pub(super) unsorted: Option<Vec<SeedResult>>,
    pub(super) has_added_seeds: bool,
}

impl Workers<anyhow::Error> for Supervisor<'_> {
    fn jobs(&self) -> usize {
        self.jobs
    }

    fn start(&mut self, seed: u64) -> anyhow::Result<()> {
        self.directory.record_start(&RunStart {
            seed: Seed(seed),
            scenario: &self.config.subject,
            profile: &self.config.profile,
            bug: self.config.bug.map(Bug::name),
            commit: &self.provenance.commit,
        })?;
        self.pool.submit(seed);
        Ok(())
    }

    fn wait(&mut self, so_far: &Tally) -> anyhow::Result<Option<SeedResult>> {
        self.status.missing_marks = so_far.missing(self.expected).into_iter().map(str::to_owned).collect();
        // The progress of a trial is not shown, because it stands still while the trial's baselines run.
        self.status.pulse = self.pool.pulse().filter(|_| !self.status.has_test);
        self.status.total = (self.trial_count)().or(self.status.total);
        self.progress.show(self.terminal, &self.status);
        for earlier in self.pending_stories.extract_if(.., |it| it.story_delay() < Some(self.watch.elapsed())) {
            self.progress.suspend(|| earlier.print_failure(self.terminal));
        }
        // A worker sends `Seen` as soon as a run has a violation, and `Done` when it has also examined the run.
        let result = match self.pool.receive() {
            None | Some(Message::Running(_)) => return Ok(None),
            Some(Message::Seen(result)) => {
                self.status.failed += 1;
                if trials::finding_label(&result).is_none_or(|finding| self.printed_findings.insert(finding)) {
                    self.progress.suspend(|| self.alarm.raise(Some(self.saver), &result));
                }
                self.reported_seeds.push(result.seed);
                self.new_violation = Some(result);
                return Ok(None);
            }
            Some(Message::Done(result)) => result,
        };
        self.status.done += 1;
        self.status.simulated_s += result.simulated_us as f64 / 1e6;
        let (word, why) = match &result.failure {
            Some(SeedFailure::Undecided(why)) => ("undecided", why.lines().next().unwrap_or_default()),
            Some(SeedFailure::Differs(_) | SeedFailure::Harness(_)) => {
                self.status.failed += u64::from(!self.reported_seeds.contains(&result.seed));
                ("failed", result.failed().unwrap_or_default())
            }
            None | Some(SeedFailure::Violated(_) | SeedFailure::Unusable(_)) => return Ok(Some(result)),
        };
        let run = self.config.subject.run_noun();
        self.progress
            .suspend(|| self.terminal.aside(format_args!("{} {run} {}: {}", bad(word), result.seed, readable(why))));
        Ok(Some(result))
    }

    fn seen(&mut self) -> Option<SeedResult> {
        self.new_violation.take()
    }

    fn counted(&mut self, result: &SeedResult) {
        if let Some(results) = &mut self.unsorted {
            results.push(result.clone());
        }
        if self.terminal.is_json() {
            self.progress.suspend(|| SeedLine::write(self.terminal, result));
        }
    }

    fn announce_round(&mut self, seeds: &[u64], so_far: &Tally) {
        if !std::mem::replace(&mut self.has_added_seeds, true) {
            let note = "too little is tested so far, so further seeds follow, with all faults";
            self.progress.suspend(|| self.terminal.aside(note));
        }
        self.status.total = Some(so_far.seeds + seeds.len() as u64);
    }

    fn is_time_over(&self) -> bool {
        self.time.is_some_and(|time| self.watch.elapsed() >= time)
    }

    fn is_interrupted(&self) -> bool {
        // An interruption waits until the first violation has been read, because that decides the verdict.
        let awaits_first_violation = || self.reported_seeds.is_empty() && self.pool.has_unread_violation();
        self.interrupt.is_set() && !awaits_first_violation()
    }
}

impl Supervisor<'_> {
    /// Counts the results again, sorted by seed, so that no fingerprint or finding's seed depends on which routes ran first.
    pub(super) fn sorted_tally(&mut self) -> Option<Tally> {
        let mut results = self.unsorted.take()?;
        let mut tally = Tally::of(&self.config.profile);
        results.sort_by_key(|result| result.seed);
        for result in results {
            tally.add(result);
        }
        Some(tally)
    }

    /// Ends the workers, and removes the progress bar.
    pub(super) fn finish(mut self, ended: CampaignEnd, tally: &Tally) {
        self.progress.finish();
        // A user who interrupts a campaign wants its results now, and can run `shrink` and `blame` later.
        if ended == CampaignEnd::Interrupted {
            self.saver.stop_shrinking();
        }
        let run = self.config.subject.run_noun();
        self.reported_seeds.retain(|seed| tally.failed.iter().all(|result| result.seed != *seed));
        if !self.reported_seeds.is_empty() {
            let seeds = list_some(self.reported_seeds.iter().map(u64::to_string));
            self.terminal
                .aside(format_args!("not kept, since the results end earlier: {run} {seeds}; --keep-going keeps all"));
        }
        let seeds: Vec<String> = self.pool.in_flight().map(|seed| seed.to_string()).collect();
        if ended == CampaignEnd::Interrupted && !seeds.is_empty() {
            let noun = crate::report::pluralise(seeds.len(), run);
            self.terminal.note(format_args!("interrupted while running {noun} {}", seeds.join(", ")));
        }
    }
}

/// The result of a seed, for `--json`.
#[derive(Serialize)]
pub(super) struct SeedLine<'a> {
    seed: u64,
    engine: Engine,
    passed: bool,
    property: Option<&'a str>,
    step: Option<u64>,
    fingerprint: String,
    simulated_s: f64,
    events: u64,
    records: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    accepted: Option<&'a Acceptance>,
}

impl<'a> SeedLine<'a> {
    pub(super) fn write(terminal: &Terminal, result: &'a SeedResult) {
        let line = Self {
            seed: result.seed,
            engine: result.engine,
            passed: result.failure.is_none() && result.accepted.is_none(),
            property: result.failed(),
            step: result.violated().map(|violated| violated.step),
            fingerprint: format!("{:016x}", result.fingerprint),
            simulated_s: result.simulated_us as f64 / 1e6,
            events: result.events,
            records: result.records,
            accepted: result.accepted.as_ref(),
        };
        terminal.object("seed", &line);
    }
}
