//! Properties made from closures. They can judge responses and mocks, which a declared invariant does not see.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{Event, EventType, Key, trace::Record};
use dacapo_properties::{Property, Verdict, Violation};
use dacapo_service::Service;

use super::seen::{Answer, Eye, Observation, Seen};

/// Creates a property for each run.
pub(super) type PropertyFactory = Arc<dyn Fn() -> Box<dyn Property> + Send + Sync>;

/// A property that must hold at every step. Created by [`promise`], or from a function that creates a [`Property`].
#[derive(Clone)]
pub struct Always(pub(super) PropertyFactory);

impl Always {
    /// The property, for one run.
    pub fn property(&self) -> Box<dyn Property> {
        (self.0)()
    }
}

/// A property that must hold at the end, when the faults are over and everything is completed. Created by [`promise`],
/// or from a function that creates a [`Property`] which checks in its `finish`.
#[derive(Clone)]
pub struct Eventually(pub(super) PropertyFactory);

impl Eventually {
    /// The property, for one run.
    pub fn property(&self) -> Box<dyn Property> {
        (self.0)()
    }
}

impl<F: Fn() -> P + Send + Sync + 'static, P: Property + 'static> From<F> for Always {
    fn from(make: F) -> Self {
        Self(Arc::new(move || Box::new(make())))
    }
}

impl<F: Fn() -> P + Send + Sync + 'static, P: Property + 'static> From<F> for Eventually {
    fn from(make: F) -> Self {
        Self(Arc::new(move || Box::new(make())))
    }
}

/// Starts the definition of a property: its name (`a_seat_is_sold_once`), and one sentence that people can check.
/// It is for responses and mocks. To judge the log, declare an [`Invariant`](dacapo_service::invariants::Invariant) instead.
pub fn promise(name: &'static str, sentence: &'static str) -> Promise {
    Promise { name, sentence }
}

/// A property whose check is not defined yet.
#[derive(Debug, Clone, Copy)]
pub struct Promise {
    name: &'static str,
    sentence: &'static str,
}

impl Promise {
    /// Checks every prefix of the log: `judge` sees the events in order, collects them in a state that starts as
    /// `start`, and returns an error with a sentence if the property is violated.
    pub fn events<S: Clone + Send + Sync + 'static>(
        self,
        start: S,
        judge: impl Fn(&mut S, &Event) -> Result<(), String> + Send + Sync + 'static,
    ) -> Always {
        self.events_and_answers(start, move |state, seen| match seen {
            Seen::Event(event) => judge(state, event),
            Seen::Answer(_) => Ok(()),
        })
    }

    /// Checks every state: after each event, `judge` sees the key and its state, computed by the service's own `apply`.
    /// To be independent of that code, use [`events`](Self::events).
    pub fn states<V: Service>(
        self,
        service: V,
        judge: impl Fn(&Key, &V::State) -> Result<(), String> + Send + Sync + 'static,
    ) -> Always {
        let types: Vec<EventType> = service.types();
        self.events(BTreeMap::<Key, V::State>::new(), move |states, event| {
            if !types.contains(&event.event_type) {
                return Ok(());
            }
            let state = states.entry(event.key.clone()).or_default();
            service.apply(&event.key, state, event);
            judge(&event.key, state)
        })
    }

    /// Checks the answers to customers: `judge` sees events and answers in the order in which they happen.
    pub fn events_and_answers<S: Clone + Send + Sync + 'static>(
        self,
        start: S,
        judge: impl Fn(&mut S, Seen<'_>) -> Result<(), String> + Send + Sync + 'static,
    ) -> Always {
        self.all_sights(start, move |state, observation| {
            Seen::of(observation).map_or(Ok(()), |seen| judge(state, seen))
        })
    }

    /// Checks at the end: `gather` collects events and answers in a state, and `judge` checks it when everything is
    /// completed and the requests that are sent then are answered.
    pub fn at_the_end<S: Clone + Send + Sync + 'static>(
        self,
        start: S,
        gather: impl Fn(&mut S, Seen<'_>) + Send + Sync + 'static,
        judge: impl Fn(&S) -> Result<(), String> + Send + Sync + 'static,
    ) -> Eventually {
        let gather = move |state: &mut S, observation: Observation<'_>| {
            if let Some(seen) = Seen::of(observation) {
                gather(state, seen);
            }
        };
        self.all_sights_at_the_end(start, gather, judge)
    }

    /// Checks each answer with its times, its headers and the attempts before it, in the order in which answers come.
    pub fn exchanges<S: Clone + Send + Sync + 'static>(
        self,
        start: S,
        judge: impl Fn(&mut S, &Answer) -> Result<(), String> + Send + Sync + 'static,
    ) -> Always {
        self.all_sights(start, move |state, observation| match observation {
            Observation::Answer(answer) => judge(state, answer),
            _ => Ok(()),
        })
    }

    /// Checks all answers at the end of the run, where an order of overlapping requests can be searched for.
    pub fn history(self, judge: impl Fn(&[Answer]) -> Result<(), String> + Send + Sync + 'static) -> Eventually {
        let gather = |all: &mut Vec<Answer>, observation: Observation<'_>| {
            if let Observation::Answer(answer) = observation {
                all.push(answer.clone());
            }
        };
        self.all_sights_at_the_end(Vec::new(), gather, move |all| judge(all))
    }

    /// Like [`events_and_answers`](Self::events_and_answers), for observations of every kind.
    pub fn all_sights<S: Clone + Send + Sync + 'static>(
        self,
        start: S,
        judge: impl Fn(&mut S, Observation<'_>) -> Result<(), String> + Send + Sync + 'static,
    ) -> Always {
        Always(self.rule(start, Arc::new(judge), None))
    }

    /// Like [`at_the_end`](Self::at_the_end), for observations of every kind.
    pub fn all_sights_at_the_end<S: Clone + Send + Sync + 'static>(
        self,
        start: S,
        gather: impl Fn(&mut S, Observation<'_>) + Send + Sync + 'static,
        judge: impl Fn(&S) -> Result<(), String> + Send + Sync + 'static,
    ) -> Eventually {
        let gather = move |state: &mut S, observation: Observation<'_>| {
            gather(state, observation);
            Ok(())
        };
        Eventually(self.rule(start, Arc::new(gather), Some(Arc::new(judge))))
    }

    fn rule<S: Clone + Send + Sync + 'static>(
        self,
        start: S,
        judge: Judge<S>,
        at_the_end: Option<JudgeEnd<S>>,
    ) -> PropertyFactory {
        Arc::new(move || {
            let (state, judge, at_the_end) = (start.clone(), Arc::clone(&judge), at_the_end.clone());
            Box::new(Rule {
                promise: self,
                state,
                eye: Eye::default(),
                judge,
                at_the_end,
                yields_to_forgettings: false,
                checks: 0,
            })
        })
    }

    fn broken(self, step: u64, message: String, steps: Vec<u64>) -> Verdict {
        Err(Box::new(Violation { property: self.name, sentence: self.sentence, step, message, steps }))
    }
}

type Judge<S> = Arc<dyn Fn(&mut S, Observation<'_>) -> Result<(), String> + Send + Sync>;
type JudgeEnd<S> = Arc<dyn Fn(&S) -> Result<(), String> + Send + Sync>;

/// The `Property` that checks a promise in one run.
struct Rule<S> {
    promise: Promise,
    state: S,
    eye: Eye,
    judge: Judge<S>,
    at_the_end: Option<JudgeEnd<S>>,
    yields_to_forgettings: bool,
    checks: u64,
}

impl<S: Send> Property for Rule<S> {
    fn name(&self) -> &'static str {
        self.promise.name
    }

    fn sentence(&self) -> &'static str {
        self.promise.sentence
    }

    fn source(&self) -> &'static str {
        "the test itself"
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        let Self { state, judge, checks, at_the_end, .. } = self;
        let result = self.eye.look(record, |observation| {
            // A promise that is judged at the end only gathers here, which is no check.
            *checks += u64::from(at_the_end.is_none());
            judge(state, observation)
        });
        result.or_else(|(message, steps)| {
            let steps = steps.into_iter().filter(|step| *step != record.step).collect();
            self.promise.broken(record.step, message, steps)
        })
    }

    fn finish(&mut self) -> Verdict {
        let Some(at_the_end) = &self.at_the_end else { return Ok(()) };
        if self.yields_to_forgettings && self.eye.has_seen_forgetting() {
            return Ok(());
        }
        self.checks += 1;
        at_the_end(&self.state).or_else(|message| self.promise.broken(0, message, Vec::new()))
    }

    fn checks(&self) -> u64 {
        self.checks
    }

    fn yield_to_forgettings(&mut self) {
        self.yields_to_forgettings = true;
    }
}
