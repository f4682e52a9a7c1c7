//! Rehearses recorded decisions: runs the current code on what each one read, and compares the results.
//!
//! What a rehearsed decision emits is compared and dropped: states are folded from the log alone. A difference counts only
//! if the log shows what the decision read. If it may have read other states that explain it, the verdict is "cannot tell".
//!
//! So is the verdict if nothing was compared. A handler run that emits nothing counts only if the code consumes its event
//! and has no routes.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{
    Data, Event, Expectation, Key, Position, Version, WallTime,
    recorded::{Answered, Recorded},
    store::{Reader, StoreError},
    timer::SetTimer,
};

use super::{
    Accepted, PastError, Rehearsed, Verdict,
    comparison::{self, Difference},
    decisions::{self, Decision},
    dropped::DroppedEvents,
    findings::{Outcome, Tally},
    replay::{Replay, is_forgotten},
};
use crate::{
    driver::routing::{find, nearest_method},
    instance::{AnyInstance, context::HandlerRun, erased::AnyService, queries::Queries, states::States},
    intern::intern,
    outside::keys,
    service::{Interrupt, Request, Response},
    timer::Tick,
};

/// At most this many alternative earlier positions are tried for a handler that decides differently.
const PASTS_MAX: usize = 32;
/// How much earlier than its commit a route is tried again, if the log lacks the time at which it ran.
const EARLIER_BY_US: u64 = 1_000_000;

const FORGOTTEN: &str = "personal values were forgotten";
const VIEW: &str = "it reads a view, and the log does not say as of when";

/// The result of a handler or route, with what it has read and emitted.
type Ran<T> = (Result<T, Interrupt>, HandlerRun);

pub(super) fn rehearse(
    service: Box<dyn AnyService>,
    log: &mut dyn Reader,
    after: Position,
    accepted: &Accepted,
) -> Result<Rehearsed, PastError> {
    let (decisions, end) = decisions::list(&service.name(), log, after)?;
    let mut tally = Tally::new(service.name(), service.code(), end, accepted);
    let has_routes = !service.routes().is_empty();
    let mut has_compared = false;
    let first = decisions.first().map(|decision| decision.event);
    let mut dropped = DroppedEvents::find(service.known_types(), service.name(), log)?;
    if after > Position::ZERO {
        dropped.scan_before(after.next(), log)?;
    }
    let mut replay = Replay::new(service, log)?;
    for decision in decisions {
        replay.trim_cache();
        while replay.follow_next(decision.view)?.is_some() {}
        let event = replay.event(decision.event)?;
        if !decision.is_request {
            dropped.add_taken(&event);
        }
        let written = (1..=decision.written).map(|nth| replay.event(Position(decision.latest.0 + nth)));
        let written = written.collect::<Result<Vec<_>, _>>()?;
        replay.instance.now.wall = written.first().unwrap_or(&event).time;
        let answered = Answered::of(&event).filter(|_| decision.is_request);
        let asked = answered.as_ref().and_then(|answered| Some((answered, answered.request.as_ref()?)));
        // A route that does not begin with a slash is a timer's, or a client's `decide`.
        let subject = match asked {
            Some((_, asked)) if asked.route.starts_with('/') => format!("{} {}", asked.method, asked.route),
            Some((_, asked)) => asked.route.clone(),
            None => event.event_type.to_string(),
        };
        has_compared |= decision.is_request || !written.is_empty() || (!has_routes && replay.takes(&event));
        let case = Case { decision, subject, event, written };
        let outcome = match asked {
            _ if case.written.iter().chain([&case.event]).any(|event| is_forgotten(event)) => case.unknown(FORGOTTEN),
            Some((answered, asked)) => replay.rehearse_request(&case, answered, asked)?,
            None if decision.is_request => case.unknown("the request is not on record"),
            None => replay.rehearse_handler(&case)?,
        };
        tally.add(decision.is_request, outcome);
    }
    if !has_compared && let Some(first) = first {
        tally.doubt_all(Difference::plain("the log", "it has no request and no emitted event to compare", first));
    }
    for refusal in dropped.refusals() {
        tally.record(Verdict::Different, refusal);
    }
    Ok(Rehearsed { warnings: dropped.warnings(), ..tally.finish() })
}

/// A recorded decision, with the event that identifies it and the events that it wrote.
struct Case {
    decision: Decision,
    subject: String,
    event: Arc<Event>,
    written: Vec<Arc<Event>>,
}

impl Case {
    fn difference(&self, what: &str) -> Difference {
        Difference::plain(&self.subject, what, self.event.position)
    }

    fn unknown(&self, reason: &str) -> Outcome {
        Outcome::Unknown(self.difference(reason))
    }

    fn failed(&self, error: &Interrupt) -> Vec<Difference> {
        vec![Difference::failure(&self.subject, &error.to_string(), self.event.position)]
    }
}

impl Replay<'_> {
    /// Runs a handler or route until all that it reads is loaded. `past` gives the position, and maybe version, to load a key at.
    fn decide<T>(
        &mut self,
        own_key: Option<&Key>,
        past: impl Fn(&Key) -> (Position, Option<Version>),
        run: impl Fn(&mut AnyInstance) -> Ran<T>,
    ) -> Result<Ran<T>, StoreError> {
        (self.instance.states, self.instance.queries) =
            (States::new(self.instance.service.new_state()), Queries::default());
        // The keys to load next, and whether their states (`true`) or their events (`false`) are wanted.
        let (mut to_load, mut are_states) = (Vec::from_iter(own_key.cloned()), true);
        loop {
            for key in to_load {
                let (position, read) = past(&key);
                let head = self.version_at(&key, position)?;
                let load = if are_states { Self::load_state } else { Self::load_events };
                load(self, &key, read.map_or(head, |read| read.min(head)))?;
            }
            let (result, ran) = run(&mut self.instance);
            // A handler may name a state as missing that is loaded.
            let lacking = ran.missing.iter().filter(|key| self.instance.states.get(key).is_none());
            (to_load, are_states) = match (Vec::from_iter(lacking.cloned()), &result) {
                (keys, _) if !keys.is_empty() => (keys, true),
                (_, Err(Interrupt::Unread(key))) if self.instance.queries.read(key).is_none() => {
                    (vec![key.clone()], false)
                }
                _ => return Ok((result, ran)),
            };
        }
    }

    /// Compares the emitted events with the recorded ones in the current form, so a field that the form adds is no difference.
    fn diff_with_log(&mut self, case: &Case, ran: &HandlerRun) -> Vec<Difference> {
        let mut formed: Vec<_> = case.written.iter().map(|event| self.current_form(event)).collect();
        for (recorded, emitted) in formed.iter_mut().zip(&ran.emitted) {
            keys::adopt_stated_deadline(recorded, &emitted.event_type, &emitted.data);
        }
        comparison::diff_events(&case.written, &formed, &ran.emitted, case.event.position)
    }

    /// Returns an event's data in the current form, or as stored if it has none. A timer holds the data of another event.
    fn current_form(&mut self, event: &Event) -> Data {
        if let Some(call) = keys::without_default(event) {
            return call;
        }
        let Some(mut set) = SetTimer::read(&event.event_type, &event.data) else {
            return self.instance.convert(event).map_or_else(|_| event.data.clone(), |formed| formed.data.clone());
        };
        let scheduled = Event { event_type: set.event_type.clone(), data: set.data, ..event.clone() };
        set.data = self.current_form(&scheduled);
        Data::of(&set)
    }

    /// Returns the reason why a difference in this run may not be caused by the code, if there is one.
    /// The log shows that the recorded run saw the view at least up to `view_known`.
    fn reason_to_doubt<T>(&self, (result, ran): &Ran<T>, view_known: Position) -> Option<&'static str> {
        let viewed = ran.gathered || ran.viewed_values;
        if (viewed && self.followed_forgotten)
            || ran.reads.keys().chain(&ran.queried).any(|key| self.has_forgotten(key))
        {
            return Some(FORGOTTEN);
        }
        let waits = result.as_ref().is_err_and(|error| !matches!(error, Interrupt::Failed(_)));
        // A run that takes turns on a key has followed the log up to that key's last event.
        let may_have_seen_more = viewed && ran.turns.is_empty() && self.followed > view_known;
        (waits || may_have_seen_more).then_some(VIEW)
    }

    /// Runs the handler with each key loaded at the position that `past` gives. Returns how it differs from the log, and the run.
    fn try_handler(
        &mut self,
        case: &Case,
        past: impl Fn(&Key) -> Position,
    ) -> Result<(Vec<Difference>, Ran<()>), StoreError> {
        let ran = if self.takes(&case.event) {
            self.decide(Some(&case.event.key), |key| (past(key), None), |instance| instance.run_handler(&case.event))?
        } else {
            (Ok(()), HandlerRun::default())
        };
        let differences = ran.0.as_ref().map_or_else(|error| case.failed(error), |()| self.diff_with_log(case, &ran.1));
        Ok((differences, ran))
    }

    fn rehearse_handler(&mut self, case: &Case) -> Result<Outcome, StoreError> {
        let Decision { event, earliest, latest, .. } = case.decision;
        let (differences, ran) = self.try_handler(case, |_| latest)?;
        self.instance.service.settled(event);
        if differences.is_empty() {
            return Ok(Outcome::Known(differences));
        }
        if let Some(reason) = self.reason_to_doubt(&ran, ran.1.at_least) {
            return Ok(case.unknown(reason));
        }
        let (_, ran) = ran;
        // The bus has checked that guarded keys were up to date at the commit.
        let is_guarded = |key: &Key| {
            let is_guarded_by_read = (!ran.unguarded && ran.reads.contains_key(key)) || ran.guarded.contains(key);
            let is_guarded_by_write = match ran.emitted.iter().find(|emitted| emitted.key == *key) {
                Some(emitted) => matches!(emitted.explicit, Some((Expectation::Version(_), _))),
                None => case.written.iter().any(|written| written.key == *key),
            };
            is_guarded_by_read || is_guarded_by_write
        };
        // The earliest position as of which the recorded run can have read a key.
        let oldest = |key: &Key| if is_guarded(key) { earliest } else { event };
        // The handler may have read an unguarded key earlier. Try the positions before each of the key's later events.
        let mut pasts = BTreeSet::new();
        for key in ran.reads.keys().chain(&ran.queried) {
            let since = self.positions(key, latest)?.iter().rev().take_while(|position| **position > oldest(key));
            pasts.extend(since.take(PASTS_MAX).map(|position| Position(position.0 - 1)));
        }
        // The latest positions are tried first, and finally that of the handled event itself.
        let first = (!pasts.is_empty()).then_some(event);
        for past in pasts.into_iter().rev().take(PASTS_MAX).chain(first) {
            if self.try_handler(case, |key| past.max(oldest(key)))?.0.is_empty() {
                return Ok(case.unknown("it depends on a state that changed while the event was handled"));
            }
        }
        Ok(Outcome::Known(differences))
    }

    fn rehearse_request(&mut self, case: &Case, answered: &Answered, asked: &Recorded) -> Result<Outcome, StoreError> {
        if let Some(left_out) = asked.left_out.first() {
            return Ok(case.unknown(&format!("{left_out} is not on record")));
        }
        // The clients for Python and TypeScript store the outcome of `decide` under this route.
        if asked.route == "decision" {
            return Ok(case.unknown("a client has decided it, and what was asked is not on record"));
        }
        if asked.replaced {
            return Ok(case.unknown("its events were inconsistent, and others were written in their place"));
        }
        let timer = self.instance.service.timers().into_iter().find(|timer| timer.route == asked.route);
        let Some(request) = self.route_request(asked).filter(|_| timer.is_some() == asked.is_timer()) else {
            return Ok(Outcome::Known(vec![case.difference("no longer exists")]));
        };
        let tick = timer.map(|timer| {
            // A tick's idempotency key is the number of its interval.
            let time = WallTime(timer.interval_us.saturating_mul(asked.key.parse().unwrap_or_default()));
            Tick { timer: timer.name(), time, request: &request }
        });
        let run_route = |replay: &mut Self| -> Result<_, StoreError> {
            let past = |key: &Key| (case.decision.latest, asked.read.get(key).copied());
            let mut ran = replay.decide(None, past, |instance| {
                instance.run_code(|service, context| match &tick {
                    Some(tick) => service.tick(tick, context).map(|()| Response::json(200, &())),
                    None => service.request(&request, context),
                })
            })?;
            let response = match &ran.0 {
                Ok(response) => response,
                Err(error) => return Ok((case.failed(error), ran)),
            };
            if response.status >= 400 && !ran.1.emits_on_refusal {
                ran.1.emitted.clear();
            }
            let mut differences = comparison::diff_responses(&case.subject, answered, response, case.event.position);
            differences.extend(replay.diff_with_log(case, &ran.1));
            Ok((differences, ran))
        };
        self.instance.now.wall = asked.time.unwrap_or(self.instance.now.wall);
        let (mut differences, ran) = run_route(self)?;
        if differences.is_empty() {
            return Ok(Outcome::Known(differences));
        }
        if let Some(reason) = self.reason_to_doubt(&ran, case.decision.view) {
            return Ok(case.unknown(reason));
        }
        if asked.time.is_some() {
            return Ok(Outcome::Known(differences));
        }
        // An older log has only the time of the commit. The route ran a moment before that, so try an earlier time too.
        self.instance.now.wall.0 = self.instance.now.wall.0.saturating_sub(EARLIER_BY_US);
        let (earlier, _) = run_route(self)?;
        // A difference that changes with the time is due to the clock, and does not count.
        differences.retain(|difference| earlier.contains(difference));
        Ok(if differences.is_empty() && !earlier.is_empty() {
            case.unknown("it reads the clock")
        } else {
            Outcome::Known(differences)
        })
    }

    /// Returns the recorded request as the current routes would receive it.
    fn route_request(&self, asked: &Recorded) -> Option<Request> {
        let method = nearest_method(&asked.method);
        let (route, parameters) = if asked.route.starts_with('/') {
            let target = asked.path();
            let (path, query) = target.split_once('?').unwrap_or((&target, ""));
            let (route, parameters) = find(&self.instance.service.routes(), &asked.method, path, query).ok()?;
            (route.path, parameters)
        } else {
            (intern(&asked.route), asked.parameters.clone())
        };
        let (idempotency_key, caller) = (Some(asked.key.clone()), asked.caller.clone());
        Some(Request { method, route, parameters, idempotency_key, caller, at_least: None, body: asked.body_text() })
    }
}
