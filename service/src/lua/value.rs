//! Conversion between Lua values and JSON. Integers stay integers, and floats stay floats.
//!
//! A table is a list if its keys are 1 to n, and an object if they are texts; other tables are refused, since a part of
//! them would be lost. A list that was read from JSON stays one when it is empty: it has a mark. One with nulls keeps its
//! length and them.

use dacapo_core::limits::DATA_DEPTH_MAX;
use mlua::{Error, Lua, Table, Value as LuaValue};
use serde_json::{Map, Number, Value};

use super::vm::is_old;

/// Deeper tables are mistakes, or lead to themselves. What a script saves may hold the data of an event, which may be
/// as deep as the bus allows, a few levels down; readers of JSON give up at 128.
pub(super) const DEPTH_MAX: usize = DATA_DEPTH_MAX + 16;

/// Where the mark of lists is kept.
const LIST_MARK: &str = "dacapo.list";

/// Where the length of a list with nulls is kept, in a metatable that has the mark itself; and how many of its items
/// are not null.
const LENGTH: &str = "length";
const VALUES: &str = "values";

/// More nulls than a payload can hold.
const LENGTH_MAX: usize = 1 << 20;

const HOLES: &str = "is a list with holes; fill them, or use texts as keys";

/// Makes the mark of lists, once for a state of Lua.
pub(super) fn install(lua: &Lua) -> mlua::Result<()> {
    let mark = lua.create_table()?;
    mark.raw_set("__name", "list")?;
    lua.set_named_registry_value(LIST_MARK, mark)
}

/// Makes a table a list also while it is empty.
pub(super) fn mark_as_list(lua: &Lua, table: &Table) -> mlua::Result<()> {
    table.set_metatable(Some(lua.named_registry_value(LIST_MARK)?))
}

/// A float as the old platform wrote it: with 14 digits, and without a fraction of zero.
fn with_14_digits(float: f64) -> Value {
    let float = format!("{float:.13e}").parse().unwrap_or(float);
    if float.fract() == 0.0 && float.abs() < 1e14 { (float as i64).into() } else { float.into() }
}

/// As Lua sees it; JSON's null is nil.
///
/// Where memory has a limit, every single step of the interpreter that may allocate is guarded against running out of
/// it, which costs several times as much as the step. So the limit is lifted for the whole of a value, and asked for
/// afterwards: it can be exceeded by one value, and no script gets to see that value then.
pub(super) fn to_lua(lua: &Lua, value: &Value) -> mlua::Result<LuaValue> {
    if !matches!(value, Value::Array(_) | Value::Object(_)) {
        return made(lua, value);
    }
    let limit = lua.set_memory_limit(0)?;
    let made = made(lua, value);
    lua.set_memory_limit(limit)?;
    if limit > 0 && lua.used_memory() > limit {
        lua.gc_collect()?;
        if lua.used_memory() > limit {
            return Err(Error::MemoryError("not enough memory".to_owned()));
        }
    }
    made
}

fn made(lua: &Lua, value: &Value) -> mlua::Result<LuaValue> {
    Ok(match value {
        Value::Null => LuaValue::Nil,
        Value::Bool(truth) => LuaValue::Boolean(*truth),
        Value::Number(number) => match number.as_i64() {
            Some(integer) => LuaValue::Integer(integer),
            None => LuaValue::Number(number.as_f64().unwrap_or(f64::INFINITY)),
        },
        Value::String(text) => LuaValue::String(lua.create_string(text)?),
        Value::Array(items) => {
            let list = lua.create_table_with_capacity(items.len(), 0)?;
            for (index, item) in (1..).zip(items) {
                list.raw_set(index, made(lua, item)?)?;
            }
            if items.contains(&Value::Null) {
                // A table does not tell nil from nothing, so the length stands beside it.
                let beside = lua.create_table()?;
                beside.raw_set("__name", "list")?;
                beside.raw_set(LENGTH, items.len())?;
                beside.raw_set(VALUES, items.iter().filter(|item| !item.is_null()).count())?;
                beside.set_metatable(Some(lua.named_registry_value(LIST_MARK)?))?;
                list.set_metatable(Some(beside))?;
            } else {
                mark_as_list(lua, &list)?;
            }
            LuaValue::Table(list)
        }
        Value::Object(fields) => {
            let table = lua.create_table_with_capacity(0, fields.len())?;
            for (name, field) in fields {
                table.raw_set(name.as_str(), made(lua, field)?)?;
            }
            LuaValue::Table(table)
        }
    })
}

/// As JSON has it; why not, in a sentence that names the place.
pub(super) fn of_lua(lua: &Lua, value: &LuaValue) -> mlua::Result<Value> {
    convert(lua, value, 0).map_err(|unfit| Error::RuntimeError(unfit.sentence()))
}

/// Why a value cannot be said in JSON, and where in it.
struct Unfit {
    /// The names that lead there, the last one first.
    path: Vec<String>,
    why: String,
}

impl Unfit {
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

fn convert(lua: &Lua, value: &LuaValue, depth: usize) -> Result<Value, Unfit> {
    if depth >= DEPTH_MAX && matches!(value, LuaValue::Table(_)) {
        return Err(Unfit::here(format!("is nested more than {DEPTH_MAX} deep, or contains itself; save plain data")));
    }
    match value {
        LuaValue::Nil => Ok(Value::Null),
        null if null.is_null() => Ok(Value::Null),
        LuaValue::Number(float) if float.is_finite() && is_old(lua) => Ok(with_14_digits(*float)),
        LuaValue::Boolean(truth) => Ok(Value::Bool(*truth)),
        LuaValue::Integer(integer) => Ok(Value::Number((*integer).into())),
        LuaValue::Number(float) => Number::from_f64(*float)
            .map(Value::Number)
            .ok_or_else(|| Unfit::here(format!("is {float}, which JSON does not support; check the calculation"))),
        LuaValue::String(text) => match text.to_str() {
            Ok(text) => Ok(Value::String(text.to_owned())),
            Err(_) => Err(Unfit::here("is a text that is not valid UTF-8; encode it")),
        },
        LuaValue::Table(table) => convert_table(lua, table, depth),
        other => Err(Unfit::here(format!(
            "is a {}, which cannot be saved or sent; use numbers, texts, booleans and tables",
            other.type_name()
        ))),
    }
}

/// The length of a list that was read from JSON with nulls in it, and how many other items it had.
fn length_with_nulls(lua: &Lua, table: &Table) -> Option<(usize, usize)> {
    let beside = table.metatable()?;
    let mark: Table = lua.named_registry_value(LIST_MARK).ok()?;
    if beside.metatable()? != mark {
        return None;
    }
    let length = beside.raw_get(LENGTH).ok().filter(|length| *length <= LENGTH_MAX)?;
    Some((length, beside.raw_get(VALUES).ok()?))
}

/// How many entries a table has. Its length may be far more: where items are missing, Lua may end a list behind any of
/// them.
fn entries(table: &Table) -> usize {
    let mut entries = 0;
    // Values of any kind are taken, so that nothing can fail.
    let _ = table.for_each(|_: LuaValue, _: LuaValue| {
        entries += 1;
        Ok(())
    });
    entries
}

fn convert_table(lua: &Lua, table: &Table, depth: usize) -> Result<Value, Unfit> {
    let with_nulls = length_with_nulls(lua, table);
    let own_length = table.raw_len();
    if own_length > LENGTH_MAX && entries(table) < own_length {
        return Err(Unfit::here(HOLES));
    }
    let length = own_length.max(with_nulls.map_or(0, |(length, _)| length));
    let (mut items, mut fields) = (vec![Value::Null; length], Map::new());
    let (mut filled, mut last) = (0, 0);
    let mut visit = |key: LuaValue, value: LuaValue| -> Result<(), Unfit> {
        match key {
            LuaValue::Integer(index) if index >= 1 && index as u64 <= length as u64 => {
                items[index as usize - 1] =
                    convert(lua, &value, depth + 1).map_err(|unfit| unfit.below(index.to_string()))?;
                filled += 1;
                last = last.max(index as usize);
            }
            LuaValue::String(name) => {
                let name = name.to_str().map_err(|_| Unfit::here("has a name that is not UTF-8"))?.to_owned();
                match convert(lua, &value, depth + 1) {
                    Ok(value) => drop(fields.insert(name, value)),
                    Err(unfit) => return Err(unfit.below(name)),
                }
            }
            other => {
                let key = other.to_string().unwrap_or_else(|_| other.type_name().to_owned());
                return Err(Unfit::here(format!(
                    "has the key {key}: a table that is saved or sent has either the keys 1 to n, or texts; use \
                     tostring({key}) as key"
                )));
            }
        }
        Ok(())
    };
    let mut unfit = None;
    let walked = table.for_each(|key, value| {
        visit(key, value).map_err(|found| {
            unfit = Some(found);
            Error::RuntimeError(String::new())
        })
    });
    if let Some(unfit) = unfit {
        return Err(unfit);
    }
    walked.map_err(|error| Unfit::here(format!("cannot be read: {error}")))?;
    match (filled, fields.is_empty()) {
        // Once a script took something out, it is a list of the script's own, and ends where that ends.
        (_, true) if with_nulls.is_some_and(|(_, values)| filled >= values) => Ok(Value::Array(items)),
        (0, true) => {
            let is_marked =
                |metatable| lua.named_registry_value::<Table>(LIST_MARK).is_ok_and(|mark| mark == metatable);
            let is_list = is_old(lua) || with_nulls.is_some() || table.metatable().is_some_and(is_marked);
            Ok(if is_list { Value::Array(Vec::new()) } else { Value::Object(fields) })
        }
        (0, false) => Ok(Value::Object(fields)),
        (_, true) if filled == last => {
            items.truncate(last);
            Ok(Value::Array(items))
        }
        (_, true) => Err(Unfit::here(HOLES)),
        (_, false) => Err(Unfit::here("mixes a list and an object; use two tables")),
    }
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
