//! Handles the messages that the supervisor gets from the preloaded library, the customers' process and the bus.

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
    /// Collects the input files and system calls of a host after its turn, if the request wants them. All other items stay
    /// pending, so that an audit does not change any record.
    pub(super) fn collect_audit(&mut self, n: usize) -> io::Result<()> {
        if self.request.prepares() || self.request.audit == Audit::List {
            self.read_inbox(n)?;
        }
        if self.request.audit != Audit::None
            && n != self.customers()
            && let Some(hash) = self.hosts[n].new_calls_hash()
        {
            self.report(&Line::Calls(hash))?;
        }
        Ok(())
    }

    /// Reads the inbox of host `n`, and queues the items that belong in the trace. Fails if the library has failed.
    pub(super) fn read_inbox(&mut self, n: usize) -> io::Result<()> {
        let Some(process) = &mut self.hosts[n].process else { return Ok(()) };
        for item in process.receive()? {
            if self.tables.loader.intercept(n, &item, self.hosts[n].health_check.is_some()) {
                if let InboxItem::Message(Message::Observed(call)) = item {
                    self.report_observation(Observation::Loading(n, call))?;
                }
                continue;
            }
            let name = &self.names[n];
            match item {
                // An input is a path of the real machine that was accessed. Those of a preparation or a compilation are kept apart.
                InboxItem::Message(Message::Input(path)) if !self.request.prepares() && !self.compiles(n) => {
                    self.looked_at.entry(n).or_default().insert(text(&path).into());
                }
                InboxItem::Message(Message::Input(path)) => self.preparing.inputs.add(&String::from_utf8_lossy(&path)),
                InboxItem::Message(Message::Call(call)) => {
                    self.report(&Line::Call(self.plan_us(), name.clone(), text(&call)))?;
                }
                // A step is a call for the access set of a request. A server's work on a fixture belongs to no request.
                InboxItem::Message(Message::Step(_)) if self.tables.is_copying_at(n) => {}
                InboxItem::Message(Message::Step(call)) if self.specs.get(n).is_some_and(|spec| spec.is_test) => {
                    self.handle_test_call(n, call)?;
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
                other => self.hosts[n].pending_items.push(other),
            }
        }
        Ok(())
    }

    /// Handles the items that [`read_inbox`](Self::read_inbox) has queued.
    pub(super) fn handle_pending_items(&mut self, n: usize) -> io::Result<()> {
        std::mem::take(&mut self.hosts[n].pending_items).into_iter().try_for_each(|item| self.handle_item(n, item))
    }

    /// Handles the last, unterminated lines of a process that has ended.
    pub(super) fn handle_last_lines(&mut self, n: usize) -> io::Result<()> {
        let rest = self.hosts[n].process.as_mut().map(|process| process.inbox.take_remainder());
        rest.into_iter().flatten().try_for_each(|item| self.handle_item(n, item))
    }

    fn handle_item(&mut self, n: usize, item: InboxItem) -> io::Result<()> {
        match item {
            InboxItem::Report(line) if line.starts_with(folds::BEGIN) => self.take_fold(n, &line),
            InboxItem::Report(line) if line.starts_with(folds::STEP_BEGIN) => self.take_step(n, line),
            InboxItem::Report(line)
                if line.starts_with(HOOK_LINE) && self.specs.get(n).is_some_and(|it| it.is_test) =>
            {
                self.dump_for_hook(&line)?;
                self.report(&Line::Hook(self.plan_us(), line))
            }
            InboxItem::Report(line) if line.starts_with(read_models::BEGIN) => self.handle_read_model(n, &line),
            InboxItem::Report(line) if line.starts_with(STACK_LINE) => {
                self.report_observation(Observation::Announced(n, line))
            }
            InboxItem::Report(line) => self.handle_report(n, &line),
            InboxItem::Line(line) => self.handle_line(n, &line),
            InboxItem::Message(message) => self.handle_message(n, message),
        }
    }

    pub(super) fn handle_message(&mut self, n: usize, message: Message<Vec<u8>>) -> io::Result<()> {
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
                self.log_line(n, format!("unknown host {wanted}"))?;
                self.warn(n, Warning::UnknownHost, format!("looked up {wanted}, which no host is called"))
            }
            Message::Crashed { pid, signal, name: program } => {
                let program = if program.is_empty() { "a child".to_owned() } else { text(&program) };
                let how = format!("crash of process {pid} ({program}): it died of signal {signal}");
                if let Some(start) = self.starts.get_mut(n).filter(|_| !self.hosts[n].is_stop_requested()) {
                    start.panic.get_or_insert_with(|| how.clone());
                }
                self.log_line(n, how)
            }
            Message::LeftOrphans => {
                self.hosts[n].has_left_orphans = true;
                self.log_line(n, "its first process has ended, and the others end with it".to_owned())
            }
            // A health check has ended. The loader has already intercepted the end of its own process.
            Message::AddedEnded(status) => self.health_check_ended(n, status == 0),
            Message::Observed(call) => self.report_observation(Observation::Call(n, call)),
            Message::Step(call) => self.report_hook_writer(&call),
            Message::Remark(remark) => self.log_line(n, text(&remark)),
            // Only the bus and the customers' process may send these messages. Those of other programs are ignored.
            Message::Hosted(_) if self.specs.get(n).is_some_and(|spec| !spec.is_bus) => Ok(()),
            Message::Hosted(bytes) => match serde_json::from_slice(&bytes)? {
                HostMessage::Record(record) => self.handle_record(record),
                HostMessage::Bus(message) => self.on_bus_message(message),
                HostMessage::Note(note) => self.handle_note(note),
            },
            other => unreachable!("{other:?} is taken when it is read"),
        }
    }

    fn handle_record(&mut self, Record { node, what, .. }: Record) -> io::Result<()> {
        self.track_attempts(&what);
        self.track_waits(&what);
        self.updates.routes.observe(&what);
        self.faults.observe_request(&node, &what);
        self.memory.observe(&what, self.now_ns);
        if matches!(what, What::OperationSent { .. })
            && self.request.plan.trial().is_some()
            && let Some(customer) = self.index(&node)
        {
            self.network.lanes.on_request(customer, self.now_ns);
        }
        self.record(&node, what)
    }

    fn handle_note(&mut self, note: Note) -> io::Result<()> {
        match note {
            Note::Ready(n) => self.starts[n].awaits_probe = false,
            Note::Failed(request) => self.take_failed_request(request),
            Note::Load(id) => self.tables.loader.due = Some(id),
            Note::Written(_) => unreachable!("the loader takes it"),
            Note::Pass(us) => self.begin_long_wait(us)?,
            Note::Reseed(offset) => self.reseed(offset),
            Note::Ask(question) => self.tables.question = Some(question),
            Note::ReadTables(part) => self.tables.pending_reading = Some(part),
            Note::BranchPoint => self.branching.is_due = true,
            Note::End(ending) => self.end(ending),
            Note::Response(response) => self.report(&Line::Response(response))?,
            Note::Stage(stage) => self.reach_stage(stage),
            Note::Sending(part, id) => self.on_request_sent(part, id),
            Note::Answered(part, id) => self.on_request_answered(part, id),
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
                    self.hosts[n].output.excerpt()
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
