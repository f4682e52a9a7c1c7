//! Carries out the *aim* of a trial: holds (pauses) one step, or makes one call to a provider fail.
//!
//! The step is awaited from when the first tried request is sent until any other is. A hold stops one connection or one thread.
//! It ends shortly after the rival has its response and has done its work, and at the latest 2 s after the rival was due.
//! A hold that ends before its rival was sent does not count as a hit.
//! If the rival is still waiting inside the held host at the end, that host briefly hands over its locks fairly.

use std::io;

use dacapo_core::trace::What;
use dacapo_harness::{
    basics::cast::simulator::simulator,
    plans::plan::{Aim, Step},
};

use super::{Run, SECOND_NS, US_NS};
use crate::{
    observe::access_set::{EventId, HeldStep, HoldTarget, Sieve, call_of},
    run_request::{Line, Observation, Packet},
    script::{Hit, Move, Part, SETTLE_US, Script},
};

/// The longest time that a rival may take. One that takes longer is probably waiting for a lock of the held request.
const RIVAL_NS: u64 = 2 * SECOND_NS;

/// A sender that closes its connection sooner than this after a held message was not waiting for a reply.
const TIMEOUT_MIN_NS: u64 = SECOND_NS / 10;

const UNAVAILABLE: &str = "HTTP/1.1 503 Service Unavailable\r\nContent-Type: application/json\r\nContent-Length: 43\r\n\
    Connection: close\r\n\r\n{\"error\":{\"message\":\"Service Unavailable\"}}";
const MAIL_UNAVAILABLE: &str = "451 4.3.0 Try again later\r\n";

/// The aim of a run, and its progress.
pub(super) struct AimState {
    aim: Aim,
    step: Step,
    /// Whether the script has a rival that has not yet been sent during the hold.
    lacks_rival: bool,
    state: State,
    held: Option<HeldStep>,
    /// The connection of the message at the step.
    connection: Option<u64>,
    /// When that message was sent.
    sent_ns: u64,
    is_given_up: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The tried request has not been sent yet.
    Early,
    Awaiting,
    Holding {
        until_ns: u64,
    },
    /// The call is cut off from its provider, and gets its error once it has been sent completely.
    Refusing,
    Refused,
    /// The response is withheld, and the caller waits in vain.
    Silent,
    Over,
}

impl AimState {
    pub(super) fn of(script: &Script) -> Option<Self> {
        let aim = script.0.iter().find_map(|step| if let Move::Aim(aim) = step { Some(aim.clone()) } else { None })?;
        let step = match &aim {
            Aim::Hold(hold) => hold.step.clone(),
            Aim::Unavailable(step) | Aim::Silence(step) => step.clone(),
            _ => return None,
        };
        let lacks_rival = script.0.iter().any(|step| matches!(step, Move::Meet(_)));
        Some(Self {
            aim,
            step,
            lacks_rival,
            state: State::Early,
            held: None,
            connection: None,
            sent_ns: 0,
            is_given_up: false,
        })
    }

    pub(super) fn hit(&self, sieve: &Sieve<'_>) -> Option<Hit> {
        let held = self.held.filter(|_| !self.lacks_rival)?;
        Some(Hit { still_waits: self.state == State::Silent, is_given_up: self.is_given_up, ..sieve.hit(held) })
    }
}

impl Run<'_> {
    /// Returns when the current hold ends, if there is one.
    pub(super) fn release_ns(&self) -> Option<u64> {
        if let State::Holding { until_ns } = self.aim_state.as_ref()?.state { Some(until_ns) } else { None }
    }

    /// Called when a request is sent.
    pub(super) fn aim_at_request(&mut self, part: Part) {
        let Some(aim_state) = &mut self.aim_state else { return };
        match (aim_state.state, part) {
            (State::Early, Part::Tried(_)) => {
                aim_state.state = State::Awaiting;
                let process =
                    self.hosts.iter().find(|host| host.name == aim_state.step.host).and_then(|it| it.process.as_ref());
                // A hold at a file call is made by the preloaded library. `Tried(1)`, in the next arm, is the rival.
                if let (Aim::Hold(_), Some(process), Some((kind, extension))) =
                    (&aim_state.aim, process, call_of(&aim_state.step))
                {
                    process.page.life().hold_at(kind, extension.as_bytes(), aim_state.step.nth);
                }
            }
            (State::Holding { .. }, Part::Tried(1)) => {
                aim_state.lacks_rival = false;
                aim_state.state = State::Holding { until_ns: self.now_ns + RIVAL_NS };
            }
            (State::Awaiting, _) => self.end_aim(),
            _ => {}
        }
    }

    pub(super) fn on_rival_answered(&mut self, id: u32) {
        if let Some(AimState { state: State::Holding { until_ns }, .. }) = &mut self.aim_state {
            let rival = self.details.trial.as_ref().and_then(|trial| trial.request(id));
            let work_us = SETTLE_US + rival.map_or(0, |rival| rival.work_us);
            *until_ns = (*until_ns).min(self.now_ns + work_us * US_NS);
        }
    }

    /// Processes a packet that has just been sent, with the event that it belongs to. Only packets from the caller (`way` 0)
    /// matter. An empty one closes the connection.
    pub(super) fn aim_at_packet(&mut self, packet: &Packet, event: Option<EventId>) -> io::Result<()> {
        let (Some(aim_state), Some(probe), 0) = (&mut self.aim_state, &mut self.probe, packet.way) else {
            return Ok(());
        };
        if aim_state.connection == Some(packet.connection) {
            let has_waited =
                matches!(aim_state.state, State::Holding { .. }) && self.now_ns >= aim_state.sent_ns + TIMEOUT_MIN_NS;
            aim_state.is_given_up |= has_waited && packet.bytes.is_empty();
            return self.answer_for_provider(packet);
        }
        let Some(event) = event.filter(|_| aim_state.state == State::Awaiting) else { return Ok(()) };
        let Some(name) = probe.journal.name_at(event, &aim_state.step) else { return Ok(()) };
        let what = format!("the {name} from {}", aim_state.step.host);
        let start = probe.sent_bytes(packet.connection) - packet.bytes.len();
        (aim_state.held, aim_state.connection) = (Some(HeldStep::Message(event)), Some(packet.connection));
        aim_state.sent_ns = self.now_ns;
        // Every aim fails or slows its call, except for a hold whose rival is sent at once.
        if !matches!(&aim_state.aim, Aim::Hold(hold) if hold.lead_us == 0) {
            probe.calls.mark_in_doubt(packet.connection);
        }
        match aim_state.aim {
            Aim::Unavailable(_) => {
                aim_state.state = State::Refusing;
                probe.calls.cut_off = Some(packet.connection);
                let (network, world) = self.network();
                network.cut_off(packet.connection, start, &world);
                self.fail_call(format!("refuses {what}: the provider is unavailable"))?;
                self.answer_for_provider(packet)
            }
            Aim::Silence(_) => {
                aim_state.state = State::Silent;
                self.network.silence(packet.connection);
                self.fail_call(format!("delivers {what}, and withholds the response"))
            }
            Aim::Hold(ref hold) if hold.is_of_reply => {
                self.network.hold_reply(packet.connection);
                self.begin_hold(packet.hosts[0], HoldTarget::Reply, format!("holds the reply to {what}"))
            }
            _ => {
                self.network.hold(packet.connection, start);
                let stopped = HoldTarget::Message { connection: packet.connection, peer: packet.hosts[1] };
                self.begin_hold(packet.hosts[0], stopped, format!("holds {what}"))
            }
        }
    }

    /// Called when the preloaded library has stopped a thread at the step.
    pub(super) fn on_thread_held(&mut self, host: usize, thread: u32) -> io::Result<()> {
        let (Some(aim_state @ AimState { state: State::Awaiting, .. }), Some(probe)) =
            (&mut self.aim_state, &self.probe)
        else {
            self.end_aim();
            return Ok(());
        };
        aim_state.held = Some(HeldStep::Thread { host, thread, events: probe.journal.next_event() });
        let text = format!("holds thread {thread} of {} before its next use of a file", self.names[host]);
        self.begin_hold(host, HoldTarget::Thread(thread), text)
    }

    pub(super) fn release_if_due(&mut self) -> io::Result<()> {
        if self.release_ns().is_none_or(|until_ns| until_ns > self.now_ns) {
            return Ok(());
        }
        let connection = self.aim_state.as_ref().and_then(|aim_state| aim_state.connection);
        let caller = connection.and_then(|connection| self.network.release(connection, self.now_ns));
        if let Some(race) = self.race() {
            race.release();
            let is_rival_stuck = race.is_rival_stuck();
            self.hand_over_locks(is_rival_stuck);
        }
        self.end_aim();
        self.record(&simulator(), What::Said { text: "releases what it has held".to_owned() })?;
        caller.map_or(Ok(()), |socket| self.report_observation(Observation::Released(socket)))
    }

    /// Sets whether a rival that waits for a lock in the held host gets it as soon as it is free.
    pub(super) fn hand_over_locks(&self, is_on: bool) {
        let held = self.aim_state.as_ref().and_then(|aim_state| self.index(&aim_state.step.host));
        if let Some(process) = held.and_then(|host| self.hosts[host].process.as_ref()) {
            process.page.life().hand_over_locks(is_on);
        }
    }

    fn begin_hold(&mut self, host: usize, stopped: HoldTarget, text: String) -> io::Result<()> {
        if let Some(race) = self.race() {
            race.hold(host, stopped);
        }
        if let Some(AimState { aim: Aim::Hold(hold), state, .. }) = &mut self.aim_state {
            // A slow provider excuses a 5xx, as a fault does.
            self.has_had_fault |= hold.lead_us > 0;
            *state =
                State::Holding { until_ns: hold.lead_us.saturating_mul(US_NS).saturating_add(self.now_ns + RIVAL_NS) };
        }
        if let Some(player) = &self.hosts[self.customers()].process {
            player.page.life().set_holding(true);
        }
        self.record(&simulator(), What::Said { text })
    }

    /// Stops holding and awaiting anything.
    fn end_aim(&mut self) {
        if let Some(aim_state) = &mut self.aim_state {
            aim_state.state = State::Over;
        }
        for process in self.hosts.iter().filter_map(|host| host.process.as_ref()) {
            process.page.life().set_holding(false);
        }
    }

    fn fail_call(&mut self, text: String) -> io::Result<()> {
        self.has_had_fault = true;
        self.record(&simulator(), What::Said { text })?;
        self.report(&Line::FaultBegun)
    }

    /// Responds, in place of the provider, to a packet from the caller whose call is made to fail. An empty reply closes the
    /// connection. The call has no reader once the caller has closed it.
    fn answer_for_provider(&mut self, packet: &Packet) -> io::Result<()> {
        let (Some(aim_state), Some(probe)) = (&mut self.aim_state, &self.probe) else { return Ok(()) };
        let is_command = |word: &[u8]| packet.bytes.trim_ascii().eq_ignore_ascii_case(word);
        let (state, reply) = match (aim_state.state, probe.call_reader(packet.connection)) {
            (State::Silent, None) if probe.journal.ended_ns.is_none() => (State::Over, ""),
            (State::Refusing, Some(reader)) if reader.is_sending() => return Ok(()),
            (State::Refusing, Some(reader)) if reader.is_smtp() => (State::Refused, MAIL_UNAVAILABLE),
            (State::Refusing, Some(_)) => (State::Over, UNAVAILABLE),
            (State::Refused, _) if is_command(b"RSET") => (State::Refused, "250 OK\r\n"),
            (State::Refused, _) if is_command(b"QUIT") => (State::Refused, "221 Bye\r\n"),
            (State::Refusing | State::Refused, _) => (State::Over, ""),
            _ => return Ok(()),
        };
        aim_state.state = state;
        let (network, world) = self.network();
        let caller = network.reply(packet.connection, reply.as_bytes(), &world);
        if reply == UNAVAILABLE {
            // The response says `Connection: close`, so a caller may read until the connection is closed.
            network.reply(packet.connection, &[], &world);
        }
        caller.map_or(Ok(()), |socket| self.report_observation(Observation::Reply(socket, reply.to_owned())))
    }
}
