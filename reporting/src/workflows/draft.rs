//! Drafts a declaration from guessed workflows.
//!
//! * A draft is judged by the real evaluator, on all workflows that were counted. It is offered only if it violates none of
//!   them, and leaves none of the completed ones open.
//! * An ending is a last step that has no successor in any workflow. At other last steps, the draft lets a workflow wait.
//! * The id is the key if that works, or else a field of the data, or else the correlation.

use std::{collections::BTreeSet, fmt, sync::Arc};

use dacapo_core::{Event, Position, personal};
use dacapo_service::invariants::{self, Evaluator, InMemory};
use serde_json::Value;

use super::{Beginning, Workflow, WorkflowCounts};
use crate::progress::{Progress, called};

/// These two limit how many drafts are judged for one page.
const BEGINNINGS_MAX: usize = 4;
const FIELDS_MAX: usize = 3;
/// A draft with more endings, or more steps to wait at, describes no workflow.
const TYPES_MAX: usize = 8;
const HOUR_SECONDS: u64 = 3_600;
/// A draft is named after the letters with which a key begins, and has at most this many.
const NAME_LETTERS_MAX: usize = 20;

/// A suggested workflow declaration. `Display` prints it as Lua.
pub(crate) struct Draft {
    name: String,
    begins: String,
    ends: BTreeSet<String>,
    /// Completed workflows have stopped at these steps, while others went on.
    pub(crate) waits_after: BTreeSet<String>,
    by: IdSource,
    repeats: bool,
    within_seconds: u64,
    /// The completed workflows that it was drafted from.
    pub(crate) completed: usize,
}

#[derive(Clone)]
enum IdSource {
    Key,
    Field(String),
    Correlation,
}

impl Draft {
    /// Returns the first draft that holds, trying the commonest beginnings in turn.
    pub(crate) fn of(counts: &WorkflowCounts) -> Option<Self> {
        let mut events: Vec<(&Arc<Event>, Progress)> = Vec::new();
        for (_, row) in counts.rows() {
            events.extend(row.workflows.iter().flat_map(|it| &it.events).map(|event| (event, row.progress)));
        }
        events.sort_by_key(|(event, _)| event.position);
        for beginning in counts.beginnings.iter().take(BEGINNINGS_MAX) {
            let fields = shared_fields(beginning.usual().example()).into_iter().map(IdSource::Field);
            for by in [IdSource::Key].into_iter().chain(fields).chain([IdSource::Correlation]) {
                let Some(mut draft) = Self::with_ids(beginning, by) else { continue };
                if draft.holds(&events) {
                    return Some(draft);
                }
                // Repeats are tried only with the key as the id: with them, any field whose values are reused would pass.
                draft.repeats = true;
                if matches!(draft.by, IdSource::Key) && draft.holds(&events) {
                    return Some(draft);
                }
            }
        }
        None
    }

    /// Drafts a declaration with ids from `by`. `None` unless most completed workflows reach an ending under their first id.
    fn with_ids(beginning: &Beginning, by: IdSource) -> Option<Self> {
        let example = beginning.usual().example();
        let begins = example.first().event_type.as_str();
        // The steps that have a successor in some workflow, and so are no endings.
        let mut non_final = BTreeSet::from([begins]);
        // The last step of each completed workflow.
        let mut last_steps = Vec::new();
        let mut longest_us = 0;
        for workflow in beginning.rows.iter().flat_map(|row| &row.workflows) {
            let id = by.id_of(workflow.first())?;
            let own = workflow.events.iter().filter(|event| by.id_of(event).as_ref() == Some(&id));
            let is_call = |event_type: &str| called(event_type).is_some();
            let steps: Vec<&str> = own.map(|event| event.event_type.as_str()).filter(|it| !is_call(it)).collect();
            // A new beginning is no successor: it starts the next case.
            non_final.extend(steps.windows(2).filter(|pair| pair[1] != begins).map(|pair| pair[0]));
            if workflow.progress() == Progress::Completed {
                last_steps.push(*steps.last()?);
            }
            longest_us = longest_us.max(planned_us(workflow));
        }
        let (waiting, ended): (Vec<&str>, Vec<&str>) = last_steps.iter().partition(|step| non_final.contains(*step));
        if ended.len() <= waiting.len() {
            return None;
        }
        let [ends, waits_after] =
            [ended, waiting].map(|steps| steps.into_iter().map(str::to_owned).collect::<BTreeSet<_>>());
        // Twice the longest workflow, rounded up to whole hours.
        let within_seconds = (2 * longest_us / 1_000_000).max(1).next_multiple_of(HOUR_SECONDS);
        let letters = example.first().key.as_str().chars().take_while(char::is_ascii_alphabetic);
        let prefix: String = letters.take(NAME_LETTERS_MAX).collect();
        let name = if prefix.is_empty() { "order".to_owned() } else { prefix };
        let (begins, completed) = (begins.to_owned(), last_steps.len());
        let is_small = ends.len().max(waits_after.len()) <= TYPES_MAX;
        is_small.then_some(Self { name, begins, ends, waits_after, by, repeats: false, within_seconds, completed })
    }

    /// Whether the draft holds for `events`, which are in log order, each with the progress of its workflow.
    fn holds(&self, events: &[(&Arc<Event>, Progress)]) -> bool {
        let by = self.by.clone();
        let workflow =
            invariants::Workflow::new(&self.name, [self.begins.as_str()], self.ends.iter().map(String::as_str))
                .waits_after(self.waits_after.iter().map(String::as_str))
                .by(move |event| Ok([by.id_of(event).ok_or("it has no id")?]));
        let mut evaluator = Evaluator::new(if self.repeats { workflow.repeats() } else { workflow }.into());
        let mut memory = InMemory::default();
        for (event, _) in events {
            if evaluator.observe(&mut memory, event).iter().any(|notice| notice.objection.is_some()) {
                return false;
            }
        }
        evaluator.settle(&mut memory);
        let is_completed = |position: Position| {
            let found = events.binary_search_by_key(&position, |(event, _)| event.position);
            found.is_ok_and(|index| events[index].1 == Progress::Completed)
        };
        // An id that is still unsatisfied is open, which the id of a completed workflow must not be.
        !memory.entries.values().any(|entry| entry.unsatisfied.is_some() && is_completed(entry.position))
    }
}

impl fmt::Display for Draft {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list =
            |types: &BTreeSet<String>| types.iter().map(|name| format!("{name:?}")).collect::<Vec<_>>().join(", ");
        writeln!(f, "bus:workflow({:?}, {{", self.name)?;
        writeln!(f, "  begins = {:?},", self.begins)?;
        writeln!(f, "  ends = {{ {} }},", list(&self.ends))?;
        if !self.waits_after.is_empty() {
            writeln!(f, "  waits_after = {{ {} }},", list(&self.waits_after))?;
        }
        match &self.by {
            IdSource::Key => {}
            // The name may be a keyword of Lua.
            IdSource::Field(name) => writeln!(f, "  by = function(event) return event.data[{name:?}] end,")?,
            IdSource::Correlation => writeln!(f, "  by = function(event) return event.correlation end,")?,
        }
        if self.repeats {
            writeln!(f, "  repeats = true,")?;
        }
        write!(f, "  within = {}, -- seconds\n}})", self.within_seconds)
    }
}

impl IdSource {
    fn id_of(&self, event: &Event) -> Option<String> {
        match self {
            Self::Key => Some(event.key.to_string()),
            Self::Correlation => Some(event.correlation.to_string()),
            Self::Field(name) => match event.data.to::<Value>().ok()?.get(name)? {
                Value::String(text) => Some(text.clone()),
                Value::Number(number) => number.as_i64().map(|number| number.to_string()),
                _ => None,
            },
        }
    }
}

/// Returns the fields that have the same value in the first event and in a later one. Personal data is never an id.
fn shared_fields(workflow: &Workflow) -> Vec<String> {
    let first = workflow.first();
    let Ok(Value::Object(fields)) = first.data.to() else { return Vec::new() };
    let is_shared = |name: &String| {
        let by = IdSource::Field(name.clone());
        let is_personal = personal::parts(first).iter().any(|part| part.field == *name);
        let id = by.id_of(first);
        id.is_some() && !is_personal && workflow.events[1..].iter().any(|later| by.id_of(later) == id)
    };
    fields.into_iter().map(|(name, _)| name).filter(is_shared).take(FIELDS_MAX).collect()
}

/// How long a workflow has taken, or will have taken when its timer is due.
fn planned_us(workflow: &Workflow) -> u64 {
    let timer = workflow.obstacle.as_ref().and_then(crate::progress::Obstacle::timer);
    let until_due = timer.map_or(0, |(_, due)| due.0.saturating_sub(workflow.first().time.0));
    workflow.duration_us().max(until_due)
}
