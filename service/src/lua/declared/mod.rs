//! Runs `bus:workflow` and `bus:invariant` with a table for [the evaluator](crate::invariants), and audits all invariants.
//!
//! | module | content |
//! |---|---|
//! | `interpreter` | calls the declared functions |
//! | `rules` | calls the rules of a fold, with `states` and `request` |
//! | `partial` | large states and forgotten values, which a function gets only when it asks |
//! | `digits` | ids that are too large for Lua's numbers |
//! | `real_log` | the parts of a script that `dacapo check` uses |
//! | `audit` | what is known of a script before any run; watches the invariants that are plain functions |
//! | `fields` | the fields that were read and absent |
//! | `variables` | the variables that functions share |
//! | `words` | the names in the text of a script |

mod audit;
mod digits;
mod fields;
mod interpreter;
mod partial;
mod real_log;
mod rules;
#[cfg(test)]
mod tests;
mod variables;
mod words;

use std::{collections::BTreeMap, time::Duration};

use dacapo_core::EventType;
use serde_json::Value;

pub use self::audit::AuditedFunction;
pub(super) use self::audit::ScriptFacts;
use super::registered::{Handler, Registrations};
use crate::invariants::{RoutePattern, Steps};

/// One call of `bus:workflow`, or of `bus:invariant` with a table.
#[derive(Debug)]
pub(super) struct LuaDeclaration {
    pub(super) name: String,
    pub(super) line: String,
    pub(super) by: Option<Handler>,
    pub(super) within: Option<Duration>,
    pub(super) body: Body,
}

#[derive(Debug)]
pub(super) enum Body {
    Steps(Steps),
    Fold(Functions),
}

#[derive(Debug)]
pub(super) struct Functions {
    pub(super) start: Value,
    /// Each function, and whether it has a parameter for the event.
    pub(super) on: BTreeMap<EventType, (Handler, bool)>,
    pub(super) at_rest: Option<Handler>,
    pub(super) rules: Vec<(RuleSubject, Handler)>,
}

#[derive(Debug)]
pub(super) enum RuleSubject {
    Type(EventType),
    Route(RoutePattern),
}

impl LuaDeclaration {
    fn functions(&self) -> Option<&Functions> {
        if let Body::Fold(functions) = &self.body { Some(functions) } else { None }
    }

    fn handlers(&self) -> impl Iterator<Item = &Handler> {
        self.functions().into_iter().flat_map(Functions::handlers).chain(&self.by)
    }
}

impl Functions {
    fn handlers(&self) -> impl Iterator<Item = &Handler> {
        let rules = self.rules.iter().map(|(_, handler)| handler);
        self.on.values().map(|(handler, _)| handler).chain(&self.at_rest).chain(rules)
    }
}

impl Registrations {
    /// Refuses a declaration that nothing would judge, or that has the same name as another.
    pub(super) fn check_declared(&self) -> Result<(), String> {
        for (index, LuaDeclaration { name, line, .. }) in self.declared.iter().enumerate() {
            if self.name.is_some() {
                return Err(format!("{line}: {name} is declared in a service; move it to the workload"));
            }
            let functions = [&self.invariants, &self.endings, &self.situations];
            let is_taken = functions.iter().any(|by_name| by_name.contains_key(name))
                || self.declared[..index].iter().any(|earlier| earlier.name == *name);
            if is_taken {
                return Err(format!("{line}: there is another invariant {name}; choose another name"));
            }
        }
        Ok(())
    }
}
