//! Calls the functions that a script has declared. They share one interpreter, since they keep data only in their states.
//!
//! A large state is *split*, and becomes a *partial* table, which gets each field when it is read. A forgotten value is *guarded* in
//! the same way, so that a read of it is noticed.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::{Arc, Mutex, PoisonError},
};

use dacapo_core::{EventType, WallTime, call::Called};
use mlua::{IntoLuaMulti as _, Lua, MultiValue, Value as LuaValue};
use serde_json::{Value, json};

use super::{
    Body, LuaDeclaration, RuleSubject,
    audit::{DECLARED, ScriptFacts},
    digits::{digits_of_float, has_large_number, with_large_numbers_as_texts},
    fields::{FieldWatch, Root},
    partial::{self, PartialTables},
    rules::END_OF_RULE,
    variables::Variables,
    words::UsedFields,
};
use crate::{
    invariants::{
        Declaration, Declarations, Fold, FoldState, Form, ID_BYTES_MAX, IDS_MAX, Live, Logic, Objection, Observed,
        Reading, Rule,
    },
    lua::{
        LuaLimits, LuaWorkload, Script,
        calls::{fields_of, form_arguments},
        judging,
        registered::Handler,
        stack::{self, ValueRef},
        value,
        vm::{Vm, message_of, split_location},
    },
};

/// The name under which the fields of a state are recorded. All functions of an invariant share it.
pub(super) const STATE: &str = "state";

impl LuaWorkload {
    /// Returns the script's `bus:workflow`s, and its `bus:invariant`s with a table. Each result has its own interpreter.
    pub fn declarations(&self) -> Declarations {
        let (script, limits) = (self.script.clone(), self.settings.limits.clone());
        let facts = self.facts();
        let has_partial_tables = partial::is_possible(&facts.words);
        let shared = Arc::new(Shared { script, limits, facts, has_partial_tables, loaded: Mutex::default() });
        let (for_form, formed) = (Arc::clone(&shared), self.vm.registered.forms.keys().cloned().collect());
        let form: Form = Arc::new(move |event, data| {
            for_form.with(|interpreter| {
                interpreter.record_form_reads(event, data);
                interpreter.form(event, data)
            })
        });
        let form = (form, Arc::new(formed));
        let declared = self.vm.registered.declared.iter().enumerate();
        let list = declared.map(|(index, declared)| declaration(&shared, index, declared, &form)).collect();
        Declarations { list, audit: Some(Arc::new(move |calls| shared.reading(calls))) }
    }
}

fn declaration(
    shared: &Arc<Shared>,
    index: usize,
    declared: &LuaDeclaration,
    form: &(Form, Arc<BTreeSet<EventType>>),
) -> Declaration {
    let (types, logic) = match &declared.body {
        Body::Steps(steps) => (steps.types(), Logic::Steps(steps.clone())),
        Body::Fold(functions) => {
            let (start, has_at_rest) = (functions.start.clone(), functions.at_rest.is_some());
            let fold = ScriptFold { shared: Arc::clone(shared), index, start, has_at_rest };
            (functions.on.keys().cloned().collect(), Logic::Fold(Arc::new(fold)))
        }
    };
    let mut declaration = Declaration::new(declared.name.clone(), declared.line.clone(), types, logic);
    declaration.within = declared.within;
    // Only functions see an event's data, so a declaration without any needs no form.
    declaration.form = declared.handlers().next().map(|_| form.clone());
    if declared.by.is_some() {
        let shared = Arc::clone(shared);
        declaration.by = Some(Arc::new(move |event| shared.with(|interpreter| interpreter.ids(index, event))));
    }
    let rules = declared.functions().into_iter().flat_map(|functions| &functions.rules);
    declaration.rules = rules.enumerate().map(|(number, it)| rule(Arc::clone(shared), (index, number), it)).collect();
    declaration
}

/// `which` holds the indices of the declaration and of the rule.
fn rule(shared: Arc<Shared>, which: (usize, usize), (subject, handler): &(RuleSubject, Handler)) -> Rule {
    let line = handler.line.clone();
    match subject {
        RuleSubject::Type(event_type) => Rule::for_type(
            event_type,
            line,
            Arc::new(move |states, event| shared.with(|interpreter| interpreter.judge_event(which, states, event))),
        ),
        RuleSubject::Route(route) => Rule::for_route(
            route.clone(),
            line,
            Arc::new(move |states, it| shared.with(|interpreter| interpreter.judge_request(which, states, it))),
        ),
    }
}

/// The interpreter that all declarations share. It is loaded at the first call, since most callers only want the names.
struct Shared {
    script: Script,
    limits: LuaLimits,
    facts: Arc<ScriptFacts>,
    has_partial_tables: bool,
    loaded: Mutex<Option<Interpreter>>,
}

impl Shared {
    fn with<T>(&self, call: impl FnOnce(&mut Interpreter) -> Result<T, Objection>) -> Result<T, Objection> {
        let mut loaded = self.loaded.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(interpreter) = &mut *loaded {
            return call(interpreter);
        }
        let vm =
            Vm::load_as_judge(&self.script, &self.limits).map_err(|error| Objection::mistake(error.to_string()))?;
        let variables = self.facts.watch_variables(DECLARED, &vm);
        let partial = self.has_partial_tables.then(|| PartialTables::install(vm.lua())).transpose();
        let partial = partial.map_err(|error| Objection::mistake(message_of(&error)))?;
        let wanted = WantedFields { facts: Arc::clone(&self.facts), known: BTreeMap::new() };
        let fields = FieldWatch::new(Arc::clone(&self.facts));
        call(loaded.insert(Interpreter { vm, fields, variables, partial, wanted }))
    }

    fn reading(&self, calls: &[Called]) -> Reading {
        let mut reading = self.facts.reading_with_mocks(&self.script, &self.limits, calls);
        if let Some(Interpreter { vm, fields, variables, .. }) =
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
    index: usize,
    start: Value,
    has_at_rest: bool,
}

impl Fold for ScriptFold {
    fn start(&self) -> Value {
        self.start.clone()
    }

    fn step(
        &self,
        state: &mut FoldState,
        _: &mut Option<Rc<dyn Live>>,
        event: &Observed<'_>,
        id: &str,
    ) -> Result<(), Objection> {
        self.shared.with(|interpreter| interpreter.step(self.index, state, event, id))
    }

    fn splits_states(&self) -> bool {
        self.shared.has_partial_tables
    }

    fn has_at_rest(&self) -> bool {
        self.has_at_rest
    }

    fn at_rest(&self, state: &FoldState, _: Option<&dyn Live>, id: &str, time: WallTime) -> Result<(), Objection> {
        self.shared.with(|interpreter| interpreter.at_rest(self.index, state, id, time))
    }
}

pub(super) struct Interpreter {
    pub(super) vm: Vm,
    pub(super) fields: FieldWatch,
    variables: Variables,
    /// `None` if the script could tell partial tables from ordinary ones.
    pub(super) partial: Option<PartialTables>,
    wanted: WantedFields,
}

/// The fields that each function reads of its event. The others are not created, which would cost most of a short call.
struct WantedFields {
    facts: Arc<ScriptFacts>,
    /// By the address of the function and the number of the parameter. `None` stands for all fields.
    known: BTreeMap<(usize, u8), Option<UsedFields>>,
}

impl WantedFields {
    /// Returns what a function reads of the event in its `parameter`, which is counted from 1.
    fn get(&mut self, lua: &Lua, handler: &Handler, parameter: u8) -> Option<&UsedFields> {
        let (function, words) = (&handler.function, &self.facts.words);
        let find = || words.event_fields_in(function, &stack::parameter(lua, function, parameter)?);
        self.known.entry((function.to_pointer() as usize, parameter)).or_insert_with(find).as_ref()
    }
}

impl Interpreter {
    /// Calls the form on guarded data, only to record which forgotten values it reads.
    fn record_form_reads(&self, event: &Observed<'_>, stored: &Value) {
        if event.forgotten.is_empty() {
            return;
        }
        let (vm, partial) = (&self.vm, self.partial.as_ref());
        drop(call(vm, &vm.registered.forms[&event.event_type], event.time, |lua| {
            let whole = lua.create_table_from([("data", value::to_lua(lua, stored)?)])?;
            guard_forgotten(lua, partial, &LuaValue::Table(whole.clone()), event)?;
            form_arguments(lua, whole.get("data")?, event.event)
        }));
        end_call(partial, event, false);
    }

    fn form(&self, event: &Observed<'_>, stored: &Value) -> Result<Value, Objection> {
        let (vm, time) = (&self.vm, event.time);
        let form = &vm.registered.forms[&event.event_type];
        let arguments = |lua: &Lua| form_arguments(lua, value::to_lua(lua, stored)?, event.event);
        let mut returned = call(vm, form, time, arguments).map_err(|it| Objection { is_mistake: true, ..it })?;
        match (returned.pop_front().unwrap_or(LuaValue::Nil), returned.pop_front()) {
            (LuaValue::Nil | LuaValue::Boolean(false), Some(LuaValue::String(why))) => {
                Err(mistake(form, why.to_string_lossy()))
            }
            (LuaValue::Nil | LuaValue::Boolean(false), _) if !stored.is_null() => {
                Err(mistake(form, "the form returns no data".to_owned()))
            }
            (data, _) => value::of_lua(vm.lua(), &data).map_err(|error| mistake(form, message_of(&error))),
        }
    }

    /// Calls `by`. Large numbers are passed as strings first. If the function then returns no id, it gets them as floats.
    fn ids(&mut self, index: usize, event: &Observed<'_>) -> Result<Vec<String>, Objection> {
        let quoted = has_large_number(event.parsed()).then(|| with_large_numbers_as_texts(event.event.data.as_str()));
        let Some(quoted) = quoted.flatten() else { return self.call_by(index, event, event.parsed()) };
        let has_form = self.vm.registered.forms.contains_key(&event.event_type);
        let formed = if has_form { self.form(event, &quoted) } else { Ok(quoted.clone()) };
        match formed.and_then(|data| self.call_by(index, event, &data)) {
            Ok(ids) if !ids.is_empty() => Ok(ids),
            _ => {
                let (stored, ids) = (Observed::new(event.event), self.call_by(index, event, event.parsed())?);
                let exact = |id: String| digits_of_float(&id, stored.parsed(), &quoted).map_or(id, str::to_owned);
                Ok(ids.into_iter().map(exact).collect())
            }
        }
    }

    fn call_by(&mut self, index: usize, event: &Observed<'_>, data: &Value) -> Result<Vec<String>, Objection> {
        let Self { vm, fields, partial, wanted, .. } = self;
        let LuaDeclaration { name, by, .. } = &vm.registered.declared[index];
        let by = by.as_ref().expect("it is asked only if it has `by`");
        let returned = call(vm, by, event.happened, |lua| {
            table_of(lua, fields.root(name, &by.line), partial.as_ref(), event, data, wanted.get(lua, by, 1))?
                .into_lua_multi(lua)
        });
        end_call(partial.as_ref(), event, false);
        let ids = match returned?.into_iter().next() {
            None | Some(LuaValue::Nil | LuaValue::Boolean(false)) => Some(Vec::new()),
            Some(LuaValue::Table(list)) => ids_in(&list),
            Some(one) => id_of(&one).map(|id| vec![id]),
        };
        ids.ok_or_else(|| mistake(by, "`by` must return a text, a number, a list of those, or nil".to_owned()))
    }

    fn step(&mut self, index: usize, state: &mut FoldState, event: &Observed<'_>, id: &str) -> Result<(), Objection> {
        let Self { vm, fields, partial, wanted, .. } = self;
        let declared = &vm.registered.declared[index];
        let (handler, takes_event) = &declared.functions().expect("it is a fold").on[&event.event_type];
        if partial.is_some() {
            state.split();
        }
        let (is_lazy, mut table) = (matches!(state, FoldState::Split(_)), LuaValue::Nil);
        let returned = call(vm, handler, event.happened, |lua| {
            table = fields.root(&declared.name, STATE).state(lua, state, partial.as_ref())?;
            if !takes_event {
                return (&table).into_lua_multi(lua);
            }
            let root = fields.root(&declared.name, &handler.line);
            let event = table_of(lua, root, partial.as_ref(), event, event.parsed(), wanted.get(lua, handler, 2))?;
            (&table, event, id).into_lua_multi(lua)
        });
        let mut verdict = returned.and_then(|returned| verdict_of(handler, returned, Some(&table)));
        if !verdict.as_ref().is_err_and(|objection| objection.is_mistake)
            && let Err(error) =
                keep_changes(vm.lua(), fields.root(&declared.name, STATE), partial.as_ref(), &table, state)
        {
            verdict = Err(mistake(handler, format!("the state must be JSON, but {}", message_of(&error))));
        }
        end_call(partial.as_ref(), event, is_lazy);
        verdict
    }

    fn at_rest(&mut self, index: usize, state: &FoldState, id: &str, time: WallTime) -> Result<(), Objection> {
        let Self { vm, fields, partial, .. } = self;
        let declared = &vm.registered.declared[index];
        let Some(handler) = declared.functions().and_then(|it| it.at_rest.as_ref()) else { return Ok(()) };
        let returned = call(vm, handler, time, |lua| {
            (fields.root(&declared.name, STATE).state(lua, state, partial.as_ref())?, id).into_lua_multi(lua)
        });
        if let (FoldState::Split(_), Some(partial)) = (state, partial) {
            partial.end();
        }
        verdict_of(handler, returned?, None)
    }
}

/// Stores what a function has made of a state's table. If that cannot be converted to JSON, the state stays as it was.
fn keep_changes(
    lua: &Lua,
    watch: &mut Root,
    partial: Option<&PartialTables>,
    table: &LuaValue,
    state: &mut FoldState,
) -> mlua::Result<()> {
    if let (FoldState::Split(_), Some(partial)) = (&*state, partial)
        && let Some(names) = partial.touched_names()
    {
        *state = partial.changed_state(lua, table, state)?;
        watch.record_touched(names);
    } else {
        let json = value::of_lua(lua, table)?;
        watch.record_state(&json);
        state.assign(json);
    }
    if partial.is_some() {
        state.split();
    }
    Ok(())
}

/// Creates the watched table of an event.
pub(super) fn table_of(
    lua: &Lua,
    root: &mut Root,
    partial: Option<&PartialTables>,
    event: &Observed<'_>,
    data: &Value,
    wanted: Option<&UsedFields>,
) -> mlua::Result<LuaValue> {
    let fields = fields_of(event.event, data, event.happened);
    let table = if let Some(call) = &event.call {
        let call = json!({
            "to": call.to, "method": call.method, "path": call.path, "idempotency_key": call.idempotency_key,
            "sent": call.sent, "status": call.status, "body": call.body, "effect": call.effect.as_str(),
        });
        root.fixed_fields(lua, &[&[("call", ValueRef::Json(&call))], &fields[..]].concat(), wanted)?
    } else {
        root.fixed_fields(lua, &fields, wanted)?
    };
    guard_forgotten(lua, partial, &table, event)?;
    Ok(table)
}

/// Arranges to record reads of forgotten values. Where a read cannot be observed, the value counts as read.
fn guard_forgotten(
    lua: &Lua,
    partial: Option<&PartialTables>,
    table: &LuaValue,
    event: &Observed<'_>,
) -> mlua::Result<()> {
    for (index, forgotten) in event.forgotten.iter().enumerate() {
        match partial.filter(|_| !forgotten.path.is_empty()) {
            Some(partial) => partial.guard(lua, table, &forgotten.path, index)?,
            None => event.record_read(index),
        }
    }
    Ok(())
}

/// Ends a call that has used partial tables, and records the forgotten values that it has read.
pub(super) fn end_call(partial: Option<&PartialTables>, event: &Observed<'_>, has_lazy_state: bool) {
    let partial = partial.filter(|_| has_lazy_state || !event.forgotten.is_empty());
    for index in partial.map_or_default(PartialTables::end) {
        event.record_read(index);
    }
}

pub(super) fn call(
    vm: &Vm,
    handler: &Handler,
    time: WallTime,
    arguments: impl FnOnce(&Lua) -> mlua::Result<MultiValue>,
) -> Result<MultiValue, Objection> {
    judging::call(vm, handler, time, arguments).map_err(|objection| {
        let judging::Objection { sentence, is_mistake, is_endless, own_line } = objection;
        // A message may begin like a location, as a time of day does.
        let location = split_location(&sentence, ": ").filter(|(location, _)| location.contains(".lua:"));
        let (line, text) = location.unwrap_or((&handler.line, &sentence));
        let message =
            if text == "assertion failed!" { format!("the assertion at {line} fails") } else { text.to_owned() };
        // A mistake is mended where it happens, also in a helper.
        let own_line = own_line.filter(|_| !is_mistake || text.ends_with(END_OF_RULE));
        Objection { is_mistake, line: Some(own_line.unwrap_or_else(|| line.to_owned())), is_endless, ..message.into() }
    })
}

/// Interprets what a function has returned. `state` is the table that it may change.
pub(super) fn verdict_of(
    handler: &Handler,
    mut returned: MultiValue,
    state: Option<&LuaValue>,
) -> Result<(), Objection> {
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
    Err(Objection { line: Some(handler.line.clone()), ..message.into() })
}

pub(super) fn mistake(handler: &Handler, message: String) -> Objection {
    Objection { line: Some(handler.line.clone()), ..Objection::mistake(message) }
}

/// A list may have holes, as `{ data.from, data.to }` has for an event without `from`.
/// One id beyond the limit is enough for the evaluator to refuse them.
fn ids_in(list: &mlua::Table) -> Option<Vec<String>> {
    list.pairs::<i64, LuaValue>().take(IDS_MAX + 1).map(|pair| id_of(&pair.ok()?.1)).collect()
}

/// Of a text that is too long for an id, only so much is copied that it is still too long.
pub(super) fn id_of(value: &LuaValue) -> Option<String> {
    match value {
        LuaValue::String(text) => {
            let bytes = text.as_bytes();
            Some(String::from_utf8_lossy(&bytes[..bytes.len().min(ID_BYTES_MAX + 1)]).into_owned())
        }
        LuaValue::Integer(number) => Some(number.to_string()),
        LuaValue::Number(number) => Some(number.to_string()),
        _ => None,
    }
}
