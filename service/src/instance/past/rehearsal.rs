//! Taking recorded decisions again.
//!
//! What a rehearsed decision emits is compared and dropped: states are folded from the log alone. A difference counts only
//! where the log says what the decision has read. Where another past is possible and would explain it, nobody can tell.
//!
//! Nor can anybody if nothing was compared. Handlings that emit nothing count only for code that takes their events and has no routes.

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

/// Other pasts that are tried for a handler that decides otherwise.
const PASTS_MAX: usize = 32;

const FORGOTTEN: &str = "personal values were forgotten";
const VIEW: &str = "it reads a view, and the log does not say as of when";

type Ran<T> = (Result<T, Interrupt>, HandlerRun);

pub(super) fn rehearse(
    service: Box<dyn AnyService>,
    log: &mut dyn Reader,
    after: Position,
    accepted: &Accepted,
) -> Result<Rehearsed, PastError> {
    let (decisions, end) = decisions::of(&service.name(), log, after)?;
    let mut tally = Tally::new(service.name(), service.code(), end, accepted);
    let (has_routes, mut has_compared) = (!service.routes().is_empty(), false);
    let first = decisions.first().map(|decision| decision.event);
    let mut dropped = DroppedEvents::find(service.known_types(), service.name(), log)?;
    if after > Position::ZERO {
        dropped.look_before(after.next(), log)?;
    }
    let mut replay = Replay::new(service, log)?;
    for decision in decisions {
        replay.make_room();
        while replay.follow(decision.view)?.is_some() {}
        let event = replay.event(decision.event)?;
        if !decision.is_request {
            dropped.note_taken(&event);
        }
        let written = (1..=decision.written).map(|nth| replay.event(Position(decision.latest.0 + nth)));
        let written = written.collect::<Result<Vec<_>, _>>()?;
        replay.instance.now.wall = written.first().unwrap_or(&event).time;
        let answered = Answered::of(&event).filter(|_| decision.is_request);
        let asked = answered.as_ref().and_then(|answered| Some((answered, answered.request.as_ref()?)));
        let subject = match asked {
            Some((_, asked)) if asked.route.starts_with('/') => format!("{} {}", asked.method, asked.route),
            Some((_, asked)) => asked.route.clone(),
            None => event.event_type.to_string(),
        };
        has_compared |= decision.is_request || !written.is_empty() || (!has_routes && replay.takes(&event));
        let case = Case { decision, subject, event, written };
        let outcome = match asked {
            _ if case.written.iter().chain([&case.event]).any(|event| is_forgotten(event)) => case.untold(FORGOTTEN),
            Some((answered, asked)) => replay.request(&case, answered, asked)?,
            None if decision.is_request => case.untold("the request is not on record"),
            None => replay.handler(&case)?,
        };
        tally.add(decision.is_request, outcome);
    }
    if !has_compared && let Some(first) = first {
        tally.doubt_all(Difference::plain("the log", "it has no request and no emitted event to compare", first));
    }
    for refusal in dropped.refusals() {
        tally.note(Verdict::Different, refusal);
    }
    Ok(Rehearsed { warnings: dropped.warnings(), ..tally.finish() })
}

/// A decision with its events.
struct Case {
    decision: Decision,
    subject: String,
    event: Arc<Event>,
    written: Vec<Arc<Event>>,
}

impl Case {
    fn says(&self, what: &str) -> Difference {
        Difference::plain(&self.subject, what, self.event.position)
    }

    fn untold(&self, why: &str) -> Outcome {
        Outcome::Unknown(self.says(why))
    }

    fn failed(&self, error: &Interrupt) -> Vec<Difference> {
        vec![Difference::failure(&self.subject, &error.to_string(), self.event.position)]
    }
}

impl Replay<'_> {
    /// Runs a handler or route until it has all that it reads. A key is read up to a position, and a version if any.
    fn decide<T>(
        &mut self,
        own: Option<&Key>,
        past: impl Fn(&Key) -> (Position, Option<Version>),
        run: impl Fn(&mut AnyInstance) -> Ran<T>,
    ) -> Result<Ran<T>, StoreError> {
        (self.instance.states, self.instance.queries) =
            (States::new(self.instance.service.new_state()), Queries::default());
        let mut wanted = own.map(|key| (key.clone(), true));
        loop {
            if let Some((key, is_state)) = wanted {
                let (position, read) = past(&key);
                let head = self.version_at(&key, position)?;
                let load = if is_state { Self::load_state } else { Self::load_events };
                load(self, &key, read.map_or(head, |read| read.min(head)))?;
            }
            let (result, ran) = run(&mut self.instance);
            wanted = match (&ran.missing, &result) {
                (Some(key), _) => Some((key.clone(), true)),
                (None, Err(Interrupt::Unread(key))) if self.instance.queries.read(key).is_none() => {
                    Some((key.clone(), false))
                }
                _ => return Ok((result, ran)),
            };
        }
    }

    /// Events are compared in today's form: a new field that the form gives old events, too, is no difference.
    fn against_the_log(&mut self, case: &Case, ran: &HandlerRun) -> Vec<Difference> {
        let formed: Vec<_> = case.written.iter().map(|event| self.in_todays_form(event)).collect();
        comparison::of_events(&case.written, &formed, &ran.emitted, case.event.position)
    }

    /// The data of an event in today's form, or as it is stored if it has none. A timer holds the data of another event.
    fn in_todays_form(&mut self, event: &Event) -> Data {
        if let Some(call) = keys::without_default(event) {
            return call;
        }
        let Some(mut set) = SetTimer::read(&event.event_type, &event.data) else {
            return self.instance.formed(event).map_or_else(|_| event.data.clone(), |formed| formed.data.clone());
        };
        let scheduled = Event { event_type: set.event_type.clone(), data: set.data, ..event.clone() };
        set.data = self.in_todays_form(&scheduled);
        Data::of(&set)
    }

    /// Why a difference of this run may not be the code's.
    fn doubt<T>(&self, (result, ran): &Ran<T>, view_known: Position) -> Option<&'static str> {
        let viewed = ran.gathered || ran.viewed_values;
        if (viewed && self.followed_forgotten)
            || ran.reads.keys().chain(&ran.queried).any(|key| self.has_forgotten(key))
        {
            return Some(FORGOTTEN);
        }
        let waits = result.as_ref().is_err_and(|error| !matches!(error, Interrupt::Failed(_)));
        // Who takes turns on a key has followed the log up to its last event.
        (waits || (viewed && ran.turns.is_empty() && self.followed > view_known)).then_some(VIEW)
    }

    fn handle(
        &mut self,
        case: &Case,
        past: impl Fn(&Key) -> Position,
    ) -> Result<(Vec<Difference>, Ran<()>), StoreError> {
        let ran = if self.takes(&case.event) {
            self.decide(Some(&case.event.key), |key| (past(key), None), |instance| instance.run_handler(&case.event))?
        } else {
            (Ok(()), HandlerRun::default())
        };
        let differences =
            ran.0.as_ref().map_or_else(|error| case.failed(error), |()| self.against_the_log(case, &ran.1));
        Ok((differences, ran))
    }

    fn handler(&mut self, case: &Case) -> Result<Outcome, StoreError> {
        let Decision { event, earliest, latest, .. } = case.decision;
        let (differences, ran) = self.handle(case, |_| latest)?;
        self.instance.service.settled(event);
        if differences.is_empty() {
            return Ok(Outcome::Known(differences));
        }
        if let Some(why) = self.doubt(&ran, ran.1.at_least) {
            return Ok(case.untold(why));
        }
        let (_, ran) = ran;
        // The bus has made sure that these were up to date at the commit.
        let is_guarded = |key: &Key| {
            (!ran.unguarded && ran.reads.contains_key(key))
                || ran.guarded.contains(key)
                || match ran.emitted.iter().find(|emitted| emitted.key == *key) {
                    Some(emitted) => matches!(emitted.as_said, Some((Expectation::Version(_), _))),
                    None => case.written.iter().any(|written| written.key == *key),
                }
        };
        let oldest = |key: &Key| if is_guarded(key) { earliest } else { event };
        let mut pasts = BTreeSet::new();
        for key in ran.reads.keys().chain(&ran.queried) {
            let since = self.positions(key, latest)?.iter().rev().take_while(|position| **position > oldest(key));
            pasts.extend(since.take(PASTS_MAX).map(|position| Position(position.0 - 1)));
        }
        let first = (!pasts.is_empty()).then_some(event);
        for past in pasts.into_iter().rev().take(PASTS_MAX).chain(first) {
            if self.handle(case, |key| past.max(oldest(key)))?.0.is_empty() {
                return Ok(case.untold("it depends on a state that changed while the event was handled"));
            }
        }
        Ok(Outcome::Known(differences))
    }

    fn request(&mut self, case: &Case, answered: &Answered, asked: &Recorded) -> Result<Outcome, StoreError> {
        if let Some(left_out) = asked.left_out.first() {
            return Ok(case.untold(&format!("{left_out} is not on record")));
        }
        // The clients for Python and TypeScript keep the outcome of `decide` under this route.
        if asked.route == "decision" {
            return Ok(case.untold("a client has decided it, and what was asked is not on record"));
        }
        if asked.replaced {
            return Ok(case.untold("its events were inconsistent, and others were written in their place"));
        }
        let timer = self.instance.service.timers().into_iter().find(|timer| timer.route == asked.route);
        let Some(request) = self.routed(asked).filter(|_| timer.is_some() == asked.is_timer()) else {
            return Ok(Outcome::Known(vec![case.says("no longer exists")]));
        };
        let tick = timer.map(|timer| {
            let time = WallTime(timer.every_us.saturating_mul(asked.key.parse().unwrap_or_default()));
            Tick { timer: timer.name(), time, request: &request }
        });
        let answer = |replay: &mut Self| -> Result<_, StoreError> {
            let past = |key: &Key| (case.decision.latest, asked.read.get(key).copied());
            let mut ran = replay.decide(None, past, |instance| {
                instance.run(|service, context| match &tick {
                    Some(tick) => service.tick(tick, context).map(|()| Response::json(200, &())),
                    None => service.request(&request, context),
                })
            })?;
            let response = match &ran.0 {
                Ok(response) => response,
                Err(error) => return Ok((case.failed(error), ran)),
            };
            if response.status >= 400 && !ran.1.despite_the_status {
                ran.1.emitted.clear();
            }
            let mut differences = comparison::of_answers(&case.subject, answered, response, case.event.position);
            differences.extend(replay.against_the_log(case, &ran.1));
            Ok((differences, ran))
        };
        self.instance.now.wall = asked.time.unwrap_or(self.instance.now.wall);
        let (mut differences, ran) = answer(self)?;
        if differences.is_empty() {
            return Ok(Outcome::Known(differences));
        }
        if let Some(why) = self.doubt(&ran, case.decision.view) {
            return Ok(case.untold(why));
        }
        if asked.time.is_some() {
            return Ok(Outcome::Known(differences));
        }
        // The route ran a moment before its commit, which is all that an older log has the time of.
        self.instance.now.wall.0 = self.instance.now.wall.0.saturating_sub(1_000_000);
        let (earlier, _) = answer(self)?;
        differences.retain(|difference| earlier.contains(difference));
        Ok(if differences.is_empty() && !earlier.is_empty() {
            case.untold("it reads the clock")
        } else {
            Outcome::Known(differences)
        })
    }

    /// The request as today's routes take it.
    fn routed(&self, asked: &Recorded) -> Option<Request> {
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
