//! Builds the handlings of a run from its records and invocations. A *handling* is all that one service did for one event.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Event, EventId, Expectation, NodeName, Position,
    invocation::{Failure, Invocation, Kind, Stack},
    store::{Commit, Ended},
    trace::{Frame, Record, What},
    wire::{FromBus, ToBus},
};

use super::{Attempt, Handling, Handlings, Loss};
use crate::stories::explain::{Past, calls::is_call};

impl<'a> Handlings<'a> {
    pub(super) fn of(past: &'a Past<'a>) -> Self {
        let (recorded, last_step) = (&past.detail.invocations, past.violation.step);
        // A violation at step 0 was seen at the end of the run, so every invocation comes before it.
        let invocations = &recorded[..recorded.partition_point(|run| last_step == 0 || run.step < last_step)];
        let reporting = recorded.iter().filter(|run| run.kind != Kind::Fold).map(|run| run.service.as_str()).collect();
        let mut builder = HandlingsBuilder { reporting, ..HandlingsBuilder::default() };
        let mut pending = invocations.iter().peekable();
        for record in past.records {
            builder.add_record(record);
            while let Some(run) = pending.next_if(|run| run.step <= record.step) {
                // The other kinds are the work on a delivered event.
                if !matches!(run.kind, Kind::Fold | Kind::Decision | Kind::Registration) {
                    builder.add_attempt(run.clone());
                }
            }
        }
        let HandlingsBuilder { log, handlings, .. } = builder;
        let by_id = log.values().map(|(event, _)| (&event.id, *event)).collect();
        let mut gathered = Self { past, invocations, all: Vec::new(), log, by_id };
        gathered.all = gathered.keep_handled(handlings.into_values().collect());
        gathered.all.sort_by_key(|handling| (handling.deciding().step, handling.event.position));
        gathered
    }

    /// Keeps the handlings by real handlers: leaves out types that a service only folds, and events that a restore has lost.
    fn keep_handled(&self, mut handlings: Vec<Handling<'a>>) -> Vec<Handling<'a>> {
        let mut handled = BTreeSet::new();
        for handling in &handlings {
            // A delivery has a source line only if its Rust service has a `handle` method.
            let has_method = |run: &Invocation| !run.rust_type.is_empty() && !run.stack.is_empty();
            let ran_handler =
                |it: &Attempt| it.run.kind == Kind::Handler || has_method(&it.run) || !it.run.reads.is_empty();
            let is_outcome = self.cause_of(handling.event).is_some_and(is_call);
            if is_outcome || !handling.emitted.is_empty() || handling.attempts.iter().any(ran_handler) {
                handled.insert((handling.service().to_owned(), &handling.event.event_type));
            }
        }
        handlings.retain(|it| {
            let has_erred = it.failure().is_some() || it.deciding().flaw.is_some();
            let has_handler = handled.contains(&(it.service().to_owned(), &it.event.event_type));
            (has_erred || has_handler) && self.by_id.contains_key(&it.event.id)
        });
        handlings
    }
}

#[derive(Default)]
struct HandlingsBuilder<'a> {
    /// The services that report invocations.
    reporting: BTreeSet<&'a str>,
    /// The service on each connection, by host and connection number.
    services: BTreeMap<(&'a NodeName, u64), &'a str>,
    log: BTreeMap<Position, (&'a Event, &'a Record)>,
    /// Keyed by event id, service, and whether a read model handles it. Not by position, which a restore can reuse.
    handlings: BTreeMap<(&'a EventId, String, bool), Handling<'a>>,
}

impl<'a> HandlingsBuilder<'a> {
    fn add_record(&mut self, record: &'a Record) {
        match &record.what {
            What::CommitDurable { commit } | What::Found { commit } => self.add_commit(record, commit),
            // A restore: the log goes back to what it was at the step `as_of`, and ends at `position`.
            What::LogReplaced { as_of, position } => {
                self.log.retain(|kept, _| kept <= position);
                for handling in self.handlings.values_mut() {
                    if let Some((index, _)) = handling.completed.take_if(|(_, step)| *step > *as_of) {
                        handling.attempts[index].loss = Some(Loss::Restore);
                        handling.emitted.clear();
                    }
                }
            }
            What::Stopped { .. } => self.mark_lost(record, None, Loss::HostStopped),
            What::FrameReceived { frame: Frame::FromBus(frame), .. } => {
                if let FromBus::Conflict(conflict) = &**frame {
                    self.mark_lost(record, Some(conflict.position), Loss::Conflict);
                }
            }
            What::FrameSent { connection, frame: Frame::ToBus(frame) } => self.add_frame(record, *connection, frame),
            _ => {}
        }
    }

    fn add_commit(&mut self, record: &'a Record, commit: &'a Commit) {
        for event in &commit.events {
            self.log.entry(event.position).or_insert((&**event, record));
        }
        for completion in commit.completions.iter().filter(|completion| completion.ended != Ended::Skipped) {
            let Some(&(event, _)) = self.log.get(&completion.position) else { continue };
            let is_read_model = false;
            let key = (&event.id, completion.service.to_string(), is_read_model);
            let Some(handling) = self.handlings.get_mut(&key).filter(|it| it.completed.is_none()) else { continue };
            // An instance that was replaced may have run later. By default, the name of an instance begins with its host.
            let instance = completion.instance.as_ref().map_or("", |key| key.as_str());
            let index = handling.attempts.iter().rposition(|attempt| instance.starts_with(&attempt.run.host));
            handling.completed = Some((index.unwrap_or(handling.attempts.len() - 1), record.step));
            handling.emitted = completion.produced.iter().filter_map(|it| Some(self.log.get(it)?.0)).collect();
        }
    }

    /// Counts the response to a delivery as an attempt, unless the service reports its own invocations.
    fn add_frame(&mut self, record: &'a Record, connection: u64, frame: &'a ToBus) {
        if let ToBus::Hello(hello) = frame {
            self.services.insert((&record.node, connection), hello.service.as_str());
        }
        let Some(&service) = self.services.get(&(&record.node, connection)) else { return };
        if self.reporting.contains(service) {
            return;
        }
        let mut run = Invocation::default();
        let token = match frame {
            ToBus::Nack(nack) => {
                (run.position, run.failure) = (nack.position, Some(Failure::new(&nack.reason, Stack::new())));
                nack.token
            }
            ToBus::Complete(complete) => {
                run.position = complete.position;
                // The keys that the handler has read are those of which its completion demands a version.
                for event in &complete.events {
                    if let Expectation::Version(version) = event.expectation {
                        run.add_read(event.key.as_str(), Some(version), None, Stack::new());
                    }
                }
                for guard in complete.guards.iter().filter(|it| self.log.values().any(|(own, _)| own.key == it.key)) {
                    run.add_read(guard.key.as_str(), Some(guard.version), None, Stack::new());
                }
                complete.token
            }
            _ => return,
        };
        (run.step, run.at) = (record.step, record.at);
        (run.host, run.service) = (record.node.to_string(), service.into());
        run.kind = Kind::Delivery;
        run.has_ended = true;
        // A resent completion has the same token, and so continues the same attempt.
        run.id = dacapo_core::digest::digest_of(0, &token);
        self.add_attempt(run);
    }

    fn add_attempt(&mut self, run: Invocation) {
        let Some(&(event, _)) = self.log.get(&run.position).filter(|(event, _)| !is_call(event)) else { return };
        let key = (&event.id, run.service.clone(), run.kind == Kind::ReadModel);
        let new = || Handling { event, attempts: Vec::new(), completed: None, emitted: Vec::new() };
        let handling = self.handlings.entry(key).or_insert_with(new);
        handling.event = event;
        let until = run.has_ended.then_some(run.at);
        let is_open = |it: &&mut Attempt| it.run.host == run.host && it.loss.is_none() && it.run.failure.is_none();
        match handling.attempts.iter_mut().rfind(is_open) {
            // A program reports the beginning, the end and the failure of one attempt separately.
            // The first two share an id. The id 0 means that there is only one report.
            Some(begun) if run.id != 0 && run.id == begun.run.id => {
                let began = begun.run.at;
                (begun.run, begun.until) = (run, until);
                begun.run.at = began;
            }
            Some(ended) if run.failure.is_some() && !run.has_ended => ended.run.failure = run.failure,
            _ => handling.attempts.push(Attempt { run, until, loss: None }),
        }
    }

    /// Marks the open attempts on the record's host as lost: those for the event at `position`, or all if it is `None`.
    fn mark_lost(&mut self, record: &Record, position: Option<Position>, loss: Loss) {
        for handling in self.handlings.values_mut() {
            let is_open = handling.completed.is_none() && position.is_none_or(|it| it == handling.event.position);
            if is_open && let Some(last) = handling.attempts.iter_mut().rfind(|it| it.run.host == record.node.as_str())
            {
                last.loss.get_or_insert(loss);
                last.until.get_or_insert(record.at);
            }
        }
    }
}
