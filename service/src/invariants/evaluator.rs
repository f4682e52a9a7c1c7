//! Judges a log by its declarations. It does no IO and reads no clock, so simulations and real logs get the same verdicts.
//!
//! * Events come in log order, as stored or in the form that their script gives them. A declaration sees only the types it names.
//! * An objection is a *violation*, or a *mistake* of the function itself. A violation belongs to one id, whose fold
//!   continues. No declaration affects another.
//! * An imported event counts by its own time.
//! * An id is *not judged* from the event at which a function reads a forgotten value, or fails. The other ids continue.
//! * If `by` does that, the ids that it still returned are not judged. If it returned none, the event's key stands for them.
//! * An id is *unsatisfied* while it fails at rest. The caller decides when to check that, and whether the id is stuck.
//! * [Rules](super::rules) run before the steps of their fold. The record of a request follows the request's events in the
//!   log, so the caller [announces](Evaluator::announce) it before those events.
//! * All lasting data is in the caller's [`Memory`], except for a simulated run's earlier states. After
//!   [`put_away`](Evaluator::put_away), a new evaluator can continue with that memory.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet, VecDeque},
    rc::Rc,
    sync::Arc,
};

use dacapo_core::{
    Event, EventId, EventType, Position, WallTime,
    personal::{FORGOTTEN, STAND_IN},
};
use serde_json::Value;

use super::{
    AnsweredRequest, Cause, Declaration, Declarations, Entry, LiveStates, NotJudged, Objection, Observed, OpenCall,
    RecordedRequest, Rule, RuleOutcome, RuleVerdict, Skip,
    declaration::{ID_BYTES_MAX, IDS_MAX, Logic},
    rules::{History, RuleRunner},
    state::Live,
};

/// Appended to the reason why a key is not judged, if the key stands for an unknown id.
const UNKNOWN_ID: &str = "; so `by` names no id, and one that misses this event may be accused wrongly";

/// Stores the entries and the open calls. A declaration is identified by its index in the list.
#[doc(hidden)]
pub trait Memory {
    /// Returns an entry for changing it. A new id gets the default entry.
    fn entry(&mut self, declaration: usize, id: &str) -> &mut Entry;
    /// Returns an entry for reading it, without creating one. The caller may only change the form of its state.
    fn find(&mut self, declaration: usize, id: &str) -> Option<&mut Entry>;
    fn put_call(&mut self, request: &EventId, call: OpenCall);
    fn take_call(&mut self, request: &EventId) -> Option<OpenCall>;

    /// Called before the functions of a declaration run. If it returns false, they are skipped.
    fn gives_turn(&mut self, _declaration: usize) -> bool {
        true
    }

    /// Where large states may stay in their own types. Without it, each state is converted to JSON after each event.
    fn live_states(&mut self) -> Option<&mut LiveStates> {
        None
    }

    /// Called with the data of each event that a function has needed.
    fn note_data(&mut self, _event: &Event, _data: &Value) {}

    /// Called with each absent field that a closure has asked for.
    fn note_missed(&mut self, _declaration: usize, _field: &str) {}
}

/// The memory for a short log.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct InMemory {
    pub entries: BTreeMap<(usize, String), Entry>,
    calls: BTreeMap<EventId, OpenCall>,
}

impl Memory for InMemory {
    fn entry(&mut self, declaration: usize, id: &str) -> &mut Entry {
        self.entries.entry((declaration, id.to_owned())).or_default()
    }

    fn find(&mut self, declaration: usize, id: &str) -> Option<&mut Entry> {
        self.entries.get_mut(&(declaration, id.to_owned()))
    }

    fn put_call(&mut self, request: &EventId, call: OpenCall) {
        self.calls.insert(request.clone(), call);
    }

    fn take_call(&mut self, request: &EventId) -> Option<OpenCall> {
        self.calls.remove(request)
    }
}

/// The result of giving one event to one declaration, for one id.
#[doc(hidden)]
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Notice {
    pub declaration: usize,
    /// If `by` has objected, this is the event's key.
    pub id: String,
    pub objection: Option<Objection>,
    /// `by` has a mistake, so some unknown id misses this event.
    pub is_lost: bool,
    /// Some unknown id misses this event for any reason, such as a forgotten value.
    pub is_missed: bool,
}

impl Notice {
    fn new(declaration: usize, id: String, objection: Option<Objection>) -> Self {
        Self { declaration, id, objection, is_lost: false, is_missed: false }
    }
}

/// Why the functions of a declaration have not accepted an event.
#[derive(Clone)]
enum Failure {
    Objection(Objection),
    /// A function has read a forgotten value, so its result means nothing.
    Forgotten(String),
}

/// The application of one declaration to one event.
struct Turn<'a, 'e> {
    index: usize,
    declaration: &'a Declaration,
    event: &'a Observed<'e>,
    /// The event has a forgotten value, and that alone keeps its ids from being judged.
    is_spared: bool,
}

#[doc(hidden)]
#[derive(Debug)]
pub struct Evaluator {
    declarations: Declarations,
    /// For each event type, the indices of the declarations that name it.
    by_type: BTreeMap<EventType, Vec<usize>>,
    /// The ids that have changed since the last `settle`, each with the index of its declaration.
    unsettled: BTreeSet<(usize, String)>,
    spares_forgotten: bool,
    /// The earlier states of ids. Only a simulated run with rules has them.
    history: Option<History>,
    /// The announced records of requests whose positions are not reached yet, in order.
    announced: VecDeque<RecordedRequest>,
    rulings: Vec<RuleOutcome>,
}

impl Evaluator {
    pub fn new(declarations: Declarations) -> Self {
        let mut by_type: BTreeMap<EventType, Vec<usize>> = BTreeMap::new();
        for (index, declaration) in declarations.list.iter().enumerate() {
            let of_rules = declaration.rules.iter().flat_map(Rule::types);
            let types: BTreeSet<_> = declaration.types.iter().chain(declaration.aliases()).chain(of_rules).collect();
            for event_type in types {
                by_type.entry(event_type.clone()).or_default().push(index);
            }
        }
        let (unsettled, announced, rulings) = Default::default();
        Self { declarations, by_type, unsettled, spares_forgotten: false, history: None, announced, rulings }
    }

    /// Creates an evaluator for a simulated run. It stops judging an id at an event with a forgotten value, whatever its
    /// functions read. Forgetting is one of a run's faults, and a service need not end an order whose address is gone.
    pub fn of_run(declarations: Declarations) -> Self {
        let history = declarations.rules().next().map(|_| History::default());
        Self { spares_forgotten: true, history, ..Self::new(declarations) }
    }

    pub fn declarations(&self) -> &Declarations {
        &self.declarations
    }

    /// Announces the record of a request before its first event is folded. A record that is already known is ignored.
    pub fn announce(&mut self, record: RecordedRequest) {
        if self.announced.back().is_none_or(|known| known.last < record.last) {
            self.announced.push_back(record);
        }
    }

    /// Judges a request by the rules of its route. Each must hold for one of the ways in which the request may have gone.
    pub fn judge_request(&self, memory: &mut dyn Memory, ways: &[Arc<AnsweredRequest>]) -> Vec<RuleOutcome> {
        let mut rulings = Vec::new();
        for (index, declaration) in self.declarations.list.iter().enumerate() {
            let runner = RuleRunner { index, declaration, history: self.history.as_ref() };
            if let Some(rule) = ways.first().and_then(|way| runner.rule_for(way))
                && memory.gives_turn(index)
            {
                rulings.extend(runner.judge_request(memory, rule, ways));
            }
        }
        rulings
    }

    /// Returns the rules' verdicts on the events so far, and on the requests that begin with those events.
    pub fn take_rulings(&mut self) -> Vec<RuleOutcome> {
        std::mem::take(&mut self.rulings)
    }

    /// Judges the request that begins with this event, if any. Returns the time that the event's route or handler saw.
    fn advance_to(&mut self, memory: &mut dyn Memory, event: &Event) -> Option<WallTime> {
        let cause_time = self.history.as_mut().and_then(|history| {
            history.record_time(event);
            history.time_of_cause(event)
        });
        while self.announced.front().is_some_and(|record| record.last < event.position) {
            self.announced.pop_front();
        }
        let Some(record) = self.announced.front_mut().filter(|record| record.first <= event.position) else {
            return cause_time;
        };
        let time = record.time;
        let request = record.request.take();
        if let Some(request) = request.filter(|_| record.first == event.position) {
            self.rulings.extend(self.judge_request(memory, &[Arc::new(request)]));
        }
        time
    }

    /// Folds the next event of the log. Returns a notice for each declaration and id that it belongs to.
    pub fn observe(&mut self, memory: &mut dyn Memory, event: &Event) -> Vec<Notice> {
        let time = self.advance_to(memory, event);
        if let Some(call) = OpenCall::from_event(event).filter(|call| self.by_type.contains_key(&call.answer)) {
            memory.put_call(&event.id, call);
        }
        let mut notices = Vec::new();
        let Some(indices) = self.by_type.get(&event.event_type) else { return notices };
        let call = call_answered_by(memory, event);
        let has_forgotten =
            event.attributes.get(FORGOTTEN).is_some() || call.as_ref().is_some_and(|it| !it.forgotten.is_empty());
        let is_spared = self.spares_forgotten && has_forgotten;
        let mut stored = Observed::with_context(event, call);
        // The event in the form that the script gives it. It is computed once for all declarations.
        let formed = OnceCell::new();
        if is_spared {
            stored.forgotten.clear();
        }

        for &index in indices {
            let declaration = &self.declarations.list[index];
            let is_folded = declaration.type_of(event).is_some();
            let rules = declaration.rules_for(event);
            if (!is_folded && rules.is_empty()) || !memory.gives_turn(index) {
                continue;
            }
            let formed = declaration.formed(&stored, &formed);
            let turn = Turn { index, declaration, event: formed.as_ref().copied().unwrap_or(&stored), is_spared };
            let runner = RuleRunner { index, declaration, history: self.history.as_ref() };
            let judge = |rule| turn.run_rule(memory, &runner, rule, formed.as_ref().err(), time);
            let mut rulings: Vec<RuleOutcome> = rules.into_iter().map(judge).collect();

            let first_new = notices.len();
            if is_folded {
                turn.apply(memory, formed.and_then(|observed| ids_of(declaration, observed)), &mut notices);
            }
            let own = &notices[first_new..];
            if declaration.demands_rest() {
                self.unsettled.extend(own.iter().map(|notice| (index, notice.id.clone())));
            }
            if let Some(history) = self.history.as_mut().filter(|_| !declaration.rules.is_empty()) {
                record_states(history, memory, own, event.position);
            }
            // A ruling belongs to the event's first id, if it has one.
            for outcome in &mut rulings {
                outcome.id = own.first().map_or(&outcome.id, |notice| &notice.id).clone();
            }
            self.rulings.append(&mut rulings);
        }
        let seen = formed.get().and_then(|formed| formed.as_ref().ok()).unwrap_or(&stored);
        if let Some(data) = seen.parsed_so_far() {
            memory.note_data(event, data);
        }
        notices
    }

    /// Finds out which of the ids that have changed are unsatisfied. Call it between commits. Returns the mistakes of `at_rest`.
    pub fn settle(&mut self, memory: &mut dyn Memory) -> Vec<Notice> {
        let mut mistakes = Vec::new();
        for slot in std::mem::take(&mut self.unsettled) {
            let (index, id) = (slot.0, slot.1.as_str());
            if !memory.gives_turn(index) {
                continue;
            }
            let live = memory.live_states().and_then(|all| all.0.remove(&slot));
            let (declaration, entry) = (&self.declarations.list[index], memory.entry(index, id));
            let verdict = match &declaration.logic {
                // The id is not judged any more, or no event has reached its fold.
                _ if entry.not_judged.is_some() || entry.position == Position::ZERO => continue,
                Logic::Steps(steps) => steps.at_rest(entry),
                Logic::Fold(fold) => fold.at_rest(&entry.state, live.as_deref(), id, entry.time),
            };
            match verdict {
                Err(mistake) if mistake.is_mistake => {
                    let objection = Failure::Objection(mistake).apply_to(entry, entry.position);
                    mistakes.push(Notice::new(index, id.to_owned(), objection));
                }
                verdict => entry.record_at_rest(verdict.err(), declaration.within),
            }
            if let (Some(live), Some(all)) = (live, memory.live_states()) {
                all.0.insert(slot, live);
            }
        }
        mistakes
    }

    /// Calls `settle`, and writes the live states into their entries. Returns the mistakes of both steps.
    pub fn put_away(&mut self, memory: &mut dyn Memory) -> Vec<Notice> {
        let mut mistakes = self.settle(memory);
        for ((declaration, id), live) in memory.live_states().map_or_default(std::mem::take).0 {
            let entry = memory.entry(declaration, &id);
            match (*live).to_json() {
                Ok(state) => entry.state = state.into(),
                Err(error) => {
                    let objection = Failure::Objection(error.into()).apply_to(entry, entry.position);
                    mistakes.push(Notice::new(declaration, id, objection));
                }
            }
        }
        mistakes
    }
}

impl Declaration {
    /// Returns the ids that an event belongs to, as far as the event alone shows.
    pub fn ids_of(&self, event: &Event) -> BTreeSet<String> {
        if self.type_of(event).is_none() {
            return BTreeSet::new();
        }
        let (stored, formed) = (Observed::new(event), OnceCell::new());
        self.formed(&stored, &formed).and_then(|observed| ids_of(self, observed)).unwrap_or_default()
    }

    /// Returns the indices of the rules that judge an event.
    fn rules_for(&self, event: &Event) -> Vec<usize> {
        (0..self.rules.len()).filter(|index| self.rules[*index].applies_to(&self.names, event)).collect()
    }

    /// Returns the event as the declaration's functions get it. `formed` caches a form's result for the other declarations.
    fn formed<'a, 'e>(
        &self,
        stored: &'a Observed<'e>,
        formed: &'a OnceCell<Result<Observed<'e>, Objection>>,
    ) -> Result<&'a Observed<'e>, Objection> {
        let Some(form) = self.form_of(&stored.event_type) else { return Ok(stored) };
        formed.get_or_init(|| stored.formed(|data| form(stored, data))).as_ref().map_err(Objection::clone)
    }
}

impl Turn<'_, '_> {
    /// Runs a rule, unless the event's form has failed.
    fn run_rule(
        &self,
        memory: &mut dyn Memory,
        runner: &RuleRunner<'_>,
        rule: usize,
        failure_of_form: Option<&Objection>,
        time: Option<WallTime>,
    ) -> RuleOutcome {
        let without_run = |verdict| runner.outcome(rule, self.event.key.to_string(), verdict);
        if self.is_spared {
            return without_run(RuleVerdict::Skipped(Skip::Forgotten));
        }
        if let Some(mistake) = failure_of_form {
            return without_run(RuleVerdict::Broken(mistake.clone()));
        }
        let outcome = runner.judge_event(memory, rule, self.event, time);
        let result =
            if let RuleVerdict::Broken(objection) = &outcome.verdict { Err(objection.clone()) } else { Ok(()) };
        match self.unless_forgotten(memory, result) {
            Err(Failure::Forgotten(_)) => outcome.skipped(Skip::Forgotten),
            _ => outcome,
        }
    }

    /// Folds the event into the ids that `by` has just returned.
    fn apply(&self, memory: &mut dyn Memory, ids: Result<BTreeSet<String>, Objection>, notices: &mut Vec<Notice>) {
        let (declaration, key) = (self.index, self.event.key.as_str());
        let (mut ids, verdict) = ids.map_or_else(|objection| (BTreeSet::new(), Err(objection)), |ids| (ids, Ok(())));
        match self.unless_forgotten(memory, verdict) {
            Ok(()) => {}
            // If `by` fails on a spared event, the event's key stands for its ids. `fold` then stops judging that.
            Err(_) if self.is_spared => ids = [key.to_owned()].into(),
            Err(Failure::Objection(violation)) if !violation.is_mistake => {
                return notices.push(Notice::new(declaration, key.to_owned(), Some(violation)));
            }
            Err(failure) => {
                // An id that is made of the placeholder for a forgotten text is no real one.
                ids.retain(|id| !id.to_lowercase().contains(STAND_IN));
                if ids.is_empty() {
                    return notices.push(self.abandon_key(memory, failure));
                }
                for id in &ids {
                    failure.clone().apply_to(memory.entry(declaration, id), self.event.position);
                }
            }
        }
        for id in ids {
            let slot = (declaration, id);
            let mut live = memory.live_states().and_then(|all| all.0.remove(&slot));
            let keep_live = memory.live_states().is_some();
            let verdict = self.fold(memory.entry(declaration, &slot.1), &mut live, keep_live, &slot.1);
            let failure = self.unless_forgotten(memory, verdict).err();
            let objection = failure.and_then(|it| it.apply_to(memory.entry(declaration, &slot.1), self.event.position));
            let live = live.filter(|_| memory.entry(declaration, &slot.1).not_judged.is_none());
            if let (Some(live), Some(all)) = (live, memory.live_states()) {
                all.0.insert(slot.clone(), live);
            }
            notices.push(Notice::new(declaration, slot.1, objection));
        }
    }

    /// Stops judging the event's key, which stands for the id that `by` could not return.
    fn abandon_key(&self, memory: &mut dyn Memory, failure: Failure) -> Notice {
        let (declaration, id) = (self.index, self.event.key.to_string());
        let entry = memory.entry(declaration, &id);
        // Without `by` the key is the id. With it, the key is only a guess.
        let has_by = self.declaration.by.is_some();
        let is_guess = has_by && entry.not_judged.is_none();
        let objection = failure.apply_to(entry, self.event.position);
        if let Some(reason) = entry.not_judged.as_mut().filter(|_| is_guess) {
            reason.message.push_str(UNKNOWN_ID);
        }
        let is_lost = has_by && objection.is_some();
        Notice { declaration, id, objection, is_lost, is_missed: has_by }
    }

    fn fold(
        &self,
        entry: &mut Entry,
        live: &mut Option<Rc<dyn Live>>,
        keep_live: bool,
        id: &str,
    ) -> Result<(), Objection> {
        let (event, is_first) = (self.event, entry.position == Position::ZERO);
        (entry.position, entry.time) = (event.position, event.happened);
        if self.is_spared {
            Failure::Forgotten("one of its events has a forgotten value".to_owned()).apply_to(entry, event.position);
        }
        match &self.declaration.logic {
            _ if entry.not_judged.is_some() => Ok(()),
            Logic::Steps(steps) => steps.apply(entry, &steps.step_of(event.event), event.happened),
            Logic::Fold(fold) => {
                if is_first {
                    entry.state = fold.start().into();
                }
                let verdict = fold.step(&mut entry.state, live, event, id);
                entry.store_state(live, keep_live).and(verdict)
            }
        }
    }

    /// Replaces a function's result if it read a forgotten value. An ignored one counts if the function failed, as decoding may.
    fn unless_forgotten<T>(&self, memory: &mut dyn Memory, result: Result<T, Objection>) -> Result<T, Failure> {
        let reads = self.event.take_reads();
        for field in &reads.missed {
            memory.note_missed(self.index, field);
        }
        if let Some(reason) = self.event.forgotten_among(&reads, &self.declaration.ignored) {
            return Err(Failure::Forgotten(reason));
        }
        match result {
            Err(mistake) if mistake.is_mistake && self.event.forgotten_among(&reads, &[]).is_some() => {
                Err(Failure::Forgotten(format!("it fails on a forgotten value of {}", self.event.event_type)))
            }
            result => result.map_err(Failure::Objection),
        }
    }
}

impl Failure {
    /// Stops judging the id, unless this is a violation. Returns the objection to report to the caller.
    fn apply_to(self, entry: &mut Entry, position: Position) -> Option<Objection> {
        match self {
            Self::Forgotten(message) => {
                entry.stop_judging(NotJudged { cause: Cause::Forgotten, message, line: None, position });
                None
            }
            Self::Objection(objection) => {
                if objection.is_mistake {
                    let Objection { message, line, is_endless, .. } = objection.clone();
                    let cause = if is_endless { Cause::Endless } else { Cause::Mistake };
                    entry.stop_judging(NotJudged { cause, message, line, position });
                }
                Some(objection)
            }
        }
    }
}

/// Records in the history the states that an event has produced.
fn record_states(history: &mut History, memory: &mut dyn Memory, notices: &[Notice], position: Position) {
    for Notice { declaration, id, .. } in notices {
        if let Some(entry) = memory.find(*declaration, id).filter(|entry| entry.position == position) {
            history.record_state(*declaration, id, position, &entry.state);
        }
    }
}

/// Removes and returns the open call that this event is the response to, if any.
fn call_answered_by(memory: &mut dyn Memory, event: &Event) -> Option<OpenCall> {
    let cause = event.causation.as_ref()?;
    let call = memory.take_call(cause)?;
    if call.answer == event.event_type {
        return Some(call);
    }
    // Another service has handled the request's event.
    memory.put_call(cause, call);
    None
}

fn ids_of(declaration: &Declaration, event: &Observed<'_>) -> Result<BTreeSet<String>, Objection> {
    let Some(by) = &declaration.by else { return Ok([event.key.to_string()].into()) };
    let ids = by(event)?;
    if ids.len() > IDS_MAX {
        return Err(Objection::mistake(format!(
            "`by` returns more than {IDS_MAX} ids for one event; return one id for all, and keep them in its state"
        )));
    }
    if ids.iter().any(|id| id.len() > ID_BYTES_MAX) {
        return Err(Objection::mistake(format!("`by` returns an id of more than {ID_BYTES_MAX} bytes; shorten it")));
    }
    Ok(ids.into_iter().collect())
}
