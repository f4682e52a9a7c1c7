//! Runs a user's command inside a host of a paused run.
//!
//! Time has to pass for a server to answer, but the command should see the state at the hold. So only that host runs, and the
//! hosts that it calls. The clock is never faster than the real one, and stands still while the command waits for input.

use std::{collections::BTreeSet, io, os::fd::OwnedFd, path::Path, sync::atomic::Ordering::Relaxed, time::Duration};

use dacapo_preload::{life::Life, linux::Point};

use super::{
    Run, US_NS, host,
    process::{Code, End, Turn},
};
use crate::{attendance::Order, hold::wire, system::HostSpec};

/// How often the command polls its real input and output.
const POLL_EVERY_NS: u64 = 10_000_000;

/// Shells add this to the number of a signal that has ended a command.
const SIGNALLED: i32 = 128;

impl Run<'_> {
    /// Returns the command's exit code. Without a command, a shell is started. The run cannot continue afterwards.
    pub(super) fn exec(&mut self, n: usize, words: &[String], stdio: Vec<OwnedFd>) -> io::Result<u8> {
        let mut words = words.to_vec();
        // Words such as `TERM=xterm` only set variables, and name no command.
        if words.iter().all(|word| word.contains('=')) {
            words.extend(shell(&self.specs[n])?);
        }
        // The first command *spends* the run: nothing is reported from then on.
        if !std::mem::replace(&mut self.holding.is_spent, true) {
            self.leave_plan()?;
        }
        self.start_command(n, Code::Command(host::command(&words, &self.specs[n].variables), stdio))?;
        // The hosts that run. The network adds those that they call.
        let mut awake = BTreeSet::from([n]);
        loop {
            let (network, world) = self.network();
            network.process_events_from(&mut awake, &world);
            self.mail.append(&mut self.network.touched);
            self.life(n).inspect(|life| life.poll_command());
            for &other in &awake {
                if let Some(code) = self.unrecorded_turn(other)?.filter(|_| other == n) {
                    return Ok(code as u8);
                }
            }
            let ended_error =
                || io::Error::other(format!("the program of {} has ended, and the command with it", self.names[n]));
            let is_reading = self.life(n).ok_or_else(ended_error)?.command_awaits_input();
            let wakes = awake.iter().map(|it| if self.mail.contains(it) { 0 } else { self.hosts[*it].wakes_ns });
            let next_ns = wakes.chain(self.network.due_after_ns(self.now_ns)).min().unwrap_or(u64::MAX);
            let passes_ns = next_ns.saturating_sub(self.now_ns).clamp(US_NS, POLL_EVERY_NS);
            let (real_ns, passes_ns) = if is_reading { (POLL_EVERY_NS, 0) } else { (passes_ns, passes_ns) };
            if wire::is_readable(self.out.get_ref(), Duration::from_nanos(real_ns))
                && let (Order::Interrupt, _) = wire::receive(self.out.get_ref())?
            {
                self.life(n).inspect(|life| life.interrupt_command());
            }
            self.now_ns += passes_ns;
        }
    }

    pub(super) fn life(&self, n: usize) -> Option<&Life> {
        self.hosts[n].process.as_ref().map(|process| process.page.life())
    }

    /// Ends all faults and health checks, and stops clients. Hosts that are down stay down.
    fn leave_plan(&mut self) -> io::Result<()> {
        // The kernel stops a background process that uses the terminal of its own session.
        rustix::process::setsid()?;
        self.faults.heal(self.plan_us());
        for n in 0..self.specs.len() {
            self.set_impairment(n)?;
            self.hosts[n].health_check = None;
            if self.life(n).is_some_and(|life| life.processes().next().is_none()) {
                self.remove_process(n);
            }
            let Some(life) = self.life(n) else { continue };
            for point in Point::ALL {
                life.stops_at(point, 0);
            }
            if self.specs[n].is_client {
                life.stop_program();
            }
            self.now_ns = self.now_ns.max(life.page.now_ns.load(Relaxed));
        }
        Ok(())
    }

    /// Starts the command. In a host that is down, it is the only process.
    fn start_command(&mut self, n: usize, command: Code) -> io::Result<()> {
        // A process may be stopped in the middle of its turn.
        self.unrecorded_turn(n)?;
        if let Some(process) = &mut self.hosts[n].process {
            if !process.add_code(command)? {
                return Err(io::Error::other(format!("{} has no room for another process", self.names[n])));
            }
        } else {
            self.silent[n] = false;
            self.launch(n, command)?;
        }
        if let Some(process) = &mut self.hosts[n].process {
            process.page.life().begin_command();
            process.console = Some(self.out.get_ref().try_clone()?);
        }
        Ok(())
    }

    /// Gives a host a turn that is neither recorded nor judged. Returns the exit code of its command, if that has ended.
    fn unrecorded_turn(&mut self, n: usize) -> io::Result<Option<i32>> {
        let has_mail = self.mail.remove(&n);
        let Some(turn) = self.run_turn(n, 0, has_mail)? else { return Ok(None) };
        self.pass_notices(n)?;
        let status = self.life(n).and_then(Life::command_status);
        if let Turn::Ended(end) = turn {
            self.remove_process(n);
            if let End::Hung(_) = end {
                return Err(io::Error::other(format!("{} did not stop to compute, and was ended", self.names[n])));
            }
        }
        Ok(status.map(|status| if libc::WIFEXITED(status) { libc::WEXITSTATUS(status) } else { SIGNALLED + status }))
    }

    fn remove_process(&mut self, n: usize) {
        (self.hosts[n].process, self.hosts[n].wakes_ns) = (None, u64::MAX);
        self.network.host_died(n, false);
    }
}

/// Returns the command for the best shell that a host has.
fn shell(host: &HostSpec) -> io::Result<Vec<String>> {
    let has = |file: &Path| host.root.as_ref().map_or_else(|| file.exists(), |root| root.resolve(file).exists());
    if has("/bin/bash".as_ref()) {
        return Ok([r"PS1=\h:\w\$ ", "/bin/bash", "--norc"].map(str::to_owned).into());
    }
    if has("/bin/sh".as_ref()) {
        return Ok(vec!["/bin/sh".to_owned()]);
    }
    Err(io::Error::other(format!("{} has no /bin/sh; name one of its programs, or copy its files", host.name)))
}
