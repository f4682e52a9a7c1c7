//! Judges a log by its declarations. It does no IO and reads no clock, so simulations and real logs get the same verdicts.
//!
//! * Events come in the order of the log, as they are stored, or in the form that their script gives them. A declaration sees only the types that it names.
//! * A violation belongs to one id, whose fold goes on. No declaration affects another.
//! * An imported event counts by its own time.
//! * An id is *not judged* from the event on at which a function reads a forgotten value, or fails. The other ids go on.
//! * If `by` does that, this holds for the ids that it has returned all the same. Without any, the event's key stands for them.
//! * An id is *unsatisfied* while it fails at rest. The caller says when to look, and decides whether that id is stuck.
//! * [Rules](super::rules) run before the steps of their fold. A record stands behind the events of its request, so the caller
//!   [announces](Evaluator::announce) it before those.
//! * All that lasts is in the caller's [`Memory`], but for the former states of a run. After [`put_away`](Evaluator::put_away), a new evaluator can go on with that.

use std::{
    cell::OnceCell,
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use dacapo_core::{
    Event, EventId, EventType, Position, WallTime, calendar,
    personal::{FORGOTTEN, STAND_IN},
};
use serde_json::Value;

use super::{
    AnsweredRequest, Cause, Declaration, Declarations, Entry, LiveStates, NotJudged, Objection, Observed, OpenCall,
    RecordedRequest, Rule, RuleVerdict, Ruling, Skip,
    declaration::Logic,
    rules::{History, RuleRunner},
    state::Live,
};

const ID_BYTES_MAX: usize = 1_024;

/// Ends the reason of a key that stands for an unknown id.
const UNKNOWN_ID: &str = "; so `by` names no id, and one that misses this event may be accused wrongly";

/// When an event happened: its attribute `time`, which imports and CloudEvents have, or else when the bus accepted it.
/// No event happens later than that, whatever its publisher's clock says.
#[doc(hidden)]
pub fn happened(event: &Event) -> WallTime {
    event.attributes.get("time").and_then(calendar::parse).map_or(event.time, |own| own.time.min(event.time))
}

/// Keeps the entries and the open calls. A declaration is known by its place in the list.
#[doc(hidden)]
pub trait Memory {
    /// Returns the entry to be changed. That of a new id is the default.
    fn entry(&mut self, declaration: usize, id: &str) -> &mut Entry;
    /// Returns an entry to be read. It makes no new one.
    fn find(&mut self, declaration: usize, id: &str) -> Option<&Entry>;
    fn put_call(&mut self, request: &EventId, call: OpenCall);
    fn take_call(&mut self, request: &EventId) -> Option<OpenCall>;

    /// Is asked before the functions of a declaration run. If it returns false, they do not.
    fn gives_turn(&mut self, _declaration: usize) -> bool {
        true
    }

    /// Where large states may stay in their own types. Without that, each is JSON after each event.
    fn live_states(&mut self) -> Option<&mut LiveStates> {
        None
    }

    /// Gets the data of each event that a function has needed.
    fn note_data(&mut self, _event: &Event, _data: &Value) {}

    /// Gets each absent field that a closure has asked for.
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

    fn find(&mut self, declaration: usize, id: &str) -> Option<&Entry> {
        self.entries.get(&(declaration, id.to_owned()))
    }

    fn put_call(&mut self, request: &EventId, call: OpenCall) {
        self.calls.insert(request.clone(), call);
    }

    fn take_call(&mut self, request: &EventId) -> Option<OpenCall> {
        self.calls.remove(request)
    }
}

/// A declaration has looked at an id.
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

/// Why the functions of a declaration have not agreed with an event.
#[derive(Clone)]
enum Failure {
    Objection(Objection),
    /// One has read a forgotten value, so its result means nothing.
    Forgotten(String),
}

/// One declaration with one event.
struct Turn<'a, 'e> {
    place: usize,
    declaration: &'a Declaration,
    event: &'a Observed<'e>,
    /// The event has a forgotten value, and that alone keeps its ids from being judged.
    is_spared: bool,
}

#[doc(hidden)]
#[derive(Debug)]
pub struct Evaluator {
    declarations: Declarations,
    /// The declarations that name each type.
    by_type: BTreeMap<EventType, Vec<usize>>,
    unsettled: BTreeSet<(usize, String)>,
    spares_forgotten: bool,
    /// Only a run with rules has one.
    history: Option<History>,
    /// The records whose positions are not reached yet, in their order.
    announced: VecDeque<RecordedRequest>,
    rulings: Vec<Ruling>,
}

impl Evaluator {
    pub fn new(declarations: Declarations) -> Self {
        let mut by_type: BTreeMap<EventType, Vec<usize>> = BTreeMap::new();
        for (place, declaration) in declarations.list.iter().enumerate() {
            let of_rules = declaration.rules.iter().flat_map(Rule::types);
            let types: BTreeSet<_> = declaration.types.iter().chain(declaration.aliases()).chain(of_rules).collect();
            for event_type in types {
                by_type.entry(event_type.clone()).or_default().push(place);
            }
        }
        let (unsettled, announced, rulings) = Default::default();
        Self { declarations, by_type, unsettled, spares_forgotten: false, history: None, announced, rulings }
    }

    /// An evaluator that judges no id from an event with a forgotten value on, whatever its functions read. Runs need that,
    /// since forgetting is one of their faults: a service need not end an order whose address is gone.
    pub fn of_run(declarations: Declarations) -> Self {
        let history = declarations.rules().next().map(|_| History::default());
        Self { spares_forgotten: true, history, ..Self::new(declarations) }
    }

    pub fn declarations(&self) -> &Declarations {
        &self.declarations
    }

    /// Tells it of a record before its first event is folded. One that it knows already is passed over.
    pub fn announce(&mut self, record: RecordedRequest) {
        if self.announced.back().is_none_or(|known| known.last < record.last) {
            self.announced.push_back(record);
        }
    }

    /// Judges a request by the rules of its route. Each must hold for one of the ways in which the request may have gone.
    pub fn judge_request(&self, memory: &mut dyn Memory, ways: &[Arc<AnsweredRequest>]) -> Vec<Ruling> {
        let mut rulings = Vec::new();
        for (place, declaration) in self.declarations.list.iter().enumerate() {
            let runner = RuleRunner { place, declaration, history: self.history.as_ref() };
            if let Some(rule) = ways.first().and_then(|way| runner.rule_for(way))
                && memory.gives_turn(place)
            {
                rulings.extend(runner.judge_request(memory, rule, ways));
            }
        }
        rulings
    }

    /// Returns what the rules have said of the events so far, and of the requests that begin with those.
    pub fn take_rulings(&mut self) -> Vec<Ruling> {
        std::mem::take(&mut self.rulings)
    }

    /// Judges the request that begins with this event. Returns the time that the event's route or handler saw.
    fn reach(&mut self, memory: &mut dyn Memory, event: &Event) -> Option<WallTime> {
        let of_cause = self.history.as_mut().and_then(|history| {
            history.note_time(event);
            history.time_of_cause(event)
        });
        while self.announced.front().is_some_and(|record| record.last < event.position) {
            self.announced.pop_front();
        }
        let Some(record) = self.announced.front_mut().filter(|record| record.first <= event.position) else {
            return of_cause;
        };
        let (time, request) = (record.time, record.request.take());
        if let Some(request) = request.filter(|_| record.first == event.position) {
            self.rulings.extend(self.judge_request(memory, &[Arc::new(request)]));
        }
        time
    }

    /// Folds the next event of the log. Returns a notice for each declaration and id that it belongs to.
    pub fn observe(&mut self, memory: &mut dyn Memory, event: &Event) -> Vec<Notice> {
        let time = self.reach(memory, event);
        if let Some(call) = OpenCall::asked_by(event).filter(|call| self.by_type.contains_key(&call.answer)) {
            memory.put_call(&event.id, call);
        }
        let mut notices = Vec::new();
        let Some(places) = self.by_type.get(&event.event_type) else { return notices };
        let call = call_answered_by(memory, event);
        let has_forgotten =
            event.attributes.get(FORGOTTEN).is_some() || call.as_ref().is_some_and(|it| !it.forgotten.is_empty());
        let is_spared = self.spares_forgotten && has_forgotten;
        let (mut stored, formed) = (Observed::whole(event, call), OnceCell::new());
        if is_spared {
            stored.forgotten.clear();
        }

        for &place in places {
            let declaration = &self.declarations.list[place];
            let (is_folded, rules) = (declaration.type_of(event).is_some(), declaration.rules_for(event));
            if (!is_folded && rules.is_empty()) || !memory.gives_turn(place) {
                continue;
            }
            let formed = declaration.formed(&stored, &formed);
            let turn = Turn { place, declaration, event: formed.as_ref().copied().unwrap_or(&stored), is_spared };
            let runner = RuleRunner { place, declaration, history: self.history.as_ref() };
            let judge = |rule| turn.judge(memory, &runner, rule, formed.as_ref().err(), time);
            let mut rulings: Vec<Ruling> = rules.into_iter().map(judge).collect();

            let first = notices.len();
            if is_folded {
                turn.take(memory, formed.and_then(|observed| ids_of(declaration, observed)), &mut notices);
            }
            let own = &notices[first..];
            if declaration.demands_rest() {
                self.unsettled.extend(own.iter().map(|notice| (place, notice.id.clone())));
            }
            if let Some(history) = self.history.as_mut().filter(|_| !declaration.rules.is_empty()) {
                note_states(history, memory, own, event.position);
            }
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
        for whose in std::mem::take(&mut self.unsettled) {
            let (place, id) = (whose.0, whose.1.as_str());
            if !memory.gives_turn(place) {
                continue;
            }
            let live = memory.live_states().and_then(|all| all.0.remove(&whose));
            let (declaration, entry) = (&self.declarations.list[place], memory.entry(place, id));
            let verdict = match &declaration.logic {
                _ if entry.not_judged.is_some() || entry.position == Position::ZERO => continue,
                Logic::Steps(steps) => steps.at_rest(entry),
                Logic::Fold(fold) => fold.at_rest(&mut entry.state, live.as_deref(), id, entry.time),
            };
            match verdict {
                Err(mistake) if mistake.is_mistake => {
                    let objection = Failure::Objection(mistake).apply_to(entry, entry.position);
                    mistakes.push(Notice::new(place, id.to_owned(), objection));
                }
                verdict => entry.note_rest(verdict.err(), declaration.within),
            }
            if let (Some(live), Some(all)) = (live, memory.live_states()) {
                all.0.insert(whose, live);
            }
        }
        mistakes
    }

    /// Settles, and writes the live states into their entries. Returns the mistakes of both.
    pub fn put_away(&mut self, memory: &mut dyn Memory) -> Vec<Notice> {
        let mut mistakes = self.settle(memory);
        for ((declaration, id), live) in memory.live_states().map(std::mem::take).unwrap_or_default().0 {
            let entry = memory.entry(declaration, &id);
            match (*live).to_json() {
                Ok(state) => entry.state = state,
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
    /// The ids that an event belongs to, as far as the event alone tells.
    pub fn ids_of(&self, event: &Event) -> BTreeSet<String> {
        if self.type_of(event).is_none() {
            return BTreeSet::new();
        }
        let (stored, formed) = (Observed::new(event), OnceCell::new());
        self.formed(&stored, &formed).and_then(|observed| ids_of(self, observed)).unwrap_or_default()
    }

    /// The places of the rules that judge an event.
    fn rules_for(&self, event: &Event) -> Vec<usize> {
        (0..self.rules.len()).filter(|place| self.rules[*place].takes(&self.names, event)).collect()
    }

    /// The event as its functions get it. `formed` keeps the result of a form for the other declarations.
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
    fn judge(
        &self,
        memory: &mut dyn Memory,
        runner: &RuleRunner<'_>,
        rule: usize,
        failure_of_form: Option<&Objection>,
        time: Option<WallTime>,
    ) -> Ruling {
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
    fn take(&self, memory: &mut dyn Memory, ids: Result<BTreeSet<String>, Objection>, notices: &mut Vec<Notice>) {
        let (declaration, key) = (self.place, self.event.key.as_str());
        let (mut ids, verdict) = ids.map_or_else(|objection| (BTreeSet::new(), Err(objection)), |ids| (ids, Ok(())));
        match self.unless_forgotten(memory, verdict) {
            Ok(()) => {}
            Err(_) if self.is_spared => ids = [key.to_owned()].into(),
            Err(Failure::Objection(violation)) if !violation.is_mistake => {
                return notices.push(Notice::new(declaration, key.to_owned(), Some(violation)));
            }
            Err(failure) => {
                ids.retain(|id| !id.to_lowercase().contains(STAND_IN));
                if ids.is_empty() {
                    return notices.push(self.give_up_key(memory, failure));
                }
                for id in &ids {
                    failure.clone().apply_to(memory.entry(declaration, id), self.event.position);
                }
            }
        }
        for id in ids {
            let whose = (declaration, id);
            let mut live = memory.live_states().and_then(|all| all.0.remove(&whose));
            let may_stay = memory.live_states().is_some();
            let verdict = self.fold(memory.entry(declaration, &whose.1), &mut live, may_stay, &whose.1);
            let failure = self.unless_forgotten(memory, verdict).err();
            let objection =
                failure.and_then(|it| it.apply_to(memory.entry(declaration, &whose.1), self.event.position));
            let live = live.filter(|_| memory.entry(declaration, &whose.1).not_judged.is_none());
            if let (Some(live), Some(all)) = (live, memory.live_states()) {
                all.0.insert(whose.clone(), live);
            }
            notices.push(Notice::new(declaration, whose.1, objection));
        }
    }

    /// Lets the event's key stand for the id that `by` could not tell.
    fn give_up_key(&self, memory: &mut dyn Memory, failure: Failure) -> Notice {
        let (declaration, id) = (self.place, self.event.key.to_string());
        let entry = memory.entry(declaration, &id);
        let is_guess = self.declaration.by.is_some() && entry.not_judged.is_none();
        let objection = failure.apply_to(entry, self.event.position);
        if let Some(why) = entry.not_judged.as_mut().filter(|_| is_guess) {
            why.message.push_str(UNKNOWN_ID);
        }
        let is_lost = self.declaration.by.is_some() && objection.is_some();
        Notice { declaration, id, objection, is_lost, is_missed: self.declaration.by.is_some() }
    }

    fn fold(
        &self,
        entry: &mut Entry,
        live: &mut Option<Box<dyn Live>>,
        may_stay: bool,
        id: &str,
    ) -> Result<(), Objection> {
        let (event, is_first) = (self.event, entry.position == Position::ZERO);
        (entry.position, entry.time) = (event.position, event.happened);
        if self.is_spared {
            Failure::Forgotten("one of its events has a forgotten value".to_owned()).apply_to(entry, event.position);
        }
        match &self.declaration.logic {
            _ if entry.not_judged.is_some() => Ok(()),
            Logic::Steps(steps) => steps.take(entry, &steps.step_of(event.event), event.happened),
            Logic::Fold(fold) => {
                if is_first {
                    entry.state = fold.start();
                }
                let verdict = fold.step(&mut entry.state, live, event, id);
                entry.keep_state(live, may_stay).and(verdict)
            }
        }
    }

    /// Takes what a function has just returned. An ignored value counts too if the function has failed, as decoding may.
    fn unless_forgotten<T>(&self, memory: &mut dyn Memory, result: Result<T, Objection>) -> Result<T, Failure> {
        let reads = self.event.take_reads();
        for field in &reads.missed {
            memory.note_missed(self.place, field);
        }
        if let Some(why) = self.event.forgotten_among(&reads, &self.declaration.ignored) {
            return Err(Failure::Forgotten(why));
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
    /// Ends the judging of the id, unless this is a violation. Returns what the caller is told.
    fn apply_to(self, entry: &mut Entry, position: Position) -> Option<Objection> {
        match self {
            Self::Forgotten(message) => {
                entry.give_up(NotJudged { cause: Cause::Forgotten, message, line: None, position });
                None
            }
            Self::Objection(objection) => {
                if objection.is_mistake {
                    let Objection { message, line, is_endless, .. } = objection.clone();
                    let cause = if is_endless { Cause::Endless } else { Cause::Mistake };
                    entry.give_up(NotJudged { cause, message, line, position });
                }
                Some(objection)
            }
        }
    }
}

/// Keeps the states that an event has made.
fn note_states(history: &mut History, memory: &mut dyn Memory, notices: &[Notice], position: Position) {
    for Notice { declaration, id, .. } in notices {
        if let Some(entry) = memory.find(*declaration, id).filter(|entry| entry.position == position) {
            history.note_state((*declaration, id.clone()), position, &entry.state);
        }
    }
}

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
    if ids.iter().any(|id| id.len() > ID_BYTES_MAX) {
        return Err(Objection::mistake(format!("`by` returns an id of more than {ID_BYTES_MAX} bytes; shorten it")));
    }
    Ok(ids.into_iter().collect())
}
