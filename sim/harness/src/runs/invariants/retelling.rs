//! Judges the records of a failed run again, to learn what the violated declaration saw. Thus no run has to keep old states.

use std::collections::BTreeMap;

use dacapo_core::{Position, trace::Record, underway};
use dacapo_properties::{Known, Scenario, Violation};
use dacapo_service::invariants::{Declaration, Declarations, Evaluator, InMemory};

use super::judge::{Breach, RunJudge};
use crate::{Plan, runs::engine::panics};

/// A breach with the states of its id.
pub(crate) struct Retelling {
    pub(crate) declaration: Declaration,
    pub(crate) breach: Breach,
    /// The state after each of the id's events, in words.
    pub(crate) states: BTreeMap<Position, String>,
}

impl Retelling {
    /// `records` must end at the violation. Returns `None` if the violated property is not a declaration.
    pub(crate) fn of(scenario: &dyn Scenario, plan: &Plan, records: &[Record], violation: &Violation) -> Option<Self> {
        let declarations = scenario.declarations();
        let declaration = declarations.list().iter().find(|it| it.name == violation.property)?.clone();
        underway::repeating(|| {
            let mut known = Known::default();
            let mut judge = RunJudge::new(declaration.clone().into(), scenario, plan);
            for record in records {
                known.observe(record);
                judge.observe(&known, record).ok()?;
            }
            // Step 0 means that the violation was seen at the end of the run.
            if violation.step == 0 {
                judge.finish(&known).ok()?;
            }
            let breach = judge.into_breach_at(violation.step)?;
            let states = panics::unwatched(|| states_of(&declaration, &breach, &known));
            Some(Self { declaration, breach, states })
        })
    }
}

fn states_of(declaration: &Declaration, breach: &Breach, known: &Known) -> BTreeMap<Position, String> {
    let mut evaluator = Evaluator::of_run(Declarations::from(declaration.clone()));
    let (mut memory, mut states) = (InMemory::default(), BTreeMap::new());
    for event in known.log().entries().iter().map(|entry| &*entry.event) {
        evaluator.observe(&mut memory, event);
        if breach.events.binary_search(&event.position).is_err() {
            continue;
        }
        // The events of a violated rule include those of the other ids that it has read. 0 is the index of the only declaration.
        let entry = memory.entries.get(&(0, breach.id.clone()));
        let Some(entry) = entry.filter(|entry| breach.rule.is_none() || entry.position == event.position) else {
            continue;
        };
        // Only a workflow has steps. A fold shows its own state.
        let state = match (declaration.steps(), &entry.step, entry.cases.len()) {
            (None, ..) => entry.state.to_string(),
            (_, None, _) => "not begun".to_owned(),
            (_, Some(step), 0) => format!("ended by {step}"),
            (_, Some(step), 1) => format!("open at {step}"),
            (_, Some(step), cases) => format!("open {cases} times, at {step}"),
        };
        states.insert(event.position, state);
    }
    states
}
