//! A serialisable declaration without its functions. It lets one program show the verdicts that another has reached.

use std::{collections::BTreeSet, rc::Rc, sync::Arc, time::Duration};

use dacapo_core::{EventType, WallTime};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Declaration, Declarations, FoldState, Objection, Observed, RoutePattern, Rule, Steps,
    declaration::{By, Fold, Logic},
    names::NamedType,
    state::Live,
};

/// What can be stored of a declaration.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Outline {
    /// The name of the workflow or invariant.
    pub name: String,
    line: String,
    types: BTreeSet<EventType>,
    within: Option<Duration>,
    steps: Option<Steps>,
    has_by: bool,
    demands_rest: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    rules: Vec<RuleOutline>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct RuleOutline {
    name: String,
    line: String,
    route: Option<RoutePattern>,
    types: Vec<EventType>,
}

impl From<&Rule> for RuleOutline {
    fn from(rule: &Rule) -> Self {
        let (name, line) = (rule.name.clone(), rule.line.clone());
        Self { name, line, route: rule.route().cloned(), types: rule.types().cloned().collect() }
    }
}

impl From<RuleOutline> for Rule {
    fn from(RuleOutline { name, line, route, types }: RuleOutline) -> Self {
        if let Some(route) = route {
            return Self::for_route(route, line, Arc::new(|_, _| Err(stub_error())));
        }
        let named = types.iter().map(|event_type| NamedType::new(event_type.as_str())).collect();
        Self::for_events(name, line, named, Arc::new(|_, _| Err(stub_error())))
    }
}

impl From<&Declaration> for Outline {
    fn from(declaration: &Declaration) -> Self {
        let Declaration { name, line, types, within, by, .. } = declaration.clone();
        let (steps, demands_rest) = (declaration.steps().cloned(), declaration.demands_rest());
        let rules = declaration.rules.iter().map(RuleOutline::from).collect();
        Self { name, line, types, within, steps, has_by: by.is_some(), demands_rest, rules }
    }
}

impl From<Outline> for Declarations {
    fn from(Outline { name, line, types, within, steps, has_by, demands_rest, rules }: Outline) -> Self {
        let logic = steps.map_or_else(|| Logic::Fold(Arc::new(FoldStub { demands_rest })), Logic::Steps);
        let by = has_by.then(|| -> By { Arc::new(|_| Err(stub_error())) });
        let rules = rules.into_iter().map(Rule::from).collect();
        Declaration { within, rules, by, ..Declaration::new(name, line, types, logic) }.into()
    }
}

/// A placeholder for the functions of a fold.
struct FoldStub {
    demands_rest: bool,
}

impl Fold for FoldStub {
    fn start(&self) -> Value {
        Value::Null
    }

    fn step(
        &self,
        _: &mut FoldState,
        _: &mut Option<Rc<dyn Live>>,
        _: &Observed<'_>,
        _: &str,
    ) -> Result<(), Objection> {
        Err(stub_error())
    }

    fn has_at_rest(&self) -> bool {
        self.demands_rest
    }

    fn at_rest(&self, _: &FoldState, _: Option<&dyn Live>, _: &str, _: WallTime) -> Result<(), Objection> {
        Err(stub_error())
    }
}

fn stub_error() -> Objection {
    Objection::mistake("its functions are in another program".to_owned())
}
