//! Lets a user pause a run (a *hold*) and look inside. This is the command's or test's side; `supervisor/hold.rs` is the other.
//!
//! | module | content |
//! |---|---|
//! | `action`, `console` | the commands available at a hold; the prompt |
//! | `terminal`, `gdb` | who owns the terminal; the debugger |
//! | `wire` | the messages to and from the supervisor |

mod action;
mod console;
mod gdb;
#[allow(
    unsafe_code,
    reason = "it sets a handler and a terminal's settings for a while; each block says why it is right"
)]
mod terminal;
pub(crate) mod wire;

use std::{
    io::{self, IsTerminal as _},
    os::unix::net::UnixStream,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};

use dacapo_core::{
    Timestamp,
    trace::{InProgram, What},
};
use dacapo_harness::{
    Outcome, Plan, PlanError, Profile, RunOptions, Runner,
    entry::simulation::SetupError,
    runs::{recorder::Keep, run::calls::Calls},
};
use dacapo_properties::Scenario;

use self::{action::Action, console::Console, gdb::Gdb};
use crate::attendance::{Attendance, Stop, Target};

/// The value of `hold` that asks to hold at the violation.
const VIOLATION: &str = "violation";

/// Who attends a run. It is the [`RunOptions::attendant`] of the runs of an [`Attended`].
pub(crate) struct Attendant {
    pub(crate) attendance: Attendance,
    console: Arc<Mutex<Console>>,
}

impl Attendant {
    pub(crate) fn of(options: &RunOptions) -> Option<&Self> {
        options.attendant.as_deref()?.downcast_ref()
    }

    /// Lets the user respond to a supervisor that has stopped. Returns an error if the user quits the run.
    pub(crate) fn handle_stop(&self, stop: Stop, socket: &UnixStream) -> io::Result<()> {
        self.console.lock().unwrap_or_else(PoisonError::into_inner).handle_stop(stop, socket)
    }
}

/// Wraps the runner of a test that repeats one seed, if `DACAPO_HOLD` asks for a hold.
pub(crate) fn of_test(runner: &dyn Runner) -> Result<Option<Box<dyn Runner + '_>>, SetupError> {
    const NAME: &str = "DACAPO_HOLD";
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    let error = |reason| SetupError::Environment { name: NAME, reason };
    match (variable("DACAPO_SEED"), variable(NAME)) {
        (_, None) => Ok(None),
        (None, Some(_)) => Err(error("only one run can hold; name it with DACAPO_SEED".to_owned())),
        (Some(_), hold) => Ok(Some(Box::new(Attended::new(runner, hold.as_deref(), &[]).map_err(error)?))),
    }
}

/// A runner whose first run holds at a given point, and gives the terminal to Python's `breakpoint()`. Its later runs
/// repeat what was typed into pdb.
#[doc(hidden)]
pub struct Attended<'a> {
    runner: &'a dyn Runner,
    is_enabled: bool,
    holds_at_violation: bool,
    has_begun: AtomicBool,
    console: Arc<Mutex<Console>>,
}

impl<'a> Attended<'a> {
    /// `hold` is a time, a step or `violation`. `action` is the command to run there; if it is empty, the user is prompted.
    /// With neither a hold nor a terminal, the runner behaves like the one that it wraps.
    pub fn new(runner: &'a dyn Runner, hold: Option<&str>, action: &[String]) -> Result<Self, String> {
        let awaited = hold.filter(|hold| *hold != VIOLATION).map(action::parse_target).transpose()?;
        let action = (!action.is_empty()).then(|| Action::parse(action)).transpose()?;
        Ok(Self {
            runner,
            is_enabled: hold.is_some() || io::stdin().is_terminal(),
            holds_at_violation: hold == Some(VIOLATION),
            has_begun: AtomicBool::new(false),
            console: Arc::new(Mutex::new(Console { action, awaited, ..Console::default() })),
        })
    }

    /// The exit code of the last action, if the user quit the run before its end.
    pub fn left(&self) -> Option<u8> {
        self.console().quit_code
    }

    /// Whether the user is in the run or has been, and so may have changed it.
    pub fn was_entered(&self) -> bool {
        // The console is locked while the user is at a stop.
        let is_untouched = self.console.try_lock().is_ok_and(|console| !console.has_held && console.typed.is_empty());
        !is_untouched
    }

    fn console(&self) -> MutexGuard<'_, Console> {
        self.console.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns `options` with an attendant. `typed` is fed to pdb without asking; with `None`, the user is asked.
    fn with_attendant(&self, options: &RunOptions, hold: Option<Target>, typed: Option<Vec<String>>) -> RunOptions {
        let attendance = Attendance { console: std::process::id(), hold, typed };
        let attendant = Attendant { attendance, console: Arc::clone(&self.console) };
        RunOptions { attendant: Some(Arc::new(attendant)), ..options.clone() }
    }

    fn attend(
        &self,
        plan: &Plan,
        options: &RunOptions,
        run: impl FnOnce(&RunOptions) -> Result<Outcome, PlanError>,
    ) -> Result<Outcome, PlanError> {
        if !self.is_enabled {
            return run(options);
        }
        if self.has_begun.swap(true, SeqCst) {
            let typed = self.console().typed.clone();
            return run(&self.with_attendant(options, None, Some(typed)));
        }
        if self.holds_at_violation {
            // A first pass, which neither holds nor prompts, finds out where the violation is.
            let options = RunOptions { keep: Keep::All, ..RunOptions::default() };
            let outcome = self.runner.run(plan, &self.with_attendant(&options, None, Some(Vec::new())));
            // Programs that cannot start are held at their first crash, or when the run gives up.
            let unusable = Target::Violation { step: u64::MAX, at_us: 0 };
            self.console().awaited = Some(outcome.as_ref().map_or(unusable, violation_target));
        }
        let hold = self.console().awaited;
        let outcome = run(&self.with_attendant(options, hold, None));
        let mut console = self.console();
        console.gdb.take().map(Gdb::wait);
        if console.quit_code.is_some() {
            return Err(PlanError::Malformed("the run was left before its end, and has no verdict".to_owned()));
        }
        let outcome = outcome?;
        // A hold that is still awaited was never reached.
        if console.awaited.is_some() {
            let (step, at) = (outcome.steps, Timestamp(outcome.simulated.as_micros() as u64));
            let early = format!("the run ended at step {step}, {at}, before it could hold");
            if !console.has_held {
                return Err(PlanError::Malformed(format!("{early}; name an earlier moment, or `{VIOLATION}`")));
            }
            terminal::show(early);
        }
        Ok(outcome)
    }
}

/// Returns where to hold so that the violation is visible. That takes a complete run: the supervisor runs ahead of the judges.
fn violation_target(outcome: &Outcome) -> Target {
    let Some(violation) = outcome.violation.as_deref() else {
        terminal::show("the run violates nothing, so it holds at its end");
        return Target::End;
    };
    let record = |step: u64| outcome.records.iter().find(|record| record.step == step);
    // The engine makes `Compared` and `Applied` records itself, and the supervisor never reaches their steps.
    let step = match record(violation.step).map(|record| &record.what) {
        None | Some(What::Program(InProgram::Compared { .. })) => violation.steps.last().copied(),
        Some(What::Applied { .. }) => Some(violation.step - 1),
        Some(_) => Some(violation.step),
    };
    step.and_then(record).map_or(Target::End, |record| Target::Violation { step: record.step, at_us: record.at.0 })
}

impl Runner for Attended<'_> {
    fn scenario(&self) -> &dyn Scenario {
        self.runner.scenario()
    }

    fn draw_plan(&self, seed: u64, profile: &Profile) -> Plan {
        self.runner.draw_plan(seed, profile)
    }

    fn run(&self, plan: &Plan, options: &RunOptions) -> Result<Outcome, PlanError> {
        self.attend(plan, options, |options| self.runner.run(plan, options))
    }

    fn run_audited(&self, plan: &Plan, options: &RunOptions, calls: &mut Calls) -> Result<Outcome, PlanError> {
        self.attend(plan, options, |options| self.runner.run_audited(plan, options, calls))
    }
}
