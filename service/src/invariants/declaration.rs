//! A workflow or an invariant in the form that the evaluator uses, whichever language it was written in.

use std::{collections::BTreeSet, fmt, rc::Rc, sync::Arc, time::Duration};

use dacapo_core::{Event, EventType, WallTime, call::Called};
use serde_json::Value;

use super::{
    FoldState, Objection, Observed, Reading, Rule, Steps,
    names::{NamedType, Names},
    observed::line_of_caller,
    state::Live,
};

/// The longest id. Each id is a row in the cache of `dacapo check`.
pub(crate) const ID_BYTES_MAX: usize = 1_024;
/// The most ids of one event. They are in memory together, with about 1 KiB each. An event of 1 MiB hardly lists more.
pub(crate) const IDS_MAX: usize = 100_000;

/// A function that returns the ids which an event belongs to.
pub(crate) type By = Arc<dyn Fn(&Observed<'_>) -> Result<Vec<String>, Objection> + Send + Sync>;

/// A `By` for the events of one enum. It returns `None` for other events.
pub(super) type ByEnum = Arc<dyn Fn(&Observed<'_>) -> Result<Option<Vec<String>>, Objection> + Send + Sync>;

/// A function that converts the data of an event into the current form.
pub(crate) type Form = Arc<dyn Fn(&Observed<'_>, &Value) -> Result<Value, Objection> + Send + Sync>;

/// A function that reports what a script's functions have read, given the calls that reached its mocks.
type Audit = Arc<dyn Fn(&[Called]) -> Reading + Send + Sync>;

/// Workflows and invariants together. Each of them converts into this.
#[derive(Clone, Default)]
pub struct Declarations {
    pub(crate) list: Vec<Declaration>,
    pub(crate) audit: Option<Audit>,
}

impl Declarations {
    /// Adds a workflow, an invariant, or several.
    #[must_use]
    pub fn and(mut self, more: impl Into<Self>) -> Self {
        let more = more.into();
        self.list.extend(more.list);
        Self { audit: self.audit.or(more.audit), ..self }
    }

    #[doc(hidden)]
    pub fn list(&self) -> &[Declaration] {
        &self.list
    }

    /// The rules of all folds.
    #[doc(hidden)]
    pub fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.list.iter().flat_map(|declaration| &declaration.rules)
    }

    /// Returns what the declarations' functions have read so far. Only scripts can report that.
    #[doc(hidden)]
    pub fn reading(&self, calls_of_mocks: &[Called]) -> Reading {
        self.audit.as_ref().map_or_default(|audit| audit(calls_of_mocks))
    }
}

impl fmt::Debug for Declarations {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.list).finish()
    }
}

impl From<Declaration> for Declarations {
    fn from(declaration: Declaration) -> Self {
        Self { list: vec![declaration], audit: None }
    }
}

/// One workflow or invariant.
#[doc(hidden)]
#[derive(Clone)]
#[non_exhaustive]
pub struct Declaration {
    pub name: String,
    /// Where it was declared, as in `invariants.lua:12`.
    pub line: String,
    /// The event types that it names. It sees no others, except for their [aliases](Self::aliases).
    pub types: BTreeSet<EventType>,
    /// For how long an id of a real log may be unsatisfied.
    pub within: Option<Duration>,
    /// Only a fold has rules. Their types are not among `types`.
    pub rules: Vec<Rule>,
    /// Finds the ids of an event. Without this function, the id is the event's key.
    pub(crate) by: Option<By>,
    pub(crate) logic: Logic,
    pub(crate) names: Arc<Names>,
    /// The script's form function, with the types that have a form. All declarations of a script share it.
    pub(crate) form: Option<(Form, Arc<BTreeSet<EventType>>)>,
    /// The personal fields that its closures receive but do not use.
    pub(crate) ignored: Vec<String>,
}

#[derive(Clone)]
pub(crate) enum Logic {
    Steps(Steps),
    Fold(Arc<dyn Fold>),
}

/// The functions of an invariant.
pub(crate) trait Fold: Send + Sync {
    fn start(&self) -> Value;
    /// Applies an event. Changes made before an objection stay. If `live` holds the state, `state` is out of date.
    fn step(
        &self,
        state: &mut FoldState,
        live: &mut Option<Rc<dyn Live>>,
        event: &Observed<'_>,
        id: &str,
    ) -> Result<(), Objection>;
    /// Whether its functions take a large state in [parts](super::parts).
    fn splits_states(&self) -> bool {
        false
    }
    fn has_at_rest(&self) -> bool;
    /// Checks whether an id may stay as it is, without changing the state. `time` is that of the id's last event.
    fn at_rest(&self, state: &FoldState, live: Option<&dyn Live>, id: &str, time: WallTime) -> Result<(), Objection>;
}

impl Declaration {
    pub(crate) fn new(name: String, line: String, types: BTreeSet<EventType>, logic: Logic) -> Self {
        let (rules, names, ignored) = Default::default();
        Self { name, line, types, within: None, rules, by: None, logic, names, form: None, ignored }
    }

    /// Its steps, if it is a workflow.
    pub fn steps(&self) -> Option<&Steps> {
        if let Logic::Steps(steps) = &self.logic { Some(steps) } else { None }
    }

    /// Returns which of its types an event counts as, or `None` if it ignores the event.
    pub fn type_of(&self, event: &Event) -> Option<&EventType> {
        if self.names.is_empty() { self.types.get(&event.event_type) } else { Some(&self.names.find(event)?.name) }
    }

    /// The former names of its variants.
    pub fn aliases(&self) -> impl Iterator<Item = &EventType> {
        self.names.aliases()
    }

    /// The form that its script gives to events of a type.
    pub(super) fn form_of(&self, event_type: &EventType) -> Option<&Form> {
        self.form.as_ref().filter(|(_, types)| types.contains(event_type)).map(|(form, _)| form)
    }

    /// Whether an id can be unsatisfied, and so get stuck.
    pub fn demands_rest(&self) -> bool {
        match &self.logic {
            Logic::Steps(_) => true,
            Logic::Fold(fold) => fold.has_at_rest(),
        }
    }
}

impl fmt::Debug for Declaration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {}", self.name, self.line)
    }
}

/// Collects what a `by` in Rust has returned. One id beyond the limit is enough for the evaluator to refuse them.
pub(super) fn ids_as_texts(ids: impl IntoIterator<Item: ToString>) -> Vec<String> {
    ids.into_iter().take(IDS_MAX + 1).map(|id| id.to_string()).collect()
}

/// What the builders of workflows and of invariants have in common.
#[derive(Clone)]
pub(super) struct Common {
    pub(super) name: String,
    line: String,
    pub(super) within: Option<Duration>,
    by: Option<By>,
    /// The id functions of enums, each with its enum's key prefix. The last one that knows an event decides, or else `by`.
    pub(super) by_enum: Vec<(&'static str, ByEnum)>,
    pub(super) ignored: Vec<String>,
    pub(super) rules: Vec<Rule>,
}

impl Common {
    #[track_caller]
    pub(super) fn new(name: &str) -> Self {
        let (name, line) = (name.to_owned(), line_of_caller());
        Self { name, line, within: None, by: None, by_enum: Vec::new(), ignored: Vec::new(), rules: Vec::new() }
    }

    pub(super) fn set_by<I: IntoIterator<Item: ToString>>(
        &mut self,
        by: impl Fn(&Observed<'_>) -> Result<I, Objection> + Send + Sync + 'static,
    ) {
        self.by_enum.clear();
        self.by = Some(Arc::new(move |event| {
            event.record_call_access();
            let ids = Objection::catch_panic(|| by(event))?;
            Ok(ids_as_texts(ids))
        }));
    }

    pub(super) fn names(&self, named: Vec<NamedType>) -> Arc<Names> {
        let rule_prefixes = self.rules.iter().flat_map(Rule::named).filter_map(NamedType::prefix);
        Arc::new(Names::new(named, self.by_enum.iter().map(|(prefix, _)| *prefix).chain(rule_prefixes)))
    }

    pub(super) fn declare(mut self, names: Arc<Names>, logic: Logic) -> Declarations {
        if !self.by_enum.is_empty() {
            let (by_enum, fallback, names) = (std::mem::take(&mut self.by_enum), self.by.take(), Arc::clone(&names));
            let by_enums = move |event: &Observed<'_>| {
                for (_, by) in by_enum.iter().rev().filter(|(prefix, _)| names.owns_key(prefix, &event.key)) {
                    if let Some(ids) = by(event)? {
                        return Ok(ids);
                    }
                }
                fallback.as_ref().map_or(Ok(Vec::new()), |by| by(event))
            };
            self.by = Some(Arc::new(move |event| Objection::catch_panic(|| by_enums(event))));
        }
        let Self { name, line, within, by, ignored, rules, .. } = self;
        let types = names.types();
        Declaration { within, rules, by, names, ignored, ..Declaration::new(name, line, types, logic) }.into()
    }
}
