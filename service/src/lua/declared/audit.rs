//! Finds invariants that judge nothing, since they read what is not there.
//!
//! * Each function of a workload runs in its own interpreter, with its own copy of the script's variables.
//! * An invariant does not see what another function writes to a variable that both use. Only runs show which one writes.
//! * That is harmless if two invariants use it only through the same helpers: each then counts for itself.
//! * In other cases too, two invariants may each count for themselves. No run can rule that out, so they only get a warning.
//! * An invariant with a table must keep nothing in variables, since a real log is judged in parts.

use std::sync::Arc;

use dacapo_core::{
    WallTime,
    call::{Called, Served},
};
use mlua::{Function, IntoLuaMulti as _, Lua};
use serde_json::Value;

use super::{
    LuaDeclaration,
    fields::FieldWatch,
    variables::{Uses, Variables},
    words::Words,
};
use crate::{
    invariants::{Reading, SharedVariable},
    lua::{
        LuaLimits, LuaSettings, LuaWorkload, Script,
        judging::{Objection, check},
        registered::Handler,
        stack::ValueRef,
        value,
        vm::Vm,
    },
};

pub(super) const DECLARED: &str = "an invariant with a table";
const WORKLOAD: &str = "bus:workload";

/// The types of the observations that are not events.
const NON_EVENTS: [&str; 4] = ["answer", "said", "message", "end"];

/// What is known of a script before any run.
pub(in crate::lua) struct ScriptFacts {
    pub(super) words: Words,
    reading: Reading,
}

/// The functions that run in one interpreter.
struct FunctionGroup {
    name: String,
    /// The name of the invariant, if the group is a single invariant function.
    invariant: Option<String>,
    uses: Uses,
}

impl LuaWorkload {
    pub(super) fn facts(&self) -> Arc<ScriptFacts> {
        Arc::clone(self.facts.get_or_init(|| Arc::new(ScriptFacts::of(&self.clone()))))
    }

    /// Returns the function of `bus:invariant` or `bus:at_the_end` with this name, for one run.
    pub fn audited(&self, name: &str) -> AuditedFunction {
        let (workload, facts) = (self.for_one_run(), self.facts());
        let variables = facts.watch_variables(&invariant_label(name), &workload.vm);
        let (fields, reading) = (FieldWatch::new(Arc::clone(&facts)), Reading::default());
        AuditedFunction { name: name.to_owned(), workload, facts, variables, fields, reading }
    }
}

impl ScriptFacts {
    fn of(fresh: &LuaWorkload) -> Self {
        let (words, mut reading) = (Words::of(&fresh.script), Reading::default());
        let (variables, groups) = function_groups(&fresh.vm, &words);
        for reader in groups.iter().filter(|party| party.invariant.is_some() || party.name == DECLARED) {
            for writer in &groups {
                reading.shared.extend(reader.shared_with(writer, &variables));
            }
            if let Some(name) = &reader.invariant {
                let types = reader.uses.functions.iter().flat_map(|function| words.types_in(function));
                reading.types.insert(name.clone(), types.filter(|it| !NON_EVENTS.contains(&it.as_str())).collect());
            }
        }
        // Generate one sample of requests, to see which variables that changes. A failure is reported where plans are generated.
        let (seed, customers, operations, seconds) = (1, 4, 80, 9.0);
        let shares_with_workload = reading.shared.iter().any(|it| it.writer == WORKLOAD);
        if shares_with_workload && fresh.draw(seed, customers, operations, seconds).is_ok() {
            reading.written.extend(variables.changed_by(WORKLOAD, &fresh.vm));
        }
        Self { words, reading }
    }

    /// Whether the writes of a group to its variables can matter to an invariant.
    fn is_watched(&self, group: &str) -> bool {
        self.reading.shared.iter().any(|it| it.writer == group || (it.may_be_own && it.reader == group))
    }

    /// Records the variables of a new interpreter, if its changes can matter.
    pub(super) fn watch_variables(&self, group: &str, vm: &Vm) -> Variables {
        if self.is_watched(group) { function_groups(vm, &self.words).0 } else { Variables::default() }
    }

    /// A mock may run in another process, so its calls are replayed on a copy, to see which variables it writes.
    pub(super) fn reading_with_mocks(&self, script: &Script, limits: &LuaLimits, calls: &[Called]) -> Reading {
        let mut reading = self.reading.clone();
        let settings = LuaSettings { limits: limits.clone(), ..LuaSettings::default() };
        let outsides: std::collections::BTreeSet<_> = calls.iter().map(|call| &call.outside).collect();
        for outside in outsides.into_iter().filter(|outside| self.is_watched(&mock_label(outside.as_str()))) {
            let Ok(copy) = LuaWorkload::of_script(script, &settings) else { continue };
            let (variables, _) = function_groups(&copy.vm, &self.words);
            for call in calls.iter().filter(|call| call.outside == *outside && call.served != Served::Not) {
                copy.serve(outside, &call.request);
            }
            reading.written.extend(variables.changed_by(&mock_label(outside.as_str()), &copy.vm));
        }
        reading
    }
}

impl FunctionGroup {
    /// Returns the variables of this group that `writer` uses too, without the harmless ones.
    fn shared_with(&self, writer: &Self, variables: &Variables) -> Vec<SharedVariable> {
        let mut shared = Vec::new();
        let may_be_own = self.invariant.is_some() && (writer.invariant.is_some() || writer.name == WORKLOAD);
        for number in self.uses.variables.keys() {
            // The functions through which each of the two groups reaches the variable.
            let [own, others] = [self, writer].map(|party| variables.closures(&party.uses, *number));
            let is_harmless = others.is_empty() || (may_be_own && others.is_subset(&own));
            if !is_harmless {
                shared.push(SharedVariable {
                    reader: self.name.clone(),
                    name: variables.name(*number).to_owned(),
                    number: *number,
                    writer: writer.name.clone(),
                    may_be_own,
                    is_between_invariants: self.invariant.is_some() && writer.invariant.is_some(),
                });
            }
        }
        shared
    }
}

fn invariant_label(name: &str) -> String {
    format!("`{name}`")
}

fn mock_label(name: &str) -> String {
    format!("the mock {name}")
}

fn function_groups(vm: &Vm, words: &Words) -> (Variables, Vec<FunctionGroup>) {
    let (registered, mut variables, mut groups) = (&vm.registered, Variables::default(), Vec::new());
    let mut add = |name: String, invariant: Option<&String>, handlers: Vec<&Handler>| {
        let roots: Vec<Function> = handlers.into_iter().map(|handler| handler.function.clone()).collect();
        groups.push(FunctionGroup {
            name,
            invariant: invariant.cloned(),
            uses: variables.used_by(vm.lua(), words, roots),
        });
    };
    for (name, handler) in registered.invariants.iter().chain(&registered.endings) {
        add(invariant_label(name), Some(name), vec![handler]);
    }
    add(DECLARED.to_owned(), None, registered.declared.iter().flat_map(LuaDeclaration::handlers).collect());
    for (name, handler) in &registered.outsides {
        add(mock_label(name.as_str()), None, Vec::from_iter(handler));
    }
    add(WORKLOAD.to_owned(), None, Vec::from_iter(&registered.workload));
    (variables, groups)
}

/// An invariant that is one function, with its own interpreter. It records what the function reads of events.
pub struct AuditedFunction {
    name: String,
    workload: LuaWorkload,
    facts: Arc<ScriptFacts>,
    variables: Variables,
    fields: FieldWatch,
    reading: Reading,
}

impl AuditedFunction {
    pub fn workload(&self) -> &LuaWorkload {
        &self.workload
    }

    /// Calls the function of `bus:invariant` with an event.
    pub fn ask(&mut self, event: &Value, time: WallTime) -> Result<(), Objection> {
        self.record_type(event);
        let Self { name, workload: LuaWorkload { vm, .. }, fields, .. } = self;
        let Some(handler) = vm.registered.invariants.get(name) else { return Ok(()) };
        check(vm, handler, time, |lua| fields.root(name, "").data_of_event(lua, event)?.into_lua_multi(lua))
    }

    /// Calls the function of `bus:at_the_end`.
    pub fn ask_at_the_end(
        &mut self,
        events: &[Value],
        responses: &[Value],
        mocks: &Value,
        time: WallTime,
    ) -> Result<(), Objection> {
        for event in events {
            self.record_type(event);
        }
        // The responses are its second parameter, and are converted only if it has one.
        let responses = if self.workload.has_parameter(&self.name, 2) { responses } else { &[] };
        let Self { name, workload: LuaWorkload { vm, .. }, fields, .. } = self;
        let Some(handler) = vm.registered.endings.get(name) else { return Ok(()) };
        check(vm, handler, time, |lua: &Lua| {
            let events = fields.root(name, "").events(lua, events)?;
            let responses = value::borrowed_to_lua(lua, ValueRef::List(responses))?;
            (events, responses, fields.root(name, "mocks").mocks(lua, mocks)?).into_lua_multi(lua)
        })
    }

    pub fn reading(&self) -> Reading {
        let mut reading = self.reading.clone();
        self.fields.add_to(&mut reading);
        reading.written.extend(self.variables.changed_by(&invariant_label(&self.name), &self.workload.vm));
        reading
    }

    fn record_type(&mut self, event: &Value) {
        let name = event["type"].as_str().unwrap_or_default();
        if !self.reading.mentioned.contains(name) && self.facts.words.has(name) {
            self.reading.mentioned.insert(name.to_owned());
        }
    }
}
