//! Calls the Lua rules of a fold, and builds their arguments `states` and `request`.
//!
//! The methods of both tables live for one call. A method that ends the rule stores its objection, and raises an error.

use std::cell::{Cell, RefCell};

use dacapo_core::WallTime;
use mlua::{Error, IntoLuaMulti as _, Lua, MultiValue, Scope, Table, Value as LuaValue};
use serde_json::json;

use super::{
    fields::FieldWatch,
    interpreter::{Interpreter, STATE, call, end_call, id_of, mistake, table_of, verdict_of},
    partial::PartialTables,
};
use crate::{
    invariants::{Demand, FoldState, Objection, Observed, RuleRequest, RuleResult, States},
    lua::{
        calls::fields_of,
        registered::Handler,
        stack::ValueRef,
        value,
        vm::{Vm, message_of},
    },
};

/// The error that such a method raises.
pub(super) const END_OF_RULE: &str = "this ends the rule";

/// One call of a rule.
struct RuleCall<'a> {
    vm: &'a Vm,
    invariant: &'a str,
    handler: &'a Handler,
    states: &'a dyn States,
    fields: RefCell<&'a mut FieldWatch>,
    partial: Option<&'a PartialTables>,
    has_lazy_state: Cell<bool>,
    /// The objection of the last method that has failed.
    raised: RefCell<Option<Objection>>,
}

impl Interpreter {
    /// `which` holds the indices of the declaration and of the rule.
    pub(super) fn judge_event(
        &mut self,
        which: (usize, usize),
        states: &dyn States,
        event: &Observed<'_>,
    ) -> RuleResult {
        let rule = RuleCall::new(self, which, states);
        let returned = rule.vm.lua().scope(|scope| {
            Ok(call(rule.vm, rule.handler, event.happened, |lua| {
                let mut fields = rule.fields.borrow_mut();
                let root = fields.root(rule.invariant, &rule.handler.line);
                let table = table_of(lua, root, rule.partial, event, event.parsed(), None)?;
                if let LuaValue::Table(table) = &table {
                    rule.add_time(lua, scope, table, || states.time())?;
                }
                (rule.states_table(lua, scope)?, table).into_lua_multi(lua)
            }))
        });
        rule.record_touched();
        end_call(rule.partial, event, rule.has_lazy_state.get());
        rule.verdict(returned)
    }

    pub(super) fn judge_request(
        &mut self,
        which: (usize, usize),
        states: &dyn States,
        request: &RuleRequest<'_>,
    ) -> RuleResult {
        let rule = RuleCall::new(self, which, states);
        let recorded_at = request.answered.record.as_ref().map(|record| record.time);
        let time = request.answered.time.or(recorded_at).unwrap_or_default();
        let returned = rule.vm.lua().scope(|scope| {
            Ok(call(rule.vm, rule.handler, time, |lua| {
                let table = rule.request_table(lua, request)?;
                rule.add_demands(scope, &table, request)?;
                rule.add_time(lua, scope, &table, || request.time())?;
                let ids: mlua::Variadic<&str> = request.ids.iter().map(String::as_str).collect();
                (rule.states_table(lua, scope)?, table, ids).into_lua_multi(lua)
            }))
        });
        rule.record_touched();
        if let Some(partial) = rule.partial.filter(|_| rule.has_lazy_state.get()) {
            partial.end();
        }
        rule.verdict(returned)
    }
}

impl<'a> RuleCall<'a> {
    fn new(interpreter: &'a mut Interpreter, (index, rule): (usize, usize), states: &'a dyn States) -> Self {
        let (vm, fields, partial) =
            (&interpreter.vm, RefCell::new(&mut interpreter.fields), interpreter.partial.as_ref());
        let declared = &vm.registered.declared[index];
        let (_, handler) = &declared.functions().expect("only a fold has rules").rules[rule];
        let (has_lazy_state, raised) = Default::default();
        Self { vm, invariant: &declared.name, handler, states, fields, partial, has_lazy_state, raised }
    }

    /// Records the fields that the rule has touched of split states.
    fn record_touched(&self) {
        if let Some(names) = self.partial.filter(|_| self.has_lazy_state.get()).and_then(PartialTables::touched_names) {
            self.fields.borrow_mut().root(self.invariant, STATE).record_touched(names);
        }
    }

    fn verdict(&self, returned: mlua::Result<RuleResult<MultiValue>>) -> RuleResult {
        match returned.map_err(|error| mistake(self.handler, message_of(&error)))? {
            Ok(returned) => verdict_of(self.handler, returned, None),
            Err(failure) if failure.message.ends_with(END_OF_RULE) => Err(self
                .raised
                .take()
                .map_or_else(|| failure.clone(), |raised| Objection { line: failure.line.clone(), ..raised })),
            Err(failure) => Err(failure),
        }
    }

    /// Passes a value on, or ends the rule with an objection.
    fn or_end<T>(&self, result: RuleResult<T>) -> mlua::Result<T> {
        result.map_err(|objection| {
            self.raised.replace(Some(objection));
            Error::RuntimeError(END_OF_RULE.to_owned())
        })
    }

    fn states_table<'s>(&'s self, lua: &Lua, scope: &'s Scope<'s, '_>) -> mlua::Result<Table> {
        let get = |lua: &Lua, (_, id): (LuaValue, LuaValue)| {
            let id = id_of(&id).ok_or_else(|| misuse("states:get(id), with a text or a number"))?;
            let mut table = Ok(LuaValue::Nil);
            let mut convert = |state: &FoldState| {
                self.has_lazy_state.update(|has_one| has_one || matches!(state, FoldState::Split(_)));
                table = self.fields.borrow_mut().root(self.invariant, STATE).state(lua, state, self.partial);
            };
            self.or_end(self.states.read(&id, &mut convert))?;
            table
        };
        let may_lag = |_: &Lua, ()| {
            self.states.may_lag();
            Ok(())
        };
        lua.create_table_from([("get", scope.create_function(get)?), ("may_lag", scope.create_function(may_lag)?)])
    }

    fn request_table(&self, lua: &Lua, request: &RuleRequest<'_>) -> mlua::Result<Table> {
        let (service, method, path) = (request.service, request.method, request.path);
        let table = lua.create_table_from([("service", service), ("method", method), ("path", path)])?;
        table.raw_set("caller", request.caller)?;
        table.raw_set("status", request.status)?;
        let (query, empty, mut fields) = (json!(request.query), json!({}), self.fields.borrow_mut());
        let root = fields.root(self.invariant, &self.handler.line);
        for (name, part) in [("query", &query), ("body", request.body), ("response", request.response)] {
            table.raw_set(name, root.part_of_request(lua, name, if part.is_null() { &empty } else { part })?)?;
        }
        let events = lua.create_table()?;
        for event in request.events {
            events.raw_push(event_table(lua, event)?)?;
        }
        value::mark_as_list(lua, &events)?;
        table.raw_set("events", events)?;
        Ok(table)
    }

    fn add_demands<'s>(
        &'s self,
        scope: &'s Scope<'s, '_>,
        table: &Table,
        request: &'s RuleRequest<'_>,
    ) -> mlua::Result<()> {
        let needs = move |_: &Lua, (own, value, why, status): (LuaValue, LuaValue, LuaValue, LuaValue)| {
            let (why, status) = reason_and_status(&own, &why, &status)?;
            let is_unmet = matches!(value, LuaValue::Nil | LuaValue::Boolean(false));
            if is_unmet && !request.skips_need(status) {
                return self.or_end(Err(Objection::unmet(status, &why)));
            }
            Ok(value)
        };
        let emits = move |lua: &Lua, (_, name, second, third): (LuaValue, LuaValue, LuaValue, LuaValue)| {
            let name = name.as_string().map(mlua::LuaString::to_string_lossy);
            let name = name.ok_or_else(|| misuse("request:emits(type, key, fields)"))?;
            // The key may be left out, and then the fields come second.
            let key = second.as_string().map(mlua::LuaString::to_string_lossy);
            let has_key = key.is_some() || second.is_nil();
            let has_only_fields = second.is_table() && third.is_nil();
            if !has_key && !has_only_fields {
                return Err(misuse("request:emits(type, key, fields), with a text as the key"));
            }
            let fields = if has_key { third } else { second };
            let fields = if fields.is_nil() { json!({}) } else { value::of_lua(lua, &fields)? };
            let demand = Demand::of_type(&name.as_str(), key.as_deref(), fields);
            event_table(lua, self.or_end(demand.and_then(|demand| request.expect_event(&demand)))?)
        };
        let nothing_else = move |_: &Lua, ()| self.or_end(request.expect_no_other_event()).map(|()| true);
        let shows = move |lua: &Lua, (_, given): (LuaValue, mlua::Variadic<LuaValue>)| {
            let fields = match given.first() {
                Some(LuaValue::Nil) => return Err(misuse("request:shows(fields), or request:shows() for any success")),
                // An empty table is an empty list, too.
                Some(fields) if request.response.is_array() && value::of_lua(lua, fields)? == json!({}) => json!([]),
                Some(fields) => value::of_lua(lua, fields)?,
                None => json!({}),
            };
            self.or_end(request.expect_response(&fields)).map(|()| true)
        };
        table.raw_set("needs", scope.create_function(needs)?)?;
        table.raw_set("emits", scope.create_function(emits)?)?;
        table.raw_set("emits_nothing_else", scope.create_function(nothing_else)?)?;
        table.raw_set("shows", scope.create_function(shows)?)
    }

    /// Gives a table the field `time`, in seconds. It is looked up only when it is read, since an unknown time skips the verdict.
    fn add_time<'s>(
        &'s self,
        lua: &Lua,
        scope: &'s Scope<'s, '_>,
        table: &Table,
        time: impl Fn() -> RuleResult<WallTime> + 's,
    ) -> mlua::Result<()> {
        let old_meta = table.metatable();
        if old_meta == Some(value::metatable_of_partial(lua)) {
            // All its data is forgotten, and the table must keep the metatable that records a read of that.
            return table.raw_set("time", self.or_end(time())?.0 / 1_000_000);
        }
        let absent: Option<mlua::Function> = old_meta.map(|old_meta| old_meta.raw_get("__index")).transpose()?;
        let index = move |_: &Lua, (table, name): (LuaValue, LuaValue)| {
            if name.as_string().is_some_and(|name| *name == "time") {
                return Ok(Some(self.or_end(time())?.0 / 1_000_000));
            }
            if let Some(record_absent) = &absent {
                record_absent.call::<()>((table, name))?;
            }
            Ok(None)
        };
        table.set_metatable(Some(lua.create_table_from([("__index", scope.create_function(index)?)])?))
    }
}

fn event_table(lua: &Lua, event: &Observed<'_>) -> mlua::Result<LuaValue> {
    value::borrowed_to_lua(lua, ValueRef::Object(&fields_of(event.event, event.parsed(), event.happened)))
}

/// Parses the arguments of `needs`. In a call with a dot instead of a colon, `own` is the condition, not the request.
fn reason_and_status(own: &LuaValue, why: &LuaValue, status: &LuaValue) -> mlua::Result<(String, Option<u16>)> {
    let wrong = || misuse("request:needs(condition, reason, status), with a status from 400 to 499 or none");
    let is_request = own.as_table().is_some_and(|table| table.raw_get("needs").is_ok_and(|it: LuaValue| !it.is_nil()));
    let why = match why {
        LuaValue::String(why) if is_request => why.to_string_lossy(),
        LuaValue::Nil if is_request => "a need is unmet".to_owned(),
        _ => return Err(wrong()),
    };
    match status {
        LuaValue::Nil => Ok((why, None)),
        LuaValue::Integer(status @ 400..=499) => Ok((why, Some(*status as u16))),
        _ => Err(wrong()),
    }
}

fn misuse(usage: &str) -> Error {
    Error::RuntimeError(format!("the arguments are wrong; write {usage}"))
}
