//! Pauses (*holds*) a run so that a person can inspect it, and executes the commands from their console.
//! No simulated process runs during a hold.

use std::io::{self, Write as _};

use dacapo_core::{narrate, trace::Record};
use dacapo_preload::attended::Pause;

use super::{Run, US_NS, process::Turn};
use crate::{
    attendance::{HeldHost, HoldState, Order, Reply, Stop, Target},
    hold::wire,
    observe::protocols::secrets::masked,
    run_request::{Ending, Line, RunRequest},
};

pub(super) struct HoldControl {
    /// Where the run is to be held next.
    target: Option<Target>,
    /// How many lines pdb has read.
    lines_typed: usize,
    /// A console command has changed the run, so nothing more is reported about it.
    pub(super) is_spent: bool,
}

impl HoldControl {
    pub(super) fn new(request: &RunRequest) -> Self {
        Self { target: request.attendance.as_ref().and_then(|it| it.hold), lines_typed: 0, is_spent: false }
    }
}

impl Run<'_> {
    /// Holds if the record has reached the target step. This must happen before the record is reported, because the
    /// engine stops reading after a violation.
    pub(super) fn hold_at_record(&mut self, record: &Record) -> io::Result<()> {
        match self.holding.target {
            Some(Target::Step(step) | Target::Violation { step, .. }) if step <= record.step => {
                let text = format!("{}: {}", record.node, narrate::line(record).text);
                self.hold(self.details.trial.as_ref().map(|trial| masked(&text, &trial.secrets)).unwrap_or(text))
            }
            _ => Ok(()),
        }
    }

    /// The earliest time at which a hold with a time target can begin. `u64::MAX` if there is no such target.
    pub(super) fn hold_time_ns(&self) -> u64 {
        let Some(Target::Time(us)) = self.holding.target else { return u64::MAX };
        self.origin_ns.unwrap_or(self.now_ns).saturating_add(us.saturating_mul(US_NS))
    }

    /// Holds if the clock has just jumped past the target time. The clock is set back to that time during the hold.
    pub(super) fn hold_at_time(&mut self) -> io::Result<()> {
        let resume_ns = self.now_ns;
        while self.hold_time_ns() < resume_ns {
            self.now_ns = self.hold_time_ns();
            self.hold(String::new())?;
            self.now_ns = resume_ns;
        }
        Ok(())
    }

    pub(super) fn hold_at_end(&mut self, ending: Ending) -> io::Result<Ending> {
        if matches!(self.holding.target, Some(Target::End | Target::Violation { .. })) {
            self.hold("the run ends".to_owned())?;
        }
        Ok(ending)
    }

    /// Gives host `n` its turn. The turn may pause for the person, at a debugger prompt or at a crash.
    pub(super) fn run_turn(&mut self, n: usize, horizon_ns: u64, mut has_mail: bool) -> io::Result<Option<Turn>> {
        loop {
            let horizon_ns = horizon_ns.min(self.hold_time_ns());
            let turn = self.hosts[n].run(self.now_ns, horizon_ns, std::mem::take(&mut has_mail));
            let pause = self.hosts[n].process.as_ref().map(|it| it.page.life().take_pause());
            match (pause, self.holding.target) {
                (Some(Pause::Prompt), _) => self.answer_prompt(n)?,
                (Some(Pause::Crash), Some(Target::Violation { at_us, .. })) if at_us <= self.plan_us() => {
                    self.hold(format!("a process of {} crashes", self.names[n]))?;
                }
                // This is not the crash to be inspected, so the turn goes on.
                (Some(Pause::Crash), _) => {}
                _ => return Ok(turn),
            }
        }
    }

    /// Gives pdb its next input line, from the saved lines or from the console. The default is `continue`.
    fn answer_prompt(&mut self, n: usize) -> io::Result<()> {
        let line = match self.request.attendance.as_ref().and_then(|it| it.typed.as_ref()) {
            Some(typed) => typed.get(self.holding.lines_typed).cloned(),
            None if self.holding.is_spent => None,
            None => {
                let output =
                    self.hosts[n].process.as_mut().map(|it| it.inbox.take_unshown()).transpose()?.unwrap_or_default();
                self.stop(Stop::Prompt { host: self.names[n].to_string(), at_us: self.plan_us(), output })?;
                if let (Order::Type(line), _) = wire::receive(self.out.get_ref())? { Some(line) } else { None }
            }
        };
        self.holding.lines_typed += 1;
        if let Some(process) = &self.hosts[n].process {
            process.page.life().type_line(format!("{}\n", line.as_deref().unwrap_or("continue")).as_bytes());
        }
        Ok(())
    }

    /// Tells the console that the run has stopped.
    fn stop(&mut self, stop: Stop) -> io::Result<()> {
        self.report(&Line::Stop(stop))?;
        self.out.flush()
    }

    /// Serves the console until it resumes the run. `after` says what has just happened. Fails if the console has disconnected.
    fn hold(&mut self, after: String) -> io::Result<()> {
        self.holding.target = None;
        self.hosts.iter_mut().filter_map(|host| host.process.as_mut()).for_each(|it| it.may_be_traced = true);
        self.stop(Stop::Held(HoldState { step: self.step, at_us: self.plan_us(), after, hosts: self.held_hosts() }))?;
        loop {
            let result = match wire::receive(self.out.get_ref())? {
                (Order::Continue(target), _) => {
                    self.holding.target = target;
                    return Ok(());
                }
                (Order::Exec(n, words), stdio) => self.exec(n, &words, stdio),
                (Order::Copy(n, to), _) => self.machines.export(&self.specs[n], &to).map(|()| 0),
                // A Ctrl-C may arrive just after its command has ended.
                (Order::Interrupt | Order::Type(_), _) => continue,
            };
            let reply: Reply = (result.map_err(|error| error.to_string()), self.held_hosts());
            wire::send(self.out.get_ref(), &reply, &[])?;
        }
    }

    fn held_hosts(&self) -> Vec<HeldHost> {
        let hosts = self.specs.iter().zip(&self.hosts).map(|(spec, host)| {
            let mut processes = Vec::new();
            if let Some(life) = host.process.as_ref().map(|process| process.page.life()) {
                processes.extend(life.processes());
                // The process that has the turn comes first.
                processes.sort_by_key(|process| *process != life.progress().0);
            }
            HeldHost { name: spec.name.to_string(), service: spec.service.to_string(), processes }
        });
        hosts.collect()
    }
}
