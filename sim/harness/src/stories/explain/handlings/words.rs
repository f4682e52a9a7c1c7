//! Describes handlings in sentences for a story, and attaches their source lines.

use std::collections::BTreeSet;

use dacapo_core::{
    Event, Version,
    bookkeeping::is_bookkeeping,
    finding::{Line, LineKind, Role, Source},
    invocation::{Invocation, Read},
    timer::{self, Change},
};
use dacapo_picture::{
    detail::{Action, Effect, Kind},
    words::{clipped, shortened},
};

use super::{
    Attempt, Handling, Handlings, Loss, is_timer_event,
    signs::{Sign, Suspect},
};
use crate::{
    plans::plan::time_jump,
    stories::explain::{
        calls::{self, request_of},
        cause::ERROR_CHARS_MAX,
    },
};

/// At most this many reads of one handling are shown, and this many of its events.
pub(super) const RESULTS_MAX: usize = 4;
/// At most this many attempts are shown besides the deciding one.
const ATTEMPTS_MAX: usize = 2;
/// A state, a statement or the data of an event is cut at this length.
pub(super) const VALUE_CHARS_MAX: usize = 280;

impl<'a> Handlings<'a> {
    /// Summarises the outcome of a handling in a few words.
    pub(super) fn results(&self, handling: &Handling<'a>) -> String {
        let run = handling.deciding();
        let mut results: Vec<String> = Vec::new();
        if let Some(failure) = &run.failure {
            results.push(format!("fails: {}", shortened(&failure.error, VALUE_CHARS_MAX)));
        } else if handling.completed.is_none() {
            results.push("has not completed it".to_owned());
        } else if handling.emitted.is_empty() {
            results.push("emits nothing".to_owned());
        }
        results.extend(
            handling
                .emitted
                .iter()
                .filter(|event| is_shown(event))
                .map(|event| self.emission(event, Some(handling.event))),
        );
        if results.len() > RESULTS_MAX {
            let more = results.split_off(RESULTS_MAX - 1).len();
            results.push(format!("emits {more} more"));
        }
        results.join(", ")
    }

    /// Lines on a handling's lost attempts that may have had effects, and on the stop that ended its work, each with its step.
    pub(super) fn extra_lines(
        &self,
        handling: &Handling<'a>,
        run: &Invocation,
        sign: Option<Sign>,
    ) -> Vec<(u64, Vec<Line>)> {
        let mut shown = Vec::new();
        if sign != Some(Sign::Failed) && self.may_repeat_effects(handling) {
            let others = handling.attempts.iter().filter(|attempt| !std::ptr::eq(&raw const attempt.run, run));
            shown.extend(others.take(ATTEMPTS_MAX).map(|attempt| (attempt.run.step, self.lost(handling, attempt))));
        }
        if sign == Some(Sign::Abandoned)
            && let Some(stop) = self.stop_after(handling)
        {
            let text =
                format!("At {} {} stops. The event was completed, so no instance gets it again.", stop.at, stop.node);
            shown.push((stop.step, vec![LineKind::Sentence.line(text)]));
        }
        shown
    }

    /// Describes how an event that no handler emitted was written.
    pub(super) fn written(&self, event: &Event) -> String {
        if let Some(outcome) = calls::outcome(self.past, event) {
            return format!("{outcome}, as {}", self.named(event));
        }
        if is_timer_event(event) {
            return format!("a timer appends {}", self.with_data(event));
        }
        let writer = self.past.writes.sending(event).map_or(event.source.as_str(), |sending| sending.node.as_str());
        format!("{writer} {}", self.emission(event, None))
    }

    pub(super) fn named(&self, event: &Event) -> String {
        let own_words = self.past.writes.own_words(self.past.scenario, event);
        format!("{} on {}{}", event.event_type, event.key, own_words.map_or_default(|it| format!(" ({it})")))
    }

    fn with_data(&self, event: &Event) -> String {
        match event.data.as_str() {
            "null" | "{}" => self.named(event),
            data => format!("{} {} on {}", event.event_type, clipped(data, VALUE_CHARS_MAX), event.key),
        }
    }

    pub(super) fn read_line(&self, run: &Invocation, read: &Read, role: Option<Role>) -> Line {
        let state = read.state.as_deref().or_else(|| self.folds_behind(run, read).first()?.state.as_deref());
        let version = match read.version {
            Some(Version::ZERO) => ", which has no events".to_owned(),
            Some(version) => format!("@{version}"),
            None => String::new(),
        };
        let state = state.map_or_default(|state| format!(": {}", clipped(state, VALUE_CHARS_MAX)));
        let line = LineKind::Detail.line(format!("It reads {}{version}{state}.", read.key));
        deciding(line, read.stack.first(), role)
    }

    /// A line about the fold that computed a state which `run` read: its first read of one of `keys`, or else its first read.
    pub(super) fn fold_line(&self, run: &Invocation, keys: &BTreeSet<&str>) -> Option<Line> {
        let read = run.reads.iter().find(|read| keys.contains(read.key.as_str())).or(run.reads.first())?;
        let fold = self.folds_behind(run, read).into_iter().find(|fold| !fold.stack.is_empty())?;
        let (event, _) = self.log.get(&fold.position)?;
        let line = LineKind::Detail.line(format!("It has last folded {}.", self.named(event)));
        Some(deciding(line, fold.stack.first(), Some(Role::Fold)))
    }

    /// Lines on what the deciding attempt was given: the states that it read, and events that came late or were missing.
    pub(super) fn input_lines(&self, Suspect { handling, sign, .. }: Suspect<'_, 'a>, run: &Invocation) -> Vec<Line> {
        let (overtaker, missed) = (self.overtaker(handling), self.missed(handling));
        let mut lines = Vec::new();
        if let Some(event) = overtaker
            && matches!(sign, Sign::Late | Sign::LateIgnored)
        {
            lines.push(LineKind::Detail.line(format!("It comes late: {} has overtaken it.", self.named(event))));
        }
        let changed = missed.or(overtaker).map(|event| event.key.as_str());
        let mut reads: Vec<&Read> = run.reads.iter().collect();
        reads.sort_by_key(|read| Some(read.key.as_str()) != changed);
        for read in reads.into_iter().take(RESULTS_MAX) {
            let is_first = lines.iter().all(|line| line.role.is_none());
            // The deciding read is that of the changed key. Without one, it is the first read of a handler that emitted nothing.
            let decides = Some(read.key.as_str()) == changed || (changed.is_none() && handling.is_silent() && is_first);
            lines.push(self.read_line(run, read, decides.then_some(Role::DecidingRead)));
        }
        if run.reads.is_empty() && run.failure.is_none() && !run.stack.is_empty() {
            lines.push(LineKind::Detail.line("It reads no state."));
        }
        if let Some(event) = missed {
            lines.push(LineKind::Detail.line(format!("{} is still on its way.", self.named(event))));
        }
        if let Some((event, fold)) = self.of_other_release(handling) {
            let text = format!("Another release has written {}.", self.past.writes.words(self.past.scenario, event));
            lines.push(deciding(LineKind::Detail.line(text), fold.and_then(|it| it.stack.first()), Some(Role::Fold)));
        }
        lines
    }

    /// The failure or the flaw of an attempt.
    pub(super) fn failure_line(run: &Invocation, decides: bool) -> Option<Line> {
        if let Some(failure) = &run.failure {
            let line = LineKind::Detail.line(format!("It fails: {}", shortened(&failure.error, ERROR_CHARS_MAX)));
            return Some(deciding(line, failure.stack.first(), decides.then_some(Role::Failure)));
        }
        let line = LineKind::Detail.line("A second run or a rebuild does not do the same.");
        Some(deciding(line, run.flaw.as_ref().filter(|_| decides)?.stack.first(), Some(Role::WrongWrite)))
    }

    /// Lines on an attempt that has no effect in the log.
    fn lost(&self, handling: &Handling<'_>, attempt: &Attempt) -> Vec<Line> {
        let head = LineKind::Sentence.line(format!("{}.", head(handling, &attempt.run)));
        let mut lines = vec![placed(head, attempt.run.stack.first())];
        lines.extend(self.side_effect(attempt).map(|action| side_effect_line(action, Role::SideEffect)));
        lines.push(LineKind::Detail.line(match (&attempt.run.failure, attempt.loss) {
            (Some(failure), _) => format!("It fails: {}", shortened(&failure.error, ERROR_CHARS_MAX)),
            (_, Some(Loss::Conflict)) => "A state that it has read has changed, so it runs again.".to_owned(),
            (_, Some(Loss::HostStopped)) => {
                "Its host stops before the completion, so the event is delivered again.".to_owned()
            }
            (_, Some(Loss::Restore)) => "A restore loses its completion, so the event is delivered again.".to_owned(),
            (None, None) => "Its completion does not reach the log.".to_owned(),
        }));
        lines
    }

    /// The first write to a file or another host that was made with the handler on the stack.
    pub(super) fn side_effect(&self, Attempt { run, until, .. }: &Attempt) -> Option<&'a Action> {
        let handler = &run.stack.first().filter(|handler| !handler.function.is_empty())?.function;
        self.past.detail.actions.iter().find(|action| {
            let is_during = action.host == run.host && action.at >= run.at && until.is_none_or(|end| action.at <= end);
            is_during && is_write(action) && action.meaning.stack.iter().any(|frame| frame.function == *handler)
        })
    }

    /// Describes an event, as in `emits Paid {} on order-3`. Given its `cause`, this omits the data, and the key if it is the same.
    pub(super) fn emission(&self, event: &Event, cause: Option<&Event>) -> String {
        if let Some(request) = request_of(event) {
            let key = if request.idempotency_key.is_empty() { "" } else { " under the key " };
            return format!("asks for the call {} {}{key}{}", request.method, request.path, request.idempotency_key);
        }
        if timer::is_request(&event.event_type)
            && let Some(Change { timer, due, .. }) = Change::of(event)
        {
            return match due {
                Some(due) => format!(
                    "sets the timer {} to {}",
                    timer.name,
                    time_jump::length(due.0.saturating_sub(event.time.0))
                ),
                None => format!("cancels the timer {}", timer.name),
            };
        }
        let has_own_words = self.past.writes.own_words(self.past.scenario, event).is_some();
        match cause {
            Some(cause) if cause.key == event.key && !has_own_words => format!("emits {}", event.event_type),
            None if !has_own_words => format!("emits {}", self.with_data(event)),
            _ => format!("emits {}", self.named(event)),
        }
    }
}

/// Attaches a source location to a line of the story.
pub(super) fn placed(mut line: Line, source: Option<&Source>) -> Line {
    line.source = source.cloned().map(Box::new);
    line
}

/// Attaches a source location and a role to a line of the story. With a role, the line shows its code.
pub(super) fn deciding(mut line: Line, source: Option<&Source>, role: Option<Role>) -> Line {
    line.is_deciding = role.is_some() && source.is_some_and(|source| !source.text.is_empty());
    line.role = role;
    placed(line, source)
}

pub(super) fn is_write(action: &Action) -> bool {
    action.effect == Effect::Write && matches!(action.kind, Kind::File | Kind::Call)
}

pub(super) fn side_effect_line(action: &Action, role: Role) -> Line {
    let text = format!("Outside the bus, {} {}.", action.host, clipped(&action.words(), VALUE_CHARS_MAX));
    deciding(LineKind::Detail.line(text), action.source.as_deref(), Some(role))
}

/// The first sentence about an attempt, such as `At 3.200s shop-1 handles Paid on order-3 again (attempt 2)`.
pub(super) fn head(handling: &Handling<'_>, run: &Invocation) -> String {
    let who = if handling.is_read_model() { "a read model of " } else { "" };
    let again = match handling.attempts.iter().position(|attempt| std::ptr::eq(&raw const attempt.run, run)) {
        // A conflict only makes a handler start over.
        Some(earlier) if handling.attempts[..earlier].iter().any(|it| it.loss != Some(Loss::Conflict)) => {
            format!(" again (attempt {})", earlier + 1)
        }
        _ => String::new(),
    };
    format!("At {} {who}{} handles {} on {}{again}", run.at, run.host, handling.event.event_type, handling.event.key)
}

pub(super) fn is_shown(event: &Event) -> bool {
    timer::is_request(&event.event_type) || !is_bookkeeping(&event.event_type)
}
