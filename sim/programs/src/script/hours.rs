//! The scripts in which hours pass: that of the circumstance "hours pass", and those that wait for a scheduled job.

use std::collections::BTreeMap;

use dacapo_harness::plans::plan::{Aim, Hold, ScheduledJob, Trial};
use dacapo_picture::words::count;
use serde::{Deserialize, Serialize};

use super::{Move, Part, REST_US, Script, SendMode, Stage, Writer, with_loads};

/// The longest wait. It is a night, and more than the 8 hours after which `MySQL` closes an idle connection.
pub(crate) const HOURS_US: u64 = 9 * 3_600_000_000;

/// Control runs of "hours pass": only seconds pass, or a little more than the longest time jump passes without any jump.
pub(crate) const WITHOUT_HOURS: SendMode = SendMode::Control(0);
pub(crate) const WITHOUT_LEAPS: SendMode = SendMode::Control(1);
const WITHOUT_LEAPS_US: u64 = 35 * 60_000_000;

/// A control run in which the rival of a job comes right after the request that leaves work for the job.
pub(crate) const LONG_BEFORE_JOB: SendMode = SendMode::Control(2);

/// What has happened during the long waits of a run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct WaitReport {
    /// How often applications have made each shape of write.
    pub(crate) writes: BTreeMap<u64, u32>,
    /// Whether a time jump may have broken something that real hours would have left alone.
    pub(crate) is_disturbed: bool,
}

/// Formats a duration, such as `30 minutes`, rounded down.
pub(crate) fn in_words(us: u64) -> String {
    match us / 1_000_000 {
        seconds @ ..120 => count(seconds, "second", "seconds"),
        seconds @ ..7_200 => format!("{} minutes", seconds / 60),
        seconds => format!("{} hours", seconds / 3_600),
    }
}

impl Script {
    /// A script that shows all that programs do in the hours after the first tried request. A job's trial equals it up to its step.
    pub(crate) fn for_timers(trial: &Trial) -> Self {
        let mut writer = Writer { trial, moves: vec![Move::Trace] };
        writer.send_all(Part::Before, &trial.before);
        writer.pause();
        writer.moves.extend([Move::BranchPoint, Move::KeepHabits]);
        writer.leave_work();
        writer.moves.push(Move::Pass(HOURS_US));
        with_loads(Self(writer.moves), trial)
    }
}

impl Writer<'_> {
    /// After the baseline script and the wait, the reads are sent with their old logins. Then all requests are sent again.
    pub(super) fn hours_later(&mut self, us: u64, mode: SendMode) {
        let trial = self.trial;
        self.moves.push(match mode {
            WITHOUT_HOURS => Move::Rest(REST_US),
            WITHOUT_LEAPS => Move::Rest(us.min(WITHOUT_LEAPS_US)),
            _ => Move::Pass(us),
        });
        // Requests of these parts are not repeated if they fail.
        self.send_all(Part::Unheard, &trial.look);
        self.moves.push(Move::Renew);
        for ids in [&trial.before, &trial.tried, &trial.after] {
            self.send_all(Part::Before, ids);
        }
    }

    /// Adds the request, its job with any rival, hours for everything that may follow, and the look.
    pub(super) fn add_job(&mut self, job: &ScheduledJob, mode: SendMode, rest_us: u64) {
        let trial = self.trial;
        // The step at which the job is held, and for how long. `BeforeWork` holds it before its first access instead.
        let step = match (&trial.aim, mode) {
            (Some(Aim::Hold(hold)), SendMode::AsTried) => Some((hold.step.clone(), job.hold_us)),
            (Some(Aim::Hold(hold)), SendMode::BeforeWork) => {
                hold.start_of_work.clone().map(|start| (start, job.hold_us.min(REST_US)))
            }
            _ => None,
        };
        if let Some((step, lead_us)) = step {
            let mut hold = Hold::of(step);
            (hold.lead_us, hold.is_in_background) = (lead_us, true);
            self.moves.push(Move::Aim(Aim::Hold(hold)));
        }
        if mode != SendMode::Omitted {
            self.leave_work();
        }
        let log_ins: Vec<u32> = trial.before.iter().copied().filter(|id| trial.log_ins.contains(id)).collect();
        let until_job_us = job.due_us + 2 * REST_US;
        let mut left_us = until_job_us + HOURS_US + rest_us;
        let is_without_rival = mode == SendMode::InTurn(&[0]);
        if let Some(&rival) = trial.tried.get(1).filter(|_| !is_without_rival) {
            if mode != LONG_BEFORE_JOB {
                self.moves.push(Move::PassUntilHeld(until_job_us));
                left_us -= until_job_us;
            }
            self.send_all(Part::LogIn, &log_ins);
            self.moves.extend([Move::ShareResponse, Move::Send(Part::Tried(1), rival)]);
        }
        self.moves.extend([Move::Pass(left_us), Move::Reach(Stage::Idle), Move::Rest(REST_US / 2)]);
        self.send_all(Part::LogIn, &log_ins);
        self.add_look(Part::Look);
    }

    /// Sends the tried request, which leaves work for a scheduled job.
    fn leave_work(&mut self) {
        let send = Move::Send(Part::Tried(0), self.trial.tried[0]);
        self.moves.extend([Move::Reach(Stage::Sent), send, Move::Reach(Stage::Answered)]);
    }
}
