//! Conversion between Lua values and JSON. Integers stay integers, and floats stay floats.
//!
//! A table is a list if its keys are 1 to n, and an object if they are texts; other tables are refused, since a part of
//! them would be lost. A list that was read from JSON stays one when it is empty: it has a mark. One with nulls keeps its
//! length and them.

use std::{cell::RefCell, ffi::c_void};

use dacapo_core::limits::DATA_DEPTH_MAX;
use mlua::{AppDataRef, Error, Function, LightUserData, Lua, Table, Value as LuaValue};
use serde_json::{Map, Number, Value};

use super::{
    stack::{self, Item, NoRoom, ValueRef},
    vm::is_old,
};

/// Deeper tables are mistakes, or lead to themselves. What a script saves may hold the data of an event, which may be
/// as deep as the bus allows, a few levels down; readers of JSON give up at 128.
pub(super) const DEPTH_MAX: usize = DATA_DEPTH_MAX + 16;

/// Where the length of a list with nulls is kept, in a metatable that has the mark itself; and how many of its items
/// are not null.
const LENGTH: &str = "length";
const VALUES: &str = "values";

/// More nulls than a payload can hold.
const LENGTH_MAX: usize = 1 << 20;

const HOLES: &str = "is a list with holes; fill them, or use texts as keys";

/// The function in the metatable of partial tables that gives one all its fields. The prelude calls it too.
pub(super) const COMPLETE: &str = "__complete";

/// The metatables of lists, and that of tables which lack fields until they are asked for.
struct Lists {
    mark: Table,
    /// Makes that of a list with nulls: a table does not tell nil from nothing, so the length stands beside it.
    beside: Function,
    partial: Table,
}

/// Makes the mark of lists, once for a state of Lua.
pub(super) fn install(lua: &Lua) -> mlua::Result<()> {
    let mark = lua.create_table_from([("__name", "list")])?;
    let beside = lua.create_function(|lua, (length, values): (usize, usize)| {
        let beside = lua.create_table_from([(LENGTH, length), (VALUES, values)])?;
        beside.raw_set("__name", "list")?;
        mark_as_list(lua, &beside).map(|()| beside)
    })?;
    lua.set_app_data(Lists { mark, beside, partial: lua.create_table()? });
    Ok(())
}

fn lists(lua: &Lua) -> AppDataRef<'_, Lists> {
    lua.app_data_ref().expect("they are installed with the prelude")
}

/// Makes a table a list also while it is empty.
pub(super) fn mark_as_list(lua: &Lua, table: &Table) -> mlua::Result<()> {
    table.set_metatable(Some(lists(lua).mark.clone()))
}

/// It is empty, unless the interpreter runs invariants.
pub(super) fn metatable_of_partial(lua: &Lua) -> Table {
    lists(lua).partial.clone()
}

fn complete(lua: &Lua, table: *const c_void) -> mlua::Result<()> {
    metatable_of_partial(lua).raw_get::<Function>(COMPLETE)?.call(LightUserData(table.cast_mut()))
}

/// A float as the old platform wrote it: with 14 digits, and without a fraction of zero.
fn with_14_digits(float: f64) -> Value {
    let float = format!("{float:.13e}").parse().unwrap_or(float);
    if float.fract() == 0.0 && float.abs() < 1e14 { (float as i64).into() } else { float.into() }
}

/// As Lua sees it; JSON's null is nil.
pub(super) fn to_lua(lua: &Lua, value: &Value) -> mlua::Result<LuaValue> {
    borrowed_to_lua(lua, ValueRef::Json(value))
}

pub(super) fn borrowed_to_lua(lua: &Lua, value: ValueRef<'_>) -> mlua::Result<LuaValue> {
    let lists = lists(lua);
    stack::make(lua, value, &lists.mark, &lists.beside)
}

impl From<ValueRef<'_>> for Value {
    fn from(value: ValueRef<'_>) -> Self {
        match value {
            ValueRef::Json(json) => json.clone(),
            ValueRef::List(items) => items.into(),
            ValueRef::Integer(integer) => integer.into(),
            ValueRef::Text(text) => text.into(),
            ValueRef::Object(fields) => fields.iter().copied().collect(),
        }
    }
}

/// As JSON has it; why not, in a sentence that names the place.
pub(super) fn of_lua(lua: &Lua, value: &LuaValue) -> mlua::Result<Value> {
    let (mark, partial) = {
        let lists = lists(lua);
        (lists.mark.to_pointer(), lists.partial.to_pointer())
    };
    let reading = Reading { mark, partial, incomplete: RefCell::default(), is_old: is_old(lua) };
    loop {
        let read = stack::read(lua, value, |item| reading.value(item, 0))?;
        let incomplete = reading.incomplete.take();
        if incomplete.is_empty() {
            return read.map_err(|unfit| Error::RuntimeError(unfit.sentence()));
        }
        // A completed table has lost that metatable, so this ends.
        incomplete.into_iter().try_for_each(|table| complete(lua, table))?;
    }
}

/// Why a value cannot be said in JSON, and where in it.
struct JsonError {
    /// The names that lead there, the last one first.
    path: Vec<String>,
    why: String,
}

impl JsonError {
    fn here(why: impl Into<String>) -> Self {
        Self { path: Vec::new(), why: why.into() }
    }

    fn below(mut self, name: impl Into<String>) -> Self {
        self.path.push(name.into());
        self
    }

    fn sentence(self) -> String {
        let Self { mut path, why } = self;
        path.reverse();
        if path.len() > DEPTH_MAX {
            return format!("the field {}… {why}", path.first().map(String::as_str).unwrap_or_default());
        }
        if path.is_empty() { format!("the value {why}") } else { format!("the field {} {why}", path.join(".")) }
    }
}

impl From<NoRoom> for JsonError {
    fn from(_: NoRoom) -> Self {
        Self::here("cannot be read: the script needs more memory than allowed")
    }
}

/// What its metatable says of a table.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TableMark {
    Not,
    Partial,
    List,
    /// A list that was read from JSON with nulls in it, and how many other items it had.
    WithNulls {
        length: usize,
        values: usize,
    },
}

/// How the values of one script are read.
struct Reading {
    /// The address of the mark of lists.
    mark: *const c_void,
    /// The address of the metatable of partial tables, and those of them that were met.
    partial: *const c_void,
    incomplete: RefCell<Vec<*const c_void>>,
    is_old: bool,
}

impl Reading {
    fn value(&self, item: Item<'_>, depth: usize) -> Result<Value, JsonError> {
        match item {
            Item::Nil => Ok(Value::Null),
            Item::Boolean(truth) => Ok(truth.into()),
            Item::Integer(integer) => Ok(integer.into()),
            Item::Float(float) if float.is_finite() && self.is_old => Ok(with_14_digits(float)),
            Item::Float(float) => Number::from_f64(float).map(Value::Number).ok_or_else(|| {
                JsonError::here(format!("is {float}, which JSON does not support; check the calculation"))
            }),
            Item::Text(text) => str::from_utf8(text)
                .map(Value::from)
                .map_err(|_| JsonError::here("is a text that is not valid UTF-8; encode it")),
            Item::Table(_) if depth >= DEPTH_MAX => Err(JsonError::here(format!(
                "is nested more than {DEPTH_MAX} deep, or contains itself; save plain data"
            ))),
            Item::Table(table) => self.table(table, depth),
            Item::Other(kind) => Err(JsonError::here(format!(
                "is a {kind}, which cannot be saved or sent; use numbers, texts, booleans and tables"
            ))),
        }
    }

    fn marked_by(&self, meta: stack::Table<'_>) -> Result<TableMark, NoRoom> {
        if meta.address() == self.mark {
            return Ok(TableMark::List);
        } else if meta.address() == self.partial {
            return Ok(TableMark::Partial);
        }
        let (mut length, mut values) = (None, None);
        if meta.meta(|its| its.address() == self.mark)? == Some(true) {
            meta.each::<NoRoom>(|name, number| {
                match (name, number) {
                    (Item::Text(name), Item::Integer(n)) if name == LENGTH.as_bytes() => length = n.try_into().ok(),
                    (Item::Text(name), Item::Integer(n)) if name == VALUES.as_bytes() => values = n.try_into().ok(),
                    _ => {}
                }
                Ok(())
            })?;
        }
        let counts = length.filter(|length| *length <= LENGTH_MAX).zip(values);
        Ok(counts.map_or(TableMark::Not, |(length, values)| TableMark::WithNulls { length, values }))
    }

    fn table(&self, table: stack::Table<'_>, depth: usize) -> Result<Value, JsonError> {
        let mark = table.meta(|meta| self.marked_by(meta))?.unwrap_or(Ok(TableMark::Not))?;
        let length = match (table.length(), mark) {
            (_, TableMark::Partial) => {
                self.incomplete.borrow_mut().push(table.address());
                return Ok(Value::Null);
            }
            (own, _) if own > LENGTH_MAX && entries(table)? < own => return Err(JsonError::here(HOLES)),
            (own, TableMark::WithNulls { length, .. }) => own.max(length),
            (own, _) => own,
        };
        let (mut items, mut fields) = (vec![Value::Null; length], Map::new());
        let (mut filled, mut last) = (0, 0);
        table.each(|key, value| {
            match key {
                Item::Integer(index) if index >= 1 && index as u64 <= length as u64 => {
                    items[index as usize - 1] =
                        self.value(value, depth + 1).map_err(|unfit| unfit.below(index.to_string()))?;
                    filled += 1;
                    last = last.max(index as usize);
                }
                Item::Text(name) => {
                    let name = str::from_utf8(name).map_err(|_| JsonError::here("has a name that is not UTF-8"))?;
                    fields.insert(name.to_owned(), self.value(value, depth + 1).map_err(|unfit| unfit.below(name))?);
                }
                other => return Err(unfit_key(other)),
            }
            Ok(())
        })?;
        match (filled, fields.is_empty()) {
            // Once a script took something out, it is a list of the script's own, and ends where that ends.
            (_, true) if matches!(mark, TableMark::WithNulls { values, .. } if filled >= values) => {
                Ok(Value::Array(items))
            }
            (0, true) if self.is_old || mark != TableMark::Not => Ok(Value::Array(Vec::new())),
            (0, _) => Ok(Value::Object(fields)),
            (_, true) if filled == last => {
                items.truncate(last);
                Ok(Value::Array(items))
            }
            (_, true) => Err(JsonError::here(HOLES)),
            (_, false) => Err(JsonError::here("mixes a list and an object; use two tables")),
        }
    }
}

fn unfit_key(key: Item<'_>) -> JsonError {
    let key = match key {
        Item::Nil => "null".to_owned(),
        Item::Boolean(truth) => truth.to_string(),
        Item::Integer(integer) => integer.to_string(),
        Item::Float(float) => float.to_string(),
        Item::Text(text) => String::from_utf8_lossy(text).into_owned(),
        Item::Table(_) => "table".to_owned(),
        Item::Other(kind) => kind.to_owned(),
    };
    JsonError::here(format!(
        "has the key {key}: a table that is saved or sent has either the keys 1 to n, or texts; use \
         tostring({key}) as key"
    ))
}

/// How many entries a table has. Its length may be far more: where items are missing, Lua may end a list behind any of
/// them.
fn entries(table: stack::Table<'_>) -> Result<usize, NoRoom> {
    let mut entries = 0;
    table.each::<NoRoom>(|_, _| {
        entries += 1;
        Ok(())
    })?;
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lua() -> Lua {
        let lua = Lua::new();
        install(&lua).unwrap();
        lua
    }

    fn evaluated(code: &str) -> Result<Value, String> {
        let lua = lua();
        let value: LuaValue = lua.load(code).eval().unwrap();
        of_lua(&lua, &value).map_err(|error| error.to_string())
    }

    #[test]
    fn values_keep_their_kind_there_and_back() {
        let lua = lua();
        for text in ["1", "1.0", "-0.5", "true", "\"é\"", "[]", "{}", "[1,2.0,[]]", r#"{"a":{"b":[{"c":1}]}}"#] {
            let value: Value = serde_json::from_str(text).unwrap();
            let there = to_lua(&lua, &value).unwrap();
            assert_eq!(of_lua(&lua, &there).unwrap().to_string(), text);
        }
    }

    #[test]
    fn a_list_keeps_its_nulls_also_where_a_script_changed_it() {
        let lua = lua();
        for text in ["[null]", "[1,null]", "[null,2,null,[null,null]]", r#"{"a":[1,null,3]}"#] {
            let there = to_lua(&lua, &serde_json::from_str(text).unwrap()).unwrap();
            assert_eq!(of_lua(&lua, &there).unwrap().to_string(), text);
        }
        for (text, change, result) in [
            ("[1,null,3]", "t[2] = 2 t[4] = 4", "[1,2,3,4]"),
            ("[1,2,null]", "t[2] = 3", "[1,3,null]"),
            ("[1,2,null]", "table.remove(t, 1)", "[2]"),
            ("[1,null]", "t[1] = nil", "[]"),
        ] {
            let there = to_lua(&lua, &serde_json::from_str(text).unwrap()).unwrap();
            let changed: LuaValue = lua.load(format!("local t = ... {change} return t")).call(there).unwrap();
            assert_eq!(of_lua(&lua, &changed).unwrap().to_string(), result, "{text}, {change}");
        }
    }

    #[test]
    fn data_as_deep_as_the_bus_allows_is_taken_and_kept_under_a_name() {
        let lua = lua();
        let text = format!("{}1{}", "[".repeat(DATA_DEPTH_MAX), "]".repeat(DATA_DEPTH_MAX));
        let there = to_lua(&lua, &serde_json::from_str(&text).unwrap()).unwrap();
        let kept = lua.create_table().unwrap();
        kept.raw_set("last", &there).unwrap();
        assert_eq!(of_lua(&lua, &there).unwrap().to_string(), text);
        assert_eq!(of_lua(&lua, &LuaValue::Table(kept)).unwrap().to_string(), format!(r#"{{"last":{text}}}"#));
        let deep = format!("local t = 1 for _ = 1, {} do t = {{ t }} end return t", DEPTH_MAX + 1);
        assert!(evaluated(&deep).unwrap_err().contains("nested more than"));
    }

    #[test]
    fn a_list_with_holes_takes_no_memory_for_the_length_that_lua_gives_it() {
        let far: Vec<String> = (3..62).map(|power| format!("[{}] = 1", 1_u64 << power)).collect();
        let list = format!("{{1, 1, 1, 1, [5] = 1, {}}}", far.join(", "));
        assert_eq!(evaluated(&format!("return #{list} > 1 << 40")), Ok(Value::Bool(true)));
        assert!(evaluated(&format!("return {list}")).unwrap_err().contains("a list with holes"));
    }

    #[test]
    fn what_json_cannot_say_is_refused_with_its_place() {
        for (code, words) in [
            ("return {a = {b = 0/0}}", "the field a.b is"),
            ("return {1, nil, 3, [7] = 1}", "keys 1 to n"),
            ("return {1, nil, 3}", "a list with holes"),
            ("return {1, 2, name = 3}", "mixes a list and an object"),
            ("return {[{}] = 1}", "keys 1 to n"),
            ("return {f = print}", "the field f is a function"),
            ("local t = {} t.t = t return t", "contains itself"),
            ("return '\\xff'", "not valid UTF-8"),
        ] {
            let refused = evaluated(code).unwrap_err();
            assert!(refused.contains(words), "{code}: {refused}");
        }
    }
}
