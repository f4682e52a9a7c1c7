//! The connection over which the supervisor reads a database server. While it waits, the run continues without the player.

use std::{io, os::fd::OwnedFd};

use rustix::{
    io::Errno,
    net::{RecvFlags, SendFlags, Shutdown, recv, send, shutdown},
};

use crate::{
    run_request::Task,
    supervisor::{Run, SECOND_NS, US_NS},
    tables::{
        server::Server,
        stream::{Failure, Link},
    },
};

/// How long a server may be silent. A server stops waiting for a lock much sooner.
const SILENCE_MAX_NS: u64 = 10 * SECOND_NS;

/// How long all readings of a run may wait in total for servers that restart, unless the user allows more.
const RECOVERY_NS: u64 = 60 * SECOND_NS;
const RETRY_EVERY_NS: u64 = SECOND_NS / 4;

pub(super) struct HostLink<'a, 'run> {
    run: &'a mut Run<'run>,
    host: usize,
    usual_port: u32,
    socket: Option<OwnedFd>,
    /// An error that ends the run itself.
    error: Option<io::Error>,
}

impl<'a, 'run> HostLink<'a, 'run> {
    pub(super) fn to(server: &Server, run: &'a mut Run<'run>) -> Self {
        Self::to_port(server.host, server.product.usual_port(), run)
    }

    pub(super) fn to_port(host: usize, usual_port: u16, run: &'a mut Run<'run>) -> Self {
        Self { run, host, usual_port: usual_port.into(), socket: None, error: None }
    }

    pub(super) fn finish(self) -> io::Result<()> {
        self.error.map_or(Ok(()), Err)
    }

    /// Advances the clock to the next event, but not beyond `until_ns`, and lets the programs run.
    fn step(&mut self, until_ns: u64) -> Result<(), Failure> {
        if self.error.is_some() || self.run.ending.is_some() {
            return Err(Failure::Broken("the run has ended".to_owned()));
        }
        let run = &mut *self.run;
        self.error =
            if run.is_dumping() { run.step_alone(self.host, until_ns) } else { run.step_without_player(until_ns) }
                .err();
        Ok(())
    }

    fn wait(&mut self, duration_ns: u64) -> Result<(), Failure> {
        let until_ns = self.run.now_ns + duration_ns;
        while self.run.now_ns < until_ns {
            self.step(until_ns)?;
        }
        Ok(())
    }

    /// Repeats a call on the socket until it has moved some bytes, and returns how many.
    fn transfer(&mut self, call: &mut dyn FnMut(&OwnedFd) -> Result<usize, Errno>) -> Result<usize, Failure> {
        let until_ns = self.run.now_ns + SILENCE_MAX_NS;
        while self.run.now_ns < until_ns {
            match self.socket.as_ref().map(&mut *call) {
                Some(Ok(count @ 1..)) => {
                    // The server has something to read, or room to write.
                    self.run.mail.insert(self.host);
                    return Ok(count);
                }
                Some(Err(Errno::AGAIN)) => self.step(until_ns)?,
                _ => return Err(self.outage("it has closed the connection")),
            }
        }
        self.socket = None;
        self.run.tables.waited_ns += SILENCE_MAX_NS;
        Err(self.outage("it does not answer"))
    }

    /// Classifies a connection failure: `Unavailable` if the host may be starting, so that waiting helps, and otherwise `Broken`.
    fn outage(&self, why: &str) -> Failure {
        let is_starting =
            self.was_down() || self.run.tables.is_copying || matches!(self.run.request.task, Task::ReadFixtures(_));
        let has_ended = self.run.hosts[self.host].starts_ns == u64::MAX;
        if is_starting && !has_ended { Failure::Unavailable(why.to_owned()) } else { Failure::Broken(why.to_owned()) }
    }
}

impl Link for HostLink<'_, '_> {
    fn connect(&mut self, from: u32, port: Option<u16>) -> Result<(), Failure> {
        // The clock of the host may be ahead of the run by up to the minimum latency.
        self.wait(self.run.request.plan.settings.latency_us.0 * US_NS)?;
        let (network, world) = self.run.network();
        let likeliest = network.ports(self.host).map(|(port, _)| port).min_by_key(|port| *port != self.usual_port);
        let port = port.map(u32::from).or(likeliest).unwrap_or_default();
        let socket = network.connect_privately(from, (self.host, port), &world);
        self.socket = Some(socket.map_err(|_| self.outage("it does not listen at a TCP port"))?);
        self.run.tables.connected = Some(self.host);
        self.run.mail.insert(self.host);
        Ok(())
    }

    fn send(&mut self, mut bytes: &[u8]) -> Result<(), Failure> {
        while !bytes.is_empty() {
            let count = self.transfer(&mut |socket| send(socket, bytes, SendFlags::DONTWAIT | SendFlags::NOSIGNAL))?;
            bytes = &bytes[count..];
        }
        Ok(())
    }

    fn receive(&mut self, buffer: &mut Vec<u8>) -> Result<(), Failure> {
        let mut piece = [0; 16_384];
        let count = self.transfer(&mut |socket| Ok(recv(socket, &mut piece[..], RecvFlags::DONTWAIT)?.0))?;
        buffer.extend_from_slice(&piece[..count]);
        Ok(())
    }

    fn close(&mut self) {
        self.run.mail.insert(self.host);
        // When the server closes its end, it has logged everything about the session.
        if self.socket.as_ref().is_some_and(|socket| shutdown(socket, Shutdown::Write).is_ok()) {
            while self.receive(&mut Vec::new()).is_ok() {}
        }
        (self.socket, self.run.tables.connected) = (None, None);
    }

    fn was_down(&self) -> bool {
        let host = &self.run.hosts[self.host];
        host.incarnation > 1 || host.process.is_none()
    }

    fn await_recovery(&mut self) -> bool {
        self.run.tables.waited_ns += RETRY_EVERY_NS;
        let allowed_ns = RECOVERY_NS.max(self.run.request.system.recovery_us * US_NS);
        self.run.tables.waited_ns <= allowed_ns && self.wait(RETRY_EVERY_NS).is_ok()
    }
}

impl Run<'_> {
    /// Lets the time pass by which the clock of a host may be ahead of the run.
    pub(super) fn catch_up(&mut self) -> io::Result<()> {
        let until_ns = self.now_ns + self.request.plan.settings.latency_us.0 * US_NS;
        while self.now_ns < until_ns {
            self.step_without_player(until_ns)?;
        }
        Ok(())
    }

    /// Gives only host `n` its next turn. All other hosts, and the network, are paused.
    fn step_alone(&mut self, n: usize, until_ns: u64) -> io::Result<()> {
        let has_mail = self.mail.contains(&n) && self.hosts[n].process.is_some();
        let due_ns = if has_mail { self.now_ns + US_NS } else { self.hosts[n].wakes_ns };
        self.now_ns = due_ns.min(until_ns).max(self.now_ns + 1);
        if due_ns <= self.now_ns {
            let phase_ends_ns = std::mem::replace(&mut self.until_ns, self.now_ns);
            self.take_turn(n)?;
            self.until_ns = phase_ends_ns;
        }
        Ok(())
    }

    /// Takes one step of the run, while the player of the script neither wakes nor gets mail. Both are restored afterwards.
    pub(super) fn step_without_player(&mut self, until_ns: u64) -> io::Result<()> {
        let player = self.customers();
        let phase_ends_ns = std::mem::replace(&mut self.until_ns, until_ns);
        let player_wakes_ns = std::mem::replace(&mut self.hosts[player].wakes_ns, u64::MAX);
        let mut player_has_mail = self.mail.remove(&player);
        self.now_ns = self.next_ns().max(self.now_ns + 1);
        // No host may run ahead, since the reader's next bytes come at once.
        self.until_ns = self.now_ns;
        self.change_faults()?;
        self.update_hosts()?;
        self.deliver()?;
        player_has_mail |= self.mail.remove(&player);
        self.take_turns()?;
        self.check_starts();
        (self.until_ns, self.hosts[player].wakes_ns) = (phase_ends_ns, player_wakes_ns);
        self.mail.extend(player_has_mail.then_some(player));
        Ok(())
    }
}
