//! Judges a run while its records arrive: the promises of the bus and the properties of the scenario.

use std::sync::Arc;

use dacapo_core::{
    Limits,
    store::Commit,
    trace::{Record, What},
};
use dacapo_service::invariants::Reading;
use serde::Serialize;

use crate::{
    always, cluster, eventually,
    handlers_succeed::HandlersSucceed,
    kinds::Kinds,
    known::Known,
    observer::{Observer, bus_observers},
    of_programs,
    one_key_per_intent::OneKeyPerIntent,
    property::{Promise, Property, Verdict, Violation},
    renewal::Renewal,
};

/// The promises that the code of a service can break.
const SERVICE_PROMISES: [&Promise; 4] = [
    &always::rebuild_equals_live::PROMISE,
    &always::cause_precedes_effect::PROMISE,
    &eventually::everything_is_done::PROMISE,
    &eventually::every_request_is_answered::PROMISE,
];

/// The summary of one property after a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Judged {
    /// The property's name.
    pub name: &'static str,
    /// Its sentence.
    pub sentence: &'static str,
    /// Where its rule is written.
    pub source: &'static str,
    /// How often it was in a position to fail.
    pub checks: u64,
    /// Interesting situations, and how often each happened.
    pub sometimes: Vec<(&'static str, u64)>,
}

/// Checks all that must hold in a run. It feeds each record to one [`Known`] and to the observers. After the first
/// violation it stops checking, since the same fault would only be found again.
pub struct Judge {
    known: Known,
    observers: Vec<Box<dyn Observer>>,
    properties: Vec<Box<dyn Property>>,
    /// Fresh properties that take over from `properties` when the log is replaced.
    renewal: Renewal,
    /// The subscribers of each kind of record.
    subscribers: Vec<Subscribers>,
    violation: Option<Box<Violation>>,
}

/// The observers and the scenario's properties that want records of one kind, as indices.
#[derive(Debug, Clone, Default)]
struct Subscribers {
    observers: Vec<usize>,
    properties: Vec<usize>,
}

impl Subscribers {
    /// The subscribers of every kind, by the kind's index.
    fn by_kind(observers: &[Box<dyn Observer>], properties: &[Box<dyn Property>]) -> Vec<Self> {
        let by_kind = |kind: Kinds| Self {
            observers: (0..observers.len()).filter(|index| observers[*index].looks_at().holds(kind)).collect(),
            properties: (0..properties.len()).filter(|index| properties[*index].looks_at().holds(kind)).collect(),
        };
        Kinds::all_singletons().map(by_kind).collect()
    }
}

impl Judge {
    /// The promises of a bus with these limits, and the scenario's own properties.
    pub fn new(limits: &Limits, scenario: Vec<Box<dyn Property>>) -> Self {
        Self::from_parts(bus_observers(limits), scenario)
    }

    /// The judge of a run that trusts the bus: only those of its promises that the code of a service can break.
    pub fn of_services(limits: &Limits, scenario: Vec<Box<dyn Property>>) -> Self {
        let mut observers = bus_observers(limits);
        observers.retain(|observer| SERVICE_PROMISES.iter().any(|promise| promise.name == observer.promise().name));
        Self::from_parts(observers, scenario)
    }

    /// The judge of several buses on a replicated database, with the [promises of a cluster](cluster).
    pub fn of_cluster(limits: &Limits, scenario: Vec<Box<dyn Property>>) -> Self {
        Self::from_parts(bus_observers(limits).into_iter().chain(cluster::observers()).collect(), scenario)
    }

    /// For programs on a bus: [the promises that can be seen](of_programs::PROMISES) without looking into them.
    pub fn of_programs(limits: &Limits, scenario: Vec<Box<dyn Property>>) -> Self {
        Self::from_parts(of_programs::observers(limits), scenario)
    }

    /// The scenario's own properties alone: for a run without a bus.
    pub fn without_bus(scenario: Vec<Box<dyn Property>>) -> Self {
        Self::from_parts(Vec::new(), scenario)
    }

    fn from_parts(observers: Vec<Box<dyn Observer>>, properties: Vec<Box<dyn Property>>) -> Self {
        let subscribers = Subscribers::by_kind(&observers, &properties);
        let renewal = Renewal::default();
        Self { known: Known::default(), observers, properties, renewal, subscribers, violation: None }
    }

    /// Prepares for a run in which a backup may replace the store. `spares` has a fresh set of the scenario's properties
    /// for each replacement.
    #[must_use]
    pub fn renewing(self, spares: Vec<Vec<Box<dyn Property>>>) -> Self {
        Self { renewal: Renewal::with(spares), ..self }
    }

    /// Also judges [the handlers of services in Lua and Rust](crate::handlers_succeed).
    #[must_use]
    pub fn judging_handlers(mut self) -> Self {
        // It comes first, since it names the cause of an event that is not done.
        self.observers.insert(0, Box::new(HandlersSucceed::in_process()));
        Self { subscribers: Subscribers::by_kind(&self.observers, &self.properties), ..self }
    }

    /// Also demands [one key for each intent](crate::one_key_per_intent), if services make calls.
    #[must_use]
    pub fn judging_keys(self, has_calls: bool) -> Self {
        self.with_observer_if::<OneKeyPerIntent>(has_calls)
    }

    /// Also judges [a following backup](crate::follower_holds_a_commit), if the run has one.
    #[must_use]
    pub fn judging_follower(self, has_follower: bool) -> Self {
        self.with_observer_if::<crate::follower_holds_a_commit::FollowerHoldsACommit>(has_follower)
    }

    /// Also judges [the pauses of services](crate::pause_is_obeyed), if the run has any.
    #[must_use]
    pub fn judging_pauses(self, has_pauses: bool) -> Self {
        self.with_observer_if::<crate::pause_is_obeyed::PauseIsObeyed>(has_pauses)
    }

    /// Also judges [what a bus says of untried calls](crate::untried_calls), if it records them.
    #[must_use]
    pub fn judging_untried_calls(self, are_recorded: bool) -> Self {
        self.with_observer_if::<crate::untried_calls::UntriedCallsAreKnown>(are_recorded)
    }

    /// Also judges [forgettings](crate::forgetting_is_obeyed), if the run has any.
    #[must_use]
    pub fn judging_forgettings(self, has_forgettings: bool) -> Self {
        self.with_observer_if::<crate::forgetting_is_obeyed::ForgettingIsObeyed>(has_forgettings)
    }

    /// Also judges [the expiry of requests](crate::requests_expire), if they expire in the run.
    #[must_use]
    pub fn judging_expiry(self, retention: Option<dacapo_core::personal::Retention>) -> Self {
        self.with_observer(retention.map(crate::requests_expire::RequestsExpire::new))
    }

    fn with_observer_if<O: Observer + Default + 'static>(self, is_wanted: bool) -> Self {
        self.with_observer(is_wanted.then(O::default))
    }

    fn with_observer(mut self, observer: Option<impl Observer + 'static>) -> Self {
        if let Some(observer) = observer {
            self.observers.push(Box::new(observer));
            self.subscribers = Subscribers::by_kind(&self.observers, &self.properties);
        }
        self
    }

    /// Checks the next record. The first violation is returned here once, and afterwards only by
    /// [`finish`](Self::finish).
    pub fn observe(&mut self, record: &Record) -> Verdict {
        if self.violation.is_some() {
            return Ok(());
        }
        self.known.observe(record);
        let verdict = match &record.what {
            What::Found { commit } if self.known.replacements() > 0 => self.judge_brought_back(record, commit),
            _ => self.judge(record),
        };
        self.remember(verdict)
    }

    /// Call this when the run has reached its planned end: whatever must happen eventually has to have happened. Returns
    /// the first violation, whenever it occurred.
    pub fn finish(&mut self) -> Verdict {
        if let Some(violation) = &self.violation {
            return Err(violation.clone());
        }
        let known = &self.known;
        // Once the database of a cluster has lost writes, nothing has to happen eventually any more.
        if known.leaders.has_lost_writes() {
            return Ok(());
        }
        let verdict = self
            .observers
            .iter_mut()
            .try_for_each(|observer| observer.finish(known))
            .and_then(|()| self.properties.iter_mut().try_for_each(|property| property.finish()));
        self.remember(verdict)
    }

    /// The first violation.
    #[cfg(test)]
    pub(crate) fn violation(&self) -> Option<&Violation> {
        self.violation.as_deref()
    }

    /// What is known from the records so far.
    pub fn known(&self) -> &Known {
        &self.known
    }

    /// Each property with its sentence, how often it was checked, and what situations it met.
    pub fn summary(&self) -> Vec<Judged> {
        let observed = self.observers.iter().map(|observer| Judged {
            name: observer.promise().name,
            sentence: observer.promise().sentence,
            source: observer.promise().source,
            checks: observer.checks(),
            sometimes: observer.sometimes(),
        });
        let own = self.properties.iter().enumerate().map(|(index, property)| {
            let (checks, sometimes) = self.renewal.total_counts(index, &**property);
            let (name, sentence, source) = (property.name(), property.sentence(), property.source());
            Judged { name, sentence, source, checks, sometimes }
        });
        observed.chain(own).collect()
    }

    /// What the scenario's properties have read.
    pub fn reading(&self) -> Reading {
        let mut all = Reading::default();
        for reading in self.properties.iter().filter_map(|property| property.reading()) {
            all.add(&reading);
        }
        all
    }

    fn judge(&mut self, record: &Record) -> Verdict {
        let subscribers = &self.subscribers[Kinds::of(&record.what).index()];
        // In a cluster, some promises do not apply to a bus that does not lead, and few apply after writes were lost.
        let scope = self.known.leaders.scope(record);
        for index in &subscribers.observers {
            let observer = &mut self.observers[*index];
            if scope.includes(&**observer) {
                observer.observe(&self.known, record)?;
            }
        }
        if self.known.leaders.has_lost_writes() {
            return Ok(());
        }
        if let What::LogReplaced { as_of, .. } = &record.what {
            self.renewal.renew(&mut self.properties, *as_of);
        }
        self.renewal.observe(record);
        subscribers.properties.iter().try_for_each(|index| self.properties[*index].observe(record))
    }

    /// Judges lost events that an operator has brought back after a restore. No bus has decided them, so for its promises
    /// the log is replaced once more. For the scenario's properties they are a commit.
    fn judge_brought_back(&mut self, record: &Record, commit: &Arc<Commit>) -> Verdict {
        let what = What::LogReplaced { as_of: record.step, position: self.known.log().end() };
        let replaced = Record { what, ..record.clone() };
        for observer in &mut self.observers {
            let kinds = observer.looks_at();
            // An observer sees the record itself if it looks at that kind, and otherwise the replacement.
            if let Some(shown) = [record, &replaced].into_iter().find(|it| kinds.holds(Kinds::of(&it.what))) {
                observer.observe(&self.known, shown)?;
            }
        }
        let committed = Record { what: What::CommitDurable { commit: Arc::clone(commit) }, ..record.clone() };
        self.renewal.observe(&committed);
        let subscribers = &self.subscribers[Kinds::COMMIT_DURABLE.index()];
        subscribers.properties.iter().try_for_each(|index| self.properties[*index].observe(&committed))
    }

    fn remember(&mut self, verdict: Verdict) -> Verdict {
        if let Err(violation) = &verdict {
            self.violation = Some(violation.clone());
        }
        verdict
    }
}

#[cfg(test)]
mod tests {
    use dacapo_core::Limits;

    use super::*;
    use crate::testing::{Run, accepted, completion, event, new_event};

    /// An event is published, delivered and completed.
    fn one_handled_event() -> Run {
        let mut run = Run::new();
        run.register("accounts", &["Debit"]);
        run.publish(1, 1, [new_event("a", "acc-1")]);
        run.commit_events([event("a", "acc-1", 1, 1)]);
        run.receipts(1, 1, [accepted(1, 1)]);
        run.hello(7, "accounts", "accounts-1", 1);
        run.deliver(7, 1, 1, 1);
        run.complete(7, 1, 1, 1, []);
        run.commit_completion(completion("accounts", 1, "acc-1", 1), []);
        run.completed(7, 1, false);
        run.healed();
        run
    }

    #[test]
    fn a_right_run_passes_every_property() {
        let run = one_handled_event();
        let mut judge = Judge::new(&Limits::default(), vec![]);
        for record in run.records() {
            judge.observe(record).expect("nothing is broken");
        }
        judge.finish().expect("everything is done");
        assert_eq!(judge.violation(), None);
        let summary = judge.summary();
        assert_eq!(summary.len(), crate::PROMISES.len());
        assert!(summary.iter().any(|judged| judged.name == "shown_is_durable" && judged.checks > 0));
    }

    #[test]
    fn the_first_violation_stays() {
        let mut run = one_handled_event();
        run.commit_completion(completion("accounts", 1, "acc-1", 1), []);
        let broken_at = run.records().len() as u64;
        run.commit_events([event("b", "acc-1", 7, 7)]);
        let mut judge = Judge::new(&Limits::default(), vec![]);
        let reported = run.records().iter().filter(|record| judge.observe(record).is_err()).count();
        assert_eq!(reported, 1);
        assert_eq!(judge.finish().expect_err("it is broken").step, broken_at);
        assert_eq!(judge.violation().map(|violation| violation.step), Some(broken_at));
    }
}
