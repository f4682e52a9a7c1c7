//! Finds the handlings that caused a violation (the *suspects*), and decides whether a mistake is named. No verdict depends on it.
//! A *handling* is a service's processing of one event.
//!
//! * If the violation's message quotes a handler's error, that handling is the suspect.
//! * If an event violates, its producer is. Otherwise the *dead ends* are: the handlings since the id's last event that had no
//!   consequences.
//! * A [`Sign`] counts only if it depends on the plan's few faults: the run without them passes, and lacks that sign.
//! * It is normal for a timer to find nothing to do, so that is no sign.
//! * Without a sign, [suspicion](super::suspicion) chooses among the handlers that have done nothing.

use dacapo_core::{
    Event, Key,
    call::{CallRequest, Served},
    finding::{Line, LineKind},
    trace::{Record, What},
};
use dacapo_properties::Violation;
use dacapo_service::outside::Outcome;

use super::{
    Attempt, Handling, Handlings, Loss, is_timer_event,
    suspicion::{Rank, is_dead_end},
};
use crate::stories::explain::{
    Needs, Past,
    calls::{is_call, request_of},
    subject::{Ending, Subject},
};

/// At most this many dead ends are shown in full.
const DEAD_ENDS_MAX: usize = 2;
/// A host that stops later than this after a handling is unlikely to have interrupted its work.
const STOPS_WITHIN_US: u64 = 10_000_000;
/// A violation's message quotes an error if it contains this many of the error's first characters.
const QUOTED_CHARS: usize = 40;

/// A symptom of a known mistake in a handling. `Handlings::pattern` has the title and the remedy of each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sign {
    /// The handler has failed.
    Failed,
    /// A second run or a rebuild does not do the same.
    Flawed,
    /// It repeats a call under another idempotency key.
    CallRepeated,
    /// It has emitted nothing, while an event that it would have read was still on its way.
    Early,
    /// It has emitted nothing for the outcome of a failed call.
    FailureIgnored,
    /// It has emitted nothing, after another event had overtaken its own.
    LateIgnored,
    /// Its host stopped soon afterwards, and nothing followed what it had emitted.
    Abandoned,
    /// Its side effects may have run twice.
    Repeated,
    /// It was given an event in another release's format.
    OtherRelease,
    /// It has emitted something, after another event had overtaken its own.
    Late,
    None,
}

/// A handling that is suspected of causing the violation.
#[derive(Clone, Copy)]
pub(super) struct Suspect<'h, 'a> {
    pub(super) handling: &'h Handling<'a>,
    pub(super) sign: Sign,
    /// The event that it emitted and that led to the violation.
    pub(super) wrong: Option<&'a Event>,
    /// Its rank among the source lines to check, if it is suspected for having done nothing.
    pub(super) idle: Option<Rank>,
}

impl<'h, 'a> Suspect<'h, 'a> {
    const fn new(handling: &'h Handling<'a>, sign: Sign) -> Self {
        Self { handling, sign, wrong: None, idle: None }
    }
}

impl<'a> Handlings<'a> {
    /// The handling whose error or flaw the violation quotes.
    pub(super) fn quoted(&self) -> Option<Suspect<'_, 'a>> {
        let is_quoted = |error: &str| {
            let beginning: String = error.chars().take(QUOTED_CHARS).collect();
            !beginning.is_empty() && self.past.violation.message.contains(&beginning)
        };
        let mut suspects = Vec::new();
        for handling in &self.all {
            if handling.failure().is_some_and(|(_, failure)| is_quoted(&failure.error)) {
                suspects.push(Suspect::new(handling, Sign::Failed));
            } else if handling.deciding().flaw.as_ref().is_some_and(|flaw| is_quoted(&flaw.error)) {
                suspects.push(Suspect::new(handling, Sign::Flawed));
            }
        }
        suspects.iter().find(|it| self.past.names(it.handling.event.key.as_str())).or(suspects.first()).copied()
    }

    /// The failure of a read model whose task died and was not restarted. Such a failure affects all keys.
    pub(super) fn dead_read_model(&self) -> Option<Suspect<'_, 'a>> {
        let is_dead = |handling: &&Handling<'_>| {
            let run = handling.deciding();
            let is_restart = |it: &Record| {
                it.step > run.step && it.node.as_str() == run.host && matches!(it.what, What::Started { .. })
            };
            handling.is_read_model() && run.has_ended && !self.past.records.iter().any(is_restart)
        };
        self.all.iter().rfind(is_dead).map(|handling| Suspect::new(handling, Sign::Failed))
    }

    /// The suspects, the nearest to the violation first. Only the first can have a sign.
    pub(super) fn suspects(&self, subject: &Subject<'a>, needs: &Needs) -> Vec<Suspect<'_, 'a>> {
        let plain = |handling| Suspect::new(handling, Sign::None);
        let mut suspects = Vec::new();
        if subject.ending != Ending::Violates {
            suspects.extend(self.dead_ends(subject).into_iter().map(plain));
        }
        let wrong = self.asked_for(subject.last);
        let producer = self.producer_of(wrong).map(|it| Suspect { wrong: Some(wrong), ..plain(it) });
        // `Precedes` means that the violation was seen only after the id's last event, so that event may be wrong too.
        if suspects.is_empty() || subject.ending == Ending::Precedes {
            suspects.extend(producer);
        }
        if let Some(first) = suspects.first_mut() {
            first.sign = self.needed_sign(first.handling, subject, needs).unwrap_or(Sign::None);
        }
        if suspects.first().is_some_and(|first| first.sign != Sign::None) {
            return suspects;
        }
        suspects.retain(|suspect| !suspect.handling.is_silent());
        let idle = self.idle_handlers(subject).into_iter();
        suspects.extend(idle.map(|(handling, rank)| Suspect { idle: Some(rank), ..plain(handling) }));
        suspects
    }

    /// The earlier event that may be the wrong one: the previous step of a workflow, or else the cause of the last event.
    /// Returns `None` if a suspect has a sign, since that already says which of the two is wrong.
    pub(super) fn step_before(&self, subject: &Subject<'a>, suspects: &[Suspect<'_, 'a>]) -> Option<&'a Event> {
        if suspects.iter().any(|suspect| suspect.sign != Sign::None) {
            return None;
        }
        let cause = || Some(suspects.iter().find(|suspect| suspect.wrong.is_some())?.handling.event);
        let step = subject.step_before.or_else(|| cause().map(|event| self.asked_for(event)))?;
        self.line_of(step).map(|_| step)
    }

    /// For the outcome of a call, the event that requested the call. For any other event, the event itself.
    pub(super) fn asked_for(&self, event: &'a Event) -> &'a Event {
        self.cause_of(event).filter(|cause| is_call(cause)).unwrap_or(event)
    }

    /// The dead ends of an id, the latest first, except that those of timers come last.
    fn dead_ends(&self, subject: &Subject<'a>) -> Vec<&Handling<'a>> {
        let mut ends = Vec::new();
        for handling in self.all.iter().rev().filter(|it| is_dead_end(it, subject)) {
            let has_failed = handling.completed.is_none() && handling.failure().is_some();
            let may_have_sign = !handling.falls_through() || self.asked_for(handling.event).id != handling.event.id;
            if (handling.is_silent() && may_have_sign) || has_failed {
                ends.push(handling);
            }
        }
        ends.sort_by_key(|handling| is_timer_event(handling.event));
        ends.truncate(DEAD_ENDS_MAX);
        ends
    }

    /// The sign of a handling, if it is relevant to the violation and the baseline does not show it too.
    fn needed_sign(&self, handling: &Handling<'a>, subject: &Subject<'a>, needs: &Needs) -> Option<Sign> {
        let ((records, detail), sign) = (needs.baseline.as_ref()?, self.sign_of(handling));
        let concerns_violation = match sign {
            // The invariant must have seen both sides of the wrong order.
            Sign::Late => subject.ending == Ending::Violates && subject.has(self.overtaker(handling)?),
            Sign::Early | Sign::LateIgnored | Sign::Abandoned => subject.ending != Ending::Violates,
            _ => true,
        };
        let at_the_end = Violation { step: 0, ..self.past.violation.clone() };
        let past = Past { detail, ..Past::of(self.past.scenario, records, &at_the_end) };
        let baseline = Handlings::of(&past);
        // A baseline has only one release, but it shows whether the current release writes that format too.
        if sign == Sign::OtherRelease && baseline.has_form_of(self.of_other_release(handling)?.0) {
            return None;
        }
        let mut alike = baseline.all.iter().filter(|other| {
            other.event.event_type == handling.event.event_type && other.service() == handling.service()
        });
        (concerns_violation && alike.all(|other| baseline.sign_of(other) != sign)).then_some(sign)
    }

    fn sign_of_producer(&self, handling: &Handling<'a>) -> Sign {
        if self.of_other_release(handling).is_some() {
            Sign::OtherRelease
        } else if self.overtaker(handling).is_some() {
            Sign::Late
        } else if self.may_repeat_effects(handling) {
            Sign::Repeated
        } else {
            Sign::None
        }
    }

    fn sign_of(&self, handling: &Handling<'a>) -> Sign {
        if handling.completed.is_none() {
            return Sign::None;
        }
        let is_silent = handling.is_silent() && !is_timer_event(handling.event);
        let is_seen =
            |it: &Event| handling.read_of(it.key.as_str()).is_some() && self.is_folded(it, handling.service());
        if handling.emitted.iter().any(|event| self.repeats_call(event)) {
            Sign::CallRepeated
        } else if is_silent && self.missed(handling).is_some() {
            Sign::Early
        } else if is_silent && self.is_failed_call(handling.event) {
            Sign::FailureIgnored
        } else if is_silent && self.overtaker(handling).is_some_and(is_seen) {
            Sign::LateIgnored
        } else if self.stop_after(handling).is_some() {
            Sign::Abandoned
        } else if self.may_repeat_effects(handling) {
            Sign::Repeated
        } else if !handling.is_silent() {
            self.sign_of_producer(handling)
        } else if self.of_other_release(handling).is_some() {
            Sign::OtherRelease
        } else {
            Sign::None
        }
    }

    /// The stop of a program soon after a handling that had no consequences. Only programs can work in the background.
    pub(super) fn stop_after(&self, handling: &Handling<'a>) -> Option<&'a Record> {
        let (run, last) = (handling.deciding(), handling.emitted.last().copied().unwrap_or(handling.event));
        let follows =
            |it: &Event| it.position > last.position && (it.key == last.key || it.correlation == last.correlation);
        let is_taken_up = self.all.iter().any(|other| handling.has_emitted(other.event));
        if !is_by_program(handling) || handling.is_silent() || is_taken_up || self.events().any(follows) {
            return None;
        }
        let mut soon =
            self.past.records.iter().filter(|it| it.step > run.step && it.at.0 <= run.at.0 + STOPS_WITHIN_US);
        soon.find(|it| it.node.as_str() == run.host && matches!(it.what, What::Stopped { .. }))
    }

    /// Whether a handler's side effects may have run twice. A Lua listener has none. Conflicts are common, so an attempt that
    /// ended in one counts only if a side effect was seen.
    pub(super) fn may_repeat_effects(&self, handling: &Handling<'_>) -> bool {
        let counts = |it: &&Attempt| it.loss != Some(Loss::Conflict) || self.side_effect(it).is_some();
        !handling.deciding().is_script && handling.attempts.iter().filter(counts).count() > 1
    }

    fn is_failed_call(&self, event: &Event) -> bool {
        let has_failed = |outcome: Outcome| outcome.status.is_none_or(|status| status >= 400);
        self.cause_of(event).is_some_and(is_call) && event.data.to().is_ok_and(has_failed)
    }

    /// Whether an event requests a repeated call that the external service treats as new, as its idempotency key differs.
    fn repeats_call(&self, event: &Event) -> bool {
        let Some(request) = request_of(event).filter(|request| request.method != "GET") else { return false };
        let is_same =
            |it: &CallRequest| (&it.method, &it.path, &it.body) == (&request.method, &request.path, &request.body);
        if let Some(mut served) = self.served_for(&event.key) {
            served.retain(|other| is_same(other));
            return served.iter().any(|other| other.idempotency_key != served[0].idempotency_key);
        }
        // A call without an explicit idempotency key gets a new one.
        let has_other_key =
            |it: &CallRequest| it.idempotency_key.is_empty() || it.idempotency_key != request.idempotency_key;
        let earlier = self.events().filter(|other| other.position < event.position && other.key == event.key);
        earlier.filter_map(request_of).any(|other| is_same(&other) && has_other_key(&other))
    }

    /// The calls for `key` that mocks carried out or objected to. Returns `None` if no mock has seen any call for it.
    fn served_for(&self, key: &Key) -> Option<Vec<&'a CallRequest>> {
        let mut served: Option<Vec<&CallRequest>> = None;
        for record in self.past.records {
            if let What::Called { called } = &record.what
                && called.key == *key
            {
                let served = served.get_or_insert_default();
                if matches!(called.served, Served::Answered(..400, _) | Served::Objected(_)) {
                    served.push(&called.request);
                }
            }
        }
        served
    }

    /// The title of the mistake, and its usual remedy.
    pub(super) fn pattern(
        &self,
        Suspect { handling, sign, .. }: Suspect<'_, 'a>,
    ) -> Option<(String, Option<&'static str>)> {
        let (handled, service) = (&handling.event.event_type, handling.service());
        let type_of = |event: Option<&Event>| event.map_or_default(|event| event.event_type.to_string());
        let (title, remedy) = match sign {
            Sign::Failed if handling.is_read_model() => (format!("Read model fails at {handled}"), None),
            Sign::Failed => (format!("{handled} cannot be handled"), None),
            Sign::Flawed => (format!("Handling of {handled} cannot be repeated or rebuilt"), None),
            Sign::CallRepeated => (format!("Call repeated under a new key after {handled}"), Some(NEW_KEY)),
            Sign::Early => (format!("{handled} is ignored before {}", type_of(self.missed(handling))), Some(EARLY)),
            Sign::FailureIgnored => (format!("Failed call is ignored at {handled}"), Some(FAILED_CALL)),
            Sign::LateIgnored => {
                (format!("Late {handled} is ignored after {}", type_of(self.overtaker(handling))), Some(LATE))
            }
            Sign::Late => {
                (format!("Late {handled} is handled after {}", type_of(self.overtaker(handling))), Some(LATE))
            }
            Sign::Abandoned => (
                format!("Nothing follows {} after a stop", type_of(handling.emitted.last().copied())),
                Some(BACKGROUND),
            ),
            Sign::Repeated => (format!("{handled} is handled more than once"), Some(REPEATED)),
            Sign::OtherRelease => {
                let event = self.of_other_release(handling).map(|(event, _)| event);
                (format!("{} of another release is read", type_of(event)), Some(FORM))
            }
            Sign::None => return None,
        };
        Some((format!("{title} in {service}"), remedy))
    }
}

const NEW_KEY: &str = "a call without a response may have taken effect. Repeat it under the same idempotency key.";
const EARLY: &str = "events of different keys or services come in any order. Decide at whichever comes last.";
const FAILED_CALL: &str = "the outcome of a call comes once. If it is a failure, call again or compensate.";
const LATE: &str = "the state may change while an event is on its way. Read it, and handle that case too.";
const BACKGROUND: &str = "work that outlives its handler ends with its process. Do it within a handler.";
const REPEATED: &str =
    "a handler may run again, and only what it emits counts once. Make its other effects idempotent.";
const FORM: &str = "the log keeps the events of all releases. Add a form that reads both shapes.";

/// Gives a story its title, and ends it with the remedy.
pub(super) fn conclude(story: &mut Vec<Line>, (title, remedy): (String, Option<&str>)) {
    story.extend(remedy.map(|remedy| LineKind::Pattern.line(format!("Pattern: {remedy}"))));
    if let Some(last) = story.last_mut() {
        last.mistake = Some(title);
    }
}

/// Only the invocations that programs report have ids.
fn is_by_program(handling: &Handling<'_>) -> bool {
    handling.deciding().id != 0
}
