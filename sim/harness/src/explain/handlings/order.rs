//! Which event came late, which came too early, and which was written by another release.
//!
//! * An event is **on its way** since its service last wrote one of its causes, or else since its request or its timer.
//! * It is **late** if an event of another type has overtaken it meanwhile: on a key that its handler reads, or on its own.
//! * It is **early** if its handler emits nothing, and reads a key without an event that was already on its way. That is harmless if
//!   the service looks at the key again when that event comes.

use std::collections::BTreeSet;

use dacapo_core::{
    Event,
    invocation::{Invocation, Kind},
};
use serde_json::{Map, Value};

use super::{Handling, Handlings, is_of_timer};
use crate::explain::{calls::is_call, subject::is_fact};

impl<'a> Handlings<'a> {
    /// The event that has overtaken the handled one. It is the last that the service folds, or else the last.
    pub(super) fn overtaker(&self, handling: &Handling<'a>) -> Option<&'a Event> {
        let (handled, way) = (handling.event, self.way_of(handling.event, handling.service()));
        let since = way.last()?.position;
        let mut overtakers = Vec::new();
        for &(event, commit) in self.log.range(since..).map(|(_, entry)| entry) {
            if commit.step > handling.deciding().step {
                break;
            }
            let is_read = handling.read_of(event.key.as_str()).is_some_and(|it| it.version >= Some(event.version));
            let is_in_same_write = way.iter().any(|own| {
                (&own.causation, &own.correlation, &own.source) == (&event.causation, &event.correlation, &event.source)
            });
            // What comes of earlier events of the same type only waits in the same line.
            let is_in_line =
                [Some(event), self.cause_of(event)].iter().flatten().any(|it| it.event_type == handled.event_type);
            if (is_read || event.key == handled.key) && is_fact(event) && !is_in_same_write && !is_in_line {
                overtakers.push(event);
            }
        }
        overtakers.iter().rfind(|event| self.is_folded(event, handling.service())).or(overtakers.last()).copied()
    }

    /// The event that a silent handler would have seen a little later.
    pub(super) fn missed(&self, handling: &Handling<'a>) -> Option<&'a Event> {
        if !handling.is_silent() {
            return None;
        }
        let (run, service) = (handling.deciding(), handling.service());
        self.events().find(|event| {
            let version_read = handling.read_of(event.key.as_str()).and_then(|read| read.version);
            if version_read.is_none_or(|read| read >= event.version) || !is_fact(event) {
                return false;
            }
            let set_out = self.way_of(event, "").last().and_then(|first| self.commit_of(first));
            let looks_again = |it: &Handling<'_>| {
                it.event.id == event.id && it.service() == service && it.read_of(event.key.as_str()).is_some()
            };
            set_out.is_some_and(|commit| commit.step <= run.step)
                && self.is_folded(event, service)
                && !self.all.iter().any(looks_again)
        })
    }

    /// An event in another release's form that a handler was given, or whose fold has made a state that it read.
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

    /// An event and its causes, back to where it set out for a service.
    fn way_of(&self, event: &'a Event, service: &str) -> Vec<&'a Event> {
        let (mut way, mut last) = (vec![event], event);
        while let Some(cause) = self.cause_of(last) {
            // An outcome is on its way since the first of the calls that have followed each other.
            let is_within_calls = is_call(cause) || (is_call(last) && self.cause_of(cause).is_some_and(is_call));
            if is_of_timer(last) || (last.source.as_str() == service && !is_within_calls) {
                break;
            }
            way.push(cause);
            last = cause;
        }
        way
    }

    /// Whether a service has a fold for an event. Of one that reports no folds, that is assumed.
    pub(super) fn is_folded(&self, event: &Event, service: &str) -> bool {
        let mut folds = self.invocations.iter().filter(|it| it.kind == Kind::Fold && it.service == service).peekable();
        folds.peek().is_none() || folds.any(|fold| fold.position == event.position)
    }
}

fn fields(event: &Event) -> BTreeSet<String> {
    event.data.to::<Map<String, Value>>().unwrap_or_default().into_iter().map(|(name, _)| name).collect()
}
