//! Calls the functions that a script has declared. They share one interpreter, since only their states may last.

use std::sync::{Arc, Mutex, PoisonError};

use dacapo_core::{WallTime, call::Called};
use mlua::{IntoLuaMulti as _, Lua, MultiValue, Value as LuaValue};
use serde_json::{Value, json};

use super::{
    Body, Declared,
    audit::{DECLARED, Survey},
    fields::{FieldWatch, Root},
    variables::Variables,
};
use crate::{
    invariants::{Declaration, Declarations, Fold, Objection, Observed, Reading, Rule},
    lua::{
        LuaLimits, LuaWorkload, Script,
        calls::fields_of,
        judging,
        registered::Handler,
        stack::Borrowed,
        value,
        vm::{Vm, sentence, split_place},
    },
};

/// The group of the fields of a state, which all functions of an invariant share.
const STATE: &str = "state";

impl LuaWorkload {
    /// What it declares by `bus:workflow`, and by `bus:invariant` with a table. Each result has its own interpreter.
    #[doc(hidden)]
    pub fn declarations(&self) -> Declarations {
        let (script, limits) = (self.script.clone(), self.settings.limits.clone());
        let shared = Arc::new(Shared { script, limits, survey: self.survey(), loaded: Mutex::default() });
        let declared = self.vm.registered.declared.iter().enumerate();
        let list = declared.map(|(place, declared)| declaration(&shared, place, declared)).collect();
        Declarations { list, audit: Some(Arc::new(move |calls| shared.reading(calls))) }
    }
}

fn declaration(shared: &Arc<Shared>, place: usize, declared: &Declared) -> Declaration {
    let (types, rule) = match &declared.body {
        Body::Steps(steps) => (steps.types(), Rule::Steps(steps.clone())),
        Body::Fold(functions) => {
            let (start, has_at_rest) = (functions.start.clone(), functions.at_rest.is_some());
            let fold = ScriptFold { shared: Arc::clone(shared), place, start, has_at_rest };
            (functions.on.keys().cloned().collect(), Rule::Fold(Arc::new(fold)))
        }
    };
    let (name, line) = (declared.name.clone(), declared.line.clone());
    let mut declaration =
        Declaration { name, line, types, within: declared.within, by: None, rule, names: Arc::default() };
    if declared.by.is_some() {
        let shared = Arc::clone(shared);
        declaration.by = Some(Arc::new(move |event| shared.with(|interpreter| interpreter.ids(place, event))));
    }
    declaration
}

/// Loads the script at its first call. Most callers only want the names.
struct Shared {
    script: Script,
    limits: LuaLimits,
    survey: Arc<Survey>,
    loaded: Mutex<Option<Interpreter>>,
}

impl Shared {
    fn with<T>(&self, call: impl FnOnce(&mut Interpreter) -> Result<T, Objection>) -> Result<T, Objection> {
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(interpreter) = &mut *loaded {
            return call(interpreter);
        }
        let vm = Vm::load(&self.script, &self.limits).map_err(|error| Objection::mistake(error.to_string()))?;
        let variables = self.survey.watch_variables(DECLARED, &vm);
        call(loaded.insert(Interpreter { vm, fields: FieldWatch::new(Arc::clone(&self.survey)), variables }))
    }

    fn reading(&self, calls: &[Called]) -> Reading {
        let mut reading = self.survey.reading_with_mocks(&self.script, &self.limits, calls);
        if let Some(Interpreter { vm, fields, variables }) =
            &*self.loaded.lock().unwrap_or_else(PoisonError::into_inner)
        {
            fields.add_to(&mut reading);
            reading.written.extend(variables.changed_by(DECLARED, vm));
        }
        reading
    }
}

struct ScriptFold {
    shared: Arc<Shared>,
    place: usize,
    start: Value,
    has_at_rest: bool,
}

impl Fold for ScriptFold {
    fn start(&self) -> Value {
        self.start.clone()
    }

    fn step(&self, state: &mut Value, event: &Observed<'_>, id: &str) -> Result<(), Objection> {
        self.shared.with(|interpreter| interpreter.step(self.place, state, event, id))
    }

    fn has_at_rest(&self) -> bool {
        self.has_at_rest
    }

    fn at_rest(&self, state: &Value, id: &str, time: WallTime) -> Result<(), Objection> {
        self.shared.with(|interpreter| interpreter.at_rest(self.place, state, id, time))
    }
}

struct Interpreter {
    vm: Vm,
    fields: FieldWatch,
    variables: Variables,
}

impl Interpreter {
    fn ids(&mut self, place: usize, event: &Observed<'_>) -> Result<Vec<String>, Objection> {
        let Self { vm, fields, .. } = self;
        let Declared { name, by, .. } = &vm.registered.declared[place];
        let by = by.as_ref().expect("it is asked only if it has `by`");
        let returned =
            call(vm, by, event.happened, |lua| table_of(lua, fields.of(name, &by.line), event)?.into_lua_multi(lua))?;
        let ids = match returned.into_iter().next() {
            None | Some(LuaValue::Nil | LuaValue::Boolean(false)) => Some(Vec::new()),
            Some(LuaValue::Table(list)) => ids_in(&list),
            Some(one) => id_of(&one).map(|id| vec![id]),
        };
        ids.ok_or_else(|| mistake(by, "`by` must return a text, a number, a list of those, or nil".to_owned()))
    }

    fn step(&mut self, place: usize, state: &mut Value, event: &Observed<'_>, id: &str) -> Result<(), Objection> {
        let Self { vm, fields, .. } = self;
        let declared = &vm.registered.declared[place];
        let handler = &declared.functions().expect("it is a fold").on[&event.event_type];
        let mut table = LuaValue::Nil;
        let returned = call(vm, handler, event.happened, |lua| {
            table = fields.of(&declared.name, STATE).state(lua, state)?;
            // The table of the event costs most of a short call.
            let signature = handler.function.info();
            if signature.num_params < 2 && !signature.is_vararg {
                return (&table).into_lua_multi(lua);
            }
            let event = table_of(lua, fields.of(&declared.name, &handler.line), event)?;
            (&table, event, id).into_lua_multi(lua)
        });
        let verdict = returned.and_then(|returned| verdict_of(handler, returned, Some(&table)));
        if !verdict.as_ref().is_err_and(|objection| objection.is_mistake) {
            let unfit = |error| mistake(handler, format!("the state must be JSON, but {}", sentence(&error)));
            *state = value::of_lua(vm.lua(), &table).map_err(unfit)?;
            fields.of(&declared.name, STATE).note_state(state);
        }
        verdict
    }

    fn at_rest(&mut self, place: usize, state: &Value, id: &str, time: WallTime) -> Result<(), Objection> {
        let Self { vm, fields, .. } = self;
        let declared = &vm.registered.declared[place];
        let Some(handler) = declared.functions().and_then(|it| it.at_rest.as_ref()) else { return Ok(()) };
        let arguments = |lua: &Lua| (fields.of(&declared.name, STATE).state(lua, state)?, id).into_lua_multi(lua);
        verdict_of(handler, call(vm, handler, time, arguments)?, None)
    }
}

/// Makes the watched table of an event.
fn table_of(lua: &Lua, root: &mut Root, event: &Observed<'_>) -> mlua::Result<LuaValue> {
    let fields = fields_of(event, event.parsed(), event.happened);
    let Some(call) = &event.call else { return root.fixed_fields(lua, &fields) };
    let call = json!({
        "to": call.to, "method": call.method, "path": call.path, "idempotency_key": call.idempotency_key,
        "sent": call.sent, "status": call.status, "body": call.body, "effect": call.effect.as_str(),
    });
    root.fixed_fields(lua, &[&[("call", Borrowed::Json(&call))], &fields[..]].concat())
}

fn call(
    vm: &Vm,
    handler: &Handler,
    time: WallTime,
    arguments: impl FnOnce(&Lua) -> mlua::Result<MultiValue>,
) -> Result<MultiValue, Objection> {
    judging::call(vm, handler, time, arguments).map_err(|judging::Objection { sentence, is_mistake }| {
        // A message may begin like a place, as with a time of day.
        let place = split_place(&sentence, ": ").filter(|(place, _)| place.contains(".lua:"));
        let (line, said) = place.unwrap_or((&handler.line, &sentence));
        let message =
            if said == "assertion failed!" { format!("the assertion at {line} fails") } else { said.to_owned() };
        Objection { message, is_mistake, line: Some(line.to_owned()) }
    })
}

/// Reads what a function has returned. `state` is the table that it may change.
fn verdict_of(handler: &Handler, mut returned: MultiValue, state: Option<&LuaValue>) -> Result<(), Objection> {
    let message = match (returned.pop_front(), returned.pop_front()) {
        // `return state.paid, "is not paid"` means a violation, although a missing field is nil.
        (Some(LuaValue::Boolean(false) | LuaValue::Nil), Some(LuaValue::String(why))) => why.to_string_lossy(),
        (Some(LuaValue::Boolean(false)), _) => format!("the function at {} returns false", handler.line),
        (Some(LuaValue::Nil), _) => format!("the function at {} returns nil, which counts as false", handler.line),
        (Some(new @ LuaValue::Table(_)), None) if state.is_some_and(|state| *state != new) => {
            return Err(mistake(handler, "it returns a new table, but must change `state` in place".to_owned()));
        }
        _ => return Ok(()),
    };
    Err(Objection { message, is_mistake: false, line: Some(handler.line.clone()) })
}

fn mistake(handler: &Handler, message: String) -> Objection {
    Objection { line: Some(handler.line.clone()), ..Objection::mistake(message) }
}

/// A list may have holes, as `{ data.from, data.to }` has for an event without `from`.
fn ids_in(list: &mlua::Table) -> Option<Vec<String>> {
    list.pairs::<i64, LuaValue>().map(|pair| id_of(&pair.ok()?.1)).collect()
}

fn id_of(value: &LuaValue) -> Option<String> {
    match value {
        LuaValue::String(text) => Some(text.to_string_lossy()),
        LuaValue::Integer(number) => Some(number.to_string()),
        LuaValue::Number(number) => Some(number.to_string()),
        _ => None,
    }
}
