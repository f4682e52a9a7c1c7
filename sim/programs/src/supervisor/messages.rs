//! What the supervisor does with the messages of the library, the customers and the bus.

use std::io;

use dacapo_core::trace::{InProgram, Record, What};
use dacapo_preload::message::Message;

use super::{Run, folds, inbox::InboxItem, read_models};
use crate::{
    host_message::{HostMessage, Note},
    refusals,
    run_request::{Audit, Ending, HOOK_LINE, Line, Observation, STACK_LINE},
    warning::Warning,
};

impl Run<'_> {
    /// Takes the inputs and calls of a host after its turn, if it was asked for them. All else waits, so that asking changes
    /// no record.
    pub(super) fn take_asides(&mut self, n: usize) -> io::Result<()> {
        if self.request.prepares() || self.request.audit == Audit::List {
            self.read(n)?;
        }
        if self.request.audit != Audit::None
            && n != self.customers()
            && let Some(hash) = self.hosts[n].new_calls()
        {
            self.report(&Line::Calls(hash))?;
        }
        Ok(())
    }

    /// Reads what a host has written and sent. It is an error if the library has failed.
    pub(super) fn read(&mut self, n: usize) -> io::Result<()> {
        let Some(process) = &mut self.hosts[n].process else { return Ok(()) };
        for item in process.receive()? {
            if self.tables.loader.takes(n, &item, self.hosts[n].health_check.is_some()) {
                if let InboxItem::Message(Message::Observed(call)) = item {
                    self.report_observation(Observation::Loading(n, call))?;
                }
                continue;
            }
            let name = &self.names[n];
            match item {
                InboxItem::Message(Message::Input(path)) if !self.request.prepares() && !self.compiles(n) => {
                    self.looked_at.entry(n).or_default().insert(text(&path).into());
                }
                InboxItem::Message(Message::Input(path)) => self.preparing.inputs.note(&String::from_utf8_lossy(&path)),
                InboxItem::Message(Message::Call(call)) => {
                    self.report(&Line::Call(self.plan_us(), name.clone(), text(&call)))?;
                }
                InboxItem::Message(Message::Step(_)) if self.tables.is_copying_at(n) => {}
                InboxItem::Message(Message::Step(call)) if self.specs.get(n).is_some_and(|spec| spec.is_test) => {
                    self.take_call_of_test(n, call)?;
                }
                InboxItem::Message(Message::Step(call)) => self.probe_call(n, &call)?,
                InboxItem::Message(Message::Uncompiled(path)) => {
                    if let Some(spec) = self.specs.get(n).filter(|_| !self.request.prepares() && !self.compiles(n)) {
                        self.report(&Line::Uncompiled(spec.service.to_string(), text(&path)))?;
                    }
                }
                InboxItem::Message(Message::DiskFailed(error)) => {
                    return Err(self.machines.failure(name.as_str(), error));
                }
                InboxItem::Message(Message::Panicked(line, file)) => {
                    let file = text(&file);
                    return Err(io::Error::other(format!(
                        "its library has panicked in {name}, at {file}:{line}; that is a bug of Dacapo"
                    )));
                }
                other if self.tables.hides(n, &other) => {}
                other => self.hosts[n].unread.push(other),
            }
        }
        Ok(())
    }

    /// Takes what was [read](Self::read) of a host.
    pub(super) fn receive(&mut self, n: usize) -> io::Result<()> {
        std::mem::take(&mut self.hosts[n].unread).into_iter().try_for_each(|item| self.take(n, item))
    }

    /// Takes what a life that has ended wrote without an end of line.
    pub(super) fn receive_last(&mut self, n: usize) -> io::Result<()> {
        let rest = self.hosts[n].process.as_mut().map(|process| process.inbox.rest());
        rest.into_iter().flatten().try_for_each(|item| self.take(n, item))
    }

    fn take(&mut self, n: usize, item: InboxItem) -> io::Result<()> {
        match item {
            InboxItem::Report(line) if line.starts_with(folds::BEGIN) => self.take_fold(n, &line),
            InboxItem::Report(line) if line.starts_with(folds::STEP_BEGIN) => self.take_step(n, line),
            InboxItem::Report(line)
                if line.starts_with(HOOK_LINE) && self.specs.get(n).is_some_and(|it| it.is_test) =>
            {
                self.dump_for_hook(&line)?;
                self.report(&Line::Hook(self.plan_us(), line))
            }
            InboxItem::Report(line) if line.starts_with(read_models::BEGIN) => self.take_read_model(n, &line),
            InboxItem::Report(line) if line.starts_with(STACK_LINE) => {
                self.report_observation(Observation::Announced(n, line))
            }
            InboxItem::Report(line) => self.take_report(n, &line),
            InboxItem::Line(line) => self.take_line(n, &line),
            InboxItem::Message(message) => self.take_message(n, message),
        }
    }

    pub(super) fn take_message(&mut self, n: usize, message: Message<Vec<u8>>) -> io::Result<()> {
        let name = self.names[n].clone();
        match message {
            Message::Refused(kind, what) => {
                let call = refusals::describe(kind, &text(&what));
                if let Some(remedy) = refusals::remedy(kind) {
                    self.report(&Line::Refused(format!("{name} was refused {call}; {remedy}")))?;
                }
                self.record(&name, What::Program(InProgram::Refused { call }))
            }
            Message::Appeared(path) => self.record(&name, What::Program(InProgram::Appeared { folder: text(&path) })),
            Message::Varied(id, how) => {
                self.record(&name, What::Program(InProgram::Variation { id, text: text(&how) }))
            }
            Message::UnknownHost(wanted) => {
                let wanted = text(&wanted);
                self.say(n, format!("unknown host {wanted}"))?;
                self.warn(n, Warning::UnknownHost, format!("looked up {wanted}, which no host is called"))
            }
            Message::Crashed { pid, signal, name: program } => {
                let program = if program.is_empty() { "a child".to_owned() } else { text(&program) };
                let how = format!("crash of process {pid} ({program}): it died of signal {signal}");
                if let Some(start) = self.starts.get_mut(n).filter(|_| !self.hosts[n].was_asked()) {
                    start.panic.get_or_insert_with(|| how.clone());
                }
                self.say(n, how)
            }
            Message::LeftOrphans => {
                self.hosts[n].has_left_orphans = true;
                self.say(n, "its first process has ended, and the others end with it".to_owned())
            }
            Message::AddedEnded(status) => self.health_check_ended(n, status == 0),
            Message::Observed(call) => self.report_observation(Observation::Call(n, call)),
            Message::Step(call) => self.report_reporter(&call),
            Message::Remark(remark) => self.say(n, text(&remark)),
            // Only our own hosts are believed.
            Message::Hosted(_) if self.specs.get(n).is_some_and(|spec| !spec.is_bus) => Ok(()),
            Message::Hosted(bytes) => match serde_json::from_slice(&bytes)? {
                HostMessage::Record(record) => self.take_record(record),
                HostMessage::Bus(message) => self.take_from_bus(message),
                HostMessage::Note(note) => self.take_note(note),
            },
            other => unreachable!("{other:?} is taken when it is read"),
        }
    }

    fn take_record(&mut self, Record { node, what, .. }: Record) -> io::Result<()> {
        self.follow(&what);
        self.follow_waits(&what);
        self.updates.routes.observe(&what);
        self.faults.observe_request(&node, &what);
        self.memory.observe(&what, self.now_ns);
        // Trials before revision 2 keep their fingerprints, and so all their messages stay with the first customer.
        if matches!(what, What::OperationSent { .. })
            && self.request.plan.trial().is_some_and(|trial| trial.revision >= 2)
            && let Some(customer) = self.index(&node)
        {
            self.network.lanes.asks(customer, self.now_ns);
        }
        self.record(&node, what)
    }

    fn take_note(&mut self, note: Note) -> io::Result<()> {
        match note {
            Note::Ready(n) => self.starts[n].awaits_probe = false,
            Note::Failed(request) => self.take_failed_request(request),
            Note::Load(id) => self.tables.loader.due = Some(id),
            Note::Written(_) => unreachable!("the loader takes it"),
            Note::Pass(us) => self.begin_long_wait(us)?,
            Note::Reseed(offset) => self.reseed(offset),
            Note::Ask(question) => self.tables.question = Some(question),
            Note::ReadTables(part) => self.tables.due = Some(part),
            Note::BranchPoint => self.branching.is_due = true,
            Note::End(ending) => self.end(ending),
            Note::Response(response) => self.report(&Line::Response(response))?,
            Note::Stage(stage) => self.reach_stage(stage),
            Note::Sending(part, id) => self.request_begins(part, id),
            Note::Answered(part, id) => self.request_ends(part, id),
            Note::NotHttp(n, how) => {
                let spec = &self.specs[n];
                let mut instances = self.specs.iter().zip(&self.starts).filter(|(it, _)| it.service == spec.service);
                // A program that dies of a request closes the connection, too.
                if instances.any(|(_, start)| start.has_spoken_http || start.has_exited) {
                    return Ok(());
                }
                let port = spec.port.map(u32::from).or_else(|| self.network.first_port(n)).unwrap_or_default();
                self.end(Ending::Unusable(format!(
                    "the workload speaks HTTP to {} at port {port}, which {how}; name a port at which it speaks HTTP \
                     without TLS (--port, `.port(…)`), ask a program that does, or use `.client(…)` in Rust\n{}",
                    spec.name,
                    self.hosts[n].output.shown()
                )));
            }
        }
        Ok(())
    }
}

/// The text of a message, in one line.
fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).replace('\n', " ")
}
