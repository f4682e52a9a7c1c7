//! Finds circumstances that a violation may depend on, but that no event of the failing id shows. Each gets a line in the story:
//!
//! * A handler that came after a change by another workflow, and has read that change.
//! * A timer that fired long after it was due.
//! * A restore that has lost events of the id.
//! * A service that first registered after an event of the id, and so never gets it.
//!
//! None of them excuses a violation. Real bugs need them too.

use std::collections::BTreeSet;

use dacapo_core::{
    Event, Position,
    finding::{Line, LineKind, Role},
    invocation::Kind,
    timer::Change,
    trace::{Frame, Record, What},
    wire::ToBus,
};
use dacapo_properties::Known;

use super::{
    Handling, Handlings, is_timer_event,
    suspicion::Rank,
    words::{deciding, placed},
};
use crate::{
    basics::text::within,
    plans::plan::time_jump,
    stories::explain::{
        brief,
        subject::{Subject, is_fact},
    },
};

/// A timer that fires at least this long after it was due is reported as late.
const LATE_US: u64 = 60_000_000;

/// The maximum length of a list of events in one line.
const NAMES_CHARS_MAX: usize = 60;

impl<'a> Handlings<'a> {
    /// A line about the last change by another workflow that came after the handled event, and that the handler has read.
    pub(super) fn change_read_late(&self, handling: &Handling<'a>) -> Option<Line> {
        let later = self.log.range(handling.event.position.next()..).map(|(_, entry)| entry);
        let meanwhile = later.take_while(|(_, commit)| commit.step <= handling.deciding().step);
        let is_read = |event: &&Event| {
            let read = handling.read_of(event.key.as_str());
            read.is_some_and(|read| read.version.is_none_or(|version| version >= event.version))
        };
        let is_of_other_workflow = |event: &&Event| is_fact(event) && event.correlation != handling.event.correlation;
        let changes = meanwhile.map(|(event, _)| *event).filter(is_of_other_workflow).filter(is_read);
        let change = changes.filter(|event| self.is_folded(event, handling.service())).last()?;
        let text = format!("{} handles it only after {}, which it reads.", handling.service(), self.named(change));
        Some(LineKind::Detail.line(text))
    }

    /// A line that says how late a timer's event is, and why.
    pub(super) fn late_timer(&self, event: &Event) -> Option<Line> {
        let set = self.cause_of(event).filter(|_| is_timer_event(event))?;
        let due = Change::of(set)?.due?.max(set.time);
        let late_us = event.time.0.checked_sub(due.0).filter(|late_us| *late_us >= LATE_US)?;
        let waited_us = self.commit_of(event)?.at.0.saturating_sub(self.commit_of(set)?.at.0);
        // The lateness is measured on the bus's clock, and the wait in the time of the run, which never jumps.
        let why = if waited_us < late_us { "the clocks have jumped past it" } else { "the bus could not write" };
        Some(LineKind::Detail.line(format!("It was due {} earlier, but {why}.", time_jump::length(late_us))))
    }

    /// Describes a restore to the position `kept`, and the events on `keys` that it loses.
    pub(super) fn restore(&self, record: &Record, kept: Position, keys: &BTreeSet<&str>) -> String {
        let mut lost: Vec<&Event> = Vec::new();
        for earlier in self.past.records.iter().take_while(|earlier| earlier.step < record.step) {
            match &earlier.what {
                What::CommitDurable { commit } => lost.extend(commit.events.iter().map(|event| &**event)),
                What::LogReplaced { position, .. } => lost.retain(|event| event.position <= *position),
                _ => {}
            }
        }
        lost.retain(|event| event.position > kept && is_fact(event) && keys.contains(event.key.as_str()));
        let names: Vec<String> = lost.iter().map(|event| self.named(event)).collect();
        let loss =
            if names.is_empty() { String::new() } else { format!(", which loses {}", within(NAMES_CHARS_MAX, &names)) };
        format!("a backup with {kept} events replaces the log{loss}")
    }

    /// A line for each service that subscribed to a type only after the id's events of that type, with the step of its `Hello`.
    pub(super) fn late_services(&self, known: &Known, subject: &Subject<'a>) -> Vec<(u64, Line)> {
        let mut lines = Vec::new();
        for (service, log) in known.log().services() {
            // The service subscribes to the event's type, but only from a later position on.
            let is_missed = |event: &&&Event| log.since(&event.event_type).is_some() && !log.takes(event);
            let missed: Vec<&Event> = subject.events.iter().filter(is_missed).copied().collect();
            let Some(first) = missed.first() else { continue };
            let Some(hello) = self.first_hello(service.as_str(), first) else { continue };
            let types: Vec<&str> = missed.iter().map(|event| event.event_type.as_str()).collect();
            let types = within(NAMES_CHARS_MAX, &types);
            let text = format!(
                "At {} {service} first registers for {types}, and never gets what {} had before.",
                hello.at, subject.id
            );
            let start =
                self.invocations.iter().find(|it| it.kind == Kind::Registration && it.service == service.as_str());
            let line = deciding(
                LineKind::Sentence.line(text),
                start.and_then(|it| it.stack.first()),
                Some(Role::Registration),
            );
            lines.push((hello.step, Rank::Registration.given_to(line)));
        }
        lines
    }

    fn first_hello(&self, service: &str, event: &Event) -> Option<&'a Record> {
        let committed = self.commit_of(event).map_or(0, |commit| commit.step);
        self.past.records.iter().filter(|record| record.step >= committed).find(|record| {
            let What::FrameReceived { frame: Frame::ToBus(frame), .. } = &record.what else { return false };
            let ToBus::Hello(hello) = &**frame else { return false };
            hello.service.as_str() == service && hello.types.contains(&event.event_type)
        })
    }

    /// Lines on what each subscriber did with an event, or that there is none. A brief story omits the handlings in `shown`.
    pub(super) fn takers(&self, known: &Known, event: &Event, shown: &[&Handling<'a>]) -> Vec<Line> {
        let (mut lines, mut folding) = (Vec::new(), Vec::new());
        for (service, log) in known.log().services().filter(|(_, log)| log.since(&event.event_type).is_some()) {
            let handling = self.all.iter().find(|it| it.event.id == event.id && it.service() == service.as_str());
            let results = match handling {
                Some(handling) => format!("handles it: it {}", self.results(handling)),
                None if !log.takes(event) => "takes its type, but first registered after it".to_owned(),
                // The service has completed the event, but no handler has run: it only folds the event.
                None if log.done(event.position).is_some() => {
                    folding.push(service.as_str());
                    continue;
                }
                None => "has not got to it".to_owned(),
            };
            let line = placed(
                LineKind::Detail.line(format!("{service} {results}.")),
                handling.and_then(|it| it.deciding().stack.first()),
            );
            let is_shown = handling.is_some_and(|handling| shown.iter().any(|it| std::ptr::eq(*it, handling)));
            lines.push(if is_shown { brief::left_out(line) } else { line });
        }
        match folding[..] {
            [] => {}
            [only] => lines.push(LineKind::Detail.line(format!("{only} takes it, but reads and emits nothing."))),
            _ => {
                let services = folding.join(", ");
                lines.push(LineKind::Detail.line(format!("{services} take it, but read and emit nothing.")));
            }
        }
        for spec in self.past.scenario.services() {
            let is_registered = known.log().services().any(|(service, _)| *service == spec.name);
            if !is_registered && spec.sample().known_types().taken().contains(&event.event_type) {
                lines.push(LineKind::Detail.line(format!("{} takes its type, but has never registered.", spec.name)));
            }
        }
        if lines.is_empty() {
            lines.push(LineKind::Detail.line(format!("No service takes {}.", event.event_type)));
        }
        lines
    }
}
