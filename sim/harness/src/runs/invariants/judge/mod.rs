//! Feeds the log of one run to the evaluator, and turns its objections into violations.
//! A *mistake* is an error in a declared function itself, as opposed to a violation.

mod rules;

use std::collections::{BTreeMap, BTreeSet};

use dacapo_core::{
    Event, Position,
    call::Called,
    readable::readable,
    trace::{Record, What},
    underway,
};
use dacapo_picture::words::clipped;
use dacapo_properties::{Judged, Known, Scenario, Verdict, Violation, log::Log};
use dacapo_service::invariants::{Declaration, Declarations, Evaluator, InMemory, Notice, Objection, Reading};

pub(crate) use self::rules::RuleBreach;
use super::{Coverage, Row, lies::OperationResponse, long_timers::RunTimers, pending::PendingWork, requests::Requests};
use crate::{
    Plan,
    basics::intern::intern,
    plans::plan::details::PassedOver,
    runs::{
        engine::panics,
        invariants::paths::{DeclaredVariant, RunPaths},
        judging::{pattern, properties},
        mistake::MISTAKE,
    },
};

/// The (type, source) of the events that the simulator itself writes: as an older store, an operator or a hostile client.
const SIMULATOR_EVENTS: [(&str, &str); 3] = [("Inherited", "attic"), ("Noted", "operator"), ("Rumour", "stranger")];

const MESSAGE_CHARS_MAX: usize = 400;

/// A violation names the commits of at most this many of its id's last events.
const STEPS_MAX: usize = 12;

/// An id that has violated a declaration, or is stuck.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Breach {
    pub(crate) violation: Violation,
    /// The index of the declaration in its list.
    pub(crate) declaration: usize,
    pub(crate) id: String,
    /// The line that has objected, or else that of the declaration.
    pub(crate) line: String,
    /// The id's events so far, as positions in the log at that time. Unless the id is stuck, the last one is the violation.
    pub(crate) events: Vec<Position>,
    /// If a rule has objected, `events` also has those of the other ids that it has read.
    pub(crate) rule: Option<RuleBreach>,
}

/// The result of judging the invariants on a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Judgement {
    pub(crate) coverage: Coverage,
    pub(crate) variants: BTreeMap<DeclaredVariant, u64>,
    /// The breach that is the run's violation, if one is.
    pub(crate) first: Option<Breach>,
    /// The other violations, each of another kind.
    pub(crate) others: Vec<Violation>,
    /// The declaration and the id of each stuck workflow.
    pub(crate) stuck: BTreeSet<(usize, String)>,
}

pub(crate) struct RunJudge {
    evaluator: Evaluator,
    memory: InMemory,
    passed_over: Vec<PassedOver>,
    /// The events of each id, by declaration index and id.
    trails: BTreeMap<(usize, String), Vec<Position>>,
    paths: RunPaths,
    timers: RunTimers,
    /// How many events of the current log have been folded.
    folded: usize,
    is_finished: bool,
    /// The end of the log that the store held when the run began.
    initial_end: Position,
    rows: Vec<Row>,
    types: BTreeSet<String>,
    calls: Vec<Called>,
    breaches: Vec<Breach>,
    /// The ids that have had a violation, including one that is passed over.
    violated: BTreeSet<(usize, String)>,
    requests: Requests,
    /// Requests are tracked only in a run with rules or with lies.
    follows_requests: bool,
    /// Whether a person has been forgotten. From then on, no rule counts as violated.
    has_forgetting: bool,
    /// The requests of the current log, if lies will be tried on them.
    kept_requests: Option<Vec<OperationResponse>>,
}

/// How events have come into the log.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Arrival {
    /// The events were judged before, or were in the store when the run began.
    Past,
    /// An operator has brought them back at this step.
    BroughtBack(u64),
    /// They were committed at this step.
    Commit(u64),
}

impl RunJudge {
    pub(crate) fn new(declarations: Declarations, scenario: &dyn Scenario, plan: &Plan) -> Self {
        let (passed_over, has_programs) = (plan.details.passed_over.clone(), scenario.has_programs_on_bus());
        let follows_requests = declarations.rules().next().is_some();
        Self {
            requests: Requests::new(plan, has_programs),
            follows_requests,
            has_forgetting: false,
            kept_requests: None,
            rows: declarations.list().iter().map(Row::of).collect(),
            evaluator: Evaluator::of_run(declarations),
            memory: InMemory::default(),
            passed_over,
            trails: BTreeMap::new(),
            paths: RunPaths::default(),
            timers: RunTimers::default(),
            folded: 0,
            is_finished: false,
            initial_end: Position::ZERO,
            types: BTreeSet::new(),
            calls: Vec::new(),
            breaches: Vec::new(),
            violated: BTreeSet::new(),
        }
    }

    /// Processes a record that `known` has already processed. Only a mistake is an error.
    pub(crate) fn observe(&mut self, known: &Known, record: &Record) -> Verdict {
        let log = known.log();
        match &record.what {
            _ if known.has_lost_writes() => Ok(()),
            What::Called { called } => {
                self.calls.push(Called::clone(called));
                Ok(())
            }
            What::FaultBegun { .. } => {
                self.timers.note_fault(record.step);
                Ok(())
            }
            What::LogReplaced { .. } => {
                self.evaluator = Evaluator::of_run(self.evaluator.declarations().clone());
                (self.memory, self.trails, self.paths, self.folded) = Default::default();
                self.requests.forget_log();
                self.kept_requests.iter_mut().for_each(Vec::clear);
                underway::repeating(|| self.fold(log, Arrival::Past))
            }
            // Events that are *found* were in the store before the run or, after a restore, are brought back by an operator.
            What::Found { .. } if known.replacements() == 0 => {
                self.initial_end = log.end();
                self.fold(log, Arrival::Past)
            }
            What::Found { .. } => self.fold(log, Arrival::BroughtBack(record.step)),
            What::CommitDurable { .. } => self.fold(log, Arrival::Commit(record.step)),
            _ => self.follow_request(known, record),
        }
    }

    /// Judges the ids at rest. Only a mistake is an error.
    pub(crate) fn finish(&mut self, known: &Known) -> Verdict {
        if self.rows.is_empty() || known.has_lost_writes() {
            return Ok(());
        }
        self.is_finished = true;
        self.timers.read(known.log(), self.evaluator.declarations().list());
        let mistakes = panics::unwatched(|| self.evaluator.settle(&mut self.memory));
        if let Some(Notice { declaration, id, objection: Some(mistake), .. }) =
            mistakes.iter().find(|it| !self.was_violated(it.declaration, &it.id))
        {
            let state = &self.memory.entries[&(*declaration, id.clone())].state;
            return self.mistake(*declaration, mistake, &format!("the state {state} of {id}"));
        }
        let (log, mut pending, mut stuck) = (known.log(), None, Vec::new());
        for (subject, entry) in &self.memory.entries {
            let is_reported = self.breaches.iter().any(|it| it.declaration == subject.0 && it.id == subject.1);
            let Some(unsatisfied) = entry.unsatisfied.as_ref().filter(|_| !is_reported) else {
                continue;
            };
            let pending = pending.get_or_insert_with(|| PendingWork::of(log));
            let mut events = self.trails[subject].iter().filter_map(|position| log.at(*position));
            // An id is undecided if its last event precedes the run, or if work for it is pending.
            if entry.position <= self.initial_end || events.any(|it| pending.concerns(&it.event)) {
                self.rows[subject.0].undecided += 1;
            } else {
                stuck.push((entry.position, subject.clone(), unsatisfied.clone()));
            }
        }
        stuck.sort_by_key(|(position, ..)| *position);
        for (_, subject, unsatisfied) in stuck {
            // Step 0 means the end of the run.
            self.accuse(log, subject, &unsatisfied.message, unsatisfied.line, 0);
        }
        Ok(())
    }

    /// Folds the events that are new.
    fn fold(&mut self, log: &Log, arrival: Arrival) -> Verdict {
        self.announce_records(log, arrival);
        let step = if let Arrival::BroughtBack(step) | Arrival::Commit(step) = arrival { Some(step) } else { None };
        while let Some(event) = log.entries().get(self.folded).map(|entry| &*entry.event) {
            self.folded += 1;
            let name = event.event_type.as_str();
            let notices = panics::unwatched(|| self.evaluator.observe(&mut self.memory, event));
            self.paths.observe(self.evaluator.declarations().list(), &self.memory, event, &notices, step);
            if !self.types.contains(name) && !SIMULATOR_EVENTS.contains(&(name, event.source.as_str())) {
                self.types.insert(name.to_owned());
            }
            self.has_forgetting |= name == "$Forgotten";
            let rulings = self.evaluator.take_rulings();
            if let Arrival::Commit(step) = arrival {
                self.take_rulings(log, rulings, Some(event), step)?;
            }
            for Notice { declaration, id, objection, .. } in notices {
                let counts_as = self.evaluator.declarations().list()[declaration].type_of(event);
                self.rows[declaration].count_type(counts_as.unwrap_or(&event.event_type).as_str());
                self.trails.entry((declaration, id.clone())).or_default().push(event.position);
                match (objection, step) {
                    (Some(it), _) if it.is_mistake && self.was_violated(declaration, &id) => {}
                    (Some(mistake), _) if mistake.is_mistake => {
                        return self.mistake(declaration, &mistake, &describe(event));
                    }
                    (Some(it), Some(step)) => self.accuse(log, (declaration, id), &it.message, it.line, step),
                    // There is no objection, or it is to a past event, which is never blamed.
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Whether the id had a violation. That may leave its state half changed, so a later error for it is no mistake.
    fn was_violated(&self, declaration: usize, id: &str) -> bool {
        self.violated.contains(&(declaration, id.to_owned()))
    }

    /// Records a breach of the (declaration index, id) in `whose`, unless the plan passes over it.
    fn accuse(&mut self, log: &Log, whose: (usize, String), why: &str, line: Option<String>, step: u64) {
        self.accuse_with(log, (self.trails[&whose].clone(), None), whose, (why, line), step);
    }

    /// Like `accuse`, with the events behind the breach and, if a rule has objected, what a story shows of that rule.
    fn accuse_with(
        &mut self,
        log: &Log,
        (events, rule): (Vec<Position>, Option<RuleBreach>),
        whose: (usize, String),
        (why, line): (&str, Option<String>),
        step: u64,
    ) {
        let (index, id) = whose.clone();
        self.rows[index].violated += u64::from(self.violated.insert(whose));
        let message = if why.starts_with(&format!("{id} ")) { why.to_owned() } else { format!("{id}: {why}") };
        let message = readable(&clipped(&message, MESSAGE_CHARS_MAX)).into_owned();
        let declaration = self.declaration(index);
        let covers = |it: &PassedOver| it.property == declaration.name && pattern::matches(&it.message, &message);
        if self.passed_over.iter().any(covers) {
            return;
        }
        let mut steps: Vec<u64> = events.iter().filter_map(|it| Some(log.at(*it)?.durable.step)).collect();
        steps.dedup();
        steps.retain(|earlier| *earlier != step);
        steps.drain(..steps.len().saturating_sub(STEPS_MAX));
        let (property, sentence) = words(declaration);
        let line = line.unwrap_or_else(|| declaration.line.clone());
        let violation = Violation { property, sentence, step, message, steps };
        self.paths.blame(&id, property);
        self.breaches.push(Breach { violation, declaration: index, id, line, events, rule });
    }

    fn declaration(&self, index: usize) -> &Declaration {
        &self.evaluator.declarations().list()[index]
    }

    fn mistake(&self, index: usize, mistake: &Objection, argument: &str) -> Verdict {
        let Declaration { name, line, .. } = self.declaration(index);
        let (line, argument) = (mistake.line.as_ref().unwrap_or(line), clipped(argument, MESSAGE_CHARS_MAX));
        let message = format!(
            "the invariant `{name}` has a mistake: {line}: {}; correct it\n  It was called with: {}",
            readable(&mistake.message),
            readable(&argument)
        );
        Err(Box::new(Violation { property: MISTAKE, sentence: "", step: 0, message, steps: Vec::new() }))
    }

    /// The first breach at a step. Step 0 means the end of the run.
    pub(super) fn into_breach_at(self, step: u64) -> Option<Breach> {
        self.breaches.into_iter().find(|breach| breach.violation.step == step)
    }

    /// Ends the run. Sets `violation` to the earliest of all violations, and adds each declaration to `judged`.
    pub(crate) fn conclude(
        mut self,
        mut reading: Reading,
        violation: &mut Option<Box<Violation>>,
        judged: &mut Vec<Judged>,
    ) -> Judgement {
        if !self.is_finished {
            // The run was cut short, so what is still open is undecided.
            panics::unwatched(|| self.evaluator.settle(&mut self.memory));
        }
        for ((index, _), entry) in &self.memory.entries {
            let row = &mut self.rows[*index];
            row.undecided += u64::from(!self.is_finished && entry.unsatisfied.is_some());
            if entry.is_forgotten() { row.forgotten += 1 } else { row.ids += 1 }
        }
        let declarations = self.evaluator.declarations();
        for (declaration, row) in declarations.list().iter().zip(&self.rows) {
            let (name, sentence) = words(declaration);
            judged.push(Judged {
                name,
                sentence,
                source: intern(&declaration.line),
                checks: row.ids + row.verdicts(),
                sometimes: Vec::new(),
            });
        }
        reading.add(&declarations.reading(&self.calls));
        // This calls declared functions again, so it must come after `reading` is complete.
        for (declaration, row) in declarations.list().iter().zip(&mut self.rows) {
            row.long_timer = self.timers.longest_for(declaration);
        }
        let variants = self.paths.count(declarations.list(), violation.as_deref());

        let is_stuck = |it: &&Breach| it.violation.step == 0 && declarations.list()[it.declaration].steps().is_some();
        let stuck = self.breaches.iter().filter(is_stuck).map(|it| (it.declaration, it.id.clone())).collect();
        // Keep one breach of each kind: of one declaration, and with one pattern of message.
        let mut kinds = BTreeSet::new();
        self.breaches.retain(|it| {
            kinds.insert((it.declaration, pattern::of(&it.violation.message.replace(&it.id, ""), &|_| false)))
        });
        let mut breaches = self.breaches.into_iter().peekable();
        // If the first breach becomes the run's violation, the violation that it displaces joins the others.
        let first = breaches.next_if(|it| violation.as_deref().is_none_or(|other| comes_first(&it.violation, other)));
        let displaced = first.as_ref().and_then(|first| violation.replace(Box::new(first.violation.clone())));
        let others = displaced.map(|it| *it).into_iter().chain(breaches.map(|it| it.violation)).collect();
        Judgement { coverage: Coverage::of_run(self.rows, self.types, reading), variants, first, others, stuck }
    }
}

/// Whether `declared` is reported rather than `other`. At the same step a built-in property wins: a service that hangs
/// explains a stuck id, for example.
fn comes_first(declared: &Violation, other: &Violation) -> bool {
    if other.property == MISTAKE {
        false
    } else if declared.step == other.step {
        properties::named(other.property).is_none()
    } else {
        // The breach did not end the run, so it came first, unless it was seen only at the end, which is step 0.
        declared.step > 0
    }
}

fn words(declaration: &Declaration) -> (&'static str, &'static str) {
    (intern(&declaration.name), intern(&format!("the invariant {} holds for each id", declaration.name)))
}

fn describe(Event { event_type, key, version, data, .. }: &Event) -> String {
    format!("{event_type} on {key}@{version} {}", data.as_str())
}
