//! Finds events that were handled too late or too early, or that another release has written.
//!
//! * An event is **in flight** from when its service last wrote one of its causes, or else from its request or timer.
//! * It is **late** if an event of another type overtook it in flight, on its own key or on a key that its handler reads.
//! * It is **early** if its handler emits nothing, and reads a key that still lacks an event which is already in flight. That is
//!   harmless if the service reads the key again when that event arrives.

use std::collections::BTreeSet;

use dacapo_core::{
    Event,
    invocation::{Invocation, Kind},
};
use serde_json::{Map, Value};

use super::{Handling, Handlings, is_timer_event};
use crate::stories::explain::{calls::is_call, subject::is_fact};

impl<'a> Handlings<'a> {
    /// The event that overtook the handled one. Of several, the last that the service folds, or else simply the last.
    pub(super) fn overtaker(&self, handling: &Handling<'a>) -> Option<&'a Event> {
        let (handled, chain) = (handling.event, self.chain_of(handling.event, handling.service()));
        let since = chain.last()?.position;
        let mut overtakers = Vec::new();
        for &(event, commit) in self.log.range(since..).map(|(_, entry)| entry) {
            if commit.step > handling.deciding().step {
                break;
            }
            let is_read = handling.read_of(event.key.as_str()).is_some_and(|it| it.version >= Some(event.version));
            let is_in_same_write = chain.iter().any(|own| {
                (&own.causation, &own.correlation, &own.source) == (&event.causation, &event.correlation, &event.source)
            });
            // An event of the same type, or one caused by such an event, was merely ahead in the same queue.
            let is_in_line =
                [Some(event), self.cause_of(event)].iter().flatten().any(|it| it.event_type == handled.event_type);
            let concerns_handler = is_read || event.key == handled.key;
            // A *fact* is an event of the application's own, as opposed to bookkeeping and calls.
            if concerns_handler && is_fact(event) && !is_in_same_write && !is_in_line {
                overtakers.push(event);
            }
        }
        overtakers.iter().rfind(|event| self.is_folded(event, handling.service())).or(overtakers.last()).copied()
    }

    /// The event that a handler which emitted nothing would have seen if it had run a little later.
    pub(super) fn missed(&self, handling: &Handling<'a>) -> Option<&'a Event> {
        if !handling.is_silent() {
            return None;
        }
        let (run, service) = (handling.deciding(), handling.service());
        self.events().find(|event| {
            let version_read = handling.read_of(event.key.as_str()).and_then(|read| read.version);
            let is_newer_than_read = version_read.is_some_and(|read| read < event.version);
            if !(is_newer_than_read && is_fact(event)) {
                return false;
            }
            // No service has an empty name, so the chain goes back to its request or timer.
            let origin = self.chain_of(event, "").last().and_then(|first| self.commit_of(first));
            let reads_again = |it: &Handling<'_>| {
                it.event.id == event.id && it.service() == service && it.read_of(event.key.as_str()).is_some()
            };
            origin.is_some_and(|commit| commit.step <= run.step)
                && self.is_folded(event, service)
                && !self.all.iter().any(reads_again)
        })
    }

    /// Finds an event in another release's format: one behind a state that the handler read (with its fold), or the handled one.
    pub(super) fn of_other_release(&self, handling: &Handling<'a>) -> Option<(&'a Event, Option<&'a Invocation>)> {
        let run = handling.deciding();
        let mut given = Vec::new();
        for fold in run.reads.iter().flat_map(|read| self.folds_behind(run, read)) {
            given.extend(self.log.get(&fold.position).map(|(event, _)| (*event, Some(fold))));
        }
        given.push((handling.event, None));
        given.into_iter().find(|(event, _)| self.has_other_form(event, run))
    }

    /// Whether the log has an event with the type and the fields of this one.
    pub(super) fn has_form_of(&self, event: &Event) -> bool {
        self.events().any(|it| it.event_type == event.event_type && fields(it) == fields(event))
    }

    /// Whether another release of the reader's program wrote the event, with fields that the reader's release never writes.
    fn has_other_form(&self, event: &Event, reader: &Invocation) -> bool {
        let Some(writer) = self.emitter_of(event) else { return false };
        if writer.service != reader.service || writer.release == reader.release || fields(event).is_empty() {
            return false;
        }
        // Two programs may share a service. Their hosts have different names before the number.
        let program = |run: &Invocation| run.host.trim_end_matches(char::is_numeric).to_owned();
        let mut alike = self.events().filter(|it| it.event_type == event.event_type && fields(it) == fields(event));
        program(writer) == program(reader)
            && !alike.any(|other| self.emitter_of(other).is_some_and(|it| it.release == reader.release))
    }

    /// An event and its causes, newest first, back to the point from which it is in flight for `service`.
    fn chain_of(&self, event: &'a Event, service: &str) -> Vec<&'a Event> {
        let (mut chain, mut last) = (vec![event], event);
        while let Some(cause) = self.cause_of(last) {
            // The outcome of a series of consecutive calls is in flight from the first of them.
            let is_within_calls = is_call(cause) || (is_call(last) && self.cause_of(cause).is_some_and(is_call));
            if is_timer_event(last) || (last.source.as_str() == service && !is_within_calls) {
                break;
            }
            chain.push(cause);
            last = cause;
        }
        chain
    }

    /// Whether the service folds the event. This is assumed of a service that reports no folds.
    pub(super) fn is_folded(&self, event: &Event, service: &str) -> bool {
        let mut folds = self.invocations.iter().filter(|it| it.kind == Kind::Fold && it.service == service).peekable();
        folds.peek().is_none() || folds.any(|fold| fold.position == event.position)
    }
}

fn fields(event: &Event) -> BTreeSet<String> {
    event.data.to::<Map<String, Value>>().unwrap_or_default().into_iter().map(|(name, _)| name).collect()
}
