//! An invariant in Rust: a fold for each id, made of closures.

use std::{any::Any, rc::Rc, sync::Arc, time::Duration};

use dacapo_core::WallTime;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use super::{
    Declarations, FoldState, Objection, Observed,
    declaration::{Common, Fold, Logic},
    names::{NamedType, Names},
    state::Live,
};
use crate::typed::TypeName;

pub(super) type Step<S> = Arc<dyn Fn(&mut S, &Observed<'_>, &str) -> Result<(), Objection> + Send + Sync>;
type AtRest<S> = Arc<dyn Fn(&S, &str) -> Result<(), Objection> + Send + Sync>;

/// A fold over the events of each id. Only its state lasts between events, and is kept as JSON.
///
/// A closure reports a violation by [`ensure`](super::ensure), by returning a text as its error, or by a panic. The fold goes on
/// after that. [The module](super) has an example.
///
/// A closure of [`on`](Self::on) sees the state of one id. [A rule](Self::rule) sees all, and can judge [requests](Self::route).
#[derive(Clone)]
#[must_use = "nothing is judged before it is declared"]
pub struct Invariant<S> {
    pub(super) common: Common,
    start: Value,
    pub(super) on: Vec<(NamedType, Step<S>)>,
    /// It is filled when the invariant is declared.
    names: Arc<Names>,
    at_rest: Option<AtRest<S>>,
}

impl<S: Serialize + DeserializeOwned + 'static> Invariant<S> {
    /// Each id begins with this state.
    ///
    /// # Panics
    /// If the state cannot be written as JSON.
    #[track_caller]
    pub fn new(name: &str, start: S) -> Self {
        let start = serde_json::to_value(start).expect("the state of an invariant can be written as JSON");
        Self { common: Common::new(name), start, on: Vec::new(), names: Arc::default(), at_rest: None }
    }

    /// Says which ids an event belongs to: none, one or several, as an `Option` or a list. By default the id is the key.
    pub fn by<I: IntoIterator<Item: ToString>>(
        mut self,
        by: impl Fn(&Observed<'_>) -> Result<I, Objection> + Send + Sync + 'static,
    ) -> Self {
        self.common.set_by(by);
        self
    }

    /// Folds the events of a type.
    ///
    /// # Panics
    /// If the type is no valid name, or has a closure already.
    #[track_caller]
    pub fn on(
        self,
        event_type: impl Into<TypeName>,
        step: impl Fn(&mut S, &Observed<'_>) -> Result<(), Objection> + Send + Sync + 'static,
    ) -> Self {
        self.on_with_id(event_type, move |state, event, _| step(state, event))
    }

    /// Like [`on`](Self::on), for an event that belongs to several ids. The closure also gets the id of the state.
    #[track_caller]
    pub fn on_with_id(
        mut self,
        event_type: impl Into<TypeName>,
        step: impl Fn(&mut S, &Observed<'_>, &str) -> Result<(), Objection> + Send + Sync + 'static,
    ) -> Self {
        let named = NamedType::new(event_type);
        let is_first = !self.on.iter().any(|(other, _)| other.is_same(&named));
        assert!(is_first, "{} has two closures for {}; combine them", self.common.name, named.name);
        let step: Step<S> = Arc::new(move |state, event, id| {
            event.record_call_access();
            step(state, event, id)
        });
        self.on.push((named, step));
        self
    }

    /// Says that its closures use none of these personal fields, so an id is still judged when their values are forgotten.
    ///
    /// Closures that read by [`field`](Observed::field) need not say so. But nobody sees what a closure uses of
    /// [an enum](Self::on_events), of `event.data` or of `event.call`. The reason of an id that is not judged names the field.
    pub fn ignoring<'a>(mut self, fields: impl IntoIterator<Item = &'a str>) -> Self {
        self.common.ignored.extend(fields.into_iter().map(str::to_owned));
        self
    }

    /// What must hold of the state of an id when nothing more happens to it. The closure also gets the id.
    pub fn at_rest(self, check: impl Fn(&S, &str) -> Result<(), Objection> + Send + Sync + 'static) -> Self {
        Self { at_rest: Some(Arc::new(check)), ..self }
    }

    /// On a real log, an id is stuck once [`at_rest`](Self::at_rest) has failed for so long. A simulation judges at its end instead.
    pub fn within(mut self, limit: Duration) -> Self {
        self.common.within = Some(limit);
        self
    }
}

impl<S: Serialize + DeserializeOwned + 'static> From<Invariant<S>> for Declarations {
    /// Panics if the invariant has neither a type nor a rule, or has `within` without `at_rest`.
    fn from(invariant: Invariant<S>) -> Self {
        let Common { name, within, rules, .. } = &invariant.common;
        assert!(!invariant.on.is_empty() || !rules.is_empty(), "{name} names no type; add `.on(…)`");
        assert!(within.is_none() || invariant.at_rest.is_some(), "{name} has `within`; add `.at_rest(…)`");
        let common = invariant.common.clone();
        let names = common.names(invariant.on.iter().map(|(named, _)| named.clone()).collect());
        common.declare(Arc::clone(&names), Logic::Fold(Arc::new(Invariant { names, ..invariant })))
    }
}

impl<S: Serialize + DeserializeOwned + 'static> Fold for Invariant<S> {
    fn start(&self) -> Value {
        self.start.clone()
    }

    fn step(
        &self,
        state: &mut FoldState,
        live: &mut Option<Rc<dyn Live>>,
        event: &Observed<'_>,
        id: &str,
    ) -> Result<(), Objection> {
        let typed = match live {
            Some(typed) => typed,
            None => live.insert(Rc::new(S::deserialize(&*state.json())?)),
        };
        let is_kept =
            || Objection::mistake("a rule has kept the result of `get_shared`; drop it in the rule".to_owned());
        let typed: &mut dyn Any = Rc::get_mut(typed).ok_or_else(is_kept)?;
        let typed = typed.downcast_mut::<S>().expect("this invariant has made it");
        let mut closures = self.on.iter().filter(|(named, _)| self.names.covers(named, event.event));
        Objection::catch_panic(|| closures.try_for_each(|(_, step)| step(typed, event, id)))
    }

    fn has_at_rest(&self) -> bool {
        self.at_rest.is_some()
    }

    fn at_rest(&self, state: &FoldState, live: Option<&dyn Live>, id: &str, _: WallTime) -> Result<(), Objection> {
        let Some(check) = &self.at_rest else { return Ok(()) };
        let typed = live.and_then(|typed| (typed as &dyn Any).downcast_ref::<S>());
        Objection::catch_panic(|| match typed {
            Some(typed) => check(typed, id),
            None => check(&S::deserialize(&*state.json())?, id),
        })
    }
}
