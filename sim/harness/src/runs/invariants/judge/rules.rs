//! Passes the requests of a run to the rules, and turns their verdicts into violations.

use std::{collections::BTreeSet, sync::Arc};

use dacapo_core::{
    Event, Key, Position, Version,
    recorded::Answered,
    trace::{Record, What},
};
use dacapo_picture::words::clipped;
use dacapo_properties::{Known, Verdict, log::Log};
use dacapo_service::invariants::{AnsweredRequest, Lookup, RecordedRequest, RuleOutcome, RuleVerdict, Skip};
use serde_json::Value;

use super::{Arrival, RunJudge, describe};
use crate::runs::{engine::panics, invariants::lies::OperationResponse};

/// A story shows at most this much of a request's body, and of its response.
const BODY_CHARS_MAX: usize = 300;

/// What a story shows of a violated rule.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RuleBreach {
    pub(crate) name: String,
    pub(crate) lookups: Vec<Lookup>,
    /// A sentence with the request and its response. A rule of an event has none.
    pub(crate) request: Option<String>,
    /// The request has written no event, as far as is known.
    pub(crate) is_silent: bool,
    /// The keys that the rule read and that the route read at an older version: (key, version read, version at the commit).
    pub(crate) stale_reads: Vec<(Key, Version, Version)>,
}

impl RunJudge {
    /// Also keeps the requests, for [`take_requests`](Self::take_requests).
    pub(in crate::runs::invariants) fn keeping_requests(self) -> Self {
        Self { follows_requests: true, kept_requests: Some(Vec::new()), ..self }
    }

    pub(in crate::runs::invariants) fn take_requests(&mut self) -> Vec<OperationResponse> {
        self.kept_requests.take().unwrap_or_default()
    }

    /// Whether a rule fails on a request of the run that a lie has altered.
    pub(in crate::runs::invariants) fn objects_to(&mut self, request: AnsweredRequest) -> bool {
        let rulings = self.evaluator.judge_request(&mut self.memory, &[Arc::new(request)]);
        rulings
            .iter()
            .any(|it| matches!(it.verdict, RuleVerdict::Broken(_) | RuleVerdict::Skipped(Skip::TooManyStates)))
    }

    /// Tells the evaluator about the recorded requests among the new events. Must be called before those are folded.
    pub(super) fn announce_records(&mut self, log: &Log, arrival: Arrival) {
        if !self.follows_requests {
            return;
        }
        let events: Vec<Arc<Event>> = log.entries().iter().skip(self.folded).map(|it| Arc::clone(&it.event)).collect();
        let mut records = RecordedRequest::all_in(&events);
        self.requests.claim(&events, &mut records, matches!(arrival, Arrival::BroughtBack(_)));
        for record in records {
            self.evaluator.announce(record);
        }
    }

    /// Judges a request when its response comes.
    pub(super) fn follow_request(&mut self, known: &Known, record: &Record) -> Verdict {
        let options = if self.follows_requests { self.requests.observe(known, record) } else { Vec::new() };
        let (What::OperationAnswered { operation, .. }, Some(first)) = (&record.what, options.first()) else {
            return Ok(());
        };
        // A judge that keeps the requests for lies does not judge the true ones.
        if let Some(kept) = &mut self.kept_requests {
            kept.push(OperationResponse { operation: *operation, request: Arc::clone(first) });
            return Ok(());
        }
        let rulings = panics::unwatched(|| self.evaluator.judge_request(&mut self.memory, &options));
        self.take_rulings(known.log(), rulings, None, record.step)
    }

    /// Counts rulings and records their breaches. `event` is the one that is being folded, if any. Only a mistake is an error.
    pub(super) fn take_rulings(
        &mut self,
        log: &Log,
        rulings: Vec<RuleOutcome>,
        event: Option<&Event>,
        step: u64,
    ) -> Verdict {
        for mut outcome in rulings {
            if self.has_forgetting && matches!(outcome.verdict, RuleVerdict::Broken(_)) {
                outcome = outcome.skipped(Skip::Forgotten);
            }
            self.rows[outcome.declaration].count(&outcome);
            let RuleVerdict::Broken(mut objection) = outcome.verdict.clone() else { continue };
            let rule = &self.declaration(outcome.declaration).rules[outcome.rule];
            objection.line.get_or_insert_with(|| rule.line.clone());
            if !objection.is_mistake {
                let facts = (self.events_behind(&outcome, event), Some(RuleBreach::of(&rule.name, &outcome, log)));
                self.accuse_with(
                    log,
                    facts,
                    (outcome.declaration, outcome.id),
                    (&objection.message, objection.line),
                    step,
                );
            } else if self.violated.is_empty() {
                // After a violation, an error in a rule may be its consequence. So only an earlier one is a mistake.
                let argument = outcome.request.as_deref().map(in_words).or(event.map(describe)).unwrap_or_default();
                return self.mistake(outcome.declaration, &objection, &argument);
            }
        }
        Ok(())
    }

    /// The events behind the states that a rule has read, and the events that it has judged.
    fn events_behind(&self, outcome: &RuleOutcome, event: Option<&Event>) -> Vec<Position> {
        let ids = outcome.lookups.iter().map(|lookup| &lookup.id).chain([&outcome.id]);
        let trails = ids.filter_map(|id| self.trails.get(&(outcome.declaration, id.clone())));
        let mut positions: BTreeSet<Position> = trails.flatten().copied().collect();
        match &outcome.request {
            Some(request) => {
                positions.retain(|position| *position <= request.window.last);
                positions.extend(own_events(request).iter().map(|event| event.position));
            }
            None => positions.extend(event.map(|event| event.position)),
        }
        positions.into_iter().collect()
    }
}

impl RuleBreach {
    fn of(name: &str, outcome: &RuleOutcome, log: &Log) -> Self {
        let request = outcome.request.as_deref();
        let mut stale_reads = Vec::new();
        if let Some(request) = request
            && let Some(recorded) = request.record.as_deref().and_then(|record| Answered::of(record)?.request)
        {
            for (key, read) in recorded.read {
                let present = log.head_at(&key, request.window.last);
                if read < present && outcome.lookups.iter().any(|lookup| lookup.id == key.as_str()) {
                    stale_reads.push((key, read, present));
                }
            }
        }
        Self {
            name: name.to_owned(),
            lookups: outcome.lookups.clone(),
            request: request.map(|request| format!("{}.", in_words(request))),
            is_silent: request.is_some_and(|request| own_events(request).is_empty()),
            stale_reads,
        }
    }
}

fn own_events(request: &AnsweredRequest) -> &[Arc<Event>] {
    if request.has_foreign_events { &[] } else { &request.events }
}

/// Describes a request, as in `POST /orders/7 {"count":3} gets 409 {"error":"it is closed"}`.
fn in_words(AnsweredRequest { method, target, body, status, response, .. }: &AnsweredRequest) -> String {
    let shown = |value: &Value| {
        if value.is_null() { String::new() } else { format!(" {}", clipped(&value.to_string(), BODY_CHARS_MAX)) }
    };
    format!("{method} {target}{} gets {status}{}", shown(body), shown(response))
}
