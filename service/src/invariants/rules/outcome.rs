//! Runs a rule, and reports its verdict.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use dacapo_core::{EventType, WallTime, personal::FORGOTTEN};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    AnsweredRequest, History, RuleRequest, Subject, Window,
    search::{Finding, Progress, Search},
};
use crate::invariants::{Declaration, Memory, Objection, Observed};

/// The verdict of one rule on one event or request.
#[doc(hidden)]
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct RuleOutcome {
    pub declaration: usize,
    /// The index of the rule in its declaration.
    pub rule: usize,
    /// The id that a violation belongs to.
    pub id: String,
    pub verdict: RuleVerdict,
    /// The ids that the rule has read, in that order.
    pub lookups: Vec<Lookup>,
    /// The judged request. `None` for a rule of an event.
    pub request: Option<Arc<AnsweredRequest>>,
    /// The types that `emits` has named.
    named_types: BTreeSet<EventType>,
}

#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RuleVerdict {
    Kept,
    Skipped(Skip),
    /// The rule is violated, or has a mistake.
    Broken(Objection),
}

/// An id that a rule has read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Lookup {
    /// The id.
    pub id: String,
    /// Its state, or the beginning of a large one. `None` if it had no event.
    pub state: Option<Value>,
}

/// Why a rule has no verdict.
#[doc(hidden)]
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Skip {
    IdNotJudged,
    Forgotten,
    LeftOut,
    UnknownTime,
    FormerState,
    TooManyStates,
    Restore,
    FormerRelease,
    SharedKey,
}

/// How often one rule was judged and skipped.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RuleTally {
    pub judged: u64,
    pub skipped: BTreeMap<Skip, u64>,
    /// The types that its `emits` has named.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub emits: BTreeSet<EventType>,
}

impl Skip {
    /// Returns a phrase that completes "a rule has no verdict where …".
    pub fn words(self) -> &'static str {
        match self {
            Self::IdNotJudged => "it reads an id that is not judged",
            Self::Forgotten => "a value is forgotten, or the request has expired",
            Self::LeftOut => "a part of the request is not recorded",
            Self::UnknownTime => "the time of the decision is not known",
            Self::FormerState => "it may need a former state",
            Self::TooManyStates => "too many states were possible",
            Self::Restore => "the log was restored meanwhile",
            Self::FormerRelease => "the former release lacks the route",
            Self::SharedKey => "another request has its idempotency key",
        }
    }
}

/// The objection ends a rule. The rule's search has recorded the reason, so it does no harm if the rule ignores it.
impl From<Skip> for Objection {
    fn from(skip: Skip) -> Self {
        skip.words().into()
    }
}

impl RuleOutcome {
    #[must_use]
    pub fn skipped(self, why: Skip) -> Self {
        Self { verdict: RuleVerdict::Skipped(why), ..self }
    }
}

impl RuleTally {
    pub fn count(&mut self, outcome: &RuleOutcome) {
        match outcome.verdict {
            RuleVerdict::Skipped(why) => *self.skipped.entry(why).or_default() += 1,
            RuleVerdict::Kept | RuleVerdict::Broken(_) => self.judged += 1,
        }
        self.emits.extend(outcome.named_types.iter().cloned());
    }

    pub fn add(&mut self, other: &Self) {
        self.judged += other.judged;
        for (why, count) in &other.skipped {
            *self.skipped.entry(*why).or_default() += count;
        }
        self.emits.extend(other.emits.iter().cloned());
    }

    pub fn skipped_count(&self) -> u64 {
        self.skipped.values().sum()
    }
}

/// Runs the rules of one fold.
pub(in crate::invariants) struct RuleRunner<'a> {
    pub(in crate::invariants) index: usize,
    pub(in crate::invariants) declaration: &'a Declaration,
    pub(in crate::invariants) history: Option<&'a History>,
}

impl RuleRunner<'_> {
    /// Runs a rule of an event. `time` is what the handler or route that emitted the event saw on the clock.
    pub(in crate::invariants) fn judge_event(
        &self,
        memory: &mut dyn Memory,
        rule: usize,
        event: &Observed<'_>,
        time: Option<WallTime>,
    ) -> RuleOutcome {
        let Subject::Events(_, function) = &self.declaration.rules[rule].subject else {
            unreachable!("only a rule of events takes one");
        };
        let search = self.new_search(memory, Window::before(event.position), time);
        let Finding { result, skip, lookups } = search.run(|states| function(states, event));
        // With `by`, the event's key is no id, so the first id that the rule has read stands for it.
        let first = lookups.first().filter(|_| self.declaration.by.is_some());
        let id = first.map_or_else(|| event.key.to_string(), |lookup| lookup.id.clone());
        let verdict = match (skip, result) {
            (Some(why), _) => RuleVerdict::Skipped(why),
            (None, result) => result.map_or_else(RuleVerdict::Broken, |()| RuleVerdict::Kept),
        };
        RuleOutcome { lookups, ..self.outcome(rule, id, verdict) }
    }

    pub(in crate::invariants) fn outcome(&self, rule: usize, id: String, verdict: RuleVerdict) -> RuleOutcome {
        let (lookups, named_types) = Default::default();
        RuleOutcome { declaration: self.index, rule, id, verdict, lookups, request: None, named_types }
    }

    /// Returns the index of the most specific rule for a request, and the values of its placeholders.
    pub(in crate::invariants) fn rule_for(&self, request: &AnsweredRequest) -> Option<(usize, Vec<String>)> {
        let mut matching = Vec::new();
        for (index, rule) in self.declaration.rules.iter().enumerate() {
            let Some(pattern) = rule.route() else { continue };
            if let Some(ids) = pattern.ids_in(&request.method, &request.target)
                && request.route.as_ref().is_none_or(|route| pattern.may_refer_to(route))
            {
                matching.push((pattern.shape(), index, ids));
            }
        }
        matching.into_iter().min().map(|(_, index, ids)| (index, ids))
    }

    /// The rule must hold for one of the `ways` in which the request may have gone. A violation is reported for the first way.
    pub(in crate::invariants) fn judge_request(
        &self,
        memory: &mut dyn Memory,
        (rule, ids): (usize, Vec<String>),
        ways: &[Arc<AnsweredRequest>],
    ) -> Option<RuleOutcome> {
        let mut rulings = ways.iter().map(|way| self.judge_way(memory, rule, ids.clone(), way));
        let first = rulings.next()?;
        if !matches!(first.verdict, RuleVerdict::Broken(_)) {
            return Some(first);
        }
        rulings.find(|outcome| !matches!(outcome.verdict, RuleVerdict::Broken(_))).or(Some(first))
    }

    /// Runs a rule of a route for one way. `ids` are the values of the route's placeholders.
    fn judge_way(
        &self,
        memory: &mut dyn Memory,
        rule: usize,
        ids: Vec<String>,
        way: &Arc<AnsweredRequest>,
    ) -> RuleOutcome {
        let first_key = way.events.first().map(|event| event.key.to_string());
        let id = first_key.unwrap_or_else(|| format!("{} {}", way.method, way.path()));
        let mut outcome = RuleOutcome { request: Some(Arc::clone(way)), ..self.outcome(rule, id, RuleVerdict::Kept) };
        if let Some(why) = way.unreadable {
            return outcome.skipped(why);
        }
        let Subject::Route(_, function) = &self.declaration.rules[rule].subject else {
            unreachable!("only a rule of a route takes a request");
        };
        let finding = match self.events_of(way) {
            Ok(events) => {
                let request = RuleRequest::new(way, &events, ids);
                let search = self.new_search(memory, way.window, way.time);
                let mut finding = search.run(|states| request.judge(|| function(states, &request)));
                finding.skip = finding.skip.or(request.has_missed_time.get().then_some(Skip::UnknownTime));
                outcome.named_types = request.named_types.take();
                finding
            }
            Err(mistake) => Finding { result: Err(mistake), skip: None, lookups: Vec::new() },
        };
        let has_forgotten = way.events.iter().any(|event| event.attributes.get(FORGOTTEN).is_some());
        // An excuse, such as a value that is forgotten or not recorded, turns a failure into a skip. A success still counts.
        let excuse = way.excuse.or(has_forgotten.then_some(Skip::Forgotten)).filter(|_| finding.result.is_err());
        outcome.verdict = match (finding.skip.or(excuse), finding.result) {
            (Some(why), _) => RuleVerdict::Skipped(why),
            (None, Ok(())) => RuleVerdict::Kept,
            (None, Err(mistake)) if mistake.is_mistake => RuleVerdict::Broken(mistake),
            (None, Err(violation)) => {
                RuleVerdict::Broken(Objection { message: format!("{}; {violation}", way.outcome()), ..violation })
            }
        };
        if let (RuleVerdict::Broken(Objection { message, .. }), Some(record)) = (&mut outcome.verdict, &way.record) {
            *message = dacapo_core::personal::annex::without_secrets(message, record);
        }
        if let Some(first) = finding.lookups.first() {
            outcome.id.clone_from(&first.id);
        }
        RuleOutcome { lookups: finding.lookups, ..outcome }
    }

    /// Returns the events of a request, in the form that the script gives them.
    fn events_of<'e>(&self, request: &'e AnsweredRequest) -> Result<Vec<Observed<'e>>, Objection> {
        let mut events = Vec::new();
        for stored in request.events.iter().map(|event| Observed::new(event)) {
            events.push(match self.declaration.form_of(&stored.event_type) {
                Some(form) => stored.formed(|data| form(&stored, data))?,
                None => stored,
            });
        }
        Ok(events)
    }

    fn new_search<'m>(&'m self, memory: &'m mut dyn Memory, window: Window, time: Option<WallTime>) -> Search<'m> {
        Search {
            index: self.index,
            declaration: self.declaration,
            window,
            time,
            history: self.history,
            memory: RefCell::new(memory),
            progress: Progress::default(),
        }
    }
}
