//! Performs the part of a step that happens outside the bus, and produces the resulting input for the bus.
//!
//! The instances are either all scripted (`peers`) or all real (`nodes`), so `nodes.is_empty()` means that they are
//! scripted. `self.left` says how often each fault may still happen.

use dacapo_core::{
    Position,
    bus::{Admin, ConnId, Input},
    hashed::Hashed,
    trace::{Frame, What},
    wire::{Publish, Ready, Rebuild, ToBus},
};
use dacapo_properties::{Verdict, Violation};
use dacapo_service::{Input as NodeInput, Response};

use super::{World, at};
use crate::search::{
    counter,
    nodes::{Node, NodeOutputs},
    peers::{self, HeldDelivery, PUBLISHER, READER, service_name},
    step::Step,
};

/// The limit on one customer's attempts. A request's id is `operation * ATTEMPTS_MAX + attempt`, and ids must not collide.
const ATTEMPTS_MAX: u64 = 1_000;

/// The HTTP status that means "try again": the outcome of the request is unknown.
const STATUS_UNKNOWN: u16 = 503;
/// Administrators' connections are numbered after this, to keep them apart from those of the instances.
const ADMIN_CONNECTIONS_AFTER: u64 = 1_000;

/// A simulated user who sends one request to the service, and may repeat it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub(in crate::search) struct Customer {
    /// How many times it has sent the request.
    pub(in crate::search) attempts: u64,
    /// The index of the instance whose response it waits for.
    waits_for: Option<usize>,
    /// The status and body of its final response.
    pub(in crate::search) answer: Option<(u16, String)>,
}

impl Customer {
    pub(super) fn may_ask(&self) -> bool {
        self.waits_for.is_none() && self.answer.is_none()
    }
}

impl World {
    /// Performs the part of `step` that is outside the bus. Returns the input that the bus gets from it, if any.
    pub(super) fn perform_outside_bus(&mut self, step: &Step) -> Result<Option<Input>, Box<Violation>> {
        match step {
            Step::Confirm => self.confirm_commit(),
            Step::CommitFails { applied } => {
                self.left.failed_commits -= 1;
                self.fail_commit(*applied)
            }
            Step::LookedUp(when) => self.finish_look_up(*when),
            Step::ReadDone(index, when) => self.finish_read(*index, *when),
            Step::Join(index) if self.nodes.is_empty() => {
                let conn = self.peers[*index].connect();
                self.open_connection(conn)?;
                let hello = self.peers[*index].hello(&self.scope);
                self.frame_input(conn, hello).map(Some)
            }
            Step::Join(index) => {
                let conn = self.nodes[*index].connect();
                self.open_connection(conn)?;
                self.feed(*index, NodeInput::Connected).map(|()| None)
            }
            Step::Ready(index) => {
                self.peers[*index].ready = true;
                self.frame_input(self.conn_of(*index), Ready {}).map(Some)
            }
            Step::Publish => {
                self.published += 1;
                self.publish(self.published - 1).map(Some)
            }
            Step::Repeat(index) => {
                self.left.repeats -= 1;
                self.publish(*index).map(Some)
            }
            Step::Complete(index, which) => {
                let held = self.mark_answered(*index, *which);
                self.story.add_line(|| format!("it completes {}", describe(&held)));
                self.frame_input(self.conn_of(*index), held.complete()).map(Some)
            }
            Step::Nack(index, which) => {
                self.left.nacks -= 1;
                let held = self.mark_answered(*index, *which);
                self.story.add_line(|| format!("it nacks {}", describe(&held)));
                self.frame_input(self.conn_of(*index), held.nack()).map(Some)
            }
            Step::Ask(index) => self.send_request(*index).map(|()| None),
            Step::BusHears(index) => self.deliver_to_bus(*index),
            Step::NodeHears(index) => {
                let Some(frame) = self.nodes[*index].from_bus.pop_front() else { return Ok(None) };
                self.story.add_line(|| format!("it hears {}", frame.kind()));
                self.feed(*index, NodeInput::Frame(frame)).map(|()| None)
            }
            Step::Drop(index) | Step::Die(index) => {
                self.left.drops -= 1;
                let conn = self.conn_of(*index);
                self.disconnect_instance(*index, matches!(step, Step::Die(_)))?;
                self.disconnect_input(conn).map(Some)
            }
            Step::TimePasses => {
                self.left.timeouts = self.left.timeouts.saturating_sub(1);
                self.advance_time()
            }
            Step::Retry(key) => Ok(Some(self.admin_input(Admin::Retry { service: service_name(), key: key.clone() }))),
            Step::Skip(key) => Ok(Some(self.admin_input(Admin::Skip { service: service_name(), key: key.clone() }))),
            Step::Rebuild => {
                self.left.rebuilds -= 1;
                self.follows = true;
                self.open_connection(READER)?;
                let rebuild =
                    Rebuild { request: 1, after: Position::ZERO, types: Vec::new(), follow: true, credit: 64 };
                self.frame_input(READER, rebuild).map(Some)
            }
            Step::Crash { applied } => {
                self.left.crashes -= 1;
                self.crash(*applied).map(|()| None)
            }
        }
    }

    /// Returns the connection of an instance, or `ConnId(0)` if it has none.
    fn conn_of(&self, index: usize) -> ConnId {
        let conn = if self.nodes.is_empty() { self.peers[index].conn } else { self.nodes[index].conn };
        conn.unwrap_or(ConnId(0))
    }

    /// Marks a held delivery as answered, and returns it. Any further answer to it counts as late.
    fn mark_answered(&mut self, index: usize, which: usize) -> HeldDelivery {
        let held = &mut self.peers[index].held[which];
        if held.stale {
            self.left.late = self.left.late.saturating_sub(1);
        }
        held.stale = true;
        held.clone()
    }

    /// Opens a connection to the bus, and carries out the bus's outputs.
    pub(super) fn open_connection(&mut self, conn: ConnId) -> Verdict {
        self.observe(What::Connected { connection: conn.0 })?;
        let outputs = self.feed_bus(Input::Connected { conn });
        outputs.into_iter().try_for_each(|output| self.handle_output(output))
    }

    fn frame_input(&mut self, conn: ConnId, frame: impl Into<ToBus>) -> Result<Input, Box<Violation>> {
        let frame = frame.into();
        self.observe(What::FrameReceived { connection: conn.0, frame: Frame::ToBus(Hashed::new(frame.clone())) })?;
        Ok(Input::Frame { conn, frame })
    }

    fn disconnect_input(&mut self, conn: ConnId) -> Result<Input, Box<Violation>> {
        self.observe(What::Disconnected { connection: conn.0 })?;
        Ok(Input::Disconnected { conn })
    }

    fn publish(&mut self, index: usize) -> Result<Input, Box<Violation>> {
        let events = vec![peers::event(&self.scope, index)];
        self.frame_input(PUBLISHER, Publish::new(index as u64 + 1, events))
    }

    fn admin_input(&mut self, admin: Admin) -> Input {
        self.left.retries -= 1;
        self.admins += 1;
        Input::Admin { conn: ConnId(ADMIN_CONNECTIONS_AFTER + self.admins), admin, by: None }
    }

    /// Sends a customer's request: first to the customer's own instance, then to the next one at every further attempt.
    fn send_request(&mut self, index: usize) -> Verdict {
        let customer = &mut self.customers[index];
        if customer.attempts > 0 {
            self.left.repeats = self.left.repeats.saturating_sub(1);
        }
        let node = (index + customer.attempts as usize) % self.nodes.len();
        customer.attempts += 1;
        customer.waits_for = Some(node);
        let (operation, attempt) = (index as u64, customer.attempts);
        let key = peers::key(&self.scope, index);
        self.story.add_line(|| format!("it asks {} to count {key}", peers::instance_name(node)));
        self.observe(What::OperationSent {
            operation,
            attempt: attempt as u32,
            service: service_name(),
            method: "POST".to_owned(),
            path: format!("/count/{key}"),
            body: String::new(),
        })?;
        let id = operation * ATTEMPTS_MAX + attempt;
        self.feed(node, NodeInput::Request { id, request: counter::request(&key, index) })
    }

    /// Gives the bus the next frame from an instance or, if none is left, the close of that connection.
    fn deliver_to_bus(&mut self, index: usize) -> Result<Option<Input>, Box<Violation>> {
        let Some(conn) = self.nodes[index].conn else { return Ok(None) };
        if let Some(frame) = self.nodes[index].to_bus.pop_front() {
            self.story.add_line(|| format!("it hears {}", frame.kind()));
            self.frame_input(conn, frame).map(Some)
        } else {
            self.nodes[index].cut();
            self.disconnect_input(conn).map(Some)
        }
    }

    /// Disconnects an instance. If it `dies`, it also loses its memory.
    fn disconnect_instance(&mut self, index: usize, dies: bool) -> Verdict {
        if self.nodes.is_empty() {
            let peer = &mut self.peers[index];
            if dies {
                peer.die();
            } else {
                peer.disconnected();
            }
            return Ok(());
        }
        self.nodes[index].cut();
        if !dies {
            return self.feed(index, NodeInput::Disconnected);
        }
        let connections = self.nodes[index].connections;
        let incarnation = self.nodes[index].incarnation() + 1;
        let (mut node, outputs) = Node::start(&self.scope, index, incarnation, at(self.now));
        node.connections = connections;
        self.nodes[index] = node;
        // The customers who wait for the dead instance get no response.
        for (operation, customer) in self.customers.iter_mut().enumerate() {
            if customer.waits_for.take_if(|node| *node == index).is_some() {
                let (operation, attempt) = (operation as u64, customer.attempts as u32);
                let error = "the instance died".to_owned();
                self.checks.observe(self.now, What::OperationUnknown { operation, attempt, error })?;
            }
        }
        self.take_outputs(index, outputs)
    }

    /// Gives a real instance an input, and processes its outputs. Its frames stay queued for the bus.
    pub(super) fn feed(&mut self, index: usize, input: NodeInput) -> Verdict {
        let outputs = self.nodes[index].feed(at(self.now), input);
        self.take_outputs(index, outputs)
    }

    pub(super) fn take_outputs(&mut self, index: usize, outputs: NodeOutputs) -> Verdict {
        let name = self.nodes[index].name();
        for what in outputs.records {
            self.checks.observe_at(&name, self.now, what)?;
        }
        outputs.answers.into_iter().try_for_each(|(id, response)| self.receive_response(id, response))
    }

    fn receive_response(&mut self, id: u64, Response { status, body, .. }: Response) -> Verdict {
        let (operation, attempt) = (id / ATTEMPTS_MAX, id % ATTEMPTS_MAX);
        self.story.add_line(|| format!("customer {} gets the response {status}: {body}", operation + 1));
        let customer = &mut self.customers[operation as usize];
        customer.waits_for = None;
        if status != STATUS_UNKNOWN {
            customer.answer = Some((status, body.clone()));
        }
        self.observe(What::OperationAnswered { operation, attempt: attempt as u32, status, body })
    }

    /// Advances the clock to the next timeout, and notifies every instance whose timeout is due, and the bus if its own is.
    fn advance_time(&mut self) -> Result<Option<Input>, Box<Violation>> {
        let Some(due) = self.next_timeout() else { return Ok(None) };
        self.now = self.now.max(due);
        for index in 0..self.nodes.len() {
            if self.nodes[index].due().is_some_and(|due| due <= self.now) {
                self.feed(index, NodeInput::Timeout)?;
            }
        }
        Ok(self.bus.poll_timeout().filter(|due| *due <= self.now).map(|_| Input::Timeout))
    }
}

fn describe(held: &HeldDelivery) -> String {
    let attempt = held.token.attempt;
    format!("version {} of {} (attempt {attempt}, epoch {})", held.version, held.key, held.token.epoch)
}
