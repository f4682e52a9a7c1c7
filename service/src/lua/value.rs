//! Conversion between Lua values and JSON. Integers stay integers, and floats stay floats.
//!
//! A table is a list if its keys are 1 to n, and an object if they are strings. Other tables are refused, since a part of
//! them would be lost. A list that was read from JSON is marked by a metatable, so it stays a list when it is empty. A list
//! with nulls keeps its length and its nulls.
//!
//! JSON has a copy of a table or a string for each reference to it. So a conversion counts the bytes that it creates, and
//! ends at the script's limit of memory.

use std::{
    cell::{Cell, RefCell},
    ffi::c_void,
};

use dacapo_core::limits::DATA_DEPTH_MAX;
use mlua::{AppDataRef, Error, Function, LightUserData, Lua, Table, Value as LuaValue};
use serde_json::{Map, Number, Value};

use super::{
    stack::{self, Item, StackFull, ValueRef},
    vm::is_old,
};

/// A deeper table is a mistake, or contains itself. What a script saves may hold an event's data, which may be as deep
/// as the bus allows, a few levels down. JSON parsers give up at 128.
pub(super) const DEPTH_MAX: usize = DATA_DEPTH_MAX + 16;

/// The fields in the metatable of a list with nulls: its length, and the number of its non-null items. That metatable has
/// the mark of lists as its own metatable.
const LENGTH: &str = "length";
const VALUES: &str = "values";

/// The longest list. This is more nulls than a payload can hold.
const LENGTH_MAX: usize = 1 << 20;

/// What JSON takes in memory besides its texts: any value, the name of a field, and the first node of an object's tree.
const VALUE_BYTES: usize = 32;
const NAME_BYTES: usize = 32;
const OBJECT_BYTES: usize = 512;

const HOLES: &str = "is a list with holes; fill them, or use texts as keys";

/// The function in the metatable of partial tables that fills in all fields of such a table. The prelude calls it too.
pub(super) const COMPLETE: &str = "__complete";

/// The metatables of lists, and that of *partial* tables, which lack their fields until those are read.
struct Metatables {
    mark: Table,
    /// Creates the metatable of a list with nulls. A table cannot tell nil from absent, so the metatable holds the length.
    nulls_meta: Function,
    partial: Table,
}

/// The most bytes that one [`Converter`] may create.
struct BytesMax(usize);

/// Creates the metatables, and sets the limit of conversions, once for each Lua interpreter.
pub(super) fn install(lua: &Lua, bytes_max: usize) -> mlua::Result<()> {
    lua.set_app_data(BytesMax(bytes_max));
    let mark = lua.create_table_from([("__name", "list")])?;
    let nulls_meta = lua.create_function(|lua, (length, values): (usize, usize)| {
        let nulls_meta = lua.create_table_from([(LENGTH, length), (VALUES, values)])?;
        nulls_meta.raw_set("__name", "list")?;
        mark_as_list(lua, &nulls_meta).map(|()| nulls_meta)
    })?;
    lua.set_app_data(Metatables { mark, nulls_meta, partial: lua.create_table()? });
    Ok(())
}

fn metatables(lua: &Lua) -> AppDataRef<'_, Metatables> {
    lua.app_data_ref().expect("they are installed with the prelude")
}

/// Marks a table as a list, so that it stays one while it is empty.
pub(super) fn mark_as_list(lua: &Lua, table: &Table) -> mlua::Result<()> {
    table.set_metatable(Some(metatables(lua).mark.clone()))
}

/// Returns the metatable of partial tables. It is empty, unless the interpreter runs invariants.
pub(super) fn metatable_of_partial(lua: &Lua) -> Table {
    metatables(lua).partial.clone()
}

fn complete(lua: &Lua, table: *const c_void) -> mlua::Result<()> {
    metatable_of_partial(lua).raw_get::<Function>(COMPLETE)?.call(LightUserData(table.cast_mut()))
}

/// A float as the old platform wrote it: with 14 digits, and without a fraction of zero.
fn with_14_digits(float: f64) -> Value {
    let float = format!("{float:.13e}").parse().unwrap_or(float);
    if float.fract() == 0.0 && float.abs() < 1e14 { (float as i64).into() } else { float.into() }
}

/// Converts JSON to a Lua value. JSON's null becomes nil.
pub(super) fn to_lua(lua: &Lua, value: &Value) -> mlua::Result<LuaValue> {
    borrowed_to_lua(lua, ValueRef::Json(value))
}

pub(super) fn borrowed_to_lua(lua: &Lua, value: ValueRef<'_>) -> mlua::Result<LuaValue> {
    let lists = metatables(lua);
    stack::create(lua, value, &lists.mark, &lists.nulls_meta)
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

/// Converts a Lua value to JSON. An error's message names the field that cannot be converted.
pub(super) fn of_lua(lua: &Lua, value: &LuaValue) -> mlua::Result<Value> {
    Converter::new(lua).convert(value, 0)
}

/// The bytes that a [`Converter`] has counted for this value.
pub(super) fn bytes_of(value: &Value) -> usize {
    match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(|item| VALUE_BYTES + bytes_of(item)).sum(),
        Value::Object(fields) if !fields.is_empty() => {
            OBJECT_BYTES + fields.iter().map(|(name, field)| bytes_of_field(name) + bytes_of(field)).sum::<usize>()
        }
        _ => 0,
    }
}

fn bytes_of_field(name: &str) -> usize {
    NAME_BYTES + name.len() + VALUE_BYTES
}

/// The end of the message about something that exceeds the limit.
pub(super) fn too_large(bytes_max: usize) -> String {
    format!(
        "needs more memory than the {} MiB allowed, since a table or text is copied for each reference to it; \
         refer to it by an id, or use less",
        bytes_max >> 20
    )
}

/// Why a value cannot be converted to JSON, and where in the value.
struct JsonError {
    /// The field names that lead there, the innermost first.
    path: Vec<String>,
    reason: String,
}

impl JsonError {
    fn new(why: impl Into<String>) -> Self {
        Self { path: Vec::new(), reason: why.into() }
    }

    fn under(mut self, name: impl Into<String>) -> Self {
        self.path.push(name.into());
        self
    }

    fn message(self) -> String {
        let Self { mut path, reason } = self;
        path.reverse();
        if path.len() > DEPTH_MAX {
            return format!("the field {}… {reason}", path.first().map_or_default(String::as_str));
        }
        if path.is_empty() { format!("the value {reason}") } else { format!("the field {} {reason}", path.join(".")) }
    }
}

impl From<StackFull> for JsonError {
    fn from(_: StackFull) -> Self {
        Self::new("cannot be read: the script needs more memory than allowed")
    }
}

/// What its metatable says of a table.
#[derive(Clone, Copy, PartialEq, Eq)]
enum TableMark {
    Plain,
    Partial,
    List,
    /// A list that was read from JSON with nulls in it, and how many other items it had.
    WithNulls {
        length: usize,
        values: usize,
    },
}

/// Converts values of one script to JSON. They share one limit of bytes.
pub(super) struct Converter<'a> {
    lua: &'a Lua,
    limit: usize,
    used: Cell<usize>,
    /// The address of the mark of lists.
    mark: *const c_void,
    /// The address of the metatable of partial tables. `incomplete` collects the partial tables that were found.
    partial: *const c_void,
    incomplete: RefCell<Vec<*const c_void>>,
    is_old: bool,
}

impl<'a> Converter<'a> {
    pub(super) fn new(lua: &'a Lua) -> Self {
        let Metatables { mark, partial, .. } = &*metatables(lua);
        let (mark, partial) = (mark.to_pointer(), partial.to_pointer());
        let limit = lua.app_data_ref::<BytesMax>().expect("it is installed with the metatables").0;
        Self { lua, limit, used: Cell::new(0), mark, partial, incomplete: RefCell::default(), is_old: is_old(lua) }
    }

    /// Converts a value that will lie `depth` levels down. An error's message names the field that cannot be converted.
    pub(super) fn convert(&self, value: &LuaValue, depth: usize) -> mlua::Result<Value> {
        let used_before = self.used();
        loop {
            let read = stack::read(self.lua, value, |item| self.value(item, depth))?;
            let incomplete = self.incomplete.take();
            if self.used() > self.limit {
                // The field at which the limit is reached depends on Lua's order, which differs from run to run.
                return Err(Error::RuntimeError(JsonError::new(too_large(self.limit)).message()));
            } else if incomplete.is_empty() {
                return read.map_err(|unfit| Error::RuntimeError(unfit.message()));
            }
            // A completed table has lost that metatable, so this ends.
            incomplete.into_iter().try_for_each(|table| complete(self.lua, table))?;
            self.used.set(used_before);
        }
    }

    pub(super) fn used(&self) -> usize {
        self.used.get()
    }

    pub(super) fn limit(&self) -> usize {
        self.limit
    }

    /// Counts bytes before they are allocated.
    fn count(&self, bytes: usize) -> Result<(), JsonError> {
        self.used.set(self.used() + bytes);
        if self.used() > self.limit { Err(JsonError::new(too_large(self.limit))) } else { Ok(()) }
    }

    fn value(&self, item: Item<'_>, depth: usize) -> Result<Value, JsonError> {
        match item {
            Item::Nil => Ok(Value::Null),
            Item::Boolean(truth) => Ok(truth.into()),
            Item::Integer(integer) => Ok(integer.into()),
            Item::Float(float) if float.is_finite() && self.is_old => Ok(with_14_digits(float)),
            Item::Float(float) => Number::from_f64(float).map(Value::Number).ok_or_else(|| {
                JsonError::new(format!("is {float}, which JSON does not support; check the calculation"))
            }),
            Item::Text(text) => {
                self.count(text.len())?;
                let text =
                    str::from_utf8(text).map_err(|_| JsonError::new("is a text that is not valid UTF-8; encode it"))?;
                Ok(text.into())
            }
            Item::Table(_) if depth >= DEPTH_MAX => Err(JsonError::new(format!(
                "is nested more than {DEPTH_MAX} deep, or contains itself; save plain data"
            ))),
            Item::Table(table) => self.table(table, depth),
            Item::Other(kind) => Err(JsonError::new(format!(
                "is a {kind}, which cannot be saved or sent; use numbers, texts, booleans and tables"
            ))),
        }
    }

    /// Tells from a table's metatable what kind of table it is.
    fn mark_of(&self, meta: stack::Table<'_>) -> Result<TableMark, StackFull> {
        if meta.address() == self.mark {
            return Ok(TableMark::List);
        } else if meta.address() == self.partial {
            return Ok(TableMark::Partial);
        }
        let (mut length, mut values) = (None, None);
        let is_list_with_nulls = meta.meta(|its| its.address() == self.mark)? == Some(true);
        if is_list_with_nulls {
            meta.for_each::<StackFull>(|name, number| {
                match (name, number) {
                    (Item::Text(name), Item::Integer(n)) if name == LENGTH.as_bytes() => length = n.try_into().ok(),
                    (Item::Text(name), Item::Integer(n)) if name == VALUES.as_bytes() => values = n.try_into().ok(),
                    _ => {}
                }
                Ok(())
            })?;
        }
        let counts = length.filter(|length| *length <= LENGTH_MAX).zip(values);
        Ok(counts.map_or(TableMark::Plain, |(length, values)| TableMark::WithNulls { length, values }))
    }

    fn table(&self, table: stack::Table<'_>, depth: usize) -> Result<Value, JsonError> {
        let mark = table.meta(|meta| self.mark_of(meta))?.unwrap_or(Ok(TableMark::Plain))?;
        let length = match (table.length(), mark) {
            (_, TableMark::Partial) => {
                self.incomplete.borrow_mut().push(table.address());
                return Ok(Value::Null);
            }
            (own, _) if own > LENGTH_MAX && count_entries(table)? < own => return Err(JsonError::new(HOLES)),
            (own, TableMark::WithNulls { length, .. }) => own.max(length),
            (own, _) => own,
        };
        self.count(length * VALUE_BYTES)?;
        let (mut items, mut fields) = (vec![Value::Null; length], Map::new());
        // The number of items that the table has, and the greatest index among them.
        let (mut filled, mut last) = (0, 0);
        table.for_each(|key, value| {
            match key {
                Item::Integer(index) if index >= 1 && index as u64 <= length as u64 => {
                    items[index as usize - 1] =
                        self.value(value, depth + 1).map_err(|unfit| unfit.under(index.to_string()))?;
                    filled += 1;
                    last = last.max(index as usize);
                }
                Item::Text(name) => {
                    let name = str::from_utf8(name).map_err(|_| JsonError::new("has a name that is not UTF-8"))?;
                    self.count(bytes_of_field(name) + if fields.is_empty() { OBJECT_BYTES } else { 0 })?;
                    fields.insert(name.to_owned(), self.value(value, depth + 1).map_err(|unfit| unfit.under(name))?);
                }
                other => return Err(bad_key(other)),
            }
            Ok(())
        })?;
        // Once a script has removed an item, the nulls are not kept, and the list ends where Lua ends it.
        let keeps_nulls = matches!(mark, TableMark::WithNulls { values, .. } if filled >= values);
        let empty_is_list = self.is_old || mark != TableMark::Plain;
        match (filled, fields.is_empty()) {
            (_, true) if keeps_nulls => Ok(Value::Array(items)),
            (0, true) if empty_is_list => Ok(Value::Array(Vec::new())),
            (0, _) => Ok(Value::Object(fields)),
            (_, true) if filled == last => {
                items.truncate(last);
                Ok(Value::Array(items))
            }
            (_, true) => Err(JsonError::new(HOLES)),
            (_, false) => Err(JsonError::new("mixes a list and an object; use two tables")),
        }
    }
}

fn bad_key(key: Item<'_>) -> JsonError {
    let key = match key {
        Item::Nil => "null".to_owned(),
        Item::Boolean(truth) => truth.to_string(),
        Item::Integer(integer) => integer.to_string(),
        Item::Float(float) => float.to_string(),
        Item::Text(text) => String::from_utf8_lossy(text).into_owned(),
        Item::Table(_) => "table".to_owned(),
        Item::Other(kind) => kind.to_owned(),
    };
    JsonError::new(format!(
        "has the key {key}: a table that is saved or sent has either the keys 1 to n, or texts; use \
         tostring({key}) as key"
    ))
}

/// Counts a table's entries. Its length may be far greater: if items are missing, Lua may end a list after any of them.
fn count_entries(table: stack::Table<'_>) -> Result<usize, StackFull> {
    let mut entries = 0;
    table.for_each::<StackFull>(|_, _| {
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
        install(&lua, 1 << 20).unwrap();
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
