//! Reads the tables of `bus:workflow` and `bus:invariant`. A wrong or unknown option is an error of the script.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use dacapo_core::EventType;
use mlua::{Function, Lua, Table, Value as LuaValue};
use serde_json::{Value, json};

use super::{Arguments, fail, line};
use crate::{
    invariants::{RoutePattern, Steps},
    lua::{
        caller::Caller,
        declared::{Body, Functions, LuaDeclaration, RuleSubject},
        registered::{Handler, Registrations},
        value, vm,
    },
};

pub(super) fn workflow(lua: &Lua, arguments: &mut Arguments<'_>, registered: &mut Registrations) -> mlua::Result<()> {
    let known = ["begins", "ends", "by", "waits_after", "next", "repeats", "within"];
    let options = Options::from_arguments(lua, arguments, &known)?;
    let mut steps = Steps {
        begins: options.types("begins", options.table.get("begins")?)?,
        ends: options.types("ends", options.table.get("ends")?)?,
        waits_after: options.types("waits_after", options.table.get("waits_after")?)?,
        repeats: match options.table.get("repeats")? {
            LuaValue::Nil => false,
            LuaValue::Boolean(repeats) => repeats,
            _ => return options.fail("`repeats` is true or false"),
        },
        ..Steps::default()
    };
    if steps.begins.is_empty() || steps.ends.is_empty() {
        return options.fail("it needs `begins` and `ends`, such as begins = \"Placed\", ends = { \"Shipped\" }");
    }
    for (step, followers) in options.by_type("next")? {
        steps.next.insert(step, options.types("next", followers)?);
    }
    options.register(Body::Steps(steps), registered)
}

pub(super) fn invariant(lua: &Lua, arguments: &mut Arguments<'_>, registered: &mut Registrations) -> mlua::Result<()> {
    let options = Options::from_arguments(lua, arguments, &["on", "by", "start", "at_rest", "within", "rules"])?;
    let mut on = BTreeMap::new();
    for (event_type, function) in options.by_type("on")? {
        let LuaValue::Function(function) = function else {
            return options.fail(format!("on.{event_type} is no function; write function(state, event)"));
        };
        let signature = function.info();
        let takes_event = signature.num_params > 1 || signature.is_vararg;
        on.insert(event_type, (handler_of(function), takes_event));
    }
    let rules = options.rules()?;
    if on.is_empty() && rules.is_empty() {
        return options.fail("it needs `on`, such as on = { Paid = function(state, event) ... end }");
    }
    let start = match value::of_lua(lua, &options.table.get("start")?) {
        Ok(Value::Null) => json!({}),
        Ok(start @ (Value::Object(_) | Value::Array(_))) => start,
        Ok(_) => return options.fail("`start` is a table, such as { count = 0 }"),
        Err(error) => return options.fail(format!("in `start`, {}", vm::message_of(&error))),
    };
    let at_rest = options.function("at_rest")?;
    if at_rest.is_none() && options.within()?.is_some() {
        return options.fail("`within` says for how long `at_rest` may fail; add that function");
    }
    options.register(Body::Fold(Functions { start, on, at_rest, rules }), registered)
}

fn handler_of(function: Function) -> Handler {
    let info = function.info();
    let line = format!("{}:{}", info.short_src.unwrap_or_default(), info.line_defined.unwrap_or_default());
    Handler { function, line, caller: Caller::default() }
}

struct Options<'a> {
    lua: &'a Lua,
    name: String,
    table: Table,
}

impl<'a> Options<'a> {
    fn from_arguments(lua: &'a Lua, arguments: &mut Arguments<'_>, known: &[&str]) -> mlua::Result<Self> {
        let name = arguments.text()?;
        if name.is_empty() || name.len() > 100 || name.contains(char::is_control) || name.contains(['/', '\\']) {
            return fail(lua, "the name of an invariant has 1 to 100 bytes, and no slash or control character");
        }
        let options = match arguments.value() {
            LuaValue::Table(table) => Self { lua, name, table },
            other => return arguments.type_error("a table", &other),
        };
        for pair in options.table.pairs::<LuaValue, LuaValue>() {
            let option = pair?.0.to_string()?;
            if !known.contains(&option.as_str()) {
                return options.fail(format!("there is no option `{option}`; use {}", known.join(", ")));
            }
        }
        Ok(options)
    }

    fn register(self, body: Body, registered: &mut Registrations) -> mlua::Result<()> {
        let (by, within) = (self.function("by")?, self.within()?);
        registered.declared.push(LuaDeclaration { name: self.name, line: line(self.lua), by, within, body });
        Ok(())
    }

    fn fail<T>(&self, reason: impl std::fmt::Display) -> mlua::Result<T> {
        fail(self.lua, format!("{}: {reason}", self.name))
    }

    fn function(&self, option: &str) -> mlua::Result<Option<Handler>> {
        match self.table.get(option)? {
            LuaValue::Nil => Ok(None),
            LuaValue::Function(function) => Ok(Some(handler_of(function))),
            other => self.fail(format!("`{option}` is a function, not a {}", other.type_name())),
        }
    }

    fn within(&self) -> mlua::Result<Option<Duration>> {
        let seconds = match self.table.get("within")? {
            LuaValue::Nil => return Ok(None),
            LuaValue::Integer(seconds) => seconds as f64,
            LuaValue::Number(seconds) => seconds,
            _ => f64::NAN,
        };
        if !(0.0..=1e10).contains(&seconds) {
            return self.fail("`within` is a number of seconds, such as 3600");
        }
        Ok(Some(Duration::from_secs_f64(seconds)))
    }

    /// Reads one type, or a list of them.
    fn types(&self, option: &str, value: LuaValue) -> mlua::Result<BTreeSet<EventType>> {
        match value {
            LuaValue::Nil => Ok(BTreeSet::new()),
            LuaValue::Table(list) => {
                list.pairs::<LuaValue, LuaValue>().map(|pair| self.event_type(option, &pair?.1)).collect()
            }
            one => Ok([self.event_type(option, &one)?].into()),
        }
    }

    fn event_type(&self, option: &str, value: &LuaValue) -> mlua::Result<EventType> {
        let LuaValue::String(name) = value else {
            return self.fail(format!("`{option}` names types of events as texts, not as {}", value.type_name()));
        };
        EventType::new(name.to_string_lossy()).or_else(|error| self.fail(format!("in `{option}`, {error}")))
    }

    /// Reads the rules, sorted by name. A name that begins with a slash or has a space is a route. Any other is an event type.
    fn rules(&self) -> mlua::Result<Vec<(RuleSubject, Handler)>> {
        let table = match self.table.get("rules")? {
            LuaValue::Nil => return Ok(Vec::new()),
            LuaValue::Table(table) => table,
            _ => return self.fail("`rules` is a table whose keys are routes, or types of events"),
        };
        let mut by_name = BTreeMap::new();
        for pair in table.pairs::<LuaValue, LuaValue>() {
            match pair? {
                (LuaValue::String(name), LuaValue::Function(rule)) => by_name.insert(name.to_string_lossy(), rule),
                _ => return self.fail("a rule is written as [\"POST /orders/{id}\"] = function(states, request, id)"),
            };
        }
        let mut rules: Vec<(RuleSubject, Handler)> = Vec::new();
        for (name, function) in by_name {
            let subject = if name.starts_with('/') || name.contains(' ') {
                let route = RoutePattern::parse(&name).or_else(|why| self.fail(format!("in `rules`, {why}")))?;
                if rules.iter().any(|(other, _)| matches!(other, RuleSubject::Route(it) if it.is_same(&route))) {
                    return self.fail(format!("it has two rules for {route}; combine them"));
                }
                RuleSubject::Route(route)
            } else {
                RuleSubject::Type(EventType::new(name).or_else(|error| self.fail(format!("in `rules`, {error}")))?)
            };
            rules.push((subject, handler_of(function)));
        }
        Ok(rules)
    }

    /// Reads a table whose keys are types.
    fn by_type(&self, option: &str) -> mlua::Result<BTreeMap<EventType, LuaValue>> {
        let table = match self.table.get(option)? {
            LuaValue::Nil => return Ok(BTreeMap::new()),
            LuaValue::Table(table) => table,
            _ => return self.fail(format!("`{option}` is a table whose keys are types of events")),
        };
        let mut all = BTreeMap::new();
        for pair in table.pairs::<LuaValue, LuaValue>() {
            let (name, value) = pair?;
            all.insert(self.event_type(option, &name)?, value);
        }
        Ok(all)
    }
}
