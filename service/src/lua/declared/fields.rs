//! Records the absent fields that a function reads. In Lua a misspelt field is nil, and not an error.
//!
//! * Each table that a function gets is *watched*: it has a metatable that records the reads of absent fields.
//! * A field counts as present if any event of that function has had it. So `data.amount or data.credit` causes no warning.
//! * Only names that occur in the script's text count. Others are data, as in `state[sku]`.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use mlua::{Lua, Table, Value as LuaValue};
use serde_json::Value;

use super::{audit::ScriptFacts, partial::PartialTables, words::UsedFields};
use crate::{
    invariants::{Fields, FoldState, Reading},
    lua::{stack::ValueRef, value},
};

/// A table may have ids as its keys. Beyond this many names, only those that occur in the script are recorded.
const NAMES_MAX: usize = 24;

/// Stands for any item of a list.
const ITEM: &str = "[]";

/// The fields that the functions of one interpreter have read.
pub(super) struct FieldWatch {
    facts: Arc<ScriptFacts>,
    /// By invariant, and by function.
    roots: BTreeMap<String, BTreeMap<String, Root>>,
}

/// The fields of one argument of a function.
pub(super) struct Root {
    facts: Arc<ScriptFacts>,
    /// How paths begin: `event`, `state`, `request` or `mocks`.
    name: &'static str,
    node: Node,
}

/// The fields that were present at one path, and those that were read there but absent.
#[derive(Default)]
struct Node {
    present: BTreeMap<String, Node>,
    missed: Arc<Mutex<BTreeSet<String>>>,
    metatable: Option<Table>,
}

impl FieldWatch {
    pub(super) fn new(facts: Arc<ScriptFacts>) -> Self {
        Self { facts, roots: BTreeMap::new() }
    }

    pub(super) fn root(&mut self, invariant: &str, function: &str) -> &mut Root {
        let new = || Root { facts: Arc::clone(&self.facts), name: "event", node: Node::default() };
        entry(entry(&mut self.roots, invariant, BTreeMap::new), function, new)
    }

    pub(super) fn add_to(&self, reading: &mut Reading) {
        for (invariant, roots) in &self.roots {
            for (function, root) in roots {
                let mut fields = Fields::default();
                root.node.collect(root.name, &mut fields);
                reading.fields.entry(invariant.clone()).or_default().insert(function.clone(), fields);
                for name in root.node.present.keys() {
                    if root.name == "state" && self.facts.words.is_only_assigned(name) {
                        reading.unread.insert((invariant.clone(), format!("state.{name}")));
                    }
                }
            }
        }
    }
}

impl Root {
    /// Creates the watched table of an event.
    pub(super) fn event(&mut self, lua: &Lua, event: &Value) -> mlua::Result<LuaValue> {
        let table = value::to_lua(lua, event)?;
        self.node.watch(lua, &self.facts, event, &table)?;
        Ok(table)
    }

    /// Creates a list of watched tables of events.
    pub(super) fn events(&mut self, lua: &Lua, events: &[Value]) -> mlua::Result<LuaValue> {
        let created = value::borrowed_to_lua(lua, ValueRef::List(events))?;
        let list = created.as_table().expect("a list makes a table");
        for (index, event) in (1_i64..).zip(events) {
            self.node.watch(lua, &self.facts, event, &list.raw_get(index)?)?;
        }
        Ok(created)
    }

    /// Creates the watched table of an event whose fields are the same at each call, except for those that hold JSON.
    /// The table has only the `wanted` fields, if those are known.
    pub(super) fn fixed_fields(
        &mut self,
        lua: &Lua,
        all: &[(&str, ValueRef<'_>)],
        wanted: Option<&UsedFields>,
    ) -> mlua::Result<LuaValue> {
        if self.node.present.is_empty() {
            for (name, _) in all {
                self.node.add_present(&self.facts, name);
            }
        }
        let is_wanted = |name: &str| wanted.is_none_or(|wanted| wanted.fields.contains(name));
        // If it is known which fields of `data` the function reads, only those are created.
        let of_data = wanted.and_then(|wanted| select_data(all, wanted.of_data.as_ref()?));
        let mut fields = Vec::with_capacity(all.len());
        for &(name, field) in all.iter().filter(|(name, _)| is_wanted(name)) {
            fields.push((name, of_data.as_deref().filter(|_| name == "data").map_or(field, ValueRef::Object)));
        }
        let created = value::borrowed_to_lua(lua, ValueRef::Object(&fields))?;
        let table = created.as_table().expect("an object makes a table");
        for (name, field) in all {
            if let ValueRef::Json(json) = field
                && is_wanted(name)
            {
                self.node.watch_field(lua, &self.facts, table, name, json)?;
            }
        }
        // If all wanted fields exist, the function cannot read an absent one.
        if wanted.is_none_or(|wanted| wanted.fields.len() > fields.len()) {
            self.node.watch_absent(lua, &self.facts, table)?;
        }
        Ok(created)
    }

    pub(super) fn mocks(&mut self, lua: &Lua, mocks: &Value) -> mlua::Result<LuaValue> {
        self.name = "mocks";
        self.event(lua, mocks)
    }

    /// Creates the watched table of a request's `body`, `query` or `response`.
    pub(super) fn part_of_request(&mut self, lua: &Lua, name: &str, part: &Value) -> mlua::Result<LuaValue> {
        self.name = "request";
        let table = value::to_lua(lua, part)?;
        entry(&mut self.node.present, name, Node::default).watch(lua, &self.facts, part, &table)?;
        Ok(table)
    }

    /// Watches only the data, for a function that gets other things besides events.
    pub(super) fn data_of_event(&mut self, lua: &Lua, event: &Value) -> mlua::Result<LuaValue> {
        let table = value::to_lua(lua, event)?;
        if let LuaValue::Table(table) = &table {
            let data = entry(&mut self.node.present, "data", Node::default);
            data.watch(lua, &self.facts, &event["data"], &table.raw_get("data")?)?;
        }
        Ok(table)
    }

    /// Creates the table of a state. Only its top level is watched; that of a split state, by `record_touched`.
    pub(super) fn state(
        &mut self,
        lua: &Lua,
        state: &FoldState,
        partial: Option<&PartialTables>,
    ) -> mlua::Result<LuaValue> {
        self.name = "state";
        if let (FoldState::Split(_), Some(partial)) = (state, partial) {
            return partial.lazy_table(lua, state);
        }
        let state = state.json();
        let table = value::to_lua(lua, &state)?;
        if let (Value::Object(_), LuaValue::Table(table)) = (&*state, &table) {
            self.node.watch_absent(lua, &self.facts, table)?;
        }
        Ok(table)
    }

    /// Records the fields that a function has touched at the top level of a split state.
    pub(super) fn record_touched(&mut self, names: Vec<(String, bool)>) {
        for (name, is_present) in names.into_iter().filter(|(name, _)| self.facts.words.has(name)) {
            if is_present {
                self.node.add_present(&self.facts, &name);
            } else {
                self.node.missed.lock().unwrap_or_else(PoisonError::into_inner).insert(name);
            }
        }
    }

    pub(super) fn record_state(&mut self, state: &Value) {
        for name in state.as_object().into_iter().flat_map(serde_json::Map::keys) {
            self.node.add_present(&self.facts, name);
        }
    }
}

impl Node {
    fn add_present(&mut self, facts: &ScriptFacts, name: &str) {
        if !self.present.contains_key(name) && (self.present.len() < NAMES_MAX || facts.words.has(name)) {
            self.present.insert(name.to_owned(), Self::default());
        }
    }

    /// Watches a table and the tables within it. `made` is `value` converted to Lua.
    fn watch(&mut self, lua: &Lua, facts: &Arc<ScriptFacts>, value: &Value, made: &LuaValue) -> mlua::Result<()> {
        let LuaValue::Table(table) = made else { return Ok(()) };
        if let Value::Array(items) = value {
            for (index, item) in (1_i64..).zip(items).filter(|(_, item)| is_table(item)) {
                entry(&mut self.present, ITEM, Self::default).watch(lua, facts, item, &table.raw_get(index)?)?;
            }
            return Ok(());
        }
        for (name, field) in value.as_object().into_iter().flatten() {
            self.watch_field(lua, facts, table, name, field)?;
        }
        self.watch_absent(lua, facts, table)
    }

    fn watch_field(
        &mut self,
        lua: &Lua,
        facts: &Arc<ScriptFacts>,
        table: &Table,
        name: &str,
        field: &Value,
    ) -> mlua::Result<()> {
        if is_table(field) && facts.words.has(name) {
            return entry(&mut self.present, name, Self::default).watch(lua, facts, field, &table.raw_get(name)?);
        }
        self.add_present(facts, name);
        Ok(())
    }

    fn watch_absent(&mut self, lua: &Lua, facts: &Arc<ScriptFacts>, table: &Table) -> mlua::Result<()> {
        if self.metatable.is_none() {
            let (facts, missed) = (Arc::clone(facts), Arc::clone(&self.missed));
            let on_absent = lua.create_function(move |_, (_, name): (LuaValue, LuaValue)| {
                let name = name.as_string().map(mlua::LuaString::to_string_lossy);
                missed.lock().unwrap_or_else(PoisonError::into_inner).extend(name.filter(|it| facts.words.has(it)));
                Ok(())
            })?;
            self.metatable = Some(lua.create_table_from([("__index", on_absent)])?);
        }
        table.set_metatable(self.metatable.clone())
    }

    fn collect(&self, path: &str, fields: &mut Fields) {
        let missed = self.missed.lock().unwrap_or_else(PoisonError::into_inner);
        fields.missed.extend(missed.iter().map(|name| format!("{path}.{name}")));
        for (name, node) in &self.present {
            let below = if name == ITEM { format!("{path}{ITEM}") } else { format!("{path}.{name}") };
            node.collect(&below, fields);
            fields.present.insert(below);
        }
    }
}

/// Returns these fields of an event's data, if that is an object.
fn select_data<'a>(
    event: &[(&str, ValueRef<'a>)],
    names: &'a BTreeSet<String>,
) -> Option<Vec<(&'a str, ValueRef<'a>)>> {
    let (_, ValueRef::Json(Value::Object(data))) = event.iter().find(|(name, _)| *name == "data")? else { return None };
    Some(names.iter().filter_map(|name| Some((name.as_str(), ValueRef::Json(data.get(name)?)))).collect())
}

fn is_table(value: &Value) -> bool {
    value.is_object() || value.is_array()
}

/// Like `BTreeMap::entry`, but copies the name only if it is new.
fn entry<'a, T>(map: &'a mut BTreeMap<String, T>, name: &str, new: impl FnOnce() -> T) -> &'a mut T {
    if !map.contains_key(name) {
        map.insert(name.to_owned(), new());
    }
    map.get_mut(name).expect("it has just been put there")
}
