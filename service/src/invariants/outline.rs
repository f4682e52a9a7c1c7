//! A declaration without its functions. With that, one program can show the verdicts that another has reached.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use dacapo_core::{EventType, WallTime};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{
    Declaration, Declarations, Objection, Observed, Steps,
    declaration::{By, Fold, Rule},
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
}

impl From<&Declaration> for Outline {
    fn from(declaration: &Declaration) -> Self {
        let Declaration { name, line, types, within, by, .. } = declaration.clone();
        let (steps, demands_rest) = (declaration.steps().cloned(), declaration.demands_rest());
        Self { name, line, types, within, steps, has_by: by.is_some(), demands_rest }
    }
}

impl From<Outline> for Declarations {
    fn from(Outline { name, line, types, within, steps, has_by, demands_rest }: Outline) -> Self {
        let rule = steps.map_or_else(|| Rule::Fold(Arc::new(Absent { demands_rest })), Rule::Steps);
        let by = has_by.then(|| -> By { Arc::new(|_| Err(absent())) });
        Declaration { within, by, ..Declaration::new(name, line, types, rule) }.into()
    }
}

/// Stands for the functions of a fold.
struct Absent {
    demands_rest: bool,
}

impl Fold for Absent {
    fn start(&self) -> Value {
        Value::Null
    }

    fn step(&self, _: &mut Value, _: &mut Option<Box<dyn Live>>, _: &Observed<'_>, _: &str) -> Result<(), Objection> {
        Err(absent())
    }

    fn has_at_rest(&self) -> bool {
        self.demands_rest
    }

    fn at_rest(&self, _: &mut Value, _: Option<&dyn Live>, _: &str, _: WallTime) -> Result<(), Objection> {
        Err(absent())
    }
}

fn absent() -> Objection {
    Objection::mistake("its functions are in another program".to_owned())
}
