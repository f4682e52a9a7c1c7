//! The scripts in which hours pass: that of the circumstance, and those that wait for a scheduled job.

use std::collections::BTreeMap;

use dacapo_harness::plan::{Aim, Hold, ScheduledJob, Trial};
use dacapo_picture::words::count;
use serde::{Deserialize, Serialize};

use super::{Move, Part, REST_US, Script, Stage, Way, Writer, staged};

/// The longest wait. It is a night, and more than the 8 hours after which `MySQL` closes an idle connection.
pub(crate) const HOURS_US: u64 = 9 * 3_600_000_000;

/// The controls of "hours pass": only seconds pass, or a little more than the longest leap passes without any.
pub(crate) const WITHOUT_HOURS: Way = Way::Control(0);
pub(crate) const WITHOUT_LEAPS: Way = Way::Control(1);
const WITHOUT_LEAPS_US: u64 = 35 * 60_000_000;

/// The rival of a job comes right after the request that leaves the work.
pub(crate) const LONG_BEFORE_JOB: Way = Way::Control(2);

/// What has happened during the long waits of a run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct WaitReport {
    /// How often applications have made each shape of write.
    pub(crate) writes: BTreeMap<u64, u32>,
    /// A leap may have broken something that real hours would have left alone.
    pub(crate) is_disturbed: bool,
}

/// Such as `30 minutes`, rounded down.
pub(crate) fn in_words(us: u64) -> String {
    match us / 1_000_000 {
        seconds @ ..120 => count(seconds, "second", "seconds"),
        seconds @ ..7_200 => format!("{} minutes", seconds / 60),
        seconds => format!("{} hours", seconds / 3_600),
    }
}

impl Script {
    /// It shows all that programs do in the hours after the first tried request. A trial of a job equals it up to its step.
    pub(crate) fn of_timers(trial: &Trial) -> Self {
        let mut writer = Writer { trial, moves: vec![Move::Trace] };
        writer.send_all(Part::Before, &trial.before);
        writer.pause();
        writer.moves.extend([Move::BranchPoint, Move::KeepHabits]);
        writer.leave_work();
        writer.moves.push(Move::Pass(HOURS_US));
        staged(Self(writer.moves), trial)
    }
}

impl Writer<'_> {
    /// After the baseline script and the wait, the reads come with their old logins. Then all requests come anew.
    pub(super) fn hours_later(&mut self, us: u64, way: Way) {
        let trial = self.trial;
        self.moves.push(match way {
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

    /// The request, its job with any rival, hours for all that may follow, and the look.
    pub(super) fn scheduled(&mut self, job: &ScheduledJob, way: Way, rest_us: u64) {
        let trial = self.trial;
        let step = match (&trial.aim, way) {
            (Some(Aim::Hold(hold)), Way::AsTried) => Some((hold.step.clone(), job.hold_us)),
            (Some(Aim::Hold(hold)), Way::BeforeWork) => {
                hold.start_of_work.clone().map(|start| (start, job.hold_us.min(REST_US)))
            }
            _ => None,
        };
        if let Some((step, lead_us)) = step {
            let mut hold = Hold::of(step);
            (hold.lead_us, hold.is_in_background) = (lead_us, true);
            self.moves.push(Move::Aim(Aim::Hold(hold)));
        }
        if way != Way::Omitted {
            self.leave_work();
        }
        let log_ins: Vec<u32> = trial.before.iter().copied().filter(|id| trial.log_ins.contains(id)).collect();
        let until_job_us = job.due_us + 2 * REST_US;
        let mut left_us = until_job_us + HOURS_US + rest_us;
        if let Some(&rival) = trial.tried.get(1).filter(|_| way != Way::InTurn(&[0])) {
            if way != LONG_BEFORE_JOB {
                self.moves.push(Move::PassUntilHeld(until_job_us));
                left_us -= until_job_us;
            }
            self.send_all(Part::LogIn, &log_ins);
            self.moves.extend([Move::ShareResponse, Move::Send(Part::Tried(1), rival)]);
        }
        self.moves.extend([Move::Pass(left_us), Move::Reach(Stage::Idle), Move::Rest(REST_US / 2)]);
        self.send_all(Part::LogIn, &log_ins);
        self.look(Part::Look);
    }

    fn leave_work(&mut self) {
        let send = Move::Send(Part::Tried(0), self.trial.tried[0]);
        self.moves.extend([Move::Reach(Stage::Sent), send, Move::Reach(Stage::Answered)]);
    }
}
